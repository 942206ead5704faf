//! Internal keys that commands derive from the clients' data, and that no client can remove.
//!
//! Replicas whose data has differed keep differing in them after the data is equal again. Their values can be discarded,
//! so a log entry makes them equal without choosing a replica.

use adapter_api::batch::CommandBuffer;
use adapter_api::keyspace::SHARED_STATE;

use super::meter::disk;
use super::missing_keys::{COUNTERS, LAST_TOKEN, REGISTRY};
use super::scripting::{clock, digest};

/// Whether [`reset`] accepts this key.
pub fn contains(database: u8, key: &[u8]) -> bool {
    database == SHARED_STATE && [digest::KEY, clock::KEY, REGISTRY, COUNTERS, disk::TOTAL].contains(&key)
}

/// The commands that make these derived keys equal on all replicas. They must share a log entry.
pub fn reset(keys: &[Vec<u8>], now_ms: u64) -> CommandBuffer {
    let mut commands = CommandBuffer::default();
    let mut push = |args: &[&[u8]]| commands.push_in(Some(SHARED_STATE), args);
    for key in keys {
        push(&[b"DEL", key]);
        if key == COUNTERS {
            // No token may be issued twice. Fewer than one per microsecond have been.
            push(&[b"ZADD", COUNTERS, now_ms.saturating_mul(1000).to_string().as_bytes(), LAST_TOKEN]);
            push(&[b"DEL", REGISTRY]);
        }
    }
    // The previous release compares the running digest, and reads it again only after an entry that names a `raft.` command.
    push(&[b"raft.revision", digest::KEY]);
    commands
}
