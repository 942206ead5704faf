//! Operations on the `REPLICAOF` state: their log encoding and how they are applied.

use adapter_api::error::{Outcome, Stop};
use adapter_api::keyspace::{KeyspaceMut, SHARED_STATE};
use adapter_api::version::{WITH_KEPT_COPY, WITH_METERED_SOURCES};
use adapter_api::{CommandBuffer, Reply};
use bytes::Bytes;
use serde::{Deserialize, Serialize};

use super::replay::{self, Halt};
use super::state::{Link, Phase, Setup, Source, State, members};
use super::{CHANGE, IMPORTING, ImportStep, MALFORMED, decode, encode, import, old_copy};
use crate::command::random::SeededRng;
use crate::command::selection::Selection;
use crate::command::{Call, ReadBudget, adoption};

/// A sorted set with the origin of each source that has claimed one, and its index as the score.
const ORIGINS: &[u8] = b"source origins";

/// An operation on the `REPLICAOF` state. The log encodes variants by index, so their order is fixed.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Op {
    /// Follows these servers, with the current selection. The data stays until a full synchronization is complete.
    Start(Setup, Vec<(String, u16)>),
    /// Stops following and makes the cluster writable. An incomplete copy gives way to the one before it.
    End,
    /// Changes a source, if it still has `token`, and gives it the token `next`.
    Change {
        /// The index of the source.
        source: usize,
        /// The expected token.
        token: u64,
        /// The new token.
        next: u64,
        /// The change to apply.
        change: Change,
    },
    /// Applies the [`Steps`] in the remaining arguments, if the source still has `token` and is at `from`.
    Apply {
        /// The index of the source.
        source: usize,
        /// The expected token.
        token: u64,
        /// The expected position before the steps.
        from: u64,
    },
    /// Like `Start`, for a selection of the keys. From cluster version 6.
    StartSelected(Setup, Vec<(String, u16)>, Selection),
    /// A step of an import. From cluster version 8.
    Import(ImportStep),
}

/// A change to the state of one source.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Change {
    /// The state of the connection.
    Link(Link),
    /// A full synchronization starts, with this replication ID.
    Load(String),
    /// The full synchronization has finished, at this offset and with this database selected.
    Loaded(u64, u8),
    /// The stream continues after this offset, under this replication id.
    Resume(u64, String),
    /// The source has the data with this id. It is stopped if another has the same. From cluster version 8.
    Claim(String),
}

/// The result of an [`Op`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Verdict {
    /// Applied, now or by an earlier attempt.
    Applied = 0,
    /// Ignored, because the preceding steps have not been applied yet.
    Early = 1,
    /// The source's state is no longer the one that the proposer knows.
    Stale = 2,
    /// The first steps have filled the entry. The same proposal applies the others.
    Unfinished = 3,
}

impl Verdict {
    /// Parses the reply to an op. Returns `None` for an error.
    pub fn of(reply: &Reply) -> Option<Self> {
        [Self::Applied, Self::Early, Self::Stale, Self::Unfinished]
            .into_iter()
            .find(|it| *reply == Reply::Integer(*it as i64))
    }
}

impl Op {
    /// Builds the `raft.source` command for this op.
    pub fn command(&self, steps: &Steps) -> CommandBuffer {
        let op = encode(self);
        let args: Vec<&[u8]> =
            [CHANGE.as_bytes(), &op].into_iter().chain(steps.args.iter().map(|arg| &arg[..])).collect();
        let mut commands = CommandBuffer::default();
        commands.push_in(Some(SHARED_STATE), &args);
        commands
    }
}

/// The argument before each command of [`Steps`].
#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
pub(super) struct Head {
    pub(super) database: u8,
    /// The number of arguments; 0 for a step that only advances the position.
    pub(super) args: usize,
    /// The source's position after the command; `None` inside a transaction.
    pub(super) end: Option<u64>,
}

/// Consecutive commands of a source.
#[derive(Clone, Debug, Default)]
pub struct Steps {
    args: Vec<Bytes>,
    count: usize,
    bytes: usize,
    end: u64,
}

impl Steps {
    /// Adds a command, which may be empty. `end` is the position after it, or none if it is atomic with the next.
    pub fn push(&mut self, database: u8, args: Vec<Bytes>, end: Option<u64>) {
        self.args.push(encode(&Head { database, args: args.len(), end }).into());
        self.bytes += args.iter().map(|arg| 4 + arg.len()).sum::<usize>();
        self.args.extend(args);
        self.count += 1;
        self.end = end.unwrap_or(self.end);
    }

