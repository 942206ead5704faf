//! The way to the subscribers of the other members.
//!
//! For each member there is one queue, and one request under way that carries all that had come together when it
//! began. So messages arrive in their order, a burst of them costs few requests, and a member that is slow or gone
//! holds up nobody: its answers are waited for only as long as it gives some. What it has not heard in time is lost
//! to its subscribers, and never sent twice.

use std::collections::HashMap;
use std::pin::pin;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use metrics::Counter;
use raft::Handle;
use raft::types::NodeId;
use tokio::sync::{Notify, oneshot};
use tokio::time::{sleep, timeout};
use tokio_util::task::AbortOnDropHandle;

use super::question::{Answer, Call, Question};
use crate::cluster::respondent::{self, Topic};

/// A member that takes longer is not waited for until it answers again.
const SOON: Duration = Duration::from_secs(1);
/// How long a request may be under way, and the bytes for which it has a second more.
const PATIENCE: Duration = Duration::from_secs(5);
const BYTES_A_SECOND: usize = 4 << 20;
/// The pause behind a request that has failed.
const PAUSE: Duration = Duration::from_millis(50);
/// Bytes that wait for a member at most. What comes on top is lost to its subscribers.
const MOST_BYTES: usize = 32 << 20;

/// See the module.
pub(super) struct Others {
    handle: Handle,
    /// Tells this process from the one before.
    process: u64,
    links: Mutex<HashMap<NodeId, Link>>,
    lost: Counter,
}

/// The way to one member. It ends when this is dropped.
struct Link {
    queue: Arc<Queue>,
    _task: AbortOnDropHandle<()>,
}

/// What waits for a member.
struct Queue {
    waiting: Mutex<Waiting>,
    added: Notify,
    lost: Counter,
}

#[derive(Default)]
struct Waiting {
    calls: Vec<Call>,
    /// For each call who waits for its answer.
    askers: Vec<Option<oneshot::Sender<Answer>>>,
    bytes: usize,
    /// The log index that the member applies first.
    after: u64,
    /// The member has not answered soon, the last time.
    is_silent: bool,
}

impl Others {
    pub(super) fn new(handle: Handle) -> Self {
        let lost = metrics::counter!("raft_proxy_pubsub_lost_total");
        Self { handle, process: rand::random(), links: Mutex::default(), lost }
    }

    /// Has all other members do something. Answers what will have the answers of those that can be waited for.
    pub(super) fn ask(&self, call: &Call, after: u64) -> Vec<oneshot::Receiver<Answer>> {
        let members = self.handle.others();
        if members.is_empty() {
            return Vec::new();
        }
        let mut links = self.links.lock().unwrap_or_else(PoisonError::into_inner);
        if links.len() > members.len() {
            links.retain(|member, _| members.contains(member));
        }
        let ask =
            |member| links.entry(member).or_insert_with(|| self.link(member)).queue.add(call.clone(), after);
        members.into_iter().filter_map(ask).collect()
    }

    fn link(&self, member: NodeId) -> Link {
        let queue =
            Arc::new(Queue { waiting: Mutex::default(), added: Notify::new(), lost: self.lost.clone() });
        let carry = carry(Arc::clone(&queue), self.handle.clone(), member, self.process);
        Link { queue, _task: AbortOnDropHandle::new(tokio::spawn(carry)) }
    }
}

impl Queue {
    fn add(&self, call: Call, after: u64) -> Option<oneshot::Receiver<Answer>> {
        let mut waiting = self.lock();
        let size = call.size();
        if !waiting.calls.is_empty() && waiting.bytes + size > MOST_BYTES {
            self.lost.increment(1);
            return None;
        }
        let (asker, answer) = if waiting.is_silent { None } else { Some(oneshot::channel()) }.unzip();
        waiting.bytes += size;
        waiting.after = waiting.after.max(after);
        waiting.calls.push(call);
        waiting.askers.push(asker);
        drop(waiting);
        self.added.notify_one();
        answer
    }

    /// All that has come together, once there is something.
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
        (!waiting.calls.is_empty()).then(|| std::mem::replace(&mut *waiting, next()))
    }

    /// Nobody waits for the member any more, until it answers.
    fn give_up(&self) {
        let mut waiting = self.lock();
        waiting.is_silent = true;
        waiting.askers.fill_with(|| None);
    }

    fn lock(&self) -> MutexGuard<'_, Waiting> {
        self.waiting.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// Carries what waits for a member to it, one request after the other.
async fn carry(queue: Arc<Queue>, handle: Handle, member: NodeId, process: u64) {
    for number in 1.. {
        let Waiting { calls, mut askers, bytes, after, .. } = queue.take().await;
        let count = calls.len();
        // Writing to memory does not fail.
        let question = postcard::to_allocvec(&Question { process, number, calls }).unwrap_or_default();
        let patience = PATIENCE + Duration::from_secs((bytes / BYTES_A_SECOND) as u64);
        let question = match after {
            0 => respondent::question(Topic::PubSub, &question),
            index => respondent::question_after(Topic::PubSubAfter, index, &question),
        };
        let mut asked = pin!(handle.ask(member, question, patience));
        let answer = match timeout(SOON, &mut asked).await {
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
            queue.give_up();
            drop(askers);
            sleep(PAUSE).await;
            continue;
        };
        queue.lock().is_silent = false;
        for (asker, answer) in askers.into_iter().zip(answers) {
            if let Some(asker) = asker {
                // It may be gone.
                let _ = asker.send(answer);
            }
        }
    }
}
