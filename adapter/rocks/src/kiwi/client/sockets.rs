//! Finds Kiwi's other clients in the kernel's socket table. Kiwi has no command that lists them.

use std::collections::{BTreeMap, HashMap};
use std::net::{IpAddr, SocketAddr};
use std::time::{Duration, Instant};
use std::{fs, io};

use parking_lot::Mutex;
use tokio::net::TcpStream;
use tokio::sync::{RwLock, RwLockReadGuard};

/// The kernel's numbers for TCP states.
const ESTABLISHED: u8 = 1;
const SYN_RECEIVED: u8 = 3;
const CLOSE_WAIT: u8 = 8;
const LISTEN: u8 = 10;
/// A closed connection stays in the table for a minute. This is twice that.
const REMEMBERED_FOR: Duration = Duration::from_secs(120);
/// After this long, a connection that is established from the port of a closed one is a new one.
const CLOSING_TIME: Duration = Duration::from_secs(5);

/// The local addresses of this process's connections, and when each was closed.
static OWN: Mutex<BTreeMap<SocketAddr, Option<Instant>>> = Mutex::new(BTreeMap::new());
/// Held shared while a connection may be in the table, but not in [`OWN`] yet.
static CONNECTING: RwLock<()> = RwLock::const_new(());

/// Hold the result from before a connection is opened until it is [registered](Registration::new).
pub(super) async fn connecting() -> RwLockReadGuard<'static, ()> {
    CONNECTING.read().await
}

/// The two ends of one of this process's connections.
#[derive(Clone, Copy)]
pub(super) struct Ends {
    local: SocketAddr,
    kiwi: SocketAddr,
}

/// Marks a connection as this process's own. Dropped when the connection is closed.
pub(super) struct Registration(pub(super) Ends);

impl Registration {
    pub(super) fn new(stream: &TcpStream) -> io::Result<Self> {
        let [local, kiwi] = [stream.local_addr()?, stream.peer_addr()?]
            .map(|address| SocketAddr::new(address.ip().to_canonical(), address.port()));
        OWN.lock().insert(local, None);
        Ok(Self(Ends { local, kiwi }))
    }
}

impl Drop for Registration {
    fn drop(&mut self) {
        OWN.lock().insert(self.0.local, Some(Instant::now()));
    }
}

/// Kiwi's other clients, and whether each is still connected. A local one is listed for a minute after it has left.
pub(crate) type Peers = HashMap<SocketAddr, bool>;

/// Fails unless Kiwi listens in this network namespace.
pub(super) async fn other_clients(ends: Ends) -> io::Result<Peers> {
    let began = Instant::now();
    let rows = tokio::task::spawn_blocking(move || read_table(ends.kiwi.port())).await??;
    let mut clients = clients(&rows, ends).ok_or_else(|| io::Error::other("Kiwi's port is not in it"))?;
    remove_own(&mut clients, began);
    if !clients.is_empty() {
        drop(CONNECTING.write().await);
        remove_own(&mut clients, began);
    }
    let mut peers = Peers::new();
    for (address, state) in clients {
        // Kiwi still executes what it has received from a client that has closed its end.
        *peers.entry(address).or_default() |= matches!(state, Some(ESTABLISHED | SYN_RECEIVED | CLOSE_WAIT));
    }
    Ok(peers)
}

/// A client's address. A row for Kiwi's end of the connection also has that end's state.
type ClientRow = (SocketAddr, Option<u8>);

fn remove_own(clients: &mut Vec<ClientRow>, read_at: Instant) {
    let mut own = OWN.lock();
    own.retain(|_, closed| closed.is_none_or(|at| read_at < at + REMEMBERED_FOR));
    clients.retain(|(address, state)| match own.get(address) {
        Some(Some(closed)) => *state == Some(ESTABLISHED) && read_at > *closed + CLOSING_TIME,
        known => known.is_none(),
    });
}

struct Row {
    local: SocketAddr,
    remote: SocketAddr,
    state: u8,
}

