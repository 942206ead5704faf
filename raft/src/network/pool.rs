//! Keep-alive connections to one peer, and calls over them.
//!
//! Each HTTP call has exclusive use of a connection: it takes an idle one or opens one, and returns it after reading
//! the response. A large body therefore never delays a vote. A cancelled call closes its connection. Small RPCs share
//! one connection as [`frames`]: the first connection that carries such an RPC over HTTP is upgraded.
//!
//! A connection starts with a [`handshake`]. No part of a request is sent before that completes.

use std::io;
use std::net::SocketAddr;
use std::sync::atomic::{AtomicU8, AtomicU64, Ordering};
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use bytes::{Bytes, BytesMut};
use http_body_util::BodyExt;
use hyper::body::{Body, Incoming};
use hyper::client::conn::http1;
use hyper::{Method, Request, Response, StatusCode};
use hyper_util::rt::TokioIo;
use tls::Stream;
use tokio::time::{Instant, timeout, timeout_at};

use super::MAX_IDLE_AGE;
use super::body::Outgoing;
use super::credentials::{Credentials, FENCED, GENERATION, Verdict};
use super::frames::caller::{FrameSlot, PendingRequest, Unanswered};
use super::frames::{self, RpcKind};
use super::handshake::{self, AuthenticatedPeer, HandshakeError};
use super::secret::Key;
use super::traffic::Traffic;
use super::version::Version;
use crate::discovery::NodeDiscovery;
use crate::host;
use crate::host::socket::Socket;
use crate::types::NodeId;

/// How long a connection may take to open.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(1);
/// How long the handshake may take once connected.
const HANDSHAKE_TIMEOUT: Duration = Duration::from_secs(1);
/// The maximum number of idle connections kept. During an adoption, each relayed command uses one.
const MAX_IDLE: usize = 100;
/// The maximum size of a response.
const MAX_ANSWER_BYTES: usize = 1 << 30;

/// Why a call failed.
#[derive(Clone, Debug, thiserror::Error)]
pub(crate) enum CallError {
    /// The peer has not seen the request.
    #[error("cannot reach {address}: {reason}")]
    NotSent {
        address: String,
        reason: String,
        /// The error from connecting; `None` if a connection was established.
        kind: Option<io::ErrorKind>,
    },
    /// The outcome is unknown: the peer may have executed the request.
    #[error("lost the reply from {address}: {reason}")]
    Lost { address: String, reason: String },
    /// The peer has refused the request and done nothing.
    #[error("{address} refuses: {}", refusal(*status, reason))]
    Refused { address: String, status: StatusCode, reason: String },
}

fn refusal(status: StatusCode, reason: &str) -> String {
    match status {
        // These statuses are generated locally from a failed handshake, not sent by the peer.
        StatusCode::UNAUTHORIZED | StatusCode::UPGRADE_REQUIRED => reason.to_owned(),
        _ => format!("{status} {reason}"),
    }
}

/// An authenticated HTTP connection.
pub(crate) struct Connection {
    pub(super) sender: http1::SendRequest<Outgoing>,
    pub(super) proof: Proof,
}

/// The root key and protocol version that authenticated a connection, and when.
pub(crate) struct Proof {
    root: Key,
    version: Version,
    since: Instant,
}

/// A call's progress, which determines whether the request may have been sent.
#[derive(Default)]
struct Stage(AtomicU8);

impl Stage {
    const CONNECTING: u8 = 0;
    const PROVING: u8 = 1;
    const SENT: u8 = 2;

    fn set(&self, stage: u8) {
        self.0.store(stage, Ordering::Relaxed);
    }
}

/// Connections to one member.
pub(crate) struct Pool {
    target: NodeId,
    place: NodeDiscovery,
    credentials: Credentials,
    traffic: Arc<Traffic>,
    opened_ms: AtomicU64,
    idle: Mutex<Vec<(Connection, Instant)>>,
    frames: Arc<FrameSlot>,
}

