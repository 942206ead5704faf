//! Adoption imports the data that a storage held before it joined a cluster. The node that owns the storage replicates
//! the data through the log with these internal commands.
//!
//! | command | what it does |
//! |---|---|
//! | `raft.adopt begin token node` | reserves the keyspace, which must be empty, for the adoption |
//! | `raft.adopt load token number op…` | applies a batch of chunks ([`Op`]) |
//! | `raft.adopt end token number` | marks the data as complete |
//! | `raft.adopt open token` | opens the keyspace to clients |
//! | `raft.adopt abort token` | aborts the adoption and clears the keyspace |
//! | `raft.adoption` | returns the adoption state |
//!
//! During an adoption, client commands fail with [`LOADING`]: writes at apply time, reads when they execute. Loads are
//! numbered, so duplicates are ignored and any command can be retried after an unknown outcome. A token identifies one
//! attempt.
//!
//! The state is stored under a reserved key ([`KEY`]), so every snapshot and replica has it. It is a sorted set,
//! because every storage can look up members and scores directly.

mod op;

use std::borrow::Cow;

pub use op::Op;

use adapter_api::batch::CommandBuffer;
use adapter_api::error::{Outcome, Stop};
use adapter_api::keyspace::{Keyspace, KeyspaceMut, MAX_DATABASES};
use adapter_api::{Adapter, Reply};
use bytes::Bytes;

use super::generic::clear_client_databases;
use super::{Call, Flags, Group, Keys, Spec, arg};
use crate::command::legacy;

/// The reserved key that holds the adoption state.
pub const KEY: &[u8] = adapter_api::reserved::ADOPTION;
/// The error that clients get during an adoption.
pub const LOADING: Stop = Stop::text("LOADING Raft module is loading data");
/// Why an adoption cannot begin.
pub const HAS_DATA: &str = "the cluster is not empty, so it cannot adopt data; adopt it into a new cluster";

pub(super) const NAME: &str = "raft.adopt";
const NOT_EMPTY: Stop =
    Stop::text("ERR the cluster is not empty, so it cannot adopt data; FLUSHALL deletes its data");
const ANOTHER: Stop = Stop::text("ERR another adoption has replaced this one");
const OUT_OF_ORDER: Stop = Stop::text("ERR a batch of the adopted data is missing");
const COMPLETE: Stop = Stop::text("ERR the adoption is already complete");

/// The commands of this group.
pub(super) static COMMANDS: &[Spec] = &[
    Spec::write(NAME, -3, Group::Server, adopt).keys(Keys::None).with(
        Flags::INTERNAL,
        "7.2.0",
        "O(N) where N is the size of the data that it carries",
        "Makes data the cluster's that a storage had before",
    ),
    Spec::read("raft.adoption", 1, Group::Server, adoption).keys(Keys::None).with(
        Flags::INTERNAL.or(Flags::FAST),
        "7.2.0",
        "O(1)",
        "Answers how the adoption of data stands: token, node, number of the next load, whether it is complete",
    ),
];

/// The progress of an adoption.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct State {
    /// Identifies the attempt.
    pub token: u64,
    /// The node whose data is being adopted.
    pub node: u64,
    /// The number of the next load.
    pub next: u64,
    /// Whether all data has been loaded.
    pub complete: bool,
}

const FIELDS: [&[u8]; 4] = [b"token", b"node", b"next", b"complete"];

impl State {
    fn read(keyspace: &dyn Keyspace) -> Outcome<Option<Self>> {
        let mut found = [0; 4];
        for (field, found) in FIELDS.iter().zip(&mut found) {
            let Some(score) = keyspace.zset_score(KEY, field)? else { return Ok(None) };
            *found = score as u64;
        }
        let [token, node, next, complete] = found;
        Ok(Some(Self { token, node, next, complete: complete != 0 }))
    }

