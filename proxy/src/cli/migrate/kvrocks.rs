//! What only a Kvrocks needs: its namespaces, its count of keys, and the order of bits in its bitmaps.
//!
//! In a key of its type `bitmap`, `BITFIELD` numbers the bits of each byte in the opposite order to `SETBIT` and `GET`.
//! So a copy keeps the replies of only one of them, and the key does not record which has written it.

use std::thread::sleep;
use std::time::Duration;

use adapter::command::glob;
use bytes::Bytes;

use super::server::{Info, Server};
use crate::cli::Failure;
use crate::resp::client::{Call, Value};

const DEFAULT_NAMESPACE: &str = "__namespace";
/// The commands that write a bitmap with `BITFIELD`, or from data that may have been written so.
const BITFIELD_WRITERS: [&str; 7] =
    ["bitfield", "bitop", "slaveof", "replicaof", "clusterx", "applybatch", "sst"];
/// A key's version is the time of its creation in microseconds, followed by a counter of this many bits.
const VERSION_COUNTER_BITS: u32 = 11;
const MICROS: u64 = 1_000_000;
const POLL: Duration = Duration::from_millis(50);

#[derive(Clone)]
pub(super) struct Kvrocks {
    /// The patterns of `--bitfields`; none without that flag.
    pub(super) bitfields: Option<Vec<Vec<u8>>>,
}

impl Kvrocks {
    pub(super) fn is_bitfield(&self, key: &[u8]) -> bool {
        self.bitfields.iter().flatten().any(|pattern| pattern == b"*" || glob::matches(pattern, key))
    }
}

/// The command that returns a key's `version` and `size`.
pub(super) fn metadata(key: &Bytes) -> Call {
    vec!["OBJECT".into(), "DUMP".into(), key.clone()]
}

/// Whether only `SETBIT` can have written a bitmap: it is younger than the server, whose statistics show nothing else.
pub(super) fn is_from_setbit(metadata: &Value, info: &Info) -> bool {
    let has_run = |command: &str| !["", "0"].contains(&info.part(&format!("cmdstat_{command}"), "calls"));
    let started = (info.number("server_time_usec") / MICROS).saturating_sub(info.number("uptime_in_seconds"));
    let created =
        metadata.field("version").text().parse::<u64>().map(|it| (it >> VERSION_COUNTER_BITS) / MICROS);
    created.is_ok_and(|created| created >= started)
        && has_run("setbit")
        && !BITFIELD_WRITERS.into_iter().any(has_run)
}

/// The namespaces and search indexes that a copy lacks. Only the administrator's password reveals other namespaces.
pub(super) fn uncopied(source: &mut Server) -> Result<Vec<String>, Failure> {
    let (namespaces, indexes) =
        (source.try_call(&["NAMESPACE", "GET", "*"])?, source.try_call(&["FT._LIST"])?);
    // Each name is followed by its password.
    let others = namespaces.items().iter().step_by(2).filter(|name| name.bytes() != DEFAULT_NAMESPACE);
    let shown = |name: &Value| adapter::rdb::shown(&name.bytes());
    Ok(others
        .map(|name| format!("the namespace {}, which needs a run with its own password", shown(name)))
        .chain(indexes.items().iter().map(|name| format!("the search index {}", shown(name))))
        .collect())
}

/// Updates `INFO keyspace`. For the default namespace, that includes the keys of all others, even of deleted ones.
pub(super) fn count_keys(source: &mut Server) -> Result<(), Failure> {
    source.client.database = 0;
    // A count runs in the background, and has ended when the next one is accepted.
    let mut accepted = 0;
    while accepted < 2 {
        match source.try_call(&["DBSIZE", "SCAN"])? {
            Value::Error(error) if error.contains("scanning") => sleep(POLL),
            Value::Error(error) => return Err(source.refusal(b"DBSIZE SCAN", &error)),
            _ => accepted += 1,
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::cli::migrate::mock::{info, migration};

    #[test]
    fn only_a_bitmap_that_is_younger_than_the_statistics_is_known_to_be_from_setbit() {
        let is_known = |created: u64, statistics: &'static str| {
            let fields = format!("server_time_usec:100900000\r\nuptime_in_seconds:10\r\n{statistics}");
            let mut migration = migration(move |_| Some(info(&fields)), |_| None);
            let version = Value::Text((created << VERSION_COUNTER_BITS).to_string().into());
            let info = migration.sources.servers[0].info(&[]).unwrap();
            is_from_setbit(&Value::Array(vec![Value::Text("version".into()), version]), &info)
        };
        assert!(is_known(90 * MICROS, "cmdstat_setbit:calls=1\r\ncmdstat_bitfield_ro:calls=1"));
        assert!(!is_known(90 * MICROS - 1, "cmdstat_setbit:calls=1"));
        assert!(!is_known(90 * MICROS, "cmdstat_setbit:calls=1\r\ncmdstat_bitfield:calls=1"));
        assert!(!is_known(90 * MICROS, ""));
    }
}
