//! A connection's stream and its buffers.
//!
//! | module | responsibility |
//! |---|---|
//! | [`waiting`] | waits for the client, with timeouts |
//! | [`exchange`] | one wait: for input, for room to write, or for a request to close |
//! | [`memory`] | accounts for the buffers, and throttles the client |
//! | [`permit`] | the slot at the listener |

mod exchange;
mod memory;
mod permit;
mod waiting;

use adapter::Reply;
use adapter::read_memory::Reservation;
use bytes::Bytes;
pub(super) use exchange::Event;
use raft::listener::Slot;
use tokio::io::{AsyncRead, AsyncWrite};
pub(super) use waiting::at;

use self::exchange::Sending;
use self::memory::Running;
use self::permit::ConnectionPermit;
use super::caller::Caller;
use super::closed::Closed;
use crate::clients::LARGE;
use crate::resp::errors::is_failure;
use crate::resp::{Output, ProtocolError, RequestLimits, RequestParser, Requests, output, reply};
use crate::tracking;

/// A larger reply of many elements is encoded off the worker thread, which heartbeats need.
const SLOW_REPLY_BYTES: usize = 1024 * 1024;

/// A client's stream, with its request parser, output buffer and listener slot.
pub(crate) struct Socket<S> {
    pub(super) stream: S,
    parser: RequestParser,
    output: Output,
    sending: Sending,
    pub(super) seat: ConnectionPermit,
    /// The memory of the requests that are running.
    running: Option<Running>,
    /// The size of the output at which memory is counted again.
    count_at: usize,
    /// The size of the output when it was last counted.
    counted: usize,
    /// The memory of the command whose reply is added next.
    pub(super) reservation: Option<Reservation>,
    written: Written,
}

/// What was added to the output since the last pipeline ended.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Written {
    pub(super) bytes: u64,
    pub(super) errors: u64,
}

impl<S: AsyncRead + AsyncWrite + Unpin + Send> Socket<S> {
    pub(super) fn new(stream: S, slot: Option<Slot>) -> Self {
        Self {
            stream,
            parser: RequestParser::default(),
            output: Output::default(),
            sending: Sending::default(),
            seat: ConnectionPermit::new(slot),
            running: None,
            count_at: 0,
            counted: 0,
            reservation: None,
            written: Written::default(),
        }
    }

    /// Moves up to `most` complete requests from the input to `requests`.
    pub(super) fn parse(
        &mut self,
        limits: &RequestLimits,
        most: usize,
        requests: &mut Requests,
    ) -> Result<(), ProtocolError> {
        self.parser.parse(limits, most, requests)
    }

    /// Frees unused input buffer space.
    pub(super) fn release_input(&mut self) {
        self.parser.rest();
    }

    /// Whether every complete request that has arrived is parsed.
    pub(super) fn needs_input(&self) -> bool {
        self.parser.needs_input()
    }

    /// Notes that these requests are about to run.
    pub(super) fn begin_pipeline(&mut self, caller: &Caller, requests: &Requests) -> Result<(), Closed> {
        self.seat.has_spoken = true;
        self.seat.prove(caller)?;
        self.running = Some(Running::from(requests));
        Ok(())
    }

    /// Marks the pipeline as finished, and returns its output statistics.
    pub(super) fn end_pipeline(&mut self) -> Written {
        self.running = None;
        std::mem::take(&mut self.written)
    }

    /// The bytes of output that are not sent yet.
    pub(super) fn unsent(&self) -> usize {
        self.output.len()
    }

    /// Adds the reply to the current command. Waits if the client has too many unread replies.
    pub(super) async fn put(&mut self, caller: &Caller, reply: &Reply) -> Result<(), Closed> {
        let retryable = if caller.session.answers() { caller.retryable(reply)? } else { None };
        self.put_verbatim(caller, retryable.as_ref().unwrap_or(reply)).await
    }

    /// Like `put`, but frees the reply before it waits for the client to read the encoded copy.
    pub(super) async fn put_owned(&mut self, caller: &Caller, reply: Reply) -> Result<(), Closed> {
        let retryable = if caller.session.answers() { caller.retryable(&reply)? } else { None };
        self.add(caller, retryable.as_ref().unwrap_or(&reply)).await?;
        drop(reply);
        if self.end_reply(caller) { self.count_output(caller).await } else { Ok(()) }
    }

