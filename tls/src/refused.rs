//! Counts failed handshakes and reports them to an observer.

use std::io::{self, ErrorKind};
use std::net::SocketAddr;
use std::sync::OnceLock;

/// A failed handshake, caused for example by a missing or untrusted certificate.
#[derive(Clone, Copy, Debug)]
pub struct Refused<'a> {
    /// The port's name: `resp`, `http` or `raft`.
    pub port: &'static str,
    /// The client's address.
    pub address: SocketAddr,
    /// The handshake error.
    pub reason: &'a io::Error,
}

impl Refused<'_> {
    /// The reason, with the remedy where the library's text has none.
    pub fn explain(&self) -> String {
        let reason = self.reason.to_string();
        // rustls passes this error of webpki on as an opaque value.
        if reason.contains("UnsupportedCertVersion") { crate::files::VERSION_1.to_owned() } else { reason }
    }
}

type Observer = Box<dyn Fn(Refused<'_>) + Send + Sync>;

static OBSERVER: OnceLock<Observer> = OnceLock::new();

/// Registers a callback for failed handshakes. It must not block. Later registrations are ignored.
pub fn observe(observer: impl Fn(Refused<'_>) + Send + Sync + 'static) {
    let _ = OBSERVER.set(Box::new(observer));
}

/// Reports a failed handshake. A mere disconnect does not count.
pub(crate) fn tell(port: &'static str, address: Option<SocketAddr>, reason: &io::Error) {
    if !matches!(reason.kind(), ErrorKind::InvalidData | ErrorKind::TimedOut) {
        return;
    }
    metrics::counter!("raft_proxy_tls_failed_handshakes_total", "port" => port).increment(1);
    if let (Some(observer), Some(address)) = (OBSERVER.get(), address) {
        observer(Refused { port, address, reason });
    }
}
