//! Clients that wait for an element of a list or a sorted set: `BLPOP` and its kin.
//!
//! They wait at the node that they are connected to ([`waiters`]). The leader has the queue of all nodes' waiting
//! clients, in the order in which they came ([`queue`]); it hears of every key that changes, and when one has something,
//! it says whose turn it is ([`handover`]). The node of that client then makes its call, as a command like any other,
//! if the client is still there. Where writer and waiter are connected to the leader, both calls are one entry
//! ([`together`]). So an element is only ever taken by a command that is in the log, for somebody who
//! waits; the queue itself is a hint, and may be lost with the leader: each node tells the next leader who waits
//! ([`register`]).
//!
//! `XREAD` takes nothing, and needs no turn: who waits to read looks again when a key has changed at its own node
//! ([`readers`]).
//!
//! Nobody polls. A client that waits costs its connection's task, an entry here, one at the leader, and one in the
//! runtime's wheel of timers if it has a timeout.
//!
//! | what happens | what becomes of it |
//! |---|---|
//! | the client goes before its turn | nothing is taken for it |
//! | it goes while its call is being committed | what was taken is put back where it was ([`put_back`]) |
//! | its node shuts down then | it receives the reply first ([`wind_down`]) |
//! | its node loses the majority then | it is told that the outcome is unknown; if the call is applied later, the element is put back |
//! | its node dies then | the outcome is unknown to the client, as that of any write |
//! | its node hangs, or cannot be reached | the others get what comes; it is asked again later |
//! | the leader dies | all keep waiting, in the same order; at different nodes, who came within a few milliseconds of each other may change places |

mod barrier;
mod handover;
mod message;
mod put_back;
mod queue;
mod readers;
mod register;
mod stock;
mod together;
mod turns;
mod waiters;
mod wind_down;

use std::sync::atomic::AtomicU64;
use std::sync::atomic::Ordering::{Relaxed, Release};
use std::sync::{Arc, Mutex};

use adapter::Reply;
use adapter::command::blocking::Wait;
use bytes::Bytes;
use raft::Handle;
use raft::boxed::Boxed;
use raft::types::NodeId;
use tokio::sync::{Notify, watch};
use tokio_util::task::{AbortOnDropHandle, TaskTracker};

use crate::clients::Client;
pub(crate) use barrier::{Awaited, KeyHash, key_hash};
use message::Question;
pub(crate) use put_back::Pop;
use queue::Queue;
use readers::Readers;
pub(crate) use waiters::Waiting;
use waiters::{Waiter, Waiters};
use wind_down::WindDown;

/// The clients that wait at this node, and, where it leads, the queue of all that wait.
pub(crate) struct Blocked {
    handle: Handle,
    /// Tells this process from the one that was here before.
    process: u64,
    last_id: AtomicU64,
    last_news: AtomicU64,
    waiters: Waiters,
    /// Held while this node's own queue is told who waits here.
    informing: Mutex<()>,
    /// Some have come or gone.
    news: Notify,
    queue: Arc<Queue>,
    readers: Arc<Readers>,
    /// How many clients had to be reported to another node's queue, and how many of them it has acknowledged.
    arrivals: AtomicU64,
    reported: watch::Sender<u64>,
    /// Turns and put-backs.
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

    /// Has clients wait and be served, until the answer is dropped.
    pub(crate) fn start(self: &Arc<Self>) -> [AbortOnDropHandle<()>; 2] {
        let spawn = |task| AbortOnDropHandle::new(tokio::spawn(task));
        let (registering, serving) = (Arc::clone(self), Arc::clone(self));
        let registering: Boxed<'static, ()> = Box::pin(registering.register_all());
        [spawn(registering), spawn(Box::pin(serving.serve_all()))]
    }

    /// Has a client wait, until the answer is dropped.
    pub(crate) fn wait(self: &Arc<Self>, client: &Arc<Client>, database: u8, wait: Wait) -> Waiting {
        let id = self.last_id.fetch_add(1, Relaxed) + 1;
        let waiter = self.waiters.add(Waiter::new(id, Arc::clone(client), database, wait));
        if !waiter.wait.takes() {
            self.readers.add(&waiter);
        } else if !self.inform_queue(false) {
            self.arrivals.fetch_add(1, Release);
            self.news.notify_one();
        }
        Waiting::new(Arc::clone(self), waiter)
    }

    /// The client that a turn is for, unless it has gone or this node is about to.
    fn eligible(&self, id: u64) -> Option<Arc<Waiter>> {
        self.waiters.get(id).filter(|_| !self.wind_down.has_begun())
    }

    /// How many clients wait at this node.
    pub(crate) fn len(&self) -> usize {
        self.waiters.len()
    }

    /// How many of them wait for a time only.
    pub(crate) fn with_timeout(&self) -> usize {
        self.waiters.count(|wait| wait.timeout.is_some())
    }

    /// For how many keys they wait.
    pub(crate) fn keys(&self) -> usize {
        self.waiters.keys(|_| true)
    }

    /// For how many keys somebody waits who would also be told that the key is gone.
    pub(crate) fn keys_of_groups(&self) -> usize {
        self.waiters.keys(|wait| wait.group.is_some())
    }

    /// `CLIENT UNBLOCK`: answers a client that waits with this. Whether it waited.
    pub(crate) fn unblock(&self, client: u64, reply: &Reply) -> bool {
        self.waiters.of_client(client).is_some_and(|waiter| waiter.unblock(reply.clone()))
    }

    /// The answer to a question of another member; none to one that makes no sense.
    pub(crate) async fn respond(self: Arc<Self>, from: NodeId, question: &[u8]) -> Bytes {
        match message::decode(question) {
            Some(Question::Wait(news)) => message::encode(&self.queue.register(Some(from), news)),
            Some(Question::Turn { process, key, ids }) if process == self.process => {
                // It goes on if the leader does not wait for the answer.
                let taken = tokio::spawn(async move { self.take_turn(&key.into(), &ids).await });
                message::encode(&taken.await.unwrap_or_default())
            }
            Some(Question::Turn { ids, .. }) => message::encode(&vec![message::Turn::Gone; ids.len()]),
            Some(Question::Handover { keys, index }) => {
                message::encode(&self.after_handover_here(&keys, index).await)
            }
            None => Bytes::new(),
        }
    }

    /// Waits for the pops in flight, and until what their clients did not receive is put back.
    pub(crate) async fn finish(&self) {
        self.in_flight.close();
        self.in_flight.wait().await;
    }
}
