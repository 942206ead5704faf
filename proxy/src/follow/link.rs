//! The leader's replication link to one source. It connects, proposes the received commands, and records failures.

use std::convert::Infallible;
use std::pin::pin;
use std::sync::Arc;
use std::sync::atomic::AtomicU64;
use std::sync::atomic::Ordering::Relaxed;
use std::time::{Duration, Instant};
use std::{io, thread};

use adapter::CommandBuffer;
use adapter::batch::Scope;
use adapter::command::DEFERRED;
use adapter::command::follow::{self, Change, Link, Op, Phase, Setup, Source, State, Steps, Verdict};
use adapter::command::selection::Selection;
use adapter::shard::Slots;
use adapter::usage::Usage;
use adapter::version::WITH_KEPT_COPY;
use conf::{ClusterConfig, Consistency};
use futures_util::StreamExt;
use futures_util::stream::FuturesOrdered;
use nix::sys::statvfs::statvfs;
use raft::ProposeError;
use tokio::sync::{mpsc, oneshot};
use tokio::time::{interval, sleep};

use super::decoder::{Decoded, Decoder};
use super::receiver::{self, PsyncReply};
use super::{password, spool};
use crate::resp::client::{Connection, Login};
use crate::sharding;
use crate::shared::Shared;

/// Batches in flight.
const WINDOW: usize = 2;
/// The reconnect delay, and the polling interval for the replicated state.
const RECHECK: Duration = Duration::from_millis(500);
/// The maximum backoff after a failed full synchronization.
const MAX_BACKOFF: Duration = Duration::from_secs(30);
/// The delay before retrying a proposal whose outcome is unknown.
const RETRY: Duration = Duration::from_millis(50);
/// The maximum length of a stored failure reason, in characters.
const REASON_CHARS: usize = 500;

/// Why a connection has ended.
enum Ended {
    /// The replicated state was changed outside this session.
    Stale,
    /// The link is down or stopped.
    Failed(Link),
}

impl From<io::Error> for Ended {
    fn from(error: io::Error) -> Self {
        Self::Failed(Link::Down(error.to_string()))
    }
}

/// Follows the source at an index. Never returns.
pub(super) async fn run(shared: Arc<Shared>, index: usize) {
    let (mut logged, mut backoff, mut not_before) = (None, Duration::ZERO, Instant::now());
    // The limits at the end of the last session.
    let mut tried: Option<Usage> = None;
    loop {
        let is_current = shared.handle.read_barrier(Consistency::Linearizable, 0).await.is_ok();
        let state = follow::read(shared.handle.adapter()).await.ok().flatten().filter(|_| is_current);
        if let Some((state, source)) = state.as_ref().and_then(|it| Some((it, it.sources.get(index)?))) {
            let stoppage = source.stoppage();
            // Each attempt at a snapshot makes the source fork.
            let has_failed_to_load = source.phase == Phase::Loading && matches!(source.link, Link::Down(_));
            let limits = shared.command_limits().await;
            let may_fit = source.is_over_limit() && tried.is_none_or(|tried| is_raised(limits, tried));
            match &stoppage {
                Some(text) if logged != stoppage => tracing::error!("{text}"),
                Some(_) if !may_fit => {}
                None if has_failed_to_load && Instant::now() < not_before => {}
                _ => {
                    backoff = if has_failed_to_load {
                        (2 * backoff + RECHECK).min(MAX_BACKOFF)
                    } else {
                        Duration::ZERO
                    };
                    Session { shared: &shared, index, source: source.clone() }.run(state).await;
                    not_before = Instant::now() + backoff;
                    tried = Some(shared.command_limits().await);
                }
            }
            logged = stoppage;
        }
        sleep(RECHECK).await;
    }
}

/// Whether a command that has exceeded the `tried` limits deserves another attempt. The free space fluctuates.
fn is_raised(limits: Usage, tried: Usage) -> bool {
    !limits.is_within(tried.saturating_add(Usage::new(0, 0, tried.disk / 8)))
}

/// One connection to a source.
struct Session<'a> {
    shared: &'a Shared,
    index: usize,
    /// The replicated state at the start, with the token and the link as this session has changed them.
    source: Source,
}

/// A batch that was proposed.
struct Proposed {
    commands: CommandBuffer,
    /// The offset to acknowledge after it; 0 in a snapshot.
    offset: u64,
    is_applied: bool,
}

