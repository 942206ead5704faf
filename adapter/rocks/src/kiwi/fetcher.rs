//! Fetches values from Kiwi, batching the misses of concurrent readers into shared requests.

use std::collections::{HashMap, HashSet};
use std::sync::Arc;

use adapter_api::RESERVED;
use adapter_api::error::StorageError;
use bytes::Bytes;
use redis_protocol::resp2::types::BytesFrame;
use tokio::runtime::Handle;
use tokio::sync::{Semaphore, mpsc, oneshot, watch};
use tokio::task::JoinSet;

use super::client::{Client, Request, RequestError, SAFE_ARGS, SAFE_BYTES, bulk};
use super::connection_state::ConnectionState;
use super::list_locks::ListLocks;
use super::value_cache::ValueCache;
use super::write_behind::resolve_pending_op;
use crate::embedded::db::schema::CHUNK;
use crate::embedded::offload::placement::{ListOp, Placement};
use crate::embedded::offload::remote::{ContentId, Part, RemoteValue, ValueId};
use crate::embedded::offload::value_ref::ValuePointer;
use crate::embedded::{EmbeddedAdapter, blocking};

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

/// A remote value and its bytes, or `None` if Kiwi has no value that matches the pointer.
pub(super) type Found = (RemoteValue, Option<Bytes>);

/// Why values could not be fetched.
#[derive(Clone, Debug, thiserror::Error)]
pub(super) enum FetchError {
    /// There is no connection to Kiwi.
    #[error("the storage is not connected: {0}")]
    NotConnected(String),
    /// The request failed.
    #[error("the storage does not answer: {0}")]
    Request(#[from] RequestError),
    /// The index failed.
    #[error(transparent)]
    Store(#[from] StorageError),
}

struct FetchRequest {
    needs: Vec<RemoteValue>,
    answer: oneshot::Sender<Result<Vec<Found>, FetchError>>,
}

/// Fetches values. Cheap to clone.
#[derive(Clone)]
pub(super) struct Fetcher {
    requests: mpsc::UnboundedSender<FetchRequest>,
    fetch_loop: Arc<FetchLoop>,
}

struct FetchLoop {
    client: Arc<Client>,
    index: Arc<EmbeddedAdapter>,
    connection: watch::Receiver<ConnectionState>,
    cache: Arc<ValueCache>,
    lists: Arc<ListLocks>,
    /// Rounds are padded to [`KIWI_BATCH`] requests.
    hurry: bool,
}

impl Fetcher {
    pub(super) fn new(
        client: Arc<Client>,
        index: Arc<EmbeddedAdapter>,
        connection: watch::Receiver<ConnectionState>,
        cache: Arc<ValueCache>,
        lists: Arc<ListLocks>,
        hurry: bool,
    ) -> Self {
        let (requests, incoming) = mpsc::unbounded_channel();
        let fetch_loop = Arc::new(FetchLoop { client, index, connection, cache, lists, hurry });
        Handle::current().spawn(Arc::clone(&fetch_loop).run(incoming));
        Self { requests, fetch_loop }
    }

    /// Fetches values as of some moment during the call. A value that does not match its pointer counts as not
    /// found.
    pub(super) async fn fetch(&self, needs: Vec<RemoteValue>) -> Result<Vec<Found>, FetchError> {
        self.fetch_loop.check_connection()?;
        let (answer, answered) = oneshot::channel();
        let gone = || FetchError::NotConnected("the node is stopping".to_owned());
        self.requests.send(FetchRequest { needs, answer }).map_err(|_| gone())?;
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
            let store = self.fetch_loop.index.store();
            let remote = blocking(|| store.remote_values_in(&content, after.as_deref()))?;
            let Some(last) = remote.last() else { return Ok(missing) };
            after = Some(last.at.clone());
            missing =
                missing.or(self.restore(remote.into_iter().map(|remote| remote.need).collect()).await?);
        }
    }

    /// Brings values back into the store. Returns one that was not found, if any.
    pub(super) async fn restore(&self, needs: Vec<RemoteValue>) -> Result<Option<RemoteValue>, FetchError> {
        let (mut values, mut missing) = (Vec::new(), None);
        for (need, value) in self.fetch_uncached(needs).await? {
            match value {
                Some(value) => values.push((need, value)),
                None => missing = missing.or(Some(need)),
            }
        }
        let store = self.fetch_loop.index.store();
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

/// A request, and how its reply splits into values.
struct Query {
    request: Request,
    layout: ReplyLayout,
}

enum ReplyLayout {
    /// An array with one element per value.
    Each(Vec<RemoteValue>),
    /// One string, with the offset of each value in it.
    Slices(Vec<(usize, RemoteValue)>),
}

impl FetchLoop {
    fn check_connection(&self) -> Result<(), FetchError> {
        match self.connection.borrow().trouble() {
            None => Ok(()),
            Some(reason) => Err(FetchError::NotConnected(reason.to_owned())),
        }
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
                fetch_loop.run_round(requests).await;
                drop(permit);
            });
        }
    }

