//! Clients blocked on a list, sorted set or stream: `BLPOP` and related commands.
//!
//! A client blocks on the node that it is connected to ([`waiters`]). The leader keeps a FIFO queue of the blocked
//! clients of all nodes ([`queue`]). When a key gains elements, the leader gives the next clients a *turn*: permission
//! to pop ([`handover`]). If such a client is still connected, its node proposes the pop as an ordinary write. When
//! both the writer and the blocked client are connected to the leader, the push and the pop share a log entry
//! ([`attached_pops`]). Only logged commands remove elements, so the queue is just a hint and may be lost with the leader:
//! each node registers its blocked clients with the next leader ([`register`]).
//!
//! `XREAD` consumes nothing and needs no turn. The client repeats its read when a key changes on its own node
//! ([`readers`]).
//!
//! There is no polling. A blocked client costs its connection's task, one entry here, one on the leader, and a timer if
//! it has a timeout.
//!
//! | Event | Result |
//! |---|---|
//! | the client disconnects before its turn | nothing is popped |
//! | it disconnects while its pop is in flight | the element is restored ([`put_back`]) |
//! | its node shuts down during the pop | it receives the reply first ([`wind_down`]) |
//! | its node loses quorum during the pop | it receives "outcome unknown"; if the pop is applied later, the element is restored |
//! | its node crashes during the pop | the outcome is unknown to the client, as for any write |
//! | its node hangs or is unreachable | other clients get the elements; the node is retried later |
//! | the leader crashes | clients stay blocked in order; those that blocked on different nodes within a few milliseconds may swap places |

mod attached_pops;
mod available;
mod barrier;
mod handover;
mod message;
mod put_back;
mod queue;
mod readers;
mod register;
mod turns;
mod waiters;
mod wind_down;

use std::sync::atomic::AtomicU64;
use std::sync::atomic::Ordering::{Relaxed, Release};
use std::sync::{Arc, Mutex};

use adapter::Reply;
use adapter::command::blocking::Wait;
pub(crate) use barrier::{BlockedKeys, KeyHash, encode_hashes, key_hash};
use bytes::Bytes;
use message::PeerRequest;
pub(crate) use put_back::Pop;
use queue::Queue;
use raft::Handle;
use raft::boxed::Boxed;
use raft::types::NodeId;
use readers::Readers;
use tokio::sync::{Notify, watch};
use tokio_util::task::{AbortOnDropHandle, TaskTracker};
pub(crate) use waiters::Waiting;
use waiters::{Waiter, Waiters};
use wind_down::WindDown;

use crate::shared::account::Account;

/// This node's blocked clients and, on the leader, the cluster-wide queue.
pub(crate) struct Blocked {
    handle: Handle,
    /// A random id that distinguishes this process from earlier runs of the node.
    process: u64,
    last_id: AtomicU64,
    last_news: AtomicU64,
    waiters: Waiters,
    /// Held while local clients are registered with this node's own queue.
    informing: Mutex<()>,
    /// Notified when a client blocks or unblocks.
    news: Notify,
    queue: Arc<Queue>,
    readers: Arc<Readers>,
    /// Counts clients that must be registered with a remote leader. `reported` is the count that it has acknowledged.
    arrivals: AtomicU64,
    reported: watch::Sender<u64>,
    /// Pops in flight, and writes that restore undelivered elements.
    in_flight: TaskTracker,
    pub(crate) wind_down: WindDown,
}

impl Blocked {
    pub(crate) fn new(handle: Handle) -> Arc<Self> {
        let blocked = Arc::new(Self {
            handle,
            process: rand::random(),
            last_id: AtomicU64::new(0),
            last_news: AtomicU64::new(0),
            waiters: Waiters::default(),
            informing: Mutex::default(),
            news: Notify::new(),
            queue: Arc::default(),
            readers: Arc::default(),
            arrivals: AtomicU64::new(0),
            reported: watch::Sender::default(),
            in_flight: TaskTracker::new(),
            wind_down: WindDown::default(),
        });
        let listeners = blocked.handle.adapter().listeners();
        listeners.add(Arc::<Queue>::clone(&blocked.queue));
        listeners.add(Arc::<Readers>::clone(&blocked.readers));
        blocked
    }

