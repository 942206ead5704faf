//! Fetches values from Kiwi, batching the misses of concurrent readers into shared requests.

#[cfg(test)]
pub(super) mod mock;

use std::collections::{HashMap, HashSet};
use std::sync::Arc;
use std::time::Duration;

use adapter_api::error::StorageError;
use adapter_api::{RESERVED, blocking};
use bytes::Bytes;
use parking_lot::Mutex;
use tokio::runtime::{Handle, RuntimeFlavor};
use tokio::sync::{Semaphore, SemaphorePermit, mpsc, oneshot, watch};
use tokio::task::JoinSet;

use super::client::{Client, Request, RequestError};
use super::connection_state::ConnectionState;
use super::list_locks::ListLocks;
use super::queries::{queries, sort_key, split_reply};
use super::read_ahead::named::in_series;
use super::value_cache::ValueCache;
use super::write_behind::resolve_pending_op;
use crate::embedded::EmbeddedAdapter;
use crate::embedded::db::store::Store;
use crate::embedded::offload::placement::{ListOp, Placement};
use crate::embedded::offload::remote::{ContentId, Part, RemoteValue, ValueId};
use crate::embedded::offload::value_ref::ValuePointer;
use crate::planner::{KeySeries, Window};

/// Kiwi waits 10 ms to batch requests, unless it has this many: then it starts at once.
const KIWI_BATCH: usize = 100;
/// Fetch rounds in flight at once, so that a reader rarely waits for others. With `storage.hurry` there is one at a
/// time, and readers that arrive meanwhile share the next.
const ROUNDS: usize = 128;
/// The maximum number of fetch requests in one round.
const MAX_TAKEN: usize = 4096;
/// Keys whose values are restored to the index concurrently.
const KEYS_AT_ONCE: usize = 64;
/// Values restored to the index per batch. A batch blocks readers and the writer.
const RESTORES_PER_BATCH: usize = 1024;
/// Reads and dry runs that may be suspended at once, each on a thread of its own.
const MAX_WAITING: usize = 16;
/// How often a wait checks whether Kiwi has hung.
const HANG_CHECK: Duration = Duration::from_millis(250);
/// How long a fetch waits for the first connection after a start.
const FIRST_CONNECTION: Duration = Duration::from_secs(2);

/// A remote value and its bytes, or `None` if Kiwi has no value that matches the pointer.
pub(super) type Found = (RemoteValue, Option<Bytes>);