    async fn run_round(self: Arc<Self>, requests: Vec<FetchRequest>) {
        // Readers of a hot key miss the same values, so deduplicate before sorting.
        let different: HashSet<&RemoteValue> = requests.iter().flat_map(|request| &request.needs).collect();
        let mut all: Vec<RemoteValue> = different.into_iter().cloned().collect();
        all.sort_by_cached_key(|(id, _)| sort_key(id));
        match self.fetch_round(all).await {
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
    ) -> Result<HashMap<ValueId, (ValuePointer, Bytes)>, FetchError> {
        let elements = needs.iter().filter(|(id, _)| matches!(id.part, Part::Element(..)));
        let mut lists: Vec<&[u8]> = elements.map(|(id, _)| &id.key[..]).collect();
        lists.dedup();
        let _locks = self.lists.read(&lists).await;
        let placements = self.placements(&lists).await?;
        let queries = queries(needs, &placements, self.client.safe_reply());
        let fillers = if self.hurry { KIWI_BATCH.saturating_sub(queries.len()) } else { 0 };
        let mut in_flight = JoinSet::new();
        for query in queries {
            let fetch_loop = Arc::clone(self);
            in_flight.spawn(async move {
                let reply = fetch_loop.client.call(query.request).await?;
                Ok::<_, RequestError>(split_reply(query.layout, reply))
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
                let settled = match client.call(Request::new(&[b"LLEN", &key])).await? {
                    BytesFrame::Integer(len @ 0..) => resolve_pending_op(placement, len.unsigned_abs()),
                    _ => None,
                };
                Ok::<_, RequestError>(settled.map(|placement| (key, placement)))
            });
        }
        for settled in asking.join_all().await {
            placements.extend(settled?);
        }
        Ok(placements)
    }
}

/// The requests for values sorted by [`sort_key`], within the size limits for both requests and replies.
fn queries(
    needs: Vec<RemoteValue>,
    placements: &HashMap<Vec<u8>, Placement>,
    max_reply: usize,
) -> Vec<Query> {
    let mut queries: Vec<Query> = Vec::new();
    let mut group: Vec<(u64, RemoteValue)> = Vec::new();
    let mut close = |group: &mut Vec<(u64, RemoteValue)>| {
        if !group.is_empty() {
            queries.extend(query(std::mem::take(group)));
        }
    };
    let (mut bytes, mut name_bytes) = (0, 0);
    for need in needs {
        let index = match &need.0.part {
            Part::String | Part::Field(..) => 0,
            Part::Piece(_, number) => *number,
            Part::Element(version, place) => {
                let placement =
                    placements.get(&need.0.key[..]).filter(|placement| placement.version == *version);
                // Not flushed yet, or no longer there: counts as not found.
                let Some(placement) = placement.filter(|placement| *place >= placement.head) else {
                    continue;
                };
                place - placement.head
            }
        };
        let name_len = match &need.0.part {
            Part::String => need.0.key.len(),
            Part::Field(_, field) => field.len(),
            Part::Piece(..) | Part::Element(..) => 0,
        };
        let fits = group.last().is_none_or(|(last, (before, _))| {
            let same = before.key == need.0.key;
            bytes + need.1.len as usize <= max_reply
                && name_bytes + name_len <= SAFE_BYTES
                && group.len() < SAFE_ARGS
                && match (&before.part, &need.0.part) {
                    (Part::String, Part::String) => true,
                    (Part::Field(..), Part::Field(..)) => same,
                    (Part::Piece(..), Part::Piece(..)) | (Part::Element(..), Part::Element(..)) => {
                        same && *last + 1 == index
                    }
                    _ => false,
                }
        });
        if !fits {
            close(&mut group);
            (bytes, name_bytes) = (0, 0);
        }
        bytes += need.1.len as usize;
        name_bytes += name_len;
        group.push((index, need));
    }
    close(&mut group);
    queries
}

/// Builds the single request that fetches a group of values.
fn query(group: Vec<(u64, RemoteValue)>) -> Option<Query> {
    let (first, (id, _)) = group.first()?;
    let (last, (_, last_stub)) = group.last()?;
    let key = id.key.clone();
    let number = |number: u64| number.to_string().into_bytes();
    match &id.part {
        Part::String => {
            let mut request = Request::new(&[b"MGET"]);
            group.iter().for_each(|(_, (id, _))| request.push(&id.key));
            Some(Query { request, layout: ReplyLayout::Each(needs(group)) })
        }
        Part::Field(..) => {
            let mut request = Request::new(&[b"HMGET", &key]);
            for (_, (id, _)) in &group {
                if let Part::Field(_, field) = &id.part {
                    request.push(field);
                }
            }
            Some(Query { request, layout: ReplyLayout::Each(needs(group)) })
        }
        Part::Element(..) => {
            let request = Request::new(&[b"LRANGE", &key, &number(*first), &number(*last)]);
            Some(Query { request, layout: ReplyLayout::Each(needs(group)) })
        }
        Part::Piece(..) => {
            let (start, end) = (first * CHUNK, last * CHUNK + last_stub.len);
            let request = Request::new(&[b"GETRANGE", &key, &number(start), &number(end.saturating_sub(1))]);
            let slices = group.into_iter().map(|(number, need)| ((number * CHUNK - start) as usize, need));
            Some(Query { request, layout: ReplyLayout::Slices(slices.collect()) })
        }
    }
}

fn needs(group: Vec<(u64, RemoteValue)>) -> Vec<RemoteValue> {
    group.into_iter().map(|(_, need)| need).collect()
}

/// Splits a reply into values. Missing and malformed ones are left out.
fn split_reply(layout: ReplyLayout, reply: BytesFrame) -> Vec<(RemoteValue, Bytes)> {
    match (layout, reply) {
        (ReplyLayout::Each(needs), BytesFrame::Array(values)) => {
            needs.into_iter().zip(values).filter_map(|(need, value)| Some((need, bulk(value)?))).collect()
        }
        (ReplyLayout::Slices(slices), reply) => {
            let Some(whole) = bulk(reply) else { return Vec::new() };
            let slice = |(start, need): (usize, RemoteValue)| {
                let end = start + need.1.len as usize;
                (end <= whole.len()).then(|| (need, whole.slice(start..end)))
            };
            slices.into_iter().filter_map(slice).collect()
        }
        _ => Vec::new(),
    }
}

/// Sorts values that can share a request next to each other.
type SortKey = (u8, Bytes, u64, u64, Bytes);

fn sort_key(id: &ValueId) -> SortKey {
    let key = id.key.clone();
    match &id.part {
        Part::String => (0, key, 0, 0, Bytes::new()),
        Part::Field(version, field) => (1, key, *version, 0, field.clone()),
        Part::Piece(version, number) => (2, key, *version, *number, Bytes::new()),
        Part::Element(version, place) => (3, key, *version, *place, Bytes::new()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::embedded::tests::around;

    #[test]
    fn a_fetch_is_split_beyond_the_count_reply_and_request_limits() {
        let ids: [fn(Bytes) -> ValueId; 2] = [
            |key| ValueId { key, part: Part::String },
            |field| ValueId { key: "k".into(), part: Part::Field(1, field) },
        ];
        for id in ids {
            // Takes the lengths of each name and value.
            let requests = |lengths: &[(usize, u64)]| {
                let needs = lengths
                    .iter()
                    .map(|&(name, len)| (id(vec![0; name].into()), ValuePointer { len, hash: 0 }));
                queries(needs.collect(), &HashMap::new(), 10_000).len()
            };
            assert_eq!(around(SAFE_ARGS).map(|count| requests(&vec![(1, 1); count])), [1, 1, 2]);
            assert_eq!(around(10_000).map(|bytes: u64| requests(&[(1, bytes - 1), (1, 1)])), [1, 1, 2]);
            assert_eq!(around(SAFE_BYTES).map(|bytes| requests(&[(bytes - 1, 1), (1, 1)])), [1, 1, 2]);
            assert_eq!(requests(&[(SAFE_BYTES + 1, 1), (1, 1), (1, 1)]), 2);
        }
    }
}
