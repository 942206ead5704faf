//! The ports on which the demo's nodes serve HTTP, and what they report there.

use std::io::{self, Write};
use std::net::{TcpListener, TcpStream};

use crate::cli::failure::Failure;
use crate::cli::status::STATUS_TIMEOUT;

/// The first console port is this plus the last three digits of the client port.
const BASE: u16 = 9000;

/// One port for each node. Ports that are in use, or `reserved` for the demo's other listeners, are skipped.
pub(super) fn ports(count: u16, client_port: u16, reserved: &[u16]) -> Result<Vec<u16>, Failure> {
    let is_free = |port: &u16| !reserved.contains(port) && TcpListener::bind(("127.0.0.1", *port)).is_ok();
    let candidates = BASE + client_port % 1000..=u16::MAX;
    let ports: Vec<u16> = candidates.filter(is_free).take(count.into()).collect();
    if ports.len() < count.into() {
        return Err(Failure::Failed("there is no free port for the console".to_owned()));
    }
    Ok(ports)
}

/// The address to open in a browser.
pub(super) fn url(port: u16) -> String {
    format!("http://127.0.0.1:{port}/ui")
}

/// A node's state according to its metrics. Unlike `RAFT.STATUS`, they need no password, which the demo would not know.
#[derive(Clone, Copy)]
pub(super) struct Report {
    pub(super) has_leader: bool,
    pub(super) is_leader: bool,
    pub(super) term: u64,
    pub(super) applied: u64,
}

impl Report {
    /// `None` unless the node answers, as a member.
    pub(super) fn of(port: u16) -> Option<Self> {
        let mut stream = TcpStream::connect(("127.0.0.1", port)).ok()?;
        stream.set_read_timeout(Some(STATUS_TIMEOUT)).ok()?;
        stream.write_all(b"GET /metrics HTTP/1.0\r\n\r\n").ok()?;
        let text = io::read_to_string(stream).ok()?;
        let metric = |name: &str| -> Option<u64> {
            text.lines().find_map(|line| line.strip_prefix(name)?.strip_prefix(' ')?.parse().ok())
        };
        Some(Self {
            has_leader: metric("raft_proxy_has_leader")? == 1,
            is_leader: metric("raft_proxy_is_leader")? == 1,
            term: metric("raft_proxy_term")?,
            applied: metric("raft_proxy_proposals_applied_total")?,
        })
    }
}
