//! The write path: proposes a client's commands to Raft and returns their replies.
//!
//! 1. `pipeline` admits and classifies each command, and `commands::group` batches consecutive writes.
//! 2. `Connection::run_entry` passes the batch to `Store::propose`. `EXEC` and blocking pops call that directly.
//! 3. `Store::propose` calls `raft::Handle::propose`, which returns once the entry is committed and applied. Only a
//!    proposal that includes a blocking pop goes through `blocked`, which restores undelivered elements.
//! 4. The session records the entry's index for later reads, and `socket` sends the replies.

use std::time::Instant;

use adapter::{CommandBuffer, Reply};
use tokio::io::{AsyncRead, AsyncWrite};

use super::Connection;
use super::caller::Caller;
use super::closed::Closed;
use super::store::Store;
use crate::blocked::Pop;
use crate::resp::Requests;
use crate::resp::errors::RespError;

impl<S: AsyncRead + AsyncWrite + Unpin + Send> Connection<S> {
    /// Commits a batch of pipelined commands and queues their replies. `first` is the index of its first request.
    pub(super) async fn run_entry(
        &mut self,
        entry: CommandBuffer,
        first: usize,
        requests: &Requests,
    ) -> Result<(), Closed> {
        let (count, began) = (entry.count() as usize, Instant::now());
        // Inlined reads share the error of the proposal, even for an unknown outcome. Running them locally afterwards
        // could expose later writes of the pipeline.
        let replies = self
            .store
            .propose(&mut self.caller, entry, None)
            .await
            .unwrap_or_else(|reply| vec![reply; count]);
        let took = began.elapsed();
        self.caller.shared.stats.wrote(took);
        self.counts.add_failures(&self.caller, &replies);
        self.counts.end_group(&self.caller, took);
        self.caller.note_if_slow(took, || requests.args(first).collect(), count.saturating_sub(1));
        for reply in replies {
            self.put(&reply).await?;
        }
        Ok(())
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