impl Pool {
    pub(crate) fn new(
        target: NodeId,
        place: NodeDiscovery,
        credentials: Credentials,
        traffic: Arc<Traffic>,
    ) -> Self {
        let (opened_ms, idle, frames) = Default::default();
        Self { target, place, credentials, traffic, opened_ms, idle, frames }
    }

    /// A pool without metrics, for a node that may not be a member.
    pub(crate) fn uncounted(target: NodeId, address: &str, credentials: Credentials) -> Self {
        let place = NodeDiscovery::new(address.to_owned(), None);
        Self::new(target, place, credentials, Arc::new(Traffic::uncounted()))
    }

    pub(crate) const fn target(&self) -> NodeId {
        self.target
    }

    /// The member's address in the membership.
    pub(crate) fn address(&self) -> &str {
        self.place.address()
    }

    /// When the newest connection was opened, Unix milliseconds; 0 for none yet.
    pub(crate) fn opened_ms(&self) -> u64 {
        self.opened_ms.load(Ordering::Relaxed)
    }

    /// The remote address of the last connection to the member.
    pub(crate) fn last_address(&self) -> Option<SocketAddr> {
        self.traffic.last_address()
    }

    /// Sends `body` to `path` and reads the whole answer, all before `deadline`.
    pub(crate) async fn call(
        &self,
        path: &'static str,
        body: impl Into<Outgoing>,
        deadline: Instant,
    ) -> Result<Bytes, CallError> {
        self.call_unless(path, body, deadline, std::future::pending()).await
    }

    /// Like [`Self::call`], but cancelled when `given_up` completes. Returns [`CallError::NotSent`] if no part of the
    /// request can have been sent by then.
    pub(crate) async fn call_unless(
        &self,
        path: &'static str,
        body: impl Into<Outgoing>,
        deadline: Instant,
        given_up: impl Future<Output = ()>,
    ) -> Result<Bytes, CallError> {
        self.check_fence(path)?;
        let body = body.into();
        let stage = Stage::default();
        let question =
            RpcKind::at(path).filter(|_| body.size_hint().lower() <= frames::MAX_BODY_BYTES as u64);
        let exchange = async {
            if let Some(question) = question
                && let Some(asking) = self.frames.begin(|proof| self.is_outdated(proof))
            {
                return self.ask(question, asking, body, &stage).await;
            }
            let (response, connection) = self.exchange(path, body, &stage).await?;
            let answer = self.read(response).await?;
            if question.is_some() && self.frames.wants_connection() {
                crate::spawn(Arc::clone(&self.frames).upgrade(connection));
            } else {
                self.give_back(connection);
            }
            Ok(answer)
        };
        let answer = tokio::select! {
            biased;
            answer = timeout_at(deadline, exchange) => answer.map_err(|_| self.late(&stage)),
            () = given_up => Err(self.given_up(&stage)),
        };
        let answer = answer.and_then(|answer| answer);
        match &answer {
            Ok(answer) => self.traffic.received(answer.len() as u64),
            Err(_) => self.traffic.failed(),
        }
        answer
    }

    /// Whether a small request would use a framed connection now.
    pub(crate) fn has_frames(&self) -> bool {
        self.frames.has_room()
    }

    /// The network's round-trip time, once it is known.
    pub(crate) fn min_round_trip(&self) -> Option<Duration> {
        self.traffic.min_round_trip()
    }

    /// Sends a request on the framed connection.
    async fn ask(
        &self,
        question: RpcKind,
        asking: PendingRequest,
        body: Outgoing,
        stage: &Stage,
    ) -> Result<Bytes, CallError> {
        self.traffic.sent(body.size_hint().lower());
        let answer = asking.ask(question, &body, || stage.set(Stage::SENT)).await;
        let answer = answer.map_err(|unanswered| match unanswered {
            Unanswered::NotSent => self.not_sent("its connection is closing"),
            Unanswered::Lost => self.lost("the connection was closed"),
        })?;
        let status = StatusCode::from_u16(answer.what).map_err(|error| self.lost(error))?;
        self.judge(status, answer.body)
    }

