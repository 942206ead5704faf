//! Sends batches over several connections, each exactly once, and in order where they share a key.
//!
//! Each connection has a session and one transaction in flight, which ends with `RAFT.ONCE session number EXEC` and is
//! therefore safe to retry on any node. Its commands are queued at once, but `EXEC` waits for the earlier batches that
//! overlap it.

use std::collections::BTreeMap;
use std::sync::atomic::AtomicU64;
use std::sync::atomic::Ordering::Relaxed;
use std::sync::mpsc::{Receiver, SyncSender, sync_channel};
use std::sync::{Arc, Condvar, Mutex, MutexGuard, PoisonError};
use std::thread;

use bytes::Bytes;

use super::super::failure::Failure;
use super::batch::{Batch, Builder, Footprint};
use super::connection::unexpected;
use crate::resp::client::{Client, Endpoints, Value};

const CONNECTIONS: usize = 4;
/// How long a session outlives an import that was killed, in seconds.
const SESSION_TTL: &str = "86400";
/// The reply to a retry of a transaction that was applied, but whose replies were too large to keep.
const APPLIED_BEFORE: &str = "ERR the command was done, once";

#[derive(Default)]
struct State {
    /// The batches that are not applied yet, by number.
    unfinished: BTreeMap<u64, Arc<Footprint>>,
    /// The first failure, which stops everything.
    failure: Option<String>,
}

#[derive(Default)]
struct Progress {
    state: Mutex<State>,
    changed: Condvar,
}

impl Progress {
    fn lock(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn update(&self, change: impl FnOnce(&mut State)) {
        change(&mut self.lock());
        self.changed.notify_all();
    }

    fn fail(&self, failure: &Failure) {
        self.update(|state| state.failure = state.failure.take().or_else(|| Some(failure.to_string())));
    }

    /// Waits for a condition, or for a failure.
    fn wait(&self, is_met: impl Fn(&State) -> bool) -> Result<(), Failure> {
        let state = self.changed.wait_while(self.lock(), |state| state.failure.is_none() && !is_met(state));
        state
            .unwrap_or_else(PoisonError::into_inner)
            .failure
            .clone()
            .map_or(Ok(()), |why| Err(Failure::Failed(why)))
    }

    /// Waits until the earlier batches that overlap this one are applied.
    fn wait_for_turn(&self, number: u64, footprint: &Footprint) -> Result<(), Failure> {
        let earlier: Vec<_> =
            self.lock().unfinished.range(..number).map(|(at, other)| (*at, other.clone())).collect();
        let blockers: Vec<_> = earlier.iter().filter(|(_, other)| other.overlaps(footprint)).collect();
        self.wait(|state| blockers.iter().all(|(number, _)| !state.unfinished.contains_key(number)))
    }
}

type Job = (u64, Batch, Arc<Footprint>);

/// Takes commands in the order in which they are to take effect.
pub(in crate::cli) struct Sender<'a> {
    builder: Builder,
    /// Batches go to the connections in turn, so the oldest unfinished one is never stuck in a queue.
    queues: Vec<SyncSender<Job>>,
    sent: u64,
    progress: &'a Progress,
}

impl Sender<'_> {
    pub(in crate::cli) fn push(&mut self, database: u8, args: &[&[u8]]) -> Result<(), Failure> {
        let full = self.builder.push(database, args);
        self.dispatch(full)
    }

    /// Adds commands that take effect together.
    pub(super) fn push_whole(&mut self, database: u8, commands: &[Vec<Bytes>]) -> Result<(), Failure> {
        let full = self.builder.push_whole(database, commands);
        self.dispatch(full)
    }

    /// Makes the next command begin another transaction.
    pub(super) fn end_batch(&mut self) -> Result<(), Failure> {
        let last = self.builder.finish();
        self.dispatch(last)
    }

    /// Waits until all commands are applied.
    pub(super) fn flush(&mut self) -> Result<(), Failure> {
        self.end_batch()?;
        self.progress.wait(|state| state.unfinished.is_empty())
    }

    fn dispatch(&mut self, batch: Option<(Batch, Footprint)>) -> Result<(), Failure> {
        let Some((batch, footprint)) = batch else { return Ok(()) };
        self.sent += 1;
        let footprint = Arc::new(footprint);
        self.progress.lock().unfinished.insert(self.sent, footprint.clone());
        let is_queued =
            self.queues[self.sent as usize % CONNECTIONS].send((self.sent, batch, footprint)).is_ok();
        // A connection closes its queue only when it fails.
        self.progress.wait(|_| is_queued)
    }
}

