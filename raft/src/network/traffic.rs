//! Per-peer traffic and connection metrics.

use std::net::SocketAddr;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Mutex, PoisonError};
use std::time::Duration;

use metrics::{Counter, Gauge, Histogram};
use serde::{Deserialize, Serialize};
use tokio::time::Instant;

use super::round_trip::MinRoundTrip;
use super::version::Version;
use crate::types::NodeId;

/// Statistics of the outgoing connections to a member.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Connections {
    /// The number of successful connection attempts.
    pub oks: u64,
    /// The number of failed connection attempts.
    pub errors: u64,
    /// Seconds since the last connection was established.
    pub last_seconds: Option<u64>,
    /// The peer protocol version negotiated on the last connection.
    pub protocol: Option<u16>,
}

/// The metrics of one peer. They persist across address changes.
pub(crate) struct Traffic {
    sent_bytes: Counter,
    received_bytes: Counter,
    sent_failures: Counter,
    round_trips: Histogram,
    min_round_trip: MinRoundTrip,
    version: Gauge,
    oks: AtomicU64,
    errors: AtomicU64,
    /// The last connection that was made.
    last: Mutex<Option<Last>>,
}

#[derive(Clone, Copy)]
struct Last {
    at: Instant,
    to: SocketAddr,
    version: Version,
}

impl Traffic {
    pub(crate) fn new(peer: NodeId) -> Self {
        let peer = peer.to_string();
        Self {
            sent_bytes: metrics::counter!("raft_proxy_network_peer_sent_bytes_total", "to" => peer.clone()),
            received_bytes: metrics::counter!("raft_proxy_network_peer_received_bytes_total", "from" => peer.clone()),
            sent_failures: metrics::counter!("raft_proxy_network_peer_sent_failures_total", "to" => peer.clone()),
            round_trips: metrics::histogram!("raft_proxy_network_peer_round_trip_time_seconds", "to" => peer.clone()),
            version: metrics::gauge!("raft_proxy_network_peer_protocol_version", "to" => peer),
            min_round_trip: MinRoundTrip::default(),
            oks: AtomicU64::new(0),
            errors: AtomicU64::new(0),
            last: Mutex::new(None),
        }
    }

    /// Counters that export no metrics, for a node that is not a member yet.
    pub(crate) fn uncounted() -> Self {
        Self {
            sent_bytes: Counter::noop(),
            received_bytes: Counter::noop(),
            sent_failures: Counter::noop(),
            round_trips: Histogram::noop(),
            version: Gauge::noop(),
            min_round_trip: MinRoundTrip::default(),
            oks: AtomicU64::new(0),
            errors: AtomicU64::new(0),
            last: Mutex::new(None),
        }
    }

    pub(crate) fn sent(&self, bytes: u64) {
        self.sent_bytes.increment(bytes);
    }

    pub(crate) fn received(&self, bytes: u64) {
        self.received_bytes.increment(bytes);
    }

    /// Counts a failed request.
    pub(crate) fn failed(&self) {
        self.sent_failures.increment(1);
    }

    /// Records the round-trip time of a health check.
    pub(crate) fn round_trip(&self, took: Duration) {
        self.round_trips.record(took);
        self.min_round_trip.record(took);
    }

    /// The network's round-trip time, once it is known.
    pub(crate) fn min_round_trip(&self) -> Option<Duration> {
        self.min_round_trip.get()
    }

    /// Records an authenticated connection, or a failed attempt if `None`.
    pub(crate) fn connected(&self, connection: Option<(SocketAddr, Version)>) {
        let Some((to, version)) = connection else {
            self.errors.fetch_add(1, Ordering::Relaxed);
            return;
        };
        self.oks.fetch_add(1, Ordering::Relaxed);
        self.version.set(f64::from(version));
        *self.last.lock().unwrap_or_else(PoisonError::into_inner) =
            Some(Last { at: Instant::now(), to, version });
    }

    /// The remote address of the last connection.
    pub(crate) fn last_address(&self) -> Option<SocketAddr> {
        self.last().map(|last| last.to)
    }

    pub(crate) fn connections(&self) -> Connections {
        let last = self.last();
        Connections {
            oks: self.oks.load(Ordering::Relaxed),
            errors: self.errors.load(Ordering::Relaxed),
            last_seconds: last.map(|last| last.at.elapsed().as_secs()),
            protocol: last.map(|last| last.version),
        }
    }

    fn last(&self) -> Option<Last> {
        *self.last.lock().unwrap_or_else(PoisonError::into_inner)
    }
}
