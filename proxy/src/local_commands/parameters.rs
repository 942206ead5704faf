//! The parameter names of `CONFIG`: the options of `cluster.conf` (`raft.request_timeout`), their Redis and RedisRaft
//! aliases (`maxclients`, `raft.request-timeout`), and the remaining Redis parameters ([`redis_parameters`]).

use std::borrow::Cow;

use conf::options;
use conf::redis_parameters::{self, IMMUTABLE, PARAMETERS, PROTECTED, Parameter, Reason, memory, one_of};
use conf::value::{write_memory, write_numbers};
use conf::{
    ClusterConfig, Consistency, Durability, EvictionPolicy, KeyspaceEvents, MemoryBound, OutputLimits,
    Routing,
};

use crate::config::reload::Setting;

const NO_EVENTS: &str = "Invalid event class character. Use 'Ag$lshzxeKEtmdn'.";

/// A name that Redis or RedisRaft has for an option.
struct Alias {
    name: &'static str,
    /// The option, as in `raft.request_timeout`.
    option: &'static str,
    /// Formats the value as Redis does.
    get: fn(&ClusterConfig) -> String,
    /// Converts a value from Redis's syntax to the option's. For an immutable option, to the format of `get`.
    read: fn(&str) -> Result<String, Reason>,
}

