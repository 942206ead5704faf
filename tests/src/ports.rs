//! Allocates free ports, so that tests can run concurrently with each other and with other servers.

use std::net::TcpListener;
use std::ops::Range;
use std::sync::Mutex;

/// Below the range that the kernel hands out for outgoing connections.
const FIRST: u16 = 11_000;
const LAST: u16 = 31_000;
/// The default port of `listen.raft`. A node with that default rejects any other listener on it.
const RAFT: u16 = 16_400;

/// Ports are reserved for a process in blocks of this size.
const BLOCK: u16 = 50;

/// An unused port. No other test gets it while this process runs, even if its server is down.
pub fn free() -> u16 {
    static UNUSED: Mutex<Range<u16>> = Mutex::new(0..0);
    let mut unused = UNUSED.lock().unwrap();
    loop {
        match unused.next() {
            Some(port) if port != RAFT && TcpListener::bind(("127.0.0.1", port)).is_ok() => return port,
            Some(_) => {}
            None => *unused = reserve_block(),
        }
    }
}

/// Reserves a block by listening on its first port until the process exits.
fn reserve_block() -> Range<u16> {
    let blocks = (LAST - FIRST) / BLOCK;
    let start = (std::process::id() % u32::from(blocks)) as u16;
    for first in
        (start..start + blocks).map(|block| FIRST + block % blocks * BLOCK).filter(|port| *port != RAFT)
    {
        if let Ok(reservation) = TcpListener::bind(("127.0.0.1", first)) {
            std::mem::forget(reservation);
            return first + 1..first + BLOCK;
        }
    }
    panic!("no free port");
}

/// A loopback address that neither accepts nor refuses connections, because its backlog is full, and its sockets.
pub fn black_hole() -> (String, impl Sized) {
    let listener = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
    socket2::SockRef::from(&listener).listen(0).unwrap();
    let address = listener.local_addr().unwrap();
    (address.to_string(), (std::net::TcpStream::connect(address).unwrap(), listener))
}
