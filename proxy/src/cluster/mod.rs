//! The proxy as a member of the cluster.
//!
//! | module | responsibility |
//! |---|---|
//! | [`respondent`] | answers requests from the proxies of other members |
//! | [`version`] | refuses what needs a newer cluster version |
//! | [`view`] | caches the cluster version and the state of the members |
//! | [`shared_state`] | reads the proxies' own replicated state |
//! | [`adoption`] | turns the existing data of a storage into the cluster's |
//! | [`content`] | summarizes each member's data |
//! | [`pause`] | extends the leader's `CLIENT PAUSE` to the other members |
//! | [`shedding`] | disconnects waiting clients when the node has no majority |

pub(crate) mod adoption;
pub(crate) mod content;
pub(crate) mod pause;
pub(crate) mod respondent;
pub(crate) mod shared_state;
pub(crate) mod shedding;
pub(crate) mod version;
pub(crate) mod view;
