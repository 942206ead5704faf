//! Adoption turns the existing data of a standalone storage into the cluster's data.
//!
//! The data is replicated through the log ([`adapter::command::adoption`]) as a begin entry, load entries and an end
//! entry. Then this node's storage is taken over in place and opened to clients. An adoption continues in the
//! background if the requesting client disconnects, and starts again automatically after a restart.
//!
//! Until the end entry, the storage serves the clients. It has stopped doing so when that entry is proposed, and
//! starts again only under a token for which none has been proposed. So no write reaches it after its last copy.
//!
//! | module | responsibility |
//! |---|---|
//! | [`gate`] | finds unowned data, and decides where commands go |
//! | [`relay`] | sends them to that storage |
//! | [`reply_types`] | gives its replies the types of RESP3 |
//! | [`report`] | what each member knows |
//! | [`load`] | commits the copy |

pub(crate) mod gate;
mod load;
pub(crate) mod relay;
mod reply_types;
pub(crate) mod report;

use std::ops::RangeInclusive;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::{Duration, Instant};

use adapter::command::adoption::{self, HAS_DATA, State};
use adapter::{Claim, CommandBuffer, ImportError, ImportSource, LiveSource, Reply, failpoint};
use conf::Consistency;
use raft::{Handle, ProposeError, ReadError};
use tokio::sync::{Notify, watch};
use tokio::time::sleep;

use self::gate::Gate;
use self::load::{Loads, check_room};
use crate::local_commands::info::key_count;
use crate::resp::errors::RespError;
use crate::shared::Shared;

/// The token of an adoption that loads nothing, and only names the node with the data.
const RESERVATION: u64 = 0;
/// How long an operator may let clients wait at the switch, and the default.
pub(crate) const PAUSES: RangeInclusive<Duration> = Duration::from_millis(100)..=Duration::from_secs(3600);
const DEFAULT_PAUSE: Duration = Duration::from_secs(2);
/// This much of the pause, or at most half, is left for the steps after the last copy.
const SWITCH_TIME: Duration = Duration::from_secs(1);
/// How long the storage may take to start, and an aborted adoption to end.
const WAIT: Duration = Duration::from_secs(30);
/// The delay between retries.
const RETRY: Duration = Duration::from_millis(200);
/// How often progress is logged.
const PROGRESS_INTERVAL: Duration = Duration::from_secs(5);
/// A token is below 2^48.
const TOKEN_BITS: u32 = 48;
/// An adoption takes about three times as long as its dry run.
const TIME_FACTOR: u32 = 3;
/// For a while, the log, the index and a snapshot each hold the data.
const COPIES: u64 = 3;

/// Why an adoption failed.
#[derive(Clone, Debug, thiserror::Error)]
pub(crate) enum AdoptionError {
    /// The adoption task exited without a result.
    #[error("it was interrupted")]
    BrokenOff,
    /// There is no adoption to abort.
    #[error("no data is being adopted")]
    NotBegun,
    /// Storages of this kind have no data of their own.
    #[error("this node's storage is of kind {0}: there is nothing to adopt")]
    NothingToAdopt(String),
    /// The adoption was aborted.
    #[error("it was aborted")]
    GivenUp,
    /// The storage could not be read or taken over.
    #[error(transparent)]
    Import(#[from] ImportError),
    /// The cluster accepts no writes from this node.
    #[error("{}", .0.text())]
    Propose(ProposeError),
    /// The state of the adoption cannot be read.
    #[error("{}", .0.text())]
    Read(ReadError),
    /// An adoption command returned this error.
    #[error("{0}")]
    Command(String),
}

type End = Result<(), AdoptionError>;

/// The limits of one adoption.
#[derive(Clone, Copy)]
pub(crate) struct Limits {
    pub(crate) max_pause: Duration,
    /// 0 for none.
    max_bytes: u64,
}

impl Limits {
    pub(crate) fn of(shared: &Shared) -> Self {
        Self { max_pause: DEFAULT_PAUSE, max_bytes: shared.config.load().limits.max_data_bytes }
    }
}

/// The adoption that runs on this node, if there is one.
#[derive(Default)]
pub(crate) struct Adoption {
    result: Mutex<Option<watch::Receiver<Option<End>>>>,
    pub(crate) gate: Gate,
    /// Held by an adoption, and by each step of [`gate::run`].
    turn: Arc<tokio::sync::Mutex<()>>,
    /// Wakes [`gate::run`].
    ended: Arc<Notify>,
}

impl Adoption {
    /// Starts an adoption or joins the running one, and waits for its result.
    pub(crate) async fn run(&self, handle: &Handle, limits: Limits) -> End {
        let mut running = {
            let mut running = self.result.lock().unwrap_or_else(PoisonError::into_inner);
            match &*running {
                Some(known) if known.borrow().is_none() => known.clone(),
                _ => running.insert(self.start(handle.clone(), limits)).clone(),
            }
        };
        match running.wait_for(Option::is_some).await {
            Ok(end) => end.clone().unwrap_or(Ok(())),
            Err(_) => Err(AdoptionError::BrokenOff),
        }
    }

