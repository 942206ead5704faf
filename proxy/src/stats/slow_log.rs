//! `SLOWLOG`: recent slow commands.
//!
//! Pipelined commands that run as a group share one entry, which shows the first command and the number of others.

use std::collections::VecDeque;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use adapter::clock::unix_time;
use bytes::Bytes;
use conf::ClusterConfig;

use crate::clients::Client;
use crate::telemetry::redacted::redacted;

/// The maximum number of arguments in an entry.
const MAX_ARGS: usize = 32;
/// Longer arguments are truncated.
const MAX_ARG_BYTES: usize = 128;

/// A slow command.
#[derive(Debug)]
pub(crate) struct Entry {
    /// Never used twice.
    pub(crate) id: u64,
    /// The timestamp, in Unix seconds.
    pub(crate) at: u64,
    pub(crate) took: Duration,
    /// The arguments, redacted and truncated.
    pub(crate) args: Vec<Bytes>,
    /// The client's address.
    pub(crate) address: String,
    /// The client's name.
    pub(crate) name: Bytes,
}

#[derive(Debug, Default)]
struct Entries {
    /// The newest one first.
    all: VecDeque<Arc<Entry>>,
    next: u64,
}

/// A bounded list of the most recent slow commands.
#[derive(Debug, Default)]
pub(crate) struct SlowLog(Mutex<Entries>);

/// Whether a duration reaches the slow log threshold. A negative threshold disables the log.
pub(crate) fn is_slow(config: &ClusterConfig, took: Duration) -> bool {
    u128::try_from(config.log.slow_command_us).is_ok_and(|least| took.as_micros() >= least)
}

impl SlowLog {
    fn entries(&self) -> MutexGuard<'_, Entries> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Logs a command that ran with `more` others, and trims the log to `most` entries.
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

    pub(crate) fn len(&self) -> usize {
        self.entries().all.len()
    }

    pub(crate) fn clear(&self) {
        self.entries().all.clear();
    }
}

fn shortened(args: &[&[u8]], more: usize) -> Vec<Bytes> {
    let args = &*redacted(args);
    let kept = if args.len() > MAX_ARGS { MAX_ARGS - 1 } else { args.len() };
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
    match arg.split_at_checked(MAX_ARG_BYTES) {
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
    fn long_commands_are_truncated_as_in_redis() {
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
    fn threshold_is_inclusive_and_a_negative_one_disables_the_log() {
        let mut config = ClusterConfig::default();
        assert!(
            is_slow(&config, Duration::from_millis(10)) && !is_slow(&config, Duration::from_micros(9999))
        );
        config.log.slow_command_us = -1;
        assert!(!is_slow(&config, Duration::MAX));
        config.log.slow_command_us = 0;
        assert!(is_slow(&config, Duration::ZERO));
    }

    #[test]
    fn arguments_beyond_the_limit_are_summarized() {
        for n in MAX_ARGS - 1..=MAX_ARGS + 1 {
            let short = shortened(&vec![&b"x"[..]; n], 0);
            assert_eq!(short.len(), n.min(MAX_ARGS));
            assert_eq!(short[short.len() - 1], if n > MAX_ARGS { "... (2 more arguments)" } else { "x" });
        }
    }

    #[test]
    fn bytes_beyond_the_limit_are_summarized() {
        for n in MAX_ARG_BYTES - 1..=MAX_ARG_BYTES + 1 {
            let suffix = if n > MAX_ARG_BYTES { "... (1 more bytes)" } else { "" };
            assert_eq!(shortened_arg(&vec![b'x'; n]), "x".repeat(n.min(MAX_ARG_BYTES)) + suffix);
        }
    }
}
