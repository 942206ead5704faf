//! `RAFT.CLUSTER INIT ADOPT`: turns the existing data of a standalone storage into the cluster's data.
//!
//! The data is replicated through the log ([`adapter::command::adoption`]) as a begin entry, load entries and an end
//! entry. Then this node's storage is taken over in place and opened to clients. An adoption continues in the
//! background if the requesting client disconnects, and starts again automatically after a restart.

use std::sync::{Arc, Mutex, PoisonError};
use std::time::{Duration, Instant};

use adapter::clock::unix_ms;
use adapter::command::adoption::{self, Op, State};
use adapter::{CommandBuffer, ImportError, ImportSource, Reply};
use bytes::Bytes;
use conf::Consistency;
use raft::{Handle, ProposeError, ReadError};
use tokio::sync::{mpsc, watch};
use tokio::time::sleep;

use crate::resp::errors::RespError;

/// A load entry is proposed once it reaches this size.
const LOAD_BYTES: usize = 512 * 1024;
/// The number of chunks that are read ahead.
const READ_AHEAD_CHUNKS: usize = 16;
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
pub enum AdoptionError {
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

/// The adoption that runs on this node, if there is one.
#[derive(Default)]
pub struct Adoption(Mutex<Option<watch::Receiver<Option<End>>>>);

impl Adoption {
    /// Starts an adoption or joins the running one, and waits for its result.
    pub async fn run(&self, handle: &Handle) -> End {
        let mut running = {
            let mut running = self.0.lock().unwrap_or_else(PoisonError::into_inner);
            match &*running {
                Some(known) if known.borrow().is_none() => known.clone(),
                _ => running.insert(start(handle.clone())).clone(),
            }
        };
        match running.wait_for(Option::is_some).await {
            Ok(end) => end.clone().unwrap_or(Ok(())),
            Err(_) => Err(AdoptionError::BrokenOff),
        }
    }

