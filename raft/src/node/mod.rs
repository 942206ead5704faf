//! A cluster member: its startup, admission and operation.
//!
//! | Module | Purpose |
//! |---|---|
//! | [`lifecycle`] | a node's lifecycle until it is a running member |
//! | [`assembly`] | forms a cluster from nodes with identical configurations |
//! | [`opening`] | opens the log and the storage, and checks that they match |
//! | [`bootstrap`] | admits a node with an empty log |
//! | [`member`] | the parts of a running member, and request dispatch |
//! | [`campaign`] | the election timer and pre-vote |
//! | [`fitness`] | detects a disk, storage or links much slower than the peers' |
//! | [`apply_queue`] | bounds the entries queued in memory for the storage |
//! | [`backlog`] | holds back the commit index of a follower whose storage lags |
//! | [`reads`] | read barriers |
//! | [`events`] | logs Raft state changes |
//! | [`retention`] | snapshot and log purge policy |
//! | [`upkeep`] | background tasks |
//! | [`measures`] | event counters |
//! | [`claim`] | the node's id and cluster at startup |
//!
//! [`Node::begin`] reads the node's [enrollment](crate::enrollment). Its [`lifecycle`] then opens its data, checks it
//! with its peers, and becomes a [`member`] until it exits. The parts of a member interact only through the handles
//! that [`member`] gives them. [`crate::repair`] handles a node whose data is lost or wrong.

mod apply_queue;
mod assembly;
mod backlog;
pub(crate) mod bootstrap;
pub(crate) mod campaign;
mod claim;
mod events;
mod fitness;
mod lifecycle;
mod measures;
pub(crate) mod member;
pub(crate) mod opening;
pub(crate) mod reads;
pub(crate) mod retention;
pub(crate) mod upkeep;

use std::sync::Arc;

use adapter::Adapter;
use conf::Live;
use tokio_util::task::AbortOnDropHandle;

pub use self::assembly::removal::retire_if_removed;
pub use self::assembly::survey::finds_cluster;
pub use self::claim::claim_data_dir;
use self::lifecycle::NodeLifecycle;
use crate::backup::Backups;
pub use crate::enrollment::has_founded;
use crate::handle::Handle;
use crate::host::PeerListener;
use crate::log_store::LogHold;
pub use crate::repair::corruption::repair;
pub use crate::repair::refetch::open_storage;
use crate::start_error::StartError;
use crate::task::boxed::Boxed;

/// A member of a cluster.
pub struct Node;

impl Node {
    /// Starts a member on `adapter`, serving its peers on `raft_listener`. Returns immediately, so that clients can
    /// query the node's status while it starts. Must be called inside a tokio runtime.
    ///
    /// A node without data arrives once all members are up or a leader has admitted it. A node with neither configured
    /// members nor a stored identity starts unclustered, and waits to create or join a cluster. With a `hold`, log
    /// entries stay on disk until it releases them.
    pub fn begin(
        config: impl Into<Live>,
        adapter: Arc<dyn Adapter>,
        raft_listener: impl Into<PeerListener>,
        hold: Option<Arc<LogHold>>,
    ) -> Result<(Handle, Arrival), StartError> {
        let (live, raft_listener) = (config.into(), raft_listener.into());
        let backups = Backups::archiving(&live.load().node.data_dir, hold);
        let enrolled = claim::find(&live.load())?;
        Ok(match enrolled {
            Some(enrollment) => {
                let (node, task) = NodeLifecycle::arrive(live, enrollment, adapter, raft_listener, backups);
                (Handle::new(node), Arrival(Some(task)))
            }
            None => {
                (Handle::new(NodeLifecycle::start(live, adapter, raft_listener, backups)?), Arrival(None))
            }
        })
    }
}

/// Completes when the node has become a running member or has failed to. Dropping it aborts the startup.
pub struct Arrival(Option<AbortOnDropHandle<Result<(), StartError>>>);

impl IntoFuture for Arrival {
    type Output = Result<(), StartError>;
    type IntoFuture = Boxed<'static, Self::Output>;

    fn into_future(self) -> Self::IntoFuture {
        Box::pin(async move {
            let Some(task) = self.0 else { return Ok(()) };
            task.await.unwrap_or_else(|error| Err(StartError::Raft(error.to_string())))
        })
    }
}
