//! The client side of a framed connection.

use std::collections::HashMap;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use bytes::Bytes;
use hyper::header::{CONNECTION, HeaderValue, UPGRADE};
use hyper::{Method, Request, StatusCode, Uri};
use hyper_util::rt::TokioIo;
use tls::Stream;
use tokio::io::{AsyncWriteExt, ReadHalf, WriteHalf};
use tokio::sync::oneshot;
use tokio::time::{Instant, timeout};
use tokio_util::task::AbortOnDropHandle;

use super::{Frame, FrameReader, MAX_IN_FLIGHT, PROTOCOL, RpcKind, encode};
use crate::network::body::Outgoing;
use crate::network::pool::{Connection, Proof};
use crate::network::{MAX_IDLE_AGE, path};

/// How long an upgrade may take.
const UPGRADE_TIMEOUT: Duration = Duration::from_secs(1);
/// The delay before retrying a refused or failed upgrade.
const UPGRADE_RETRY_DELAY: Duration = Duration::from_secs(30);
/// A connection that has delivered no response this long after an abandoned request is presumed dead and replaced.
/// openraft abandons a heartbeat much sooner, and reconnecting over a slow link takes several round trips.
pub(crate) const SILENCE: Duration = Duration::from_millis(350);

/// The framed connection to one member, if any.
#[derive(Default)]
pub(crate) struct FrameSlot(Mutex<State>);

#[derive(Default)]
enum State {
    #[default]
    Closed,
    /// The upgrade failed, and is not retried before this time.
    Refused(Instant),
    Opening,
    Open(Arc<Frames>),
}

impl FrameSlot {
    /// Starts a request. Returns `None` if there is no usable connection or too many requests are in flight.
    pub(crate) fn begin(&self, is_outdated: impl Fn(&Proof) -> bool) -> Option<PendingRequest> {
        let mut state = self.lock();
        let State::Open(frames) = &*state else { return None };
        if frames.answers.is_usable() && !is_outdated(&frames.proof) {
            return PendingRequest::begin(frames);
        }
        *state = State::Closed;
        None
    }

    /// Whether there is a usable connection with room for another request.
    pub(crate) fn has_room(&self) -> bool {
        let State::Open(frames) = &*self.lock() else { return false };
        frames.answers.is_usable() && frames.answers.lock().askers.len() < MAX_IN_FLIGHT
    }

    /// Whether a connection should be upgraded now. If so, the caller must perform the upgrade.
    pub(crate) fn wants_connection(&self) -> bool {
        let mut state = self.lock();
        let wants = match *state {
            State::Closed => true,
            State::Refused(until) => until <= Instant::now(),
            State::Opening | State::Open(_) => false,
        };
        if wants {
            *state = State::Opening;
        }
        wants
    }

    /// Upgrades a connection.
    pub(crate) async fn upgrade(self: Arc<Self>, connection: Connection) {
        let opened = timeout(UPGRADE_TIMEOUT, upgrade(connection)).await;
        *self.lock() = match opened {
            Ok(Some(frames)) => State::Open(Arc::new(frames)),
            Ok(None) | Err(_) => State::Refused(Instant::now() + UPGRADE_RETRY_DELAY),
        };
    }

    fn lock(&self) -> MutexGuard<'_, State> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

async fn upgrade(connection: Connection) -> Option<Frames> {
    let Connection { mut sender, proof, .. } = connection;
    let mut request = Request::new(Outgoing::from(Bytes::new()));
    *request.method_mut() = Method::POST;
    *request.uri_mut() = Uri::from_static(path::FRAMES);
    request.headers_mut().insert(CONNECTION, HeaderValue::from_static("upgrade"));
    request.headers_mut().insert(UPGRADE, HeaderValue::from_static(PROTOCOL));
    sender.ready().await.ok()?;
    let response = sender.send_request(request).await.ok()?;
    if response.status() != StatusCode::SWITCHING_PROTOCOLS {
        return None;
    }
    let upgraded = hyper::upgrade::on(response).await.ok()?.downcast::<TokioIo<Stream>>().ok()?;
    Some(Frames::start(upgraded.io.into_inner(), &upgraded.read_buf, proof))
}

/// A framed connection. It closes when its last reference is dropped.
struct Frames {
    proof: Proof,
    writer: SharedWriter,
    answers: Arc<PendingResponses>,
    _reader: AbortOnDropHandle<()>,
}

/// Locked while a frame is being written.
type SharedWriter = Arc<tokio::sync::Mutex<Writer>>;

struct Writer {
    connection: WriteHalf<Stream>,
    /// Whether a frame may have been partially written, which makes the connection unusable.
    is_cut: bool,
}

impl Frames {
    fn start(stream: Stream, arrived: &[u8], proof: Proof) -> Self {
        let (reader, writer) = tokio::io::split(stream);
        let writer = Arc::new(tokio::sync::Mutex::new(Writer { connection: writer, is_cut: false }));
        let answers = Arc::new(PendingResponses::new());
        let reading = read(FrameReader::new(reader, arrived), Arc::clone(&answers), Arc::clone(&writer));
        Self { proof, writer, answers, _reader: AbortOnDropHandle::new(crate::spawn(reading)) }
    }
}

/// Dispatches responses to their requests until the peer closes the connection, then closes this side.
async fn read(
    mut frames: FrameReader<ReadHalf<Stream>>,
    answers: Arc<PendingResponses>,
    writer: SharedWriter,
) {
    while let Ok(Some(frame)) = frames.next().await {
        answers.arrived(frame);
    }
    answers.end();
    drop(writer.lock().await.connection.shutdown().await);
}

/// The requests that are awaiting a response.
struct PendingResponses(Mutex<Waiting>);

struct Waiting {
    askers: HashMap<u32, oneshot::Sender<Frame>>,
    /// The number of the last request.
    last: u32,
    /// When the last request started.
    asked: Instant,
    /// When the last response arrived.
    heard: Instant,
    /// The start time of the first request abandoned since the last response.
    abandoned: Option<Instant>,
    /// Whether the connection refuses new requests.
    is_closed: bool,
}

impl PendingResponses {
    fn new() -> Self {
        let now = Instant::now();
        let askers = HashMap::new();
        Self(Mutex::new(Waiting {
            askers,
            last: 0,
            asked: now,
            heard: now,
            abandoned: None,
            is_closed: false,
        }))
    }

