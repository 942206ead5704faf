//! Opens a node's log and storage, and checks that they belong together before they are used.

use std::path::{Path, PathBuf};
use std::sync::Arc;

use adapter::Adapter;
use conf::ClusterConfig;
use openraft::storage::RaftLogStorage;

use super::bootstrap::{Admission, AdmissionCheck, Newcomer};
use crate::enrollment::{EnrollmentKind, known_members};
use crate::host;
use crate::identity::{self, Identity};
use crate::legacy;
use crate::log_store::{LogStore, Options};
use crate::network::message::{InitialState, Introduction, RequesterInfo, Stage};
use crate::network::peers::Peers;
use crate::repair::older_copy::Returning;
use crate::repair::{conflict, corruption, divergence, refetch, refusal};
use crate::start_error::StartError;
use crate::state_machine::KiwiStateMachine;
use crate::types::{LogId, Members, NodeId, Vote};
use crate::voiding::Voiding;

/// A member's opened log and state machine.
pub(super) struct Opened {
    pub(super) log: LogStore,
    pub(super) state_machine: KiwiStateMachine,
    /// The last entry of the log.
    last: Option<LogId>,
    /// The last entry that the storage has applied.
    pub(super) applied: Option<LogId>,
    /// Identifies the backup that the data was restored from, if any.
    origin: String,
    data_dir: PathBuf,
}

impl Opened {
    pub(super) async fn open(
        config: &ClusterConfig,
        (id, cluster_id, how): (NodeId, &str, &EnrollmentKind),
        adapter: Arc<dyn Adapter>,
        peers: &Peers,
    ) -> Result<Self, StartError> {
        let data_dir = &config.node.data_dir;
        let opened = open_log(data_dir, Options::new(id, &config.raft)).await;
        let (mut log, identity, is_new) =
            opened.inspect_err(|error| corruption::note_failed_start(config, error))?;
        let state_machine = async {
            match open_state_machine(&adapter, data_dir, cluster_id, &mut log, is_new).await {
                Err(cause) if refetch::may_cure(&cause) => {
                    refetch::snapshot(config, (id, cluster_id, how), &mut log, peers, cause).await?;
                    open_state_machine(&adapter, data_dir, cluster_id, &mut log, is_new).await
                }
                opened => opened,
            }
        };
        let state_machine =
            state_machine.await.inspect_err(|_| corruption::note_if_log_corrupt(config, &log))?;
        let (last, applied) = (log.last_log_id(), state_machine.mark().applied);
        if let Some(fault) = divergence::noted(data_dir)? {
            if known_members(&log, applied, &state_machine.mark().membership, how).await?.len() == 1 {
                return Err(StartError::OtherData { node: id, how: fault.detail });
            }
            state_machine.machine().quarantine.enter(fault);
        }
        Ok(Self { log, state_machine, last, applied, origin: identity.origin, data_dir: data_dir.clone() })
    }

    /// Whether the node has never been in a cluster. No leader is elected in term 0, so any state of that term was
    /// restored from a backup.
    fn is_empty(&self) -> bool {
        self.last.is_none()
            && self.log.current_vote().is_none_or(|vote| vote == Vote::default())
            && self.restored_at().is_some()
    }

    /// The index after which a new or restored node's log starts. `None` if the node has applied entries of a running
    /// cluster.
    fn restored_at(&self) -> Option<u64> {
        self.applied.map_or(Some(0), |applied| (applied.leader_id.term == 0).then_some(applied.index))
    }

    /// The cluster's initial state, if this node is a founder.
    pub(super) fn beginning(&self, how: &EnrollmentKind) -> Option<InitialState> {
        let members = how.members()?.keys().copied().collect();
        Some(InitialState { members, origin: self.origin.clone(), base: self.restored_at().unwrap_or(0) })
    }

    /// The admission check for an empty node. `None` if the node is not empty or needs no check.
    pub(super) fn candidacy<'a>(
        &self,
        id: NodeId,
        how: &'a EnrollmentKind,
        peers: &'a Peers,
    ) -> Result<Option<AdmissionCheck<'a>>, StartError> {
        let data = self.log.data();
        let ask = |members: &'a Members, beginning, may_form| {
            let me = Newcomer { id, data, beginning, may_form };
            Ok(Some(AdmissionCheck { me, peers, members }))
        };
        match how {
            _ if !self.is_empty() => Ok(None),
            EnrollmentKind::Configured(members)
            | EnrollmentKind::Discovered(members)
            | EnrollmentKind::Founder(members) => ask(members, self.beginning(how).unwrap_or_default(), true),
            EnrollmentKind::Joined(members) => ask(members, InitialState::default(), false),
            EnrollmentKind::Known if self.applied.is_none() => Err(StartError::Lost),
            EnrollmentKind::Joining | EnrollmentKind::Known => Ok(None),
        }
    }

    /// The introduction that this node gives other starting nodes while it waits for admission.
    pub(super) fn introduction(&self, beginning: InitialState) -> Introduction {
        let stage = Stage::Empty { beginning, runs: false };
        Introduction {
            data: self.log.data(),
            vote: Vote::default(),
            stage,
            asker: RequesterInfo::default(),
            standing: None,
            newest: crate::version::newest(),
        }
    }

    /// Waits until the node may participate in Raft.
    pub(super) async fn await_admission(
        &self,
        candidacy: Option<&AdmissionCheck<'_>>,
        id: NodeId,
        how: &EnrollmentKind,
        peers: &Peers,
        voiding: &Voiding,
    ) -> Result<Option<Admission>, StartError> {
        if let Some(candidacy) = candidacy {
            return candidacy.admit().await.map(Some);
        }
        if !self.is_empty() {
            // The storage is ahead of the log if a snapshot was installed and the log is not purged yet.
            let last = [self.last, self.applied].into_iter().flatten().max_by_key(|id| id.index);
            let vote = self.log.current_vote().unwrap_or_default();
            let members =
                known_members(&self.log, self.applied, &self.state_machine.mark().membership, how).await?;
            let returning = Returning { id, data: self.log.data(), last, vote };
            let checks = tokio::join!(
                returning.check(peers, &members),
                conflict::check(id, &self.log, peers, &members),
                voiding.catch_up(&members)
            );
            if let Err(error) = checks.0.and(checks.1) {
                refusal::note(&self.data_dir, &error);
                let others = members.iter().filter(|(other, _)| **other != id);
                refusal::announce(others.map(|(other, peer)| peers.at(*other, &peer.raft)).collect(), &error)
                    .await;
                return Err(error);
            }
        }
        Ok(None)
    }
}

