//! Blocked clients are served before the next command of the client that pushed, as in Redis.
//!
//! A connection remembers the keys to which it may have added elements. Before a different command uses one of them, it
//! asks the leader whether a client is blocked there, and if so waits for the handover. A follower puts that question
//! into its proposal, where it costs no round trip. Repeats of one command do not wait, so a pipeline of pushes stays one
//! log entry.

use std::collections::HashMap;
use std::time::{Duration, Instant};

use adapter::Spec;
use adapter::bytes_hash::BytesHash;
use adapter::command::{Flags, Group as Commands, Handler};
use raft::proxies::LeaderPlace;
use tokio::io::{AsyncRead, AsyncWrite};

use super::Connection;
use super::closed::Interrupt;
use super::commands::group::Group;
use crate::blocked::{BlockedKeys, KeyHash, key_hash};
use crate::session::Session;

/// A push is forgotten after this long without another one. Its handover has ended by then.
const MEMORY: Duration = Duration::from_secs(1);
/// The maximum number of remembered keys.
const MAX_KEYS: usize = 256;

/// Commands that affect keys without naming them.
const ALL_KEYS: [&str; 3] = ["flushall", "flushdb", "swapdb"];

/// The keys to which a connection has recently pushed elements.
#[derive(Default)]
pub(super) struct PushedKeys {
    /// Each key, and the command that pushed to it.
    keys: HashMap<KeyHash, &'static str, BytesHash>,
    /// When the last pipeline with a push was dispatched.
    last: Option<Instant>,
    /// Whether the current pipeline has pushed.
    has_pushed: bool,
    /// The keys with blocked clients, fetched from the leader once per pipeline.
    awaited: Option<BlockedKeys>,
}

impl PushedKeys {
    pub(super) fn begin_pipeline(&mut self) {
        self.awaited = None;
        if self.last.is_some_and(|last| last.elapsed() > MEMORY) {
            *self = Self::default();
        }
    }

    pub(super) fn end_pipeline(&mut self) {
        if std::mem::take(&mut self.has_pushed) {
            self.last = Some(Instant::now());
        }
    }

    /// Records the keys that a command pushes to. Returns the keys whose blocked clients must be served before it runs.
    pub(super) fn note_keys(
        &mut self,
        session: &Session,
        spec: &'static Spec,
        args: &[&[u8]],
    ) -> Option<Vec<KeyHash>> {
        let feeds = feeds(spec);
        let is_ordered = spec.handler.may_write() || session.consistency.is_linearizable();
        if !feeds && (self.keys.is_empty() || !is_ordered) {
            return None;
        }
        let mut due = Vec::new();
        if ALL_KEYS.contains(&spec.name) || self.keys.len() >= MAX_KEYS {
            due.extend(std::mem::take(&mut self.keys).into_keys());
        }
        for key in spec.key_indices(args).into_iter().map(|index| key_hash(args[index])) {
            let feeder = match feeds {
                true if self.keys.len() < MAX_KEYS => self.keys.insert(key, spec.name),
                // A queued push takes effect only at EXEC.
                false if session.transaction.is_none() => self.keys.remove(&key),
                _ => self.keys.get(&key).copied(),
            };
            due.extend(feeder.filter(|feeder| *feeder != spec.name).map(|_| key));
        }
        self.has_pushed |= feeds;
        (!due.is_empty()).then_some(due)
    }
}

/// Whether a command may add elements to a list, a sorted set or a stream.
fn feeds(spec: &Spec) -> bool {
    match spec.group {
        Commands::List | Commands::SortedSet | Commands::Stream | Commands::Geo => {
            spec.flags.has(Flags::DENYOOM)
        }
        Commands::Generic if spec.flags.has(Flags::DENYOOM) => true,
        Commands::Generic => matches!(spec.name, "rename" | "renamenx" | "move"),
        _ => matches!(spec.handler, Handler::Nested(_)),
    }
}

impl<S: AsyncRead + AsyncWrite + Unpin + Send> Connection<S> {
    /// If clients are blocked on these keys, runs the commands so far and waits until those clients are served.
    pub(super) async fn serve_waiters_first(
        &mut self,
        group: &mut Group<'_>,
        keys: Vec<KeyHash>,
    ) -> Result<(), Interrupt> {
        let shared = &self.caller.shared;
        let is_follower = matches!(shared.handle.proxies().leader().borrow().place, LeaderPlace::Member(_));
        if is_follower && self.fed.awaited.is_none() && shared.chains_scopes() {
            shared.blocked.registered().await;
            self.add_handover(group, keys);
        } else if self.has_waiters(&keys).await {
            self.run_group(group).await?;
            self.await_handover(keys).await;
        }
        Ok(())
    }

    /// Whether clients are blocked on one of these keys.
    pub(super) async fn has_waiters(&mut self, keys: &[KeyHash]) -> bool {
        let awaited = match self.fed.awaited.take() {
            Some(awaited) => awaited,
            None => self.caller.shared.blocked.after_handover(Vec::new(), 0).await,
        };
        let awaited = self.fed.awaited.insert(awaited);
        keys.iter().any(|key| awaited.contains(*key))
    }

    /// Waits until the clients that are blocked on these keys have what this connection has pushed.
    pub(super) async fn await_handover(&mut self, keys: Vec<KeyHash>) {
        let (blocked, written) = (&self.caller.shared.blocked, self.caller.session.written);
        self.fed.awaited = Some(blocked.after_handover(keys, written).await);
        // A read must see the pops, which come after this pipeline's last write.
        self.store.forget_write();
    }
}