impl Session<'_> {
    async fn run(mut self, state: &State) {
        let Err(Ended::Failed(mut link)) = self.follow(state).await else { return };
        if let Link::Down(reason) | Link::Stopped(reason) = &mut link {
            *reason = reason.replace(char::is_control, " ").chars().take(REASON_CHARS).collect();
        }
        if link != self.source.link {
            if let Link::Down(reason) = &link {
                tracing::warn!(source = self.source.address(), reason, "the link to the source is down");
            }
            // If the state has changed meanwhile, the next session starts from that.
            let _ = self.change(Change::Link(link)).await;
        }
    }

    async fn follow(&mut self, state: &State) -> Result<Infallible, Ended> {
        if state.setup.cluster_id != self.shared.handle.status().cluster_id {
            let reason = "REPLICAOF was given to the cluster that this one was restored from";
            return Err(Ended::Failed(Link::Stopped(reason.to_owned())));
        }
        // Left by the previous leader.
        if self.source.link == Link::Up {
            self.change(Change::Link(Link::Connecting)).await?;
        }
        let (connection, agreement) = self.connect(&state.setup).await?;
        if state.sources.len() > 1 && self.shared.cluster_version() >= WITH_KEPT_COPY {
            let origin = agreement.origin.as_ref().unwrap_or(&agreement.replication_id);
            self.change(Change::Claim(origin.clone())).await?;
        }
        let (is_full, offset, id) = (agreement.is_full, agreement.offset, agreement.replication_id.clone());
        let committed = Arc::new(AtomicU64::new(if is_full { 0 } else { offset }));
        let pieces = self.start_threads(connection, agreement, &committed, state)?;
        self.change(if is_full { Change::Load(id) } else { Change::Resume(offset, id) }).await?;
        self.source.link = Link::Up;
        let source = self.source.address();
        match is_full {
            true => tracing::info!(source, offset, "a full synchronization from the source has begun"),
            false => tracing::info!(source, offset, "the source's stream is resumed"),
        }
        self.pipe(pieces, &committed, is_full).await
    }

    async fn connect(&self, setup: &Setup) -> Result<(Connection, PsyncReply), Ended> {
        let (config, setup, source) = (self.shared.config.load_full(), setup.clone(), self.source.clone());
        let mut own = vec![format!("run_id:{}", self.shared.run_id)];
        own.extend((!setup.cluster_id.is_empty()).then(|| format!("raft_cluster_id:{}", setup.cluster_id)));
        let mut connected =
            pin!(off_runtime(move || receiver::handshake(&source, &login(&config, &setup)?, &own)));
        loop {
            tokio::select! {
                result = &mut connected => return Ok(result?),
                () = sleep(RECHECK) => self.check_token().await?,
            }
        }
    }

    /// The threads exit when `committed` and the returned receiver are dropped.
    fn start_threads(
        &self,
        connection: Connection,
        agreement: PsyncReply,
        committed: &Arc<AtomicU64>,
        state: &State,
    ) -> io::Result<mpsc::Receiver<Decoded>> {
        let (config, sources) = (self.shared.config.load(), state.sources.len());
        let directory = config.node.data_dir.clone();
        let free = statvfs(&directory).map_or(0, |disk| disk.blocks_available() * disk.fragment_size());
        let (writer, reader) =
            spool::new(directory, config.source.buffer_bytes.min(free / 4) / sources as u64);
        let slots = sharding::ownership(self.shared).map(|record| record.slots());
        let slots = slots.filter(|slots| *slots != Slots::all());
        let (sender, pieces) = mpsc::channel(1);
        let decoder = Decoder {
            pieces: sender,
            database: self.source.database,
            databases: config.limits.databases,
            cluster_version: self.shared.cluster_version(),
            shard: (sources > 1).then_some(self.index),
            batch: Steps::default(),
            selection: Selection { slots, ..state.selection.clone() },
        };
        let (named, committed) =
            (|name: &str| thread::Builder::new().name(name.to_owned()), Arc::downgrade(committed));
        named("source-receive").spawn(move || receiver::run(connection, writer, &committed))?;
        named("source-decode").spawn(move || decoder.run(reader, &agreement))?;
        Ok(pieces)
    }

    async fn pipe(
        &mut self,
        mut pieces: mpsc::Receiver<Decoded>,
        committed: &AtomicU64,
        mut is_loading: bool,
    ) -> Result<Infallible, Ended> {
        let (shared, mut from) = (self.shared, committed.load(Relaxed));
        let (mut window, mut recheck) = (FuturesOrdered::new(), interval(RECHECK));
        loop {
            let piece = tokio::select! {
                biased;
                Some(first) = window.next() => {
                    self.settle(first, &mut window, committed).await?;
                    continue;
                }
                piece = pieces.recv(), if window.len() < WINDOW => piece.ok_or(Ended::Stale)?,
                _ = recheck.tick(), if window.is_empty() => {
                    self.check_token().await?;
                    continue;
                }
            };
            if !matches!(piece, Decoded::Steps(_)) {
                while let Some(first) = window.next().await {
                    self.settle(first, &mut window, committed).await?;
                }
            }
            match piece {
                Decoded::Steps(steps) => {
                    let op = Op::Apply { source: self.index, token: self.source.token, from };
                    from = steps.end();
                    window.push_back(propose(shared, op.command(&steps), if is_loading { 0 } else { from }));
                }
                Decoded::Loaded(offset, database) => {
                    self.change(Change::Loaded(offset, database)).await?;
                    tracing::info!(source = self.source.address(), offset, "the source's snapshot is loaded");
                    (from, is_loading) = (offset, false);
                    committed.store(offset, Relaxed);
                }
                Decoded::End(link) => return Err(Ended::Failed(link)),
            }
        }
    }

    /// Acknowledges a batch. Proposals may be reordered or lost, in which case the unapplied ones are retried in order.
    async fn settle(
        &self,
        first: Proposed,
        window: &mut FuturesOrdered<impl Future<Output = Proposed>>,
        committed: &AtomicU64,
    ) -> Result<(), Ended> {
        let later = if first.is_applied { Vec::new() } else { window.collect().await };
        for batch in std::iter::once(first).chain(later) {
            if !batch.is_applied {
                self.commit(&batch.commands).await?;
            }
            committed.store(batch.offset, Relaxed);
        }
        Ok(())
    }

    async fn change(&mut self, change: Change) -> Result<(), Ended> {
        let (token, next) = (self.source.token, rand::random());
        let op = Op::Change { source: self.index, token, next, change };
        self.commit(&op.command(&Steps::default())).await?;
        self.source.token = next;
        Ok(())
    }

    /// Retries a proposal until its outcome is known. The ops are idempotent.
    async fn commit(&self, commands: &CommandBuffer) -> Result<(), Ended> {
        loop {
            match verdict(self.shared, commands).await {
                Ok(Some(Verdict::Applied)) => return Ok(()),
                Ok(Some(Verdict::Unfinished)) => continue,
                Ok(_) => return Err(Ended::Stale),
                Err(error) => tracing::debug!(%error, "a proposal for the source is retried"),
            }
            sleep(RETRY).await;
        }
    }

    /// Fails if the source's state was changed outside this session.
    async fn check_token(&self) -> Result<(), Ended> {
        let Ok(state) = follow::read(self.shared.handle.adapter()).await else { return Ok(()) };
        let token = state.and_then(|state| Some(state.sources.get(self.index)?.token));
        if token == Some(self.source.token) { Ok(()) } else { Err(Ended::Stale) }
    }
}

