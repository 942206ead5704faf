//! The work that a Kiwi would have done, counted so that tests need not measure time.

use std::collections::BTreeMap;

use adapter::Reply;
use adapter::command::arg;

/// The command that reports the counters. A real Kiwi has none.
pub(crate) const COMMAND: &[u8] = b"stand-in.costs";

/// The calls of each command, and under `name:work`, the elements or bytes that it went through needlessly.
/// `batches` counts the batches.
#[derive(Debug, Default)]
pub(crate) struct Costs(BTreeMap<String, u64>);

impl Costs {
    /// Counts a command whose key has this length.
    pub(crate) fn add(&mut self, name: &str, args: &[&[u8]], len: u64) {
        let work = match name {
            // The whole key is rewritten.
            "lpush" | "linsert" | "setrange" | "setbit" | "append" => len,
            // The whole key is read.
            "getrange" | "sscan" | "spop" => len,
            // Members are counted from the first.
            "zrange" => arg::parse_i64(args[2]).map_or(0, i64::unsigned_abs).min(len),
            _ => 0,
        };
        *self.0.entry(name.to_owned()).or_default() += 1;
        if work > 0 {
            *self.0.entry(format!("{name}:work")).or_default() += work;
        }
    }

    pub(crate) fn add_batch(&mut self) {
        *self.0.entry("batches".to_owned()).or_default() += 1;
    }

    /// All counters.
    pub(crate) fn report(&self) -> Reply {
        Reply::Map(
            self.0.iter().map(|(name, count)| (Reply::bulk(name.as_bytes()), Reply::count(*count))).collect(),
        )
    }
}
