//! Request and reply sizes that Kiwi handles safely.

use tokio::net::TcpSocket;

/// Upper bounds on the arguments of a multi-value request and on their bytes: Kiwi closes the connection when the
/// product of the two gets too large, in the order of 10^9.
pub(crate) const SAFE_ARGS: usize = 2_000;
pub(crate) const SAFE_BYTES: usize = 256 * 1024;
/// Bytes of values to ask for in one reply. Kiwi drops what does not fit into the socket buffer at once: a few MB
/// on the loopback interface, less than 80 KB on any other.
pub(crate) const SAFE_REPLY_LOCAL: usize = 512 * 1024;
pub(crate) const SAFE_REPLY: usize = 48 * 1024;
/// What Kiwi delivers over loopback with the default socket buffers, with a margin.
pub(super) const LARGE_REPLY_LOCAL: usize = 1536 * 1024;

/// The largest reply to ask for over loopback, where Kiwi's work per request does not depend on the size of the reply.
/// Kiwi's sockets start with the same send buffer as ours, and operators can raise it (`net.ipv4.tcp_wmem`).
pub(super) fn large_local_reply() -> usize {
    let send_buffer = TcpSocket::new_v4().and_then(|socket| socket.send_buffer_size());
    LARGE_REPLY_LOCAL.max(send_buffer.unwrap_or(0) as usize / 2)
}
