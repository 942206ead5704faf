//! Admission control for the Raft port.
//!
//! A connection is unauthenticated until its [`handshake`] completes. Such connections have few slots and a short
//! timeout. A new one is never rejected for lack of a slot: it evicts the oldest one from the address that has the
//! most, preferring one that has sent nothing. Idle connections therefore displace only each other, and a member, whose
//! handshake takes three round trips at most, gets through. Authenticated connections are limited separately per node ID. A wrong
//! proof closes the connection and temporarily increases the delay for its address.
//!
//! | Module | Purpose |
//! |---|---|
//! | [`unauthenticated`] | tracks and evicts unauthenticated connections |
//! | [`slots`] | limits the connections per member |
//! | [`refusals`] | throttles, counts and logs refused connections |

mod refusals;
mod slots;
mod unauthenticated;

use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use tls::Stream;
use tokio::task::{JoinError, JoinSet};
use tokio::time::{sleep, timeout};

use self::refusals::{RefusalReason, Refusals};
use self::slots::{Slot, Slots};
use self::unauthenticated::{Block, PendingHandshakes};
use super::credentials::{Credentials, Verdict};
use super::handshake::{self, HandshakeError};
use super::secret::Key;
use super::version::Version;
use crate::host::socket::{PeerListener, Socket};
use crate::types::NodeId;

/// The time limit for the whole handshake.
const PROOF_TIMEOUT: Duration = Duration::from_secs(2);

/// The authenticated peer of an inbound connection.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Caller {
    pub(crate) node: NodeId,
    /// Whether the peer belongs to no cluster, in which case it may only request to join.
    pub(crate) joins: bool,
}

/// A connection that has completed the handshake.
struct Passed {
    stream: Stream,
    caller: Caller,
    slot: Slot,
    /// The root key with which the peer authenticated.
    root: Key,
    version: Version,
}

/// The outcome of an inbound handshake.
type Ended = Result<Passed, RefusalReason>;

/// Accepts, authenticates and serves peer connections. Dropping the future closes them all.
pub(crate) async fn run<F, S>(credentials: Credentials, listener: PeerListener, serve: F)
where
    F: Fn(Stream, Caller) -> S,
    S: Future<Output = ()> + Send + 'static,
{
    let mut door = Gate {
        credentials,
        slots: Slots::default(),
        waiting: PendingHandshakes::default(),
        refusals: Refusals::default(),
    };
    let (mut proving, mut serving) = (JoinSet::new(), JoinSet::new());
    loop {
        tokio::select! {
            (stream, address) = listener.accept() => door.admit(stream, address, &mut proving),
            Some(ended) = proving.join_next_with_id() => {
                if let Some(Passed { stream, caller, slot, root, version }) = door.ended(ended) {
                    let (served, secrets) = (serve(stream, caller), door.credentials.secrets.clone());
                    let plaintext = door.credentials.plaintext.clone();
                    serving.spawn(async move {
                        tokio::select! {
                            () = served => {}
                            () = plaintext.refused(version) => {}
                            () = secrets.given_up(&root) => {
                                tracing::info!(node = caller.node, "closing a connection authenticated with a previous cluster.secret");
                            }
                        }
                        drop(slot);
                    });
                }
            }
            Some(_) = serving.join_next() => {}
        }
    }
}

struct Gate {
    credentials: Credentials,
    slots: Slots,
    waiting: PendingHandshakes,
    refusals: Refusals,
}

impl Gate {
    fn admit(&mut self, stream: Socket, address: SocketAddr, proving: &mut JoinSet<Ended>) {
        let block = Block::of(address.ip());
        if let Some(gone) = self.waiting.make_room(block) {
            self.refusals.refused(gone, RefusalReason::Crowded);
        }
        let (greeted, delay) = (Arc::<AtomicBool>::default(), self.refusals.delay(address.ip()));
        let proof = prove(stream, self.credentials.clone(), self.slots.clone(), Arc::clone(&greeted), delay);
        let task = proving
            .spawn(async move { timeout(PROOF_TIMEOUT, proof).await.unwrap_or(Err(RefusalReason::Silent)) });
        self.waiting.add(task, address, greeted);
    }

    /// Handles a finished handshake. A connection that is no longer tracked was evicted, and was counted then.
    fn ended(&mut self, ended: Result<(tokio::task::Id, Ended), JoinError>) -> Option<Passed> {
        let (id, ended) = match ended {
            Ok((id, ended)) => (id, Some(ended)),
            Err(error) => (error.id(), None),
        };
        let address = self.waiting.remove(id)?;
        match ended? {
            Ok(passed) => Some(passed),
            Err(why) => {
                self.refusals.refused(address, why);
                None
            }
        }
    }
}

async fn prove(
    stream: Socket,
    me: Credentials,
    slots: Slots,
    greeted: Arc<AtomicBool>,
    delay: Duration,
) -> Ended {
    let failed = |_| RefusalReason::Closed;
    stream.set_nodelay().map_err(failed)?;
    sleep(delay).await;
    let mut stream = stream.accept(&me.tls);
    let transport = stream.transport().await.map_err(failed)?;
    let proven =
        handshake::answer(&mut stream, transport, &me, || greeted.store(true, Ordering::Relaxed)).await;
    let proven = proven.map_err(|error| why(&error))?;
    let claim = &proven.claim;
    if stream.node().is_some_and(|node| node != claim.node) {
        return Err(RefusalReason::Certificate);
    }
    let (verdict, slot) = match me.judge(claim) {
        Verdict::Welcome => {
            let slot = slots.take(if claim.is_without_cluster() { None } else { Some(claim.node) });
            (if slot.is_some() { Verdict::Welcome } else { Verdict::Full }, slot)
        }
        other => (other, None),
    };
    let stream = proven.accept(stream, &me, verdict).await.map_err(|error| why(&error))?;
    let caller = Caller { node: claim.node, joins: claim.is_without_cluster() };
    match slot {
        Some(slot) => Ok(Passed { stream, caller, slot, root: proven.root, version: proven.version }),
        None => Err(RefusalReason::Verdict(verdict)),
    }
}

fn why(error: &HandshakeError) -> RefusalReason {
    match error {
        HandshakeError::NotANode(_) | HandshakeError::Malformed => RefusalReason::NotANode,
        HandshakeError::NoCommonVersion { theirs, ours } => {
            RefusalReason::Version { theirs: *theirs, ours: *ours }
        }
        HandshakeError::Secret => RefusalReason::Secret,
        HandshakeError::Closed { silent: true } | HandshakeError::Connection(_) => RefusalReason::Closed,
        HandshakeError::Closed { silent: false } => RefusalReason::GaveUp,
    }
}
