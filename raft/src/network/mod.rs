//! The peer transport: HTTP/1.1 with binary bodies.
//!
//! | Module | Purpose |
//! |---|---|
//! | [`secret`] | keys and proofs derived from the cluster secret |
//! | [`secrets`] | a node's current secrets, two during rotation |
//! | [`version`] | protocol version negotiation |
//! | [`credentials`] | a node's identity, and which callers it accepts |
//! | [`handshake`] | mutual authentication, and the start of encryption |
//! | [`gate`] | admission control for the Raft port |
//! | [`body`] | outgoing bodies: in-memory slices or a stream |
//! | [`pool`] | keep-alive connections to one peer, and calls over them |
//! | [`peers`] | the connection pools of all peers |
//! | [`frames`] | small RPCs multiplexed on one connection |
//! | [`traffic`] | per-peer traffic metrics |
//! | [`wire`] | body encodings |
//! | [`round_trip`] | the network's round-trip time |
//! | [`message`] | requests and responses other than openraft's RPCs |
//! | [`proxies`] | requests between the proxies of different nodes |
//! | [`introductions`] | what a starting node learns from the other members |
//!
//! The server side is in [`crate::server`], and openraft's client in [`crate::replication`].
//!
//! A connection starts with the handshake, in which both sides prove knowledge of the secret without revealing it, and
//! identify the cluster, the caller and the target node. HTTP/1.1 follows, inside TLS. One
//! connection to each member is upgraded to frames, and carries the RPCs on the read and write paths.

pub mod fuzz;
pub(crate) mod introductions;
pub(crate) mod peers;
pub mod proxies;

pub(crate) mod body;
pub(crate) mod credentials;
pub(crate) mod frames;
pub(crate) mod gate;
pub(crate) mod handshake;
pub(crate) mod message;
#[cfg(test)]
pub(crate) mod mock;
pub(crate) mod pool;
mod round_trip;
pub(crate) mod secret;
pub(crate) mod secrets;
pub(crate) mod traffic;
pub(crate) mod version;
pub(crate) mod wire;

use std::time::Duration;

/// An idle connection older than this is not used: the server closes it at twice the age.
pub(crate) const MAX_IDLE_AGE: Duration = Duration::from_secs(5);

/// The first field of a request for [`path::DIGESTS`] and of its answer. The previous release compares digests of scripts
/// there, and takes an empty list for unknown ones.
pub(crate) const NO_DIGESTS: &[u64] = &[];

/// The paths that a node serves; all with `POST`.
pub(crate) mod path {
    /// Upgrades the connection to frames.
    pub(crate) const FRAMES: &str = "/frames";
    /// AppendEntries.
    pub(crate) const APPEND: &str = "/raft/append";
    /// RequestVote.
    pub(crate) const VOTE: &str = "/raft/vote";
    /// Whether the peer would vote for the sender.
    pub(crate) const PRE_VOTE: &str = "/raft/pre-vote";
    /// A whole snapshot.
    pub(crate) const SNAPSHOT: &str = "/raft/snapshot";
    /// How much of a snapshot has arrived already.
    pub(crate) const SNAPSHOT_OFFSET: &str = "/raft/snapshot/offset";
    /// Offers the files of a checkpoint.
    pub(crate) const SNAPSHOT_FILES: &str = "/raft/snapshot/files";
    /// Asks for the newest snapshot, or for its rest.
    pub(crate) const SNAPSHOT_FETCH: &str = "/raft/snapshot/fetch";
    /// Whether a vote is still the highest that the peer has seen.
    pub(crate) const CONFIRM: &str = "/raft/confirm";
    /// Forwards commands to the leader.
    pub(crate) const PROPOSE: &str = "/forward/propose";
    /// The leader's read index.
    pub(crate) const READ_INDEX: &str = "/forward/read-index";
    /// How many other nodes have a log entry.
    pub(crate) const REPLICATED: &str = "/forward/replicated";
    /// Announces the sender's address.
    pub(crate) const ANNOUNCE: &str = "/raft/announce";
    /// The node's state and what it knows about the sender, which is starting.
    pub(crate) const INTRODUCTION: &str = "/introduction";
    /// The node's status.
    pub(crate) const STATUS: &str = "/status";
    /// Exchanges link health reports.
    pub(crate) const HEALTH: &str = "/health";
    /// The running hashes of the node's log after the given entries.
    pub(crate) const DIGESTS: &str = "/digests";
    /// Which entry the node has committed at an index.
    pub(crate) const WITNESS: &str = "/witness";
    /// Comparisons of replicas, and the requests of a node whose storage is out of service.
    pub(crate) const INTEGRITY: &str = "/integrity";
    /// Pledges and decisions about commands that cannot be applied.
    pub(crate) const VOID: &str = "/void";
    /// A request from one node's proxy to another's.
    pub(crate) const PROXY: &str = "/proxy";
    /// A request of another shard, which calls as a node without a cluster.
    pub(crate) const SHARD: &str = "/shard";
    /// The generations and the lag of the members, and the steps of a takeover.
    pub(crate) const SITE: &str = "/site";
    /// A join request from a node that has the secret but does not know the cluster ID.
    pub(crate) const JOIN: &str = "/membership/join";
    /// A join request that replaces the member at the sender's address.
    pub(crate) const REJOIN: &str = "/membership/rejoin";
    /// Asks the leader to change the membership.
    pub(crate) const CHANGE: &str = "/membership/change";
    /// The leader's view of the members.
    pub(crate) const MEMBERSHIP: &str = "/membership";
    /// Asks the leader to transfer leadership.
    pub(crate) const TRANSFER: &str = "/membership/transfer";
    /// Asks the leader to raise the cluster version.
    pub(crate) const FINALIZE: &str = "/membership/finalize";
    /// An outgoing leader asks the node to drop its lease in favor of the vote in the body.
    pub(crate) const GIVE_WAY: &str = "/raft/give-way";
    /// An outgoing leader asks the node to start an election.
    pub(crate) const ELECT: &str = "/raft/elect";
}
