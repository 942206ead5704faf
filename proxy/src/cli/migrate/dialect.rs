//! What a source can be asked. Hosted servers forbid commands, and Kvrocks lacks some.

use super::server::{Info, Server};
use crate::cli::Failure;
use crate::resp::client::Value;

const NO_PIKA: &str =
    "whose streams, HyperLogLogs and keys of several types cannot be copied whole; nothing was changed";

pub(super) const RAFT_PROXY: &str = "raft-proxy";
/// From this newest cluster version on, a raft-proxy reports the offsets of its replication streams.
const WITH_STREAM_OFFSETS: u64 = 8;

/// How the data is copied.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Method {
    Psync,
    /// `SCAN`, `DUMP` and `RESTORE`.
    Dump,
    /// `SCAN`, and the commands of each type.
    ByType,
}

#[derive(Clone, Copy, Debug)]
pub(super) struct Dialect {
    /// The best that the source's version has, until the checks have found what it permits.
    pub(super) method: Method,
    /// It is a raft-proxy.
    pub(super) is_proxy: bool,
    /// `INFO keyspace` is up to date.
    pub(super) counts_keys: bool,
    /// `DUMP` works for every type.
    pub(super) has_dump: bool,
    /// Without `PEXPIRETIME`, an expiry time follows from `PTTL` and this machine's clock.
    pub(super) has_deadlines: bool,
    pub(super) has_field_ttls: bool,
}

impl Method {
    pub(super) const fn scan(has_dump: bool) -> Self {
        if has_dump { Self::Dump } else { Self::ByType }
    }
}

/// A key that no server has.
pub(super) fn missing_key() -> String {
    format!("raft-proxy-probe-{:x}", rand::random::<u64>())
}

impl Dialect {
    pub(super) fn probe(source: &mut Server) -> Result<Self, Failure> {
        let info = source.info(&[])?;
        let name = product(&info).0;
        let is_redis = match name {
            "Pika" => return Err(Failure::Failed(format!("{} is a Pika, {NO_PIKA}", source.address()))),
            name => name != "Kvrocks",
        };
        let major = info.text("redis_version").split('.').next().and_then(|major| major.parse::<u32>().ok());
        let key = missing_key();
        // A node of a Redis Cluster redirects only a command that it permits.
        let mut has = |call: &[&str]| {
            source.try_call(call).map(|reply| !matches!(reply, Value::Error(error) if !error.starts_with("MOVED ") && !error.starts_with("ASK ")))
        };
        let (is_proxy, has_dump) = (name == RAFT_PROXY, is_redis && has(&["DUMP", &key])?);
        let replicates = if is_proxy {
            info.number("raft_newest_version") >= WITH_STREAM_OFFSETS
        } else {
            is_redis && major >= Some(7)
        };
        Ok(Self {
            method: if replicates { Method::Psync } else { Method::scan(has_dump) },
            is_proxy,
            counts_keys: is_redis,
            has_dump,
            has_deadlines: has(&["PEXPIRETIME", &key])?,
            // A user who may not read them must get an error, rather than fields that never expire.
            has_field_ttls: matches!(source.try_call(&["HPEXPIRETIME"])?, Value::Error(error) if error.contains("wrong number")),
        })
    }

    /// The databases that may have keys.
    pub(super) fn databases(self, source: &mut Server) -> Result<Vec<u64>, Failure> {
        if self.counts_keys {
            return Ok(source.info(&["keyspace"])?.counts("keys").into_keys().collect());
        }
        // Kvrocks accepts any `SELECT`, even if it has only one database.
        let configured = source.config("databases")?.or(source.config("redis-databases")?);
        Ok((0..configured.and_then(|count| count.parse::<u16>().ok()).unwrap_or(0).max(1).into()).collect())
    }

    /// The command that reads a key's expiry time.
    pub(super) fn deadline_command(self) -> &'static str {
        if self.has_deadlines { "PEXPIRETIME" } else { "PTTL" }
    }

    /// Converts the reply to that command to the reply of `PEXPIRETIME`.
    pub(super) fn deadline(self, reply: &Value) -> i64 {
        match *reply {
            Value::Integer(ttl @ 0..) if !self.has_deadlines => {
                ttl.saturating_add_unsigned(adapter::clock::unix_ms())
            }
            Value::Integer(deadline) => deadline,
            _ => 0,
        }
    }
}

/// The name and the version of a server. The others also claim a version of Redis.
pub(super) fn product(info: &Info) -> (&'static str, &str) {
    let version = |name: &str| info.text(&format!("{}_version", name.to_lowercase().replace('-', "_")));
    let name = ["Kvrocks", "Pika", "Valkey", RAFT_PROXY]
        .into_iter()
        .find(|name| !version(name).is_empty())
        .unwrap_or("Redis");
    (name, version(name))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::cli::migrate::mock::{info, migration};

    #[test]
    fn a_pika_is_refused() {
        let probe = |fields: &'static str| {
            let source = move |command: &str| command.starts_with("INFO").then(|| info(fields));
            Dialect::probe(&mut migration(source, |_| None).sources.servers[0])
                .map_err(|error| error.to_string())
        };
        assert!(probe("pika_version:3.5.5").unwrap_err().contains("is a Pika"));
        assert!(probe("kvrocks_version:2.14.0").is_ok());
    }
}
