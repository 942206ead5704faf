//! Health reports over UDP, on the same port number as the Raft listener.
//!
//! A TCP probe needs both directions, so one-way packet loss fails the probes of both ends. The datagrams that still
//! arrive show which direction works. They are only diagnostic: if UDP is blocked, nothing else changes.
//!
//! ```text
//! datagram := magic "krh2" | Beat (postcard) | tag (16 bytes)
//! ```
//! The tag is the first half of an HMAC-SHA256 over the preceding bytes, keyed from the cluster secret and id. A
//! datagram is addressed to one incarnation of one node, and only newer reports count, so a replay has no effect, even
//! after a restart. Datagrams are therefore sent only to members whose incarnation is known from a direct or relayed
//! report.

use std::net::SocketAddr;

use serde::{Deserialize, Serialize};
use tokio::net::UdpSocket;

use super::report::Report;
use crate::network::secret;
use crate::network::secrets::Secrets;
use crate::network::wire;
use crate::types::NodeId;

const MAGIC: &[u8; 4] = b"krh2";
const LABEL: &str = "datagram";
const TAG_BYTES: usize = 16;
/// Larger datagrams are not sent, to avoid IP fragmentation. A cluster of fifteen members needs about half of this.
const MAX_BYTES: usize = 1200;

/// The payload of a datagram.
#[derive(Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct HealthDatagram {
    pub(super) to: NodeId,
    /// The recipient's incarnation.
    pub(super) incarnation: u64,
    pub(super) report: Report,
}

impl HealthDatagram {
    /// Whether this datagram comes from another node and is addressed to this incarnation of `node`.
    pub(super) fn is_for(&self, node: NodeId, incarnation: u64) -> bool {
        (self.to, self.incarnation) == (node, incarnation) && self.report.node != node
    }
}

/// Signs and authenticates datagrams.
pub(super) struct Key {
    secrets: Secrets,
    cluster_id: String,
}

impl Key {
    pub(super) fn new(cluster_id: &str, secrets: Secrets) -> Self {
        Self { secrets, cluster_id: cluster_id.to_owned() }
    }

    fn derived(&self, root: &secret::Key) -> secret::Key {
        root.derive("raft-proxy datagrams", &[self.cluster_id.as_bytes()])
    }

    pub(super) fn seal(&self, beat: &HealthDatagram) -> Vec<u8> {
        let mut bytes = MAGIC.to_vec();
        bytes.extend(wire::encode(beat));
        let tag = self.derived(&self.secrets.roots().own).tag(LABEL, &[&bytes]);
        bytes.extend_from_slice(&tag[..TAG_BYTES]);
        bytes
    }

    pub(super) fn open(&self, bytes: &[u8]) -> Option<HealthDatagram> {
        let (signed, tag) = bytes.split_at_checked(bytes.len().checked_sub(TAG_BYTES)?)?;
        let roots = self.secrets.roots();
        if !roots.all().any(|root| self.derived(root).verifies(LABEL, &[signed], tag)) {
            return None;
        }
        wire::decode(signed.strip_prefix(MAGIC)?).ok()
    }
}

/// A UDP socket for authenticated health reports.
pub(super) struct Datagrams {
    socket: UdpSocket,
    key: Key,
}

impl Datagrams {
    /// Binds a UDP socket to the address of a TCP listener.
    pub(super) async fn bind(beside: SocketAddr, key: Key) -> std::io::Result<Self> {
        Ok(Self { socket: UdpSocket::bind(beside).await?, key })
    }

    /// Sends a datagram without blocking. A failed send is treated like packet loss.
    pub(super) fn send(&self, beat: &HealthDatagram, to: SocketAddr) {
        let bytes = self.key.seal(beat);
        if bytes.len() <= MAX_BYTES {
            let _ = self.socket.try_send_to(&bytes, to);
        }
    }

    /// Receives the next authentic datagram.
    pub(super) async fn receive(&self) -> HealthDatagram {
        let mut buffer = [0; MAX_BYTES + 1];
        loop {
            // An error here comes from an earlier `send`, for example to a closed port.
            let Ok((size, _)) = self.socket.recv_from(&mut buffer).await else { continue };
            if let Some(beat) = self.key.open(&buffer[..size]) {
                return beat;
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::health::link::Measured;
    use crate::health::report::LinkReport;
    use crate::time::log_clock::ClockReport;

    fn key_of(cluster_id: &str, secret: &str) -> Key {
        let mut config = conf::ClusterConfig::default();
        secret.clone_into(&mut config.cluster.secret);
        Key::new(cluster_id, Secrets::new(conf::Live::new(config)))
    }

    fn beat(links: u64) -> HealthDatagram {
        let link = |to| LinkReport {
            to,
            measured: Measured::Down,
            fault: Some(crate::health::Fault::NoAnswer),
            round_trip_us: Some(1_000_000),
            hears: true,
        };
        let links = (1..=links).map(link).collect();
        let time = std::time::Duration::new(1 << 35, 999_999_999);
        let clock = ClockReport { wall: time, log: Some(time) };
        HealthDatagram {
            to: 2,
            incarnation: 1 << 42,
            report: Report { node: 1 << 53, incarnation: 1 << 42, round: 1 << 40, links, clock },
        }
    }

    #[test]
    fn a_datagram_round_trips_and_tampering_is_detected() {
        let key = key_of("c", "secret");
        let bytes = key.seal(&beat(2));
        assert_eq!(key.open(&bytes), Some(beat(2)));
        for index in 0..bytes.len() {
            let mut changed = bytes.clone();
            changed[index] ^= 1;
            assert_eq!(key.open(&changed), None, "byte {index}");
            assert_eq!(key.open(&bytes[..index]), None, "cut at {index}");
        }
        assert_eq!(key_of("c", "Secret").open(&bytes), None);
        assert_eq!(key_of("d", "secret").open(&bytes), None);
    }

    #[test]
    fn a_datagram_for_an_earlier_incarnation_is_ignored() {
        let beat = beat(2);
        assert!(beat.is_for(2, 1 << 42));
        assert!(!beat.is_for(2, (1 << 42) + 1), "the node has been started again");
        assert!(!beat.is_for(3, 1 << 42), "it is another node's");
        let own = HealthDatagram { to: beat.report.node, ..beat };
        assert!(!own.is_for(own.to, own.incarnation), "nobody tells a node of itself");
    }

    #[test]
    fn the_report_of_the_largest_cluster_fits_in_one_packet() {
        assert!(key_of("c", "secret").seal(&beat(14)).len() <= MAX_BYTES);
    }

    #[tokio::test]
    async fn datagrams_around_the_size_limit() {
        let datagrams = Datagrams::bind(([127, 0, 0, 1], 0).into(), key_of("c", "secret")).await.unwrap();
        let address = datagrams.socket.local_addr().unwrap();
        datagrams.socket.writable().await.unwrap();
        for size in MAX_BYTES - 1..=MAX_BYTES + 1 {
            // Each fault that is removed shortens the encoding by one byte.
            let mut sized = beat(130);
            let excess = datagrams.key.seal(&sized).len() - size;
            sized.report.links[..excess].iter_mut().for_each(|link| link.fault = None);
            assert_eq!(datagrams.key.seal(&sized).len(), size);
            datagrams.send(&sized, address);
            if size <= MAX_BYTES {
                assert_eq!(datagrams.receive().await, sized);
            }
        }
        datagrams.send(&beat(1), address);
        assert_eq!(datagrams.receive().await, beat(1));
    }
}
