//! Redis parameters that have no matching option.
//!
//! Tools and applications read and set them, and expect `OK`. A parameter that has no effect here is validated as in
//! Redis and stored ([`InertParameters`], the option `redis.parameters`). If another value would promise behaviour that the
//! server lacks, only the value that describes the actual behaviour is accepted.

mod form;
mod remembered;

use std::borrow::Cow;

use form::Form::{self, Memory, Number, OneOf, Save, Scores, Text};
pub use form::{memory, number, one_of, percentiles};
pub use remembered::InertParameters;

/// Why a value is rejected, in Redis's wording where there is one.
pub type Reason = Cow<'static, str>;

/// A parameter of Redis.
#[derive(Debug)]
pub struct Parameter {
    /// The parameter's name.
    pub name: &'static str,
    /// A legacy alias that Redis also accepts.
    pub old_name: Option<&'static str>,
    /// The default value.
    pub value: &'static str,
    form: Form,
    change: Change,
}

/// Which values `CONFIG SET` accepts.
#[derive(Clone, Copy, Debug)]
enum Change {
    /// Any valid value; it has no effect.
    Free,
    /// None, as in Redis. Holds the error.
    Never(&'static str),
    /// Only the default. Holds the reason why other values cannot be honoured.
    Only(&'static str),
}

const I32: i64 = i32::MAX as i64;
const YES_NO: Form = OneOf(&["yes", "no"]);
const COUNT: Form = Number(0, I32);
const POSITIVE: Form = Number(1, I32);
const LONG: Form = Number(0, i64::MAX);
const PORT: Form = Number(0, 65_535);
const BYTES: Form = Memory(0);

const ADVERTISED: &str = "set advertise.resp instead, which is read at startup";
const CONSISTENCY: &str = "raft.consistency decides which reads a node serves locally";
const ELECTIONS: &str = "set raft.election_timeout_min instead, which is read at startup";
const KEEPALIVE: &str = "idle clients are probed every 300 seconds";
const MAJORITY: &str = "a write always waits for a majority of the nodes";
const NO_TLS: &str = "use the options of [tls] instead";
const OOM_SCORE: &str = "the node leaves that to the operating system";
const ORDER: &str = "strings are ordered by their bytes on all nodes";
const SOURCE: &str = "the operating system chooses the address";
const VOTERS: &str = "every voter can be elected";

const fn parameter(name: &'static str, value: &'static str, form: Form, change: Change) -> Parameter {
    Parameter { name, old_name: None, value, form, change }
}

/// A parameter that is stored but has no effect.
const fn kept(name: &'static str, value: &'static str, form: Form) -> Parameter {
    parameter(name, value, form, Change::Free)
}

/// A parameter that accepts only its default value.
const fn only(name: &'static str, value: &'static str, form: Form, because: &'static str) -> Parameter {
    parameter(name, value, form, Change::Only(because))
}

/// A parameter that is immutable in Redis.
const fn never(name: &'static str, value: &'static str) -> Parameter {
    parameter(name, value, Text, Change::Never(IMMUTABLE))
}

/// Redis's error for an immutable parameter.
pub const IMMUTABLE: &str = "can't set immutable config";
/// Redis's error for a security-sensitive parameter.
pub const PROTECTED: &str = "can't set protected config";

/// All parameters, sorted by name.
pub static PARAMETERS: &[Parameter] = &[
    kept("acl-pubsub-default", "resetchannels", OneOf(&["allchannels", "resetchannels"])),
    kept("acllog-max-len", "128", LONG),
    kept("active-defrag-cycle-max", "25", Number(1, 99)),
    kept("active-defrag-cycle-min", "1", Number(1, 99)),
    kept("active-defrag-ignore-bytes", "104857600", Memory(1)),
    kept("active-defrag-max-scan-fields", "1000", Number(1, i64::MAX)),
    kept("active-defrag-threshold-lower", "10", Number(0, 1000)),
    kept("active-defrag-threshold-upper", "100", Number(0, 1000)),
    kept("active-expire-effort", "1", Number(1, 10)),
    kept("activedefrag", "no", YES_NO),
    kept("activerehashing", "yes", YES_NO),
    never("always-show-logo", "no"),
    kept("aof-load-truncated", "yes", YES_NO),
    never("aof-rewrite-cpulist", "").also("aof_rewrite_cpulist"),
    kept("aof-rewrite-incremental-fsync", "yes", YES_NO),
    kept("aof-timestamp-enabled", "no", YES_NO),
    kept("aof-use-rdb-preamble", "yes", YES_NO),
    never("appenddirname", "appendonlydir"),
    never("appendfilename", "appendonly.aof"),
    kept("appendonly", "yes", YES_NO),
    kept("auto-aof-rewrite-min-size", "67108864", BYTES),
    kept("auto-aof-rewrite-percentage", "100", COUNT),
    never("bgsave-cpulist", "").also("bgsave_cpulist"),
    only("bind-source-addr", "", Text, SOURCE),
    never("bio-cpulist", "").also("bio_cpulist"),
    kept("busy-reply-threshold", "5000", LONG).also("lua-time-limit"),
    kept("cluster-allow-pubsubshard-when-down", "yes", YES_NO),
    only("cluster-allow-reads-when-down", "no", YES_NO, CONSISTENCY),
    kept("cluster-allow-replica-migration", "yes", YES_NO),
    only("cluster-announce-bus-port", "0", PORT, ADVERTISED),
    only("cluster-announce-hostname", "", Text, ADVERTISED),
    kept("cluster-announce-human-nodename", "", Text),
    only("cluster-announce-ip", "", Text, ADVERTISED),
    only("cluster-announce-port", "0", PORT, ADVERTISED),
    only("cluster-announce-tls-port", "0", PORT, ADVERTISED),
    never("cluster-config-file", "nodes.conf"),
    never("cluster-enabled", "no"),
    kept("cluster-link-sendbuf-limit", "0", BYTES),
    kept("cluster-migration-barrier", "1", COUNT),
    only("cluster-node-timeout", "15000", LONG, ELECTIONS),
    never("cluster-port", "0"),
    only("cluster-preferred-endpoint-type", "ip", OneOf(&["ip", "hostname", "unknown-endpoint"]), ADVERTISED),
    only("cluster-replica-no-failover", "no", YES_NO, VOTERS).also("cluster-slave-no-failover"),
    kept("cluster-replica-validity-factor", "10", COUNT).also("cluster-slave-validity-factor"),
    kept("cluster-require-full-coverage", "yes", YES_NO),
    kept("crash-log-enabled", "yes", YES_NO),
    kept("crash-memcheck-enabled", "yes", YES_NO),
    never("daemonize", "no"),
    parameter("dbfilename", "dump.rdb", Text, Change::Never(PROTECTED)),
    never("disable-thp", "yes"),
    kept("dynamic-hz", "yes", YES_NO),
    never("enable-module-command", "no"),
    never("enable-protected-configs", "no"),
    kept("hash-max-listpack-entries", "512", LONG).also("hash-max-ziplist-entries"),
    kept("hash-max-listpack-value", "64", BYTES).also("hash-max-ziplist-value"),
    kept("hide-user-data-from-log", "no", YES_NO),
    kept("hll-sparse-max-bytes", "3000", BYTES),
    kept("hz", "10", COUNT),
    kept("ignore-warnings", "", Text),
    never("io-threads", "1"),
    never("io-threads-do-reads", "no"),
    kept("jemalloc-bg-thread", "yes", YES_NO),
    kept("lazyfree-lazy-eviction", "no", YES_NO),
    kept("lazyfree-lazy-expire", "no", YES_NO),
    kept("lazyfree-lazy-server-del", "no", YES_NO),
    kept("lazyfree-lazy-user-del", "no", YES_NO),
    kept("lazyfree-lazy-user-flush", "no", YES_NO),
    kept("lfu-decay-time", "1", COUNT),
    kept("lfu-log-factor", "10", COUNT),
    kept("list-compress-depth", "0", COUNT),
    kept("list-max-listpack-size", "-2", Number(-I32 - 1, I32)).also("list-max-ziplist-size"),
    only("locale-collate", "", Text, ORDER),
    kept("max-new-connections-per-cycle", "10", Number(1, 1000)),
    kept("max-new-tls-connections-per-cycle", "1", Number(1, 1000)),
    kept("maxmemory-eviction-tenacity", "10", Number(0, 100)),
    kept("maxmemory-samples", "5", POSITIVE),
    kept("min-replicas-max-lag", "10", COUNT).also("min-slaves-max-lag"),
    only("min-replicas-to-write", "0", COUNT, MAJORITY).also("min-slaves-to-write"),
    kept("no-appendfsync-on-rewrite", "no", YES_NO),
    only("oom-score-adj", "no", OneOf(&["no", "yes", "relative", "absolute"]), OOM_SCORE),
    kept("oom-score-adj-values", "0 200 800", Scores),
    never("pidfile", ""),
    kept("proc-title-template", "{title} {listen-addr} {server-mode}", Text),
    kept("propagation-error-behavior", "ignore", OneOf(&["ignore", "panic", "panic-on-replicas"])),
    kept("rdb-del-sync-files", "no", YES_NO),
    kept("rdb-save-incremental-fsync", "yes", YES_NO),
    never("rdbchecksum", "yes"),
    kept("rdbcompression", "yes", YES_NO),
    kept("repl-backlog-size", "1048576", Memory(1)),
    kept("repl-backlog-ttl", "3600", LONG),
    kept("repl-disable-tcp-nodelay", "no", YES_NO),
    kept("repl-diskless-load", "disabled", OneOf(&["disabled", "on-empty-db", "swapdb"])),
    kept("repl-diskless-sync", "yes", YES_NO),
    kept("repl-diskless-sync-delay", "5", COUNT),
    kept("repl-diskless-sync-max-replicas", "0", COUNT),
    kept("repl-ping-replica-period", "10", POSITIVE).also("repl-ping-slave-period"),
    kept("repl-timeout", "60", POSITIVE),
    only("replica-announce-ip", "", Text, ADVERTISED).also("slave-announce-ip"),
    only("replica-announce-port", "0", PORT, ADVERTISED).also("slave-announce-port"),
    kept("replica-announced", "yes", YES_NO),
    kept("replica-ignore-disk-write-errors", "no", YES_NO),
    kept("replica-ignore-maxmemory", "yes", YES_NO).also("slave-ignore-maxmemory"),
    kept("replica-lazy-flush", "no", YES_NO).also("slave-lazy-flush"),
    only("replica-priority", "100", COUNT, VOTERS).also("slave-priority"),
    kept("replica-read-only", "yes", YES_NO).also("slave-read-only"),
    kept("replica-serve-stale-data", "yes", YES_NO).also("slave-serve-stale-data"),
    never("replicaof", "").also("slaveof"),
    kept("sanitize-dump-payload", "no", OneOf(&["no", "yes", "clients"])),
    kept("save", "", Save),
    never("server-cpulist", "").also("server_cpulist"),
    kept("set-max-intset-entries", "512", LONG),
    kept("set-max-listpack-entries", "128", LONG),
    kept("set-max-listpack-value", "64", LONG),
    never("set-proc-title", "yes"),
    kept("shutdown-on-sigint", "default", OneOf(&["default", "save", "nosave", "now", "force"])),
    kept("shutdown-on-sigterm", "default", OneOf(&["default", "save", "nosave", "now", "force"])),
    kept("shutdown-timeout", "10", COUNT),
    never("socket-mark-id", "0"),
    kept("stop-writes-on-bgsave-error", "yes", YES_NO),
    kept("stream-node-max-bytes", "4096", BYTES),
    kept("stream-node-max-entries", "100", LONG),
    never("supervised", "no"),
    never("syslog-enabled", "no"),
    never("syslog-facility", "local0"),
    never("syslog-ident", "redis"),
    never("tcp-backlog", "511"),
    only("tcp-keepalive", "300", COUNT, KEEPALIVE),
    only("tls-auth-clients", "yes", OneOf(&["no", "yes", "optional"]), NO_TLS),
    only("tls-ca-cert-dir", "", Text, NO_TLS),
    only("tls-ca-cert-file", "", Text, NO_TLS),
    only("tls-cert-file", "", Text, NO_TLS),
    only("tls-ciphers", "", Text, NO_TLS),
    only("tls-ciphersuites", "", Text, NO_TLS),
    only("tls-client-cert-file", "", Text, NO_TLS),
    only("tls-client-key-file", "", Text, NO_TLS),
    only("tls-client-key-file-pass", "", Text, NO_TLS),
    only("tls-cluster", "no", YES_NO, NO_TLS),
    only("tls-dh-params-file", "", Text, NO_TLS),
    only("tls-key-file", "", Text, NO_TLS),
    only("tls-key-file-pass", "", Text, NO_TLS),
    only("tls-port", "0", PORT, NO_TLS),
    only("tls-prefer-server-ciphers", "no", YES_NO, NO_TLS),
    only("tls-protocols", "", Text, NO_TLS),
    only("tls-session-cache-size", "20480", COUNT, NO_TLS),
    only("tls-session-cache-timeout", "300", COUNT, NO_TLS),
    only("tls-session-caching", "yes", YES_NO, NO_TLS),
    kept("zset-max-listpack-entries", "128", LONG).also("zset-max-ziplist-entries"),
    kept("zset-max-listpack-value", "64", BYTES).also("zset-max-ziplist-value"),
];

impl Parameter {
    const fn also(self, old_name: &'static str) -> Self {
        Self { old_name: Some(old_name), ..self }
    }

    /// Whether `name` matches the name or the alias, ignoring case.
    fn is_named(&self, name: &str) -> bool {
        self.name.eq_ignore_ascii_case(name)
            || self.old_name.is_some_and(|old| old.eq_ignore_ascii_case(name))
    }

    /// The error for setting the parameter, if it is immutable or protected.
    pub fn never(&self) -> Option<&'static str> {
        match self.change {
            Change::Never(reason) => Some(reason),
            _ => None,
        }
    }

    /// Checks that the parameter may be set to `given`, and returns the value in Redis's canonical format.
    pub fn read(&self, given: &str) -> Result<String, Reason> {
        let value = self.form.read(given)?;
        match self.change {
            Change::Never(reason) => Err(reason.into()),
            Change::Only(reason) if value != self.value => Err(reason.into()),
            _ => Ok(value),
        }
    }
}

/// Finds a parameter by one of its names, in any case.
pub fn by_name(name: &str) -> Option<&'static Parameter> {
    PARAMETERS.iter().find(|parameter| parameter.is_named(name))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn names_are_sorted_and_defaults_are_valid() {
        assert!(PARAMETERS.windows(2).all(|pair| pair[0].name < pair[1].name));
        for parameter in PARAMETERS {
            assert_eq!(parameter.form.read(parameter.value).unwrap(), parameter.value, "{}", parameter.name);
        }
    }

    #[test]
    fn an_unsupported_value_is_rejected_with_the_reason() {
        let score = by_name("oom-score-adj").unwrap();
        assert_eq!(score.read("No").unwrap(), "no");
        assert_eq!(score.read("relative").unwrap_err(), OOM_SCORE);
        assert!(score.read("high").unwrap_err().starts_with("argument(s) must be one of the following: "));
        assert_eq!(by_name("slaveof").unwrap().never(), Some(IMMUTABLE));
    }
}