/// The sessions that send batches.
pub(super) struct Writers(Vec<Session>);

impl Writers {
    pub(super) fn open(cluster: &Endpoints) -> Result<Self, Failure> {
        (0..CONNECTIONS).map(|_| Session::open(cluster)).collect::<Result<_, _>>().map(Self)
    }

    pub(super) fn ids(&self) -> impl Iterator<Item = Bytes> {
        self.0.iter().map(|session| session.id.clone())
    }

    /// Calls `fill`, and returns when all that it has pushed is applied.
    pub(super) fn send(
        &self,
        fill: impl FnOnce(&mut Sender<'_>) -> Result<(), Failure>,
    ) -> Result<(), Failure> {
        let progress = &Progress::default();
        thread::scope(|scope| {
            let mut queues = Vec::new();
            for session in &self.0 {
                let (queue, jobs) = sync_channel(1);
                queues.push(queue);
                scope.spawn(move || session.run(jobs, progress));
            }
            let mut sender = Sender { builder: Builder::default(), queues, sent: 0, progress };
            fill(&mut sender).and_then(|()| sender.flush()).inspect_err(|failure| progress.fail(failure))
        })
    }

    pub(super) fn close(self) {
        self.0.into_iter().for_each(Session::close);
    }
}

/// A connection with its `RAFT.ONCE` session.
pub(super) struct Session {
    client: Mutex<Client>,
    pub(super) id: Bytes,
    /// The last sequence number that was used.
    sequence: AtomicU64,
}

impl Session {
    pub(super) fn open(cluster: &Endpoints) -> Result<Self, Failure> {
        let mut client = Client::new(cluster.clone());
        match client.call(&["RAFT.SESSION", "OPEN", SESSION_TTL])? {
            Value::Text(id) => Ok(Self { client: Mutex::new(client), id, sequence: AtomicU64::new(0) }),
            other => Err(unexpected(&other)),
        }
    }

    pub(super) fn client(&self) -> MutexGuard<'_, Client> {
        self.client.lock().unwrap_or_else(PoisonError::into_inner)
    }

    pub(super) fn close(self) {
        // A session that cannot be closed expires.
        let _ = self.client().call(&[&b"RAFT.SESSION"[..], b"CLOSE", &self.id]);
    }

    fn run(&self, jobs: Receiver<Job>, progress: &Progress) {
        for (number, batch, footprint) in jobs {
            if let Err(failure) = self.apply(number, &batch, &footprint, progress) {
                return progress.fail(&failure);
            }
            progress.update(|state| drop(state.unfinished.remove(&number)));
        }
    }

    fn apply(
        &self,
        number: u64,
        batch: &Batch,
        footprint: &Footprint,
        progress: &Progress,
    ) -> Result<(), Failure> {
        let sequence = self.sequence.fetch_add(1, Relaxed) + 1;
        let exec = ["RAFT.ONCE".into(), self.id.clone(), sequence.to_string().into(), "EXEC".into()];
        let mut is_cancelled = false;
        let replies = self.client().exchange(batch.pipeline.count + 1, |connection| {
            connection.send_encoded(&batch.pipeline.bytes)?;
            is_cancelled = progress.wait_for_turn(number, footprint).is_err();
            if is_cancelled {
                return connection.send(&[["DISCARD"]]);
            }
            connection.send(&[&exec])
        })?;
        if is_cancelled {
            return Err(Failure::Failed("cancelled".to_owned()));
        }
        let results = match replies.last() {
            Some(Value::Array(results)) => &results[..],
            Some(Value::Error(text)) if text.starts_with(APPLIED_BEFORE) => return Ok(()),
            Some(Value::Error(text)) if text.starts_with("NOSESSION ") => {
                return Err(Failure::Failed(
                    "the import was discarded, or another has taken its place".to_owned(),
                ));
            }
            Some(Value::Error(_)) | None => &[],
            Some(other) => return Err(unexpected(other)),
        };
        // The results start with the command after MULTI.
        let mut all = replies.iter().enumerate().chain((1..).zip(results));
        match all.find(|(_, reply)| matches!(reply, Value::Error(_))) {
            Some((index, error)) => Err(Failure::because(batch.describe(index))(unexpected(error))),
            None => Ok(()),
        }
    }
}
