//! Connection admission for all ports: total and per-address limits, and eviction of silent connections.
//!
//! | Module | Purpose |
//! |---|---|
//! | [`slots`] | allocates a port's connection slots, and evicts connections |
//! | [`auth_throttle`] | throttles addresses after failed authentication |
//! | [`log_limiter`] | rate-limits log messages |
//!
//! A port has a fixed number of slots. An unproven connection, one that has not yet authenticated or sent a request,
//! can be evicted when a new connection needs its slot, so idle connections cannot lock clients out. Extra slots are
//! reserved for loopback connections, so that an operator can reach a full node.

mod auth_throttle;
mod log_limiter;
mod slots;

use std::io::{self, ErrorKind};
use std::net::{IpAddr, Ipv4Addr, SocketAddr};
use std::sync::Arc;
use std::time::Duration;

use metrics::Counter;
use socket2::{Domain, Protocol, Socket, Type};
use tokio::net::{TcpListener, TcpStream, UnixListener, UnixStream};

pub use auth_throttle::AuthThrottle;
pub use log_limiter::LogLimiter;
use slots::{Granted, Slots};
pub use slots::{Limits, Refusal, Slot};

/// Connections that may wait to be accepted (Redis's `tcp-backlog`). The kernel takes no more than
/// `net.core.somaxconn`.
pub const BACKLOG: i32 = 511;

/// The delay after a failed `accept`. The usual cause is a lack of file descriptors, and nothing signals when one is
/// freed.
const PAUSE: Duration = Duration::from_millis(100);
/// The minimum interval between log messages about a failed `accept`.
const FAILURES_EVERY: Duration = Duration::from_secs(1);
/// The minimum interval between log messages about rejected connections.
const REFUSALS_EVERY: Duration = Duration::from_secs(10);

/// Binds a port. The socket does not block.
pub fn bind(address: SocketAddr) -> io::Result<std::net::TcpListener> {
    let socket = Socket::new(Domain::for_address(address), Type::STREAM, Some(Protocol::TCP))?;
    // Lets a restarted node bind while the previous process's connections are in TIME_WAIT.
    socket.set_reuse_address(true)?;
    socket.set_nonblocking(true)?;
    socket.bind(&address.into())?;
    socket.listen(BACKLOG)?;
    Ok(socket.into())
}

/// A listening socket that retries after any `accept` error.
pub(crate) struct Acceptor {
    port: &'static str,
    socket: TcpListener,
    failures: LogLimiter,
}

/// A listening socket that enforces connection limits.
pub struct Listener {
    acceptor: Acceptor,
    slots: Arc<Slots>,
    door: Arc<RejectionCounter>,
}

/// Counts and logs the connections that a port rejects.
pub struct RejectionCounter {
    /// The port's name in logs and metrics.
    port: &'static str,
    turned_away: [(Refusal, Counter); Refusal::ALL.len()],
    told: LogLimiter,
}

/// The result of accepting a connection.
#[derive(Debug)]
pub enum Accepted {
    /// The connection was admitted, and counts against the limits until `Slot` is dropped.
    Connection(TcpStream, SocketAddr, Slot),
    /// No slot is available for the connection.
    TurnedAway(TcpStream, Refusal),
}

impl Acceptor {
    /// Wraps a socket. `port` names it in log messages.
    pub(crate) fn new(port: &'static str, socket: TcpListener) -> Self {
        Self { port, socket, failures: LogLimiter::new(FAILURES_EVERY) }
    }

    pub(crate) fn local_addr(&self) -> io::Result<SocketAddr> {
        self.socket.local_addr()
    }

    /// Accepts the next connection. Cancellation-safe.
    pub(crate) async fn accept(&self) -> (TcpStream, SocketAddr) {
        loop {
            match self.socket.accept().await {
                Ok(accepted) => return accepted,
                Err(error) => self.failed(&error).await,
            }
        }
    }

    async fn failed(&self, error: &io::Error) {
        // These errors affect only one attempt, and another connection may be waiting, so retry immediately.
        let is_its_own = [ErrorKind::ConnectionAborted, ErrorKind::ConnectionReset, ErrorKind::Interrupted];
        if is_its_own.contains(&error.kind()) {
            return;
        }
        if let Some(untold) = self.failures.line() {
            tracing::warn!(port = self.port, %error, untold, "cannot accept a connection");
        }
        tokio::time::sleep(PAUSE).await;
    }
}

impl Listener {
    /// Wraps a socket. `port` (`resp`, `http`) names it in logs and metrics. Install the metrics recorder first, or
    /// nothing is counted.
    pub fn new(port: &'static str, socket: TcpListener) -> Self {
        let acceptor = Acceptor::new(port, socket);
        Self { acceptor, slots: Arc::default(), door: Arc::new(RejectionCounter::new(port)) }
    }

    /// Another socket, whose connections count towards the same limits.
    pub fn beside(&self, port: &'static str, socket: TcpListener) -> Self {
        Self { acceptor: Acceptor::new(port, socket), slots: Arc::clone(&self.slots), door: self.door() }
    }

