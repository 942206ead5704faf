//! The write path: proposes a client's commands to Raft and returns their replies.
//!
//! 1. `pipeline` admits and classifies each command, and `commands::group` batches consecutive writes.
//! 2. `Connection::run_entry` and `EXEC` add the limits, and pass the batch to `Store::propose`. They repeat that for
//!    commands that a full entry has deferred. Blocking pops call it directly.
//! 3. `Store::propose` calls `raft::Handle::propose`, which returns once the entry is committed and applied. Only a
//!    proposal that includes a blocking pop goes through `blocked`, which restores undelivered elements.
//! 4. The session records the entry's index for later reads, and `socket` sends the replies.

use std::time::{Duration, Instant};

use adapter::batch::Scope;
use adapter::command::DEFERRED;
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

impl<S: AsyncRead + AsyncWrite + Unpin + Send> Connection<S> {
    /// Commits a batch of pipelined commands and queues their replies. `first` is the index of its first request.
    pub(super) async fn run_entry(
        &mut self,
        mut entry: CommandBuffer,
        first: usize,
        requests: &Requests,
    ) -> Result<(), Closed> {
        let (count, mut took, mut answered) = (entry.count() as usize, Duration::ZERO, 0);
        let mut keeps_place = false;
        while !entry.is_empty() {
            let (left, began) = (entry.count() as usize, Instant::now());
            // Inlined reads share the error of the proposal, even for an unknown outcome. Running them locally afterwards
            // could expose later writes of the pipeline.
            let proposed = self.store.propose_some(&mut self.caller, &mut entry, false, keeps_place).await;
            let replies = proposed.unwrap_or_else(|reply| vec![reply; left]);
            keeps_place = replies.is_empty();
            took += began.elapsed();
            self.counts.add_failures(&self.caller, answered, &replies);
            answered += replies.len();
            if entry.is_empty() {
                self.caller.shared.stats.wrote(took);
                self.counts.end_group(&self.caller, took);
                self.caller.note_if_slow(took, || requests.args(first).collect(), count.saturating_sub(1));
            }
            for reply in replies {
                self.put_owned(reply).await?;
            }
        }
        Ok(())
    }
}

impl Store {
    /// Proposes the commands of a transaction until they are not deferred.
    pub(super) async fn propose_transaction(
        &mut self,
        caller: &mut Caller,
        mut commands: CommandBuffer,
    ) -> Result<Vec<Reply>, Reply> {
        let mut keeps_place = false;
        loop {
            let replies = self.propose_some(caller, &mut commands, true, keeps_place).await?;
            if commands.is_empty() {
                return Ok(replies);
            }
            keeps_place = true;
        }
    }

    /// Proposes commands with this node's limits. Returns the replies of those that ran, and leaves the
    /// [deferred](DEFERRED) ones in `commands`. An error answers all of them.
    ///
    /// If none has run, the next attempt `keeps_place`. The rest of a pipeline that has had its turn queues anew.
    async fn propose_some(
        &mut self,
        caller: &mut Caller,
        commands: &mut CommandBuffer,
        is_transaction: bool,
        keeps_place: bool,
    ) -> Result<Vec<Reply>, Reply> {
        let proposal = std::mem::take(commands);
        let copy = (proposal.bytes().len() <= MAX_DEFERRABLE_BYTES).then(|| proposal.clone());
        let mut scope = Scope::new(caller.shared.command_limits().await);
        (scope.is_transaction, scope.is_deferrable) = (is_transaction, copy.is_some());
        let mut proposal = proposal.in_scope(scope);
        if keeps_place && caller.shared.cluster_version() >= WITH_KEPT_PLACES {
            proposal.keep_place();
        }
        let mut replies = self.propose(caller, proposal, None).await?;
        if let Some(copy) = copy.filter(|_| replies.last() == Some(&DEFERRED)) {
            let mut each = replies.iter();
            let deferred = copy.commands().rewrite(|_| each.next() == Some(&DEFERRED));
            *commands = deferred.map_err(|_| raft::ProposeError::Unknown.reply())?;
            replies.truncate(replies.len() - commands.count() as usize);
        }
        Ok(replies)
    }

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
        let turn = match shared.clients.replies.has_unreserved() {
            true => {
                Box::pin(shared.clients.admit_write(&caller.client, || shared.client_memory_bound())).await
            }
            false => None,
        };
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
        drop(turn);
        self.wrote(caller, committed.index);
        Ok(committed.replies)
    }
}
