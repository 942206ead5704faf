//! A copy that a client loads (`RAFT.IMPORT`). Until it is finished or discarded, only the `RAFT.ONCE` calls of its
//! sessions run.
//!
//! An import that ends unfinished loses its sessions. So its client cannot write on, and a repeated step can tell whether it
//! has succeeded before.

use adapter_api::error::{Outcome, Stop};
use adapter_api::keyspace::{Following, Keyspace, KeyspaceMut, Replay, SESSIONS, SHARED_STATE};
use adapter_api::shard::Gate;
use adapter_api::{Adapter, Reply};
use bytes::Bytes;
use serde::{Deserialize, Serialize};

use super::state::{members, set_following};
use super::{State, old_copy, replay};
use crate::command::once::NO_SESSION;
use crate::command::{
    Handler, ReadBudget, adoption, attribution, in_database, in_database_mut, resolve, revision,
    run_in_entry, scripting,
};

/// The sorted set of the import's session ids.
const KEY: &[u8] = b"import";

/// The reply to other clients during an import.
pub const IMPORTING: &str =
    "LOADING an import is not finished; let it finish, repeat it, or send RAFT.IMPORT DISCARD";

/// A step of an import. The log encodes variants by index, so their order is fixed.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum ImportStep {
    /// Fails if `Begin` would.
    Check {
        /// Whether the cluster may have data.
        replaces: bool,
    },
    /// Begins an import, in place of any unfinished one.
    Begin {
        /// Whether the cluster may have data.
        replaces: bool,
        /// The sessions that may use the new copy.
        sessions: Vec<Vec<u8>>,
    },
    /// Serves the copy of the import that this session belongs to.
    Finish(Vec<u8>),
    /// Brings back the data from before an unfinished import, if there is one.
    Discard,
}

/// Whether the local storage has an unfinished import.
pub async fn is_importing(adapter: &dyn Adapter) -> bool {
    let call = [b"EXISTS", KEY].map(Bytes::from_static).into();
    adapter.read(SHARED_STATE, call, 0).await.reply == Reply::Integer(1)
}

pub(super) fn is_unfinished(keyspace: &dyn Keyspace) -> Outcome<bool> {
    Ok(keyspace.following()? == Following::Loading
        && in_database(keyspace, SHARED_STATE, || keyspace.meta(KEY))?.is_some())
}

fn has_session(keyspace: &dyn Keyspace, id: &[u8]) -> Outcome<bool> {
    Ok(keyspace.following()? == Following::Loading
        && in_database(keyspace, SHARED_STATE, || keyspace.zset_score(KEY, id))?.is_some())
}

fn require_open(keyspace: &dyn Keyspace, id: &[u8]) -> Outcome<()> {
    in_database(keyspace, SESSIONS, || keyspace.meta(id))?.map(drop).ok_or(NO_SESSION)
}

pub(super) fn run(keyspace: &mut dyn KeyspaceMut, step: ImportStep) -> Outcome<()> {
    match step {
        ImportStep::Check { replaces } => check(keyspace, replaces),
        ImportStep::Begin { replaces, sessions } => begin(keyspace, replaces, &sessions),
        ImportStep::Finish(id) if has_session(keyspace, &id)? => {
            keyspace.remove(KEY)?;
            old_copy::release(keyspace)?;
            State::remove(keyspace)
        }
        ImportStep::Finish(id) => require_open(keyspace, &id),
        ImportStep::Discard if is_unfinished(keyspace)? => {
            close_sessions(keyspace)?;
            old_copy::restore(keyspace)?;
            State::remove(keyspace)
        }
        ImportStep::Discard => Ok(()),
    }
}

fn check(keyspace: &dyn Keyspace, replaces: bool) -> Outcome<()> {
    if keyspace.is_loading()? {
        return Err(adoption::LOADING);
    }
    if keyspace.following()? != Following::No && !is_unfinished(keyspace)? {
        return Err(Stop::text("READONLY the cluster follows another server, or is closed to writes"));
    }
    match old_copy::describe(keyspace)?.filter(|_| !replaces) {
        Some(content) => Err(Stop::say(format!("ERR the cluster is not empty: {content}"))),
        None => Ok(()),
    }
}

fn begin(keyspace: &mut dyn KeyspaceMut, replaces: bool, sessions: &[Vec<u8>]) -> Outcome<()> {
    if has_session(keyspace, sessions.first().ok_or(NO_SESSION)?)? {
        return Ok(());
    }
    for id in sessions {
        require_open(keyspace, id)?;
        if has_session(keyspace, id)? {
            return Err(Stop::text("ERR the session belongs to an earlier import"));
        }
    }
    check(keyspace, replaces)?;
    close_sessions(keyspace)?;
    old_copy::set_aside(keyspace)?;
    for id in sessions {
        keyspace.zset_put(KEY, id, 0.0)?;
    }
    set_following(keyspace, Following::Loading)
}

fn close_sessions(keyspace: &mut dyn KeyspaceMut) -> Outcome<()> {
    let sessions = members(keyspace, KEY)?;
    keyspace.remove(KEY)?;
    in_database_mut(keyspace, SESSIONS, |keyspace| {
        sessions.iter().try_for_each(|(id, _)| keyspace.remove(id).map(drop))
    })
}

/// Runs the command of a `RAFT.ONCE` in the selected database: on the new copy, if the session belongs to an import.
pub(in crate::command) fn run_in_session(
    keyspace: &mut dyn KeyspaceMut,
    id: &[u8],
    args: &[&[u8]],
    seed: u64,
    room: &mut ReadBudget,
) -> Outcome<Reply> {
    // Every cluster version with sessions also supports multiple databases.
    let database = keyspace.selected();
    if !has_session(keyspace, id)? {
        return run_in_entry(keyspace, Some(database), args, seed, room);
    }
    keyspace.gate().into_iter().for_each(Gate::begin_loading);
    let calls: Vec<_> = match resolve(args)?.name {
        revision::EXEC => {
            revision::calls_of_exec(args).map(|(of, call)| (of, attribution::called(call))).collect()
        }
        _ => vec![(database, args)],
    };
    in_database_mut(keyspace, SHARED_STATE, |keyspace| {
        if old_copy::has_keys(keyspace)? && calls.iter().any(|(_, call)| may_use_any_database(call)) {
            return Err(Stop::text(
                "ERR an import that replaces keys runs no FLUSHALL, script or conditional command",
            ));
        }
        old_copy::make_room(keyspace, calls.iter().copied())?;
        replay::replaying(keyspace, |keyspace| {
            keyspace.set_replay(Some(Replay::Now));
            run_in_entry(keyspace, Some(database), args, seed, room)
        })
    })
}

fn may_use_any_database(args: &[&[u8]]) -> bool {
    resolve(scripting::called(args))
        .is_ok_and(|spec| spec.name == "flushall" || matches!(spec.handler, Handler::Nested(_)))
}
