//! The options of `[raft]`.

use std::time::Duration;

use super::codec::{boolean, choice, duration, number, size};
use super::{ConfigOption, Form, GIB, KIB, MIB, Section, consistency, millis, secs};
use crate::config::Durability;

const DURABILITIES: &[(&str, Durability)] =
    &[("fsync", Durability::Fsync), ("os-cache", Durability::OsCache)];

pub(super) static SECTION: Section =
    Section { name: "raft", summary: "Consensus: timing, durability, sizes.", options: OPTIONS };

static OPTIONS: &[ConfigOption] = &[
    option!(raft.heartbeat_interval: duration(millis(20)..=secs(10)), "duration", "20ms to 10s", Text,
        "How often the leader sends heartbeats. It is also how long a replication request may take before the leader checks on it."),
    option!(raft.election_timeout_min: duration(millis(100)..=secs(60)), "duration", "100ms to 60s", Text,
        "The minimum time without a leader before a follower starts an election; at least twice the heartbeat interval."),
    option!(raft.election_timeout_max: duration(millis(100)..=secs(120)), "duration", "100ms to 120s", Text,
        "The maximum election timeout. Each node picks a random timeout between the two."),
    option!(raft.durability: choice(DURABILITIES), "fsync | os-cache", "one of the two", Text,
        "When a write is acknowledged: after a majority has synced it to disk, or after a majority has passed it to the operating system (a power failure on several nodes may then lose it)."),
    live!(raft.request_timeout: duration(millis(100)..=secs(300)), "duration", "100ms to 5m", Text,
        "How long a client waits for a write to commit or a read to be ordered before it gets TIMEOUT."),
    option!(raft.max_inflight_entries: number(1..=64), "number", "1 to 64", Bare,
        "The maximum number of log entries that are proposed but not yet committed. While they are in flight, new writes are batched into the next entry. Pipelined replication allows eight times as many."),
    option!(raft.pipeline_threshold: duration(secs(0)..=secs(60)), "duration", "0s to 60s", Text,
        "The network round-trip time from which the leader sends entries without waiting for earlier ones to be acknowledged. Pipelining saves up to a round trip per write, and costs CPU time because entries are smaller."),
    live!(raft.max_batch_bytes: size(KIB..=256 * MIB), "size", "1KiB to 256MiB", Text,
        "The maximum size of a log entry. A larger command gets an entry of its own."),
    live!(raft.max_batch_commands: number(1..=MIB), "number", "1 to 1048576", Bare,
        "The maximum number of commands in a log entry."),
    option!(raft.max_append_bytes: size(64 * KIB..=256 * MIB), "size", "64KiB to 256MiB", Text,
        "The maximum size of the entries in one replication request. A larger entry is sent alone."),
    option!(raft.entry_cache_bytes: size(MIB..=64 * GIB), "size", "1MiB to 64GiB", Text,
        "The most memory for log entries that are still to be replicated or applied, so that they need not be read back from disk. The log's write buffer is a quarter of it, and 16MiB at most."),
    live!(raft.snapshot_log_bytes: size(64 * KIB..=1024 * GIB), "size", "64KiB to 1024GiB", Text,
        "The log growth after which a snapshot is taken and the log before it is purged."),
    live!(raft.incremental_snapshot_bytes: size(0..=1024 * 1024 * GIB), "size", "0 to 1048576GiB", Text,
        "The size of a Kiwi's data from which its snapshots are incremental instead of full dumps. They then stay so until the storage is rebuilt."),
    live!(raft.keep_entries: number(0..=10_000_000), "number", "0 to 10000000", Bare,
        "Log entries kept before the newest snapshot, so that a briefly absent follower needs no snapshot. Fewer are kept if they exceed snapshot_log_bytes. Unless this is below its default, more are kept while a member is unreachable."),
    live!(raft.follower_log_bytes: size(0..=1024 * GIB), "size", "0 to 1024GiB", Text,
        "The maximum size of the log that is retained for a lagging or absent follower, limited by free disk space. A follower that needs more receives a snapshot, and the log after that is limited only by free disk space."),
    live!(raft.consistency: consistency(), "level", "linearizable, lease, session, bounded with a duration (\"bounded 500ms\") or eventual", Text,
        "The default read consistency."),
    option!(raft.lease_reads: boolean(), "boolean", "true or false", Bare,
        "Whether the leader serves `lease` reads without contacting a quorum while its lease is valid. This relies on bounded clock drift. If false, such reads are linearizable."),
    option!(raft.max_clock_drift: number(1..=50), "percent", "1 to 50", Bare,
        "How much slower one node's clock may run than another's. Leases are shortened by this amount."),
    option!(raft.health_interval: duration(millis(50)..=secs(60)), "duration", "50ms to 1m", Text,
        "How often each node probes every other node. A link is down after two unanswered probes."),
    live!(raft.apply_timeout: duration(Duration::ZERO..=secs(24 * 3600)), "duration", "0s to 24h; 0s for never", Text,
        "How long a write may compute before the node treats it as an endless loop and exits. Waits for a disk or Kiwi do not count."),
    live!(raft.scrub_interval: duration(Duration::ZERO..=secs(720 * 3600)), "duration", "0s to 720h; 0s for never", Text,
        "How often a member reads its log, snapshot and embedded storage from disk to find and repair corruption."),
    live!(raft.compare_interval: duration(Duration::ZERO..=secs(720 * 3600)), "duration", "0s to 720h; 0s for never", Text,
        "How often the members compare all their content in the background, and rebuild a member that differs from the majority."),
    live!(raft.compare_effects: boolean(), "boolean", "true or false", Bare,
        "Whether this member hashes the effects of each log entry and compares them with those on the voters."),
    live!(raft.remove_dead_after: duration(Duration::ZERO..=secs(720 * 3600)), "duration", "0s to 720h; 0s for never", Text,
        "A voter that is unreachable for this long is removed permanently, if a majority of the others is reachable."),
    live!(raft.remove_dead_min_voters: number(1..=15), "number", "1 to 15", Bare,
        "raft.remove_dead_after removes no voter from a cluster with this many voters or fewer."),
];