    /// The rejection counter, for connections that are closed after they were admitted.
    pub fn door(&self) -> Arc<RejectionCounter> {
        Arc::clone(&self.door)
    }

    /// Accepts the next connection. `limits` is called for each one, so limits can change at run time.
    /// Cancellation-safe.
    pub async fn accept(&self, limits: impl Fn() -> Limits) -> Accepted {
        self.slots.settle().await;
        let (stream, address) = self.acceptor.accept().await;
        match self.admit(address.ip(), &limits()) {
            Ok(slot) => Accepted::Connection(stream, address, slot),
            Err(refusal) => Accepted::TurnedAway(stream, refusal),
        }
    }

    /// Like [`Self::accept`], on a Unix socket whose connections count as those from the loopback address.
    pub async fn accept_unix(
        &self,
        socket: &UnixListener,
        limits: impl Fn() -> Limits,
    ) -> (UnixStream, Result<Slot, Refusal>) {
        self.slots.settle().await;
        loop {
            match socket.accept().await {
                Ok((stream, _)) => return (stream, self.admit(Ipv4Addr::LOCALHOST.into(), &limits())),
                Err(error) => self.acceptor.failed(&error).await,
            }
        }
    }

    fn admit(&self, from: IpAddr, limits: &Limits) -> Result<Slot, Refusal> {
        match self.slots.take(from, limits) {
            Ok(Granted::Free(slot)) => Ok(slot),
            Ok(Granted::Evicted(slot, age)) => {
                self.door.turn_away(Refusal::Silent, format_args!("one {age:.1?} old"));
                Ok(slot)
            }
            Err(refusal) => {
                self.door.turn_away(refusal, format_args!("from {from}"));
                Err(refusal)
            }
        }
    }
}

impl RejectionCounter {
    fn new(port: &'static str) -> Self {
        let counter = |refusal: Refusal| {
            let labels = [("port", port), ("reason", refusal.reason())];
            (refusal, metrics::counter!("raft_proxy_connections_turned_away_total", &labels))
        };
        Self { port, turned_away: Refusal::ALL.map(counter), told: LogLimiter::new(REFUSALS_EVERY) }
    }

    /// Counts a rejected connection and logs it, subject to a rate limit.
    pub fn turn_away(&self, refusal: Refusal, which: std::fmt::Arguments<'_>) {
        if let Some((_, counter)) = self.turned_away.iter().find(|(known, _)| *known == refusal) {
            counter.increment(1);
        }
        if let Some(untold) = self.told.line() {
            let (port, reason) = (self.port, refusal.to_string());
            tracing::warn!(port, %which, untold, "a connection was closed: {reason}");
        }
    }
}

#[cfg(test)]
mod tests {
    use tokio::io::AsyncReadExt;

    use super::*;

    const LIMITS: Limits = Limits { connections: 1, reserved: 0, per_address: 0, patience: Duration::ZERO };

    async fn listener() -> (Listener, SocketAddr) {
        let socket = TcpListener::from_std(bind("127.0.0.1:0".parse().unwrap()).unwrap()).unwrap();
        let address = socket.local_addr().unwrap();
        (Listener::new("test", socket), address)
    }

    #[tokio::test]
    async fn a_silent_connection_is_evicted_and_a_proven_one_is_not() {
        let (listener, address) = listener().await;
        let _silent = TcpStream::connect(address).await.unwrap();
        let Accepted::Connection(_first, _, first) = listener.accept(|| LIMITS).await else { panic!() };
        let _speaks = TcpStream::connect(address).await.unwrap();
        let Accepted::Connection(_second, _, second) = listener.accept(|| LIMITS).await else { panic!() };
        first.given_up().await;
        assert!(!first.prove() && second.prove());
        let mut refused = TcpStream::connect(address).await.unwrap();
        let Accepted::TurnedAway(stream, refusal) = listener.accept(|| LIMITS).await else { panic!() };
        assert_eq!(refusal, Refusal::TooMany);
        drop(stream);
        assert_eq!(refused.read(&mut [0]).await.unwrap(), 0);
        drop(second);
        let _next = TcpStream::connect(address).await.unwrap();
        assert!(matches!(listener.accept(|| LIMITS).await, Accepted::Connection(..)));
    }

    #[tokio::test]
    async fn a_burst_of_silent_connections_does_not_lock_out_later_ones() {
        let (listener, address) = listener().await;
        let _silent: Vec<_> = (0..100).map(|_| std::net::TcpStream::connect(address).unwrap()).collect();
        for _ in 0..100 {
            let accepted = listener.accept(|| Limits { connections: 20, ..LIMITS }).await;
            let Accepted::Connection(stream, _, slot) = accepted else { panic!("{accepted:?}") };
            tokio::spawn(async move {
                slot.given_up().await;
                drop(stream);
            });
        }
    }

    #[tokio::test]
    async fn a_port_can_be_rebound_immediately_after_a_restart() {
        let (listener, address) = listener().await;
        let _there = TcpStream::connect(address).await.unwrap();
        let Accepted::Connection(stream, ..) = listener.accept(|| LIMITS).await else { panic!() };
        drop((stream, listener));
        bind(address).unwrap();
    }
}
