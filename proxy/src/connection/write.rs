//! The write path: proposes a client's commands to Raft and returns their replies.
//!
//! 1. `pipeline` admits and classifies each command, and `commands::group` batches consecutive writes.
//! 2. `Connection::run_entry` and `EXEC` reserve memory for the replies, add the limits, and pass the batch to
//!    `Store::propose`. They repeat that for deferred commands. Blocking pops do the same.
//! 3. `Store::propose` calls `raft::Handle::propose`, which returns once the entry is committed and applied. Only a
//!    proposal that includes a blocking pop goes through `blocked`, which restores undelivered elements.
//! 4. The session records the entry's index for later reads, and `socket` sends the replies.

use std::time::{Duration, Instant};

use adapter::batch::Scope;
use adapter::command::{Deferral, may_have_large_reply};
use adapter::version::WITH_KEPT_PLACES;
use adapter::{CommandBuffer, Reply};
use tokio::io::{AsyncRead, AsyncWrite};

use super::Connection;
use super::caller::Caller;
use super::closed::Closed;
use super::store::Store;
use crate::blocked::Pop;
use crate::resp::Requests;
use crate::resp::errors::RespError;

/// No copy is kept of a larger proposal. It is one command or transaction in an entry of its own, so it is never deferred.
pub(super) const MAX_DEFERRABLE_BYTES: usize = 8 << 20;

/// What the next proposal of deferred commands needs.
#[derive(Clone, Copy, Default)]
struct Retry {
    /// None has run because the entry was full. The rest of a pipeline that has had its turn queues anew.
    keeps_place: bool,
    /// A higher limit for the replies.
    reply_limit: Option<u64>,
}

impl<S: AsyncRead + AsyncWrite + Unpin + Send> Connection<S> {
    /// Commits a batch of pipelined commands and queues their replies. `first` is the index of its first request.
    pub(super) async fn run_entry(
        &mut self,
        mut entry: CommandBuffer,
        first: usize,
        requests: &Requests,
    ) -> Result<(), Closed> {
        let (count, mut took, mut answered) = (entry.count() as usize, Duration::ZERO, 0);
        let mut retry = Retry::default();
        while !entry.is_empty() {
            let (left, began) = (entry.count() as usize, Instant::now());
            // Inlined reads share the error of the proposal, even for an unknown outcome. Running them locally afterwards
            // could expose later writes of the pipeline.
            let proposed = self.propose_some(&mut entry, false, &mut retry).await;
            let replies = proposed.unwrap_or_else(|reply| vec![reply; left]);
            took += began.elapsed();
            self.counts.add_failures(&self.caller, answered, &replies);
            answered += replies.len();
            if entry.is_empty() {
                self.caller.shared.stats.wrote(took);
                self.counts.end_group(&self.caller, took);
                self.caller.note_if_slow(took, || requests.args(first).collect(), count.saturating_sub(1));
            }
            let mut reservation = self.socket.reservation.take();
            for (later, reply) in (0..replies.len()).rev().zip(replies) {
                self.socket.reservation = reservation.take_if(|_| later == 0);
                self.put_owned(reply).await?;
            }
        }
        Ok(())
    }

    /// Proposes the commands of a transaction until they are not deferred.
    pub(super) async fn propose_transaction(
        &mut self,
        mut commands: CommandBuffer,
    ) -> Result<Vec<Reply>, Reply> {
        let mut retry = Retry::default();
        loop {
            let replies = self.propose_some(&mut commands, true, &mut retry).await?;
            if commands.is_empty() {
                return Ok(replies);
            }
        }
    }

    /// Proposes commands with this node's limits. Returns the replies of those that ran, and leaves the
    /// [deferred](Deferral) ones in `commands`. An error answers all of them.
    async fn propose_some(
        &mut self,
        commands: &mut CommandBuffer,
        is_transaction: bool,
        retry: &mut Retry,
    ) -> Result<Vec<Reply>, Reply> {
        let proposal = std::mem::take(commands);
        let copy = (proposal.bytes().len() <= MAX_DEFERRABLE_BYTES).then(|| proposal.clone());
        if copy.is_none() && may_have_large_reply(proposal.commands()) {
            // There is no second attempt.
            retry.reply_limit = Some(self.caller.shared.config.load().limits.command_memory);
        }
        let reply_limit = self.reserve_replies(retry.reply_limit).await?.filter(|_| copy.is_some());
        let limits = self.caller.shared.command_limits().await;
        let mut proposal =
            proposal.in_scope(Scope { limits, is_transaction, is_deferrable: copy.is_some(), reply_limit });
        if retry.keeps_place && self.caller.shared.cluster_version() >= WITH_KEPT_PLACES {
            proposal.keep_place();
        }
        let mut replies = self.store.propose(&mut self.caller, proposal, None).await?;
        if let Some((copy, deferral)) = copy.zip(Deferral::of(&replies)) {
            let Deferral { answered, reply_bytes } = deferral;
            let mut numbers = 0..;
            let deferred = copy.commands().rewrite(|_| numbers.next() >= Some(answered));
            *commands = deferred.map_err(|_| raft::ProposeError::Unknown.reply())?;
            replies.truncate(answered);
            retry.keeps_place = answered == 0 && reply_bytes.is_none();
            let next = self.caller.account.next_reply_limit(deferral, commands.count() as usize, reply_limit);
            retry.reply_limit = next.or(retry.reply_limit);
        }
        Ok(replies)
    }
}

impl Store {
    /// Proposes commands as one entry; one of them may be a blocking `pop`. Returns one reply for each command, or the
    /// error that answers all of them.
    pub(super) async fn propose(
        &mut self,
        caller: &mut Caller,
        mut commands: CommandBuffer,
        pop: Option<Box<Pop>>,
    ) -> Result<Vec<Reply>, Reply> {
        let count = commands.count() as usize;
        self.await_subscriptions(caller).await;
        let shared = &caller.shared;
        let attached = shared.blocked.attach_pops(&mut commands);
        let proposed = if attached.is_empty() && pop.is_none() {
            shared.handle.propose(commands).await
        } else {
            shared.blocked.propose_with_pops(commands, count, pop, attached).await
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
