//! The write-behind worker: the thread that flushes changes to Kiwi.

use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::{Duration, Instant};

use adapter_api::error::StorageError;
use adapter_api::{Adapter, Backoff, Claim};
use tokio::runtime::Handle;
use tokio::sync::watch;

use super::archiving::Archiving;
use super::error::FlushError;
use super::flush::{Flushed, Session};
use super::pacing::FlushDelay;
use super::rewrite_budget::RewriteBudget;
use super::{Control, InlineLimits};
use crate::embedded::EmbeddedAdapter;
use crate::embedded::db::store::Store;
use crate::embedded::offload::dirty_log::SEGMENT_NAMES;
use crate::embedded::offload::worker_state::WorkerState;
use crate::kiwi::client::{Client, RequestError};
use crate::kiwi::compatibility;
use crate::kiwi::connection_state::ConnectionState;
use crate::kiwi::fetcher::Fetcher;
use crate::kiwi::import::relay::Relay;
use crate::kiwi::list_locks::ListLocks;
use crate::legacy::evicted_values::RestorePass;

/// The first and the longest delay before reconnecting.
const BACKOFF: Backoff = Backoff::new(Duration::from_millis(20), Duration::from_secs(1));
/// A connection that has lasted this long resets the delay.
const STABLE_AFTER: Duration = Duration::from_secs(10);
/// The pause after a flush that has held back all its changes.
const HELD_PAUSE: Duration = Duration::from_millis(50);
/// How often ownership is verified while idle.
const IDLE_CHECK: Duration = Duration::from_secs(1);
/// After this long without a request, the worker records that none is in flight. That costs two syncs.
const IDLE: Duration = Duration::from_millis(100);
/// Every flush examines the throttled keys again. This pause for each of them limits the CPU time that takes.
const THROTTLED_KEY_PAUSE: Duration = Duration::from_micros(100);

/// The state of the thread.
pub(crate) struct Worker {
    pub(crate) client: Arc<Client>,
    pub(crate) index: Arc<EmbeddedAdapter>,
    pub(crate) connection: watch::Sender<ConnectionState>,
    pub(crate) lists: Arc<ListLocks>,
    pub(crate) fetcher: Fetcher,
    pub(crate) control: Arc<Control>,
    pub(crate) relay: Arc<Relay>,
    /// The time after which an unanswered request can no longer take effect on Kiwi.
    pub(crate) settle_time: Duration,
    pub(crate) inline: InlineLimits,
    /// There is no Raft log to rebuild from.
    pub(crate) is_standalone: bool,
    pub(crate) runtime: Handle,
}

impl Worker {
    /// Runs until told to stop.
    pub(crate) fn run(self) {
        let mut backoff = BACKOFF;
        // An earlier process may have left requests in flight.
        if !matches!(self.index.store().worker_state(), Ok(WorkerState { in_flight: false, .. })) {
            self.control.pause(Some(self.settle_time));
        }
        while !self.is_stopping() {
            let began = Instant::now();
            let Err(error) = self.connect_and_flush() else { return };
            match &error {
                // Kiwi can still be read. Requests of the interrupted flush have all been answered.
                FlushError::Store(StorageError::DiskFull(_))
                    if self.connection.borrow().trouble().is_none() =>
                {
                    self.fail_detach(&error.to_string());
                    while self.index.is_out_of_space() && !self.is_stopping() {
                        std::thread::sleep(IDLE);
                    }
                    continue;
                }
                // Kiwi's process is gone, and its requests with it.
                FlushError::Request(RequestError::NotListening { .. })
                | FlushError::Check(RequestError::NotListening { .. }) => {
                    self.control.pause(None);
                    self.relay.note_exit();
                }
                FlushError::Request(failure) if failure.is_unsettled() => {
                    self.control.pause(Some(self.settle_time));
                }
                // A stalled Kiwi does not time out its requests either, so restart the wait.
                FlushError::Check(failure) if failure.is_unsettled() && self.control.is_unsettled() => {
                    self.control.pause(Some(self.settle_time));
                }
                _ => {}
            }
            if matches!(error, FlushError::Request(_) | FlushError::Store(_)) {
                self.control.failures.record(error.to_string());
            }
            if began.elapsed() >= STABLE_AFTER {
                backoff = BACKOFF;
            }
            self.report(&error);
            self.fail_detach(&error.to_string());
            self.client.reset();
            self.sleep(backoff.next_delay());
        }
    }

