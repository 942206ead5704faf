//! `SLOWLOG`: commands that clients have waited for longest, lately.
//!
//! Commands that follow each other in a pipeline run together, and are one entry: the first of them, and how many more
//! there were.

use std::collections::VecDeque;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use adapter::clock::unix_time;
use bytes::Bytes;
use conf::ClusterConfig;

use crate::clients::Client;
use crate::telemetry::redacted::redacted;

/// Arguments that an entry has at most.
const MOST_ARGS: usize = 32;
/// Bytes of an argument that are kept.
const MOST_BYTES: usize = 128;

/// Something that took long.
#[derive(Debug)]
pub(crate) struct Entry {
    /// Never used twice.
    pub(crate) id: u64,
    /// When, Unix seconds.
    pub(crate) at: u64,
    /// How long.
    pub(crate) took: Duration,
    /// The call, cut short.
    pub(crate) args: Vec<Bytes>,
    /// Where the client is.
    pub(crate) address: String,
    /// What it is called.
    pub(crate) name: Bytes,
}

#[derive(Debug, Default)]
struct Entries {
    /// The newest one first.
    all: VecDeque<Arc<Entry>>,
    next: u64,
}

/// See the module.
#[derive(Debug, Default)]
pub(crate) struct SlowLog(Mutex<Entries>);

/// Whether something that took so long is kept.
pub(crate) fn is_slow(config: &ClusterConfig, took: Duration) -> bool {
    u128::try_from(config.log.slow_command_us).is_ok_and(|least| took.as_micros() >= least)
}

impl SlowLog {
    fn entries(&self) -> MutexGuard<'_, Entries> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Adds a call, with which `more` others ran, and keeps `most` entries.
    pub(crate) fn add(&self, client: &Client, args: &[&[u8]], more: usize, took: Duration, most: usize) {
        let (address, name) = (client.address.to_string(), client.shown().name.clone());
        let (args, at) = (shortened(args, more), unix_time().as_secs());
        let mut entries = self.entries();
        let id = entries.next;
        entries.next += 1;
        entries.all.push_front(Arc::new(Entry { id, at, took, args, address, name }));
        entries.all.truncate(most);
    }

    /// The newest entries, the newest first.
    pub(crate) fn newest(&self, most: usize) -> Vec<Arc<Entry>> {
        self.entries().all.iter().take(most).cloned().collect()
    }

    /// How many there are.
    pub(crate) fn len(&self) -> usize {
        self.entries().all.len()
    }

    /// Forgets them.
    pub(crate) fn clear(&self) {
        self.entries().all.clear();
    }
}

fn shortened(args: &[&[u8]], more: usize) -> Vec<Bytes> {
    let args = &*redacted(args);
    let kept = if args.len() > MOST_ARGS { MOST_ARGS - 1 } else { args.len() };
    let mut short: Vec<Bytes> = args[..kept].iter().map(|arg| shortened_arg(arg)).collect();
    if args.len() > kept {
        short.push(format!("... ({} more arguments)", args.len() - kept).into());
    }
    if more > 0 {
        short.push(format!("... ({more} more commands)").into());
    }
    short
}

fn shortened_arg(arg: &[u8]) -> Bytes {
    match arg.split_at_checked(MOST_BYTES) {
        Some((kept, rest)) if !rest.is_empty() => {
            [kept, format!("... ({} more bytes)", rest.len()).as_bytes()].concat().into()
        }
        _ => Bytes::copy_from_slice(arg),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn long_calls_are_cut_short_as_redis_does() {
        let long = [b'x'; 200];
        let args: Vec<&[u8]> = [&b"EVAL"[..]].into_iter().chain([&long[..]; 40]).collect();
        let short = shortened(&args, 0);
        assert_eq!(short.len(), 32);
        assert!(short[1].ends_with(b"x... (72 more bytes)") && short[1].len() == 128 + 19);
        assert_eq!(short[31], "... (10 more arguments)");
        assert_eq!(shortened(&[b"GET", b"k"], 2)[2], "... (2 more commands)");
        assert_eq!(shortened(&[b"AUTH", b"pw"], 0)[1], "(redacted)");
    }

    #[test]
    fn what_takes_as_long_as_it_may_is_slow_and_nothing_is_below_zero() {
        let mut config = ClusterConfig::default();
        assert!(
            is_slow(&config, Duration::from_millis(10)) && !is_slow(&config, Duration::from_micros(9999))
        );
        config.log.slow_command_us = -1;
        assert!(!is_slow(&config, Duration::MAX));
        config.log.slow_command_us = 0;
        assert!(is_slow(&config, Duration::ZERO));
    }
}
