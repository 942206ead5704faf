//! Bugs that a simulator can switch on, to show that it finds them. See `docs/simulation.md`.

/// A planted bug.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Bug {
    /// A vote is granted before it is synced.
    VoteNotSynced,
    /// An append is acknowledged before it is synced.
    AckBeforeSync,
    /// The leader counts its own copy of an entry before it is synced.
    LeaderCountsUnsynced,
    /// A read shares the result of a round that began before the read.
    ReusedReadIndex,
    /// The leader serves reads without confirming that it still leads.
    ReadWithoutQuorum,
    /// A read does not wait until its read index is applied.
    ReadBeforeApply,
    /// The lease is measured by a clock that stops while the machine is suspended.
    LeaseKeptOverPause,
    /// Installing a snapshot empties the deduplication table.
    DedupLostInSnapshot,
    /// A retried write is applied again.
    RetryAppliedTwice,
    /// A leader that reaches no majority keeps sending heartbeats.
    HeartbeatsWithoutQuorum,
    /// A node that has lost its data directory resumes under its old id.
    WipedNodeVotes,
    /// The time in log entries jumps with the leader's wall clock.
    ExpiryByWallClock,
    /// A pipeline reports entries as replicated that it has only sent.
    PipelineCountsSent,
    /// A bug in the moves of slots, which the simulator must [plant](adapter::shard::Bug::plant).
    OfShards(adapter::shard::Bug),
}
