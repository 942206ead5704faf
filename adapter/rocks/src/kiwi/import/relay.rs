//! Runs clients' commands on a Kiwi whose data is not adopted yet, and notes the keys that they write.
//!
//! A key is noted after Kiwi's reply. So a read of the key that begins after it was taken from the notes either sees
//! a write, or the key is noted again.

use std::collections::{HashMap, HashSet};
use std::sync::Arc;
use std::time::{Duration, Instant};

use adapter_api::{Claim, ImportError, Relayed, Reply};
use adapter_commands::command::{self, adoption};
use bytes::Bytes;
use parking_lot::Mutex;
use redis_protocol::resp2::types::BytesFrame;
use tokio::sync::{Notify, RwLock, RwLockWriteGuard};
use tokio::time::timeout;

use crate::embedded::reads::borrow_args;
use crate::kiwi::client::{Client, Request, RequestError};
use crate::kiwi::ownership::Ownership;

/// A held write returns to its node after this long, which then knows that this one is alive.
const HOLD_REPORT: Duration = Duration::from_secs(1);
/// A reply that pauses for this long is truncated.
const MAX_REPLY_PAUSE: Duration = Duration::from_secs(2);
const TRUNCATED: &str = "ERR Kiwi has run the command, but truncates a reply of this size; read the value in parts until \
    `raft-proxy ctl adopt` completes";
/// Kiwi's errors for an option that it lacks.
const OPTION_ERRORS: [&str; 2] = ["ERR wrong number of arguments", "ERR syntax error"];

/// Writes wait until this is dropped.
pub(super) type Held<'r> = RwLockWriteGuard<'r, ()>;

pub(crate) struct Relay {
    /// A pool of its own, so that clients do not queue behind the copy.
    client: Client,
    settle_time: Duration,
    /// Each write holds this shared until its keys are noted.
    writes: RwLock<()>,
    state: Mutex<State>,
    /// Wakes the write-behind worker while the data is unowned. Commits do not.
    pub(crate) worker: Notify,
}

#[derive(Default)]
struct State {
    claim: Claim,
    /// Clients or a copy rely on this Kiwi, so it stays unowned even if its last key is deleted.
    is_pinned: bool,
    is_open: bool,
    /// The number of unanswered writes of each key.
    in_flight: HashMap<Bytes, usize>,
    /// `None` unless a copy is running.
    noted: Option<HashSet<Bytes>>,
    /// The keys of writes with an unknown outcome, and until when those may take effect.
    unsettled: Option<(HashSet<Bytes>, Instant)>,
}

/// Keys are noted until this is dropped.
pub(super) struct Notes<'r>(&'r Relay);

impl Relay {
    pub(crate) fn new(client: Client, settle_time: Duration, claim: Claim) -> Self {
        let state = Mutex::new(State { claim, ..State::default() });
        let client = client.with_max_reply_pause(MAX_REPLY_PAUSE);
        Self { client, settle_time, writes: RwLock::default(), state, worker: Notify::new() }
    }

    pub(crate) fn claim(&self) -> Claim {
        self.state.lock().claim
    }

    /// Records what the worker has found, and whether it refuses that as another node's. Returns what it must act on.
    pub(in crate::kiwi) fn classify(&self, found: Ownership, is_foreign: bool) -> Ownership {
        let mut state = self.state.lock();
        let found = if found == Ownership::Empty && state.is_pinned { Ownership::Unmarked } else { found };
        if found == Ownership::Unmarked {
            state.claim = Claim::Unowned;
        } else {
            state.claim = if is_foreign { Claim::Foreign } else { Claim::Claimed };
            (state.is_pinned, state.is_open) = (false, false);
            self.client.reset();
        }
        found
    }

    pub(super) fn is_open(&self) -> bool {
        self.state.lock().is_open
    }

    pub(super) fn open(&self) {
        let mut state = self.state.lock();
        state.is_open = state.claim == Claim::Unowned;
    }

