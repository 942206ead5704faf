//! The data path of a node.

use std::time::Duration;

use adapter::shard::{Ownership, ShardId};
use adapter::{Adapter, CommandBuffer};
use bytes::Bytes;
use conf::Consistency;

use super::Lead;
use crate::committed::{Committed, LateReplies};
use crate::disk_space::Room;
use crate::error::{ProposeError, ReadError};
use crate::network::proxies::{Proxies, Unanswered};
use crate::task::boxed::Boxed;
use crate::types::NodeId;

/// Serves client commands: proposes writes, orders reads, and reaches the other members' proxies.
///
/// The provided methods suit a standalone node. An implementation that forwards calls must override them.
pub trait DataService: Send + Sync + 'static {
    /// Applies the commands in order, with no others in between, and returns one reply for each.
    fn propose(&self, commands: CommandBuffer) -> Boxed<'_, Result<Committed, ProposeError>>;

    /// As [`Self::propose`]. If the outcome is unknown and this node applies the commands later, `late` receives their
    /// replies.
    fn propose_tracked(
        &self,
        commands: CommandBuffer,
        _late: LateReplies,
    ) -> Boxed<'_, Result<Committed, ProposeError>> {
        self.propose(commands)
    }

    /// Which client writes the free disk space allows.
    fn room(&self) -> Room {
        Room::Enough
    }

    /// The bytes that the leader and a majority of the voters can still store.
    fn disk_headroom(&self) -> u64 {
        u64::MAX
    }

    /// Waits until a local read satisfies `consistency`. `seen` is the highest log index that the session has observed.
    fn read_barrier(&self, consistency: Consistency, seen: u64) -> Boxed<'_, Result<(), ReadError>>;

    /// An upper bound on the log index that any completed local read has observed.
    fn seen_upto(&self) -> u64;

    /// Waits up to `timeout` for the local storage to apply `index`. Returns whether it has.
    fn wait_applied(&self, index: u64, timeout: Duration) -> Boxed<'_, bool>;

    /// Waits up to `timeout` for `wanted` members besides the leader to have the entry at `index`. Returns how many are
    /// known to have it.
    fn wait_replicated(&self, index: u64, wanted: usize, timeout: Duration) -> Boxed<'_, usize>;

    /// How many members besides the leader have every committed entry.
    fn replicas_per_commit(&self) -> usize {
        0
    }

    /// Waits up to `timeout` for the entry at `index`, or its effects, to be synced to the local disk. Returns whether
    /// they are.
    fn wait_synced(&self, index: u64, timeout: Duration) -> Boxed<'_, bool>;

    /// The current log time, against which local reads check expiry.
    fn now_ms(&self) -> u64;

    /// The local storage.
    fn adapter(&self) -> &dyn Adapter;

    /// The cluster's version, as far as this node knows.
    fn cluster_version(&self) -> u16;

    /// Incoming requests from other members' proxies, and the current leader.
    fn proxies(&self) -> &Proxies;

    /// All members except this node.
    fn others(&self) -> Vec<NodeId> {
        Vec::new()
    }

    /// The members of the standby sites besides this node's own. No client should wait for them.
    fn distant(&self) -> Vec<NodeId> {
        Vec::new()
    }

    /// Sends a request to another member's proxy and waits up to `timeout` for the reply.
    fn ask(&self, member: NodeId, question: Bytes, timeout: Duration)
    -> Boxed<'_, Result<Bytes, Unanswered>>;

    /// Like [`Self::ask`], for a member of another shard.
    fn ask_shard(
        &self,
        _shard: ShardId,
        _member: NodeId,
        _question: Bytes,
        _timeout: Duration,
    ) -> Boxed<'_, Result<Bytes, Unanswered>> {
        Box::pin(std::future::ready(Err(Unanswered::NotSent)))
    }

    /// Whether this node's cluster [may serve](Ownership::is_claimed_by) the slots of the record.
    fn has_claimed(&self, _record: &Ownership) -> bool {
        true
    }

    /// Whether this node leads, and has applied an entry of its own term. No other node can say so of the same entries.
    fn applies_own_entries(&self) -> bool {
        true
    }

    /// The leader, if it is certain. Uses only local state.
    fn lead(&self) -> Lead {
        Lead::Here
    }
}