    pub(super) fn report(&self, error: &FlushError) {
        let (next, message) = match error {
            FlushError::Lost(reason) => (ConnectionState::Lost(reason.clone()), "the storage has lost data"),
            FlushError::Refused(reason) if self.relay.claim() == Claim::Unowned => {
                (ConnectionState::Refused(reason.clone()), "the storage has data that is not adopted")
            }
            FlushError::Refused(reason) => {
                (ConnectionState::Refused(reason.clone()), "the storage must not be used")
            }
            error => (ConnectionState::Down(error.to_string()), "the storage cannot be used"),
        };
        self.control.direct_clients.clear();
        let changed = self.connection.send_if_modified(|connection| {
            let changed = std::mem::discriminant(connection) != std::mem::discriminant(&next);
            *connection = next;
            changed
        });
        if changed {
            tracing::warn!(%error, message);
        }
    }

    /// Whether a detach or a shutdown waits for the pending changes.
    pub(super) fn is_draining(&self) -> bool {
        self.is_detach_waiting() || self.control.draining.load(Ordering::Acquire)
    }

    pub(super) fn is_stopping(&self) -> bool {
        self.control.stopping.load(Ordering::Acquire)
    }

    /// Waits for a commit, at most this long. True if there was one.
    fn sleep(&self, time: Duration) -> bool {
        let notified =
            if self.relay.claim() == Claim::Unowned { &self.relay.worker } else { &self.control.work }
                .notified();
        self.runtime.block_on(async { tokio::time::timeout(time, notified).await }).is_ok()
    }

    /// Returns the number of Kiwi's instances.
    fn connect(&self) -> Result<u16, FlushError> {
        let store = self.index.store();
        let mut adopted = None;
        if self.verify_ownership()? {
            self.connection.send_replace(ConnectionState::Connecting("it is being taken over".to_owned()));
            adopted = self.snapshot_adopted(&store)?;
        }
        let instances = self.runtime.block_on(compatibility::probe(&self.client))?;
        let up = ConnectionState::Up { instances };
        if self.connection.send_replace(up.clone()) != up {
            tracing::info!(address = self.client.address(), "the storage is connected");
        }
        adopted.iter().try_for_each(|batch| self.take_over(batch))?;
        Ok(instances)
    }

