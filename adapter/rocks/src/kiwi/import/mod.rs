//! Importing the data of a Kiwi that no node owns yet into the cluster ([`adoption`](adapter_commands::command::adoption)).
//!
//! The data is only read until all of it is in the log, applied here, and durable. Then a marker on Kiwi says that
//! this node has adopted it ([`ImportSource::hand_over`]). From there on the [write-behind
//! worker](super::write_behind) takes that Kiwi over in place: it adds ownership markers, and removes the expiry times
//! on Kiwi's side.
//!
//! The copy is [`live`]: clients keep using the data meanwhile.

pub(super) mod fingerprint;
mod keys;
mod live;
mod named;
mod pages;
pub(super) mod relay;
mod scan;
mod survey;
mod vectors;
mod verify;

use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::{Duration, Instant};

use adapter_api::error::StorageError;
use adapter_api::keyspace::Kind;
use adapter_api::{Adapter, Claim, ImportError, ImportSource, ImportSurvey, LiveSource};
use async_trait::async_trait;
use conf::Storage;
use relay::Relay;
use scan::Scanner;

use super::client::{Client, RequestError};
use super::compatibility::{self, ProbeError};
use super::direct_clients::Watch;
use super::ownership::{self, Ownership};
use super::write_behind::Control;
use crate::embedded::EmbeddedAdapter;
use crate::embedded::offload::worker_state::{Refill, WorkerState};

/// The data types that can be imported.
const KINDS: [Kind; 6] = [Kind::String, Kind::Hash, Kind::List, Kind::Set, Kind::SortedSet, Kind::VectorSet];
/// Keys read concurrently at most.
const KEYS_AT_ONCE: usize = 128;
/// How long one call waits for the worker to take Kiwi over, and the polling interval.
const TAKE_OVER_WAIT: Duration = Duration::from_secs(30);
const TAKE_OVER_CHECK: Duration = Duration::from_millis(5);

impl From<ProbeError> for ImportError {
    fn from(error: ProbeError) -> Self {
        match error {
            ProbeError::Request(failure) => failure.into(),
            ProbeError::Incompatible(reason) => Self::NothingToImport(reason),
        }
    }
}

impl From<RequestError> for ImportError {
    fn from(failure: RequestError) -> Self {
        Self::Unreachable(failure.to_string())
    }
}

/// The import from a Kiwi that carries no ownership markers. Cheap to clone.
#[derive(Clone)]
pub(super) struct KiwiImport {
    /// Not the pool of the worker, which closes its connections while it refuses Kiwi.
    pub(super) client: Arc<Client>,
    pub(super) index: Arc<EmbeddedAdapter>,
    /// The directory of the index.
    pub(super) directory: Arc<Path>,
    pub(super) connections: usize,
    pub(super) control: Arc<Control>,
    pub(super) relay: Arc<Relay>,
}

#[async_trait]
impl ImportSource for KiwiImport {
    async fn dry_run(&self) -> Result<ImportSurvey, ImportError> {
        self.check_unowned().await?;
        let scanner = Scanner::new(Arc::clone(&self.client), Arc::default(), Arc::clone(&self.directory));
        let mut survey = scanner.without_deadlines().survey().await?;
        survey.obstacles.extend(Watch::begin(&self.client).await.err().map(|error| error.to_string()));
        Ok(survey)
    }

    async fn hand_over(&self) -> Result<(), ImportError> {
        let state = self.index.store().worker_state()?;
        let (found, _) = ownership::read(&self.client, &state).await.inspect_err(|_| self.client.reset())?;
        if matches!(found, Ownership::Unmarked | Ownership::Empty) {
            self.index.flush().await?;
            self.request_refill()?;
            ownership::set_adopted(&self.client, &state).await?;
            self.relay.worker.notify_one();
        }
        self.client.reset();
        // Clients must not change the index before the worker has a snapshot of it that matches Kiwi.
        let deadline = Instant::now() + TAKE_OVER_WAIT;
        while !self.control.is_taking_over.load(Ordering::Acquire)
            && self.index.store().worker_state()?.awaits_refill()
        {
            if Instant::now() >= deadline {
                return Err(ImportError::Unreachable("it has not been taken over yet".to_owned()));
            }
            tokio::time::sleep(TAKE_OVER_CHECK).await;
        }
        Ok(())
    }

    fn live(&self) -> Option<&dyn LiveSource> {
        Some(self)
    }
}

impl KiwiImport {
    pub(super) fn new(
        config: &Storage,
        directory: &Path,
        index: Arc<EmbeddedAdapter>,
        control: Arc<Control>,
    ) -> Self {
        let is_new =
            index.store().worker_state().is_ok_and(|state| state.sequence == 0 && !state.extra.is_detached);
        let claim = if is_new { Claim::Unknown } else { Claim::Unchecked };
        let relay = Arc::new(Relay::new(Client::unwatched(config), config.settle_time, claim));
        Self {
            client: Arc::new(Client::unwatched(config)),
            index,
            directory: directory.into(),
            connections: config.connections,
            control,
            relay,
        }
    }

    /// Fails unless Kiwi has data that belongs to no node.
    async fn check_unowned(&self) -> Result<(), ImportError> {
        self.client.reset();
        compatibility::refuse_raft_mode(&self.client).await?;
        let state = self.index.store().worker_state()?;
        if state.owner == 0 {
            return Err(ImportError::Unreachable("it has not been inspected yet".to_owned()));
        }
        let address = self.client.address();
        match ownership::read(&self.client, &state).await?.0 {
            Ownership::Unmarked | Ownership::Adopted => {}
            Ownership::Empty => {
                return Err(ImportError::NothingToImport(format!(
                    "{address} is empty: there is nothing to adopt"
                )));
            }
            Ownership::Ours | Ownership::HalfAdopted => {
                return Err(ImportError::NothingToImport(format!(
                    "{address} already belongs to this node: there is nothing to adopt"
                )));
            }
            Ownership::Behind(reason) | Ownership::Ahead(reason) | Ownership::Foreign(reason) => {
                return Err(ImportError::NothingToImport(reason));
            }
        }
        Ok(())
    }

    fn request_refill(&self) -> Result<(), StorageError> {
        self.control.is_taking_over.store(false, Ordering::Release);
        let store = self.index.store();
        let state = store.worker_state()?;
        store.set_worker_state(&WorkerState { refill: Some(Refill::default()), lost: false, ..state })?;
        self.relay.worker.notify_one();
        Ok(())
    }
}
