//! Reads: what makes them linearizable, and how stale a local read may be.
//!
//! | Module | Purpose |
//! |---|---|
//! | [`index`] | one quorum round for all waiting reads |
//! | [`lease`] | how long no other leader can have been elected |
//! | [`freshness`] | an upper bound on the age of this node's data |
//! | [`watermark`] | the highest log index that a reader may have observed |

pub(crate) mod freshness;
pub(crate) mod index;
pub(crate) mod lease;
pub(crate) mod watermark;
