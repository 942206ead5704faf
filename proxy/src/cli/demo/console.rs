//! The ports on which the demo's nodes serve HTTP.

use std::net::TcpListener;

use crate::cli::failure::Failure;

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