const ALIASES: &[Alias] = &[
    Alias {
        name: "appendfsync",
        option: "raft.durability",
        get: |c| fsync(c, "always").to_owned(),
        read: |given| one_of(given, &["everysec", "always", "no"]).map(str::to_owned),
    },
    Alias { name: "bind", option: "listen.resp", get: |c| c.listen.resp.ip().to_string(), read: any_text },
    Alias {
        name: "client-output-buffer-limit",
        option: "limits.client_output",
        get: |c| c.limits.client_output.to_string(),
        read: |given| checked(given, |text| OutputLimits::default().with(text).map(drop)),
    },
    Alias {
        name: "client-query-buffer-limit",
        option: "limits.query_buffer_bytes",
        get: |c| c.limits.query_buffer_bytes.to_string(),
        read: |given| bytes(given, 64 * KIB, 4 * GIB),
    },
    Alias {
        name: "databases",
        option: "limits.databases",
        get: |c| c.limits.databases.to_string(),
        read: |_| Err(IMMUTABLE.into()),
    },
    Alias {
        name: "dir",
        option: "node.data_dir",
        get: |c| c.node.data_dir.display().to_string(),
        read: |_| Err(PROTECTED.into()),
    },
    Alias {
        name: "aclfile",
        option: "listen.acl_file",
        get: |c| c.listen.acl_file.as_ref().map(|file| file.display().to_string()).unwrap_or_default(),
        read: |_| Err(IMMUTABLE.into()),
    },
    Alias {
        name: "unixsocket",
        option: "listen.unix_socket",
        get: |c| c.listen.unix_socket.as_ref().map(|path| path.display().to_string()).unwrap_or_default(),
        read: |_| Err(IMMUTABLE.into()),
    },
    Alias {
        name: "unixsocketperm",
        option: "listen.unix_socket_mode",
        get: |c| format!("{:o}", c.listen.unix_socket.as_ref().map_or(0, |_| c.listen.unix_socket_mode)),
        read: |_| Err(IMMUTABLE.into()),
    },
    Alias {
        name: "logfile",
        option: "log.file",
        get: |c| c.log.file.as_ref().map(|file| file.display().to_string()).unwrap_or_default(),
        read: |_| Err(IMMUTABLE.into()),
    },
    Alias { name: "loglevel", option: "log.level", get: log_level, read: read_log_level },
    Alias {
        name: "masterauth",
        option: "source.password",
        get: |c| options::by_name("source.password").map(|option| option.shown(c)).unwrap_or_default(),
        read: any_text,
    },
    Alias { name: "masteruser", option: "source.user", get: |c| c.source.user.clone(), read: any_text },
    Alias {
        name: "tls-replication",
        option: "source.tls",
        get: |c| if c.source.tls { "yes" } else { "no" }.to_owned(),
        read: |given| yes_or_no(given, "true", "false"),
    },
    Alias {
        name: "maxclients",
        option: "limits.max_clients",
        get: |c| c.limits.max_clients.to_string(),
        read: |given| number(given, 1, i64::from(u32::MAX)),
    },
    Alias {
        name: "maxmemory",
        option: "limits.max_data_bytes",
        get: |c| c.limits.max_data_bytes.to_string(),
        read: |given| bytes(given, 0, i64::MAX),
    },
    Alias {
        name: "maxmemory-clients",
        option: "limits.max_client_memory",
        get: |c| match c.limits.max_client_memory {
            MemoryBound::Bytes(bytes) => bytes.to_string(),
            other => write_memory(other),
        },
        read: |given| match given.strip_suffix('%') {
            Some(_) => any_text(given),
            None => {
                bytes(given, 0, 1024 * GIB).map_err(|_| "argument must be a memory or percent value".into())
            }
        },
    },
    Alias {
        name: "maxmemory-policy",
        option: "limits.eviction_policy",
        get: |c| c.limits.eviction_policy.name().to_owned(),
        read: |given| {
            let names: Vec<_> = EvictionPolicy::ALL.iter().map(|(name, _)| *name).collect();
            one_of(given, &names).map(str::to_owned)
        },
    },
    Alias {
        name: "notify-keyspace-events",
        option: "listen.keyspace_events",
        get: |c| c.listen.keyspace_events.to_string(),
        read: |given| checked(given, |text| KeyspaceEvents::parse(text).map(drop).ok_or(NO_EVENTS)),
    },
    Alias {
        name: "port",
        option: "listen.resp",
        get: |c| c.listen.resp.port().to_string(),
        read: |given| number(given, 0, 65_535),
    },
    Alias {
        name: "proto-max-bulk-len",
        option: "limits.max_bulk_bytes",
        get: |c| c.limits.max_bulk_bytes.to_string(),
        read: |given| bytes(given, 1024 * KIB, GIB / 2),
    },
    Alias {
        name: "protected-mode",
        option: "listen.protected_mode",
        get: |c| if c.listen.protected_mode { "yes" } else { "no" }.to_owned(),
        read: |given| yes_or_no(given, "true", "false"),
    },
    Alias {
        name: "requirepass",
        option: "listen.password",
        get: |c| options::by_name("listen.password").map(|option| option.shown(c)).unwrap_or_default(),
        read: any_text,
    },
    Alias {
        name: "timeout",
        option: "limits.idle_timeout",
        get: |c| c.limits.idle_timeout.as_secs().to_string(),
        read: |given| number(given, 0, i64::from(i32::MAX)).map(|seconds| seconds + "s"),
    },
    // From Valkey and newer Redis versions.
    Alias {
        name: "tls-auth-clients-user",
        option: "tls.auth_clients_user",
        get: |c| options::by_name("tls.auth_clients_user").map(|option| (option.get)(c)).unwrap_or_default(),
        read: |given| one_of(given, &["CN", "URI", "off"]).map(str::to_owned),
    },
    Alias {
        name: "tracking-table-max-keys",
        option: "limits.tracking_table_max_keys",
        get: |c| c.limits.tracking_table_max_keys.to_string(),
        read: |given| number(given, 0, i64::MAX),
    },
    // Settings of `SLOWLOG`, `LATENCY` and `DEBUG`.
    Alias {
        name: "slowlog-log-slower-than",
        option: "log.slow_command_us",
        get: |c| c.log.slow_command_us.to_string(),
        read: |given| number(given, -1, i64::MAX),
    },
    Alias {
        name: "slowlog-max-len",
        option: "log.slow_commands",
        get: |c| c.log.slow_commands.to_string(),
        read: |given| number(given, 0, i64::MAX),
    },
    Alias {
        name: "latency-monitor-threshold",
        option: "log.latency_threshold_ms",
        get: |c| c.log.latency_threshold_ms.to_string(),
        read: |given| number(given, 0, i64::MAX),
    },
    Alias {
        name: "latency-tracking",
        option: "log.latency_tracking",
        get: |c| if c.log.latency_tracking { "yes" } else { "no" }.to_owned(),
        read: |given| yes_or_no(given, "true", "false"),
    },
    Alias {
        name: "latency-tracking-info-percentiles",
        option: "log.latency_percentiles",
        get: |c| write_numbers(&c.log.latency_percentiles),
        read: redis_parameters::percentiles,
    },
    Alias {
        name: "enable-debug-command",
        option: "listen.debug_commands",
        get: |c| c.listen.debug_commands.name().to_owned(),
        read: |_| Err(IMMUTABLE.into()),
    },
    Alias {
        name: "raft.election-timeout",
        option: "raft.election_timeout_min",
        get: |c| c.raft.election_timeout_min.as_millis().to_string(),
        read: any_text,
    },
    Alias {
        name: "raft.request-timeout",
        option: "raft.request_timeout",
        get: |c| c.raft.request_timeout.as_millis().to_string(),
        read: |given| number(given, 100, 300_000).map(|ms| ms + "ms"),
    },
    Alias {
        name: "raft.log-fsync",
        option: "raft.durability",
        get: |c| fsync(c, "yes").to_owned(),
        read: any_text,
    },
    Alias {
        name: "raft.log-max-cache-size",
        option: "raft.entry_cache_bytes",
        get: |c| c.raft.entry_cache_bytes.to_string(),
        read: any_text,
    },
    Alias {
        name: "raft.log-max-file-size",
        option: "raft.snapshot_log_bytes",
        get: |c| c.raft.snapshot_log_bytes.to_string(),
        read: |given| bytes(given, 64 * KIB, 1024 * GIB),
    },
    Alias {
        name: "raft.follower-proxy",
        option: "cluster.routing",
        get: |c| if c.cluster.routing == Routing::Redirect { "no" } else { "yes" }.to_owned(),
        read: |given| yes_or_no(given, "auto", "redirect"),
    },
    Alias {
        name: "raft.quorum-reads",
        option: "raft.consistency",
        get: |c| if c.raft.consistency == Consistency::Linearizable { "yes" } else { "no" }.to_owned(),
        read: |given| yes_or_no(given, "linearizable", "eventual"),
    },
    Alias { name: "raft.loglevel", option: "log.level", get: log_level, read: read_log_level },
];

