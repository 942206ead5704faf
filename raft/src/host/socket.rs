//! Connections between nodes: TCP, or pipes to a simulated network.

use std::io;
use std::net::SocketAddr;
use std::sync::Arc;

use tls::Stream;
use tokio::io::DuplexStream;
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::Mutex;
use tokio::sync::mpsc::UnboundedReceiver;

use crate::listener::Acceptor;

/// The socket on which a node listens for its peers. The port closes when the last clone is dropped.
#[derive(Clone)]
pub struct PeerListener(Arc<Source>);

enum Source {
    Tcp(Acceptor),
    Simulated(Mutex<UnboundedReceiver<(DuplexStream, SocketAddr)>>),
}

impl From<TcpListener> for PeerListener {
    fn from(listener: TcpListener) -> Self {
        Self(Arc::new(Source::Tcp(Acceptor::new("raft", listener))))
    }
}

impl PeerListener {
    /// A listener whose connections come from a simulated network, each with the caller's address.
    pub fn simulated(connections: UnboundedReceiver<(DuplexStream, SocketAddr)>) -> Self {
        Self(Arc::new(Source::Simulated(Mutex::new(connections))))
    }

    /// The address of the socket. A simulated listener has none, so its node sends no datagrams.
    pub(crate) fn local_addr(&self) -> io::Result<SocketAddr> {
        match &*self.0 {
            Source::Tcp(acceptor) => acceptor.local_addr(),
            Source::Simulated(_) => Err(io::ErrorKind::Unsupported.into()),
        }
    }

    /// The next connection. Cancel-safe.
    pub(crate) async fn accept(&self) -> (Socket, SocketAddr) {
        match &*self.0 {
            Source::Tcp(acceptor) => {
                let (stream, address) = acceptor.accept().await;
                (Socket::Tcp(stream), address)
            }
            Source::Simulated(connections) => match connections.lock().await.recv().await {
                Some((pipe, address)) => (Socket::Simulated(Box::new((pipe, address))), address),
                None => std::future::pending().await,
            },
        }
    }
}

/// A connection before its TLS handshake. A simulated one is never encrypted.
pub(crate) enum Socket {
    Tcp(TcpStream),
    /// With the address of the other end.
    Simulated(Box<(DuplexStream, SocketAddr)>),
}

impl Socket {
    pub(crate) async fn connect(address: SocketAddr) -> io::Result<Self> {
        match super::simulated() {
            None => TcpStream::connect(address).await.map(Self::Tcp),
            Some(host) => Ok(Self::Simulated(Box::new((host.connect(address).await?, address)))),
        }
    }

    pub(crate) fn set_nodelay(&self) -> io::Result<()> {
        match self {
            Self::Tcp(stream) => stream.set_nodelay(true),
            Self::Simulated(_) => Ok(()),
        }
    }

    pub(crate) fn peer_addr(&self) -> io::Result<SocketAddr> {
        match self {
            Self::Tcp(stream) => stream.peer_addr(),
            Self::Simulated(simulated) => Ok(simulated.1),
        }
    }

    /// See [`tls::Port::accept`].
    pub(crate) fn accept(self, port: &tls::Port) -> Stream {
        match self {
            Self::Tcp(stream) => port.accept(stream),
            Self::Simulated(simulated) => Stream::pipe(simulated.0),
        }
    }

    /// See [`tls::Port::call`].
    pub(crate) async fn call(self, port: &tls::Port, address: &str, node: u64) -> io::Result<Stream> {
        match self {
            Self::Tcp(stream) => port.call(stream, address, node).await,
            Self::Simulated(simulated) => Ok(Stream::pipe(simulated.0)),
        }
    }
}
