//! Key revisions and conditional commands. A key's revision is the index of the log entry that last changed it, like
//! etcd's `mod_revision`.
//!
//! | command | what it does |
//! |---|---|
//! | `RAFT.REVISION key …` | returns the revisions; 0 for a missing key |
//! | `RAFT.IF key revision [key revision …] [THEN] command …` | runs a command if all revisions match |
//! | `raft.exec n (database key revision)*n (database argc arg*)*` | internal: an `EXEC` after `WATCH` |
//!
//! Revisions are compared at apply time, so the check holds for any client, through any node and across failovers. All
//! commands of an entry share one revision, so a reader must see the whole entry. `RAFT.REVISION` therefore cannot run
//! *inside* an entry, where later commands could still change the key.

use std::collections::BTreeMap;

use adapter_api::Reply;
use adapter_api::batch::CommandBuffer;
use adapter_api::error::{Outcome, Stop};
use adapter_api::keyspace::{DatabaseKey, Keyspace, KeyspaceMut};
use bytes::Bytes;

use super::wrappers;
use super::{
    Call, Flags, Group, Handler, InnerCall, Keys, ReadBudget, Spec, legacy, missing_keys, resolve,
    run_in_entry, text, transaction,
};
use crate::command::number::format_u64;
use crate::command::random::SeededRng;
use crate::command::scripting::SCRIPT;

/// The revision of keys last written before revisions were enabled. Log entry 1 never holds a command.
const OLDEST: u64 = 1;

/// The internal command for an `EXEC` after `WATCH`.
pub const EXEC: &str = "raft.exec";

/// The name of the conditional command.
pub const IF: &str = "raft.if";
const THEN: &[u8] = b"then";

pub(super) const INVALID_REVISION: &str = "ERR the revision must be a non-negative integer";
pub(super) const NOT_A_DATA_COMMAND: &str = "ERR RAFT.IF runs only data commands";

/// The error for a cluster version that does not support revisions.
pub const NO_REVISIONS: Stop = Stop::text(
    "ERR the cluster keeps no revisions of keys yet: upgrade all nodes, then call RAFT.CLUSTER VERSION FINALIZE",
);
const MALFORMED: Stop = Stop::text("ERR malformed raft.exec");

/// The commands of this group.
pub(super) static COMMANDS: &[Spec] = &[
    Spec::read("raft.revision", -2, Group::Generic, revision)
        .keys(Keys::ALL)
        .with(
            Flags::FAST.or(Flags::VIEW_ONLY),
            "7.2.0",
            "O(N) where N is the number of keys",
            "Returns the revision of each key: the log entry that last changed it.",
        )
        .syntax("key..."),
    Spec::nested(IF, -4, Group::Generic, run_if)
        .keys(Keys::Found(wrappers::keys))
        .with(
            Flags::DENYOOM.or(Flags::MOVABLE_KEYS),
            "7.2.0",
            "That of the command, and O(N) where N is the number of keys that are compared",
            "Runs a command if the keys have the given revisions.",
        )
        .syntax("condition(key revision:integer)... [THEN] command [arg...]"),
    Spec::nested(EXEC, -2, Group::Transactions, run_exec).keys(Keys::None).with(
        Flags::INTERNAL,
        "7.2.0",
        "That of the commands",
        "Runs commands if the keys have the given revisions.",
    ),
];

fn of(keyspace: &dyn Keyspace, key: &[u8]) -> Outcome<u64> {
    if missing_keys::is_registration(keyspace.selected(), key) {
        return missing_keys::token(keyspace, key);
    }
    Ok(keyspace.meta(key)?.map_or(0, |meta| meta.revision.max(OLDEST)))
}

fn revision(keyspace: &dyn Keyspace, call: &Call<'_>) -> Outcome<Reply> {
    let revisions = call.args[1..].iter().map(|key| of(keyspace, key).map(Reply::count));
    Ok(Reply::Array(revisions.collect::<Outcome<_>>()?))
}

/// A key of a database, and the revision that it must have.
type Condition<'a> = (u8, &'a [u8], u64);

