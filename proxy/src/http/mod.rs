//! HTTP for operators, probes and Prometheus, on a listener of its own; off the Raft port.
//!
//! | module | what it says |
//! |---|---|
//! | [`endpoints`] | what can be asked: the table, and the way from a request to its answer |
//! | [`call`] | one request, as far as it matters here |
//! | [`answer`] | what is answered: JSON, text, errors |
//! | [`origin`] | no web page may change anything |
//! | [`credentials`] | who may change something |
//! | [`audited`] | what the audit log tells of it |
//! | [`probes`] | `/livez`, `/readyz` |
//! | [`cluster`] | `/cluster/…` |
//! | [`timeline`] | `/cluster/events` |
//! | [`console`] | `/ui` |
//! | [`history`] | `/metrics/history` |
//! | [`settings`] | `/config`, `/log-level` |
//! | [`state`] | what the answers are made from |
//!
//! It listens before the node is in its cluster, so that whoever watches the process can tell one that waits for the
//! others from one that hangs. Everything here is bounded: connections, the time for a request, its body.
//!
//! A connection without a request makes room for the next one, so whoever only connects does not keep probes out.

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

/// A request's head must be here in this time, and a connection may be idle as long.
const HEAD_TIMEOUT: Duration = Duration::from_secs(10);
/// Of all connections, one in so many is for this machine alone.
const RESERVED: usize = 16;
/// Of all connections, one in so many may come from one other address.
const PER_ADDRESS: usize = 4;

/// The server. See the module.
pub struct Http {
    state: State,
    tls: tls::Port,
    limits: Limits,
    opened: Notify,
}

impl Http {
    /// A server without a node behind it, for so many connections at once.
    pub fn new(config: Live, registry: Arc<Registry>, connections: usize, tls: tls::Port) -> Arc<Self> {
        let reserved = connections / RESERVED;
        let limits = Limits {
            connections: connections - reserved,
            reserved,
            per_address: (connections / PER_ADDRESS).max(1),
            // A client of HTTP connects anew where its connection is gone.
            patience: Duration::ZERO,
        };
        let state = State { config, registry, node: OnceLock::new(), timeline: Timeline::default() };
        Arc::new(Self { state, tls, limits, opened: Notify::new() })
    }

    /// Puts the node behind it. Only the first one counts.
    pub fn open(&self, node: Arc<Shared>) {
        let _ = self.state.node.set(node);
        self.opened.notify_one();
    }

    /// Serves until it is dropped; the connections end with it.
    pub async fn run(self: Arc<Self>, listener: TcpListener) {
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
            // One without a place is closed by dropping it.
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
        let peer = Peer { address, certified: stream.users(by).unwrap_or_default() };
        let service = service_fn(|request| async {
            if !slot.prove() {
                // It is about to be closed.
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
