//! `SLOWLOG`: recent slow commands.
//!
//! Pipelined commands that run as a group share one entry, which shows the first command and the number of others.
//! A last argument names the [cause](delays) that a command has mostly waited for.

use raft::Handle;
use raft::status::MemberStatus;
use raft::types::NodeId;
use serde::{Deserialize, Serialize};
use std::collections::VecDeque;
use std::sync::{Arc, Mutex, MutexGuard, OnceLock, PoisonError};
use std::time::{Duration, Instant};

use adapter::clock::unix_time;
use adapter::delays::{self, Cause};
use bytes::Bytes;
use conf::ClusterConfig;

use crate::clients::Client;
use crate::cluster::respondent::{Topic, ask_reachable};
use crate::telemetry::redacted::redacted;
use crate::telemetry::text::printable;

/// The maximum number of arguments in an entry.
const MAX_ARGS: usize = 32;
/// Longer arguments are truncated.
const MAX_ARG_BYTES: usize = 128;

/// The entries that a member contributes to a merged log.
const MAX_MERGED: usize = 128;

/// Every write waits for a sync, so only one that takes this long is named as a cause.
const SLOW_SYNC: Duration = Duration::from_millis(100);

/// A slow command.
#[derive(Debug)]
pub(crate) struct Entry {
    /// Never used twice.
    pub(crate) id: u64,
    /// When it ended, in Unix time.
    pub(crate) at: Duration,
    ended: Instant,
    pub(crate) took: Duration,
    /// The arguments, redacted and truncated.
    args: Vec<Bytes>,
    delay: OnceLock<Bytes>,
    /// The client's address.
    pub(crate) address: String,
    /// The client's name.
    pub(crate) name: Bytes,
}

impl Entry {
    /// The arguments, and what has delayed the command.
    pub(crate) fn args(&self) -> impl Iterator<Item = &Bytes> {
        self.args.iter().chain(self.delay())
    }

    /// A follower may have the leader's reply before it has applied the cause, so that is looked for on demand.
    fn delay(&self) -> Option<&Bytes> {
        if self.delay.get().is_some() || self.took < delays::MIN_DELAY {
            return self.delay.get();
        }
        let (waited, cause) = delays::longest_between(self.ended.checked_sub(self.took)?, self.ended)?;
        let cause = match cause {
            _ if waited < self.took / 2 => return None,
            Cause::Command(other) if self.begins_with(&other) => return None,
            Cause::Command(other) => other.join(&b' '),
            Cause::Election => b"an election".to_vec(),
            Cause::Disk if waited < SLOW_SYNC => return None,
            Cause::Disk => b"the disk".to_vec(),
        };
        let opening = format!("... (waited {} ms for ", waited.as_millis());
        Some(self.delay.get_or_init(|| [opening.as_bytes(), &cause, b")"].concat().into()))
    }

    fn begins_with(&self, args: &[Vec<u8>]) -> bool {
        let same = |(own, other): (&Bytes, &Vec<u8>)| {
            own.get(..other.len()).is_some_and(|own| own.eq_ignore_ascii_case(other))
        };
        self.args.iter().zip(args).all(same)
    }
}

/// The newest entries of one or more members, as text.
#[derive(Serialize, Deserialize)]
pub(crate) struct Excerpt {
    /// The newest one first.
    pub(crate) entries: Vec<Shown>,
    /// The length of the logs.
    pub(crate) total: usize,
    /// The members that have not answered.
    pub(crate) silent: Vec<NodeId>,
}

#[derive(Serialize, Deserialize)]
pub(crate) struct Shown {
    pub(crate) node: NodeId,
    id: u64,
    pub(crate) time_ms: u64,
    pub(crate) duration_us: u64,
    pub(crate) arguments: Vec<String>,
    pub(crate) address: String,
    pub(crate) client: String,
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
        let (args, at) = (shortened(args, more), unix_time());
        let mut entries = self.entries();
        let id = entries.next;
        entries.next += 1;
        // The list of delays is short, so the previous entry looks for its cause now.
        if let Some(previous) = entries.all.front() {
            previous.delay();
        }
        let (ended, delay) = (Instant::now(), OnceLock::new());
        entries.all.push_front(Arc::new(Entry { id, at, ended, took, args, delay, address, name }));
        entries.all.truncate(most);
    }

    /// The newest entries, the newest first.
    pub(crate) fn newest(&self, most: usize) -> Vec<Arc<Entry>> {
        self.entries().all.iter().take(most).cloned().collect()
    }

    /// This node's part of a merged log.
    pub(crate) fn excerpt(&self, node: NodeId) -> Excerpt {
        let shown = |entry: &Arc<Entry>| Shown {
            node,
            id: entry.id,
            time_ms: entry.at.as_millis() as u64,
            duration_us: entry.took.as_micros() as u64,
            arguments: entry.args().map(|argument| printable(argument)).collect(),
            address: entry.address.clone(),
            client: printable(&entry.name),
        };
        Excerpt {
            entries: self.newest(MAX_MERGED).iter().map(shown).collect(),
            total: self.len(),
            silent: Vec::new(),
        }
    }

    /// The newest entries of all members.
    pub(crate) async fn merged(&self, handle: &Handle, members: &[MemberStatus], most: usize) -> Excerpt {
        let parts = ask_reachable(handle, members, Topic::SlowLog, self.excerpt(handle.status().id)).await;
        let silent = members.iter().map(|member| member.id).filter(|id| !parts.contains_key(id)).collect();
        let total = parts.values().map(|part| part.total).sum();
        let mut entries = Vec::from_iter(parts.into_values().flat_map(|part| part.entries));
        entries.sort_by_key(|entry| std::cmp::Reverse(entry.time_ms));
        entries.truncate(most);
        Excerpt { entries, total, silent }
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
