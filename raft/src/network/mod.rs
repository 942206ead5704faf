//! The peer transport: HTTP/1.1 with binary bodies.
//!
//! | Module | Purpose |
//! |---|---|
//! | [`secret`] | keys and proofs derived from the cluster secret |
//! | [`secrets`] | a node's current secrets, two during rotation |
//! | [`version`] | protocol version negotiation |
//! | [`credentials`] | a node's identity, and which callers it accepts |
//! | [`handshake`] | mutual authentication |
//! | [`gate`] | admission control for the Raft port |
//! | [`body`] | outgoing bodies: in-memory slices or a stream |
//! | [`pool`] | keep-alive connections to one peer, and calls over them |
//! | [`peers`] | the connection pools of all peers |
//! | [`frames`] | small RPCs multiplexed on one connection |
//! | [`traffic`] | per-peer traffic metrics |
//! | [`wire`] | body encodings |
//! | [`client`] | openraft's RPC client |
//! | [`follower`], [`encoded`] | appends to one follower |
//! | [`sending`] | appends that continue after their caller is cancelled |
//! | [`pipeline`] | sends entries to a distant follower ahead of openraft |
//! | [`round_trip`] | the network's round-trip time |
//! | [`commits`] | deferred commit notifications |
//! | [`contact`] | stops the heartbeats of a leader without a majority |
//! | [`message`] | requests and responses other than openraft's RPCs |
//! | [`snapshot`] | resumable snapshot transfer |
//! | [`proxies`] | requests between the proxies of different nodes |
//!
//! The server side is in [`crate::server`].
//!
//! A connection starts with the handshake, in which both sides prove knowledge of the secret without revealing it, and
//! identify the cluster, the caller and the target node. HTTP/1.1 follows, without further authentication. One
//! connection to each member is upgraded to frames, and carries the RPCs on the read and write paths.

pub mod client;
pub mod fuzz;
pub mod peers;
pub mod proxies;

pub(crate) mod body;
pub(crate) mod commits;
pub(crate) mod contact;
pub(crate) mod credentials;
mod encoded;
mod follower;
pub(crate) mod frames;
pub(crate) mod gate;
pub(crate) mod handshake;
pub(crate) mod matched;
pub(crate) mod message;
#[cfg(test)]
pub(crate) mod mock;
mod pipeline;
pub(crate) mod pool;
mod round_trip;
pub(crate) mod secret;
pub(crate) mod secrets;
mod sending;
pub(crate) mod snapshot;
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
pub mod path {
    /// Upgrades the connection to frames.
    pub const FRAMES: &str = "/frames";
    /// AppendEntries.
    pub const APPEND: &str = "/raft/append";
    /// RequestVote.
    pub const VOTE: &str = "/raft/vote";
    /// Whether the peer would vote for the sender.
    pub const PRE_VOTE: &str = "/raft/pre-vote";
    /// A whole snapshot.
    pub const SNAPSHOT: &str = "/raft/snapshot";
    /// How much of a snapshot has arrived already.
    pub const SNAPSHOT_OFFSET: &str = "/raft/snapshot/offset";
    /// Offers the files of a checkpoint.
    pub const SNAPSHOT_FILES: &str = "/raft/snapshot/files";
    /// Whether a vote is still the highest that the peer has seen.
    pub const CONFIRM: &str = "/raft/confirm";
    /// Forwards commands to the leader.
    pub const PROPOSE: &str = "/forward/propose";
    /// The leader's read index.
    pub const READ_INDEX: &str = "/forward/read-index";
    /// How many other nodes have a log entry.
    pub const REPLICATED: &str = "/forward/replicated";
    /// Announces the sender's address.
    pub const ANNOUNCE: &str = "/raft/announce";
    /// The node's state and what it knows about the sender, which is starting.
    pub const INTRODUCTION: &str = "/introduction";
    /// The node's status.
    pub const STATUS: &str = "/status";
    /// Exchanges link health reports.
    pub const HEALTH: &str = "/health";
    /// The running hashes of the node's log after the given entries.
    pub const DIGESTS: &str = "/digests";
    /// Which entry the node has committed at an index.
    pub const WITNESS: &str = "/witness";
    /// Comparisons of replicas, and the requests of a node whose storage is out of service.
    pub const INTEGRITY: &str = "/integrity";
    /// Pledges and decisions about commands that cannot be applied.
    pub const VOID: &str = "/void";
    /// A request from one node's proxy to another's.
    pub const PROXY: &str = "/proxy";
    /// A join request from a node that has the secret but does not know the cluster ID.
    pub const JOIN: &str = "/membership/join";
    /// A join request that replaces the member at the sender's address.
    pub const REJOIN: &str = "/membership/rejoin";
    /// Asks the leader to change the membership.
    pub const CHANGE: &str = "/membership/change";
    /// The leader's view of the members.
    pub const MEMBERSHIP: &str = "/membership";
    /// Asks the leader to transfer leadership.
    pub const TRANSFER: &str = "/membership/transfer";
    /// Asks the leader to raise the cluster version.
    pub const FINALIZE: &str = "/membership/finalize";
    /// An outgoing leader asks the node to drop its lease in favor of the vote in the body.
    pub const GIVE_WAY: &str = "/raft/give-way";
    /// An outgoing leader asks the node to start an election.
    pub const ELECT: &str = "/raft/elect";
}

// Paths of earlier releases.
#[doc(hidden)]
pub mod server {}
