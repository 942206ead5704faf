//! The RESP server: accepts and serves connections, and drains them at shutdown.
//!
//! [`socket`] sets up a client's socket, and [`unix`] the Unix socket. [`stalls`] detects that the process was paused.

pub(crate) mod socket;
pub(crate) mod stalls;
pub(crate) mod unix;

use std::net::SocketAddr;
use std::os::fd::AsRawFd;
use std::sync::Arc;
use std::time::Duration;

use futures_util::future::OptionFuture;
use raft::Handle;
use raft::listener::{Accepted, Limits, Listener, Refusal, RejectionCounter, Slot};
use socket2::SockRef;
use tokio::net::{TcpListener, TcpStream, UnixListener};
use tokio::task::JoinSet;
use tokio_util::task::TaskTracker;

use crate::audit::{Event, Kind, Outcome};
use crate::clients::Directive;
use crate::cluster::adoption::{gate, resume};
use crate::cluster::shedding;
use crate::config::reload::Reloader;
use crate::connection::{Connection, TOO_MANY};
use crate::local_commands::sentinel;
use crate::server::socket::prepare;
use crate::shared::Shared;
use crate::users::protection;

/// How long connections have at shutdown to finish their current pipeline.
pub(crate) const DRAIN: Duration = Duration::from_secs(5);
/// The number of local connections allowed beyond `max_clients`, for administration.
const RESERVED: usize = 16;
/// The reply to a client beyond `max_clients_per_address`.
const TOO_MANY_FROM_ADDRESS: &str = "ERR max number of clients from one address reached";

/// A server of the Redis protocol over a storage.
pub struct Server {
    shared: Arc<Shared>,
    tls: tls::Port,
    connections: TaskTracker,
}

impl Server {
    /// A server that does not listen yet. A metrics recorder must be installed before, or nothing is recorded.
    pub fn new(handle: Handle, reloader: Arc<Reloader>) -> Self {
        let shared = Arc::new(Shared::new(handle, reloader));
        Self { shared, tls: tls::Port::plain(), connections: TaskTracker::new() }
    }

    /// Sets the TLS configuration for client connections.
    pub(crate) fn over(self, tls: tls::Port) -> Self {
        Self { tls, ..self }
    }

    /// The state that all connections share.
    pub(crate) fn shared(&self) -> Arc<Shared> {
        Arc::clone(&self.shared)
    }

    /// The number of connections.
    pub(crate) fn clients(&self) -> usize {
        self.shared.clients.len()
    }

    /// Serves until `shutdown`, then stops accepting and lets each connection finish its current pipeline. Connections
    /// still open after `drain` are closed. Returns whether all finished in time.
    pub async fn run(
        &self,
        listener: TcpListener,
        shutdown: impl Future<Output = ()>,
        drain: Duration,
    ) -> bool {
        self.run_with(listener, None, None, shutdown, drain).await
    }

    /// Like `run`, but also serves `listen.sentinel` and `listen.unix_socket`.
    pub(crate) async fn run_with(
        &self,
        listener: TcpListener,
        sentinel: Option<TcpListener>,
        unix: Option<UnixListener>,
        shutdown: impl Future<Output = ()>,
        drain: Duration,
    ) -> bool {
        // A connection keeps the default consistency that it begins with.
        self.shared.settings.refresh().await;
        let _tasks = (self.spawn_tasks(), self.shared.blocked.start());
        // Clients are served, and told of the new leader, while leadership is transferred.
        let leaving = async {
            shutdown.await;
            self.shared.blocked.wind_down.run().await;
            self.shared.handle.step_down().await;
            sentinel::announce(&self.shared);
        };
        let listener = Listener::new("resp", listener);
        let sentinel = sentinel.map(|socket| listener.beside("sentinel", socket));
        tokio::select! {
            () = leaving => {}
            () = self.accept(&listener, false) => {}
            Some(()) = OptionFuture::from(sentinel.as_ref().map(|listener| self.accept(listener, true))) => {}
            Some(()) = OptionFuture::from(unix.map(|socket| self.accept_unix(&listener, socket))) => {}
        }
        drop((listener, sentinel));
        self.connections.close();
        self.shared.clients.ask_all(Directive::Drain);
        let drained = async {
            self.connections.wait().await;
            self.shared.blocked.finish().await;
        };
        if tokio::time::timeout(drain, drained).await.is_ok() {
            return true;
        }
        tracing::warn!(connections = self.clients(), "closing connections that did not drain in time");
        self.shared.clients.ask_all(Directive::Close);
        false
    }