    fn start(&self, handle: Handle, limits: Limits) -> watch::Receiver<Option<End>> {
        let ((sender, result), turn, ended) =
            (watch::channel(None), Arc::clone(&self.turn), Arc::clone(&self.ended));
        raft::spawn(async move {
            let turn = turn.lock().await;
            let result = adopt(&handle, limits).await;
            match &result {
                Ok(()) => tracing::info!("the storage's data was adopted"),
                Err(error) => tracing::warn!(%error, "the storage's data was not adopted"),
            }
            drop(turn);
            ended.notify_one();
            sender.send_replace(Some(result));
        });
        result
    }

    fn is_running(&self) -> bool {
        self.result
            .lock()
            .unwrap_or_else(PoisonError::into_inner)
            .as_ref()
            .is_some_and(|end| end.borrow().is_none())
    }

    /// Aborts an adoption started by any node. While that node is a member, the cluster stays reserved for its data.
    pub(crate) async fn abort(&self, handle: &Handle) -> End {
        let State { token, node, complete, .. } = state(handle).await?.ok_or(AdoptionError::NotBegun)?;
        let is_member = node == handle.status().id || handle.others().contains(&node);
        if complete || !is_member {
            return propose(handle, || adoption::abort(token)).await;
        }
        propose(handle, || adoption::begin(RESERVATION, node)).await?;
        // A new request would otherwise join the aborted adoption.
        let began = Instant::now();
        while began.elapsed() < WAIT && self.reports(handle).await.values().any(|report| report.is_running) {
            sleep(RETRY).await;
        }
        Ok(())
    }