    /// Sends `body` to `path` without a deadline. Returns the streaming response and its connection.
    pub(crate) async fn send(
        &self,
        path: &'static str,
        body: Outgoing,
    ) -> Result<(Response<Incoming>, Connection), CallError> {
        self.check_fence(path)?;
        self.exchange(path, body, &Stage::default()).await
    }

    fn check_fence(&self, path: &str) -> Result<(), CallError> {
        let is_fenced = self.credentials.fences(self.target, path);
        if is_fenced { Err(self.not_sent(FENCED)) } else { Ok(()) }
    }

    async fn exchange(
        &self,
        path: &'static str,
        body: Outgoing,
        stage: &Stage,
    ) -> Result<(Response<Incoming>, Connection), CallError> {
        let (mut connection, mut fresh) = self.obtain(stage).await?;
        self.traffic.sent(body.size_hint().lower());
        let mut request = Request::new(body);
        *request.method_mut() = Method::POST;
        *request.uri_mut() = hyper::Uri::from_static(path);
        request
            .headers_mut()
            .extend(self.credentials.generation_for(path).map(|number| (GENERATION, number)));
        loop {
            if connection.sender.ready().await.is_ok() || fresh {
                stage.set(Stage::SENT);
                match connection.sender.try_send_request(request).await {
                    Ok(response) => return Ok((response, connection)),
                    Err(mut error) => match error.take_message() {
                        // The peer had closed this idle connection and nothing was sent, so retry on another.
                        Some(unsent) if !fresh => request = unsent,
                        Some(_) => return Err(self.not_sent(error.error())),
                        None => return Err(self.lost(error.error())),
                    },
                }
            }
            (connection, fresh) = self.obtain(stage).await?;
        }
    }

    /// Takes an idle connection or opens one. The flag is true for a new connection.
    async fn obtain(&self, stage: &Stage) -> Result<(Connection, bool), CallError> {
        stage.set(Stage::CONNECTING);
        match self.take() {
            Some(connection) => Ok((connection, false)),
            // Boxed because it is rare: inline, the handshakes would enlarge the future of every call.
            None => Ok((Box::pin(self.connect(stage)).await?, true)),
        }
    }

    async fn connect(&self, stage: &Stage) -> Result<Connection, CallError> {
        let connected = self.open(stage).await;
        self.traffic.connected(
            connected.as_ref().ok().map(|(address, connection)| (*address, connection.proof.version)),
        );
        let (_, connection) = connected?;
        self.opened_ms.store(host::unix_ms(), Ordering::Relaxed);
        Ok(connection)
    }

    /// Opens a connection and verifies that the peer is the expected member.
    async fn open(&self, stage: &Stage) -> Result<(SocketAddr, Connection), CallError> {
        let (address, stream, met) = self.meet(stage).await?;
        self.recognize(&met)?;
        let (sender, connection) =
            http1::handshake(TokioIo::new(stream)).await.map_err(|error| self.not_sent(error))?;
        // Ends with the connection; its errors reach the caller through the request.
        crate::spawn(async move { drop(connection.with_upgrades().await) });
        Ok((
            address,
            Connection {
                sender,
                proof: Proof { root: met.root, version: met.version, since: Instant::now() },
            },
        ))
    }

    /// Connects and authenticates the peer, without checking its identity.
    async fn meet(&self, stage: &Stage) -> Result<(SocketAddr, Stream, AuthenticatedPeer), CallError> {
        let failed = |error: io::Error| self.unconnected(&error, Some(error.kind()));
        let stream = self.place.connect(CONNECT_TIMEOUT).await.map_err(failed)?;
        stream.set_nodelay().map_err(failed)?;
        let address = stream.peer_addr().map_err(failed)?;
        stage.set(Stage::PROVING);
        let met = timeout(HANDSHAKE_TIMEOUT, self.authenticate(stream)).await.map_err(|_| {
            self.place.reached_wrong_node();
            self.silent()
        })?;
        let (stream, met) = met.map_err(|error| self.unproven(&error))?;
        Ok((address, stream, met))
    }

    async fn authenticate(&self, socket: Socket) -> Result<(Stream, AuthenticatedPeer), HandshakeError> {
        let stream = socket.call(&self.credentials.tls, self.address(), self.target).await?;
        handshake::connect(stream, &self.credentials, self.target).await
    }