fn hold(keyspace: &dyn Keyspace, conditions: &[Condition<'_>]) -> Outcome<bool> {
    let selected = keyspace.selected();
    for (database, key, revision) in conditions {
        keyspace.select(*database);
        let found = of(keyspace, key);
        keyspace.select(selected);
        if found? != *revision {
            return Ok(false);
        }
    }
    Ok(true)
}

fn number(text: &[u8]) -> Option<u64> {
    std::str::from_utf8(text).ok()?.parse().ok()
}

fn number_of_database(text: &[u8]) -> Option<u8> {
    number(text).and_then(|number| u8::try_from(number).ok())
}

/// Returns the leading key-revision pairs of `RAFT.IF`, and the argument index of the wrapped command.
pub(super) fn split_if<'b>(args: &[&'b [u8]], database: u8) -> (Vec<Condition<'b>>, usize) {
    let condition = |pair: &[&'b [u8]]| Some((database, *pair.first()?, number(pair.get(1)?)?));
    let conditions: Vec<_> = args[1..].chunks(2).map_while(condition).collect();
    let at = 1 + 2 * conditions.len();
    // `THEN` disambiguates a command whose first argument is a number, which would otherwise parse as a pair.
    let is_told = args.get(at).is_some_and(|word| word.eq_ignore_ascii_case(THEN));
    (conditions, at + usize::from(is_told))
}

/// Returns the command that a `RAFT.IF` wraps. Fails unless there is a condition and the command is a data command.
pub(super) fn call_of_if<'a, 'b>(args: &'a [&'b [u8]], version: u16) -> Outcome<InnerCall<'a, 'b>> {
    let (conditions, at) = split_if(args, 0);
    if conditions.is_empty() {
        return Err(legacy::worded(INVALID_REVISION, version));
    }
    let inner = args.get(at..).filter(|inner| !inner.is_empty()).ok_or_else(|| text::wrong_arity(IF))?;
    let spec = resolve(inner)?;
    let is_data = matches!(spec.handler, Handler::Read(_) | Handler::Write(_));
    let is_allowed = is_data && !spec.flags.has(Flags::INTERNAL) && !spec.flags.has(Flags::VIEW_ONLY);
    if is_allowed { Ok((spec, inner)) } else { Err(legacy::worded(NOT_A_DATA_COMMAND, version)) }
}

fn run_if(keyspace: &mut dyn KeyspaceMut, call: &Call<'_>, room: &mut ReadBudget) -> Outcome<Reply> {
    let database = keyspace.selected();
    let ((conditions, at), version) = (split_if(call.args, database), keyspace.cluster_version());
    let inner = call.args.get(at..).unwrap_or_default();
    // The proposing node has checked the client's call, and has then added its limits to a read-only script.
    let has_limits =
        inner.first() == Some(&SCRIPT.as_bytes()) && !legacy::rejects_conditional_scripts(version);
    if !has_limits {
        call_of_if(call.args, version)?;
    }
    if !keyspace.keeps_revisions() {
        return Err(NO_REVISIONS);
    }
    if hold(keyspace, &conditions)? {
        // Every cluster version with revisions also supports multiple databases.
        run_in_entry(keyspace, Some(database), inner, call.seed, room)
    } else {
        Ok(Reply::Null)
    }
}

/// Encodes the watched revisions and queued commands as one `raft.exec`. `before` holds the arguments of a wrapper
/// command, if any.
pub fn exec(
    before: &[Bytes],
    watched: &BTreeMap<DatabaseKey, u64>,
    queued: &CommandBuffer,
) -> Outcome<CommandBuffer> {
    let mut whole = before.to_vec();
    whole.extend([Bytes::from_static(EXEC.as_bytes()), format_u64(watched.len() as u64)]);
    for (DatabaseKey { database, key }, revision) in watched {
        whole.extend([format_u64((*database).into()), key.clone(), format_u64(*revision)]);
    }
    for (database, args) in queued.calls().map_err(Stop::Storage)? {
        whole.extend([format_u64(database.into()), format_u64(args.len() as u64)]);
        whole.extend(args);
    }
    let mut one = CommandBuffer::default();
    // Every cluster version with `raft.exec` also supports multiple databases.
    one.push_in(Some(0), &whole.iter().map(|arg| &arg[..]).collect::<Vec<_>>());
    Ok(one)
}

