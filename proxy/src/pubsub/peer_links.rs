//! Forwards Pub/Sub messages and queries to the other members, and messages to those of other shards.
//!
//! Each member has one queue and at most one request in flight, which carries everything queued when it started. So
//! messages arrive in order, and a burst needs few requests. Publishers stop waiting for a slow or dead member until it
//! responds again. Delivery is at most once: a failed request is not repeated. Instead, the member is told of the loss
//! until it confirms that, and it disconnects the subscribers that may have missed a message.

use std::collections::HashMap;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

use adapter::shard::ShardId;
use bytes::Bytes;
use metrics::Counter;
use raft::Handle;
use raft::types::NodeId;
use tokio::runtime;
use tokio::sync::{Notify, oneshot};
use tokio::time::{sleep, timeout};
use tokio_util::task::AbortOnDropHandle;

use super::peer_request::{Answer, Call, PeerRequest};
use crate::cluster::respondent::{self, Topic};

/// After this long without a response, publishers stop waiting for a member until it responds again.
const UNRESPONSIVE_AFTER: Duration = Duration::from_secs(1);
/// The base timeout of a request. It grows by one second per `BYTES_A_SECOND` of payload.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(5);
const BYTES_A_SECOND: usize = 4 << 20;
/// The delay after a failed request.
const PAUSE: Duration = Duration::from_millis(50);
/// The size limit of a member's queue. Further messages are dropped, but an empty queue accepts one of any size.
const MAX_QUEUE_BYTES: usize = 32 << 20;

/// A member, and its shard unless that is this node's.
type Peer = (Option<ShardId>, NodeId);
type Links = Mutex<HashMap<Peer, Link>>;

/// The links to all other nodes.
pub(crate) struct PeerLinks {
    handle: Handle,
    runtime: runtime::Handle,
    /// A random id that distinguishes this process from earlier runs of the node.
    process: u64,
    links: Links,
    to_shards: Links,
    lost: Counter,
}

/// The queue and sender task for one member. Dropping it stops the task.
struct Link {
    queue: Arc<Queue>,
    _task: AbortOnDropHandle<()>,
}

/// The calls that wait to be sent to a member.
struct Queue {
    waiting: Mutex<Waiting>,
    added: Notify,
    lost: Counter,
}

#[derive(Default)]
struct Waiting {
    calls: Vec<Call>,
    /// The response channel of each call, if its caller is still waiting.
    askers: Vec<Option<oneshot::Sender<Answer>>>,
    bytes: usize,
    /// The log index that the member applies first.
    after: u64,
    /// Whether the member's last response was late or missing.
    is_silent: bool,
    /// When the newest of the messages in `calls` was queued.
    published: Option<Instant>,
    /// When the newest lost message was published, until the member is told.
    lost: Option<Instant>,
}

impl PeerLinks {
    pub(super) fn new(handle: Handle) -> Self {
        let lost = metrics::counter!("raft_proxy_pubsub_lost_total");
        let (runtime, (links, to_shards)) = (runtime::Handle::current(), Default::default());
        Self { handle, runtime, process: rand::random(), links, to_shards, lost }
    }

    /// Queues a call for every other member. Returns response channels for the responsive ones.
    pub(super) fn ask(&self, call: &Call, after: u64) -> Vec<oneshot::Receiver<Answer>> {
        // A publisher does not wait for a standby site, so its subscribers are not counted.
        let distant = if matches!(call, Call::Publish { .. }) { self.handle.distant() } else { Vec::new() };
        let peers = self.handle.others().into_iter().map(|id| ((None, id), !distant.contains(&id)));
        self.ask_each(&self.links, peers.collect(), call, after)
    }

    /// Queues a message for every member of the other shards. Returns response channels for the responsive ones.
    pub(super) fn tell_shards(&self, channel: &Bytes, message: &Bytes) -> Vec<oneshot::Receiver<Answer>> {
        let Some(record) = self.handle.adapter().ownership().filter(|record| record.is_enabled) else {
            return Vec::new();
        };
        // A restored copy must not reach the subscribers of the original.
        let shards = record.others().filter(|_| self.handle.has_claimed(&record));
        let peers = shards.flat_map(|(id, shard)| {
            shard.members.iter().map(move |member| ((Some(id), member.id), !member.is_standby))
        });
        let call = Call::Publish { channel: channel.clone(), message: message.clone(), sharded: false };
        self.ask_each(&self.to_shards, peers.collect(), &call, 0)
    }

    /// Like [`Self::tell_shards`], for a message that every member finds in the log. Only the entry's leader sends it.
    pub(super) fn relay_logged(&self, channel: &Bytes, message: &Bytes) {
        if self.handle.adapter().ownership().is_some() && self.handle.applies_own_entries() {
            self.tell_shards(channel, message);
        }
    }

    /// Each peer comes with whether the caller waits for it.
    fn ask_each(
        &self,
        links: &Links,
        peers: Vec<(Peer, bool)>,
        call: &Call,
        after: u64,
    ) -> Vec<oneshot::Receiver<Answer>> {
        let mut links = links.lock().unwrap_or_else(PoisonError::into_inner);
        if links.len() > peers.len() {
            links.retain(|peer, _| peers.iter().any(|(known, _)| known == peer));
        }
        let ask = |(peer, is_awaited): (Peer, bool)| {
            let link = links.entry(peer).or_insert_with(|| self.link(peer));
            link.queue.add(call.clone(), after).filter(|_| is_awaited)
        };
        peers.into_iter().filter_map(ask).collect()
    }