    /// Connects and keeps flushing. Returns when told to stop, or with the error.
    fn connect_and_flush(&self) -> Result<(), FlushError> {
        let instances = self.connect()?;
        let mut session = Session { instances, budget: RewriteBudget::new(Instant::now()), lineage: None };
        let has_evicted = !self.index.store().worker_state()?.extra.has_all_values;
        let mut restoring = (self.is_standalone && has_evicted).then(RestorePass::default);
        let (mut verified_at, mut archiving) = (Instant::now(), Archiving::default());
        let mut delay = None;
        loop {
            let store = self.index.store();
            if self.is_stopping() {
                return Ok(self.record_settled(&store)?);
            }
            self.repair_reported(&store)?;
            if verified_at.elapsed() >= IDLE_CHECK {
                self.verify_ownership()?;
                self.runtime.block_on(self.control.direct_clients.update(&self.client));
                self.fetcher.cache().unpin_expired();
                // Not during a refill or with a backlog, when many more evictions follow.
                if store.dirty_names() < SEGMENT_NAMES && store.worker_state()?.refill.is_none() {
                    self.index.reclaim_evicted();
                }
                verified_at = Instant::now();
            }
            if let Some(pass) = restoring.take() {
                restoring = self.runtime.block_on(pass.advance(&self.index, &self.fetcher))?;
            }
            if self.is_dry_run_due() {
                self.detach(&store)?;
            }
            session.budget.is_unlimited = self.is_draining();
            let is_archiving =
                !session.budget.is_unlimited && self.maintain_archive(&store, &mut archiving)?;
            let longest_wait = if restoring.is_some() || is_archiving { Duration::ZERO } else { IDLE_CHECK };
            // Reads go on meanwhile: a value that does not match its pointer is not used.
            if let Some(left) = self.control.paused_for() {
                self.sleep(left.min(longest_wait));
                continue;
            }
            self.control.pause(None);
            delay = delay.filter(|delay| !session.budget.is_unlimited && self.wait_for_writes(&store, delay));
            if delay.is_some() {
                continue;
            }
            // Asked first, so that every change that precedes the request is seen below.
            let is_detaching = self.is_detach_waiting();
            if store.has_dirty() || store.worker_state()?.refill.is_some() {
                let began = Instant::now();
                match self.flush(&store, &mut session) {
                    Err(FlushError::Gated) => {}
                    Err(FlushError::Conflicts(keys)) => {
                        // A Kiwi that was emptied or swapped is not repaired key by key.
                        self.verify_ownership()?;
                        self.repair_all(&store, &keys)?;
                    }
                    flushed => {
                        let flushed = flushed?;
                        archiving.turn = began.elapsed();
                        self.follow_up(&store, &flushed, longest_wait)?;
                        delay = flushed.delay;
                    }
                }
            } else if is_detaching {
                self.detach(&store)?;
            } else {
                self.control.failures.clear();
                self.idle(&store, longest_wait)?;
            }
        }
    }

    /// Waits for one quiet period of a delay. Returns whether the delay continues.
    fn wait_for_writes(&self, store: &Store, delay: &FlushDelay) -> bool {
        let written = || self.control.written_bytes.load(Ordering::Relaxed);
        let before = written();
        if before == 0 || !delay.holds(Instant::now(), store.dirty_names()) {
            return false;
        }
        std::thread::sleep(delay.quiet_period);
        written() > before
    }

    /// Prepares the renewals that a flush has asked for, and waits if only throttled changes are left.
    fn follow_up(&self, store: &Store, flushed: &Flushed, longest: Duration) -> Result<(), StorageError> {
        for key in &flushed.renewals {
            if self.repair(store, key)? {
                self.straighten(store, key)?;
            } else if let Some((id, _)) = self.first_lost(store, key)? {
                self.control.losses.note(&id);
            }
        }
        std::thread::sleep((THROTTLED_KEY_PAUSE * flushed.throttled as u32).min(longest));
        if !flushed.renewals.is_empty() || flushed.held_names.is_none_or(|held| store.dirty_names() > held) {
            return Ok(());
        }
        // Every further change of the same key wakes the worker too.
        std::thread::sleep(HELD_PAUSE);
        self.idle(store, longest)
    }

    /// Waits for a commit. If none comes soon, a restart after a crash need not wait for requests to settle.
    fn idle(&self, store: &Store, longest: Duration) -> Result<(), StorageError> {
        if !store.worker_state()?.in_flight {
            self.sleep(longest);
        } else if !self.sleep(longest.min(IDLE)) {
            self.record_settled(store)?;
        }
        Ok(())
    }

    /// Records that no request is in flight.
    fn record_settled(&self, store: &Store) -> Result<(), StorageError> {
        let state = store.worker_state()?;
        if !self.control.is_unsettled() && state.in_flight {
            store.set_worker_state(&WorkerState { in_flight: false, ..state })?;
        }
        Ok(())
    }
}