async fn propose(shared: &Shared, commands: CommandBuffer, offset: u64) -> Proposed {
    let is_applied = matches!(verdict(shared, &commands).await, Ok(Some(Verdict::Applied)));
    Proposed { commands, offset, is_applied }
}

/// Proposes an op once, with this node's limits.
async fn verdict(shared: &Shared, commands: &CommandBuffer) -> Result<Option<Verdict>, ProposeError> {
    let scope = Scope { is_deferrable: true, ..Scope::new(shared.command_limits().await) };
    let reply = shared.handle.propose(commands.clone().in_scope(scope)).await?.replies.pop();
    Ok(reply
        .and_then(|reply| if reply == DEFERRED { Some(Verdict::Unfinished) } else { Verdict::of(&reply) }))
}

/// Talks to a source on a thread of its own. A shutdown would wait for a blocking task of the runtime.
pub(super) async fn off_runtime<T: Send + 'static>(
    work: impl FnOnce() -> io::Result<T> + Send + 'static,
) -> io::Result<T> {
    let (sender, result) = oneshot::channel();
    thread::Builder::new().name("source-connect".to_owned()).spawn(move || drop(sender.send(work())))?;
    result.await.map_err(io::Error::other)?
}

/// The replicated credentials, with this node's certificates.
pub(super) fn login(config: &ClusterConfig, setup: &Setup) -> io::Result<Login> {
    let password = password::open(&config.cluster, &setup.sealed_password)
        .ok_or_else(|| io::Error::other("cluster.secret has changed: set masterauth and repeat REPLICAOF"))?;
    let tls = setup.tls.then(|| {
        let is_set = |path: &std::path::Path| !path.as_os_str().is_empty();
        let (source, port) = (&config.source, &config.tls);
        let ca = [&source.ca_file, &port.ca_file].into_iter().find(|path| is_set(path));
        let ca = ca.ok_or_else(|| io::Error::other("TLS needs source.ca_file, which the leader lacks"))?;
        let own = [(&*source.cert_file, &*source.key_file), (&*port.cert_file, &*port.key_file)];
        tls::client::Client::new(ca, own.into_iter().find(|(cert, _)| is_set(cert))).map_err(io::Error::other)
    });
    Ok(Login::new(setup.user.clone(), password, tls.transpose()?))
}
