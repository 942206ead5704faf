//! The submitter's wait for the result of a proposal.

use std::sync::Arc;

use tokio::sync::oneshot;
use tokio::time::{Instant, timeout_at};

use super::group::State;
use crate::apply::applying::{self, Applying};
use crate::committed::Committed;
use crate::election::majority::next_check;
use crate::error::ProposeError;

/// A handle to the result of a pending group.
pub(crate) struct Waiting {
    pub(super) answer: oneshot::Receiver<Result<Committed, ProposeError>>,
    pub(super) state: Option<Arc<State>>,
    pub(super) deadline: Instant,
    pub(super) busy: Arc<Applying>,
}

impl Waiting {
    pub(crate) fn deadline(&self) -> Instant {
        self.deadline
    }

    /// Waits for the replies until the deadline, which is extended while the storage applies a long-running command.
    pub(crate) async fn answer(self) -> Result<Committed, ProposeError> {
        self.answer_unless(|| false).await
    }

    /// Like `answer`, but fails early once `fails_fast` returns true.
    pub(super) async fn answer_unless(
        mut self,
        fails_fast: impl Fn() -> bool,
    ) -> Result<Committed, ProposeError> {
        loop {
            match timeout_at(next_check(self.deadline), &mut self.answer).await {
                // A closed channel means that the task holding the group has exited.
                Ok(answer) => return answer.unwrap_or(Err(ProposeError::Unknown)),
                Err(_) if fails_fast() => break,
                Err(_) if Instant::now() < self.deadline => {}
                Err(_) if self.busy.is_long() => self.deadline = Instant::now() + applying::PAUSE,
                Err(_) => break,
            }
        }
        // After this, the sender can tell that its reply was not delivered.
        self.answer.close();
        let error = self.state.map_or(ProposeError::Unknown, |state| state.give_up());
        self.answer.try_recv().unwrap_or(Err(error))
    }
}
