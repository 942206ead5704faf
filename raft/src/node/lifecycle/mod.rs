//! A node's lifecycle until it is a running [`Member`]. An unclustered node waits for `RAFT.CLUSTER INIT` or `JOIN`, or
//! joins through its configured seeds. An enrolled node opens its log and, if that is empty, waits for admission by the
//! other members.
//!
//! The node responds to clients from the start: it reports its status, and rejects commands that it cannot serve yet.

mod assemble;
mod service;

use std::io;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, Mutex, OnceLock, PoisonError, Weak};
use std::time::Duration;

use adapter::Adapter;
use conf::{ClusterConfig, Live};
use tokio::sync::watch;
use tokio::time::{Instant, sleep, timeout};
use tokio_util::sync::CancellationToken;
use tokio_util::task::AbortOnDropHandle;

use super::member::Member;
use crate::backup::Backups;
use crate::discovery;
use crate::enrollment::{self, Enrollment, EnrollmentKind};
use crate::error::{ProposeError, ReadError};
use crate::host::{self, PeerListener};
use crate::membership::change::{ChangeError, Join, Joined};
use crate::network::credentials::Credentials;
use crate::network::pool::Pool;
use crate::network::proxies::Proxies;
use crate::network::{gate, path, wire};
use crate::repair::replacement;
use crate::report::status::{MemberStatus, NodeStatus, Role};
use crate::start_error::StartError;
use crate::types::{Members, NodeId, Peer};
use crate::voiding::Voiding;
use crate::{identity, version};

/// The timeout of a join request to one seed, which forwards it to the leader to be committed.
const JOIN_TIMEOUT: Duration = Duration::from_secs(6);
/// How long a join command retries while the cluster is busy or has no leader.
const SEEDS_TIMEOUT: Duration = Duration::from_secs(10);
/// How long a join command retries unreachable seeds, which may be starting.
const STARTING_TIMEOUT: Duration = Duration::from_millis(700);
/// The total time for the handshakes with all seeds.
const PROOF_TIMEOUT: Duration = Duration::from_millis(1250);
/// The wait before the seeds are asked again.
const RETRY: Duration = Duration::from_millis(500);
/// Failure to join is logged once in this many rounds.
const NOTICE_EVERY: u32 = 10;

/// For this long after startup, client requests wait for an enrolled node to become a member, which is quick after a
/// restart.
const GRACE: Duration = Duration::from_secs(2);

/// The state of an enrolled node that is still starting.
struct Arriving {
    id: NodeId,
    cluster_id: String,
    /// The members, as far as they are known without the log.
    known: Vec<MemberStatus>,
    /// Closed when startup has succeeded or failed.
    ended: watch::Receiver<()>,
}

/// The peer listener, kept across attempts to become a member. `None` for a node that was enrolled at startup, whose
/// member owns the listener.
#[derive(Default)]
struct Listening(Mutex<Option<PeerListener>>);

impl Listening {
    fn new(listener: PeerListener) -> Self {
        Self(Mutex::new(Some(listener)))
    }

    fn get(&self) -> io::Result<PeerListener> {
        let listener = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        listener.clone().ok_or_else(|| io::ErrorKind::NotConnected.into())
    }

    /// Releases the listener. The port closes when its last clone is dropped.
    fn close(&self) {
        drop(self.0.lock().unwrap_or_else(PoisonError::into_inner).take());
    }
}

/// Serves requests until the node is a member, and delegates to the member afterwards.
pub(super) struct NodeLifecycle {
    config: Live,
    adapter: Arc<dyn Adapter>,
    listener: Listening,
    /// None for a node without a cluster.
    arriving: Option<Arriving>,
    /// Cancelled by a shutdown, which ends the attempt to become a member.
    closing: CancellationToken,
    member: OnceLock<Arc<Member>>,
    /// Belongs to the member, and exists before it.
    voiding: Mutex<Weak<Voiding>>,
    proxies: Arc<Proxies>,
    /// Serializes attempts to become a member.
    turn: tokio::sync::Mutex<()>,
    /// The number of join attempts in progress.
    joining: AtomicUsize,
    backups: Backups,
    started: Instant,
    seeking: Mutex<Option<AbortOnDropHandle<()>>>,
    /// The task that tells authenticated peers that this node is unclustered.
    answering: Mutex<Option<AbortOnDropHandle<()>>>,
}