    fn write(self, keyspace: &mut dyn KeyspaceMut) -> Outcome<()> {
        let values = [self.token, self.node, self.next, u64::from(self.complete)];
        for (field, value) in FIELDS.iter().zip(values) {
            // All values are below 2^53, so a score holds them exactly.
            keyspace.zset_put(KEY, field, value as f64)?;
        }
        Ok(())
    }

    /// Parses a `raft.adoption` reply. Returns `None` if no adoption is in progress.
    fn from_reply(reply: &Reply) -> Option<Self> {
        let Reply::Array(parts) = reply else { return None };
        let [Reply::Integer(token), Reply::Integer(node), Reply::Integer(next), Reply::Integer(complete)] =
            parts[..]
        else {
            return None;
        };
        let number = |value: i64| u64::try_from(value).ok();
        Some(Self {
            token: number(token)?,
            node: number(node)?,
            next: number(next)?,
            complete: complete != 0,
        })
    }
}

/// The error for a command or feature that the storage with the data does not offer.
pub fn not_yet(what: &str) -> Reply {
    let cause =
        "is not available until `raft-proxy ctl adopt` completes, because the data is still only on Kiwi";
    Reply::Error(format!("LOADING {what} {cause}").into())
}

/// Reads the state from the local storage. Returns `None` if no adoption is in progress.
pub async fn read(adapter: &dyn Adapter) -> Result<Option<State>, String> {
    match adapter.read(0, vec![Bytes::from_static(b"raft.adoption")], 0).await.reply {
        Reply::Error(error) => Err(error.into_owned()),
        reply => Ok(State::from_reply(&reply)),
    }
}

/// Builds the command that reserves the keyspace for an adoption.
pub fn begin(token: u64, node: u64) -> CommandBuffer {
    command(&[b"begin", token.to_string().as_bytes(), node.to_string().as_bytes()])
}

/// Builds the command that applies a batch of chunks.
pub fn load(token: u64, number: u64, ops: &[Op]) -> CommandBuffer {
    let (token, number) = (token.to_string(), number.to_string());
    let mut args: Vec<Cow<'_, [u8]>> = Vec::new();
    ops.iter().for_each(|op| op.push(&mut args));
    let mut all: Vec<&[u8]> = vec![b"load", token.as_bytes(), number.as_bytes()];
    all.extend(args.iter().map(|arg| &arg[..]));
    command(&all)
}

/// Builds the command that marks the data as complete after `loads` batches.
pub fn end(token: u64, loads: u64) -> CommandBuffer {
    command(&[b"end", token.to_string().as_bytes(), loads.to_string().as_bytes()])
}

/// Builds the command that opens the keyspace to clients.
pub fn open(token: u64) -> CommandBuffer {
    command(&[b"open", token.to_string().as_bytes()])
}

/// Builds the command that aborts the adoption. A complete adoption is opened instead.
pub fn abort(token: u64) -> CommandBuffer {
    command(&[b"abort", token.to_string().as_bytes()])
}

fn command(args: &[&[u8]]) -> CommandBuffer {
    let mut commands = CommandBuffer::default();
    commands.push(&[&[NAME.as_bytes()], args].concat());
    commands
}

fn adoption(keyspace: &dyn Keyspace, _call: &Call<'_>) -> Outcome<Reply> {
    Ok(State::read(keyspace)?.map_or(Reply::Null, |state| {
        let parts = [state.token, state.node, state.next, u64::from(state.complete)];
        Reply::Array(parts.into_iter().map(Reply::count).collect())
    }))
}

