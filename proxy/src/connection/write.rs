//! The write path: proposes a client's commands to Raft and returns their replies.
//!
//! 1. `pipeline` admits and classifies each command, and `commands::group` collects them into a [`Proposal`].
//! 2. `Connection::propose_some` reserves memory for the replies, adds the limits, and passes the batch to
//!    `Store::propose`. `commands::answers` repeats that for deferred commands. A blocking pop that runs alone does the same.
//! 3. `Store::propose` calls `raft::Handle::propose`, which returns once the entry is committed and applied. Only a
//!    proposal that includes a blocking pop goes through `blocked`, which restores undelivered elements.
//! 4. The session records the entry's index for later reads, and `socket` sends the replies.

use adapter::batch::Scope;
use adapter::command::Deferral;
use adapter::command::held;
use adapter::shard::MOVING;
use adapter::version::WITH_KEPT_PLACES;
use adapter::{CommandBuffer, Reply};
use tokio::io::{AsyncRead, AsyncWrite};

use super::Connection;
use super::caller::Caller;
use super::proposal::{MAX_DEFERRABLE_BYTES, Proposal};
use super::store::Store;
use crate::blocked::Pop;
use crate::resp::errors::RespError;
use crate::sharding::watch::await_retry;

/// What the next proposal of deferred commands needs.
#[derive(Clone, Copy, Default)]
pub(super) struct Retry {
    /// None has run because the entry was full. The rest of a pipeline that has had its turn queues anew.
    keeps_place: bool,
    /// A higher limit for the replies.
    reply_limit: Option<u64>,
    /// The first one's slot is moving.
    is_held: bool,
}

impl<S: AsyncRead + AsyncWrite + Unpin + Send> Connection<S> {
    /// Proposes commands with this node's limits. Returns the replies of those that ran, and leaves the
    /// [deferred](Deferral) ones in `proposal`. An error answers all of them.
    pub(super) async fn propose_some(
        &mut self,
        proposal: &mut Proposal,
        pops: Vec<Pop>,
        retry: &mut Retry,
    ) -> Result<Vec<Reply>, Reply> {
        let attempt = std::mem::take(proposal);
        if std::mem::take(&mut retry.is_held) {
            Box::pin(self.await_move()).await?;
        }
        let (is_deferrable, may_be_large) =
            (attempt.bytes() <= MAX_DEFERRABLE_BYTES, attempt.may_have_large_reply);
        if !is_deferrable && may_be_large {
            // There is no second attempt.
            retry.reply_limit = Some(self.caller.shared.config.load().limits.command_memory);
        }
        let reserved = self.reserve_replies(retry.reply_limit, may_be_large).await?;
        let reply_limit = reserved.filter(|_| is_deferrable);
        let limits = self.caller.shared.command_limits().await;
        let mut commands = attempt.encode(Scope { is_deferrable, reply_limit, ..Scope::new(limits) });
        let copy = is_deferrable.then(|| commands.clone());
        if retry.keeps_place && self.caller.shared.cluster_version() >= WITH_KEPT_PLACES {
            commands.keep_place();
        }
        let mut replies = self.store.propose(&mut self.caller, commands, pops).await?;
        if let Some((copy, deferral)) = copy.zip(Deferral::of(&replies)) {
            let Deferral { answered, reply_bytes } = deferral;
            *proposal = Proposal::after(answered, &copy).map_err(|_| raft::ProposeError::Unknown.reply())?;
            proposal.may_have_large_reply = may_be_large;
            retry.is_held = replies[answered] == held();
            retry.keeps_place = answered == 0 && reply_bytes.is_none() && !retry.is_held;
            let next = self.caller.account.next_reply_limit(deferral, replies.len() - answered, reply_limit);
            retry.reply_limit = next.or(retry.reply_limit);
            replies.truncate(answered);
        }
        Ok(replies)
    }

    /// Waits after the last proposal was refused because a slot is moving.
    pub(super) async fn await_move(&mut self) -> Result<(), Reply> {
        self.socket.reservation = None;
        let deadline = self.caller.hold_deadline();
        let may_retry = await_retry(&self.caller.shared, self.caller.session.written, deadline).await;
        if may_retry { Ok(()) } else { Err(MOVING.into()) }
    }
}

impl Store {
    /// Proposes commands as one entry; `pops` are the blocking pops among them. Returns one reply for each command, or the
    /// error that answers all of them.
    pub(super) async fn propose(
        &mut self,
        caller: &mut Caller,
        mut commands: CommandBuffer,
        pops: Vec<Pop>,
    ) -> Result<Vec<Reply>, Reply> {
        let count = commands.count() as usize;
        self.await_subscriptions(caller).await;
        let shared = &caller.shared;
        let attached = shared.blocked.attach_pops(&mut commands);
        let proposed = if attached.is_empty() && pops.is_empty() {
            shared.handle.propose(commands).await
        } else {
            shared.blocked.propose_with_pops(commands, count, pops, attached).await
        };
        let committed = proposed.map_err(|error| error.reply())?;
        let replies = committed.replies.len();
        if replies != count {
            tracing::error!(count, replies, "a group of commands got the wrong number of replies");
            // The replies cannot be matched to the commands.
            return Err(raft::ProposeError::Unknown.reply());
        }
        self.wrote(caller, committed.index);
        Ok(committed.replies)
    }
}
