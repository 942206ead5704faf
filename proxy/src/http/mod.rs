//! The HTTP server for operators, probes and Prometheus. It has its own listener, separate from the Raft port.
//!
//! | module | subject |
//! |---|---|
//! | [`endpoints`] | the endpoint table and routing |
//! | [`call`] | a parsed request |
//! | [`answer`] | responses: JSON, text, errors |
//! | [`origin`] | protection against CSRF and DNS rebinding |
//! | [`credentials`] | authentication and authorization |
//! | [`audited`] | audit records |
//! | [`probes`] | `/livez`, `/readyz` |
//! | [`cluster`] | `/cluster/…` |
//! | [`timeline`] | `/cluster/events` |
//! | [`console`] | `/ui` |
//! | [`history`] | `/metrics/history` |
//! | [`settings`] | `/config`, `/log-level` |
//! | [`state`] | state shared by the handlers |
//!
//! The server listens before the node has joined its cluster, so that a supervisor can tell a node that waits for its
//! peers from one that hangs. The number of connections, the time to read a request and the body size are all bounded.
//!
//! At the connection limit, idle connections are evicted, so they cannot lock out probes.

mod answer;
mod audited;
mod call;
mod cluster;
mod console;
mod credentials;
mod endpoints;
mod history;
mod origin;
mod probes;
mod settings;
mod state;
mod timeline;

use std::convert::Infallible;
use std::error::Error;
use std::net::SocketAddr;
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use conf::Live;
use hyper::server::conn::http1;
use hyper::service::service_fn;
use hyper_util::rt::{TokioIo, TokioTimer};
use raft::listener::{Accepted, Limits, Listener, Slot};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::Notify;
use tokio::task::JoinSet;
use tokio::time::timeout;

use crate::metrics::Registry;
use crate::shared::Shared;
use call::Peer;
use state::State;
use timeline::Timeline;

/// The timeout for reading a request's headers, which is also the idle timeout.
const HEAD_TIMEOUT: Duration = Duration::from_secs(10);
/// One in this many connection slots is reserved for local clients.
const RESERVED: usize = 16;
/// A single remote address may use one in this many connection slots.
const PER_ADDRESS: usize = 4;

/// The HTTP server for probes, metrics, administration and the console.
pub(crate) struct Http {
    state: State,
    tls: tls::Port,
    limits: Limits,
    opened: Notify,
}

impl Http {
    /// Creates a server for up to `connections` concurrent connections, with no node attached yet.
    pub(crate) fn new(
        config: Live,
        registry: Arc<Registry>,
        connections: usize,
        tls: tls::Port,
    ) -> Arc<Self> {
        let reserved = connections / RESERVED;
        let limits = Limits {
            connections: connections - reserved,
            reserved,
            per_address: (connections / PER_ADDRESS).max(1),
            // Idle connections can be evicted immediately, because HTTP clients reconnect.
            patience: Duration::ZERO,
        };
        let state = State {
            config,
            registry,
            node: OnceLock::new(),
            timeline: Timeline::default(),
            repeats: Default::default(),
        };
        Arc::new(Self { state, tls, limits, opened: Notify::new() })
    }

    /// Attaches the node. Only the first call has an effect.
    pub(crate) fn open(&self, node: Arc<Shared>) {
        let _ = self.state.node.set(node);
        self.opened.notify_one();
    }

    /// Serves requests until the future is dropped, which also closes the connections.
    pub(crate) async fn run(self: Arc<Self>, listener: TcpListener) {
        let record = async {
            self.opened.notified().await;
            if let Some(node) = self.state.node.get() {
                self.state.timeline.record(node).await;
            }
        };
        tokio::join!(Arc::clone(&self).accept(listener), record);
    }

    async fn accept(self: Arc<Self>, listener: TcpListener) {
        let listener = Listener::new("http", listener);
        let mut serving = JoinSet::new();
        loop {
            let accepted = listener.accept(|| self.limits).await;
            while serving.try_join_next().is_some() {}
            // A connection that got no slot is closed by dropping it.
            if let Accepted::Connection(stream, peer, slot) = accepted {
                serving.spawn(Arc::clone(&self).serve(stream, peer, slot));
            }
        }
    }

    async fn serve(self: Arc<Self>, stream: TcpStream, peer: SocketAddr, slot: Slot) {
        tokio::select! {
            served = self.answer_all(stream, peer, &slot) => if let Err(error) = served {
                tracing::debug!(%error, %peer, "an HTTP connection ended early");
            },
            () = slot.given_up() => tracing::debug!(%peer, "an idle HTTP connection was closed to free its slot"),
        }
    }

    async fn answer_all(
        &self,
        stream: TcpStream,
        address: SocketAddr,
        slot: &Slot,
    ) -> Result<(), Box<dyn Error + Send + Sync>> {
        let mut stream = self.tls.accept(stream);
        timeout(HEAD_TIMEOUT, stream.open()).await??;
        let by = self.state.config.load().tls_http.auth_clients_user;
        let peer = Peer { address, certified: stream.users(by) };
        let service = service_fn(|request| async {
            if !slot.prove() {
                // The connection has been evicted, and is about to be closed.
                std::future::pending::<()>().await;
            }
            let answer = endpoints::answer(&self.state, peer.clone(), request).await;
            slot.rest();
            Ok::<_, Infallible>(answer)
        });
        let connection = http1::Builder::new()
            .timer(TokioTimer::new())
            .header_read_timeout(HEAD_TIMEOUT)
            .serve_connection(TokioIo::new(stream), service);
        Ok(connection.await?)
    }
}