    /// Adds the steps that come next.
    pub fn append(&mut self, next: Self) {
        self.args.extend(next.args);
        self.count += next.count;
        self.bytes += next.bytes;
        self.end = self.end.max(next.end);
    }

    /// The number of steps.
    pub fn count(&self) -> usize {
        self.count
    }

    /// The number of arguments that the steps occupy in the log.
    pub fn args(&self) -> usize {
        self.args.len()
    }

    /// The approximate size of the steps in the log.
    pub fn bytes(&self) -> usize {
        self.bytes
    }

    /// The source's position after the last step.
    pub fn end(&self) -> u64 {
        self.end
    }
}

/// `raft.source op [step …]`
pub(super) fn run(keyspace: &mut dyn KeyspaceMut, call: &Call<'_>, room: &mut ReadBudget) -> Outcome<Reply> {
    let before = State::read(keyspace)?;
    let mut state = before.clone().unwrap_or_default();
    let mut tokens = (0..).map(|number| SeededRng::call_seed(!call.seed, number));
    let version = keyspace.cluster_version();
    let verdict = match decode(call.arg(1))? {
        Op::Import(_) | Op::Change { change: Change::Claim(_), .. } if version < WITH_KEPT_COPY => {
            return Err(MALFORMED);
        }
        Op::Import(step) => import::run(keyspace, step).map(|()| Verdict::Applied)?,
        Op::Start(..) | Op::StartSelected(..) | Op::End if import::is_unfinished(keyspace)? => {
            return Err(Stop::text(IMPORTING));
        }
        Op::Start(..) | Op::StartSelected(..) if keyspace.is_loading()? => return Err(adoption::LOADING),
        Op::Start(_, addresses) | Op::StartSelected(_, addresses, _) if addresses.is_empty() => {
            return Err(MALFORMED);
        }
        Op::Start(setup, addresses) => start(keyspace, &mut state, setup, addresses, &mut tokens)?,
        Op::StartSelected(setup, addresses, selection) => {
            // Another selection needs a new copy.
            if state.selection != selection {
                state.sources.clear();
                state.selection = selection;
            }
            start(keyspace, &mut state, setup, addresses, &mut tokens)?
        }
        Op::End => {
            match state.is_partial {
                true if version < WITH_KEPT_COPY => replay::flush(keyspace)?,
                true => old_copy::restore(keyspace)?,
                false => {}
            }
            drop_claims(keyspace, |_| true)?;
            State::remove(keyspace)?;
            return Ok(Reply::Integer(Verdict::Applied as i64));
        }
        Op::Change { source, token, next, change } => match state.sources.get(source).map(|it| it.token) {
            Some(found) if found == next => Verdict::Applied,
            Some(found) if found == token => update(keyspace, &mut state, source, next, change, &mut tokens)?,
            _ => Verdict::Stale,
        },
        Op::Apply { source, token, from } => match state.sources.get(source) {
            Some(found)
                if found.token == token && found.position > from && version < WITH_METERED_SOURCES =>
            {
                Verdict::Applied
            }
            Some(found) if found.token == token && found.position < from => Verdict::Early,
            Some(found) if found.token == token => {
                apply(keyspace, &mut state, source, call, room, &mut tokens)?
            }
            _ => Verdict::Stale,
        },
    };
    if !state.sources.is_empty() && before.as_ref() != Some(&state) {
        state.write(keyspace, before.as_ref())?;
    }
    Ok(Reply::Integer(verdict as i64))
}

type Tokens<'a> = &'a mut dyn Iterator<Item = u64>;

fn start(
    keyspace: &mut dyn KeyspaceMut,
    state: &mut State,
    setup: Setup,
    addresses: Vec<(String, u16)>,
    tokens: Tokens<'_>,
) -> Outcome<Verdict> {
    // With the same number of sources, keep the positions: a promoted replica of the old source continues its history.
    if state.sources.len() != addresses.len() {
        state.sources = vec![Source::default(); addresses.len()];
    }
    for ((source, (host, port)), token) in state.sources.iter_mut().zip(addresses).zip(tokens) {
        if source.link != Link::Up || source.host != host || source.port != port {
            *source = Source { host, port, token, link: Link::Connecting, ..source.clone() };
        }
    }
    state.setup = setup;
    // A source that connects again claims its origin again.
    drop_claims(keyspace, |index| state.sources.get(index).is_none_or(|source| source.link != Link::Up))?;
    Ok(Verdict::Applied)
}