    /// Waits for the writes in flight, and holds later ones.
    pub(super) async fn hold(&self) -> Held<'_> {
        self.writes.write().await
    }

    /// The held writes, and all later commands, do not run.
    pub(super) fn close(&self, _held: Held<'_>) {
        self.state.lock().is_open = false;
    }

    pub(super) fn begin_notes(&self) -> Result<Notes<'_>, ImportError> {
        let mut state = self.state.lock();
        if state.claim != Claim::Unowned {
            return Err(ImportError::NothingToImport("this node's Kiwi has nothing to adopt".to_owned()));
        }
        (state.noted, state.is_pinned) = (Some(HashSet::new()), true);
        Ok(Notes(self))
    }

    pub(super) async fn run(self: &Arc<Self>, args: &[Bytes]) -> Relayed {
        let mut args = Vec::from_iter(borrow_args(args));
        let spec = match command::resolve(&args) {
            Ok(spec) => spec,
            Err(stop) => return Relayed::Reply(stop.into()),
        };
        // Kiwi counts a repeated member twice, and deletes the key when its count reaches 0.
        if let ("srem" | "zrem", mut seen) = (spec.name, HashSet::new()) {
            args.extract_if(2.., |member| !seen.insert(*member)).for_each(drop);
        }
        let request = Request::new(&args);
        if !spec.handler.may_write() {
            return self.read(request).await;
        }
        let keys: Vec<_> =
            spec.key_indices(&args).into_iter().map(|at| Bytes::copy_from_slice(args[at])).collect();
        // `FLUSHALL` may be meant for the empty cluster, and would delete the only copy.
        if keys.is_empty() {
            return Relayed::Reply(adoption::not_yet(spec.name));
        }
        // The keys must be noted even if the caller stops waiting.
        tokio::spawn(Arc::clone(self).write(request, keys)).await.unwrap_or(Relayed::Unknown)
    }

    async fn read(&self, request: Request) -> Relayed {
        if !self.is_open() {
            return Relayed::NotRun;
        }
        let answer = self.client.call(request).await;
        // After the switch, Kiwi lacks the newest writes.
        if self.is_open() { self.outcome(answer) } else { Relayed::NotRun }
    }

    async fn write(self: Arc<Self>, request: Request, keys: Vec<Bytes>) -> Relayed {
        let Ok(_shared) = timeout(HOLD_REPORT, self.writes.read()).await else { return Relayed::Held };
        if !self.state.lock().begin_write(&keys) {
            return Relayed::NotRun;
        }
        let answer = self.client.call(request).await;
        let is_unsettled = answer
            .as_ref()
            .is_err_and(|error| error.is_runtime_error() || matches!(error, RequestError::NoAnswer { .. }));
        self.state.lock().end_write(keys, is_unsettled.then(|| Instant::now() + self.settle_time));
        self.outcome(answer)
    }

    fn outcome(&self, answer: Result<BytesFrame, RequestError>) -> Relayed {
        match answer {
            Ok(frame) => Relayed::Reply(reply_of(frame)),
            Err(RequestError::Refused { error, request, .. }) if error.starts_with("ERR unknown command") => {
                Relayed::Reply(adoption::not_yet(&request.to_lowercase()))
            }
            Err(RequestError::Refused { error, .. })
                if OPTION_ERRORS.iter().any(|text| error.starts_with(text)) =>
            {
                let cause =
                    "until `raft-proxy ctl adopt` completes, it runs on Kiwi, which lacks many options";
                Relayed::Reply(Reply::Error(format!("{error}; {cause}").into()))
            }
            Err(RequestError::Truncated { .. }) => Relayed::Reply(Reply::error(TRUNCATED)),
            Err(RequestError::Refused { error, .. }) => Relayed::Reply(Reply::Error(error.into())),
            Err(RequestError::NoAnswer { .. }) => {
                self.client.reset();
                Relayed::Unknown
            }
            Err(RequestError::NotListening { .. }) => {
                self.note_exit();
                Relayed::NotRun
            }
            Err(RequestError::Connect { .. }) => Relayed::NotRun,
        }
    }

    /// Kiwi's process is gone, and its requests and connections with it.
    pub(crate) fn note_exit(&self) {
        self.client.reset();
        self.state.lock().unsettled.iter_mut().for_each(|(_, until)| *until = Instant::now());
    }
}

impl State {
    /// Returns whether the write may be sent.
    fn begin_write(&mut self, keys: &[Bytes]) -> bool {
        if self.is_open {
            self.is_pinned = true;
            keys.iter().for_each(|key| *self.in_flight.entry(key.clone()).or_default() += 1);
        }
        self.is_open
    }

