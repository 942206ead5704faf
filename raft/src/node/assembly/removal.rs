//! A node that was removed from its cluster, and that `cluster.join` lists, comes back as a new member.
//!
//! Its start moves its identity and log into `removed/`. While that directory exists, the node only joins and never
//! founds. Once a cluster has admitted it, it empties its storage and deletes the directory. A node that learns of its
//! removal while it runs exits, so that its next start does this.

use std::fs;
use std::io::{self, Cursor};
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use adapter::snapshot::{Header, SnapshotWriter};
use adapter::{Adapter, StorageError, durable_file};
use conf::Live;
use tokio::time::sleep;

use super::survey::{Seen, members};
use crate::discovery::roll::ResolvedSeeds;
use crate::failure;
use crate::identity::Identity;
use crate::repair::replacement::MEMBER_FILES;
use crate::replica::Replica;
use crate::start_error::{StartError, failed};
use crate::types::NodeId;

/// Holds the files of the removed member.
const REMOVED: &str = "removed";
/// The name of `REMOVED` while files are still being moved into it.
const MOVING: &str = "removed.moving";
/// How often a node without a leader asks whether it was removed.
const ASK_EVERY: Duration = Duration::from_secs(2);

/// Sets the member's files aside if it was removed and is to come back. To be called before its data is opened.
pub async fn retire_if_removed(live: &Live) -> Result<(), StartError> {
    let config = live.load_full();
    let data_dir = &config.node.data_dir;
    if !data_dir.join(MOVING).exists() {
        let identity = Identity::load(data_dir)?.filter(|_| config.cluster.size > 0);
        let Some(Identity { node_id, cluster_id, .. }) = identity else { return Ok(()) };
        if !is_to_return(live, node_id, &cluster_id).await {
            return Ok(());
        }
    }
    tracing::warn!("this node was removed from its cluster, and rejoins as a new member");
    retire(data_dir).map_err(failed(data_dir))
}

/// Exits the process when the running member turns out to be removed and is to come back. Also keeps looking for the
/// node's own address, if that was not found at its start.
pub(in crate::node) async fn watch(replica: Arc<Replica>) {
    let Replica { id, cluster_id, config: live, leadership, .. } = &*replica;
    loop {
        sleep(ASK_EVERY).await;
        let config = live.load_full();
        if config.advertise.raft.is_none() && config.advertise.discovered.get().is_none() {
            ResolvedSeeds::resolve(&config).await;
        }
        if config.cluster.size > 0
            && leadership.leader().is_none()
            && is_to_return(live, *id, cluster_id).await
        {
            if let Err(error) = begin_moving(&config.node.data_dir) {
                tracing::warn!(%error, "cannot record the removal; the next start asks the members again");
            }
            return failure::fail(format!("node {id} was removed; start it again to join as a new member"));
        }
    }
}

/// Whether this node is listed, and a member has applied its removal.
async fn is_to_return(live: &Live, id: NodeId, cluster_id: &str) -> bool {
    let config = live.load_full();
    let roll = ResolvedSeeds::resolve(&config).await;
    let says_so = |seen: &Seen| matches!(seen, Seen::Member { cluster, has_removed_asker: true } if cluster == cluster_id);
    config.cluster.rejoin && roll.own.is_ok() && members(live, roll.others(), id).await.iter().any(says_so)
}

fn begin_moving(data_dir: &Path) -> io::Result<()> {
    fs::create_dir_all(data_dir.join(MOVING))?;
    durable_file::sync_directory(data_dir)
}

/// May be repeated after a crash.
fn retire(data_dir: &Path) -> io::Result<()> {
    begin_moving(data_dir)?;
    for name in MEMBER_FILES.iter().filter(|name| data_dir.join(name).exists()) {
        durable_file::rename(&data_dir.join(name), &data_dir.join(MOVING).join(name))?;
        durable_file::sync_directory(data_dir)?;
        adapter::failpoint::reached("removed-file-moved");
    }
    delete(data_dir)?;
    durable_file::rename(&data_dir.join(MOVING), &data_dir.join(REMOVED))
}

/// Whether the directory holds what a removed member has left.
pub(in crate::node) fn is_retired(data_dir: &Path) -> bool {
    data_dir.join(REMOVED).exists()
}

/// Discards the removed member's data, once a cluster has admitted this node. An adapter empties its own server.
pub(in crate::node) async fn discard(data_dir: &Path, adapter: &dyn Adapter) -> Result<(), StartError> {
    let emptied = async {
        let (nothing, _) = SnapshotWriter::new(Vec::new(), &Header::default())?.finish()?;
        adapter.install(Box::new(Cursor::new(nothing))).await
    };
    let unusable =
        |error: StorageError| StartError::Config(format!("the storage cannot be emptied: {error}"));
    emptied.await.map_err(unusable)?;
    delete(data_dir).map_err(failed(data_dir))
}

fn delete(data_dir: &Path) -> io::Result<()> {
    match fs::remove_dir_all(data_dir.join(REMOVED)) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(()),
        removed => removed.and_then(|()| durable_file::sync_directory(data_dir)),
    }
}
