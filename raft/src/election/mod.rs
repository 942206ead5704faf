//! This node's view of elections and of the current leader.
//!
//! | Module | Purpose |
//! |---|---|
//! | [`state`] | the leaders and candidates heard from, and the promises made to them |
//! | [`leadership`] | the current leader, and requests to it |
//! | [`majority`] | whether this node is in contact with a majority |

pub(crate) mod leadership;
pub(crate) mod majority;
pub(crate) mod state;
