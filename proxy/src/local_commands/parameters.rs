//! The parameter names of `CONFIG`: the options of `cluster.conf` (`raft.request_timeout`), their Redis and RedisRaft
//! aliases (`maxclients`, `raft.request-timeout`), and the remaining Redis parameters ([`redis_parameters`]).

use std::borrow::Cow;

use conf::options;
use conf::redis_parameters::{self, IMMUTABLE, PARAMETERS, PROTECTED, Parameter, Reason, memory, one_of};
use conf::value::write_memory;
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
    /// Formats the value as Redis does, if that differs from the option's format.
    show: Option<fn(&ClusterConfig) -> String>,
    /// Converts a value from Redis's syntax to the option's. For an immutable option, to the format of `value`.
    read: fn(&str) -> Result<String, Reason>,
}

const fn alias(name: &'static str, option: &'static str, read: fn(&str) -> Result<String, Reason>) -> Alias {
    Alias { name, option, show: None, read }
}

impl Alias {
    const fn shown_as(self, show: fn(&ClusterConfig) -> String) -> Self {
        Self { show: Some(show), ..self }
    }

    fn value(&self, config: &ClusterConfig) -> String {
        match self.show {
            Some(show) => show(config),
            None => options::by_name(self.option).map(|option| option.shown(config)).unwrap_or_default(),
        }
    }
}