fn run_exec(keyspace: &mut dyn KeyspaceMut, call: &Call<'_>, room: &mut ReadBudget) -> Outcome<Reply> {
    if !keyspace.keeps_revisions() {
        return Err(NO_REVISIONS);
    }
    let (conditions, calls) = conditions_of_exec(call.args).ok_or(MALFORMED)?;
    missing_keys::remove_created(keyspace)?;
    if !hold(keyspace, &conditions)? {
        return Ok(Reply::NullArray);
    }
    // The savepoint is here, so that a `RAFT.ONCE` around this command stores the refusal.
    keyspace.mark();
    let outcome = run_calls(keyspace, calls, call.seed, room);
    if matches!(&outcome, Err(stop) if transaction::is_refused(stop)) {
        keyspace.undo();
    } else {
        keyspace.keep();
    }
    outcome
}

/// Runs the calls of a `raft.exec`, up to one that makes it fail as a whole.
fn run_calls(
    keyspace: &mut dyn KeyspaceMut,
    mut rest: &[&[u8]],
    seed: u64,
    room: &mut ReadBudget,
) -> Outcome<Reply> {
    let (mut replies, mut is_pending) = (Vec::new(), false);
    while let Some((database, inner)) = take_call(&mut rest) {
        let seed = SeededRng::call_seed(seed, replies.len() as u32);
        replies.push(match run_in_entry(keyspace, Some(database), inner, seed, room) {
            Ok(reply) => reply,
            Err(Stop::Storage(error)) => return Err(Stop::Storage(error)),
            // Run the remaining commands too, to discover the values that they need. The whole attempt is rolled back.
            Err(Stop::Pending) => {
                is_pending = true;
                Reply::Null
            }
            Err(stop) => Reply::from(stop),
        });
        if let Some(error) = room.take_refusal() {
            return Err(if is_pending { Stop::Pending } else { error });
        }
    }
    if !rest.is_empty() {
        return Err(MALFORMED);
    }
    if is_pending { Err(Stop::Pending) } else { Ok(Reply::Array(replies)) }
}

/// The calls in a `raft.exec` and their databases, up to the first malformed one.
pub(super) fn calls_of_exec<'a, 'b>(args: &'a [&'b [u8]]) -> impl Iterator<Item = (u8, &'a [&'b [u8]])> {
    let (_, mut rest) = conditions_of_exec(args).unwrap_or_default();
    std::iter::from_fn(move || take_call(&mut rest))
}

/// Removes the first call from `rest`, unless it is malformed.
fn take_call<'a, 'b>(rest: &mut &'a [&'b [u8]]) -> Option<(u8, &'a [&'b [u8]])> {
    let [database, count, tail @ ..] = *rest else { return None };
    let (database, count) = (number_of_database(database)?, number(count).filter(|count| *count > 0)?);
    let (call, tail) = tail.split_at_checked(usize::try_from(count).ok()?)?;
    *rest = tail;
    Some((database, call))
}

