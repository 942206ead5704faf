//! What a node does when its data is lost, outdated, corrupt or diverged.
//!
//! A node whose log is sound keeps its id and its vote, and only its storage is rebuilt. A node that has lost log
//! entries could undo acknowledged writes under its old id, so it gets a new id or is refused.
//!
//! | Fault | Detected | Remedy | File |
//! |---|---|---|---|
//! | The storage has lost data | by the storage, idle or applying | rebuild from the local snapshot and log | [`rebuild`] |
//! | The storage is corrupt | by an apply, a [read] or the [scrub] | [quarantine], then rebuild from a peer | [`task`], [`from_peer`] |
//! | The storage has diverged | by the [comparison] or an operator | quarantine, save its content, rebuild from a peer | [`divergence`], [`task`], [`from_peer`] |
//! | A command kills the node | at startup, by [`crate::voiding`] | park; void it, or rebuild from a peer that has applied it | [`crate::voiding`] |
//! | The storage has applied a voided command | when the node learns the decision | as for a divergence | [`overruled`] |
//! | The storage is corrupt, and no peer is sound | by a failed fetch | rebuild from the local snapshot and log, if they are intact | [`from_self`] |
//! | The storage is too corrupt to open | at startup, by the engine | move it aside, restore the local snapshot | [`refetch`] |
//! | The snapshot is corrupt | by the [scrub] | take a new one from the storage | [scrub] |
//! | A snapshot to restore is corrupt or missing | at startup, by [opening] | fetch one from a peer | [`refetch`] |
//! | The log or the `entry` file is corrupt | at startup; the log also by a read or the [scrub] | exit, rejoin under a new id at the next start | [`corruption`], [`replacement`], [`rejoining`] |
//! | A member's data directory is empty | at startup, by [bootstrap] | rejoin under a new id | [`replacement`], [`rejoining`] |
//! | The data directory is a copy | at startup, by its [`stamp`] | stay out of Raft until the members have shown what it may lack | [`copy`] |
//! | A leader knows that the copy is older | at startup by [`older_copy`], later by [`log_check`] | exit, and stay refused | [`refusal`] |
//! | Committed entries conflict with the cluster's | at startup by [`conflict`], later by [`log_check`] or the [comparison] | exit, and stay refused | [`refusal`] |
//!
//! Rejoining under a new id requires `cluster.rejoin`, and a majority that commits the change without this node.
//!
//! [bootstrap]: crate::node::bootstrap
//! [comparison]: crate::node::member::comparison
//! [`log_check`]: crate::node::member::log_check
//! [opening]: crate::node::opening
//! [quarantine]: crate::apply::quarantine
//! [read]: crate::integrity::guarded
//! [`rebuild`]: crate::state_machine::rebuild
//! [`rejoining`]: crate::node::member::rejoining
//! [scrub]: crate::node::member::scrub

pub(crate) mod conflict;
pub(crate) mod copy;
pub(crate) mod corruption;
pub(crate) mod divergence;
mod evidence;
mod from_peer;
mod from_self;
pub(crate) mod older_copy;
pub(crate) mod overruled;
pub(crate) mod refetch;
pub(crate) mod refusal;
pub(crate) mod replacement;
pub(crate) mod stamp;
pub(crate) mod task;