    fn link(&self, peer: Peer) -> Link {
        // A storage may deliver its events on a thread of its own.
        let _runtime = self.runtime.enter();
        let queue =
            Arc::new(Queue { waiting: Mutex::default(), added: Notify::new(), lost: self.lost.clone() });
        let carry = carry(Arc::clone(&queue), self.handle.clone(), peer, self.process);
        Link { queue, _task: AbortOnDropHandle::new(raft::spawn(carry)) }
    }
}

impl Queue {
    fn add(&self, call: Call, after: u64) -> Option<oneshot::Receiver<Answer>> {
        let mut waiting = self.lock();
        let (size, published) = (call.size(), matches!(call, Call::Publish { .. }).then(Instant::now));
        if !waiting.calls.is_empty() && waiting.bytes + size > MAX_QUEUE_BYTES {
            self.lost.increment(1);
            waiting.lost = waiting.lost.max(published);
            return None;
        }
        waiting.published = waiting.published.max(published);
        let (asker, answer) = if waiting.is_silent { None } else { Some(oneshot::channel()) }.unzip();
        waiting.bytes += size;
        waiting.after = waiting.after.max(after);
        waiting.calls.push(call);
        waiting.askers.push(asker);
        drop(waiting);
        self.added.notify_one();
        answer
    }

    /// Waits until there is a call or a loss to send, and takes its contents.
    async fn take(&self) -> Waiting {
        loop {
            if let Some(waiting) = self.take_now() {
                return waiting;
            }
            self.added.notified().await;
        }
    }

    fn take_now(&self) -> Option<Waiting> {
        let mut waiting = self.lock();
        let is_silent = waiting.is_silent;
        let next = || Waiting { is_silent, ..Waiting::default() };
        (!waiting.calls.is_empty() || waiting.lost.is_some())
            .then(|| std::mem::replace(&mut *waiting, next()))
    }

    /// Marks the member as unresponsive, and releases the waiting callers.
    fn give_up(&self) {
        let mut waiting = self.lock();
        waiting.is_silent = true;
        waiting.askers.fill_with(|| None);
    }

    /// Gives up after a failed request, whose newest message was published at this time.
    fn lose(&self, published: Option<Instant>) {
        self.give_up();
        let mut waiting = self.lock();
        waiting.lost = waiting.lost.max(published);
    }

    fn lock(&self) -> MutexGuard<'_, Waiting> {
        self.waiting.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// Sends a member's queued calls in batches, one request at a time.
async fn carry(queue: Arc<Queue>, handle: Handle, (shard, member): Peer, process: u64) {
    let own_id = handle.status().id;
    for number in 1..u64::MAX {
        let Waiting { calls, mut askers, bytes, after, published, lost, .. } = queue.take().await;
        let count = calls.len();
        // Writing to memory does not fail.
        let request = (PeerRequest { process, number, calls }, lost.map(|lost| lost.elapsed()));
        let question = postcard::to_vec(&request).unwrap_or_default();
        let patience = REQUEST_TIMEOUT + Duration::from_secs((bytes / BYTES_A_SECOND) as u64);
        let mut asked = match (shard, after) {
            (None, 0) => handle.ask(member, respondent::question(Topic::PubSub, &question), patience),
            (None, index) => {
                handle.ask(member, respondent::question_after(Topic::PubSubAfter, index, &question), patience)
            }
            (Some(shard), _) => {
                // Node ids are unique only within a shard.
                let sender = handle.adapter().ownership().map_or(0, |record| record.id) ^ own_id;
                let question = respondent::question_after(Topic::ShardPubSub, sender, &question);
                handle.ask_shard(shard, member, question, patience)
            }
        };
        let answer = match timeout(UNRESPONSIVE_AFTER, &mut asked).await {
            Ok(answer) => answer,
            Err(_) => {
                queue.give_up();
                askers.clear();
                asked.await
            }
        };
        let answers = answer.ok().and_then(|answer| postcard::from_bytes::<Vec<Answer>>(&answer).ok());
        let Some(answers) = answers.filter(|answers| answers.len() == count) else {
            tracing::debug!(member, count, "a member did not answer a Pub/Sub request");
            queue.lost.increment(count as u64);
            queue.lose(lost.max(published));
            drop(askers);
            sleep(PAUSE).await;
            continue;
        };
        queue.lock().is_silent = false;
        for (asker, answer) in askers.into_iter().zip(answers) {
            if let Some(asker) = asker {
                // The caller may have disconnected.
                let _ = asker.send(answer);
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn full_queue_drops_messages_but_an_empty_one_accepts_any_size() {
        let call = |size: usize| Call::Publish {
            channel: "".into(),
            message: vec![0; size - size_of::<Call>()].into(),
            sharded: false,
        };
        for n in MAX_QUEUE_BYTES - 1..=MAX_QUEUE_BYTES + 1 {
            let queue = Queue { waiting: Mutex::default(), added: Notify::new(), lost: Counter::noop() };
            assert!(queue.add(call(n - 1000), 0).is_some());
            assert_eq!(queue.add(call(1000), 0).is_some(), n <= MAX_QUEUE_BYTES, "{n}");
            let taken = queue.take_now().unwrap();
            assert_eq!(
                (taken.calls.len(), taken.lost.is_some()),
                if n <= MAX_QUEUE_BYTES { (2, false) } else { (1, true) }
            );
            assert!(queue.add(call(n), 0).is_some());
        }
    }
}