    /// A long-idle connection is unusable too, because the peer is about to close it.
    fn is_usable(&self) -> bool {
        let waiting = self.lock();
        let is_silent = waiting.abandoned.is_some_and(|asked| asked.elapsed() >= SILENCE);
        !waiting.is_closed && !is_silent && waiting.asked.elapsed() < MAX_IDLE_AGE
    }

    fn arrived(&self, frame: Frame) {
        let mut waiting = self.lock();
        (waiting.heard, waiting.abandoned) = (Instant::now(), None);
        if let Some(asker) = waiting.askers.remove(&frame.number) {
            // The request may have been cancelled.
            let _ = asker.send(frame);
        }
    }

    /// Unregisters a request. It counts as abandoned if no response of any kind has arrived since `began`.
    fn release(&self, number: u32, began: Instant) {
        let mut waiting = self.lock();
        if waiting.askers.remove(&number).is_some() && waiting.heard < began {
            waiting.abandoned.get_or_insert(began);
        }
    }

    /// Marks the connection as closed and fails all pending requests.
    fn end(&self) {
        let mut waiting = self.lock();
        waiting.is_closed = true;
        // Wake the waiters in request order, not in hash map order.
        let mut askers: Vec<_> = waiting.askers.drain().collect();
        askers.sort_unstable_by_key(|(number, _)| *number);
    }

    fn lock(&self) -> MutexGuard<'_, Waiting> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// Why a request got no response.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Unanswered {
    /// No part of the request was sent.
    NotSent,
    /// The request may have reached the peer.
    Lost,
}

/// A pending request. Dropping it before the response abandons it; see [`SILENCE`].
pub(crate) struct PendingRequest {
    frames: Arc<Frames>,
    number: u32,
    began: Instant,
    answer: oneshot::Receiver<Frame>,
}

impl PendingRequest {
    /// Returns `None` if too many requests are in flight.
    fn begin(frames: &Arc<Frames>) -> Option<Self> {
        let (sender, answer) = oneshot::channel();
        let mut waiting = frames.answers.lock();
        if waiting.askers.len() >= MAX_IN_FLIGHT {
            return None;
        }
        let (number, began) = (waiting.last.wrapping_add(1), Instant::now());
        (waiting.last, waiting.asked) = (number, began);
        waiting.askers.insert(number, sender);
        drop(waiting);
        Some(Self { frames: Arc::clone(frames), number, began, answer })
    }

    /// Sends the request and waits for the response. Calls `leaves` just before writing the first byte.
    pub(crate) async fn ask(
        mut self,
        question: RpcKind,
        body: &Outgoing,
        leaves: impl FnOnce(),
    ) -> Result<Frame, Unanswered> {
        let frame = body.slices().and_then(|slices| encode(self.number, question.kind(), slices.iter()));
        let frame = frame.ok_or(Unanswered::NotSent)?;
        let mut writer = self.frames.writer.lock().await;
        if writer.is_cut {
            self.frames.answers.lock().is_closed = true;
            return Err(Unanswered::NotSent);
        }
        leaves();
        // Set until the write completes, because this future can be cancelled at any await.
        writer.is_cut = true;
        let written = async {
            writer.connection.write_all(&frame).await?;
            // The TLS layer may still buffer data.
            writer.connection.flush().await
        };
        written.await.map_err(|_| Unanswered::Lost)?;
        writer.is_cut = false;
        drop(writer);
        (&mut self.answer).await.map_err(|_| Unanswered::Lost)
    }
}

impl Drop for PendingRequest {
    fn drop(&mut self) {
        self.frames.answers.release(self.number, self.began);
    }
}

#[cfg(test)]
mod tests {
    use tokio::time::advance;

    use super::*;

    const HEARTBEAT: Duration = Duration::from_millis(150);

    /// Starts a request and abandons it after a heartbeat interval.
    async fn abandon(answers: &PendingResponses, number: u32) {
        advance(Duration::from_millis(1)).await;
        let began = Instant::now();
        answers.lock().askers.insert(number, oneshot::channel().0);
        advance(HEARTBEAT).await;
        answers.release(number, began);
    }

    #[tokio::test(start_paused = true)]
    async fn late_responses_keep_a_connection_usable() {
        let answers = PendingResponses::new();
        for number in 1..10 {
            abandon(&answers, number).await;
            advance(HEARTBEAT).await;
            assert!(answers.is_usable());
            answers.arrived(Frame { number, what: 200, body: Bytes::new() });
        }
    }

    #[tokio::test(start_paused = true)]
    async fn silence_counts_from_the_first_abandoned_request() {
        let answers = PendingResponses::new();
        for (number, is_usable) in [(1, true), (2, true), (3, false)] {
            abandon(&answers, number).await;
            assert_eq!(answers.is_usable(), is_usable, "question {number}");
        }
    }
}