/// Why values could not be fetched.
#[derive(Clone, Debug, thiserror::Error)]
pub(crate) enum FetchError {
    /// There is no connection to Kiwi.
    #[error("the storage is not connected: {0}")]
    NotConnected(String),
    /// The request failed.
    #[error("the storage does not answer: {0}")]
    Request(#[from] RequestError),
    /// The values do not fit into the reader's [reservation](adapter_api::read_memory).
    #[error("no memory is free for the values")]
    NoMemory,
    /// The index failed.
    #[error(transparent)]
    Store(#[from] StorageError),
}

impl From<FetchError> for StorageError {
    fn from(error: FetchError) -> Self {
        match error {
            FetchError::Store(error) => error,
            other => Self::Away(other.to_string()),
        }
    }
}

struct FetchRequest {
    needs: Vec<RemoteValue>,
    answer: oneshot::Sender<Result<Vec<Found>, FetchError>>,
}

/// Fetches values. Cheap to clone.
#[derive(Clone)]
pub(crate) struct Fetcher {
    requests: mpsc::UnboundedSender<FetchRequest>,
    /// Whether a client waits for these fetches. Others are not padded, and do not take a round from the clients.
    is_urgent: bool,
    fetch_loop: Arc<FetchLoop>,
}

struct FetchLoop {
    client: Arc<Client>,
    index: Arc<EmbeddedAdapter>,
    connection: watch::Receiver<ConnectionState>,
    cache: Arc<ValueCache>,
    lists: Arc<ListLocks>,
    series: Mutex<KeySeries>,
    /// Rounds are padded to [`KIWI_BATCH`] requests.
    hurry: bool,
    runtime: Handle,
    waiting: Semaphore,
}

impl Fetcher {
    pub(super) fn new(
        client: Arc<Client>,
        index: Arc<EmbeddedAdapter>,
        connection: watch::Receiver<ConnectionState>,
        lists: Arc<ListLocks>,
        config: &conf::Storage,
    ) -> Self {
        let (requests, incoming) = mpsc::unbounded_channel();
        let fetch_loop = Arc::new(FetchLoop {
            client,
            index,
            connection,
            cache: Arc::new(ValueCache::new(config.cache_size)),
            lists,
            series: Mutex::default(),
            hurry: config.hurry,
            runtime: Handle::current(),
            waiting: Semaphore::new(MAX_WAITING),
        });
        Handle::current().spawn(Arc::clone(&fetch_loop).run(incoming));
        Self { requests, is_urgent: true, fetch_loop }
    }

    /// A fetcher for work that can wait for Kiwi's batch timer.
    pub(super) fn unhurried(&self) -> Self {
        Self { is_urgent: false, ..self.clone() }
    }

    /// The current generation of the index.
    pub(super) fn store(&self) -> Arc<Store> {
        self.fetch_loop.index.store()
    }

    pub(super) fn cache(&self) -> &Arc<ValueCache> {
        &self.fetch_loop.cache
    }

    pub(super) fn runtime(&self) -> &Handle {
        &self.fetch_loop.runtime
    }

    /// The values that later commands are likely to need, given the first misses of one.
    pub(super) fn next_in_series(&self, needs: &[RemoteValue]) -> Result<Vec<RemoteValue>, StorageError> {
        let window = Window::client_series(self.cache().capacity());
        in_series(&self.store(), needs, &self.fetch_loop.series, window)
    }

    /// Whether Kiwi is connected and answers.
    pub(super) fn is_usable(&self) -> bool {
        self.fetch_loop.check_connection().is_ok() && self.fetch_loop.client.liveness().hung_for().is_none()
    }

    /// Awaits `work`, or returns `None` once Kiwi is not usable.
    pub(super) async fn unless_hung<T>(&self, work: impl Future<Output = T>) -> Option<T> {
        let mut work = std::pin::pin!(work);
        while self.is_usable() {
            if let Ok(done) = tokio::time::timeout(HANG_CHECK, &mut work).await {
                return Some(done);
            }
        }
        None
    }

    /// Whether fetches continue while the calling thread blocks.
    pub(super) fn can_block(&self) -> bool {
        Handle::try_current().is_ok_and(|runtime| runtime.runtime_flavor() == RuntimeFlavor::MultiThread)
    }

    /// Limits the threads in [`Self::fetch_blocking`]. Applying the log needs no permit.
    pub(super) async fn permit_to_wait(&self) -> Option<SemaphorePermit<'_>> {
        self.fetch_loop.waiting.acquire().await.ok()
    }

    /// As [`Self::fetch_uncached`], but blocks. Returns `None` if Kiwi fails or hangs.
    pub(super) fn fetch_blocking(&self, needs: Vec<RemoteValue>) -> Option<Vec<Found>> {
        let (fetcher, runtime) = (self.clone(), self.runtime());
        // A task is cancelled when the runtime shuts down, whereas a timer on this thread would panic.
        let fetching = runtime.spawn(async move { fetcher.unless_hung(fetcher.fetch_uncached(needs)).await });
        blocking(|| runtime.block_on(fetching)).ok()??.ok()
    }

    /// Fetches values as of some moment during the call. A value that does not match its pointer counts as not
    /// found.
    pub(super) async fn fetch(&self, needs: Vec<RemoteValue>) -> Result<Vec<Found>, FetchError> {
        self.fetch_loop.connected().await?;
        let (answer, answered) = oneshot::channel();
        let gone = || FetchError::NotConnected("the node is stopping".to_owned());
        let request = FetchRequest { needs, answer };
        if self.is_urgent {
            self.requests.send(request).map_err(|_| gone())?;
        } else {
            self.fetch_loop.run_round(vec![request], false).await;
        }
        answered.await.map_err(|_| gone())?
    }

    /// Brings all remote values of these contents back into the store. Returns one that was not found, if any.
    pub(super) async fn fetch_all(
        &self,
        mut contents: Vec<ContentId>,
    ) -> Result<Option<RemoteValue>, FetchError> {
        contents.sort_by_key(|content| content.version);
        contents.dedup();
        let mut missing = None;
        for contents in contents.chunks(KEYS_AT_ONCE) {
            let fetching: JoinSet<_> =
                contents.iter().map(|content| self.clone().fetch_content(content.clone())).collect();
            for absent in fetching.join_all().await {
                missing = missing.or(absent?);
            }
        }
        Ok(missing)
    }

    async fn fetch_content(self, content: ContentId) -> Result<Option<RemoteValue>, FetchError> {
        let (mut after, mut missing) = (None::<Vec<u8>>, None);
        loop {
            let store = self.store();
            let remote = blocking(|| store.remote_values_in(&content, after.as_deref()))?;
            let Some(last) = remote.last() else { return Ok(missing) };
            after = Some(last.at.clone());
            missing =
                missing.or(self.restore(remote.into_iter().map(|remote| remote.need).collect()).await?);
        }
    }

    /// Brings values back into the store. Returns one that was not found, if any.
    pub(crate) async fn restore(&self, needs: Vec<RemoteValue>) -> Result<Option<RemoteValue>, FetchError> {
        let (mut values, mut missing) = (Vec::new(), None);
        for (need, value) in self.fetch_uncached(needs).await? {
            match value {
                Some(value) => values.push((need, value)),
                None => missing = missing.or(Some(need)),
            }
        }
        let store = self.store();
        blocking(|| values.chunks(RESTORES_PER_BATCH).try_for_each(|values| store.restore(values)))?;
        Ok(missing)
    }

    /// As [`Self::fetch`], in any order, and without asking Kiwi for cached values.
    pub(super) async fn fetch_uncached(&self, needs: Vec<RemoteValue>) -> Result<Vec<Found>, FetchError> {
        let (mut found, mut uncached) = (Vec::new(), Vec::new());
        for need in needs {
            match self.fetch_loop.cache.peek(&need.0, need.1) {
                Some(value) => found.push((need, Some(value))),
                None => uncached.push(need),
            }
        }
        if !uncached.is_empty() {
            found.extend(self.fetch(uncached).await?);
        }
        Ok(found)
    }
}

impl FetchLoop {
    fn check_connection(&self) -> Result<(), FetchError> {
        match self.connection.borrow().trouble() {
            None => Ok(()),
            Some(reason) => Err(FetchError::NotConnected(reason.to_owned())),
        }
    }