    /// A write that may still take effect has a time by which it settles.
    fn end_write(&mut self, keys: Vec<Bytes>, settles_at: Option<Instant>) {
        for key in &keys {
            if let Some(count @ 2..) = self.in_flight.remove(key) {
                self.in_flight.insert(key.clone(), count - 1);
            }
        }
        if let Some(settles_at) = settles_at {
            let earlier =
                self.unsettled.take().filter(|(_, until)| self.noted.is_some() || *until > Instant::now());
            let mut all = earlier.map(|(keys, _)| keys).unwrap_or_default();
            all.extend(keys);
            self.unsettled = Some((all, settles_at));
        } else if let Some(noted) = &mut self.noted {
            // Also after an error, because Kiwi applies some failed commands in part.
            noted.extend(keys);
        }
    }
}

impl Notes<'_> {
    pub(super) fn len(&self) -> usize {
        self.0.state.lock().noted.as_ref().map_or(0, HashSet::len)
    }

    pub(super) fn add(&self, key: Bytes) {
        self.0.state.lock().noted.get_or_insert_default().insert(key);
    }

    /// Whether a later [`Self::take`] returns this key.
    pub(super) fn covers(&self, key: &[u8]) -> bool {
        let state = self.0.state.lock();
        let mut sets = state.noted.iter().chain(state.unsettled.iter().map(|(keys, _)| keys));
        state.in_flight.contains_key(key) || sets.any(|keys| keys.contains(key))
    }

    /// Whether some keys are withheld from [`Self::take`], because a write may still change them.
    pub(super) fn is_unsettled(&self) -> bool {
        self.0.state.lock().unsettled.is_some()
    }

    /// The keys to copy again.
    pub(super) fn take(&self) -> Vec<Bytes> {
        let mut state = self.0.state.lock();
        let mut keys = state.noted.replace(HashSet::new()).unwrap_or_default();
        keys.extend(
            state
                .unsettled
                .take_if(|(_, until)| *until <= Instant::now())
                .into_iter()
                .flat_map(|(keys, _)| keys),
        );
        Vec::from_iter(keys)
    }
}

impl Drop for Notes<'_> {
    fn drop(&mut self) {
        self.0.state.lock().noted = None;
    }
}

fn reply_of(frame: BytesFrame) -> Reply {
    match frame {
        BytesFrame::SimpleString(text) => Reply::Status(String::from_utf8_lossy(&text).into_owned().into()),
        BytesFrame::Error(text) => Reply::Error(text.to_string().into()),
        BytesFrame::Integer(number) => Reply::Integer(number),
        BytesFrame::BulkString(bytes) => Reply::Bulk(bytes),
        BytesFrame::Array(items) => Reply::Array(items.into_iter().map(reply_of).collect()),
        BytesFrame::Null => Reply::Null,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const HOUR: Duration = Duration::from_secs(3600);

    /// It never connects.
    fn open_relay() -> Relay {
        let client = Client::new(&conf::Storage { address: String::new(), ..conf::Storage::default() });
        let relay = Relay::new(client, HOUR, Claim::Unowned);
        relay.open();
        relay
    }

    #[tokio::test]
    async fn a_key_is_covered_from_its_first_write_until_it_is_taken_after_the_last() {
        let (relay, keys) = (open_relay(), vec![Bytes::from_static(b"k")]);
        let end = |settles_at| relay.state.lock().end_write(keys.clone(), settles_at);
        assert!((0..2).all(|_| relay.state.lock().begin_write(&keys)));
        let notes = relay.begin_notes().unwrap();
        end(None);
        assert!(notes.take() == keys && notes.covers(b"k"));
        end(Some(Instant::now() + HOUR));
        assert!(notes.take().is_empty() && notes.covers(b"k") && notes.is_unsettled());
        relay.note_exit();
        assert!(notes.take() == keys && !notes.covers(b"k") && !notes.is_unsettled());
    }

    #[tokio::test]
    async fn an_empty_kiwi_is_claimed_unless_a_write_was_relayed() {
        let (unused, used) = (open_relay(), open_relay());
        assert!(used.state.lock().begin_write(&[]));
        assert_eq!(used.classify(Ownership::Empty, false), Ownership::Unmarked);
        assert_eq!(unused.classify(Ownership::Empty, false), Ownership::Empty);
        assert!(used.is_open() && !unused.state.lock().begin_write(&[]));
    }
}