    /// Whether a new connection is refused, or is accepted and dropped, as by a TCP proxy whose target is down.
    pub(crate) async fn is_port_closed(&self, deadline: Instant) -> bool {
        let met = async { self.authenticate(self.place.connect(CONNECT_TIMEOUT).await?).await };
        matches!(timeout_at(deadline, met).await, Ok(Err(error)) if error.is_hang_up())
    }

    /// Opens a connection for the next call.
    pub(crate) async fn open_ahead(&self, deadline: Instant) -> Result<(), CallError> {
        let stage = Stage::default();
        let connected = timeout_at(deadline, self.connect(&stage)).await;
        self.give_back(connected.unwrap_or_else(|_| Err(self.late(&stage)))?);
        Ok(())
    }

    /// Checks that the peer is this member, or a node that knows the secret and has no cluster yet.
    pub(crate) async fn probe(&self, deadline: Instant) -> Result<(), CallError> {
        let met = self.greet(deadline).await?;
        if met.verdict == Verdict::NoCluster { Ok(()) } else { self.recognize(&met) }
    }

    /// Performs only the handshake, and returns the authenticated peer.
    pub(crate) async fn greet(&self, deadline: Instant) -> Result<AuthenticatedPeer, CallError> {
        let stage = Stage::default();
        let met = timeout_at(deadline, self.meet(&stage)).await;
        Ok(met.unwrap_or_else(|_| Err(self.late(&stage)))?.2)
    }

    /// Checks that an authenticated peer is the expected member and has accepted the connection.
    fn recognize(&self, met: &AuthenticatedPeer) -> Result<(), CallError> {
        let (status, reason) = match met.verdict {
            Verdict::Welcome => return Ok(()),
            Verdict::NoCluster => {
                self.place.reached_wrong_node();
                return Err(self.not_sent("the peer belongs to no cluster"));
            }
            Verdict::Full => {
                return Err(self.not_sent("the peer's connection limit for this node is reached"));
            }
            Verdict::OtherCluster => {
                (StatusCode::CONFLICT, format!("this node belongs to the cluster {}", met.cluster))
            }
            Verdict::OtherNode => (
                StatusCode::MISDIRECTED_REQUEST,
                format!("this is node {}, not the requested node", met.node),
            ),
        };
        self.place.reached_wrong_node();
        Err(CallError::Refused { address: self.address().to_owned(), status, reason })
    }

    fn unproven(&self, error: &HandshakeError) -> CallError {
        if !matches!(error, HandshakeError::Connection(_)) {
            self.place.reached_wrong_node();
        }
        let status = match error {
            HandshakeError::Secret => StatusCode::UNAUTHORIZED,
            HandshakeError::NoCommonVersion { .. } => StatusCode::UPGRADE_REQUIRED,
            _ => return self.not_sent(error),
        };
        CallError::Refused { address: self.address().to_owned(), status, reason: error.to_string() }
    }

    async fn read(&self, response: Response<Incoming>) -> Result<Bytes, CallError> {
        let status = response.status();
        let answer =
            read_body(response.into_body(), MAX_ANSWER_BYTES).await.map_err(|error| self.lost(error))?;
        self.judge(status, answer)
    }

    /// Turns a status other than success into an error.
    pub(crate) fn judge(&self, status: StatusCode, answer: Bytes) -> Result<Bytes, CallError> {
        if status.is_success() {
            return Ok(answer);
        }
        let reason = String::from_utf8_lossy(&answer).into_owned();
        if status == StatusCode::INTERNAL_SERVER_ERROR {
            return Err(self.lost(reason));
        }
        Err(CallError::Refused { address: self.address().to_owned(), status, reason })
    }

    /// Whether a connection must be replaced because its protocol version is refused, or the secret has changed. During
    /// rotation the peer may still use the old secret for new connections too, so the minimum age avoids reconnecting for
    /// every call.
    fn is_outdated(&self, proof: &Proof) -> bool {
        self.credentials.plaintext.refuses(proof.version)
            || proof.since.elapsed() >= MAX_IDLE_AGE && proof.root != self.credentials.secrets.roots().own
    }

