//! A replica's queue of effects, and its replication offsets.

use std::collections::VecDeque;
use std::sync::atomic::AtomicBool;
use std::sync::atomic::Ordering::Relaxed;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Instant;

use adapter::effects::{Encoded, Gap};
use adapter::export::{StreamFormat, Target, redis_6};
use bytes::Bytes;
use conf::Live;

use super::backlog::Backlog;
use crate::clients::{Client, Directive};

/// One connection of a Redis or Valkey replica. It outlives the connection while its stream can be resumed.
pub(crate) struct Replica {
    config: Live,
    is_closed: AtomicBool,
    client: Arc<Client>,
    /// The port on which it serves clients.
    port: u16,
    pub(crate) target: Target,
    state: Mutex<State>,
}

struct State {
    /// The replication id of the stream.
    id: String,
    /// The effects of each apply batch, with the batch's last log index.
    queue: VecDeque<(u64, Arc<Encoded>)>,
    queued_bytes: usize,
    gap: Option<Gap>,
    /// The snapshot's log index, once all of the snapshot has been handed to the connection.
    snapshot: Option<u64>,
    /// The stream that follows the RDB file.
    sent: Backlog,
    /// The offset after the last command that changes data.
    data_offset: u64,
    acknowledged: Option<u64>,
    last_acknowledgement: Instant,
    /// The number of field expiry commands sent that an old replica would ignore.
    unconfirmed_field_ttls: usize,
}

impl State {
    fn is_resumable(&self) -> bool {
        self.snapshot.is_some() && self.gap.is_none()
    }
}

impl Replica {
    pub(super) fn new(client: Arc<Client>, port: u16, target: Target, config: Live) -> Self {
        let state = State {
            id: format!("{:032x}{:08x}", rand::random::<u128>(), rand::random::<u32>()),
            queue: VecDeque::new(),
            queued_bytes: 0,
            gap: None,
            snapshot: None,
            sent: Backlog::default(),
            data_offset: 0,
            acknowledged: None,
            last_acknowledgement: Instant::now(),
            unconfirmed_field_ttls: 0,
        };
        Self { config, is_closed: AtomicBool::new(false), client, port, target, state: Mutex::new(state) }
    }

    pub(super) fn id(&self) -> String {
        self.state().id.clone()
    }

    pub(super) fn close(&self) {
        self.is_closed.store(true, Relaxed);
    }

    pub(super) fn is_closed(&self) -> bool {
        self.is_closed.load(Relaxed)
    }

    /// Whether it is connected, or may still resume.
    pub(super) fn is_needed(&self) -> bool {
        !self.is_closed() || self.state().is_resumable()
    }

    /// Takes over the stream of an earlier connection, which may still be open. Returns what was sent after `offset`.
    pub(super) fn resume(&self, old: &Self, id: &[u8], offset: u64) -> Option<Bytes> {
        let mut state = old.state();
        if state.id.as_bytes() != id || !state.is_resumable() || old.target != self.target {
            return None;
        }
        let missed = state.sent.after(offset)?;
        // A replica that resumed near its output limit would be disconnected again before it made any progress.
        let limit = self.config.load().limits.client_output.replica.hard;
        if limit > 0 && (missed.len() + state.queued_bytes) as u64 > limit / 2 {
            return None;
        }
        state.acknowledged = Some(offset);
        std::mem::swap(&mut *state, &mut *self.state());
        old.client.ask(Directive::Close);
        Some(missed.into())
    }

    fn backlog_limit(&self) -> usize {
        self.config.load().limits.replica_backlog_bytes
    }

    /// Never waits. A replica that is over its output limit is disconnected.
    pub(super) fn enqueue(&self, index: u64, effects: Result<Arc<Encoded>, Gap>) {
        let mut state = self.state();
        if state.gap.is_some() {
            return;
        }
        let is_gone = self.is_closed() || self.client.directive() == Directive::Close;
        match effects {
            // It would discard the whole transaction. The next full synchronization names the key.
            Ok(effects) if !self.can_store(&effects) => state.gap = Some(Gap::Inexpressible),
            Ok(effects) if is_gone && state.queued_bytes + effects.bytes().len() > self.backlog_limit() => {
                state.gap = Some(Gap::TooLarge)
            }
            Ok(effects) => {
                state.queued_bytes += effects.bytes().len();
                state.queue.push_back((index, effects));
                if !is_gone {
                    self.client.set_backlog(state.queued_bytes);
                }
            }
            Err(gap) => state.gap = Some(gap),
        }
        if state.queue.len() == 1 || state.gap.is_some() {
            self.client.nudge();
        }
    }