    /// As [`Self::check_connection`], but a node that has just started gets time to connect.
    async fn connected(&self) -> Result<(), FetchError> {
        let has_tried = |state: &ConnectionState| !matches!(state, ConnectionState::Connecting(_));
        if !has_tried(&self.connection.borrow()) {
            let _ = tokio::time::timeout(FIRST_CONNECTION, self.connection.clone().wait_for(has_tried)).await;
        }
        self.check_connection()
    }

    async fn run(self: Arc<Self>, mut incoming: mpsc::UnboundedReceiver<FetchRequest>) {
        let rounds = Arc::new(Semaphore::new(if self.hurry { 1 } else { ROUNDS }));
        let mut taken = Vec::new();
        loop {
            // The semaphore is never closed.
            let Ok(permit) = Arc::clone(&rounds).acquire_owned().await else { return };
            if incoming.recv_many(&mut taken, MAX_TAKEN).await == 0 {
                return;
            }
            let (fetch_loop, requests) = (Arc::clone(&self), std::mem::take(&mut taken));
            tokio::spawn(async move {
                fetch_loop.run_round(requests, fetch_loop.hurry).await;
                drop(permit);
            });
        }
    }

    async fn run_round(self: &Arc<Self>, requests: Vec<FetchRequest>, is_padded: bool) {
        // Readers of a hot key miss the same values, so deduplicate before sorting.
        let different: HashSet<&RemoteValue> = requests.iter().flat_map(|request| &request.needs).collect();
        let mut all: Vec<RemoteValue> = different.into_iter().cloned().collect();
        all.sort_by_cached_key(|(id, _)| sort_key(id));
        match self.fetch_round(all, is_padded).await {
            Ok(found) => {
                for FetchRequest { needs, answer } in requests {
                    let mine = needs.into_iter().map(|need| {
                        let value = found
                            .get(&need.0)
                            .and_then(|(pointer, value)| (*pointer == need.1).then(|| value.clone()));
                        (need, value)
                    });
                    // The reader may be gone.
                    let _ = answer.send(Ok(mine.collect()));
                }
            }
            Err(error) => {
                for FetchRequest { answer, .. } in requests {
                    let _ = answer.send(Err(error.clone()));
                }
            }
        }
    }