/// The rows in which either end has this port.
fn read_table(port: u16) -> io::Result<Vec<Row>> {
    let ipv6 = match fs::read_to_string("/proc/net/tcp6") {
        Err(error) if error.kind() == io::ErrorKind::NotFound => String::new(),
        read => read?,
    };
    let (table, port) = (fs::read_to_string("/proc/net/tcp")? + &ipv6, format!(":{port:04X} "));
    Ok(table.lines().filter(|line| line.contains(&port)).filter_map(parse_row).collect())
}

fn parse_row(line: &str) -> Option<Row> {
    let mut fields = line.split_ascii_whitespace().skip(1);
    let (local, remote) = (parse_address(fields.next()?)?, parse_address(fields.next()?)?);
    Some(Row { local, remote, state: u8::from_str_radix(fields.next()?, 16).ok()? })
}

/// The address is printed as 32-bit words in the machine's byte order.
fn parse_address(text: &str) -> Option<SocketAddr> {
    let (words, port) = text.split_once(':')?;
    let word = |at| u32::from_str_radix(words.get(at..at + 8)?, 16).ok().map(u32::to_ne_bytes);
    let bytes = (0..words.len()).step_by(8).map(word).collect::<Option<Vec<_>>>()?.into_flattened();
    let ipv4 = <[u8; 4]>::try_from(&bytes[..]).map(IpAddr::from);
    let ip = ipv4.or_else(|_| <[u8; 16]>::try_from(&bytes[..]).map(IpAddr::from)).ok()?;
    Some(SocketAddr::new(ip.to_canonical(), u16::from_str_radix(port, 16).ok()?))
}

/// `None` if the table does not have Kiwi's listener.
fn clients(rows: &[Row], Ends { local, kiwi }: Ends) -> Option<Vec<ClientRow>> {
    let is_nearby = |from: SocketAddr, to: SocketAddr| to.ip().is_loopback() || to.ip() == from.ip();
    let accepts = |listener: SocketAddr, address: SocketAddr| {
        listener.port() == address.port() && (listener.ip().is_unspecified() || listener.ip() == address.ip())
    };
    let is_kiwi = |row: &&Row| row.state == LISTEN && accepts(row.local, kiwi) && is_nearby(local, kiwi);
    let listener = rows.iter().find(is_kiwi)?.local;
    let client = |row: &Row| {
        if accepts(listener, row.local) {
            Some((row.remote, Some(row.state)))
        } else {
            (accepts(listener, row.remote) && is_nearby(row.local, row.remote)).then_some((row.local, None))
        }
    };
    Some(rows.iter().filter(|row| row.state != LISTEN).filter_map(client).collect())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn address(text: &str) -> SocketAddr {
        text.parse().unwrap()
    }

    #[test]
    #[cfg(target_endian = "little")]
    fn addresses_of_both_families_are_parsed() {
        let texts = ["0200007F", "00000000000000000000000001000000", "0000000000000000FFFF00000900000A"];
        assert_eq!(
            texts.map(|text| parse_address(&format!("{text}:1CD3")).unwrap()),
            ["127.0.0.2:7379", "[::1]:7379", "10.0.0.9:7379"].map(address)
        );
    }

    #[test]
    fn only_the_clients_of_a_kiwi_on_this_machine_are_listed() {
        let found = |listener, kiwi| {
            let rows = [
                (listener, "0.0.0.0:0", LISTEN),
                ("10.0.0.1:7379", "10.0.0.9:1", ESTABLISHED),
                ("127.0.0.1:2", "127.0.0.1:7379", 6),
                ("10.0.0.1:3", "10.0.0.2:7379", ESTABLISHED),
            ];
            let rows = rows.map(|(local, remote, state)| Row {
                local: address(local),
                remote: address(remote),
                state,
            });
            let clients = clients(&rows, Ends { local: address("10.0.0.1:4"), kiwi: address(kiwi) })?;
            Some(Vec::from_iter(clients.iter().map(|(client, _)| client.port())))
        };
        assert_eq!(found("0.0.0.0:7379", "127.0.0.1:7379"), Some(vec![1, 2]));
        assert_eq!(found("10.0.0.1:7379", "10.0.0.1:7379"), Some(vec![1]));
        assert_eq!(found("127.0.0.2:7379", "127.0.0.1:7379"), None);
        assert_eq!(found("0.0.0.0:7379", "10.0.0.2:7379"), None);
    }
}