    /// Fails if the data to adopt is on other nodes only.
    pub(crate) async fn check_node(&self, handle: &Handle) -> End {
        let (own, reports) = (handle.status().id, self.reports(handle).await);
        let found = report::candidates(&reports);
        let Some(node) = found.first().filter(|_| !found.contains(&own)) else { return Ok(()) };
        let place = reports.get(node).map_or("unreachable", |report| &report.address);
        Err(AdoptionError::Command(format!(
            "the data to adopt is on node {node} ({place}); send this command there, or run `raft-proxy ctl adopt`"
        )))
    }
}

/// Reads the storage's data without adopting it, and reports its size, the expected cost and every obstacle.
pub(crate) async fn dry_run(handle: &Handle, limits: Limits) -> Result<Reply, AdoptionError> {
    let nothing = || AdoptionError::NothingToAdopt(handle.status().storage_kind);
    let (source, began) = (handle.adapter().import_source().ok_or_else(nothing)?, Instant::now());
    let mut survey = source.dry_run().await?;
    if has_keys(handle).await && local_state(handle).await?.is_none() {
        survey.obstacles.push(HAS_DATA.to_owned());
    }
    survey.obstacles.extend(check_room(handle, limits.max_bytes, survey.bytes).err().map(str::to_owned));
    let obstacles = survey.obstacles.iter().map(|text| Reply::bulk(text.as_bytes())).collect();
    let fields = [
        ("keys", Reply::count(survey.keys)),
        ("bytes", Reply::count(survey.bytes)),
        ("estimated_seconds", Reply::count((began.elapsed() * TIME_FACTOR).as_secs() + 1)),
        ("estimated_disk_bytes", Reply::count(survey.bytes * COPIES)),
        ("obstacles", Reply::Array(obstacles)),
    ];
    Ok(Reply::Map(fields.map(|(name, value)| (Reply::bulk(name.as_bytes()), value)).into()))
}

/// Resumes an adoption that a restart of this node interrupted.
pub(crate) async fn resume(shared: Arc<Shared>) {
    let handle = &shared.handle;
    if handle.adapter().import_source().is_none() {
        return;
    }
    let begun = loop {
        match state(handle).await {
            Ok(state) => {
                break state
                    .is_some_and(|state| state.node == handle.status().id && state.token != RESERVATION);
            }
            Err(_) => sleep(RETRY).await,
        }
    };
    if begun {
        tracing::info!("resuming the adoption of the storage's data");
        // The adoption task logs any error.
        let _ = shared.adoption.run(handle, Limits::of(&shared)).await;
    }
}

async fn adopt(handle: &Handle, limits: Limits) -> End {
    let status = handle.status();
    let nothing = || AdoptionError::NothingToAdopt(status.storage_kind.clone());
    let source = handle.adapter().import_source().ok_or_else(nothing)?;
    let begun = state(handle).await?;
    let token = match begun {
        Some(State { node, token, complete: true, .. }) if node == status.id => token,
        _ => import_into_log(handle, source.live().ok_or_else(nothing)?, status.id, limits).await?,
    };
    failpoint::reached("adoption-ended");
    hand_over(&*source).await?;
    failpoint::reached("adoption-handed-over");
    propose(handle, || adoption::open(token)).await?;
    handle.make_snapshot().await;
    Ok(())
}

/// Writes all of the source's data to the log. Returns the token of the adoption.
async fn import_into_log(
    handle: &Handle,
    live: &dyn LiveSource,
    node: u64,
    limits: Limits,
) -> Result<u64, AdoptionError> {
    let token = (rand::random::<u64>() >> (u64::BITS - TOKEN_BITS)).max(RESERVATION + 1);
    let loads = Loads::new(handle, token, limits.max_bytes);
    let copy = async {
        wait_for_data(handle, live).await?;
        propose(handle, || adoption::begin(token, node)).await?;
        tracing::info!("the storage's data is being adopted");
        failpoint::reached("adoption-begun");
        live.start_relaying();
        tokio::select! {
            copied = live.copy(&loads, limits.max_pause - SWITCH_TIME.min(limits.max_pause / 2)) => Ok(copied?),
            () = watch_attempt(handle, token) => Err(AdoptionError::GivenUp),
        }
    };
    let copied = copy.await;
    if copied.is_err() && local_state(handle).await?.is_some_and(|state| state.node == node) {
        propose(handle, || adoption::begin(RESERVATION, node)).await?;
    }
    copied?;
    failpoint::reached("adoption-copied");
    propose(handle, || adoption::end(token, loads.count())).await?;
    tracing::info!(loads = loads.count(), "all of the storage's data is in the log");
    Ok(token)
}

/// Waits for a storage that is starting, and fails unless its data is unowned.
async fn wait_for_data(handle: &Handle, live: &dyn LiveSource) -> Result<(), ImportError> {
    let began = Instant::now();
    loop {
        match live.claim() {
            Claim::Unowned => return Ok(()),
            Claim::Claimed | Claim::Foreign => {
                let reason = "the storage is empty, or already belongs to this node or another: there is nothing to adopt";
                return Err(ImportError::NothingToImport(reason.to_owned()));
            }
            _ if began.elapsed() >= WAIT => {
                return Err(ImportError::Unreachable(handle.adapter().health().detail));
            }
            _ => sleep(RETRY).await,
        }
    }
}

/// Logs the progress of an attempt, and returns when it has been aborted.
async fn watch_attempt(handle: &Handle, token: u64) {
    let mut logged = Instant::now();
    while !local_state(handle).await.is_ok_and(|state| state.is_none_or(|state| state.token != token)) {
        if logged.elapsed() >= PROGRESS_INTERVAL {
            logged = Instant::now();
            tracing::info!(progress = handle.adapter().health().detail, "adopting");
        }
        sleep(RETRY).await;
    }
}

/// Takes over the storage. All data is in the log by now, so an unreachable storage is retried indefinitely.
async fn hand_over(source: &dyn ImportSource) -> Result<(), ImportError> {
    loop {
        match source.hand_over().await {
            Err(error @ ImportError::Unreachable(_)) => {
                tracing::warn!(%error, "all data is in the log; waiting for the storage");
                sleep(PROGRESS_INTERVAL).await;
            }
            handed => return handed,
        }
    }
}

/// Commits a command, and waits until this node has applied it.
async fn propose(handle: &Handle, command: impl Fn() -> CommandBuffer) -> End {
    wait_applied(handle, commit(handle, command).await?).await;
    Ok(())
}

async fn wait_applied(handle: &Handle, index: u64) {
    while !handle.wait_applied(index, WAIT).await {
        sleep(RETRY).await;
    }
}

/// Proposes an idempotent command, and retries after transient errors. Returns its log index.
async fn commit(handle: &Handle, command: impl Fn() -> CommandBuffer) -> Result<u64, AdoptionError> {
    loop {
        match handle.propose(command()).await {
            Ok(committed) => {
                return match committed.replies.into_iter().find(Reply::is_error) {
                    Some(Reply::Error(text)) => {
                        Err(AdoptionError::Command(text.strip_prefix("ERR ").unwrap_or(&text).to_owned()))
                    }
                    _ => Ok(committed.index),
                };
            }
            Err(
                error @ (ProposeError::ShuttingDown
                | ProposeError::NoCluster
                | ProposeError::Joining
                | ProposeError::Fenced),
            ) => {
                return Err(AdoptionError::Propose(error));
            }
            Err(
                error @ (ProposeError::Unknown
                | ProposeError::NoLeader
                | ProposeError::Loading
                | ProposeError::Busy),
            ) => {
                tracing::debug!(%error, "the adoption is waiting for the cluster");
                sleep(RETRY).await;
            }
        }
    }
}

/// Reads the adoption state linearizably.
async fn state(handle: &Handle) -> Result<Option<State>, AdoptionError> {
    handle.read_barrier(Consistency::Linearizable, 0).await.map_err(AdoptionError::Read)?;
    local_state(handle).await
}

/// The adoption state, as far as this node has applied the log.
pub(crate) async fn local_state(handle: &Handle) -> Result<Option<State>, AdoptionError> {
    adoption::read(handle.adapter()).await.map_err(AdoptionError::Command)
}

async fn has_keys(handle: &Handle) -> bool {
    key_count(handle).await > 0
}