impl NodeLifecycle {
    pub(super) fn start(
        config: Live,
        adapter: Arc<dyn Adapter>,
        listener: PeerListener,
        backups: Backups,
    ) -> Result<Arc<Self>, StartError> {
        let lifecycle = Arc::new(Self::new(config, adapter, Listening::new(listener), backups, None));
        lifecycle.answer_callers().map_err(|error| StartError::Config(error.to_string()))?;
        let (config, node) = (lifecycle.config.load_full(), Arc::clone(&lifecycle));
        let seeking = if config.cluster.size > 0 {
            Some(crate::spawn(node.assemble()))
        } else {
            tracing::info!("this node belongs to no cluster: it waits for RAFT.CLUSTER INIT or JOIN");
            (!config.cluster.join.is_empty()).then(|| crate::spawn(node.seek()))
        };
        *lifecycle.seeking.lock().unwrap_or_else(PoisonError::into_inner) =
            seeking.map(AbortOnDropHandle::new);
        Ok(lifecycle)
    }

    /// Creates an enrolled node and the task that starts its member. Dropping the task aborts the startup.
    pub(super) fn arrive(
        config: Live,
        enrollment: Enrollment,
        adapter: Arc<dyn Adapter>,
        listener: PeerListener,
        backups: Backups,
    ) -> (Arc<Self>, AbortOnDropHandle<Result<(), StartError>>) {
        let (end, ended) = watch::channel(());
        let members = enrollment.how.places();
        let voter = matches!(
            enrollment.how,
            EnrollmentKind::Configured(_) | EnrollmentKind::Discovered(_) | EnrollmentKind::Founder(_)
        );
        let known = members
            .into_iter()
            .filter(|(id, _)| *id != enrollment.id)
            .map(|(id, raft)| MemberStatus { id, voter, raft, ..MemberStatus::default() });
        let mut known: Vec<MemberStatus> = known.collect();
        known.sort_by_key(|member| member.id);
        let arriving =
            Arriving { id: enrollment.id, cluster_id: enrollment.cluster_id.clone(), known, ended };
        let lifecycle = Arc::new(Self::new(config, adapter, Listening::default(), backups, Some(arriving)));
        let node = Arc::clone(&lifecycle);
        let task = crate::spawn(async move {
            // Dropped when the attempt finishes or is aborted.
            let _end = end;
            let start = node.start_member(enrollment, listener);
            let member = tokio::select! {
                member = start => member?,
                () = node.closing.cancelled() => return Ok(()),
            };
            // Only this task sets the member.
            let _ = node.member.set(member);
            Ok(())
        });
        (lifecycle, AbortOnDropHandle::new(task))
    }

    /// Starts the member. An empty node that is refused under its id asks for a new one.
    async fn start_member(
        &self,
        enrollment: Enrollment,
        listener: PeerListener,
    ) -> Result<Arc<Member>, StartError> {
        let start = |enrollment, listener| self.start_once(enrollment, listener);
        let refusal = match start(enrollment, listener.clone()).await {
            Err(error) if replacement::may_cure(&error) && self.may_rejoin() => error,
            started => return started,
        };
        let retries = if matches!(refusal, StartError::Stranger { .. }) { 0 } else { replacement::RETRIES };
        match replacement::obtain(&self.config, listener.clone(), retries).await {
            Ok(joined) => {
                let enrollment = replacement::start_over(&self.config.load(), joined)?;
                start(enrollment, listener.clone()).await
            }
            Err(error) => {
                tracing::warn!(%error, "this node cannot rejoin under a new id");
                if self.config.load().cluster.size > 0 {
                    // The node restarts as a new node and joins any cluster that it finds.
                    replacement::clear(&self.config.load().node.data_dir)?;
                }
                Err(refusal)
            }
        }
    }

