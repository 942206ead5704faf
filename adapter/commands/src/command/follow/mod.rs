//! Following other servers (`REPLICAOF`) and importing: the replicated state, and the internal commands that change it.
//!
//! The leader holds the connections. It proposes what it receives as [`Op`]s, each conditional on a source's token and
//! position, so a repeated or late proposal does nothing. The position advances in the same command as the data.
//!
//! | command | what it does |
//! |---|---|
//! | `raft.source op [step …]` | applies an [`Op`], and replies with a [`Verdict`] |
//! | `raft.sources` | returns the [`State`] |
//! | `raft.readonly 0\|1` | refuses writes without a source |
//! | `raft.replacekey …` | corrects a key of the copy |

mod import;
mod old_copy;
mod op;
mod read_only;
mod replace;
mod replay;
mod state;

pub use adapter_api::version::WITH_REPLICAOF as VERSION;
use bytes::Bytes;
pub(super) use import::run_in_session;
pub use import::{IMPORTING, ImportStep, is_importing};
pub(super) use old_copy::sizes_without_old_copy;
pub use op::{Change, Op, Steps, Verdict};
pub use read_only::{is_read_only, set_read_only};
pub use replace::replacement;
pub use replay::check;
pub use state::{Link, Phase, Setup, Source, State};

use adapter_api::error::{Outcome, Stop};
use adapter_api::keyspace::{Following, Keyspace, MAX_DATABASES, SHARED_STATE};
use adapter_api::{Adapter, Reply};

use super::{Flags, Group, Handler, Keys, Spec, acl, generic};

pub(super) const CHANGE: &str = "raft.source";
pub(super) const REPLACE: &str = replace::NAME;
const READ: &str = "raft.sources";

const READONLY: Stop = Stop::text("READONLY You can't write against a read only replica.");
const LOADING: Stop = Stop::text("LOADING the dataset is being loaded from the source of REPLICAOF");
const MALFORMED: Stop = Stop::text("ERR malformed replication state");

/// The commands of this group.
pub(super) static COMMANDS: &[Spec] = &[
    Spec::nested(CHANGE, -2, Group::Server, op::run).keys(Keys::None).brought_by(VERSION).with(
        Flags::INTERNAL,
        "7.2.0",
        "That of the commands that it carries",
        "Changes what the cluster follows, or applies commands of a source",
    ),
    Spec::nested(read_only::NAME, 2, Group::Server, read_only::run)
        .keys(Keys::None)
        .brought_by(adapter_api::version::WITH_READ_ONLY)
        .with(Flags::INTERNAL, "7.2.0", "O(1)", "Closes the cluster to writes, or opens it"),
    Spec::nested(replace::NAME, -3, Group::Server, replace::run)
        .keys(Keys::None)
        .brought_by(adapter_api::version::WITH_KEY_REPLACEMENT)
        .with(Flags::INTERNAL, "7.2.0", "That of RESTORE", "Replaces a key in the copy of a source"),
    Spec::read(READ, 1, Group::Server, state::reply).keys(Keys::None).with(
        Flags::INTERNAL.or(Flags::FAST),
        "7.2.0",
        "O(N) where N is the number of sources",
        "Returns what the cluster follows",
    ),
];

/// Reads the state from the local storage. Returns `None` if the cluster has no source.
pub async fn read(adapter: &dyn Adapter) -> Outcome<Option<State>> {
    match adapter.read(SHARED_STATE, vec![Bytes::from_static(READ.as_bytes())], 0).await.reply {
        Reply::Bulk(encoded) => {
            let (state, selection) = decode(&encoded)?;
            Ok(Some(State { selection, ..state }))
        }
        Reply::Error(text) => Err(Stop::Error(text)),
        _ => Ok(None),
    }
}

/// Whether the cluster has a source or an unfinished import. [`SHARED_STATE`] must be selected.
pub(super) fn is_copying(keyspace: &dyn Keyspace) -> Outcome<bool> {
    Ok(import::is_unfinished(keyspace)? || State::read(keyspace)?.is_some())
}

/// Refuses reads and scripts of clients while the copy is incomplete.
pub(super) fn admit_read(keyspace: &dyn Keyspace, spec: &Spec) -> Outcome<()> {
    if keyspace.following()? != Following::Loading || keyspace.selected() >= MAX_DATABASES {
        return Ok(());
    }
    let reads = match spec.handler {
        Handler::Read(_) => !spec.flags.has(Flags::INTERNAL) && !spec.flags.has(Flags::LOADING),
        Handler::Nested(_) => spec.group == Group::Scripting,
        Handler::Write(_) | Handler::Front => false,
    };
    if !reads {
        return Ok(());
    }
    Err(if import::is_unfinished(keyspace)? { Stop::text(IMPORTING) } else { LOADING })
}

/// Intercepts client writes while the cluster is a read-only replica. Returns `None` if the command may run.
pub(super) fn intercept_write(keyspace: &dyn Keyspace, spec: &Spec) -> Outcome<Option<Reply>> {
    // The order matters: `selected` is charged to a script's budget.
    if keyspace.following()? == Following::No
        || !spec.flags.has(Flags::WRITE)
        || keyspace.selected() >= MAX_DATABASES
    {
        return Ok(None);
    }
    match spec.name {
        acl::CHANGE => Ok(None),
        // The read that found the expired key must still succeed.
        generic::EXPIRE_DUE => Ok(Some(Reply::Integer(0))),
        _ if !import::is_unfinished(keyspace)? => Err(READONLY),
        // The next import needs sessions.
        _ if spec.group == Group::Sessions => Ok(None),
        _ => Err(Stop::text(IMPORTING)),
    }
}

fn encode(value: &impl serde::Serialize) -> Vec<u8> {
    // Writing plain data to a vector cannot fail.
    postcard::to_vec(value).unwrap_or_default()
}

fn decode<T: serde::de::DeserializeOwned>(bytes: &[u8]) -> Outcome<T> {
    postcard::from_bytes(bytes).map_err(|_| MALFORMED)
}

#[cfg(test)]
mod tests;
