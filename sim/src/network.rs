//! TCP between the machines. Each is a turmoil host whose kernel copies between its sockets and pipes to the process.
//!
//! A cut link delays segments until it is healed, as retransmission does.

use std::collections::BTreeSet;
use std::io;
use std::net::{IpAddr, Ipv4Addr, SocketAddr};
use std::time::{Duration, UNIX_EPOCH};

use checker::failure::{Failure, Result};
use raft::host::PeerListener;
use tokio::io::{DuplexStream, copy_bidirectional, duplex};
use tokio::sync::mpsc::{UnboundedReceiver, UnboundedSender, unbounded_channel};
use tokio::sync::oneshot;
use tokio::task::JoinHandle;
use turmoil::net::{TcpListener, TcpStream};
use turmoil::{Protocol, Segment, Sim};

use crate::trace::TICK;

const PORT: u16 = 7400;
/// The socket buffer between a kernel and its process.
const BUFFER_BYTES: usize = 64 << 10;
/// Segments in flight on one connection, and connections that wait to be accepted.
const CAPACITY: usize = 4096;

/// The Raft address of the machine in a slot.
pub(crate) fn address(slot: usize) -> SocketAddr {
    SocketAddr::new(ip(slot), PORT)
}

fn ip(slot: usize) -> IpAddr {
    Ipv4Addr::new(10, 0, 0, slot as u8 + 1).into()
}

/// All machines and the links between them.
pub(crate) struct Network {
    sim: Sim<'static>,
    machines: usize,
    max_latency: Duration,
    /// The longest [delay](Self::delay) so far.
    pub(crate) longest_delay: Duration,
    /// The directions in which nothing arrives.
    cut: BTreeSet<(IpAddr, IpAddr)>,
}

impl Network {
    pub(crate) fn new(seed: u64, max_latency: Duration) -> Self {
        let sim = turmoil::Builder::new()
            .rng_seed(seed)
            .epoch(UNIX_EPOCH)
            .tick_duration(TICK)
            .simulation_duration(Duration::MAX)
            .min_message_latency(Duration::ZERO)
            .max_message_latency(max_latency)
            .tcp_capacity(CAPACITY)
            .build();
        Self { sim, machines: 0, max_latency, longest_delay: Duration::ZERO, cut: BTreeSet::new() }
    }

    /// Adds the machine of the next slot.
    pub(crate) fn attach(&mut self) -> Kernel {
        let (kernel, calls) = unbounded_channel();
        self.sim.client(ip(self.machines), serve(calls));
        self.machines += 1;
        Kernel(kernel)
    }

    pub(crate) fn tick(&mut self) -> Result<()> {
        self.deliver_one_way();
        self.sim.step().map(drop).map_err(|error| Failure::Machine(format!("turmoil: {error}")))
    }

    /// turmoil holds both directions of a link, so the open one is delivered here. A handshake needs both.
    fn deliver_one_way(&self) {
        if self.cut.iter().all(|(from, to)| self.cut.contains(&(*to, *from))) {
            return;
        }
        self.sim.links(|links| {
            for sent in links.flatten() {
                let (from, to) = (sent.pair().0.ip(), sent.pair().1.ip());
                let is_syn = matches!(sent.protocol(), Protocol::Tcp(Segment::Syn(_)));
                if self.cut.contains(&(to, from)) && !self.cut.contains(&(from, to)) && !is_syn {
                    sent.deliver();
                }
            }
        });
    }

    /// Cuts one direction of a link.
    pub(crate) fn cut(&mut self, from: usize, to: usize) {
        self.cut.insert((ip(from), ip(to)));
        self.sim.hold(ip(from), ip(to));
    }

    /// Heals both directions of a link, and restores its latency.
    pub(crate) fn mend(&mut self, one: usize, other: usize) {
        let (one, other) = (ip(one), ip(other));
        self.cut.retain(|link| *link != (one, other) && *link != (other, one));
        self.sim.release(one, other);
        self.sim.set_link_latency(one, other, Duration::ZERO);
        self.sim.set_link_max_message_latency(one, other, self.max_latency);
    }

    pub(crate) fn mend_all(&mut self) {
        for one in 0..self.machines {
            (0..one).for_each(|other| self.mend(one, other));
        }
    }

    /// Delays both directions of a link.
    pub(crate) fn delay(&mut self, one: usize, other: usize, latency: Duration) {
        self.longest_delay = self.longest_delay.max(latency);
        self.sim.set_link_latency(ip(one), ip(other), latency);
    }
}

/// A process's access to the network.
pub(crate) struct Kernel(UnboundedSender<Call>);

type Accepted = UnboundedSender<(DuplexStream, SocketAddr)>;
type Connected = oneshot::Sender<io::Result<DuplexStream>>;

enum Call {
    Listen(Accepted),
    Connect(SocketAddr, Connected),
}

impl Kernel {
    pub(crate) fn listen(&self) -> PeerListener {
        let (accepted, connections) = unbounded_channel();
        // The send fails only when the run is over and the kernel has stopped.
        let _ = self.0.send(Call::Listen(accepted));
        PeerListener::simulated(connections)
    }

    pub(crate) fn connect(&self, to: SocketAddr) -> impl Future<Output = io::Result<DuplexStream>> + use<> {
        let (connected, answer) = oneshot::channel();
        let _ = self.0.send(Call::Connect(to, connected));
        async { answer.await.map_err(io::Error::other)? }
    }
}

async fn serve(mut calls: UnboundedReceiver<Call>) -> turmoil::Result {
    let mut listening: Option<JoinHandle<()>> = None;
    while let Some(call) = calls.recv().await {
        match call {
            Call::Listen(accepted) => {
                if let Some(previous) = listening.take() {
                    previous.abort();
                    let _ = previous.await;
                }
                let listener = TcpListener::bind((Ipv4Addr::UNSPECIFIED, PORT)).await?;
                listening = Some(tokio::spawn(accept(listener, accepted)));
            }
            Call::Connect(to, connected) => drop(tokio::spawn(connect(to, connected))),
        }
    }
    Ok(())
}

/// Accepts connections until the process closes its listener.
async fn accept(listener: TcpListener, accepted: Accepted) {
    loop {
        tokio::select! {
            biased;
            () = accepted.closed() => return,
            Ok((stream, from)) = listener.accept() => drop(accepted.send((pipe(stream), from))),
        }
    }
}

async fn connect(to: SocketAddr, mut connected: Connected) {
    tokio::select! {
        biased;
        stream = TcpStream::connect(to) => drop(connected.send(stream.map(pipe))),
        () = connected.closed() => {}
    }
}

fn pipe(mut stream: TcpStream) -> DuplexStream {
    let (mut kernel, process) = duplex(BUFFER_BYTES);
    tokio::spawn(async move { drop(copy_bidirectional(&mut stream, &mut kernel).await) });
    process
}
