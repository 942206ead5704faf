//! Resolves and connects to members. Host names are resolved for every connection, so address changes are picked up,
//! and several addresses are tried.
//!
//! Both the address in the membership and the one in this node's configuration are tried, so nodes still find each
//! other when all addresses change at once. The peer must prove its identity, so a wrong address only costs an attempt.
//!
//! Seeds, which may be any members, can also come from SRV records.

pub(crate) mod roll;

use std::cmp::Reverse;
use std::io;
use std::net::SocketAddr;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use hickory_resolver::TokioResolver;
use hickory_resolver::net::NetError;
use hickory_resolver::proto::rr::RData;
use hickory_resolver::proto::rr::rdata::SRV;
use tokio::net::lookup_host;
use tokio::task::JoinSet;
use tokio::time::{sleep, timeout};

use crate::host::socket::Socket;

/// The delay between concurrent connection attempts to successive addresses.
const STAGGER: Duration = Duration::from_millis(40);
/// The maximum number of addresses tried for one connection.
const MAX_ADDRESSES: usize = 8;
/// The timeout of one SRV query to one name server.
const SRV_TIMEOUT: Duration = Duration::from_secs(1);
const SRV_ATTEMPTS: usize = 2;

/// Finds one member.
pub(crate) struct NodeDiscovery {
    /// The member's `host:port` in the membership.
    address: String,
    /// The member's address in this node's configuration, if it differs.
    configured: Option<String>,
    /// How many connections reached the wrong node. Rotates the address order.
    strangers: AtomicUsize,
}

impl NodeDiscovery {
    pub(crate) fn new(address: String, configured: Option<String>) -> Self {
        let configured = configured.filter(|configured| *configured != address);
        Self { address, configured, strangers: AtomicUsize::new(0) }
    }

    /// The member's address in the membership.
    pub(crate) fn address(&self) -> &str {
        &self.address
    }

    /// Connects to the first of the member's addresses that accepts.
    pub(crate) async fn connect(&self, within: Duration) -> io::Result<Socket> {
        let connected = timeout(within, async {
            let mut addresses = self.look_up().await?;
            let turn = self.strangers.load(Ordering::Relaxed) % addresses.len().max(1);
            addresses.rotate_left(turn);
            race(&addresses).await
        });
        connected
            .await
            .map_err(|_| io::Error::new(io::ErrorKind::TimedOut, "the connection attempt timed out"))?
    }

    /// Records that a connection reached the wrong node, so that the next one starts with the next address.
    pub(crate) fn reached_wrong_node(&self) {
        self.strangers.fetch_add(1, Ordering::Relaxed);
    }

    /// Resolves both names. Fails only if neither has an address.
    async fn look_up(&self) -> io::Result<Vec<SocketAddr>> {
        let configured = async {
            match &self.configured {
                Some(configured) => look_up_one(configured).await.unwrap_or_default(),
                None => Vec::new(),
            }
        };
        let (known, configured) = tokio::join!(look_up_one(&self.address), configured);
        let mut addresses: Vec<SocketAddr> = Vec::new();
        let failed = match known {
            Ok(known) => {
                addresses.extend(known);
                None
            }
            Err(error) => Some(error),
        };
        append_fallbacks(&mut addresses, &configured);
        match failed {
            Some(error) if addresses.is_empty() => Err(error),
            _ => Ok(addresses),
        }
    }
}

/// Expands seeds to addresses. A name with a leading underscore, such as `_raft._tcp.example`, expands to its SRV
/// targets in order of preference, or to nothing if the lookup fails.
pub(crate) async fn find_seeds(given: &[String]) -> Vec<String> {
    let mut found = Vec::new();
    for seed in given {
        if !seed.starts_with('_') {
            found.push(seed.clone());
            continue;
        }
        match look_up_service(seed).await {
            Ok(addresses) => found.extend(addresses),
            Err(error) => tracing::info!(name = seed, %error, "no SRV records found"),
        }
    }
    found
}

async fn look_up_service(name: &str) -> Result<Vec<String>, NetError> {
    // Rebuilt for each lookup, because the system's name servers may have changed.
    let mut builder = TokioResolver::builder_tokio()?;
    (builder.options_mut().timeout, builder.options_mut().attempts) = (SRV_TIMEOUT, SRV_ATTEMPTS);
    let answer = builder.build()?.srv_lookup(name).await?;
    let mut records: Vec<&SRV> = answer
        .answers()
        .iter()
        .filter_map(|record| match &record.data {
            RData::SRV(record) => Some(record),
            _ => None,
        })
        .collect();
    records.sort_by_key(|record| (record.priority, Reverse(record.weight)));
    let address = |record: &SRV| format!("{}:{}", record.target.to_utf8().trim_end_matches('.'), record.port);
    Ok(records.into_iter().map(address).collect())
}

