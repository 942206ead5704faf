//! The connection pool.
//!
//! Kiwi processes one request per connection at a time, so each connection has at most one in flight and there are
//! many connections.

use std::io;
use std::net::IpAddr;
use std::sync::{Arc, LazyLock};
use std::time::Duration;

use adapter_api::blocking;
use bytes::{Bytes, BytesMut};
use conf::Storage;
use parking_lot::Mutex;
use redis_protocol::resp2::decode::decode_bytes_mut;
use redis_protocol::resp2::types::BytesFrame;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;
use tokio::sync::Semaphore;
use tokio::time::{sleep, timeout};

use super::error::RequestError;
use super::framing::Framing;
use super::limits::{LARGE_REPLY_LOCAL, SAFE_REPLY, SAFE_REPLY_LOCAL, large_local_reply};
use super::liveness::Liveness;
use super::request::Request;
use super::sockets::{self, Ends, Peers, Registration};

/// Timeout for connecting.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(2);
/// How often Kiwi is pinged during a slow request.
const PING_INTERVAL: Duration = Duration::from_millis(500);
/// A peer is not Kiwi if it sends more than this, and more than twice its send buffer.
const MAX_REPLY: usize = 64 << 20;
/// A connection frees its buffer after a longer reply. The pool would otherwise keep one for each connection.
const MAX_IDLE_BUFFER: usize = 16 << 10;

/// The pool of connections.
pub(crate) struct Client {
    /// Kiwi's address, credentials and limits.
    config: Storage,
    idle: Mutex<Vec<Connection>>,
    permits: Semaphore,
    liveness: Arc<Liveness>,
    /// A reply that has begun, and then pauses for this long, is truncated.
    max_reply_pause: Option<Duration>,
    /// Those of the newest connection.
    ends: Mutex<Option<Ends>>,
}

struct Connection {
    _registration: Registration,
    stream: TcpStream,
    input: BytesMut,
}

impl Client {
    /// Must be called on a runtime.
    pub(crate) fn new(config: &Storage) -> Self {
        Self { liveness: Liveness::start(), ..Self::unwatched(config) }
    }

    /// A pool without the timer that detects a hung Kiwi.
    pub(crate) fn unwatched(config: &Storage) -> Self {
        Self {
            config: config.clone(),
            idle: Mutex::default(),
            permits: Semaphore::new(config.connections),
            liveness: Arc::default(),
            max_reply_pause: None,
            ends: Mutex::default(),
        }
    }

    /// For requests whose replies can have any size. Kiwi writes a reply at once, and drops what does not fit.
    pub(crate) fn with_max_reply_pause(self, pause: Duration) -> Self {
        Self { max_reply_pause: Some(pause), ..self }
    }

    /// The clients of Kiwi other than this process. Needs an earlier request.
    pub(crate) async fn other_clients(&self) -> io::Result<Peers> {
        let ends = *self.ends.lock();
        sockets::other_clients(ends.ok_or(io::ErrorKind::NotConnected)?).await
    }

    /// Whether Kiwi answers at all.
    pub(crate) fn liveness(&self) -> &Liveness {
        &self.liveness
    }

    /// Bytes of values to ask for in one reply.
    pub(crate) fn safe_reply(&self) -> usize {
        if self.is_loopback() { SAFE_REPLY_LOCAL } else { SAFE_REPLY }
    }

    /// Like `safe_reply`, for requests that make Kiwi read a whole key.
    pub(crate) fn large_reply(&self) -> usize {
        if self.is_loopback() { large_local_reply() } else { SAFE_REPLY }
    }

    fn is_loopback(&self) -> bool {
        let host = self.config.address.rsplit_once(':').map_or("", |(host, _)| host);
        let host = host.trim_start_matches('[').trim_end_matches(']');
        host == "localhost" || host.parse().is_ok_and(|ip: IpAddr| ip.is_loopback())
    }

    /// Timeout for one reply.
    pub(crate) fn timeout(&self) -> Duration {
        self.config.timeout
    }

    pub(crate) fn address(&self) -> &str {
        &self.config.address
    }

