//! Clients that use Kiwi without the sidecar. They prevent the switch of an adoption, and raise an alarm afterwards.

use std::net::SocketAddr;
use std::time::{Duration, Instant};

use adapter_api::{ImportError, failpoint};
use parking_lot::Mutex;
use tokio::time::sleep;

use super::client::{Client, Peers};

/// How long connections may take to end before an adoption names them.
const GRACE: Duration = Duration::from_secs(3);
/// How often an adoption reads the socket table. A remote client leaves no trace there.
const POLL_INTERVAL: Duration = Duration::from_millis(250);
/// How often a node reads the socket table of a Kiwi that it owns.
const ALARM_INTERVAL: Duration = Duration::from_secs(5);
/// The most addresses in a message.
const MAX_NAMED: usize = 10;

fn connected(peers: &Peers) -> Vec<SocketAddr> {
    let mut open = Vec::from_iter(peers.iter().filter(|(_, is_open)| **is_open).map(|(address, _)| *address));
    open.sort_unstable();
    open
}

/// Notices the clients that connect during an adoption, however briefly.
pub(super) struct Watch<'c> {
    client: &'c Client,
    /// Those that had left before.
    earlier: Peers,
    visitor: Mutex<Option<SocketAddr>>,
}

impl<'c> Watch<'c> {
    /// Fails unless this process is the only one that is connected to Kiwi.
    pub(super) async fn begin(client: &'c Client) -> Result<Self, ImportError> {
        let began = Instant::now();
        loop {
            let earlier = peers(client).await?;
            let open = connected(&earlier);
            if open.is_empty() {
                return Ok(Self { client, earlier, visitor: Mutex::default() });
            }
            if began.elapsed() >= GRACE {
                return Err(used_directly(&open));
            }
            sleep(POLL_INTERVAL).await;
        }
    }

    /// A client that has been connected since the watch began.
    pub(super) async fn visitor(&self) -> Result<Option<SocketAddr>, ImportError> {
        let is_new =
            |(address, is_open): &(SocketAddr, bool)| *is_open || !self.earlier.contains_key(address);
        let found = peers(self.client).await?.into_iter().find(is_new).map(|(address, _)| address);
        let mut visitor = self.visitor.lock();
        *visitor = visitor.or(found);
        Ok(*visitor)
    }

    /// Reads the socket table regularly while `work` runs.
    pub(super) async fn during<T>(&self, work: impl Future<Output = T>) -> T {
        let polling = async {
            loop {
                sleep(POLL_INTERVAL).await;
                // A lasting error also fails the check at the switch.
                let _ = self.visitor().await;
            }
        };
        tokio::select! {
            done = work => done,
            never = polling => never,
        }
    }
}

async fn peers(client: &Client) -> Result<Peers, ImportError> {
    client.other_clients().await.map_err(|error| {
        ImportError::NothingToImport(format!(
            "the kernel's socket table does not show who else uses {} ({error}); run the sidecar on Kiwi's machine, \
             in its network namespace",
            client.address()
        ))
    })
}

pub(super) fn used_directly(clients: &[SocketAddr]) -> ImportError {
    ImportError::NothingToImport(format!(
        "other clients connect to Kiwi directly, from {:?}, and their writes would be lost; point them at the \
         sidecars, or shut them out",
        &clients[..clients.len().min(MAX_NAMED)]
    ))
}

/// The clients that stay connected to a Kiwi that this node owns. A health check or a single command is too brief.
#[derive(Default)]
pub(crate) struct Lingering(Mutex<Option<Sample>>);

struct Sample {
    at: Instant,
    connected: Vec<SocketAddr>,
    /// Those that the sample before had too.
    lingering: Vec<SocketAddr>,
}

impl Lingering {
    pub(crate) fn get(&self) -> Vec<SocketAddr> {
        self.0.lock().iter().flat_map(|sample| &sample.lingering).take(MAX_NAMED).copied().collect()
    }

    pub(super) fn clear(&self) {
        *self.0.lock() = None;
    }

    /// Reads the socket table, if that is due. It shows nothing of a Kiwi on another machine.
    pub(super) async fn update(&self, client: &Client) {
        if self
            .0
            .lock()
            .as_ref()
            .is_some_and(|last| last.at.elapsed() < failpoint::long_timer(ALARM_INTERVAL))
        {
            return;
        }
        let connected = connected(&client.other_clients().await.unwrap_or_default());
        let mut sample = self.0.lock();
        let mut lingering = sample.take().map(|last| last.connected).unwrap_or_default();
        lingering.retain(|address| connected.binary_search(address).is_ok());
        *sample = Some(Sample { at: Instant::now(), connected, lingering });
    }
}