fn adopt(keyspace: &mut dyn KeyspaceMut, call: &Call<'_>) -> Outcome<Reply> {
    let number = |index: usize| {
        let text = call.args.get(index).ok_or_else(malformed)?;
        arg::parse_i64(text).and_then(|number| u64::try_from(number).ok()).ok_or_else(malformed)
    };
    let token = number(2)?;
    let state = State::read(keyspace)?;
    match call.args[1] {
        b"begin" => begins(keyspace, state, token, number(3)?)?,
        b"load" => loads(keyspace, state, token, number(3)?, &call.args[4..])?,
        b"end" => ends(keyspace, state, token, number(3)?)?,
        b"open" => opens(keyspace, state, token)?,
        b"abort" => aborts(keyspace, state, token)?,
        _ => return Err(malformed()),
    }
    Ok(Reply::OK)
}

fn begins(keyspace: &mut dyn KeyspaceMut, state: Option<State>, token: u64, node: u64) -> Outcome<()> {
    match state {
        Some(state) if state.token == token => return Ok(()),
        Some(state) if state.node != node => {
            return Err(Stop::say(format!("ERR the data of node {} is already being adopted", state.node)));
        }
        Some(state) if state.complete => return Err(COMPLETE),
        // An earlier attempt of the same node.
        Some(_) => discard(keyspace)?,
        None if !legacy::adopts_offline(keyspace)
            && keyspace.database_sizes()?.iter().any(|size| size.database < MAX_DATABASES) =>
        {
            return Err(Stop::say(format!("ERR {HAS_DATA}")));
        }
        None if keyspace.key_count()? > 0 => return Err(NOT_EMPTY),
        None => {}
    }
    State { token, node, next: 0, complete: false }.write(keyspace)
}

/// Returns the state if it belongs to the attempt `token`.
fn state_of_attempt(state: Option<State>, token: u64) -> Outcome<State> {
    state.filter(|state| state.token == token).ok_or(ANOTHER)
}

fn loads(
    keyspace: &mut dyn KeyspaceMut,
    state: Option<State>,
    token: u64,
    number: u64,
    args: &[&[u8]],
) -> Outcome<()> {
    let state = state_of_attempt(state, token)?;
    if number < state.next {
        return Ok(());
    }
    if number > state.next || state.complete {
        return Err(OUT_OF_ORDER);
    }
    for piece in op::parse(args, keyspace.cluster_version())? {
        piece.apply(keyspace)?;
    }
    State { next: number + 1, ..state }.write(keyspace)
}

fn ends(keyspace: &mut dyn KeyspaceMut, state: Option<State>, token: u64, loads: u64) -> Outcome<()> {
    let state = state_of_attempt(state, token)?;
    if state.next != loads {
        return Err(OUT_OF_ORDER);
    }
    State { complete: true, ..state }.write(keyspace)
}

fn opens(keyspace: &mut dyn KeyspaceMut, state: Option<State>, token: u64) -> Outcome<()> {
    // A retry: the keyspace is already open.
    let Some(state) = state else { return Ok(()) };
    if !state_of_attempt(Some(state), token)?.complete {
        return Err(OUT_OF_ORDER);
    }
    keyspace.remove(KEY).map(drop)
}

fn aborts(keyspace: &mut dyn KeyspaceMut, state: Option<State>, token: u64) -> Outcome<()> {
    let Some(state) = state else { return Ok(()) };
    // Keep complete data, because the source storage may already have been cleared.
    if state_of_attempt(Some(state), token)?.complete {
        keyspace.remove(KEY).map(drop)
    } else {
        discard(keyspace)
    }
}

/// Removes what an attempt has loaded.
fn discard(keyspace: &mut dyn KeyspaceMut) -> Outcome<()> {
    if legacy::adopts_offline(keyspace) { keyspace.clear() } else { clear_client_databases(keyspace) }
}

/// Whether the selected database holds the cluster's own state, which stays usable during an adoption.
pub(super) fn spares_selected(keyspace: &dyn Keyspace) -> bool {
    !legacy::adopts_offline(keyspace) && keyspace.selected() >= MAX_DATABASES
}

fn malformed() -> Stop {
    Stop::text("ERR the adopted data is malformed")
}

#[cfg(test)]
mod tests;
