//! Handshakes that have failed: the count, and somebody outside who wants to hear of each.

use std::io::{self, ErrorKind};
use std::net::SocketAddr;
use std::sync::OnceLock;

/// A connection whose handshake has failed, as with no certificate or one that is not believed.
#[derive(Clone, Copy, Debug)]
pub struct Refused<'a> {
    /// What the port is called: `resp`, `http`, `raft`.
    pub port: &'static str,
    /// Where the connection came from.
    pub address: SocketAddr,
    /// Why.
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

/// Has `observer` hear of each from now on. Only the first one counts. It must not wait.
pub fn observe(observer: impl Fn(Refused<'_>) + Send + Sync + 'static) {
    let _ = OBSERVER.set(Box::new(observer));
}

/// One has failed. Who only went away has tried nothing.
pub(crate) fn tell(port: &'static str, address: Option<SocketAddr>, reason: &io::Error) {
    if !matches!(reason.kind(), ErrorKind::InvalidData | ErrorKind::TimedOut) {
        return;
    }
    metrics::counter!("raft_proxy_tls_failed_handshakes_total", "port" => port).increment(1);
    if let (Some(observer), Some(address)) = (OBSERVER.get(), address) {
        observer(Refused { port, address, reason });
    }
}
