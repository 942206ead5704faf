//! Waits for the client to send input or to read replies.

use std::future::pending;
use std::io;
use std::time::{Duration, Instant};

use tokio::io::{AsyncRead, AsyncReadExt, AsyncWrite};
use tokio::time::{sleep_until, timeout_at};

use super::Socket;
use super::exchange::{self, Event};
use super::memory::is_held_back;
use crate::clients::{Client, Directive, LARGE};
use crate::connection::caller::Caller;
use crate::connection::closed::Closed;

/// A client that reads nothing of a large output for this long may be closed when memory is short.
const STALLED: Duration = Duration::from_secs(1);

impl<S: AsyncRead + AsyncWrite + Unpin + Send> Socket<S> {
    /// Waits for more input, and sends meanwhile.
    pub(crate) async fn wait(&mut self, caller: &Caller) -> Result<(), Closed> {
        self.wait_for_memory(caller).await?;
        if !caller.client.mailbox.is_empty() && self.output.len() <= LARGE {
            // The wake-up for these pushes may have been consumed while the client was throttled.
            return Ok(());
        }
        let most = caller.shared.config.load().limits.reply_buffer_bytes;
        let left = self.output.len();
        let is_full = left > most;
        let reads = !is_full && !is_held_back(caller);
        // The output is counted again each time a part of it is sent.
        let unsent = left.saturating_sub(LARGE).max(if is_full { most } else { 0 });
        let event = match self.seat.unproven() {
            None => self.exchange(caller, reads, unsent).await?,
            Some(slot) => {
                let deadline = self.seat.proof_deadline(caller);
                tokio::select! {
                    biased;
                    () = slot.given_up() => return Err(Closed::MadeRoom),
                    () = at(deadline) => return Err(Closed::Unproven),
                    event = self.exchange(caller, reads, unsent) => event?,
                }
            }
        };
        match event {
            Event::Input => Ok(()),
            Event::Sent => {
                caller.mark_active();
                Ok(())
            }
            Event::End => Err(Closed::ByClient),
            Event::Asked if caller.client.directive() == Directive::Serve => Ok(()),
            Event::Asked => Err(Closed::Asked),
        }
    }

    /// Waits once during a blocked command. Pushes are sent, and input is read up to `query_buffer_bytes`. Beyond that,
    /// a disconnect is noticed late.
    pub(crate) async fn stand_by(&mut self, caller: &mut Caller) -> Result<(), Closed> {
        self.deliver(caller);
        self.stand_by_silently(caller).await
    }

    /// Like `stand_by`, but holds back pushes, because the reply must come first.
    pub(crate) async fn stand_by_silently(&mut self, caller: &mut Caller) -> Result<(), Closed> {
        if caller.client.directive() != Directive::Serve {
            return Err(Closed::Asked);
        }
        caller.refresh_user().await?;
        self.reservation = None;
        self.count_memory(caller, false);
        let reads = self.parser.unparsed() < caller.shared.config.load().limits.query_buffer_bytes;
        let look = caller.client.look_at_unread();
        let wait = async {
            if !reads && self.output.is_empty() {
                caller.client.asked().await;
                return Ok(Event::Asked);
            }
            // A large output is counted again each time a part of it is sent.
            let is_small = self.output.memory() <= LARGE;
            let unsent = if reads && is_small { usize::MAX } else { self.output.len().saturating_sub(LARGE) };
            self.exchange_once(&caller.client, reads, unsent).await
        };
        let event = match look {
            Some(look) => timeout_at(look.into(), wait).await.unwrap_or(Ok(Event::Asked))?,
            None => wait.await?,
        };
        if event == Event::End { Err(Closed::ByClient) } else { Ok(()) }
    }

    /// Waits for more input without sending. Returns false if none may be read now, or if the connection has ended.
    pub(crate) async fn read_ahead(&mut self, caller: &Caller) -> bool {
        if self.output.len() > LARGE || is_held_back(caller) {
            return false;
        }
        !self.needs_input() || matches!(self.stream.read_buf(self.parser.buffer()).await, Ok(1..))
    }

    /// Sends until at most `unsent` bytes are left.
    pub(crate) async fn send_down_to(&mut self, caller: &Caller, unsent: usize) -> Result<(), Closed> {
        while self.output.len() > unsent {
            let next = unsent.max(self.output.len().saturating_sub(LARGE));
            let event = self.exchange(caller, false, next).await?;
            if event == Event::Asked && caller.client.directive() == Directive::Close {
                return Err(Closed::Asked);
            }
            self.count_memory(caller, false);
        }
        Ok(())
    }

    /// Sends everything. Input is read meanwhile, because the client may send all of a pipeline before it reads.
    pub(crate) async fn drain(&mut self, caller: &Caller) -> Result<(), Closed> {
        let (most, mut is_open) = (caller.shared.config.load().limits.query_buffer_bytes, true);
        self.count_memory(caller, false);
        while !self.output.is_empty() {
            let reads = is_open && self.parser.unparsed() < most && !is_held_back(caller);
            is_open &=
                self.exchange(caller, reads, self.output.len().saturating_sub(LARGE)).await? != Event::End;
            if caller.client.directive() == Directive::Close {
                return Err(Closed::Asked);
            }
            self.count_memory(caller, false);
        }
        Ok(())
    }

    /// Sends what the socket takes now.
    pub(crate) async fn send_now(&mut self) -> Result<(), Closed> {
        Ok(exchange::send_now(&mut self.stream, &mut self.output, &mut self.sending).await?)
    }

    /// Waits for one event, and fails on the idle timeout. Reading replies counts as activity. A client that reads
    /// nothing of a large output is marked as stalled.
    async fn exchange(&mut self, caller: &Caller, reads: bool, unsent: usize) -> Result<Event, Closed> {
        let idle = Some(self.seat.idle_timeout(caller)).filter(|idle| !idle.is_zero());
        let mut stall = (self.output.len() > LARGE).then_some(STALLED);
        let mut since = None;
        loop {
            let look = caller.client.look_at_unread();
            let wait = self.exchange_once(&caller.client, reads, unsent);
            let patience = [idle, stall].into_iter().flatten().min();
            let Some(end) =
                [patience.map(|patience| *since.get_or_insert_with(Instant::now) + patience), look]
                    .into_iter()
                    .flatten()
                    .min()
            else {
                return Ok(wait.await?);
            };
            if let Ok(event) = timeout_at(end.into(), wait).await {
                return Ok(event?);
            }
            if look == Some(end) {
                // This closes the connection if its output is still over the soft limit.
                self.count_memory(caller, false);
                continue;
            }
            match self.sending.taken() {
                taken if taken > since => since = taken,
                _ if idle.zip(since).is_some_and(|(idle, since)| since.elapsed() >= idle) => {
                    return Err(Closed::Idle);
                }
                _ => {
                    stall = None;
                    self.count_memory(caller, true);
                }
            }
        }
    }

    /// Waits for one event, without a timeout. Reads input if `reads` is set.
    pub(crate) fn exchange_once(
        &mut self,
        client: &Client,
        reads: bool,
        unsent: usize,
    ) -> impl Future<Output = io::Result<Event>> {
        let Self { stream, parser, output, sending, .. } = self;
        exchange::exchange(stream, reads.then_some(parser), output, (unsent, sending), client)
    }
}

/// Waits until this moment, or forever if there is none.
pub(crate) async fn at(moment: Option<Instant>) {
    match moment {
        Some(moment) => sleep_until(moment.into()).await,
        None => pending().await,
    }
}
