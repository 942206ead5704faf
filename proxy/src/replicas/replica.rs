//! A replica's queue of effects, and its replication offsets.

use std::collections::VecDeque;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Instant;

use adapter::effects::{Encoded, Gap};
use adapter::export::Target;
use bytes::Bytes;

use crate::clients::{Client, Directive};

/// A connected Redis or Valkey replica.
pub(crate) struct Replica {
    client: Arc<Client>,
    /// The port on which it serves clients.
    port: u16,
    target: Target,
    state: Mutex<State>,
}

struct State {
    /// The effects of each apply batch, with the batch's last log index.
    queue: VecDeque<(u64, Arc<Encoded>)>,
    queued_bytes: usize,
    gap: Option<Gap>,
    /// The snapshot's log index, once all of the snapshot has been handed to the connection.
    snapshot: Option<u64>,
    /// The bytes of the stream that follows the RDB file.
    offset: u64,
    /// The offset after the last command that changes data.
    data_offset: u64,
    acknowledged: Option<u64>,
    last_acknowledgement: Instant,
    /// The number of field expiry commands sent that an old replica would ignore.
    unconfirmed_field_ttls: usize,
}

impl Replica {
    pub(super) fn new(client: Arc<Client>, port: u16, target: Target) -> Self {
        let state = State {
            queue: VecDeque::new(),
            queued_bytes: 0,
            gap: None,
            snapshot: None,
            offset: 0,
            data_offset: 0,
            acknowledged: None,
            last_acknowledgement: Instant::now(),
            unconfirmed_field_ttls: 0,
        };
        Self { client, port, target, state: Mutex::new(state) }
    }

    /// Never waits. A replica that is over its output limit is disconnected.
    pub(super) fn enqueue(&self, index: u64, effects: Result<Arc<Encoded>, Gap>) {
        let mut state = self.state();
        if state.gap.is_some() || self.client.directive() == Directive::Close {
            return;
        }
        match effects {
            // It would discard the whole transaction. The next full synchronization names the key.
            Ok(effects) if effects.has_vector_sets() && !self.target.has_vector_sets() => {
                state.gap = Some(Gap::Inexpressible)
            }
            Ok(effects) => {
                state.queued_bytes += effects.bytes().len();
                state.queue.push_back((index, effects));
                self.client.set_backlog(state.queued_bytes);
            }
            Err(gap) => state.gap = Some(gap),
        }
        if state.queue.len() == 1 || state.gap.is_some() {
            self.client.nudge();
        }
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
                // Counted under the same lock, so that these bytes are pending at every moment.
                state.data_offset = state.offset + effects.bytes().len() as u64;
                drop(state);
                return Some(self.sending(&effects));
            }
        }
    }

    /// Advances the offsets for commands that change data, and returns them encoded for this replica.
    pub(crate) fn sending(&self, commands: &Encoded) -> Bytes {
        let is_guarded = !self.target.has_field_deadlines() && commands.field_commands() > 0;
        let bytes = if is_guarded { commands.guarded() } else { commands.bytes().clone() };
        let mut state = self.state();
        state.offset += bytes.len() as u64;
        state.data_offset = state.offset;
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
        self.state().offset += command.len() as u64;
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
            "id={},ip={},port={},format={},state={},offset={offset},pending_bytes={},lag={},unconfirmed_field_ttls={}",
            self.client.id,
            self.client.address.ip(),
            self.port,
            self.target.name(),
            if is_online && self.client.directive() != Directive::Close { "online" } else { "sync" },
            state.data_offset.saturating_sub(offset) + state.queued_bytes as u64,
            state.last_acknowledgement.elapsed().as_secs(),
            state.unconfirmed_field_ttls,
        )
    }

    fn state(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }
}
