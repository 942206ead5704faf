//! An element that was popped for a client and not delivered goes back to its key.

use std::sync::Arc;
use std::time::Duration;

use adapter::command::blocking::Wait;
use adapter::{CommandBuffer, Reply};
use raft::{Committed, ProposeError};
use tokio::sync::oneshot;

use super::Blocked;

/// The wait before a rejected put-back is proposed again.
const RETRY_PAUSE: Duration = Duration::from_millis(200);

/// A blocking pop among proposed commands.
#[derive(Clone)]
pub(crate) struct Pop {
    /// The position of its reply.
    pub(crate) place: usize,
    pub(crate) database: u8,
    pub(crate) wait: Wait,
}

impl Blocked {
    /// Proposes commands with pops among them. If the outcome is reported as unknown and they are applied later, the
    /// popped elements are put back.
    pub(super) async fn propose_pops(
        self: &Arc<Self>,
        commands: CommandBuffer,
        pops: impl FnOnce() -> Vec<Pop>,
    ) -> Result<Committed, ProposeError> {
        let (late, applied) = oneshot::channel();
        self.wind_down.note_pop();
        let outcome = self.handle.propose_tracked(commands, late).await;
        self.wind_down.note_pop();
        if outcome == Err(ProposeError::Unknown) {
            let (this, pops) = (Arc::downgrade(self), pops());
            raft::spawn(async move {
                let (Ok(Committed { replies, .. }), Some(this)) = (applied.await, this.upgrade()) else {
                    return;
                };
                // Restoring in reverse preserves the order of the elements.
                let taken = pops
                    .iter()
                    .rev()
                    .filter_map(|pop| Some((pop.database, &pop.wait, replies.get(pop.place)?)));
                this.put_back(taken);
            });
        }
        outcome
    }

    /// Returns the elements in these replies to their keys, as soon as the cluster accepts writes.
    pub(super) fn put_back<'a>(&self, taken: impl IntoIterator<Item = (u8, &'a Wait, &'a Reply)>) {
        let mut commands = CommandBuffer::default();
        for (database, wait, reply) in taken {
            if let Some(call) = wait.put_back(reply) {
                commands.push_in(Some(database), &call.iter().map(|arg| &arg[..]).collect::<Vec<_>>());
            }
        }
        if commands.is_empty() {
            return;
        }
        let handle = self.handle.clone();
        self.in_flight.spawn(async move {
            let failure = loop {
                match handle.propose(commands.clone()).await {
                    Ok(done) => {
                        break done
                            .replies
                            .into_iter()
                            .find(Reply::is_error)
                            .map(|error| format!("{error:?}"));
                    }
                    Err(ProposeError::NoLeader | ProposeError::Busy) => tokio::time::sleep(RETRY_PAUSE).await,
                    Err(error) => break Some(error.to_string()),
                }
            };
            if let Some(error) = failure {
                tracing::warn!(error, "an element that its client did not receive could not be put back");
            }
        });
    }
}