    fn can_store(&self, effects: &Encoded) -> bool {
        effects.kinds().all(|kind| self.target.supports(kind))
            && (!effects.has_stream_state() || self.target.stream_format() > StreamFormat::Redis70)
    }

    /// Why the replica needs a new full synchronization, if it does.
    pub(crate) fn gap(&self) -> Option<Gap> {
        self.state().gap
    }

    /// The snapshot has been handed to the connection, so the effects after this index may follow.
    pub(crate) fn continue_after(&self, index: u64) {
        self.state().snapshot = Some(index);
    }

    /// Takes the next effects, to be sent.
    pub(crate) fn next(&self) -> Option<Bytes> {
        loop {
            let mut state = self.state();
            let snapshot = state.snapshot?;
            let (index, effects) = state.queue.pop_front()?;
            state.queued_bytes -= effects.bytes().len();
            self.client.set_backlog(state.queued_bytes);
            if index > snapshot {
                // Under the same lock, so that these bytes are queued or in the backlog at every moment.
                return Some(self.append(state, &effects));
            }
        }
    }

    /// Advances the offsets for commands that change data, and returns them encoded for this replica.
    pub(crate) fn sending(&self, commands: &Encoded) -> Bytes {
        self.append(self.state(), commands)
    }

    fn append(&self, mut state: MutexGuard<'_, State>, commands: &Encoded) -> Bytes {
        let is_guarded = !self.target.has_field_deadlines() && commands.field_commands() > 0;
        let mut bytes = if is_guarded { commands.guarded() } else { commands.bytes().clone() };
        if self.target == Target::Redis62 {
            bytes = redis_6::commands(&bytes).unwrap_or_else(|gap| {
                // Nothing may follow the commands that are left out.
                (state.gap, state.snapshot) = (Some(gap), None);
                Bytes::new()
            });
        }
        state.sent.push(&bytes, self.backlog_limit());
        state.data_offset = state.sent.offset;
        let is_first = is_guarded && state.unconfirmed_field_ttls == 0;
        state.unconfirmed_field_ttls += if is_guarded { commands.field_commands() } else { 0 };
        drop(state);
        if is_first {
            tracing::warn!(
                address = %self.client.address,
                "hash fields have expiry times, which this replica loses if it is older than Redis 7.4 or Valkey 9"
            );
        }
        bytes
    }

    /// Advances the offset for a command that changes no data.
    pub(crate) fn sending_control(&self, command: &[u8]) {
        self.state().sent.push(command, self.backlog_limit());
    }

    pub(crate) fn acknowledge(&self, offset: u64) {
        let mut state = self.state();
        state.acknowledged = Some(offset);
        state.last_acknowledgement = Instant::now();
    }

    /// The offset that it has yet to acknowledge, if any.
    pub(crate) fn unacknowledged(&self) -> Option<u64> {
        let state = self.state();
        Some(state.data_offset).filter(|offset| state.acknowledged < Some(*offset))
    }

    /// Its line in `INFO replicas`.
    pub(crate) fn line(&self) -> String {
        let state = self.state();
        let is_online = state.snapshot.is_some() && state.acknowledged.is_some() && state.gap.is_none();
        let offset = state.acknowledged.unwrap_or(0);
        format!(
            "id={},ip={},port={},format={},state={},offset={offset},pending_bytes={},lag={},replid={},sent_offset={},queued_bytes={},unconfirmed_field_ttls={}",
            self.client.id,
            self.client.address.ip(),
            self.port,
            self.target.name(),
            if is_online && self.client.directive() != Directive::Close { "online" } else { "sync" },
            state.data_offset.saturating_sub(offset) + state.queued_bytes as u64,
            state.last_acknowledgement.elapsed().as_secs(),
            state.id,
            state.data_offset,
            state.queued_bytes,
            state.unconfirmed_field_ttls,
        )
    }

    fn state(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }
}
