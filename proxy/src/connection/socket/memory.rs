//! Reports a connection's memory to the registry, and throttles the client while all clients together hold too much.

use std::sync::atomic::Ordering::Relaxed;
use std::time::Duration;

use tokio::io::{AsyncRead, AsyncWrite};

use super::Socket;
use crate::clients::{Directive, LARGE, MemoryUsage};
use crate::connection::caller::Caller;
use crate::connection::closed::Closed;
use crate::resp::Requests;
use crate::shared::account::ALLOWANCE;

/// How often a throttled client checks whether it still is.
const HELD_BACK: Duration = Duration::from_millis(10);

/// Each time the output of a pipeline grows by this much, it is counted and sent as far as the client reads it.
const OUTPUT_STEP: usize = 256 * 1024;

/// The memory of the requests that are running.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Running {
    wire_bytes: usize,
    arg_bytes: usize,
    memory: usize,
}

impl From<&Requests> for Running {
    fn from(requests: &Requests) -> Self {
        Self { wire_bytes: requests.wire_bytes(), arg_bytes: requests.arg_bytes(), memory: requests.memory() }
    }
}

impl<S: AsyncRead + AsyncWrite + Unpin + Send> Socket<S> {
    /// Reports the connection's memory usage. `stalled` means that the client is not reading its replies.
    pub(crate) fn count_memory(&mut self, caller: &Caller, stalled: bool) {
        let (reply, reply_capacity) = self.output.open_bytes();
        let (pieces, piece_bytes) = self.output.pieces();
        let running = self.running.unwrap_or_default();
        let holdings = MemoryUsage {
            query: self.parser.unparsed() + running.wire_bytes,
            query_free: self.parser.free(),
            arguments: self.parser.arg_bytes() + running.arg_bytes,
            input: self.parser.memory() + running.memory,
            reply,
            reply_capacity,
            pieces,
            piece_bytes,
            sent: self.output.memory() - self.output.len(),
            transaction: caller.session.transaction_bytes(),
            subscriptions: caller.session.subscribed.as_ref().map_or(0, |subscribed| subscribed.bytes()),
            pushes: caller.client.mailbox.bytes(),
        };
        self.count_at = self.output.len() + OUTPUT_STEP;
        let moves = !stalled && (self.running.is_some() || self.output.memory() > LARGE);
        let grew = caller.shared.clients.memory.count(&caller.client, &holdings, moves);
        // Only a large reply counts as more output, so that a client cannot hide a stall behind small ones.
        let has_moved = !(self.counted..self.counted + LARGE).contains(&self.output.len());
        self.counted = self.output.len();
        caller.client.usage.is_busy.store(self.running.is_some(), Relaxed);
        caller.shared.clients.replies.count(&caller.client, self.output.memory(), has_moved);
        if grew || (!moves && holdings.total() >= LARGE) {
            caller.shared.clients.relieve(memory_bound(caller));
        }
    }

    /// Replaces the reservation of the last reply by the size of the output. Returns whether [`Self::count_output`] is due.
    pub(super) fn end_reply(&mut self, caller: &Caller) -> bool {
        let Some(_reservation) = self.reservation.take().filter(|it| it.bytes() > ALLOWANCE) else {
            return self.is_due_for_count();
        };
        self.count_memory(caller, false);
        true
    }

    /// Whether the output has grown enough for [`Self::count_output`].
    pub(crate) fn is_due_for_count(&self) -> bool {
        self.output.len() >= self.count_at
    }

    /// Sends what the socket takes now, and counts the rest. If all clients together hold too much, waits until this
    /// one has read most of its replies.
    pub(crate) async fn count_output(&mut self, caller: &Caller) -> Result<(), Closed> {
        self.send_now().await?;
        self.count_memory(caller, false);
        let memory = &caller.shared.clients.memory;
        if self.output.len() > LARGE
            && memory.exceeds(memory_bound(caller))
            && !caller.client.usage.no_evict.load(Relaxed)
        {
            self.send_down_to(caller, LARGE).await?;
        }
        Ok(())
    }

    /// Waits while the client is throttled and has little to read.
    pub(super) async fn wait_for_memory(&mut self, caller: &Caller) -> Result<(), Closed> {
        while self.output.len() <= LARGE && is_held_back(caller) {
            caller.shared.clients.relieve(memory_bound(caller));
            // Ends early if this client is chosen to be closed.
            let _ = tokio::time::timeout(HELD_BACK, caller.client.asked()).await;
            if caller.client.directive() != Directive::Serve {
                return Err(Closed::Asked);
            }
            self.send_now().await?;
            self.count_memory(caller, false);
        }
        Ok(())
    }
}

/// Whether the client's input is not read, because all clients together hold too much.
pub(super) fn is_held_back(caller: &Caller) -> bool {
    caller.client.usage.is_large()
        && caller.shared.clients.memory.holds_back(&caller.client, memory_bound(caller))
}

fn memory_bound(caller: &Caller) -> usize {
    caller.shared.client_memory_bound()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::connection::fixture::Fixture;

    #[tokio::test]
    async fn output_is_counted_after_each_step() {
        for n in OUTPUT_STEP - 1..=OUTPUT_STEP + 1 {
            let mut node = Fixture::start().await;
            let (socket, caller) = (&mut node.connection.socket, &node.connection.caller);
            socket.count_memory(caller, false);
            socket.add_raw(caller, vec![0; n].into());
            assert_eq!(socket.is_due_for_count(), n >= OUTPUT_STEP, "{n}");
        }
    }
}
