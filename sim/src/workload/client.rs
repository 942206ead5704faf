//! Clients call a node's [`Handle`] as the proxy does, in a task of that node's process.

use std::sync::{Arc, Mutex};
use std::time::Duration;

use adapter::command::resolve;
use adapter::command::shard::slot_of;
use adapter::shard::{Bug, Gate};
use adapter::{CommandBuffer, ReadCall, Reply};
use bytes::Bytes;
use checker::failure::Failure;
use checker::history::{Operation, Outcome};
use raft::{Consistency, Handle, ProposeError};
use rand::rngs::StdRng;
use rand::{RngExt, SeedableRng};
use tokio::sync::mpsc::UnboundedSender;
use tokio::sync::oneshot;
use tokio::time::{sleep, timeout};

use crate::lock;
use crate::node::Request;
use crate::trace::Trace;
use crate::world::MACHINES;

/// The longest pause between two calls of a client, in milliseconds. Each run draws one.
const PAUSES: [u64; 4] = [120, 300, 600, 600];
/// See [`Client::current_key`].
const KEY_LIFE: Duration = Duration::from_secs(2);
/// The pause after a call without a reply.
pub(crate) const RETRY: Duration = Duration::from_millis(20);

/// The nodes, as clients reach them. Faults of the network do not affect clients.
pub(crate) struct Cluster {
    pub(crate) trace: Arc<Trace>,
    /// Whether the machines form two shards.
    pub(crate) has_shards: bool,
    nodes: Mutex<[Option<UnboundedSender<Request>>; MACHINES]>,
}

/// A command, and how it is run. Commands that are joined by `; ` are a transaction, whose reply is an array.
#[derive(Clone, Debug)]
pub(crate) enum Command {
    Write(String),
    /// A read with its consistency level and the highest index that its session has seen.
    Read(String, Consistency, u64),
}

impl Command {
    pub(crate) fn read(words: String) -> Self {
        Self::Read(words, Consistency::Linearizable, 0)
    }

    /// Returns the reply and the log index that the session has observed through it.
    async fn run(self, node: Handle) -> Outcome<(Reply, u64)> {
        match self {
            Self::Write(words) => {
                if Bug::GateOnlyAtProposal.is_planted()
                    && let Err(stop) = check_before_proposal(&node, &words)
                {
                    return Outcome::Ok((stop.into(), 0));
                }
                let mut commands = CommandBuffer::default();
                for command in words.split("; ") {
                    commands.push(&command.split(' ').map(str::as_bytes).collect::<Vec<_>>());
                }
                match node.propose(commands).await {
                    Ok(done) => Outcome::Ok((as_one(done.replies), done.index)),
                    Err(ProposeError::Unknown) => Outcome::Unknown,
                    Err(_) => Outcome::Fail,
                }
            }
            Self::Read(words, level, seen) => {
                if node.read_barrier(level, seen).await.is_err() {
                    return Outcome::Fail;
                }
                let call = |command: &str| {
                    let args = command.split(' ').map(|word| Bytes::copy_from_slice(word.as_bytes()));
                    ReadCall { database: 0, args: args.collect() }
                };
                let calls = words.split("; ").map(call).collect();
                let reads = node.adapter().read_together(calls, node.now_ms()).await;
                if reads.iter().any(|read| read.reply == Reply::error(raft::STORAGE_UNAVAILABLE)) {
                    return Outcome::Fail;
                }
                Outcome::Ok((as_one(reads.into_iter().map(|read| read.reply).collect()), node.seen_upto()))
            }
        }
    }
}

fn as_one(replies: Vec<Reply>) -> Reply {
    <[Reply; 1]>::try_from(replies).map_or_else(Reply::Array, |[only]| only)
}

impl Cluster {
    pub(crate) fn new(trace: Arc<Trace>, has_shards: bool) -> Self {
        Self { trace, has_shards, nodes: Mutex::default() }
    }

    pub(crate) fn connect(&self, slot: usize, requests: UnboundedSender<Request>) {
        lock(&self.nodes)[slot] = Some(requests);
    }

    /// Runs `work` on a node. It is cancelled after `patience`, as when a client disconnects.
    pub(crate) async fn ask<T: Send + 'static, F: Future<Output = T> + Send + 'static>(
        &self,
        slot: usize,
        patience: Duration,
        work: impl FnOnce(Handle) -> F + Send + 'static,
    ) -> Outcome<T> {
        let (mut reply, answer) = oneshot::channel();
        let request: Request = Box::new(|node| {
            Box::pin(async move {
                tokio::select! {
                    biased;
                    result = work(node) => drop(reply.send(result)),
                    () = reply.closed() => {}
                }
            })
        });
        if lock(&self.nodes)[slot].as_ref().is_none_or(|node| node.send(request).is_err()) {
            return Outcome::Fail;
        }
        timeout(patience, answer).await.ok().and_then(Result::ok).map_or(Outcome::Unknown, Outcome::Ok)
    }

    pub(crate) async fn call(
        &self,
        slot: usize,
        patience: Duration,
        command: Command,
    ) -> Outcome<(Reply, u64)> {
        // The second machine belongs to the other shard.
        for slot in [slot, (slot + MACHINES / 2) % MACHINES] {
            let command = command.clone();
            return match self.ask(slot, patience, |node| command.run(node)).await {
                Outcome::Ok(Outcome::Ok((reply, index))) => match refusal(&reply) {
                    Some(error) if error.starts_with("MOVED ") => continue,
                    Some(error) if error.starts_with("TRYAGAIN ") => Outcome::Fail,
                    // An index means nothing to the other shard.
                    _ => Outcome::Ok((reply, if self.has_shards { 0 } else { index })),
                },
                Outcome::Ok(outcome) => outcome,
                Outcome::Fail => Outcome::Fail,
                Outcome::Unknown => Outcome::Unknown,
            };
        }
        Outcome::Fail
    }
}

