//! A connection's position in the log, and the read barriers that order its reads after its writes.

use std::sync::Arc;
use std::time::Instant;

use adapter::{DatabaseKey, ReadCall, ReadOutcome, Reply, command};
use bytes::Bytes;
use conf::Consistency;
use raft::{Handle, ReadError};
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::task::JoinHandle;

use super::Connection;
use super::caller::Caller;
use crate::resp::errors::RespError;

/// The state that orders a connection's reads and writes against the log.
#[derive(Default)]
pub(crate) struct Store {
    /// The index of this pipeline's last committed write.
    committed: Option<u64>,
    /// The level of this pipeline's last barrier that the leader has confirmed.
    confirmed: Option<Consistency>,
    /// The task that puts the client's new subscriptions into effect.
    pub(super) joining: Option<JoinHandle<()>>,
    /// The client has changed its subscriptions, and the log may not count them yet.
    pub(super) has_resubscribed: bool,
    /// Since when confirmations have been held for that.
    pub(super) held_since: Option<Instant>,
}

impl Store {
    /// Records that a write of this pipeline was committed.
    pub(super) fn wrote(&mut self, caller: &mut Caller, index: u64) {
        caller.session.wrote(index);
        self.committed = Some(index);
    }

    /// Makes the next linearizable read wait for a full barrier.
    pub(super) fn forget_write(&mut self) {
        (self.committed, self.confirmed) = (None, None);
    }

    /// Keeps later reads from relying on the barrier of an earlier one.
    pub(super) fn forget_barrier(&mut self) {
        self.confirmed = None;
    }

    /// Waits until this client's subscriptions are in effect on this node.
    pub(super) async fn await_joining(&mut self) {
        if let Some(task) = &mut self.joining {
            let _ = task.await;
            self.joining = None;
        }
    }

    /// Waits until scripts and transactions count this client's subscriptions. One wait serves a whole pipeline.
    pub(super) async fn await_subscriptions(&mut self, caller: &Caller) {
        if self.has_resubscribed {
            self.await_joining().await;
            Box::pin(caller.shared.pubsub.in_log.flushed()).await;
            (self.has_resubscribed, self.held_since) = (false, None);
        }
    }

    /// Waits until a read of the local storage satisfies the consistency level.
    ///
    /// After a write of the same pipeline, a linearizable read needs no quorum round, only that this node has applied
    /// that write. The read had arrived before anything of the pipeline was proposed. So every write that was
    /// acknowledged or observed before the read began precedes that write in the log, and the commit proves that the
    /// leader was current. Later entries in the storage are committed too, so the read may see them. For the same
    /// reason, one barrier serves all reads of a pipeline.
    pub(super) async fn barrier(
        &mut self,
        caller: &Caller,
        consistency: Consistency,
    ) -> Result<(), ReadError> {
        let handle = &caller.shared.handle;
        if !consistency.is_linearizable() {
            return handle.read_barrier(consistency, caller.session.seen).await;
        }
        let is_confirmed = [Some(consistency), Some(Consistency::Linearizable)].contains(&self.confirmed);
        if let Some(index) = self.committed.or(is_confirmed.then_some(0)) {
            return handle.read_barrier(Consistency::Session, index).await;
        }
        handle.read_barrier(consistency, caller.session.seen).await?;
        self.confirmed = Some(consistency);
        Ok(())
    }
}

impl<S: AsyncRead + AsyncWrite + Unpin + Send> Connection<S> {
    /// Runs reads on one view, and tracks the `tracked` keys for the client. Returns one reply for each read, or the
    /// error that answers all of them. Their memory stays reserved until the next reply is added.
    pub(super) async fn read_together(
        &mut self,
        calls: Vec<ReadCall>,
        tracked: &[Bytes],
    ) -> Result<Vec<Reply>, Reply> {
        let (consistency, shared) = (self.caller.session.consistency, Arc::clone(&self.caller.shared));
        let (handle, number) = (&shared.handle, self.caller.client.number);
        let track = || shared.tracking.remember(number, tracked.iter().map(|key| &key[..]));
        self.store.barrier(&self.caller, consistency).await.map_err(|error| error.reply())?;
        track();
        let mut outcomes = self.read_view(&calls, handle.now_ms()).await?;
        let due: Vec<DatabaseKey> =
            outcomes.iter_mut().flat_map(|outcome| std::mem::take(&mut outcome.expired)).collect();
        if consistency.removes_what_is_due() && !due.is_empty() {
            outcomes.clear();
            self.socket.reservation = None;
            expire(handle, &due).await?;
            // The removal has dropped the keys from the tracking table.
            track();
            outcomes = self.read_view(&calls, 0).await?;
        }
        let unavailable = Reply::error(raft::STORAGE_UNAVAILABLE);
        if outcomes.first().is_some_and(|outcome| outcome.reply == unavailable) {
            return Err(unavailable);
        }
        self.caller.session.saw(handle.seen_upto());
        outcomes.iter().for_each(|outcome| self.counts.add_lookups(outcome.lookups));
        Ok(outcomes.into_iter().map(|outcome| outcome.reply).collect())
    }

    /// Runs the reads once their memory is reserved. Fails if the connection ends before that.
    async fn read_view(&mut self, calls: &[ReadCall], now_ms: u64) -> Result<Vec<ReadOutcome>, Reply> {
        self.socket.reservation = None;
        let mut reservation = self.caller.account.empty();
        loop {
            let read = self.caller.shared.handle.adapter().read_together(calls.to_vec(), now_ms);
            let refused = match reservation.run(read).await {
                Ok((outcomes, reservation)) => {
                    self.socket.reservation = Some(reservation);
                    return Ok(outcomes);
                }
                Err(refused) => refused,
            };
            reservation = self
                .wait_for_reservation(refused)
                .await
                .map_err(|closed| self.close_after_command(&closed))?;
        }
    }
}

/// Removes expired keys through the log, and waits until the local storage has applied that.
pub(super) async fn expire(handle: &Handle, keys: &[DatabaseKey]) -> Result<(), Reply> {
    let index = match handle.propose(command::expire_due(keys)).await {
        Ok(committed) => {
            committed.replies.into_iter().find(Reply::is_error).map_or(Ok(committed.index), Err)?
        }
        Err(error) => return Err(error.reply()),
    };
    // The leader has applied the removal; a follower may not have.
    handle.read_barrier(Consistency::Session, index).await.map_err(|error| error.reply())
}
