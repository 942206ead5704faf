//! A TCP relay in front of a node's Raft port, which lets a test delay or cut inbound peer traffic. A node's outbound
//! traffic passes through the other nodes' relays, where it can be cut by sender id.

use std::io::{Read, Write};
use std::net::{Shutdown, TcpListener, TcpStream};
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Arc, mpsc};
use std::thread;
use std::time::{Duration, Instant};

/// A bidirectional relay from its own port to a target port.
pub struct Link {
    /// Where it listens, on loopback.
    pub port: u16,
    delay: Arc<Delay>,
    cut: Arc<AtomicBool>,
    /// A bit per sender whose requests and responses are dropped.
    cut_from: Arc<AtomicU64>,
}

#[derive(Default)]
struct Delay {
    ms: AtomicU64,
    /// The bit of the one sender that is delayed; 0 for all.
    only: AtomicU64,
}

impl Delay {
    fn of(&self, sender: u64) -> Duration {
        let is_delayed = [0, sender].contains(&self.only.load(Ordering::Relaxed));
        Duration::from_millis(if is_delayed { self.ms.load(Ordering::Relaxed) } else { 0 })
    }
}

/// The offset of the connecting node's id in its stream, directly after the hello. See `raft/src/network/handshake`.
const SENDER_AT: usize = 52;
/// Bytes of the id.
const SENDER_BYTES: usize = 8;

impl Link {
    /// Starts a relay to a loopback port, with no delay. It runs until the process exits.
    pub fn to(target: u16) -> Self {
        Self::with_latency(target, Duration::ZERO)
    }

    /// Starts a relay that adds `latency` to each round trip. Unlike [`Self::delay`], that does not limit throughput.
    pub fn with_latency(target: u16, latency: Duration) -> Self {
        Self::with_latency_from(target, latency, 0)
    }

    /// Like [`Self::with_latency`], except for the senders whose ids are bits of `near`.
    pub fn with_latency_from(target: u16, latency: Duration, near: u64) -> Self {
        let listener = TcpListener::bind(("127.0.0.1", 0)).unwrap();
        let port = listener.local_addr().unwrap().port();
        let shared_delay = Arc::<Delay>::default();
        let cut = Arc::new(AtomicBool::new(false));
        let cut_from = Arc::new(AtomicU64::new(0));
        let (delay, is_cut, senders) = (Arc::clone(&shared_delay), Arc::clone(&cut), Arc::clone(&cut_from));
        thread::spawn(move || {
            for peer in listener.incoming().map_while(Result::ok) {
                // If the link is cut or the node is down, the peer sees its connection close.
                if is_cut.load(Ordering::Relaxed) {
                    continue;
                }
                let Ok(node) = TcpStream::connect(("127.0.0.1", target)) else { continue };
                let _ = (peer.set_nodelay(true), node.set_nodelay(true));
                let (from_peer, from_node) = (peer.try_clone().unwrap(), node.try_clone().unwrap());
                let (delay, cut) = (Arc::clone(&delay), Arc::clone(&is_cut));
                // Each connection has one sender, which the handshake identifies.
                let (cut_from, sender) = (Arc::clone(&senders), Arc::new(AtomicU64::new(0)));
                let (cut_to, receiver) = (Arc::clone(&senders), Arc::clone(&sender));
                thread::spawn(move || {
                    let mut start = Vec::new();
                    let delay = || delay.of(sender.load(Ordering::Relaxed));
                    let known = Arc::clone(&sender);
                    let is_near = move || known.load(Ordering::Relaxed) & near != 0;
                    pass(from_peer, with_latency(node, latency, is_near), delay, |said| {
                        if start.len() < SENDER_AT + SENDER_BYTES {
                            start.extend_from_slice(said);
                            sender.store(sender_bit(&start), Ordering::Relaxed);
                        }
                        let is_cut_from =
                            cut_from.load(Ordering::Relaxed) & sender.load(Ordering::Relaxed) != 0;
                        cut.load(Ordering::Relaxed) || is_cut_from
                    });
                });
                thread::spawn(move || {
                    pass(
                        from_node,
                        with_latency(peer, Duration::ZERO, || true),
                        || Duration::ZERO,
                        |_| cut_to.load(Ordering::Relaxed) & receiver.load(Ordering::Relaxed) != 0,
                    );
                });
            }
        });
        Self { port, delay: shared_delay, cut, cut_from }
    }

    /// Delays inbound traffic from all peers.
    pub fn delay(&self, by: Duration) {
        self.delay.only.store(0, Ordering::Relaxed);
        self.delay.ms.store(by.as_millis() as u64, Ordering::Relaxed);
    }

    /// Delays inbound traffic from one node only.
    pub fn delay_from(&self, node: u64, by: Duration) {
        self.delay.only.store(1 << node, Ordering::Relaxed);
        self.delay.ms.store(by.as_millis() as u64, Ordering::Relaxed);
    }

    /// Drops all inbound traffic until [`Self::mend`].
    pub fn cut(&self) {
        self.cut.store(true, Ordering::Relaxed);
    }

    /// Drops one node's requests, and the responses to them, until [`Self::mend`].
    pub fn cut_from(&self, node: u64) {
        self.cut_from.fetch_or(1 << node, Ordering::Relaxed);
    }

    /// Heals all cuts.
    pub fn mend(&self) {
        self.cut.store(false, Ordering::Relaxed);
        self.cut_from.store(0, Ordering::Relaxed);
    }
}

/// The sender's bit, parsed from the first bytes of a connection, or 0 if its id has not arrived yet.
fn sender_bit(start: &[u8]) -> u64 {
    let id = start.get(SENDER_AT..SENDER_AT + SENDER_BYTES).and_then(|id| id.try_into().ok());
    id.map(u64::from_le_bytes).filter(|node| *node < 64).map_or(0, |node| 1 << node)
}

/// Writes to a connection, and returns whether it is still open. No bytes mean the end of the stream.
type Sink = Box<dyn FnMut(&[u8]) -> bool>;

fn with_latency(mut to: TcpStream, latency: Duration, is_near: impl Fn() -> bool + Send + 'static) -> Sink {
    let mut write = move |bytes: &[u8]| {
        if bytes.is_empty() { to.shutdown(Shutdown::Write) } else { to.write_all(bytes) }.is_ok()
    };
    if latency.is_zero() {
        return Box::new(write);
    }
    let (sender, in_transit) = mpsc::channel::<(Instant, Vec<u8>)>();
    thread::spawn(move || {
        in_transit.iter().all(|(sent, bytes)| {
            thread::sleep(if is_near() { Duration::ZERO } else { latency.saturating_sub(sent.elapsed()) });
            write(&bytes)
        })
    });
    Box::new(move |bytes| sender.send((Instant::now(), bytes.to_vec())).is_ok())
}

fn pass(
    mut from: TcpStream,
    mut to: Sink,
    delay: impl Fn() -> Duration,
    mut is_cut: impl FnMut(&[u8]) -> bool,
) {
    let mut buffer = vec![0; 64 * 1024];
    while let Ok(size @ 1..) = from.read(&mut buffer) {
        thread::sleep(delay());
        if is_cut(&buffer[..size]) || !to(&buffer[..size]) {
            break;
        }
    }
    // Either side may be gone already.
    to(&[]);
    let _ = from.shutdown(Shutdown::Read);
}
