//! `SELECT`, and the cluster version checks for commands.

use adapter::command::generic::number_of_database;
use adapter::command::{self, Flags, Group};
use adapter::error::Outcome;
use adapter::{Reply, Spec, Stop};
use raft::version::WITH_DATABASES;
use raft::{Consistency, ReadError};

use super::context::Context;
use crate::shared::Shared;

/// Returned while a downgrade to a release with only one database is still possible.
pub(super) const NOT_YET: Stop = Stop::text(
    "ERR there is only database 0 until the cluster version is 3 or later: upgrade all nodes, then call \
     RAFT.CLUSTER VERSION FINALIZE",
);

/// Generic and server commands whose behavior depends on the cluster version that has databases and scripts.
const VERSIONED: &[&str] = &["copy", "move", "raft.if", "swapdb"];

/// `SELECT index`
pub(super) fn select(context: &mut Context<'_>, args: &[&[u8]]) -> Outcome<Reply> {
    let database = selected(context.shared, args)?;
    context.session.database = database;
    context.client.shown().database = database;
    Ok(Reply::OK)
}

/// The database that a call of SELECT selects.
pub(crate) fn selected(shared: &Shared, args: &[&[u8]]) -> Outcome<u8> {
    let database = number_of_database(args[1], shared.config.load().limits.databases)?;
    if database > 0 && !has_several(shared) { Err(NOT_YET) } else { Ok(database) }
}

/// Whether a command's behavior depends on the cluster version.
pub(crate) fn depends_on_version(spec: &Spec, args: &[&[u8]]) -> bool {
    if spec.flags.has(Flags::BLOCKING) {
        return true;
    }
    match spec.group {
        Group::Scripting | Group::Sessions => true,
        Group::Connection => spec.name == "select" && args[1] != b"0" || spec.name == "tracking",
        Group::Generic | Group::Server => VERSIONED.contains(&spec.name),
        _ => false,
    }
}

/// Rejects a command that the current cluster version does not support.
pub(crate) fn check_version(shared: &Shared, spec: &Spec, args: &[&[u8]]) -> Outcome<()> {
    require_version(shared, command::recent::required_version(spec, args))
}

/// Fails unless the cluster has reached `version`.
pub(super) fn require_version(shared: &Shared, version: u16) -> Outcome<()> {
    if shared.has_version(version) {
        return Ok(());
    }
    Err(Stop::say(format!(
        "ERR this command is not available until the cluster version is {version} or later: upgrade all nodes, \
         then call RAFT.CLUSTER VERSION FINALIZE"
    )))
}

/// Catches up far enough to know whether the cluster has reached `version`. A node that has just started or joined may
/// lag, and would reject commands that other nodes accept. A newly created cluster has no older release to stay
/// compatible with, so it is finalized to the newest version first.
pub(crate) async fn learn_version(shared: &Shared, version: u16) -> Result<(), ReadError> {
    // The first barrier waits for membership, the second for the log.
    for level in [Consistency::Eventual, Consistency::Linearizable] {
        if shared.has_version(version) {
            break;
        }
        shared.handle.read_barrier(level, 0).await?;
    }
    if !shared.has_version(version) {
        shared.handle.finalize_new().await;
        shared.handle.read_barrier(Consistency::Linearizable, 0).await?;
    }
    Ok(())
}

pub(crate) fn has_several(shared: &Shared) -> bool {
    shared.has_version(WITH_DATABASES)
}
