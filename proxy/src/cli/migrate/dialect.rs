//! What a source can be asked. Hosted servers forbid commands, and Kvrocks lacks some.

use super::server::{Info, Server};
use crate::cli::Failure;
use crate::resp::client::Value;

const NO_PIKA: &str =
    "whose streams, HyperLogLogs and keys of several types cannot be copied whole; nothing was changed";

#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Dialect {
    /// It replicates in the way of Redis 7.
    pub(super) is_recent: bool,
    /// `INFO keyspace` is up to date.
    pub(super) counts_keys: bool,
    /// `DUMP` works for every type.
    pub(super) has_dump: bool,
    /// Without `PEXPIRETIME`, an expiry time follows from `PTTL` and this machine's clock.
    pub(super) has_deadlines: bool,
    pub(super) has_field_ttls: bool,
}

impl Dialect {
    pub(super) fn probe(source: &mut Server) -> Result<Self, Failure> {
        let info = source.info(&["server"])?;
        let is_redis = match product(&info).0 {
            "Pika" => return Err(Failure::Failed(format!("{} is a Pika, {NO_PIKA}", source.address()))),
            name => matches!(name, "Redis" | "Valkey"),
        };
        let major = info.text("redis_version").split('.').next().and_then(|major| major.parse::<u32>().ok());
        let key = format!("raft-proxy-probe-{:x}", rand::random::<u64>());
        // A node of a Redis Cluster redirects only a command that it permits.
        let mut has = |call: &[&str]| {
            source.try_call(call).map(|reply| !matches!(reply, Value::Error(error) if !error.starts_with("MOVED ") && !error.starts_with("ASK ")))
        };
        Ok(Self {
            is_recent: is_redis && major >= Some(7),
            counts_keys: is_redis,
            has_dump: is_redis && has(&["DUMP", &key])?,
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
    let version = |name: &str| info.text(&format!("{}_version", name.to_lowercase()));
    let name =
        ["Kvrocks", "Pika", "Valkey"].into_iter().find(|name| !version(name).is_empty()).unwrap_or("Redis");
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