    fn take(&self) -> Option<Connection> {
        let mut idle = self.idle.lock().unwrap_or_else(PoisonError::into_inner);
        while let Some((connection, since)) = idle.pop() {
            if !connection.sender.is_closed()
                && since.elapsed() < MAX_IDLE_AGE
                && !self.is_outdated(&connection.proof)
            {
                return Some(connection);
            }
        }
        None
    }

    /// Keeps a connection for the next request.
    pub(crate) fn give_back(&self, connection: Connection) {
        let mut idle = self.idle.lock().unwrap_or_else(PoisonError::into_inner);
        if !connection.sender.is_closed() && idle.len() < MAX_IDLE {
            idle.push((connection, Instant::now()));
        }
    }

    fn not_sent(&self, reason: impl std::fmt::Display) -> CallError {
        self.unconnected(reason, None)
    }

    fn unconnected(&self, reason: impl std::fmt::Display, kind: Option<io::ErrorKind>) -> CallError {
        CallError::NotSent { address: self.address().to_owned(), reason: reason.to_string(), kind }
    }

    fn silent(&self) -> CallError {
        self.not_sent("it accepts the connection but does not respond")
    }

    /// The error for a timeout. The outcome is unknown only if the request may have been sent.
    fn late(&self, stage: &Stage) -> CallError {
        match stage.0.load(Ordering::Relaxed) {
            Stage::CONNECTING => {
                self.unconnected("the connection attempt timed out", Some(io::ErrorKind::TimedOut))
            }
            Stage::PROVING => self.silent(),
            _ => self.lost("the deadline has passed"),
        }
    }

    /// The error for a cancellation. The outcome is unknown only if the request may have been sent.
    fn given_up(&self, stage: &Stage) -> CallError {
        let reason = "the request was cancelled";
        if stage.0.load(Ordering::Relaxed) == Stage::SENT { self.lost(reason) } else { self.not_sent(reason) }
    }

    pub(crate) fn lost(&self, reason: impl std::fmt::Display) -> CallError {
        CallError::Lost { address: self.address().to_owned(), reason: reason.to_string() }
    }
}

/// Why a body could not be read.
#[derive(Debug, thiserror::Error)]
pub(crate) enum BodyError {
    #[error("the body is longer than {0} bytes")]
    TooLong(usize),
    #[error(transparent)]
    Connection(#[from] hyper::Error),
}

/// Reads a body into one buffer; a body of one frame is not copied.
pub(crate) async fn read_body(mut body: Incoming, limit: usize) -> Result<Bytes, BodyError> {
    let expected = usize::try_from(body.size_hint().lower()).unwrap_or(usize::MAX);
    if expected > limit {
        return Err(BodyError::TooLong(limit));
    }
    let mut first = Bytes::new();
    let mut whole = BytesMut::new();
    while let Some(frame) = body.frame().await {
        let Ok(data) = frame?.into_data() else { continue };
        if whole.len() + first.len() + data.len() > limit {
            return Err(BodyError::TooLong(limit));
        }
        if data.len() >= expected && first.is_empty() && whole.is_empty() {
            first = data;
            continue;
        }
        if whole.is_empty() {
            whole.reserve(expected.max(first.len() + data.len()));
            whole.extend_from_slice(&std::mem::take(&mut first));
        }
        whole.extend_from_slice(&data);
    }
    Ok(if whole.is_empty() { first } else { whole.freeze() })
}

#[cfg(test)]
mod tests {

    use super::*;

    #[tokio::test]
    async fn idle_connections_are_kept_up_to_the_limit() {
        let (peers, address, _requests) = crate::network::mock::start().await;
        let pool = peers.at(1, &address);
        for count in 1..=MAX_IDLE + 1 {
            pool.open_ahead(Instant::now() + Duration::from_secs(20)).await.unwrap();
            assert_eq!(pool.idle.lock().unwrap().len(), count.min(MAX_IDLE));
        }
    }
}
