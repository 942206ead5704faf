//! Sending the requests of a flush, so that fetches are not stuck behind them.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use adapter_api::failpoint;
use parking_lot::Mutex;
use tokio::sync::Semaphore;
use tokio::task::JoinSet;

use super::error::FlushError;
use super::worker::Worker;
use crate::kiwi::client::{Client, Request, RequestError};
use crate::kiwi::list_locks::ListLocks;

/// The budget of requests in flight. Kiwi starts a batch at once when it has a hundred.
const BUDGET: usize = 128;
/// What a request of full size takes from the budget. Kiwi answers nothing else until its batch is done, and more than
/// eight such requests at once are no faster.
const FULL_REQUEST: usize = 16;

/// The requests for one key, or one request for many keys. Jobs are independent of each other.
#[derive(Default)]
pub(crate) struct Job {
    /// The key whose content on Kiwi the requests rely on. None if they replace it.
    pub(crate) updates: Option<Arc<[u8]>>,
    /// The list whose indices the ordered requests shift.
    pub(crate) shifts: Option<Vec<u8>>,
    /// Sent first, one after the other.
    pub(crate) ordered: Vec<Request>,
    /// Sent after those, concurrently.
    pub(crate) unordered: Vec<Request>,
}

impl Job {
    pub(crate) fn ordered(requests: Vec<Request>) -> Self {
        Self { ordered: requests, ..Self::default() }
    }
}

struct Sender {
    client: Arc<Client>,
    lists: Arc<ListLocks>,
    budget: Semaphore,
    has_failed: AtomicBool,
    conflicts: Mutex<BTreeSet<Vec<u8>>>,
}

impl Worker {
    /// Sends all jobs concurrently. After a failure, nothing new is sent, and nothing is in flight on return. A
    /// conflict stops no other job, so that one attempt finds them all.
    pub(super) fn send(&self, jobs: Vec<Job>) -> Result<(), FlushError> {
        let sender = Arc::new(Sender {
            client: Arc::clone(&self.client),
            lists: Arc::clone(&self.lists),
            budget: Semaphore::new(BUDGET),
            has_failed: AtomicBool::new(false),
            conflicts: Mutex::default(),
        });
        self.runtime.block_on(async {
            let sending = jobs.into_iter().map(|job| Arc::clone(&sender).run(job)).collect();
            sender.join(sending, || failpoint::reached("flush-sending")).await
        })?;
        let conflicts = std::mem::take(&mut *sender.conflicts.lock());
        if conflicts.is_empty() { Ok(()) } else { Err(FlushError::Conflicts(conflicts)) }
    }
}

impl Sender {
    async fn run(self: Arc<Self>, job: Job) -> Result<(), RequestError> {
        Arc::clone(&self).send(job.ordered, job.updates.clone(), job.shifts).await?;
        let sending = job
            .unordered
            .into_iter()
            .map(|request| Arc::clone(&self).send(vec![request], job.updates.clone(), None));
        self.join(sending.collect(), || {}).await
    }

    async fn send(
        self: Arc<Self>,
        requests: Vec<Request>,
        updates: Option<Arc<[u8]>>,
        shifts: Option<Vec<u8>>,
    ) -> Result<(), RequestError> {
        let Some(share) = requests.iter().map(|request| request.share_of(FULL_REQUEST)).max() else {
            return Ok(());
        };
        // The semaphore is never closed.
        let _permit = self.budget.acquire_many(share as u32).await;
        let _lock = match &shifts {
            Some(key) => Some(self.lists.write(key).await),
            None => None,
        };
        // The request that has failed reports it.
        if self.has_failed.load(Ordering::Relaxed) {
            return Ok(());
        }
        match (self.client.call_all(requests).await, updates) {
            (Err(error), Some(key)) if error.is_conflict() => {
                self.conflicts.lock().insert(key.to_vec());
                Ok(())
            }
            (sent, _) => sent.map(drop).inspect_err(|_| self.has_failed.store(true, Ordering::Relaxed)),
        }
    }

    /// Waits for all tasks. Of several errors, it returns one whose request may still take effect.
    async fn join(
        &self,
        mut sending: JoinSet<Result<(), RequestError>>,
        after_each: impl Fn(),
    ) -> Result<(), RequestError> {
        let mut result = Ok(());
        while let Some(sent) = sending.join_next().await {
            let sent = sent.unwrap_or_else(|error| Err(self.client.no_answer(error)));
            if result.is_ok() || sent.as_ref().is_err_and(RequestError::is_unsettled) {
                result = sent;
            }
            after_each();
        }
        result
    }
}