    /// Sends requests one after the other on one connection and returns the replies. Stops at the first error.
    pub(crate) async fn call_all(&self, requests: Vec<Request>) -> Result<Vec<BytesFrame>, RequestError> {
        // The semaphore is never closed.
        let _permit = self.permits.acquire().await;
        let _waiting = self.liveness.waiting();
        let idle = self.idle.lock().pop();
        let mut connection = match idle {
            Some(connection) => connection,
            None => self.connect().await?,
        };
        let mut replies = Vec::with_capacity(requests.len());
        for request in requests {
            let reply = self.exchange(&mut connection, request).await;
            if matches!(reply, Ok(_) | Err(RequestError::Refused { .. })) {
                self.liveness.heard();
            }
            replies.push(reply?);
        }
        self.idle.lock().push(connection);
        Ok(replies)
    }

    /// Sends one request.
    pub(crate) async fn call(&self, request: Request) -> Result<BytesFrame, RequestError> {
        let mut replies = self.call_all(vec![request]).await?;
        replies.pop().ok_or_else(|| self.no_answer("no reply"))
    }

    /// The length of a list; none if the key has another type.
    pub(crate) async fn list_len(&self, key: &[u8]) -> Result<Option<u64>, RequestError> {
        match self.call(Request::new(&[b"LLEN", key])).await {
            Ok(BytesFrame::Integer(len)) => Ok(u64::try_from(len).ok()),
            Err(error) if !error.is_wrong_type() => Err(error),
            _ => Ok(None),
        }
    }

    /// Sends a request whose duration cannot be estimated. A busy Kiwi still answers `PING`, and a hung one does not.
    pub(crate) async fn call_slow(&self, request: Request) -> Result<BytesFrame, RequestError> {
        let pinging = async {
            loop {
                sleep(PING_INTERVAL).await;
                // All connections of the pool may be waiting behind the slow request.
                if let Ok(mut connection) = self.connect().await
                    && self.exchange(&mut connection, Request::new(&[b"PING"])).await.is_ok()
                {
                    self.liveness.heard();
                }
            }
        };
        tokio::select! {
            reply = self.call(request) => reply,
            never = pinging => never,
        }
    }

    /// Closes idle connections: the process they lead to may be gone.
    pub(crate) fn reset(&self) {
        self.idle.lock().clear();
    }

    async fn connect(&self) -> Result<Connection, RequestError> {
        let (address, connecting) = (self.config.address.clone(), sockets::connecting().await);
        let stream = match timeout(CONNECT_TIMEOUT, TcpStream::connect(&address)).await {
            Ok(Ok(stream)) => stream,
            Ok(Err(error)) if error.kind() == io::ErrorKind::ConnectionRefused => {
                return Err(RequestError::NotListening { address });
            }
            Ok(Err(error)) => return Err(RequestError::Connect { address, reason: error.to_string() }),
            Err(_) => return Err(RequestError::Connect { address, reason: "it does not answer".to_owned() }),
        };
        let registration = match stream.set_nodelay(true).and_then(|()| Registration::new(&stream)) {
            Ok(registration) => registration,
            Err(error) => return Err(RequestError::Connect { address, reason: error.to_string() }),
        };
        drop(connecting);
        *self.ends.lock() = Some(registration.0);
        let mut connection = Connection { _registration: registration, stream, input: BytesMut::new() };
        let Storage { username, password, .. } = &self.config;
        let login = match (username.is_empty(), password.is_empty()) {
            (_, true) => return Ok(connection),
            (true, false) => Request::new(&[b"AUTH", password.as_bytes()]),
            // Kiwi's AUTH takes no username, so use HELLO. Version 2, because replies are parsed as RESP2.
            (false, false) => {
                Request::new(&[b"HELLO", b"2", b"AUTH", username.as_bytes(), password.as_bytes()])
            }
        };
        self.exchange(&mut connection, login).await.map_err(|failure| match failure {
            RequestError::Refused { error, .. } => RequestError::Connect {
                address,
                reason: format!("storage.password is not accepted: {error}"),
            },
            other => other,
        })?;
        Ok(connection)
    }

