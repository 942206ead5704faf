//! Socket options for client connections.

use std::io;
use std::time::Duration;

use socket2::{SockRef, TcpKeepalive};
use tokio::net::TcpStream;

/// The silence after which the kernel probes whether a client still exists (Redis's `tcp-keepalive`).
pub(crate) const KEEPALIVE: Duration = Duration::from_secs(300);

/// Sets `TCP_NODELAY`, and enables keepalive to detect dead clients.
pub(crate) fn prepare(stream: &TcpStream) -> io::Result<()> {
    stream.set_nodelay(true)?;
    let keepalive = TcpKeepalive::new().with_time(KEEPALIVE).with_interval(KEEPALIVE / 3).with_retries(3);
    SockRef::from(stream).set_tcp_keepalive(&keepalive)
}
