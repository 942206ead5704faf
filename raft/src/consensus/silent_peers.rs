//! A test node whose peers respond to nothing but vote requests. openraft, the log and the state machine are real.

use std::collections::HashMap;
use std::future::pending;
use std::sync::Arc;
use std::time::Duration;

use adapter::memory::MemoryAdapter;
use openraft::error::{Fatal, RPCError, RaftError, ReplicationClosed, StreamingError};
use openraft::network::RPCOption;
use openraft::raft::{
    AppendEntriesRequest, AppendEntriesResponse, SnapshotResponse, VoteRequest, VoteResponse,
};
use openraft::{RaftNetwork, RaftNetworkFactory, ServerState, Snapshot};
use tokio::sync::watch;

use super::{ConsensusDeps, RaftConsensus};
use crate::TypeConfig;
use crate::apply::Progress;
use crate::election::leadership::Leadership;
use crate::election::state::Elections;
use crate::log_store::{LogStore, Options};
use crate::network::credentials::Credentials;
use crate::network::peers::Peers;
use crate::read::lease::Lease;
use crate::state_machine::KiwiStateMachine;
use crate::state_machine::machine::Machine;
use crate::time::log_clock::LogClock;
use crate::types::{Members, NodeId, Peer, Raft, Vote};
use crate::version;

type RpcError = RPCError<NodeId, Peer, RaftError<NodeId>>;

#[derive(Clone, Copy)]
struct Silent {
    grants_votes: bool,
}

impl RaftNetworkFactory<TypeConfig> for Silent {
    type Network = Self;

    async fn new_client(&mut self, _: NodeId, _: &Peer) -> Self {
        *self
    }
}

impl RaftNetwork<TypeConfig> for Silent {
    async fn append_entries(
        &mut self,
        _: AppendEntriesRequest<TypeConfig>,
        _: RPCOption,
    ) -> Result<AppendEntriesResponse<NodeId>, RpcError> {
        pending().await
    }

    async fn vote(
        &mut self,
        rpc: VoteRequest<NodeId>,
        _: RPCOption,
    ) -> Result<VoteResponse<NodeId>, RpcError> {
        if self.grants_votes { Ok(VoteResponse::new(rpc.vote, None, true)) } else { pending().await }
    }

    async fn full_snapshot(
        &mut self,
        _: Vote,
        _: Snapshot<TypeConfig>,
        _: impl Future<Output = ReplicationClosed> + Send + 'static,
        _: RPCOption,
    ) -> Result<SnapshotResponse<NodeId>, StreamingError<TypeConfig, Fatal<NodeId>>> {
        pending().await
    }
}

/// Node 1, which leads in term 1 if it is elected.
pub(crate) struct SilentPeersLeader {
    pub(crate) raft: Raft,
    pub(crate) log: LogStore,
    pub(crate) machine: Arc<Machine>,
    pub(crate) elections: Arc<Elections>,
    pub(crate) lease: Arc<Lease>,
    pub(crate) leadership: Leadership,
    pub(crate) config: conf::Live,
    _directory: tempfile::TempDir,
}

impl SilentPeersLeader {
    /// Starts node 1 and elects it. `voters` must include it.
    pub(crate) async fn of(voters: Members) -> Self {
        let node = Self::start(voters, Silent { grants_votes: true }).await;
        node.raft.trigger().elect().await.unwrap();
        node.raft.wait(Some(Duration::from_secs(10))).state(ServerState::Leader, "it leads").await.unwrap();
        node
    }

    /// Starts node 1 of `voters` voters, which never elect it.
    pub(crate) async fn unelected(voters: NodeId) -> Self {
        Self::start((1..=voters).map(|id| (id, Peer::default())).collect(), Silent { grants_votes: false })
            .await
    }

    async fn start(voters: Members, network: Silent) -> Self {
        let (directory, config) = (tempfile::tempdir().unwrap(), conf::ClusterConfig::default());
        let log = LogStore::open(directory.path(), Options::new(1, &config.raft)).unwrap();
        let adapter = Arc::new(MemoryAdapter::new());
        let opened = KiwiStateMachine::open(adapter, directory.path(), "c", log.reader()).await.unwrap();
        let machine = opened.machine();
        let openraft_config = openraft::Config { enable_elect: false, ..openraft::Config::default() };
        let raft = Raft::new(1, Arc::new(openraft_config), network, log.clone(), opened).await.unwrap();
        raft.initialize(voters).await.unwrap();
        let peers = Peers::new(Credentials::new(1, "c", "secret").unwrap(), HashMap::new());
        let elections = Elections::new((Duration::from_millis(500), Duration::from_secs(1)));
        let leadership = Leadership::new(1, raft.server_metrics(), peers, &elections);
        let (lease, config) = (Arc::new(Lease::new(1, &config.raft)), (&config).into());
        Self { raft, log, machine, elections, lease, leadership, config, _directory: directory }
    }

    pub(crate) fn consensus(&self) -> RaftConsensus {
        let means = ConsensusDeps {
            raft: self.raft.clone(),
            machine: Arc::clone(&self.machine),
            progress: watch::channel(Progress { version: version::CURRENT, ..Progress::default() }).1,
            log: self.log.clone(),
            lease: Arc::clone(&self.lease),
            clock: LogClock::new(0),
            config: self.config.clone(),
        };
        RaftConsensus::new(self.leadership.clone(), means)
    }
}