fn drop_claims(keyspace: &mut dyn KeyspaceMut, is_dropped: impl Fn(usize) -> bool) -> Outcome<()> {
    for (origin, _) in
        members(keyspace, ORIGINS)?.into_iter().filter(|(_, index)| is_dropped(*index as usize))
    {
        keyspace.zset_remove(ORIGINS, &origin)?;
    }
    Ok(())
}

/// Records the origin of a source. Returns another source that has it already, whose writes would be applied twice.
fn claim(keyspace: &mut dyn KeyspaceMut, index: usize, origin: &[u8]) -> Outcome<Option<usize>> {
    drop_claims(keyspace, |owner| owner == index)?;
    let owner = keyspace.zset_score(ORIGINS, origin)?;
    if owner.is_none() {
        keyspace.zset_put(ORIGINS, origin, index as f64)?;
    }
    Ok(owner.map(|owner| owner as usize))
}

fn stop(source: &mut Source, reason: String, tokens: Tokens<'_>) -> Verdict {
    (source.link, source.token) = (Link::Stopped(reason), tokens.next().unwrap_or_default());
    Verdict::Stale
}

fn update(
    keyspace: &mut dyn KeyspaceMut,
    state: &mut State,
    index: usize,
    token: u64,
    change: Change,
    tokens: Tokens<'_>,
) -> Outcome<Verdict> {
    let old = Source { token, ..state.sources[index].clone() };
    state.sources[index] = match change {
        Change::Link(link) => Source { link, ..old },
        Change::Load(replication_id) => {
            let is_first = state.sources.iter().all(|source| source.phase == Phase::Waiting);
            if is_first || old.phase != Phase::Waiting {
                restart(keyspace, state, tokens)?;
            }
            Source { phase: Phase::Loading, link: Link::Up, replication_id, position: 0, database: 0, ..old }
        }
        Change::Loaded(position, database) => Source { phase: Phase::Streaming, position, database, ..old },
        Change::Resume(offset, _) if old.offset() != Some(offset) => return Ok(Verdict::Stale),
        Change::Resume(_, replication_id) => Source { link: Link::Up, replication_id, ..old },
        Change::Claim(origin) => match claim(keyspace, index, origin.as_bytes())? {
            Some(owner) => {
                let other = state.sources.get(owner).ok_or(MALFORMED)?.address();
                let reason =
                    format!("it has the same data as {other}; name only one node of each replication group");
                return Ok(stop(&mut state.sources[index], reason, tokens));
            }
            None => old,
        },
    };
    if state.is_partial && state.sources.iter().all(|source| source.phase == Phase::Streaming) {
        state.is_partial = false;
        if keyspace.cluster_version() >= WITH_KEPT_COPY {
            old_copy::release(keyspace)?;
        }
    }
    Ok(Verdict::Applied)
}

/// Begins an empty copy. Keys do not record their source, so all sources have to synchronize again.
fn restart(keyspace: &mut dyn KeyspaceMut, state: &mut State, tokens: Tokens<'_>) -> Outcome<()> {
    if keyspace.cluster_version() < WITH_KEPT_COPY {
        replay::flush(keyspace)?;
    } else {
        old_copy::set_aside(keyspace)?;
    }
    state.is_partial = true;
    let started = state.sources.iter_mut().filter(|source| source.phase != Phase::Waiting);
    for (source, token) in started.zip(tokens) {
        *source = Source { host: source.host.clone(), port: source.port, token, ..Source::default() };
    }
    Ok(())
}

fn apply(
    keyspace: &mut dyn KeyspaceMut,
    state: &mut State,
    index: usize,
    call: &Call<'_>,
    room: &mut ReadBudget,
    tokens: Tokens<'_>,
) -> Outcome<Verdict> {
    let is_shard = state.sources.len() > 1;
    let source = &mut state.sources[index];
    match replay::run(keyspace, source, is_shard, call, room)? {
        None => Ok(Verdict::Applied),
        Some(Halt::EntryFull) => Ok(Verdict::Unfinished),
        Some(Halt::Failed(reason)) => Ok(stop(source, reason, tokens)),
        Some(Halt::ShardFlushed) => restart(keyspace, state, tokens).map(|()| Verdict::Stale),
    }
}