    /// Like `put`, but ignores `listen.failure_replies`.
    pub(super) async fn put_verbatim(&mut self, caller: &Caller, reply: &Reply) -> Result<(), Closed> {
        self.add(caller, reply).await?;
        if self.end_reply(caller) { self.count_output(caller).await } else { Ok(()) }
    }

    async fn add(&mut self, caller: &Caller, reply: &Reply) -> Result<(), Closed> {
        if !caller.session.answers() {
            return Ok(());
        }
        if is_failure(reply) && caller.shared.config.load().listen.close_on_failure {
            return Err(Closed::Failed);
        }
        let mut is_slow_to_encode = false;
        if !matches!(reply, Reply::Status(_) | Reply::Integer(_) | Reply::Null) {
            let (size, most) = (reply.size(), caller.shared.config.load().limits.reply_buffer_bytes);
            is_slow_to_encode = size > SLOW_REPLY_BYTES && !matches!(reply, Reply::Bulk(_));
            if size > most {
                return Err(Closed::LargeReply(size));
            }
            if self.output.len() + size > most {
                self.send_down_to(caller, most - size).await?;
            }
        }
        if is_slow_to_encode {
            adapter::blocking(|| self.answer(caller, reply));
        } else {
            self.answer(caller, reply);
        }
        Ok(())
    }

    /// Adds a reply, regardless of `CLIENT REPLY` and of the limits.
    pub(super) fn answer(&mut self, caller: &Caller, reply: &Reply) {
        self.encode(caller, reply);
        if let Reply::Error(text) = reply {
            self.written.errors += 1;
            caller.shared.stats.by_kind.add(text);
        }
    }

    /// Adds the header of an array whose elements follow one by one.
    pub(super) fn begin_array(&mut self, length: usize) {
        reply::header(b'*', length, &mut self.output);
    }

    /// Adds bytes that are not a reply.
    pub(super) fn add_raw(&mut self, caller: &Caller, bytes: Bytes) {
        caller.shared.stats.output_bytes.add(bytes.len() as u64);
        if bytes.len() < output::LARGE {
            self.output.open().extend_from_slice(&bytes);
        } else {
            self.output.push(bytes);
        }
    }

    /// Adds pushes after the replies, since a push may invalidate a value that was just read. While the output is
    /// large, pushes stay in the mailbox, where all receivers share one copy.
    pub(super) fn deliver(&mut self, caller: &Caller) {
        self.deliver_up_to(caller, LARGE);
    }

    /// Adds all pushes, because the next reply must follow them.
    pub(super) fn deliver_all(&mut self, caller: &Caller) {
        self.deliver_up_to(caller, usize::MAX);
    }

    fn deliver_up_to(&mut self, caller: &Caller, bytes: usize) {
        while self.output.len() <= bytes
            && let Some(push) = caller.client.mailbox.take()
        {
            if tracking::is_for(&push, caller.session.protocol) {
                self.encode(caller, &push);
            }
        }
    }

    fn encode(&mut self, caller: &Caller, reply: &Reply) {
        let before = self.output.len();
        reply::encode(reply, caller.session.protocol, &mut self.output);
        self.written.bytes += (self.output.len() - before) as u64;
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::connection::fixture::Fixture;

    #[tokio::test(flavor = "multi_thread", worker_threads = 1)]
    async fn array_is_encoded_identically_on_and_off_the_worker() {
        let mut node = Fixture::start().await;
        for n in SLOW_REPLY_BYTES - 1..=SLOW_REPLY_BYTES + 1 {
            let value = "v".repeat(n - Reply::bulks([Bytes::new()]).size());
            let replies = node.run(&format!("SET k {value};MGET k")).await;
            assert!(replies == format!("+OK\r\n*1\r\n${}\r\n{value}\r\n", value.len()), "{n}");
        }
    }

    #[tokio::test]
    async fn pushes_stay_in_the_mailbox_while_the_output_is_large() {
        for n in LARGE - 1..=LARGE + 1 {
            let mut node = Fixture::start().await;
            let (socket, caller) = (&mut node.connection.socket, &node.connection.caller);
            socket.add_raw(caller, vec![0; n].into());
            node.client.push(Reply::OK.into());
            socket.deliver(caller);
            assert_eq!(node.client.mailbox.is_empty(), n <= LARGE, "{n}");
        }
    }
}
