//! Writes users to the log.

use adapter::acl::User;
use adapter::command::acl::call_of_change;
use adapter::error::Outcome;
use adapter::{CommandBuffer, Reply, Stop};
use conf::Consistency;

use super::Users;
use crate::cluster::version::require;
use crate::resp::errors::RespError;

impl Users {
    /// Stores and deletes users if the table is still at `version`. Returns the log index, or `None` on a conflict.
    pub(crate) async fn commit(
        &self,
        version: u64,
        put: &[&User],
        removed: &[&[u8]],
    ) -> Outcome<Option<u64>> {
        let call = call_of_change(version, put, removed);
        let mut commands = CommandBuffer::default();
        commands.push_in(Some(0), &call.iter().map(|arg| &arg[..]).collect::<Vec<_>>());
        let committed = self.handle.propose(commands).await.map_err(|error| error.stop())?;
        match committed.replies.into_iter().next() {
            Some(Reply::Integer(1)) => Ok(Some(committed.index)),
            Some(Reply::Integer(_)) => Ok(None),
            Some(Reply::Error(text)) => Err(Stop::Error(text)),
            _ => Err(Stop::text("ERR the users could not be changed")),
        }
    }

    /// Commits the [pending](super::Pending) users, and waits until this node has applied them.
    pub(super) async fn commit_pending(&self) -> Outcome<()> {
        let _turn = self.committing.lock().await;
        let Some(pending) = self.pending.load_full() else { return Ok(()) };
        let config = self.config.load_full();
        let has_joined = if config.cluster.size > 0 {
            !raft::node::has_founded(&config.node.data_dir)
                .map_err(|error| Stop::say(format!("ERR {error}")))?
        } else {
            !config.cluster.members.is_empty() && self.handle.status().id != config.own_id()
        };
        if config.cluster.enabled && has_joined {
            // This node expected to found a cluster, but joined an existing one.
            pending.set_founding(false).map_err(|error| Stop::say(format!("ERR {error}")))?;
        }
        let catch_up = || async {
            self.handle.read_barrier(Consistency::Linearizable, 0).await.map_err(|error| error.stop())
        };
        loop {
            let (version, _) = self.stored().await?;
            let put = pending.to_commit(version);
            let Some(needed) = put.iter().map(|user| user.version()).max() else { break };
            require(&self.handle, needed).await?;
            let index = self.commit(version, &put, &[]).await?;
            catch_up().await?;
            if let Some(index) = index {
                let users: Vec<_> = put.iter().map(|user| String::from_utf8_lossy(&user.name)).collect();
                tracing::info!(index, ?users, "the users of listen.acl_file or reset-access are committed");
                break;
            }
        }
        if let Err(error) = pending.finish() {
            tracing::error!(%error, "the record of pending users cannot be removed from the data directory");
        }
        self.pending.store(None);
        Ok(())
    }
}
