//! Detects TLS from a connection's first byte, which no Redis, HTTP or peer request shares with a TLS handshake. One
//! port can therefore serve both while a cluster migrates to TLS.

use std::future::poll_fn;
use std::io::{self, ErrorKind, IoSlice};
use std::mem::MaybeUninit;
use std::net::SocketAddr;
use std::pin::Pin;
use std::task::{Context, Poll, ready};
use std::time::Duration;

use conf::CertificateUser;
use futures_util::FutureExt;
use socket2::SockRef;
use tokio::io::{AsyncRead, AsyncWrite, BufReader, DuplexStream, Interest, ReadBuf};
use tokio::net::{TcpStream, UnixStream};
use tokio::task::unconstrained;
use tokio::time::{Timeout, timeout};
use tokio_rustls::{Accept, TlsAcceptor, TlsStream, client};

use crate::certificate::{self, CertificateInfo};
use crate::refused;
use crate::shared::{Offer, SharedKeys};

/// The type of the record that a handshake begins with.
const HANDSHAKE: u8 = 0x16;
/// The handshake timeout, from the first byte. A stalled handshake holds memory and a connection slot until then.
const HANDSHAKE_TIMEOUT: Duration = Duration::from_secs(10);

/// The name of the port between nodes, in logs and metrics.
pub(crate) const PEER_PORT: &str = "raft";
/// rustls asks for 4 KiB at a time, which is too many system calls for log entries and snapshots.
pub(crate) const PEER_READ_BYTES: usize = 64 << 10;
/// The label of the `tls-exporter` channel binding; see RFC 9266.
const BINDING_LABEL: &[u8] = b"EXPORTER-Channel-Binding";

/// The socket under TLS.
type Buffered = BufReader<TcpStream>;

/// How a connection crosses the network.
#[derive(Clone, Copy, Debug)]
pub enum Transport {
    /// Without encryption.
    Plaintext,
    /// With TLS. Only the two ends of this very session have the same channel binding.
    Tls([u8; 32]),
}

/// A plaintext or TLS connection.
pub struct Stream(State);

enum State {
    Plain(TcpStream),
    Unix(UnixStream),
    Pipe(DuplexStream),
    /// Waiting for the first byte.
    New {
        stream: Option<Box<Buffered>>,
        acceptor: TlsAcceptor,
        takes_plain: bool,
        port: &'static str,
    },
    Accepting(Pin<Box<Timeout<Accept<Buffered>>>>, &'static str, Option<SocketAddr>),
    Encrypted(Box<TlsStream<Buffered>>),
    /// The handshake has failed.
    Failed,
}

impl State {
    fn accepting(socket: Buffered, acceptor: &TlsAcceptor, port: &'static str) -> Self {
        // A failed handshake consumes the socket, so get the address now.
        let address = socket.get_ref().peer_addr().ok();
        Self::Accepting(Box::pin(timeout(HANDSHAKE_TIMEOUT, acceptor.accept(socket))), port, address)
    }
}

impl std::fmt::Debug for Stream {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str(match self.0 {
            State::Plain(_) | State::Unix(_) | State::Pipe(_) => "a plain connection",
            State::Encrypted(_) => "an encrypted connection",
            State::New { .. } | State::Accepting(..) => "a connection before its handshake",
            State::Failed => "a connection whose handshake has failed",
        })
    }
}

impl Stream {
    /// A connection that is not encrypted.
    pub(crate) fn plain(stream: TcpStream) -> Self {
        Self(State::Plain(stream))
    }

    /// A connection to a Unix socket, which is not encrypted.
    pub fn unix(stream: UnixStream) -> Self {
        Self(State::Unix(stream))
    }

    /// An in-process connection, as the simulator uses.
    pub fn pipe(pipe: DuplexStream) -> Self {
        Self(State::Pipe(pipe))
    }

    /// An inbound connection whose first byte selects plaintext or TLS.
    pub(crate) fn accepted(
        stream: Buffered,
        acceptor: TlsAcceptor,
        takes_plain: bool,
        port: &'static str,
    ) -> Self {
        Self(State::New { stream: Some(Box::new(stream)), acceptor, takes_plain, port })
    }

