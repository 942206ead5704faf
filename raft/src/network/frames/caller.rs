//! The end of a connection with frames that asks.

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

use super::{Frame, FrameReader, MAX_QUESTIONS, PROTOCOL, Question, encode};
use crate::network::body::Outgoing;
use crate::network::pool::{Connection, Proof};
use crate::network::version::Version;
use crate::network::{MAX_IDLE_AGE, path};

/// How long an upgrade may take.
const UPGRADE_TIMEOUT: Duration = Duration::from_secs(1);
/// Who has refused frames, or could not be asked, is asked again after this time: it may be another program by then.
const ASK_AGAIN_AFTER: Duration = Duration::from_secs(30);
/// A connection that has carried no answer this long after an abandoned question may lead nowhere, and is replaced.
/// openraft abandons a heartbeat much sooner, and reconnecting over a slow link takes several round trips.
pub(crate) const SILENCE: Duration = Duration::from_millis(350);

/// The connection with frames to one member, if there is one.
#[derive(Default)]
pub(crate) struct FrameSlot(Mutex<State>);

#[derive(Default)]
enum State {
    #[default]
    Closed,
    /// Not before this moment.
    Refused(Instant),
    Opening,
    Open(Arc<Frames>),
}

impl FrameSlot {
    /// A place for a question on the connection; none if there is no connection, or none in a good state.
    pub(crate) fn begin(&self, is_outdated: impl Fn(&Proof) -> bool) -> Option<Asking> {
        let mut state = self.lock();
        let State::Open(frames) = &*state else { return None };
        if frames.answers.is_usable() && !is_outdated(&frames.proof) {
            return Asking::begin(frames);
        }
        *state = State::Closed;
        None
    }

    /// Whether a connection is to be upgraded now. Whoever is told so must do it.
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
            Ok(None) | Err(_) => State::Refused(Instant::now() + ASK_AGAIN_AFTER),
        };
    }

    fn lock(&self) -> MutexGuard<'_, State> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

async fn upgrade(connection: Connection) -> Option<Frames> {
    let Connection { mut sender, version, proof } = connection;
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
    Some(Frames::start(upgraded.io.into_inner(), &upgraded.read_buf, version, proof))
}

/// A connection with frames. It closes when the last who asks has gone.
struct Frames {
    version: Version,
    proof: Proof,
    writer: SharedWriter,
    answers: Arc<Answers>,
    _reader: AbortOnDropHandle<()>,
}

/// Locked while a frame leaves.
type SharedWriter = Arc<tokio::sync::Mutex<Writer>>;

struct Writer {
    connection: WriteHalf<Stream>,
    /// A part of a frame may have left, and the rest never will.
    is_cut: bool,
}

impl Frames {
    fn start(stream: Stream, arrived: &[u8], version: Version, proof: Proof) -> Self {
        let (reader, writer) = tokio::io::split(stream);
        let writer = Arc::new(tokio::sync::Mutex::new(Writer { connection: writer, is_cut: false }));
        let answers = Arc::new(Answers::new());
        let reading = read(FrameReader::new(reader, arrived), Arc::clone(&answers), Arc::clone(&writer));
        Self { version, proof, writer, answers, _reader: AbortOnDropHandle::new(tokio::spawn(reading)) }
    }
}

/// Hands each answer to who waits for it, until the other end closes the connection; then this end does.
async fn read(mut frames: FrameReader<ReadHalf<Stream>>, answers: Arc<Answers>, writer: SharedWriter) {
    while let Ok(Some(frame)) = frames.next().await {
        answers.arrived(frame);
    }
    answers.end();
    drop(writer.lock().await.connection.shutdown().await);
}

/// Who waits for an answer.
struct Answers(Mutex<Waiting>);

struct Waiting {
    askers: HashMap<u32, oneshot::Sender<Frame>>,
    /// The number of the last question.
    last: u32,
    /// When something was asked last.
    asked: Instant,
    /// When something was heard last.
    heard: Instant,
    /// When the first abandoned question since then was asked.
    abandoned: Option<Instant>,
    /// Nothing new is asked here.
    is_closed: bool,
}

impl Answers {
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

