//! Starts a member: opens its data, waits for admission to the cluster and starts Raft.

use std::sync::{Arc, Weak};
use std::time::Duration;

use adapter::{Adapter, MemberIdentity};
use conf::{ClusterConfig, Live};
use openraft::SnapshotPolicy;

use super::cluster_access::Access;
use super::wiring::Components;
use super::{Member, spawn};
use crate::backup::Backups;
use crate::election::state::Elections;
use crate::enrollment::{self, Enrollment, EnrollmentKind};
use crate::generation::of_entry;
use crate::health::HealthMonitor;
use crate::host::PeerListener;
use crate::network::credentials::Credentials;
use crate::network::peers::Peers;
use crate::network::proxies::Proxies;
use crate::node::apply_queue;
use crate::node::assembly::removal;
use crate::node::bootstrap::Admission;
use crate::node::opening::Opened;
use crate::read::lease::Lease;
use crate::repair::corruption;
use crate::replication::client::RaftNetworkClients;
use crate::replication::commits::Commits;
use crate::server::Server;
use crate::server::inbound::Inbound;
use crate::site::fence;
use crate::start_error::StartError;
use crate::time::log_clock::LogClock;
use crate::types::Raft;
use crate::voiding::{self, Voiding};

/// The maximum body of a request with commands or entries. It exceeds the largest client command, and so the largest
/// entry. Not configurable, because every member must accept what any member accepts.
const MAX_BODY_BYTES: usize = (4 << 30) + (1 << 20);