/// Opens the state machine, and checks that the log continues from it.
async fn open_state_machine(
    adapter: &Arc<dyn Adapter>,
    data_dir: &Path,
    cluster_id: &str,
    log: &mut LogStore,
    is_new: bool,
) -> Result<KiwiStateMachine, StartError> {
    let state_machine =
        KiwiStateMachine::open(Arc::clone(adapter), data_dir, cluster_id, log.reader()).await?;
    let progress = *state_machine.progress().borrow();
    refetch::drop_superseded(log, progress.snapshot).await?;
    let state = log.get_log_state().await.map_err(StartError::raft)?;
    fits(log, progress.applied, state.last_purged_log_id, is_new).await?;
    Ok(state_machine)
}

/// Opens the log that the identity names, or records the log's id in an identity that has none. Also returns the
/// original identity, and whether the log is new or indistinguishable from new.
async fn open_log(data_dir: &Path, options: Options) -> Result<(LogStore, Identity, bool), StartError> {
    let data_dir = data_dir.to_owned();
    let opened = host::spawn_blocking(move || {
        let identity = Identity::load(&data_dir)?.ok_or(StartError::Lost)?;
        let log = legacy::open_log(&data_dir, Options { data: identity.data, ..options })?;
        if identity.data.is_some() {
            return Ok((log, identity, false));
        }
        let is_new = log.is_new();
        // Either the log predates log ids, or an interrupted start created it, in which case it must be empty.
        if !is_new && identity.version > 1 {
            return Err(StartError::Log(log.unnamed()));
        }
        identity::set_data(&data_dir, identity.clone(), log.data())?;
        Ok((log, identity, is_new))
    })
    .await;
    opened.map_err(StartError::raft)?
}

/// Checks that the storage, at `applied`, and the log share one history and have no gap between them.
async fn fits(
    log: &LogStore,
    applied: Option<LogId>,
    purged: Option<LogId>,
    is_new: bool,
) -> Result<(), StartError> {
    if is_new && applied.is_some_and(|applied| applied.leader_id.term > 0) {
        return Err(StartError::Lost);
    }
    let index = |id: Option<LogId>| id.map(|id| id.index);
    if index(applied) < index(purged) {
        let (applied, begins_behind) = (index(applied).unwrap_or(0), index(purged).unwrap_or(0));
        return Err(StartError::Gap { applied, begins_behind });
    }
    let Some(applied) = applied else { return Ok(()) };
    let read = log.reader().log_id(applied.index).await;
    let there = read.map_err(StartError::raft)?;
    if there.is_some_and(|there| there != applied) {
        return Err(StartError::OtherHistory { applied: applied.index });
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use adapter::memory::MemoryAdapter;
    use openraft::storage::RaftStateMachine;
    use openraft::{CommittedLeaderId, EntryPayload, Membership};

    use super::*;
    use crate::types::{Entry, Peer};

    #[tokio::test]
    async fn known_members_include_those_of_unapplied_entries() {
        let directory = tempfile::tempdir().unwrap();
        let mut config = ClusterConfig::default();
        config.node.data_dir = directory.path().to_owned();
        Identity::load_or_create(directory.path(), 1, "c").unwrap();
        let adapter: Arc<dyn Adapter> = Arc::new(MemoryAdapter::new());
        let credentials = crate::network::credentials::Credentials::of(&(&config).into(), 1, "c").unwrap();
        let (how, peers) = (EnrollmentKind::Known, Peers::new(credentials, Default::default()));
        let open = || Opened::open(&config, (1, "c", &how), Arc::clone(&adapter), &peers);
        let entry = |index, ids: [NodeId; 3]| {
            let nodes: Members = ids.into_iter().map(|id| (id, Peer::default())).collect();
            let membership = Membership::new(vec![ids.into_iter().collect()], nodes);
            let log_id = LogId::new(CommittedLeaderId::new(1, 2), index);
            Entry { log_id, payload: EntryPayload::Membership(membership) }
        };
        let mut opened = open().await.unwrap();
        opened.state_machine.apply([entry(0, [1, 2, 3])]).await.unwrap();
        for entry in [entry(0, [1, 2, 3]), entry(1, [1, 2, 4])] {
            opened.log.append_offline(&entry, &Vote::new_committed(1, 2)).unwrap();
        }
        drop(opened);
        let opened = open().await.unwrap();
        assert_eq!(opened.applied.map(|applied| applied.index), Some(0));
        let members =
            known_members(&opened.log, opened.applied, &opened.state_machine.mark().membership, &how)
                .await
                .unwrap();
        assert_eq!(members.into_keys().collect::<Vec<_>>(), [1, 2, 3, 4]);
    }
}