    /// The other end closes a connection that is idle for long.
    fn is_usable(&self) -> bool {
        let waiting = self.lock();
        let is_silent = waiting.abandoned.is_some_and(|asked| asked.elapsed() >= SILENCE);
        !waiting.is_closed && !is_silent && waiting.asked.elapsed() < MAX_IDLE_AGE
    }

    fn arrived(&self, frame: Frame) {
        let mut waiting = self.lock();
        (waiting.heard, waiting.abandoned) = (Instant::now(), None);
        if let Some(asker) = waiting.askers.remove(&frame.number) {
            // Who no longer waits needs no answer.
            let _ = asker.send(frame);
        }
    }

    /// Nobody waits any longer for the question that was asked at `began`.
    fn release(&self, number: u32, began: Instant) {
        let mut waiting = self.lock();
        if waiting.askers.remove(&number).is_some() && waiting.heard < began {
            waiting.abandoned.get_or_insert(began);
        }
    }

    /// No more answers come.
    fn end(&self) {
        let mut waiting = self.lock();
        waiting.is_closed = true;
        // The askers wake up in the order in which they asked, not in that of the map.
        let mut askers: Vec<_> = waiting.askers.drain().collect();
        askers.sort_unstable_by_key(|(number, _)| *number);
    }

    fn lock(&self) -> MutexGuard<'_, Waiting> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// Why a question has no answer.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Unanswered {
    /// Nothing of it has left this node.
    NotSent,
    /// It may have arrived.
    Lost,
}

/// One question. Dropping it unanswered abandons it: see [`SILENCE`].
pub(crate) struct Asking {
    frames: Arc<Frames>,
    number: u32,
    began: Instant,
    answer: oneshot::Receiver<Frame>,
}

impl Asking {
    /// None if too many questions are under way.
    fn begin(frames: &Arc<Frames>) -> Option<Self> {
        let (sender, answer) = oneshot::channel();
        let mut waiting = frames.answers.lock();
        if waiting.askers.len() >= MAX_QUESTIONS {
            return None;
        }
        let (number, began) = (waiting.last.wrapping_add(1), Instant::now());
        (waiting.last, waiting.asked) = (number, began);
        waiting.askers.insert(number, sender);
        drop(waiting);
        Some(Self { frames: Arc::clone(frames), number, began, answer })
    }

    /// What is spoken on the connection.
    pub(crate) fn version(&self) -> Version {
        self.frames.version
    }

    /// Asks, and waits for the answer; calls `leaves` when the first of it may leave.
    pub(crate) async fn ask(
        mut self,
        question: Question,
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
        // Until all of it has: this may be dropped at any moment.
        writer.is_cut = true;
        let written = async {
            writer.connection.write_all(&frame).await?;
            // What is encrypted may not have left yet.
            writer.connection.flush().await
        };
        written.await.map_err(|_| Unanswered::Lost)?;
        writer.is_cut = false;
        drop(writer);
        (&mut self.answer).await.map_err(|_| Unanswered::Lost)
    }
}

impl Drop for Asking {
    fn drop(&mut self) {
        self.frames.answers.release(self.number, self.began);
    }
}

#[cfg(test)]
mod tests {
    use tokio::time::advance;

    use super::*;

    const HEARTBEAT: Duration = Duration::from_millis(150);

    /// Asks a question and abandons it after a heartbeat interval.
    async fn abandon(answers: &Answers, number: u32) {
        advance(Duration::from_millis(1)).await;
        let began = Instant::now();
        answers.lock().askers.insert(number, oneshot::channel().0);
        advance(HEARTBEAT).await;
        answers.release(number, began);
    }

    #[tokio::test(start_paused = true)]
    async fn late_answers_keep_a_connection() {
        let answers = Answers::new();
        for number in 1..10 {
            abandon(&answers, number).await;
            advance(HEARTBEAT).await;
            assert!(answers.is_usable());
            answers.arrived(Frame { number, what: 200, body: Bytes::new() });
        }
    }

    #[tokio::test(start_paused = true)]
    async fn silence_counts_from_the_first_abandoned_question() {
        let answers = Answers::new();
        for (number, is_usable) in [(1, true), (2, true), (3, false)] {
            abandon(&answers, number).await;
            assert_eq!(answers.is_usable(), is_usable, "question {number}");
        }
    }
}