impl Member {
    /// `publish` receives the part that answers operators while the start waits before an entry.
    pub(crate) async fn start(
        live: Live,
        Enrollment { id, cluster_id, how }: Enrollment,
        adapter: Arc<dyn Adapter>,
        listener: PeerListener,
        proxies: Arc<Proxies>,
        backups: &Backups,
        publish: &(dyn Fn(Weak<Voiding>) + Sync),
    ) -> Result<Arc<Self>, StartError> {
        let config = &ClusterConfig::clone(&live.load());
        let ledger = voiding::open_ledger(&config.node.data_dir, adapter.applied().position.index)?;
        let credentials =
            Credentials { ledger: Arc::clone(&ledger), ..Credentials::of(&live, id, &cluster_id)? };
        let peers = Peers::new(credentials.clone(), how.places());
        let (plaintext, own_generation) =
            (credentials.plaintext.clone(), Arc::clone(&credentials.generation));
        let elections = Elections::configured(&config.raft);
        if fence::is_recorded(&config.node.data_dir) {
            elections.fence();
        }
        let server = Server::new(credentials, MAX_BODY_BYTES, Arc::clone(&elections));
        let voiding = Voiding::new(id, live.clone(), peers.clone(), ledger, &adapter.applied().position);
        server.serve_voiding(Arc::clone(&voiding));
        publish(Arc::downgrade(&voiding));
        let listening_at = listener.local_addr().ok();
        let serving = spawn(Arc::clone(&server).run(listener));

        let mut opened = Opened::open(config, (id, &cluster_id, &how), Arc::clone(&adapter), &peers).await?;
        let finalizing = spawn(plaintext.end_at_finalization(opened.state_machine.progress()));
        let monitor = voiding.attach(&opened.state_machine, &opened.log).await?;
        adapter.listeners().hash_effects(config.raft.compare_effects);
        backups.attach(&mut opened.log, opened.state_machine.backup_source());
        let beginning = opened.beginning(&how);
        let candidacy = opened.candidacy(id, &how, &peers)?;
        if let (Some(_), Some(beginning)) = (&candidacy, &beginning) {
            server.introduce(opened.introduction(beginning.clone()));
        }
        let admission = opened.await_admission(candidacy.as_ref(), id, &how, &peers, &voiding).await;
        let admission = admission.inspect_err(|_| corruption::note_if_log_corrupt(config, &opened.log))?;
        let agreeing = spawn(Arc::clone(&voiding).run());
        let passed = Box::pin(voiding.pass_crash(&monitor, &mut opened.state_machine, &mut opened.log)).await;
        passed.inspect_err(|_| corruption::note_if_log_corrupt(config, &opened.log))?;
        let Opened { log, state_machine, applied, .. } = opened;
        let (rebuilder, machine) = (state_machine.rebuilder(), state_machine.machine());
        let raft_config = Arc::new(openraft_config(config, &cluster_id, elections.promise())?);
        let lease = Arc::new(Lease::new(id, &config.raft));
        let commits = Arc::<Commits>::default();
        let network = RaftNetworkClients::new(
            peers.clone(),
            config.raft.heartbeat_interval,
            Arc::clone(&elections),
            Arc::clone(&lease),
            (Arc::clone(&machine.watermark), Arc::clone(&commits), Arc::clone(log.durable())),
        )
        .with_pipelining(log.reader(), config.raft.pipeline_threshold);
        let (matched, contact) = (Arc::clone(&network.matched), Arc::clone(&network.contact));
        let failed_snapshots = Arc::clone(&network.failed_snapshots);
        let (deferring_log, state_machine) = apply_queue::bounded(log.clone(), state_machine, &adapter);
        let raft = Raft::new(id, raft_config, network, deferring_log, state_machine)
            .await
            .inspect_err(|_| corruption::note_if_log_corrupt(config, &log))
            .map_err(StartError::raft)?;
        voiding.follow(&raft);
        let clock = LogClock::of_member(adapter.applied().now_ms);
        let health = HealthMonitor::new(
            config,
            id,
            &cluster_id,
            listening_at,
            peers.clone(),
            Arc::clone(&clock),
            Arc::clone(&machine.alarms),
        )
        .await;
        let peers = peers.clone();
        let parts =
            Components { id, live, raft, log, machine, peers, elections, lease, clock, health, proxies };
        let member = Self::new(parts.assemble(), beginning, commits, failed_snapshots);
        contact.attach(member.replica.leadership.clone());
        let replica = Arc::downgrade(&member.replica);
        own_generation
            .get_or_init(|| Box::new(move || of_entry(replica.upgrade().and_then(|it| it.last_entry()))));
        // A site that was taken over must not serve, not even briefly.
        member.sites.start().await;
        server.open(Arc::clone(&member) as Arc<dyn Inbound>);
        member.spawn_tasks(serving, matched);
        member.spawn_checks();
        let own = MemberIdentity { node: id, directory: Some(member.replica.log.data().0) };
        member.replica.adapter.join(Arc::new(Access { own, replica: Arc::downgrade(&member.replica) }));
        member.tasks().extend([spawn(rebuilder.run()), agreeing, finalizing]);
        if config.cluster.size > 0 {
            member.tasks().push(spawn(removal::watch(Arc::clone(&member.replica))));
        }
        // A restored node already has a membership.
        if let (Some(candidacy), Some(Admission::Form(founders)), None) = (&candidacy, &admission, applied) {
            let formed = candidacy.form(&member.replica.raft, founders).await;
            if formed.is_err() {
                // The process may go on to rejoin under another id.
                member.tasks().clear();
                let _ = member.replica.raft.shutdown().await;
            }
            formed?;
        }
        if matches!(how, EnrollmentKind::Founder(_)) {
            enrollment::forget(&config.node.data_dir)?;
        }
        Ok(member)
    }
}

fn openraft_config(
    config: &ClusterConfig,
    cluster_id: &str,
    promise: Duration,
) -> Result<openraft::Config, StartError> {
    let millis = |duration: Duration| u64::try_from(duration.as_millis()).unwrap_or(u64::MAX);
    let raft = &config.raft;
    let built = openraft::Config {
        cluster_name: cluster_id.to_owned(),
        heartbeat_interval: millis(raft.heartbeat_interval),
        // Without openraft's timer, these are the timeout of a vote request and the leader lease, which must be longer.
        election_timeout_min: millis(raft.election_timeout_min).min(millis(promise) - 1),
        election_timeout_max: millis(promise),
        // A standby site gets one append at a time, so this must exceed what a leader writes in a few long round trips.
        // `raft.max_append_bytes` bounds the size.
        max_payload_entries: 4096,
        snapshot_policy: SnapshotPolicy::Never,
        // `campaign` starts elections.
        enable_elect: false,
        // `retention` purges the log, based on options that can change at run time.
        max_in_snapshot_log_to_keep: u64::MAX,
        replication_lag_threshold: raft.keep_entries.max(1),
        ..openraft::Config::default()
    };
    built.validate().map_err(|error| StartError::Config(format!("[raft]: {error}")))
}