const ALIASES: &[Alias] = &[
    alias("appendfsync", "raft.durability", |given| {
        one_of(given, &["everysec", "always", "no"]).map(str::to_owned)
    })
    .shown_as(|c| fsync(c, "always").to_owned()),
    alias("bind", "listen.resp", any_text).shown_as(|c| c.listen.resp.ip().to_string()),
    alias("client-output-buffer-limit", "limits.client_output", |given| {
        checked(given, |text| OutputLimits::default().with(text).map(drop))
    }),
    alias("client-query-buffer-limit", "limits.query_buffer_bytes", |given| bytes(given, 64 * KIB, 4 * GIB))
        .shown_as(|c| c.limits.query_buffer_bytes.to_string()),
    alias("databases", "limits.databases", immutable),
    alias("dir", "node.data_dir", |_| Err(PROTECTED.into())),
    alias("aclfile", "listen.acl_file", immutable),
    alias("unixsocket", "listen.unix_socket", immutable),
    alias("unixsocketperm", "listen.unix_socket_mode", immutable).shown_as(|c| {
        format!("{:o}", c.listen.unix_socket.as_ref().map_or(0, |_| c.listen.unix_socket_mode))
    }),
    alias("logfile", "log.file", immutable),
    alias("loglevel", "log.level", read_log_level).shown_as(log_level),
    alias("masterauth", "source.password", any_text),
    alias("masteruser", "source.user", any_text),
    alias("tls-replication", "source.tls", |given| yes_or_no(given, "true", "false"))
        .shown_as(|c| if c.source.tls { "yes" } else { "no" }.to_owned()),
    alias("maxclients", "limits.max_clients", |given| number(given, 1, i64::from(u32::MAX))),
    alias("maxmemory", "limits.max_data_bytes", |given| bytes(given, 0, i64::MAX))
        .shown_as(|c| c.limits.max_data_bytes.to_string()),
    alias("maxmemory-clients", "limits.max_client_memory", |given| match given.strip_suffix('%') {
        Some(_) => any_text(given),
        None => bytes(given, 0, 1024 * GIB).map_err(|_| "argument must be a memory or percent value".into()),
    })
    .shown_as(|c| match c.limits.max_client_memory {
        MemoryBound::Bytes(bytes) => bytes.to_string(),
        other => write_memory(other),
    }),
    alias("maxmemory-policy", "limits.eviction_policy", |given| {
        let names: Vec<_> = EvictionPolicy::ALL.iter().map(|(name, _)| *name).collect();
        one_of(given, &names).map(str::to_owned)
    }),
    alias("notify-keyspace-events", "listen.keyspace_events", |given| {
        checked(given, |text| KeyspaceEvents::parse(text).map(drop).ok_or(NO_EVENTS))
    }),
    alias("port", "listen.resp", |given| number(given, 0, 65_535))
        .shown_as(|c| c.listen.resp.port().to_string()),
    alias("proto-max-bulk-len", "limits.max_bulk_bytes", |given| bytes(given, 1024 * KIB, GIB / 2))
        .shown_as(|c| c.limits.max_bulk_bytes.to_string()),
    alias("protected-mode", "listen.protected_mode", |given| yes_or_no(given, "true", "false"))
        .shown_as(|c| if c.listen.protected_mode { "yes" } else { "no" }.to_owned()),
    alias("requirepass", "listen.password", any_text),
    alias("timeout", "limits.idle_timeout", |given| {
        number(given, 0, i64::from(i32::MAX)).map(|seconds| seconds + "s")
    })
    .shown_as(|c| c.limits.idle_timeout.as_secs().to_string()),
    // From Valkey and newer Redis versions.
    alias("tls-auth-clients-user", "tls.auth_clients_user", |given| {
        one_of(given, &["CN", "URI", "off"]).map(str::to_owned)
    }),
    alias("tracking-table-max-keys", "limits.tracking_table_max_keys", |given| number(given, 0, i64::MAX)),
    // Settings of `SLOWLOG`, `LATENCY` and `DEBUG`.
    alias("slowlog-log-slower-than", "log.slow_command_us", |given| number(given, -1, i64::MAX)),
    alias("slowlog-max-len", "log.slow_commands", |given| number(given, 0, i64::MAX)),
    alias("latency-monitor-threshold", "log.latency_threshold_ms", |given| number(given, 0, i64::MAX)),
    alias("latency-tracking", "log.latency_tracking", |given| yes_or_no(given, "true", "false"))
        .shown_as(|c| if c.log.latency_tracking { "yes" } else { "no" }.to_owned()),
    alias("latency-tracking-info-percentiles", "log.latency_percentiles", redis_parameters::percentiles),
    alias("enable-debug-command", "listen.debug_commands", immutable),
    alias("raft.election-timeout", "raft.election_timeout_min", any_text)
        .shown_as(|c| c.raft.election_timeout_min.as_millis().to_string()),
    alias("raft.request-timeout", "raft.request_timeout", |given| {
        number(given, 100, 300_000).map(|ms| ms + "ms")
    })
    .shown_as(|c| c.raft.request_timeout.as_millis().to_string()),
    alias("raft.log-fsync", "raft.durability", any_text).shown_as(|c| fsync(c, "yes").to_owned()),
    alias("raft.log-max-cache-size", "raft.entry_cache_bytes", any_text)
        .shown_as(|c| c.raft.entry_cache_bytes.to_string()),
    alias("raft.log-max-file-size", "raft.snapshot_log_bytes", |given| bytes(given, 64 * KIB, 1024 * GIB))
        .shown_as(|c| c.raft.snapshot_log_bytes.to_string()),
    alias("raft.follower-proxy", "cluster.routing", |given| yes_or_no(given, "auto", "redirect"))
        .shown_as(|c| if c.cluster.routing == Routing::Redirect { "no" } else { "yes" }.to_owned()),
    alias("raft.quorum-reads", "raft.consistency", |given| yes_or_no(given, "linearizable", "eventual"))
        .shown_as(|c| if c.raft.consistency == Consistency::Linearizable { "yes" } else { "no" }.to_owned()),
    alias("raft.loglevel", "log.level", read_log_level).shown_as(log_level),
];

const KIB: i64 = 1 << 10;
const GIB: i64 = 1 << 30;

/// Each alias, and the name of its option.
pub(crate) fn aliases() -> impl Iterator<Item = (&'static str, &'static str)> {
    ALIASES.iter().map(|alias| (alias.name, alias.option))
}

/// All names and current values, sorted. Secrets are masked, including `requirepass`, which Redis shows.
pub(super) fn all(config: &ClusterConfig) -> Vec<(Cow<'static, str>, String)> {
    let names =
        |parameter: &'static Parameter| [Some(parameter.name), parameter.old_name].into_iter().flatten();
    let value = |parameter| config.redis.parameters.value(parameter).to_owned();
    let parameters =
        PARAMETERS.iter().flat_map(|parameter| names(parameter).map(move |name| (name, parameter)));
    let mut all: Vec<(Cow<'static, str>, String)> = parameters
        .map(|(name, parameter)| (name.into(), value(parameter)))
        .chain(ALIASES.iter().map(|alias| (alias.name.into(), alias.value(config))))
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
            false if value == alias.value(config) => Ok(Meaning::Same),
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

fn immutable(_: &str) -> Result<String, Reason> {
    Err(IMMUTABLE.into())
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
                let text = (alias.read)(&alias.value(&config)).unwrap();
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
