//! The file `voided`: this node's pledges and decisions, and the peers that share them.
//!
//! ```text
//! file := "KRV1" | postcard(State) | crc32c u32
//! ```
//! It exists only once an operator has asked to void a command. A change is on disk before it takes effect.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::{fs, io};

use adapter::durable_file;
use serde::{Deserialize, Serialize};
use tokio::sync::{Mutex, watch};

use super::decision::Void;
use crate::host;
use crate::types::{Membership, NodeId};

pub(crate) const FILE: &str = "voided";
const MAGIC: &[u8] = b"KRV1";

/// A command to void, and the members that decide about it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Proposal {
    pub(crate) void: Void,
    pub(crate) membership: Membership,
}

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct State {
    /// The decisions. None is ever taken back.
    pub(crate) voids: BTreeSet<Void>,
    /// The peers that have all of them, and serve no content that contradicts them.
    pub(crate) informed: BTreeSet<NodeId>,
    /// This node applies none of these entries until the outcome is known.
    pub(crate) pledges: Vec<Proposal>,
    /// The first entry that this node had begun before it learned of a decision about it, until it is in quarantine.
    pub(crate) overruled: Option<u64>,
}

impl State {
    /// Adds a decision on a node that has begun the entries up to `begun`.
    pub(crate) fn adopt(&mut self, void: Void, begun: u64) {
        if self.voids.insert(void) {
            tracing::warn!(position = %void, "a command is voided");
            self.informed.clear();
            self.pledges.retain(|pledge| pledge.void != void);
            self.overruled =
                self.overruled.into_iter().chain((void.index <= begun).then_some(void.index)).min();
        }
    }

    /// Adds a pledge, unless it comes too late.
    pub(crate) fn pledge(&mut self, proposal: Proposal, begun: u64) {
        if begun < proposal.void.index
            && !self.voids.contains(&proposal.void)
            && !self.is_pledged(proposal.void)
        {
            self.pledges.push(proposal);
        }
    }

    pub(crate) fn is_pledged(&self, void: Void) -> bool {
        self.pledges.iter().any(|pledge| pledge.void == void)
    }

    fn agrees_with(&self, peer: NodeId) -> bool {
        self.pledges.is_empty()
            && self.overruled.is_none()
            && (self.voids.is_empty() || self.informed.contains(&peer))
    }

    fn encode(&self) -> io::Result<Vec<u8>> {
        let mut bytes = MAGIC.to_vec();
        postcard::to_extend(self, &mut bytes).map_err(io::Error::other)?;
        bytes.extend(crc32c::crc32c(&bytes).to_le_bytes());
        Ok(bytes)
    }

    fn decode(bytes: &[u8]) -> Option<Self> {
        let (body, checksum) = bytes.split_last_chunk()?;
        postcard::from_bytes(
            body.strip_prefix(MAGIC).filter(|_| crc32c::crc32c(body).to_le_bytes() == *checksum)?,
        )
        .ok()
    }
}

/// The default is the empty ledger of a node that is not a member.
#[derive(Default)]
pub(crate) struct Ledger {
    path: PathBuf,
    state: watch::Sender<State>,
    /// Orders each change of the state against the beginning of runs.
    turn: Arc<Mutex<()>>,
    begun: AtomicU64,
}