    /// An outbound TLS connection.
    pub(crate) fn called(stream: client::TlsStream<Buffered>) -> Self {
        Self(State::Encrypted(Box::new(stream.into())))
    }

    /// How the connection crosses the network, after any handshake. `None` if it stays on this machine by its nature.
    pub async fn transport(&mut self) -> io::Result<Option<Transport>> {
        self.open().await?;
        let binding = match &self.0 {
            State::Unix(_) | State::Pipe(_) => return Ok(None),
            State::Encrypted(stream) => match &**stream {
                TlsStream::Client(own) => {
                    own.get_ref().1.export_keying_material([0; 32], BINDING_LABEL, None)
                }
                TlsStream::Server(own) => {
                    own.get_ref().1.export_keying_material([0; 32], BINDING_LABEL, None)
                }
            },
            _ => return Ok(Some(Transport::Plaintext)),
        };
        Ok(Some(Transport::Tls(binding.map_err(io::Error::other)?)))
    }

    /// Encrypts the rest of a plaintext connection to another node.
    pub async fn connect_shared(self, offer: Offer) -> io::Result<Self> {
        Ok(Self::called(offer.complete(self.into_buffered()?).await?))
    }

    /// Encrypts the rest of a plaintext connection from another node.
    pub async fn accept_shared(self, keys: &SharedKeys) -> io::Result<Self> {
        let mut stream = Self(State::accepting(self.into_buffered()?, &keys.acceptor()?, PEER_PORT));
        stream.open().await?;
        Ok(stream)
    }

    fn into_buffered(self) -> io::Result<Buffered> {
        let State::Plain(socket) = self.0 else { return Err(ErrorKind::Unsupported.into()) };
        Ok(BufReader::with_capacity(PEER_READ_BYTES, socket))
    }

    /// The node ID in the peer's certificate. `None` if there is no certificate or it has no node ID.
    pub fn node(&self) -> Option<u64> {
        let State::Encrypted(stream) = &self.0 else { return None };
        CertificateInfo::of(stream.get_ref().1.peer_certificates()?.first()?)?.node
    }

    /// The user names that the peer's certificate may map to. `None` before the handshake or without a certificate.
    pub fn users(&self, by: CertificateUser) -> Option<Vec<String>> {
        let State::Encrypted(stream) = &self.0 else { return None };
        Some(certificate::users(stream.get_ref().1.peer_certificates()?.first()?, by))
    }

    /// Whether the other end is known to have closed its sending side, even if unread input comes before that.
    pub fn is_closed_by_peer(&self) -> bool {
        let of_tcp = |socket| {
            (
                SockRef::from(socket),
                unconstrained(TcpStream::ready(socket, Interest::READABLE)).now_or_never(),
            )
        };
        let (socket, ready) = match &self.0 {
            State::Plain(socket) => of_tcp(socket),
            State::Encrypted(stream) => of_tcp(stream.get_ref().0.get_ref()),
            State::Unix(socket) => {
                (SockRef::from(socket), unconstrained(socket.ready(Interest::READABLE)).now_or_never())
            }
            State::Pipe(_) | State::New { .. } | State::Accepting(..) | State::Failed => return false,
        };
        // Input can be read before the runtime has seen the event that came with it, so the socket is asked too.
        matches!(ready, Some(Ok(ready)) if ready.is_read_closed())
            || match socket.peek(&mut [MaybeUninit::uninit()]) {
                Ok(unread) => unread == 0,
                Err(error) => error.kind() == ErrorKind::ConnectionReset,
            }
    }

    /// Completes TLS detection and any handshake. Reads and writes do this implicitly.
    pub async fn open(&mut self) -> io::Result<()> {
        poll_fn(|cx| self.poll_open(cx)).await
    }

