//! A member of a cluster, put together.
//!
//! | module | what it says |
//! |---|---|
//! | [`unclustered`] | a node without a cluster, or on its way into it, until it is a member |
//! | [`enrollment`] | what a node has to do with a cluster when it starts |
//! | [`assembly`] | how nodes with one identical configuration become one cluster |
//! | [`opening`] | its data, opened and found to belong together |
//! | [`bootstrap`] | how a node whose log is empty comes into its cluster |
//! | [`founding`] | whether its new cluster has yet to reach the newest version |
//! | [`rejoin`] | what the others know of a node that comes back with its log |
//! | [`divergence`] | whether its storage holds other data than the others' |
//! | [`conflict`] | whether it has committed other entries than its cluster |
//! | [`refusal`] | how a refusal outlives the process |
//! | [`replacement`] | how a node without usable data rejoins under a new id |
//! | [`corruption`] | how a node with a corrupt log rejoins under a new id |
//! | [`refetch`] | how a node starts whose log is sound, but whose storage and snapshot are not |
//! | [`member`] | what a running member consists of, and what it does when it is asked |
//! | [`campaign`] | when it stands for election |
//! | [`fitness`] | whether its disk or storage is much slower than the others' |
//! | [`backlog`] | how many entries wait in memory for its storage |
//! | [`reads`] | read barriers |
//! | [`events`] | what happens to it, as lines of the log |
//! | [`retention`] | how much of the log is kept |
//! | [`upkeep`] | what a member does by itself |
//! | [`measures`] | numbers that are counted where they happen |
//! | [`error`] | why a node cannot start |
//!
//! A start goes down this table: [`Node::begin`] finds the node's [`enrollment`], an [`unclustered`] node opens
//! its data and asks the others, and then is a [`member`] for as long as it runs. The parts of a member know nothing of
//! each other but what [`member`] hands them.

mod assembly;
mod backlog;
mod bootstrap;
pub(crate) mod campaign;
mod conflict;
pub(crate) mod corruption;
pub(crate) mod divergence;
pub(crate) mod enrollment;
pub(crate) mod error;
mod events;
mod fitness;
mod founding;
mod measures;
mod member;
mod opening;
mod reads;
mod refetch;
pub(crate) mod refusal;
mod rejoin;
mod replacement;
pub(crate) mod retention;
mod unclustered;
pub(crate) mod upkeep;

use std::sync::Arc;

use adapter::Adapter;
use conf::Live;
use tokio_util::task::AbortOnDropHandle;

pub use self::assembly::removal::retire_if_removed;
pub use self::assembly::survey::finds_cluster;
pub use self::corruption::{note_if_corrupt, repair, repair_on};
pub use self::enrollment::{claim_data_dir, has_founded};
pub use self::error::StartError;
pub use self::refetch::open_storage;
use self::unclustered::Unclustered;
use crate::backup::Backups;
use crate::handle::Handle;
use crate::host::PeerListener;
use crate::log_store::LogHold;
use crate::task::boxed::Boxed;

/// A member of a cluster.
pub struct Node;

impl Node {
    /// Starts a member on `adapter`, serving its peers on `raft_listener`. A node that has no data yet returns from
    /// here once all members are up, or a leader has answered it. Without members in the configuration and without an
    /// identity in the data directory the node belongs to no cluster, and waits to be the first of one or to join
    /// one.
    pub async fn start(
        config: impl Into<Live>,
        adapter: Arc<dyn Adapter>,
        raft_listener: impl Into<PeerListener>,
    ) -> Result<Handle, StartError> {
        let (handle, arrival) = Self::begin(config, adapter, raft_listener)?;
        arrival.await?;
        Ok(handle)
    }

    /// As [`Self::start`], and returns at once: clients can be told how the node is while it is on its way into its
    /// cluster. Must be called inside a tokio runtime.
    pub fn begin(
        config: impl Into<Live>,
        adapter: Arc<dyn Adapter>,
        raft_listener: impl Into<PeerListener>,
    ) -> Result<(Handle, Arrival), StartError> {
        Self::begin_archived(config, adapter, raft_listener, None)
    }

    /// As [`Self::begin`]. With a `hold`, log entries stay on disk until it releases them.
    pub fn begin_archived(
        config: impl Into<Live>,
        adapter: Arc<dyn Adapter>,
        raft_listener: impl Into<PeerListener>,
        hold: Option<Arc<LogHold>>,
    ) -> Result<(Handle, Arrival), StartError> {
        let (live, raft_listener) = (config.into(), raft_listener.into());
        let backups = Backups::archiving(&live.load().node.data_dir, hold);
        let enrolled = enrollment::find(&live.load())?;
        Ok(match enrolled {
            Some(enrollment) => {
                let (node, task) = Unclustered::arrive(live, enrollment, adapter, raft_listener, backups);
                (Handle::new(node), Arrival(Some(task)))
            }
            None => (Handle::new(Unclustered::start(live, adapter, raft_listener, backups)?), Arrival(None)),
        })
    }
}

/// The way of a node into its cluster: ends when it is there, or cannot get there. Dropped, it is given up.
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