impl Ledger {
    /// Opens the ledger of a node that has begun the entries up to `begun`.
    pub(crate) fn open(data_dir: &Path, begun: u64) -> io::Result<Arc<Self>> {
        let path = data_dir.join(FILE);
        let corrupt = || io::Error::other("it is corrupt; delete it, and the node is rebuilt from its peers");
        let mut state = match fs::read(&path) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => State::default(),
            bytes => State::decode(&bytes?).ok_or_else(corrupt)?,
        };
        // The last process died before the entry took effect.
        if state.overruled.take_if(|index| *index > begun).is_some() {
            durable_file::write(&path, &state.encode()?)?;
        }
        Ok(Arc::new(Self {
            path,
            state: watch::Sender::new(state),
            turn: Arc::default(),
            begun: begun.into(),
        }))
    }

    /// Whether the log has the same meaning on this node and the peer, as far as this node knows.
    pub(crate) fn agrees_with(&self, peer: NodeId) -> bool {
        self.state.borrow().agrees_with(peer)
    }

    /// Returns once this node no longer agrees with the peer.
    pub(crate) async fn until_fenced(&self, peer: NodeId) {
        self.until(|state| !state.agrees_with(peer)).await;
    }

    /// Waits until the entries up to `last` may take effect, and returns the decisions to apply them with.
    pub(crate) async fn begin(&self, last: u64) -> Vec<Void> {
        let is_free = |state: &State| state.pledges.iter().all(|pledge| last < pledge.void.index);
        loop {
            let turn = self.turn.lock().await;
            if is_free(&self.state.borrow()) {
                self.begun.fetch_max(last, Ordering::SeqCst);
                return self.voids();
            }
            drop(turn);
            self.until(is_free).await;
        }
    }

    /// The last entry that has taken effect here, or may be about to.
    pub(crate) fn begun(&self) -> u64 {
        self.begun.load(Ordering::SeqCst)
    }

    pub(crate) fn voids(&self) -> Vec<Void> {
        self.state.borrow().voids.iter().copied().collect()
    }

    pub(crate) fn state(&self) -> State {
        self.state.borrow().clone()
    }

    pub(crate) async fn until(&self, condition: impl FnMut(&State) -> bool) {
        // The sender is a field of `self`.
        let _ = self.state.subscribe().wait_for(condition).await;
    }

    /// Changes the state durably. No run begins meanwhile, even if the caller is cancelled.
    pub(crate) async fn update(self: &Arc<Self>, change: impl FnOnce(&mut State)) -> io::Result<()> {
        let turn = Arc::clone(&self.turn).lock_owned().await;
        let (mut state, ledger) = (self.state(), Arc::clone(self));
        change(&mut state);
        if state == *self.state.borrow() {
            return Ok(());
        }
        host::blocking_io(move || {
            let _turn = turn;
            durable_file::write(&ledger.path, &state.encode()?)?;
            ledger.state.send_replace(state);
            Ok(())
        })
        .await
    }
}

#[cfg(test)]
mod tests {
    use futures_util::FutureExt;

    use super::*;

    const VOID: Void = Void { index: 5, seed: 1, command: None };

    #[tokio::test]
    async fn a_pledge_holds_the_entry_back_across_a_restart_until_the_decision() {
        let directory = tempfile::tempdir().unwrap();
        let open = || Ledger::open(directory.path(), 0).unwrap();
        for (begun, is_pledged) in [(5, false), (4, true)] {
            let proposal = Proposal { void: VOID, membership: Membership::default() };
            open().update(|state| state.pledge(proposal, begun)).await.unwrap();
            assert_eq!(open().agrees_with(2), !is_pledged);
        }
        let ledger = open();
        assert_eq!([4, 5].map(|last| ledger.begin(last).now_or_never()), [Some(Vec::new()), None]);
        let (voids, updated) = tokio::join!(ledger.begin(5), ledger.update(|state| state.adopt(VOID, 4)));
        assert_eq!((voids, updated.is_ok(), ledger.state().overruled), (vec![VOID], true, None));
        ledger.update(|state| state.informed.extend([2])).await.unwrap();
        assert_eq!([2, 3].map(|peer| open().agrees_with(peer)), [true, false]);
    }

    #[tokio::test]
    async fn a_node_stays_overruled_only_if_the_entry_has_taken_effect() {
        let directory = tempfile::tempdir().unwrap();
        let open = |applied| Ledger::open(directory.path(), applied).unwrap();
        open(0).update(|state| state.adopt(VOID, 5)).await.unwrap();
        assert_eq!([5, 4, 5].map(|applied| open(applied).state().overruled), [Some(5), None, None]);
    }
}