    fn poll_open(&mut self, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        loop {
            match &mut self.0 {
                State::Plain(_) | State::Unix(_) | State::Pipe(_) | State::Encrypted(_) => {
                    return Poll::Ready(Ok(()));
                }
                State::New { stream, acceptor, takes_plain, port } => {
                    let Some(new) = stream.as_mut() else { return Poll::Ready(Err(gone())) };
                    let mut first = [0];
                    let seen = ready!(new.get_ref().poll_peek(cx, &mut ReadBuf::new(&mut first)))?;
                    let Some(new) = stream.take() else { return Poll::Ready(Err(gone())) };
                    self.0 = match (seen, first) {
                        (1, [HANDSHAKE]) => State::accepting(*new, acceptor, port),
                        (1, _) if !*takes_plain => {
                            self.0 = State::Failed;
                            let reason = "it is not encrypted, and this port requires TLS";
                            return Poll::Ready(Err(io::Error::new(ErrorKind::InvalidData, reason)));
                        }
                        _ => State::Plain(new.into_inner()),
                    };
                }
                State::Accepting(accepting, port, address) => {
                    let accepted = ready!(accepting.as_mut().poll(cx))
                        .unwrap_or_else(|_| Err(io::Error::new(ErrorKind::TimedOut, "it timed out")))
                        .inspect_err(|error| refused::tell(port, *address, error));
                    self.0 = State::Failed;
                    self.0 = State::Encrypted(Box::new(accepted?.into()));
                }
                State::Failed => return Poll::Ready(Err(gone())),
            }
        }
    }
}

fn gone() -> io::Error {
    ErrorKind::NotConnected.into()
}

impl AsyncRead for Stream {
    fn poll_read(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        ready!(self.poll_open(cx))?;
        match &mut self.0 {
            State::Plain(stream) => Pin::new(stream).poll_read(cx, buffer),
            State::Unix(stream) => Pin::new(stream).poll_read(cx, buffer),
            State::Pipe(pipe) => Pin::new(pipe).poll_read(cx, buffer),
            State::Encrypted(stream) => Pin::new(stream).poll_read(cx, buffer),
            _ => Poll::Ready(Err(gone())),
        }
    }
}

impl AsyncWrite for Stream {
    fn poll_write(mut self: Pin<&mut Self>, cx: &mut Context<'_>, bytes: &[u8]) -> Poll<io::Result<usize>> {
        ready!(self.poll_open(cx))?;
        match &mut self.0 {
            State::Plain(stream) => Pin::new(stream).poll_write(cx, bytes),
            State::Unix(stream) => Pin::new(stream).poll_write(cx, bytes),
            State::Pipe(pipe) => Pin::new(pipe).poll_write(cx, bytes),
            State::Encrypted(stream) => Pin::new(stream).poll_write(cx, bytes),
            _ => Poll::Ready(Err(gone())),
        }
    }

    fn poll_write_vectored(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        slices: &[IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        ready!(self.poll_open(cx))?;
        match &mut self.0 {
            State::Plain(stream) => Pin::new(stream).poll_write_vectored(cx, slices),
            State::Unix(stream) => Pin::new(stream).poll_write_vectored(cx, slices),
            State::Pipe(pipe) => Pin::new(pipe).poll_write_vectored(cx, slices),
            State::Encrypted(stream) => Pin::new(stream).poll_write_vectored(cx, slices),
            _ => Poll::Ready(Err(gone())),
        }
    }

    fn is_write_vectored(&self) -> bool {
        true
    }

    fn poll_flush(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        match &mut self.0 {
            State::Encrypted(stream) => Pin::new(stream).poll_flush(cx),
            // Nothing is written before the handshake, and plaintext streams do not buffer.
            _ => Poll::Ready(Ok(())),
        }
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        match &mut self.0 {
            State::Plain(stream) => Pin::new(stream).poll_shutdown(cx),
            State::Unix(stream) => Pin::new(stream).poll_shutdown(cx),
            State::Pipe(pipe) => Pin::new(pipe).poll_shutdown(cx),
            State::New { stream: Some(stream), .. } => Pin::new(stream).poll_shutdown(cx),
            State::Encrypted(stream) => Pin::new(stream).poll_shutdown(cx),
            _ => Poll::Ready(Ok(())),
        }
    }
}