    async fn exchange(
        &self,
        connection: &mut Connection,
        request: Request,
    ) -> Result<BytesFrame, RequestError> {
        let request = request.encode();
        let reply =
            match timeout(self.config.timeout, connection.exchange(&request, self.max_reply_pause)).await {
                Ok(Ok(Some(reply))) => reply,
                Ok(Ok(None)) => return Err(RequestError::Truncated { address: self.config.address.clone() }),
                Ok(Err(error)) => return Err(self.no_answer(error)),
                Err(_) => return Err(self.no_answer("it timed out")),
            };
        match reply {
            BytesFrame::Error(error) if error.starts_with("NOAUTH") => Err(RequestError::Connect {
                address: self.config.address.clone(),
                reason: "it requires a password (NOAUTH); set storage.password".to_owned(),
            }),
            BytesFrame::Error(error) => Err(RequestError::Refused {
                address: self.config.address.clone(),
                request: name(&request),
                error: error.to_string(),
            }),
            reply => Ok(reply),
        }
    }

    /// The error for a request whose outcome is unknown.
    pub(crate) fn no_answer(&self, reason: impl ToString) -> RequestError {
        RequestError::NoAnswer { address: self.config.address.clone(), reason: reason.to_string() }
    }
}

/// The name of the command in an encoded request.
fn name(request: &Bytes) -> String {
    let name = request.split(|byte| *byte == b'\n').nth(2).unwrap_or_default();
    String::from_utf8_lossy(name).trim_end().to_owned()
}

fn invalid(reason: impl ToString) -> io::Error {
    io::Error::new(io::ErrorKind::InvalidData, reason.to_string())
}

impl Connection {
    /// Returns `None` if the reply pauses for longer than `max_pause`.
    async fn exchange(
        &mut self,
        request: &Bytes,
        max_pause: Option<Duration>,
    ) -> io::Result<Option<BytesFrame>> {
        self.stream.write_all(request).await?;
        let mut framing = Framing::new();
        let longest = LazyLock::new(|| 4 * large_local_reply());
        while !framing.is_complete(&self.input) {
            if self.input.len() > MAX_REPLY && self.input.len() > *longest {
                return Err(invalid("its reply is too long"));
            }
            let max_pause = max_pause.filter(|_| !self.input.is_empty());
            let reading = self.stream.read_buf(&mut self.input);
            let read = match max_pause {
                Some(pause) => timeout(pause, reading).await.ok(),
                None => Some(reading.await),
            };
            let Some(read) = read else { return Ok(None) };
            if read? == 0 {
                return Err(io::ErrorKind::UnexpectedEof.into());
            }
        }
        let len = self.input.len();
        let mut decode = || decode_bytes_mut(&mut self.input);
        let decoded = if len > LARGE_REPLY_LOCAL { blocking(decode) } else { decode() };
        let (frame, ..) = decoded.map_err(invalid)?.ok_or_else(|| invalid("its reply is malformed"))?;
        if !self.input.is_empty() {
            return Err(invalid("it sent more replies than requests"));
        }
        if len > MAX_IDLE_BUFFER {
            self.input = BytesMut::new();
        }
        Ok(Some(frame))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::embedded::tests::around;

    #[tokio::test]
    async fn an_incomplete_reply_is_refused_only_above_the_limit() {
        use io::ErrorKind::{InvalidData, UnexpectedEof};
        let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
        for (len, kind) in around(MAX_REPLY).into_iter().zip([UnexpectedEof, UnexpectedEof, InvalidData]) {
            let stream = TcpStream::connect(listener.local_addr().unwrap()).await.unwrap();
            let (mut server, _) = listener.accept().await.unwrap();
            let mut reply = format!("${}\r\n", 2 * MAX_REPLY).into_bytes();
            reply.resize(len, b'x');
            tokio::spawn(async move { server.write_all(&reply).await });
            let _registration = Registration::new(&stream).unwrap();
            let mut connection = Connection { _registration, stream, input: BytesMut::new() };
            assert_eq!(connection.exchange(&Bytes::new(), None).await.unwrap_err().kind(), kind);
        }
    }
}
