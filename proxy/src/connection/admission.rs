//! The checks that reject a command before it runs, in Redis's order.

use adapter::command::{self, Flags, Group, Handler, once, text};
use adapter::error::Outcome;
use adapter::{Spec, Stop};
use raft::Room;
use raft::version::PREVIOUS;

use super::caller::Caller;
use super::classify::READ;
use super::commands::pubsub::is_barred;
use crate::cluster::version;
use crate::eviction::data_limit;
use crate::local_commands::in_log::innermost;
use crate::local_commands::{self, NO_DEBUGGER};
use crate::resp::lookup::{Found, find};
use crate::session::Session;

/// Checked here so that the error is the same for every storage.
const RESERVED_KEY: Stop = Stop::text("ERR keys that begin with '__raft_proxy__:' are reserved");

const DISK_FULL: Stop = Stop::text("OOM command not allowed when the disk is full; delete keys or add space");
const RESERVE_USED: Stop =
    Stop::text("OOM command not allowed when the disk is full and its reserve is used up; add space");
const NO_AUTH: Stop = Stop::text("NOAUTH Authentication required.");

/// Looks the command up and checks it. `stale_users` is the error, if this node could not refresh its ACL users.
pub(super) fn check(caller: &Caller, args: &[&[u8]], stale_users: Option<&Stop>) -> Outcome<Found> {
    let found = find(args)?;
    check_caller(caller, &found, args)?;
    if caller.shared.shard_checks.is_on() {
        let (spec, args) = innermost(found.spec, args).unwrap_or((found.spec, args));
        let error = command::shard::slot_of(spec, args).err();
        caller.shared.shard_checks.note(spec.name, Some(caller.client.address), error.as_ref());
    }
    // The proxy's own commands still run, so that a node without a majority can be administered.
    if let Some(stop) = stale_users
        && (found.spec.name == READ || !matches!(found.spec.handler, Handler::Front))
        && caller.needs_current_users(&found, args)
    {
        return Err(stop.clone());
    }
    if !found.spec.flags.has(Flags::WRITE) {
        return Ok(found);
    }
    if matches!(found.spec.handler, Handler::Nested(_)) {
        command::nested_call(found.spec, args)?;
    }
    if names_reserved_key(found.spec, args) { Err(RESERVED_KEY) } else { Ok(found) }
}

/// Rejects a call that needs a newer cluster version.
pub(super) async fn check_version(caller: &Caller, spec: &'static Spec, args: &[&[u8]]) -> Outcome<()> {
    let (spec, args) = innermost(spec, args).unwrap_or((spec, args));
    let needed = command::version_of(spec, args).max(PREVIOUS);
    // `raft` serves nothing below the previous version. A script is logged with the version, so that must be known.
    // Commands for the cluster never enter the log, and must work on a parked node, which cannot confirm the version.
    let depends_on_version =
        needed > PREVIOUS && spec.group != Group::Cluster || spec.group == Group::Scripting;
    if depends_on_version && !caller.shared.has_version(needed) {
        Box::pin(version::require(&caller.shared.handle, needed)).await?;
    }
    Ok(())
}

/// Whether a call must wait for eviction to catch up. A transaction waits at `EXEC`, and any script may add data.
pub(super) fn must_wait_for_room(caller: &Caller, args: &[&[u8]]) -> bool {
    let needs_room = |found: Found| {
        let is_nested = matches!(found.spec.handler, Handler::Nested(_));
        let adds = || adds_to_data(&caller.session, &found, args);
        match caller.session.transaction {
            Some(_) => (is_nested || found.spec.name == "exec") && adds(),
            None => is_nested || adds(),
        }
    };
    caller.shared.eviction.holds_writes() && find(args).is_ok_and(needs_room)
}

/// Rejects a command that this client may not call now.
fn check_caller(caller: &Caller, found: &Found, args: &[&[u8]]) -> Outcome<()> {
    let (session, spec) = (&caller.session, found.spec);
    if session.is_sentinel && !local_commands::sentinel::offers(found) {
        return Err(text::unknown_command(args));
    }
    if session.debugs && spec.group == Group::Scripting && !matches!(spec.handler, Handler::Front) {
        return Err(NO_DEBUGGER);
    }
    if !spec.flags.has(Flags::NO_AUTH) && caller.must_authenticate() {
        return Err(NO_AUTH);
    }
    if caller.is_guest() {
        local_commands::sentinel::offers_to_guests(found).then_some(()).ok_or(NO_AUTH)?;
    } else if let Some(stop) = caller.not_allowed(found, args) {
        return Err(stop);
    }
    check_room(caller, found, args)?;
    if is_barred(session, found) {
        let name = spec.name_under(found.parent);
        return Err(Stop::say(format!(
            "ERR Can't execute '{name}': only (P|S)SUBSCRIBE / (P|S)UNSUBSCRIBE / PING / QUIT / RESET are allowed \
             in this context"
        )));
    }
    Ok(())
}

/// Rejects a call for which the data limit or the disks leave no room.
fn check_room(caller: &Caller, found: &Found, args: &[&[u8]]) -> Outcome<()> {
    let adds = adds_to_data(&caller.session, found, args);
    if adds && caller.shared.eviction.is_full() {
        return Err(text::OUT_OF_MEMORY);
    }
    match caller.shared.handle.room() {
        Room::ForDeletions if adds => Err(DISK_FULL),
        Room::Exhausted if adds || found.spec.flags.has(Flags::WRITE) => Err(RESERVE_USED),
        _ => Ok(()),
    }
}

/// Whether a call may add to the data.
fn adds_to_data(session: &Session, Found { spec, .. }: &Found, args: &[&[u8]]) -> bool {
    match &session.transaction {
        Some(transaction) if spec.name == "exec" || once::runs_exec(args) => transaction.adds_to_data,
        _ => data_limit::adds(spec, args),
    }
}

/// Whether a command would write a key that the storages reserve.
fn names_reserved_key(spec: &Spec, args: &[&[u8]]) -> bool {
    let is_reserved = |arg: &&[u8]| arg.starts_with(adapter::RESERVED);
    // Finding the keys costs more than scanning the arguments.
    args.iter().any(is_reserved) && spec.key_indices(args).into_iter().any(|index| is_reserved(&args[index]))
}
