//! Waits until a connection has input, has drained its output, or is woken by another task.

use std::future::{Future, poll_fn};
use std::io::{self, ErrorKind, IoSlice};
use std::pin::{Pin, pin};
use std::sync::atomic::Ordering::Relaxed;
use std::task::{Context, Poll};
use std::time::Instant;

use tokio::io::{AsyncRead, AsyncReadExt, AsyncWrite};

use crate::clients::Client;
use crate::resp::output::SLICES;
use crate::resp::{Output, RequestParser};

/// What ended the wait.
#[derive(Debug, PartialEq, Eq)]
pub(crate) enum Event {
    /// Input has arrived.
    Input,
    /// The client has closed its side.
    End,
    /// The pending output has dropped to the requested size.
    Sent,
    /// Another task has woken the connection.
    Asked,
}

/// Tracks the progress of a slow reader.
#[derive(Debug, Default)]
pub(super) struct Sending {
    /// Whether the last write filled the socket.
    stuck: bool,
    taken: Option<Instant>,
}

impl Sending {
    /// When a client with a full socket last accepted data.
    pub(super) fn taken(&self) -> Option<Instant> {
        self.taken
    }
}

/// Sends pending output and, if `input` is given, reads concurrently: a client may send all of a long pipeline before
/// it reads the first reply. Returns `Sent` when the output drops to `unsent` bytes. If it already is that small,
/// returns at once only without `input`.
pub(super) async fn exchange<S: AsyncRead + AsyncWrite + Unpin>(
    stream: &mut S,
    mut input: Option<&mut RequestParser>,
    output: &mut Output,
    (unsent, sending): (usize, &mut Sending),
    client: &Client,
) -> io::Result<Event> {
    client.usage.is_busy.store(false, Relaxed);
    let mut asked = pin!(client.asked());
    let waits_for_input = input.is_some() && output.len() <= unsent;
    poll_fn(|cx| {
        poll_send(stream, output, sending, cx)?;
        if !waits_for_input && output.len() <= unsent {
            return Poll::Ready(Ok(Event::Sent));
        }
        if let Some(parser) = &mut input {
            if let Poll::Ready(read) = pin!(stream.read_buf(parser.buffer())).poll(cx) {
                return Poll::Ready(read.map(|bytes| if bytes == 0 { Event::End } else { Event::Input }));
            }
            parser.rest();
        }
        asked.as_mut().poll(cx).map(|()| Ok(Event::Asked))
    })
    .await
}

/// Sends what the socket takes now, without waiting.
pub(super) async fn send_now<S: AsyncWrite + Unpin>(
    stream: &mut S,
    output: &mut Output,
    sending: &mut Sending,
) -> io::Result<()> {
    poll_fn(|cx| Poll::Ready(poll_send(stream, output, sending, cx))).await
}

/// Sends until everything is sent or the socket is full; in the latter case the task is woken when it is not.
fn poll_send<S: AsyncWrite + Unpin>(
    stream: &mut S,
    output: &mut Output,
    sending: &mut Sending,
    cx: &mut Context<'_>,
) -> io::Result<()> {
    let before = output.len();
    let was_stuck = std::mem::take(&mut sending.stuck);
    while !output.is_empty() {
        let mut slices = [IoSlice::new(&[]); SLICES];
        let count = output.slices(&mut slices);
        let written = match &slices[..count] {
            // `send` takes a shorter path through the kernel than `writev`.
            [only] => Pin::new(&mut *stream).poll_write(cx, only),
            slices => Pin::new(&mut *stream).poll_write_vectored(cx, slices),
        };
        match written {
            Poll::Ready(Ok(0)) => return Err(ErrorKind::WriteZero.into()),
            Poll::Ready(Ok(sent)) => output.advance(sent),
            Poll::Ready(Err(error)) => return Err(error),
            Poll::Pending => {
                sending.stuck = true;
                break;
            }
        }
    }
    // TLS may still buffer data; flushing registers a wakeup for it. A plain socket buffers nothing.
    if let Poll::Ready(flushed) = Pin::new(stream).poll_flush(cx) {
        flushed?;
    }
    // Skip the clock for clients that keep up.
    if (was_stuck || sending.stuck) && output.len() < before {
        sending.taken = Some(Instant::now());
    }
    Ok(())
}