/// Appends the configured addresses up to the limit. The first always fits, however many outdated ones precede it.
fn append_fallbacks(addresses: &mut Vec<SocketAddr>, configured: &[SocketAddr]) {
    addresses.truncate(MAX_ADDRESSES - configured.len().min(1));
    for address in configured {
        if addresses.len() < MAX_ADDRESSES && !addresses.contains(address) {
            addresses.push(*address);
        }
    }
}

async fn look_up_one(address: &str) -> io::Result<Vec<SocketAddr>> {
    // An IP address needs neither a lookup nor a blocking thread.
    if let Ok(address) = address.parse() {
        return Ok(vec![address]);
    }
    Ok(lookup_host(address).await?.collect())
}

/// Starts staggered connection attempts in order and returns the first that succeeds.
async fn race(addresses: &[SocketAddr]) -> io::Result<Socket> {
    let (first, rest) = match addresses {
        [] => return Err(io::Error::new(io::ErrorKind::NotFound, "the name has no address")),
        [only] => return Socket::connect(*only).await,
        [first, rest @ ..] => (*first, rest),
    };
    let mut trying = JoinSet::new();
    trying.spawn(async move { Socket::connect(first).await });
    for (place, address) in (1..).zip(rest.iter().copied()) {
        trying.spawn(async move {
            sleep(STAGGER * place).await;
            Socket::connect(address).await
        });
    }
    let mut failed = io::Error::new(io::ErrorKind::NotConnected, "no address is reachable");
    while let Some(tried) = trying.join_next().await {
        match tried {
            Ok(Ok(stream)) => return Ok(stream),
            Ok(Err(error)) => failed = error,
            Err(_) => {}
        }
    }
    Err(failed)
}

#[cfg(test)]
mod tests {
    use tokio::net::TcpListener;

    use super::*;

    const WITHIN: Duration = Duration::from_secs(1);

    /// A loopback address that neither accepts nor refuses connections, because its backlog is full, and its sockets.
    fn black_hole() -> (String, impl Sized) {
        let listener = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
        socket2::SockRef::from(&listener).listen(0).unwrap();
        let address = listener.local_addr().unwrap();
        (address.to_string(), (std::net::TcpStream::connect(address).unwrap(), listener))
    }

    #[tokio::test]
    async fn the_configured_address_is_used_when_the_membership_address_fails() {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let here = listener.local_addr().unwrap();
        let closed = TcpListener::bind("127.0.0.1:0").await.unwrap().local_addr().unwrap().to_string();
        let (silent, _sockets) = black_hole();
        for elsewhere in [closed.as_str(), &silent, "no..such..host:1"] {
            let found = NodeDiscovery::new(elsewhere.to_owned(), Some(here.to_string()));
            assert_eq!(found.connect(WITHIN).await.unwrap().peer_addr().unwrap(), here, "{elsewhere}");
        }
    }

    #[tokio::test]
    async fn an_address_of_the_wrong_node_is_tried_last() {
        let (stranger, member) = (
            TcpListener::bind("127.0.0.1:0").await.unwrap(),
            TcpListener::bind("127.0.0.1:0").await.unwrap(),
        );
        let at = |listener: &TcpListener| listener.local_addr().unwrap();
        let discovery = NodeDiscovery::new(at(&stranger).to_string(), Some(at(&member).to_string()));
        assert_eq!(discovery.connect(WITHIN).await.unwrap().peer_addr().unwrap(), at(&stranger));
        discovery.reached_wrong_node();
        assert_eq!(discovery.connect(WITHIN).await.unwrap().peer_addr().unwrap(), at(&member));
    }

    #[tokio::test]
    async fn a_name_that_has_several_addresses_is_reached_at_the_one_that_answers() {
        // Bound to one of the two that the name has on most machines.
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let port = listener.local_addr().unwrap().port();
        let discovery = NodeDiscovery::new(format!("localhost:{port}"), None);
        assert_eq!(discovery.connect(WITHIN).await.unwrap().peer_addr().unwrap().port(), port);
    }

    #[tokio::test]
    async fn an_unreachable_member_fails_within_the_timeout() {
        let (silent, _sockets) = black_hole();
        let nowhere = NodeDiscovery::new(silent, None);
        let began = std::time::Instant::now();
        assert!(nowhere.connect(Duration::from_millis(100)).await.is_err());
        assert!(began.elapsed() < Duration::from_secs(1));
        let unnamed = NodeDiscovery::new("no..such..host:1".to_owned(), None);
        assert!(unnamed.connect(WITHIN).await.is_err());
    }

    #[test]
    fn the_address_limit_keeps_a_configured_address() {
        let at = |port| SocketAddr::from(([127, 0, 0, 1], port));
        for count in MAX_ADDRESSES - 1..=MAX_ADDRESSES + 1 {
            let mut addresses = (1..).map(at).take(count).collect();
            append_fallbacks(&mut addresses, &[at(100), at(101)]);
            assert_eq!((addresses.len(), addresses.last()), (MAX_ADDRESSES, Some(&at(100))));
        }
    }
}