    async fn start_once(
        &self,
        enrollment: Enrollment,
        listener: PeerListener,
    ) -> Result<Arc<Member>, StartError> {
        let (adapter, proxies) = (Arc::clone(&self.adapter), Arc::clone(&self.proxies));
        let publish = |voiding| *self.voiding.lock().unwrap_or_else(PoisonError::into_inner) = voiding;
        Member::start(self.config.clone(), enrollment, adapter, listener, proxies, &self.backups, &publish)
            .await
    }

    fn voiding(&self) -> Option<Arc<Voiding>> {
        self.voiding.lock().unwrap_or_else(PoisonError::into_inner).upgrade()
    }

    fn may_rejoin(&self) -> bool {
        self.config.load().cluster.rejoin && self.adapter.applied().position.index == 0
    }

    /// Asks the seeds to let this node replace the member at its address.
    async fn rejoin_once(&self) -> Result<(), ChangeError> {
        let _turn = self.turn.try_lock().map_err(|_| refused("this node is joining a cluster"))?;
        if self.member.get().is_some() {
            return Err(ChangeError::AlreadyMember);
        }
        let joined = replacement::ask(&self.config).await?;
        let enrollment = replacement::enroll(&self.config.load(), joined).map_err(not_started)?;
        self.start_enrolled(enrollment).await
    }

    fn new(
        config: Live,
        adapter: Arc<dyn Adapter>,
        listener: Listening,
        backups: Backups,
        arriving: Option<Arriving>,
    ) -> Self {
        Self {
            config,
            adapter,
            listener,
            arriving,
            closing: CancellationToken::new(),
            member: OnceLock::new(),
            voiding: Mutex::default(),
            proxies: Arc::default(),
            turn: tokio::sync::Mutex::default(),
            joining: AtomicUsize::new(0),
            backups,
            started: Instant::now(),
            seeking: Mutex::default(),
            answering: Mutex::default(),
        }
    }

    /// Returns the running member. During the startup grace period, waits for it.
    async fn soon(&self) -> Option<&Arc<Member>> {
        if let (None, Some(arriving)) = (self.member.get(), &self.arriving) {
            let mut ended = arriving.ended.clone();
            // Nothing is sent on this channel; `changed` returns when it closes.
            let _ = timeout(GRACE.saturating_sub(self.started.elapsed()), ended.changed()).await;
        }
        self.member.get()
    }

    /// Answers peer handshakes as an unclustered node, until the node enters a cluster.
    fn answer_callers(&self) -> std::io::Result<()> {
        self.answer_callers_as(self.config.load().node.id)
    }

    /// Like `answer_callers`, but sends `node` in the handshake instead of the configured id.
    fn answer_callers_as(&self, node: NodeId) -> std::io::Result<()> {
        let credentials = Credentials::of(&self.config, node, "").map_err(std::io::Error::other)?;
        let listener = self.listener.get()?;
        // No requests are served after the handshake.
        let answering = gate::run(credentials, listener, |_, _| async {});
        *self.answering.lock().unwrap_or_else(PoisonError::into_inner) =
            Some(AbortOnDropHandle::new(crate::spawn(answering)));
        Ok(())
    }

    /// Retries the configured seeds until one admits this node.
    async fn seek(self: Arc<Self>) {
        let seeds = self.config.load().cluster.join.clone();
        let _joining = self.joining();
        for round in 0u32.. {
            let mut joined = self.join_once(&seeds).await;
            // The member with this id or address may be this node before it lost its data.
            if matches!(joined, Err(ChangeError::IdUsed | ChangeError::Refused(_))) && self.may_rejoin() {
                joined = self.rejoin_once().await.or(joined);
            }
            match joined {
                Ok(()) | Err(ChangeError::AlreadyMember) => return,
                Err(error) if round.is_multiple_of(NOTICE_EVERY) => {
                    tracing::warn!(?seeds, %error, "no seed has admitted this node yet");
                }
                Err(_) => {}
            }
            sleep(RETRY).await;
        }
    }