/// The first error among the replies. The keys of a call share a slot, so a shard refuses all of its writes or none.
fn refusal(reply: &Reply) -> Option<&str> {
    match reply {
        Reply::Error(text) => Some(text),
        Reply::Array(replies) => replies.iter().find_map(refusal),
        _ => None,
    }
}

/// What is left of the gate with the bug that checks writes only before they are proposed.
fn check_before_proposal(node: &Handle, words: &str) -> adapter::error::Outcome<()> {
    let Some(record) = node.adapter().ownership() else { return Ok(()) };
    let args =
        Vec::from_iter(words.split("; ").take(1).flat_map(|first| first.split(' ')).map(str::as_bytes));
    slot_of(resolve(&args)?, &args)?.map_or(Ok(()), |slot| Gate::new(record, 0, false).enter(slot, true))
}

/// Makes one call at a time, and moves to another node now and then, and whenever it gets no reply.
pub(super) struct Client {
    pub(super) cluster: Arc<Cluster>,
    pub(super) number: u32,
    pub(super) random: StdRng,
    /// The highest index that it has seen.
    pub(super) seen: u64,
    slot: usize,
    longest_pause: Duration,
}

impl Client {
    /// The clients of a run share one `seed`.
    pub(super) fn new(cluster: &Arc<Cluster>, seed: u64, number: u32) -> Self {
        let random = StdRng::seed_from_u64(seed ^ (u64::from(number) << 32));
        let longest_pause = Duration::from_millis(PAUSES[seed as usize % PAUSES.len()]);
        Self {
            cluster: Arc::clone(cluster),
            number,
            random,
            seen: 0,
            slot: number as usize % MACHINES,
            longest_pause,
        }
    }

    /// Makes a call. `parse` returns `None` for a reply that the command cannot have, which fails the run.
    pub(super) async fn call<C, R>(
        &mut self,
        (key, call): (String, C),
        command: Command,
        parse: impl FnOnce(&Reply) -> Option<R>,
    ) -> Operation<C, R> {
        let patience = match (&command, self.random.random_range(0..8)) {
            (_, 0) => 6000,
            (Command::Write(_), 1..4) => 2000,
            _ => 300,
        };
        let (trace, node) = (Arc::clone(&self.cluster.trace), self.slot);
        let invoked = trace.stamp();
        let outcome = self.cluster.call(node, Duration::from_millis(patience), command.clone()).await;
        let completed = trace.stamp();
        trace.record((self.number, format!("{outcome:?}")));
        if !matches!(outcome, Outcome::Ok(_)) || self.random.random_ratio(1, 4) {
            self.slot = self.random.random_range(0..MACHINES);
        }
        let outcome = match outcome {
            Outcome::Ok((reply, index)) => {
                self.seen = self.seen.max(index);
                parse(&reply).map(Outcome::Ok).unwrap_or_else(|| {
                    trace.fail(Failure::Broken(format!("{command:?} was answered {reply:?}")));
                    Outcome::Unknown
                })
            }
            Outcome::Fail => {
                sleep(RETRY).await;
                Outcome::Fail
            }
            Outcome::Unknown => Outcome::Unknown,
        };
        Operation { client: self.number, node, key, call, invoked, completed, outcome }
    }

    /// Retries a call until it gets a reply. The recorded operation starts at the first attempt.
    pub(super) async fn insist<C: Clone, R>(
        &mut self,
        call: (String, C),
        command: Command,
        parse: impl Fn(&Reply) -> Option<R>,
    ) -> Operation<C, R> {
        let invoked = self.cluster.trace.stamp();
        loop {
            let operation = self.call(call.clone(), command.clone(), &parse).await;
            if operation.reply().is_some() {
                return Operation { invoked, ..operation };
            }
        }
    }

    /// The current key for `name`. Keys rotate, so that no history is too long to check.
    pub(super) fn current_key(&self, name: &str) -> String {
        format!("{{{name}:{}}}", self.cluster.trace.now().as_millis() / KEY_LIFE.as_millis())
    }

    /// A number that no other client and no other `step` of this one has. Those up to 999 above it are also unused.
    pub(super) fn unique(&self, step: u32) -> i64 {
        (i64::from(self.number) * 1_000_000 + i64::from(step)) * 1000
    }

    /// Usually sleeps between calls. Some calls run back to back, which exposes stale reads.
    pub(super) async fn pause(&mut self) {
        if self.random.random_ratio(3, 4) {
            sleep(self.random.random_range(Duration::ZERO..self.longest_pause)).await;
        }
    }
}

pub(super) fn text(reply: &Reply) -> Option<String> {
    let Reply::Bulk(bytes) = reply else { return None };
    String::from_utf8(bytes.to_vec()).ok()
}

/// A counter's value, or 1 for `OK`.
pub(super) fn number(reply: &Reply) -> Option<i64> {
    match reply {
        Reply::Null => Some(0),
        Reply::Integer(number) => Some(*number),
        Reply::Status(status) if status == "OK" => Some(1),
        reply => text(reply)?.parse().ok(),
    }
}

/// The numbers in a reply: none for a null, and one for each element of an array.
pub(super) fn numbers(reply: &Reply) -> Option<Vec<i64>> {
    match reply {
        Reply::Null => Some(Vec::new()),
        Reply::Array(elements) => elements.iter().map(number).collect(),
        reply => number(reply).map(|number| vec![number]),
    }
}

/// The [`numbers`] of each command of a transaction.
pub(super) fn numbers_of_each(reply: &Reply) -> Option<Vec<Vec<i64>>> {
    let Reply::Array(replies) = reply else { return None };
    replies.iter().map(numbers).collect()
}