const KIB: i64 = 1 << 10;
const GIB: i64 = 1 << 30;

/// All names and current values, sorted. Secrets are masked, including `requirepass`, which Redis shows.
pub(super) fn all(config: &ClusterConfig) -> Vec<(Cow<'static, str>, String)> {
    let names =
        |parameter: &'static Parameter| [Some(parameter.name), parameter.old_name].into_iter().flatten();
    let value = |parameter| config.redis.parameters.value(parameter).to_owned();
    let parameters =
        PARAMETERS.iter().flat_map(|parameter| names(parameter).map(move |name| (name, parameter)));
    let mut all: Vec<(Cow<'static, str>, String)> = parameters
        .map(|(name, parameter)| (name.into(), value(parameter)))
        .chain(ALIASES.iter().map(|alias| (alias.name.into(), (alias.get)(config))))
        .chain(options::all().map(|option| (option.name().into(), option.shown(config))))
        .collect();
    all.sort_unstable();
    all
}

/// The effect of one `CONFIG SET` pair.
pub(super) enum Meaning {
    /// A setting to apply.
    Change(Setting),
    /// The option is immutable, but already has this value.
    Same,
    /// There is no such name.
    Unknown,
}

/// Resolves `CONFIG SET name given`, or returns why it is rejected.
pub(super) fn meaning(config: &ClusterConfig, name: &str, given: &[u8]) -> Result<Meaning, Reason> {
    if let Some(parameter) = redis_parameters::by_name(name) {
        if let Some(reason) = parameter.never() {
            return Err(reason.into());
        }
        let value = parameter.read(&as_it_is(given)?)?;
        return Ok(Meaning::Change(Setting::Parameter(parameter, value)));
    }
    if let Some(alias) = ALIASES.iter().find(|alias| alias.name.eq_ignore_ascii_case(name)) {
        let Some(option) = options::by_name(alias.option) else { return Ok(Meaning::Unknown) };
        let value = (alias.read)(&as_it_is(given)?)?;
        return match option.live {
            true => Ok(Meaning::Change(Setting::Option(option, value))),
            false if value == (alias.get)(config) => Ok(Meaning::Same),
            false => Err(format!("{}: it {}", option.name(), option.fixed_because()).into()),
        };
    }
    match options::all().find(|option| option.name().eq_ignore_ascii_case(name)) {
        Some(option) => Ok(Meaning::Change(Setting::Option(option, as_it_is(given)?))),
        None => Ok(Meaning::Unknown),
    }
}

fn fsync(config: &ClusterConfig, yes: &'static str) -> &'static str {
    match config.raft.durability {
        Durability::Fsync => yes,
        Durability::OsCache => "no",
    }
}

/// Redis's log level names, and their `tracing` equivalents.
const LEVELS: &[(&str, &str)] =
    &[("nothing", "off"), ("warning", "error"), ("warning", "warn"), ("notice", "info"), ("debug", "debug")];

/// Redis's name for the default log level, ignoring per-target levels.
fn log_level(config: &ClusterConfig) -> String {
    let general = config.log.level.split(',').map(str::trim).rfind(|directive| !directive.contains('='));
    let word = LEVELS.iter().find(|(_, ours)| general.is_some_and(|level| level.eq_ignore_ascii_case(ours)));
    word.map_or("nothing", |(redis, _)| redis).to_owned()
}

/// Converts a Redis log level. openraft keeps its default level.
fn read_log_level(given: &str) -> Result<String, Reason> {
    let level = match one_of(given, &["debug", "verbose", "notice", "warning", "nothing"])? {
        "debug" => "debug,openraft=warn",
        "warning" => "warn",
        "nothing" => "off",
        _ => "info,openraft=warn",
    };
    Ok(level.to_owned())
}

fn yes_or_no(given: &str, yes: &str, no: &str) -> Result<String, Reason> {
    let word = one_of(given, &["yes", "no"])?;
    Ok(if word == "yes" { yes } else { no }.to_owned())
}

fn as_it_is(given: &[u8]) -> Result<String, Reason> {
    String::from_utf8(given.to_vec()).map_err(|_| "argument must be UTF-8".into())
}

fn any_text(given: &str) -> Result<String, Reason> {
    Ok(given.to_owned())
}

/// Validates a value whose syntax is the same in Redis and in the option.
fn checked(given: &str, check: fn(&str) -> Result<(), &'static str>) -> Result<String, Reason> {
    check(given)?;
    Ok(given.to_owned())
}

fn bytes(given: &str, least: i64, most: i64) -> Result<String, Reason> {
    memory(given, least, most).map(|bytes| bytes.to_string())
}

fn number(given: &str, least: i64, most: i64) -> Result<String, Reason> {
    redis_parameters::number(given, least, most).map(|number| number.to_string())
}

#[cfg(test)]
#[allow(clippy::unwrap_used, reason = "a test may panic")]
mod tests {
    use super::*;

    #[test]
    fn names_are_unique_and_alias_values_round_trip() {
        let config = ClusterConfig::default();
        let names = all(&config);
        assert!(names.windows(2).all(|pair| pair[0].0 != pair[1].0), "{names:?}");
        for alias in ALIASES {
            let option = options::by_name(alias.option).unwrap();
            if option.live {
                let mut other = config.clone();
                let text = (alias.read)(&(alias.get)(&config)).unwrap();
                (option.set)(&mut other, &text).unwrap();
                assert_eq!(other, config, "{}", alias.name);
            }
        }
    }

    #[test]
    fn reported_tcp_keepalive_matches_the_socket_option() {
        let said = redis_parameters::by_name("tcp-keepalive").unwrap();
        assert_eq!(said.value, crate::server::socket::KEEPALIVE.as_secs().to_string());
    }

    #[test]
    fn secrets_are_not_shown() {
        let mut config = ClusterConfig::default();
        config.cluster.secret = "s3cret".to_owned();
        config.listen.password = "hunter2".to_owned();
        config.storage.password = "s3cret".to_owned();
        let shown: Vec<_> = all(&config);
        let with = |text: &str| -> Vec<String> {
            let found = shown.iter().filter(|(_, value)| value.contains(text));
            found.map(|(name, _)| name.to_string()).collect()
        };
        assert!(with("s3cret").is_empty());
        assert!(with("hunter2").is_empty());
        assert_eq!(
            with("(secret)"),
            ["cluster.secret", "listen.password", "requirepass", "storage.password"]
        );
    }

    #[test]
    fn log_levels_are_shown_with_redis_names() {
        let mut config = ClusterConfig::default();
        for (level, word) in
            [("info,openraft=warn", "notice"), ("raft=info,warn", "warning"), ("off", "nothing")]
        {
            level.clone_into(&mut config.log.level);
            assert_eq!(log_level(&config), word);
        }
    }
}
