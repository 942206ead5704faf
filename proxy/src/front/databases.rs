//! SELECT, and which databases there are for clients.

use adapter::command::generic::number_of_database;
use adapter::command::{self, Flags, Group};
use adapter::error::Outcome;
use adapter::{Reply, Spec, Stop};
use raft::version::WITH_DATABASES;
use raft::{Consistency, ReadError};

use super::context::Context;
use crate::shared::Shared;

/// While a program may be put back in place that knows one database only.
pub(super) const NOT_YET: Stop = Stop::text(
    "ERR there is only database 0 until the cluster version is 3 or later: upgrade all nodes, then call \
     RAFT.CLUSTER VERSION FINALIZE",
);

/// Commands of other groups that are others since there are databases and scripts.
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

/// Whether what a call does rests on the cluster version.
pub(crate) fn rests_on_version(spec: &Spec, args: &[&[u8]]) -> bool {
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

/// Refuses a call that not every node may know.
pub(crate) fn check_version(shared: &Shared, spec: &Spec, args: &[&[u8]]) -> Outcome<()> {
    require_version(shared, command::recent::required_version(spec, args))
}

/// Refuses what needs a later cluster version.
pub(super) fn require_version(shared: &Shared, version: u16) -> Outcome<()> {
    if shared.has_version(version) {
        return Ok(());
    }
    Err(Stop::say(format!(
        "ERR this command is not available until the cluster version is {version} or later: upgrade all nodes, \
         then call RAFT.CLUSTER VERSION FINALIZE"
    )))
}

/// Waits until this node knows whether the cluster has come to a version. It has that from the log: when it was started,
/// or let in, a moment ago, it may not have come so far, and would refuse what others have done for the same client. A
/// cluster that was founded a moment ago has no version yet that another program could need: it gets the newest first.
pub(crate) async fn learn_version(shared: &Shared, version: u16) -> Result<(), ReadError> {
    // The first waits for the node to be a member, the second for the log.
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