    async fn init(&self, cluster_id: Option<String>) -> Result<String, ChangeError> {
        if self.arriving.is_some() || self.member.get().is_some() {
            return Err(ChangeError::AlreadyMember);
        }
        if self.config.load().cluster.size > 0 {
            return Err(refused(
                "cluster.size is set, so the nodes of cluster.join form the cluster themselves",
            ));
        }
        let _turn = self.turn.try_lock().map_err(|_| refused("this node is joining a cluster"))?;
        let config = ClusterConfig::clone(&self.config.load());
        let wanted = cluster_id.or_else(|| Some(config.cluster.id.clone()).filter(|id| !id.is_empty()));
        let cluster_id = wanted.unwrap_or_else(|| format!("{:032x}", host::random::<u128>()));
        let id = config.node.id.max(1);
        let me = Peer { raft: config.advertised_raft(), ..Peer::default() };
        let how = EnrollmentKind::Founder(Members::from([(id, me)]));
        self.enter(Enrollment { id, cluster_id: cluster_id.clone(), how }).await?;
        Ok(cluster_id)
    }

    async fn join(&self, seeds: &[String]) -> Result<(), ChangeError> {
        let began = Instant::now();
        let _joining = self.joining();
        loop {
            let joined = self.join_once(seeds).await;
            let limit = match &joined {
                // The cluster admits one node at a time.
                Err(ChangeError::NoLeader | ChangeError::Busy(_)) => SEEDS_TIMEOUT,
                Err(ChangeError::Unreachable(_)) => STARTING_TIMEOUT,
                _ => return joined,
            };
            if began.elapsed() >= limit {
                return joined;
            }
            sleep(RETRY).await;
        }
    }

    /// Tries each seed once, and joins the cluster of the first that admits this node.
    async fn join_once(&self, seeds: &[String]) -> Result<(), ChangeError> {
        if self.arriving.is_some() {
            return Err(ChangeError::AlreadyMember);
        }
        let _turn = self.turn.try_lock().map_err(|_| refused("this node is joining a cluster"))?;
        if self.member.get().is_some() {
            return Err(ChangeError::AlreadyMember);
        }
        if self.config.load().cluster.secret.is_empty() {
            return Err(refused("joining a cluster requires cluster.secret, set to that cluster's secret"));
        }
        if self.adapter.applied().position.index > 0 {
            return Err(refused(
                "this node's storage holds data of a cluster: joining requires an empty storage",
            ));
        }
        self.enter_joined(self.ask(seeds).await?).await
    }

