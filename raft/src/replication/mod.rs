//! openraft's requests to peers: votes, appends and snapshots.
//!
//! | Module | Purpose |
//! |---|---|
//! | [`client`] | openraft's RPC client |
//! | [`follower`], [`encoded`] | appends to one follower |
//! | [`sending`] | appends that continue after their caller is cancelled |
//! | [`pipeline`] | sends entries to a distant follower ahead of openraft |
//! | [`commits`] | deferred commit notifications |
//! | [`matched`] | the followers' match indexes |
//! | [`contact`] | stops the heartbeats of a leader without a majority |

pub(crate) mod client;
pub(crate) mod commits;
pub(crate) mod contact;
mod encoded;
mod follower;
pub(crate) mod matched;
mod pipeline;
mod sending;