    /// Spawns the tasks that register and serve blocked clients. Dropping the handles stops them.
    pub(crate) fn start(self: &Arc<Self>) -> [AbortOnDropHandle<()>; 2] {
        let spawn = |task| AbortOnDropHandle::new(raft::spawn(task));
        let (registering, serving) = (Arc::clone(self), Arc::clone(self));
        let registering: Boxed<'static, ()> = Box::pin(registering.register_all());
        [spawn(registering), spawn(Box::pin(serving.serve_all()))]
    }

    /// Blocks a client until the returned guard is dropped.
    pub(crate) fn wait(self: &Arc<Self>, account: &Arc<Account>, database: u8, wait: Wait) -> Waiting {
        let id = self.last_id.fetch_add(1, Relaxed) + 1;
        let waiter = self.waiters.add(Waiter::new(id, Arc::clone(account), database, wait));
        if !waiter.wait.takes() {
            self.readers.add(&waiter);
        } else if !self.inform_queue(false) {
            self.arrivals.fetch_add(1, Release);
            self.news.notify_one();
        }
        Waiting::new(Arc::clone(self), waiter)
    }

    /// The blocked client with this id, unless it has left or this node is shutting down.
    fn eligible(&self, id: u64) -> Option<Arc<Waiter>> {
        self.waiters.get(id).filter(|_| !self.wind_down.has_begun())
    }

    /// The number of clients blocked on this node. On the leader, a later push finds each of them in the queue.
    pub(crate) fn len(&self) -> usize {
        let count = self.waiters.len();
        self.inform_queue(false);
        count
    }

    /// The number of blocked clients that have a timeout.
    pub(crate) fn with_timeout(&self) -> usize {
        self.waiters.count(|wait| wait.timeout.is_some())
    }

    /// The number of distinct keys that clients are blocked on.
    pub(crate) fn keys(&self) -> usize {
        self.waiters.keys(|_| true)
    }

    /// The number of keys with blocked `XREADGROUP` clients, which also unblock when the key is deleted.
    pub(crate) fn keys_of_groups(&self) -> usize {
        self.waiters.keys(|wait| wait.group.is_some())
    }

    /// `CLIENT UNBLOCK`: unblocks a client with `reply`. Returns whether it was blocked.
    pub(crate) fn unblock(&self, client: u64, reply: &Reply) -> bool {
        self.waiters.of_client(client).is_some_and(|waiter| waiter.unblock(reply.clone()))
    }

    /// Handles a request from another member. A malformed request gets an empty response.
    pub(crate) async fn respond(self: Arc<Self>, from: NodeId, question: &[u8]) -> Bytes {
        match message::decode(question) {
            Some(PeerRequest::Wait(news)) => message::encode(&self.queue.register(Some(from), news)),
            Some(PeerRequest::Turn { process, key, ids }) if process == self.process => {
                // Spawned so that the pops finish even if the leader cancels the request.
                let taken = raft::spawn(async move { self.take_turn(&key.into(), &ids).await });
                message::encode(&taken.await.unwrap_or_default())
            }
            Some(PeerRequest::Turn { ids, .. }) => message::encode(&vec![message::Turn::Gone; ids.len()]),
            Some(PeerRequest::Handover { keys, index }) => {
                message::encode(&self.after_handover_here(&keys, index).await)
            }
            None => Bytes::new(),
        }
    }

    /// Waits until the pops in flight have finished and undelivered elements are restored.
    pub(crate) async fn finish(&self) {
        self.in_flight.close();
        self.in_flight.wait().await;
    }
}
