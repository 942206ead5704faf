//! Lets a client that has pushed elements wait until the clients blocked on those keys, on any node, are served.

use std::collections::HashSet;
use std::sync::atomic::Ordering::Relaxed;
use std::time::{Duration, Instant};

use adapter::CommandBuffer;
use adapter::command::blocking::HANDOVER;
use raft::proxies::LeaderPlace;
use serde::{Deserialize, Serialize};
use tokio::time::timeout;

use super::Blocked;
use super::message::{PeerRequest, decode, encode};
use crate::cluster::respondent::{self, Topic};

/// The longest wait for a handover. A node that hangs must not stop the clients of the others.
const HANDOVER_TIMEOUT: Duration = Duration::from_secs(1);
/// The longest wait for the leader to learn of this node's blocked clients.
const REGISTRATION_TIMEOUT: Duration = Duration::from_millis(100);

/// Identifies a key in any database. A collision only causes a needless wait.
pub(crate) type KeyHash = u32;

pub(crate) fn key_hash(key: &[u8]) -> KeyHash {
    xxhash_rust::xxh3::xxh3_64(key) as KeyHash
}

/// The argument of [`HANDOVER`].
pub(crate) fn encode_hashes(keys: &[KeyHash]) -> Vec<u8> {
    keys.iter().flat_map(|key| key.to_le_bytes()).collect()
}

/// The keys on which clients are blocked.
#[derive(Debug, Serialize, Deserialize)]
pub(crate) enum BlockedKeys {
    These(HashSet<KeyHash>),
    /// Too many to list.
    Any,
}

impl BlockedKeys {
    const MAX_LISTED: usize = 1024;

    pub(super) fn of<'a>(keys: impl Iterator<Item = &'a [u8]>) -> Self {
        let mut keys = keys.map(key_hash);
        let listed = keys.by_ref().take(Self::MAX_LISTED).collect();
        if keys.next().is_some() { Self::Any } else { Self::These(listed) }
    }

    pub(crate) fn contains(&self, key: KeyHash) -> bool {
        match self {
            Self::These(keys) => keys.contains(&key),
            Self::Any => true,
        }
    }
}

impl Blocked {
    /// Waits briefly until the leader knows of every client that is blocked at this node.
    pub(crate) async fn registered(&self) {
        let last = self.arrivals.load(Relaxed);
        let _ =
            timeout(REGISTRATION_TIMEOUT, self.reported.subscribe().wait_for(|reported| *reported >= last))
                .await;
    }

    /// Makes a follower's pipeline stop at each [`HANDOVER`] on whose keys clients are blocked.
    pub(crate) fn mark_handovers(&self, commands: &mut CommandBuffer) {
        if self.queue.is_empty() {
            return;
        }
        let awaited = std::cell::LazyCell::new(|| self.queue.awaited());
        let is_due = |args: &[&[u8]]| match args {
            [name, keys] if *name == HANDOVER.as_bytes() => {
                keys.as_chunks().0.iter().any(|key| awaited.contains(KeyHash::from_le_bytes(*key)))
            }
            _ => false,
        };
        let (mut reader, mut args, mut has_due) = (commands.commands(), Vec::new(), false);
        while !has_due && reader.next_into(&mut args).unwrap_or(false) {
            has_due = is_due(&args);
        }
        let mark = |args: &mut Vec<&[u8]>| {
            if is_due(args) {
                args.truncate(1);
            }
            true
        };
        if has_due && let Ok(mut marked) = commands.commands().rewrite(mark) {
            if commands.keeps_place() {
                marked.keep_place();
            }
            *commands = marked;
        }
    }

    /// Waits until the elements that entries up to `index` added to `keys` are handed to blocked clients. Returns the
    /// keys that still have blocked clients, or an empty set if the leader is unreachable.
    pub(crate) async fn after_handover(&self, keys: Vec<KeyHash>, index: u64) -> BlockedKeys {
        let place = self.handle.proxies().leader().borrow().place;
        let LeaderPlace::Member(leader) = place else { return self.after_handover_here(&keys, index).await };
        self.registered().await;
        let question = respondent::question(Topic::Blocked, &encode(&PeerRequest::Handover { keys, index }));
        let answer = self.handle.ask(leader, question, HANDOVER_TIMEOUT).await;
        answer.ok().and_then(|answer| decode(&answer)).unwrap_or_else(|| BlockedKeys::These(HashSet::new()))
    }

    pub(super) async fn after_handover_here(&self, keys: &[KeyHash], index: u64) -> BlockedKeys {
        if !keys.is_empty() && self.handle.wait_applied(index, HANDOVER_TIMEOUT).await {
            let _ = timeout(HANDOVER_TIMEOUT, self.queue.handed_over(keys, Instant::now())).await;
        }
        self.queue.awaited()
    }
}