    async fn fetch_round(
        self: &Arc<Self>,
        needs: Vec<RemoteValue>,
        is_padded: bool,
    ) -> Result<HashMap<ValueId, (ValuePointer, Bytes)>, FetchError> {
        tracing::debug!(values = needs.len(), is_padded, "values are fetched from Kiwi");
        let elements = needs.iter().filter(|(id, _)| matches!(id.part, Part::Element(..)));
        let mut lists: Vec<&[u8]> = elements.map(|(id, _)| &id.key[..]).collect();
        lists.dedup();
        let _locks = self.lists.read(&lists).await;
        let placements = self.placements(&lists).await?;
        let queries = queries(needs, &placements, self.client.safe_reply());
        let fillers =
            if is_padded && !queries.is_empty() { KIWI_BATCH.saturating_sub(queries.len()) } else { 0 };
        let mut in_flight = JoinSet::new();
        for query in queries {
            let fetch_loop = Arc::clone(self);
            in_flight.spawn(async move {
                match fetch_loop.client.call(query.request).await {
                    // The key was replaced, so its values count as not found.
                    Err(error) if error.is_wrong_type() => Ok(Vec::new()),
                    reply => reply.map(|reply| split_reply(query.layout, reply)),
                }
            });
        }
        for _ in 0..fillers {
            let fetch_loop = Arc::clone(self);
            // The reply does not matter.
            tokio::spawn(async move { fetch_loop.client.call(Request::new(&[b"EXISTS", RESERVED])).await });
        }
        let mut found = HashMap::new();
        while let Some(answered) = in_flight.join_next().await {
            let answered = answered.map_err(|error| FetchError::NotConnected(error.to_string()))??;
            for ((id, pointer), value) in answered {
                if ValuePointer::of(&value) == pointer {
                    // Copied: a slice would keep the whole reply in memory.
                    self.cache.put(id.clone(), pointer, Bytes::copy_from_slice(&value));
                    found.insert(id, (pointer, value));
                }
            }
        }
        Ok(found)
    }

    /// The placements of these lists, which must be locked. If a pending operation may have moved a head, `LLEN`
    /// resolves it.
    async fn placements(&self, lists: &[&[u8]]) -> Result<HashMap<Vec<u8>, Placement>, FetchError> {
        let store = self.index.store();
        let (mut placements, mut asking) = (HashMap::new(), JoinSet::new());
        for key in lists.iter().map(|key| key.to_vec()) {
            let Some(placement) = store.placement(&key)? else { continue };
            if !matches!(placement.pending_op, Some(ListOp::Trim(1.., _) | ListOp::Push(1.., _))) {
                placements.insert(key, placement);
                continue;
            }
            let client = Arc::clone(&self.client);
            asking.spawn(async move {
                let settled = client.list_len(&key).await?.and_then(|len| resolve_pending_op(placement, len));
                Ok::<_, RequestError>(settled.map(|placement| (key, placement)))
            });
        }
        for settled in asking.join_all().await {
            placements.extend(settled?);
        }
        Ok(placements)
    }
}