fn conditions_of_exec<'a, 'b>(args: &'a [&'b [u8]]) -> Option<(Vec<Condition<'b>>, &'a [&'b [u8]])> {
    let count = usize::try_from(number(args.get(1)?)?).ok()?;
    let (pairs, rest) = args[2..].split_at_checked(count.checked_mul(3)?)?;
    let condition = |pair: &[&'b [u8]]| Some((number_of_database(pair[0])?, pair[1], number(pair[2])?));
    let conditions = pairs.chunks(3).map(condition).collect::<Option<_>>()?;
    Some((conditions, rest))
}

#[cfg(test)]
mod tests {
    use adapter_memory::MemoryKeyspace;

    use super::*;
    use crate::transcript::{apply as run, words};

    fn keyspace() -> MemoryKeyspace {
        let mut keyspace = MemoryKeyspace::new(1000);
        keyspace.set_revision(7);
        run(&mut keyspace, "SET k v").unwrap();
        keyspace.set_revision(8);
        keyspace
    }

    #[test]
    fn a_command_runs_only_if_all_revisions_match() {
        let mut keyspace = keyspace();
        assert_eq!(run(&mut keyspace, "RAFT.IF k 6 SET k w").unwrap(), Reply::Null);
        assert_eq!(run(&mut keyspace, "RAFT.IF k 7 other 1 SET k w").unwrap(), Reply::Null);
        assert_eq!(run(&mut keyspace, "RAFT.IF k 7 other 0 SET k w").unwrap(), Reply::OK);
        assert_eq!(
            run(&mut keyspace, "RAFT.IF k 7 SET k x").unwrap(),
            Reply::Null,
            "it was changed by entry 8"
        );
        assert_eq!(run(&mut keyspace, "RAFT.IF k 8 GET k").unwrap(), Reply::bulk(b"w"));
    }

    #[test]
    fn then_separates_the_command_from_the_conditions() {
        let mut keyspace = keyspace();
        assert_eq!(run(&mut keyspace, "RAFT.IF k 7 THEN INCRBY 7 3").unwrap(), Reply::Integer(3));
        assert_eq!(run(&mut keyspace, "RAFT.IF then 0 k 7 then APPEND 9 5").unwrap(), Reply::Integer(1));
        assert!(run(&mut keyspace, "RAFT.IF k 7 INCRBY 7 3").is_err(), "'3' is no command");
        let keys = |line: &str| wrappers::keys(&words(line));
        assert_eq!(keys("RAFT.IF k 7 l 8 SET x 1"), [1, 3, 6]);
        assert_eq!(keys("RAFT.IF k 7 THEN MSET x 1 y 2"), [1, 5, 7]);
    }

    #[test]
    fn invalid_conditions_and_non_data_commands_are_rejected() {
        for line in [
            "RAFT.IF k x SET k w",
            "RAFT.IF k -1 SET k w",
            "RAFT.IF k 7 k 7",
            "RAFT.IF k 7 THEN",
            "RAFT.IF k 7 PING",
            "RAFT.IF k 7 RAFT.IF k 7 GET k",
            "RAFT.IF k 7 RAFT.REVISION k",
            "RAFT.IF k 7 GET",
        ] {
            assert!(matches!(run(&mut keyspace(), line), Err(Stop::Error(_))), "{line}");
        }
    }

    #[test]
    fn conditional_commands_fail_without_revisions() {
        let mut keyspace = MemoryKeyspace::new(1000);
        assert!(run(&mut keyspace, "RAFT.IF k 0 SET k w").is_err());
        assert!(run(&mut keyspace, "raft.exec 1 0 k 0 0 3 SET k w").is_err());
    }

    #[test]
    fn exec_runs_only_if_the_watched_keys_are_unchanged() {
        let mut keyspace = keyspace();
        assert_eq!(run(&mut keyspace, "raft.exec 1 0 k 6 0 3 SET k w").unwrap(), Reply::NullArray);
        let replies = run(&mut keyspace, "raft.exec 2 0 k 7 1 l 0 0 3 SET k w 0 2 LPOP k 0 2 GET k").unwrap();
        let wrong = Reply::from(text::WRONG_TYPE);
        assert_eq!(replies, Reply::Array(vec![Reply::OK, wrong, Reply::bulk(b"w")]));
        for cut in [
            "raft.exec 1",
            "raft.exec 1 0 k",
            "raft.exec 0 0 2 GET",
            "raft.exec x",
            "raft.exec 0 0 0",
            "raft.exec 0 0",
        ] {
            assert!(run(&mut keyspace, cut).is_err(), "{cut}");
        }
        let moved = run(&mut keyspace, "raft.exec 2 0 k 8 1 k 0 0 3 MOVE k 1 1 2 GET k").unwrap();
        assert_eq!(moved, Reply::Array(vec![Reply::Integer(1), Reply::bulk(b"w")]));
        assert_eq!(run(&mut keyspace, "raft.exec 1 1 k 7 1 2 GET k").unwrap(), Reply::NullArray);
    }
}