    /// Starts the background tasks. They end when the set is dropped.
    fn spawn_tasks(&self) -> JoinSet<()> {
        let (shared, mut tasks) = (self.shared(), JoinSet::new());
        tasks.spawn(resume(self.shared()));
        tasks.spawn(gate::run(Arc::clone(&shared.adoption), shared.handle.clone()));
        tasks.spawn(Arc::clone(&shared.pubsub.in_log).run());
        tasks.spawn(crate::config::cluster_settings::run(self.shared()));
        tasks.spawn(Arc::clone(&shared.eviction).run());
        tasks.spawn(sentinel::watch(self.shared()));
        tasks.spawn(shedding::run(self.shared()));
        tasks.spawn(crate::cluster::pause::run(self.shared()));
        tasks.spawn(crate::follow::run(self.shared()));
        tasks.spawn(crate::sharding::watch::wake_clients(self.shared()));
        let watched = self.shared();
        tasks.spawn(async move { watched.stalls.watch().await });
        tasks.spawn(async move { shared.users.follow(&shared.clients).await });
        tasks
    }

    /// Serves the connections of a listener. Never returns.
    async fn accept(&self, listener: &Listener, is_sentinel: bool) {
        loop {
            match listener.accept(|| self.limits()).await {
                Accepted::Connection(stream, address, slot) => {
                    self.serve(listener.door(), stream, address, slot, is_sentinel)
                }
                Accepted::TurnedAway(stream, refusal) => self.turn_away(&SockRef::from(&stream), refusal),
            }
        }
    }

    /// Serves the Unix socket within the limits of `listener`. Never returns.
    async fn accept_unix(&self, listener: &Listener, socket: UnixListener) {
        // Cluster and Sentinel replies name this address if the node advertises none.
        let local = SocketAddr::new(unix::PEER.ip(), self.shared.config.load().listen.resp.port());
        loop {
            match listener.accept_unix(&socket, || self.limits()).await {
                (stream, Ok(slot)) => {
                    let client = self.shared.clients.add(unix::PEER, local, stream.as_raw_fd());
                    let connection = Connection::new(self.shared(), client, tls::Stream::unix(stream), slot);
                    self.spawn(connection, listener.door(), unix::PEER);
                }
                (stream, Err(refusal)) => self.turn_away(&SockRef::from(&stream), refusal),
            }
        }
    }

    fn limits(&self) -> Limits {
        let limits = &self.shared.config.load().limits;
        Limits {
            connections: limits.max_clients,
            reserved: RESERVED,
            per_address: limits.max_clients_per_address,
            patience: if limits.handshake_timeout.is_zero() {
                Duration::MAX
            } else {
                limits.handshake_timeout
            },
        }
    }

    fn turn_away(&self, socket: &SockRef<'_>, refusal: Refusal) {
        self.shared.stats.turned_away();
        let text = match refusal {
            Refusal::TooManyFromAddress => TOO_MANY_FROM_ADDRESS,
            Refusal::TooMany | Refusal::Silent | Refusal::Unproven => TOO_MANY,
        };
        // This fits in a new socket's send buffer. If the write fails, the client still sees the close.
        let _ = socket.send(format!("-{text}\r\n").as_bytes());
    }

    fn serve(
        &self,
        door: Arc<RejectionCounter>,
        stream: TcpStream,
        address: SocketAddr,
        slot: Slot,
        is_sentinel: bool,
    ) {
        let local = match prepare(&stream).and_then(|()| stream.local_addr()) {
            Ok(local) => local,
            Err(error) => {
                tracing::debug!(%error, %address, "a connection was closed before it was served");
                return;
            }
        };
        let config = self.shared.config.load();
        if protection::denies(&config, self.shared.users.is_open(&config), address, local) {
            self.shared.stats.turned_away();
            let _ = stream.try_write(format!("-{}\r\n", protection::DENIED).as_bytes());
            self.shared.audit.tell(Event {
                kind: Kind::Denied,
                user: "",
                address: Some(address),
                what: "a connection",
                outcome: Outcome::Failed("protected mode: no password is set"),
            });
            return;
        }
        let client = self.shared.clients.add(address, local, stream.as_raw_fd());
        let connection = Connection::new(Arc::clone(&self.shared), client, self.tls.accept(stream), slot)
            .at_sentinel(is_sentinel);
        self.spawn(connection, door, address);
    }

    fn spawn(&self, connection: Connection<tls::Stream>, door: Arc<RejectionCounter>, address: SocketAddr) {
        self.connections.spawn(async move {
            if let Some(refusal) = connection.run().await {
                door.turn_away(refusal, format_args!("from {}", address.ip()));
            }
        });
    }
}