    /// Aborts an adoption started by any node.
    pub async fn abort(&self, handle: &Handle) -> End {
        let state = state(handle).await?.ok_or(AdoptionError::NotBegun)?;
        propose(handle, || adoption::abort(state.token)).await
    }
}

/// Reads the storage's data without adopting it, and reports its size, the expected cost and every obstacle.
pub async fn dry_run(handle: &Handle) -> Result<Reply, AdoptionError> {
    let nothing = || AdoptionError::NothingToAdopt(handle.status().storage_kind);
    let (source, began) = (handle.adapter().import_source().ok_or_else(nothing)?, Instant::now());
    let survey = source.dry_run().await?;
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

fn start(handle: Handle) -> watch::Receiver<Option<End>> {
    let (ended, end) = watch::channel(None);
    raft::spawn(async move {
        let result = adopt(&handle).await;
        match &result {
            Ok(()) => tracing::info!("the storage's data was adopted"),
            Err(error) => tracing::error!(%error, "the storage's data was not adopted"),
        }
        ended.send_replace(Some(result));
    });
    end
}

/// Resumes an adoption that a restart of this node interrupted.
pub(crate) async fn resume(adoption: Arc<Adoption>, handle: Handle) {
    if handle.adapter().import_source().is_none() {
        return;
    }
    let begun = loop {
        match state(&handle).await {
            Ok(state) => break state.is_some_and(|state| state.node == handle.status().id),
            Err(_) => sleep(RETRY).await,
        }
    };
    if begun {
        tracing::info!("resuming the adoption of the storage's data");
        // The adoption task logs any error.
        let _ = adoption.run(&handle).await;
    }
}

async fn adopt(handle: &Handle) -> End {
    let status = handle.status();
    let nothing = || AdoptionError::NothingToAdopt(status.storage_kind.clone());
    let source = handle.adapter().import_source().ok_or_else(nothing)?;
    let begun = state(handle).await?;
    let token = match begun {
        Some(State { node, token, complete: true, .. }) if node == status.id => token,
        _ => import_into_log(handle, &*source, status.id).await?,
    };
    // The committed entries may not be applied on this node yet.
    loop {
        match state(handle).await {
            Ok(Some(state)) if state.token == token && state.complete => break,
            Ok(_) => return Err(AdoptionError::GivenUp),
            Err(error) => tracing::warn!(%error, "the adoption is waiting for the cluster"),
        }
        sleep(RETRY).await;
    }
    hand_over(&*source).await?;
    propose(handle, || adoption::open(token)).await?;
    handle.make_snapshot().await;
    Ok(())
}

/// Writes all of the source's data to the log. Returns the token of the adoption.
async fn import_into_log(
    handle: &Handle,
    source: &dyn ImportSource,
    node: u64,
) -> Result<u64, AdoptionError> {
    prepare(source).await?;
    let token = rand::random::<u64>() >> (u64::BITS - TOKEN_BITS);
    propose(handle, || adoption::begin(token, node)).await?;
    tracing::info!("the storage's data is being adopted");
    let (sender, pieces) = mpsc::channel(READ_AHEAD_CHUNKS);
    let (read, loaded) = tokio::join!(source.read(sender), load(handle, token, pieces));
    // Report a load error first: it closes the channel, which makes the reader fail too.
    let loads = loaded?;
    let keys = read?;
    propose(handle, || adoption::end(token, loads)).await?;
    tracing::info!(keys, loads, "all of the storage's data is in the log");
    Ok(token)
}

/// Prepares the source, with retries because the storage may still be starting.
async fn prepare(source: &dyn ImportSource) -> Result<(), ImportError> {
    let deadline = Instant::now() + Duration::from_secs(30);
    loop {
        match source.prepare().await {
            Err(ImportError::Unreachable(_)) if Instant::now() < deadline => sleep(RETRY).await,
            prepared => return prepared,
        }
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

/// Proposes the chunks in batches. Returns the number of batches.
async fn load(handle: &Handle, token: u64, mut pieces: mpsc::Receiver<Op>) -> Result<u64, AdoptionError> {
    let (mut ops, mut bytes, mut number) = (Vec::new(), 0, 0);
    let mut news = Instant::now();
    loop {
        let piece = pieces.recv().await;
        let is_last = piece.is_none();
        if let Some(piece) = piece {
            if matches!(piece, Op::Vectors(..))
                && handle.cluster_version() < adapter::version::WITH_VECTOR_SETS
            {
                let advice = "vector sets need a newer cluster version: upgrade all nodes, then call RAFT.CLUSTER VERSION FINALIZE";
                return Err(AdoptionError::Command(advice.to_owned()));
            }
            bytes += piece.size();
            ops.push(piece);
        }
        if bytes >= LOAD_BYTES || (is_last && !ops.is_empty()) {
            propose(handle, || adoption::load(token, number, &ops)).await?;
            number += 1;
            ops.clear();
            bytes = 0;
        }
        if news.elapsed() >= PROGRESS_INTERVAL {
            news = Instant::now();
            tracing::info!(progress = handle.adapter().health().detail, "adopting");
        }
        if is_last {
            return Ok(number);
        }
    }
}

/// Proposes an idempotent command, and retries after transient errors.
async fn propose(handle: &Handle, command: impl Fn() -> CommandBuffer) -> End {
    loop {
        match handle.propose(command()).await {
            Ok(committed) => {
                return match committed.replies.into_iter().find(Reply::is_error) {
                    Some(Reply::Error(text)) => {
                        Err(AdoptionError::Command(text.strip_prefix("ERR ").unwrap_or(&text).to_owned()))
                    }
                    _ => Ok(()),
                };
            }
            Err(error @ (ProposeError::ShuttingDown | ProposeError::NoCluster | ProposeError::Joining)) => {
                return Err(AdoptionError::Propose(error));
            }
            Err(error @ (ProposeError::Unknown | ProposeError::NoLeader | ProposeError::Busy)) => {
                tracing::debug!(%error, "the adoption is waiting for the cluster");
                sleep(RETRY).await;
            }
        }
    }
}

/// Reads the adoption state linearizably.
async fn state(handle: &Handle) -> Result<Option<State>, AdoptionError> {
    handle.read_barrier(Consistency::Linearizable, 0).await.map_err(AdoptionError::Read)?;
    let outcome = handle.adapter().read(0, vec![Bytes::from_static(b"raft.adoption")], unix_ms()).await;
    match outcome.reply {
        Reply::Error(error) => Err(AdoptionError::Command(error.into_owned())),
        reply => Ok(State::from_reply(&reply)),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::connection::fixture::Fixture;

    #[tokio::test]
    async fn load_is_proposed_when_it_reaches_the_size_limit() {
        for n in LOAD_BYTES - 1..=LOAD_BYTES + 1 {
            let node = Fixture::start().await;
            let (handle, key) = (&node.shared.handle, Bytes::from_static(b"k"));
            propose(handle, || adoption::begin(1, 1)).await.unwrap();
            let (new, chunk) =
                (Op::New(key.clone()), |size| Op::Elements(key.clone(), vec![vec![0; size].into()]));
            let size = n - new.size() - chunk(0).size();
            let (sender, chunks) = mpsc::channel(3);
            for op in [new, chunk(size), chunk(1)] {
                sender.send(op).await.unwrap();
            }
            drop(sender);
            let loads = load(handle, 1, chunks).await.unwrap();
            assert_eq!(loads, if n < LOAD_BYTES { 1 } else { 2 }, "{n}");
            propose(handle, || adoption::end(1, loads)).await.unwrap();
        }
    }
}