    /// Reports this node to clients as joining until the returned guard is dropped.
    fn joining(&self) -> Joining<'_> {
        self.joining.fetch_add(1, Ordering::AcqRel);
        Joining(&self.joining)
    }

    async fn ask(&self, seeds: &[String]) -> Result<Joined, ChangeError> {
        let config = ClusterConfig::clone(&self.config.load());
        let credentials = Credentials::of(&self.config, config.node.id, "")
            .map_err(|error| ChangeError::Refused(error.to_string()))?;
        let join =
            Join { id: config.node.id, raft: config.advertised_raft(), newest_version: version::newest() };
        let (mut answer, mut absent) = (None, Vec::new());
        let found = discovery::find_seeds(seeds).await;
        let share = PROOF_TIMEOUT / u32::try_from(found.len().max(1)).unwrap_or(u32::MAX);
        for seed in found {
            let pool = Pool::uncounted(0, &seed, credentials.clone());
            if let Err(error) = pool.open_ahead(Instant::now() + share).await {
                absent.push(error.to_string());
                continue;
            }
            let deadline = Instant::now() + JOIN_TIMEOUT;
            answer = Some(match pool.call(path::JOIN, wire::encode(&join), deadline).await {
                Ok(answer) => match wire::decode::<Result<Joined, ChangeError>>(&answer) {
                    Ok(Ok(joined)) => return Ok(joined),
                    Ok(Err(error)) => error,
                    Err(error) => ChangeError::Refused(format!("{seed}: {error}")),
                },
                Err(error) => {
                    tracing::debug!(%error, "a seed does not answer");
                    answer.unwrap_or(ChangeError::NoLeader)
                }
            });
        }
        Err(answer.unwrap_or_else(|| {
            if absent.is_empty() {
                absent.push("no address found".to_owned());
            }
            ChangeError::Unreachable(format!("this node has not joined: {}", absent.join("; ")))
        }))
    }

    async fn enter_joined(&self, joined: Joined) -> Result<(), ChangeError> {
        let config = ClusterConfig::clone(&self.config.load());
        let wanted = &config.cluster.id;
        if !wanted.is_empty() && *wanted != joined.cluster_id {
            return Err(refused(&format!(
                "that is cluster {}, but cluster.id is {wanted}",
                joined.cluster_id
            )));
        }
        let others = joined.members.into_iter().filter(|(id, _)| *id != joined.id).collect();
        enrollment::write(&config.node.data_dir, &EnrollmentKind::Joined(others)).map_err(not_started)?;
        self.enter(Enrollment { id: joined.id, cluster_id: joined.cluster_id, how: EnrollmentKind::Joining })
            .await
    }

    async fn enter(&self, enrollment: Enrollment) -> Result<(), ChangeError> {
        if self.member.get().is_some() {
            return Err(ChangeError::AlreadyMember);
        }
        let directory = self.config.load().node.data_dir.clone();
        enrollment::write(&directory, &enrollment.how).map_err(not_started)?;
        identity::create(&directory, enrollment.id, &enrollment.cluster_id).map_err(not_started)?;
        self.start_enrolled(enrollment).await
    }

    async fn start_enrolled(&self, enrollment: Enrollment) -> Result<(), ChangeError> {
        let listener = self.listener.get().map_err(not_started)?;
        drop(self.answering.lock().unwrap_or_else(PoisonError::into_inner).take());
        tracing::info!(
            node = enrollment.id,
            cluster = enrollment.cluster_id,
            "this node is entering a cluster"
        );
        let member = match self.start_once(enrollment, listener).await {
            Ok(member) => member,
            Err(error) => {
                // If this fails too, peers see the node as unreachable.
                let _ = self.answer_callers();
                return Err(not_started(error));
            }
        };
        // Cannot fail, because `turn` is held.
        let _ = self.member.set(member);
        Ok(())
    }

    fn absent(&self) -> ProposeError {
        if self.closing.is_cancelled() {
            ProposeError::ShuttingDown
        } else if self.arriving.is_some() {
            ProposeError::NoLeader
        } else if self.joining.load(Ordering::Acquire) > 0 {
            ProposeError::Joining
        } else {
            ProposeError::NoCluster
        }
    }

    /// The error for a read while there is no running member.
    fn absent_read(&self) -> ReadError {
        match self.absent() {
            ProposeError::Joining => ReadError::Joining,
            ProposeError::NoCluster => ReadError::NoCluster,
            _ => ReadError::NoLeader,
        }
    }

    /// The error for a membership change while there is no running member.
    fn absent_change(&self) -> ChangeError {
        if self.arriving.is_some() { ChangeError::NoLeader } else { ChangeError::NoCluster }
    }

    fn unclustered_status(&self) -> NodeStatus {
        if let Some(status) = self.voiding().and_then(|voiding| voiding.status()) {
            return status;
        }
        let config = self.config.load();
        let (id, cluster_id, role) = match &self.arriving {
            Some(arriving) => (arriving.id, arriving.cluster_id.clone(), Role::Starting),
            None => (config.node.id, String::new(), Role::Learner),
        };
        let of_process = NodeStatus::of_process(&config, self.adapter.health(), self.started.into_std());
        NodeStatus { id, cluster_id, role, ..of_process }
    }
}

/// The guard returned by [`NodeLifecycle::joining`].
struct Joining<'a>(&'a AtomicUsize);

impl Drop for Joining<'_> {
    fn drop(&mut self) {
        self.0.fetch_sub(1, Ordering::AcqRel);
    }
}

fn refused(why: &str) -> ChangeError {
    ChangeError::Refused(why.to_owned())
}

fn not_started(error: impl std::fmt::Display) -> ChangeError {
    tracing::error!(%error, "this node cannot enter the cluster");
    ChangeError::Refused(format!("this node cannot enter the cluster: {error}"))
}
