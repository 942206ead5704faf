//! Exactly-once execution: client sessions deduplicate retries, through any node.
//!
//! | command | what it does |
//! |---|---|
//! | `RAFT.SESSION OPEN [ttl]` | opens a session and returns its ID |
//! | `RAFT.SESSION CLOSE id` | closes the session |
//! | `RAFT.ONCE id sequence command …` | runs a command, unless the session has already applied this sequence number |
//!
//! After an unknown outcome, the client retries with the same sequence number and gets the stored reply. A session
//! stores only its last reply, because a higher number acknowledges all earlier ones. Sessions are keys in a hidden
//! database, written atomically with the command's effects. They are replicated, included in snapshots and expired like
//! other keys.

use adapter_api::Reply;
use adapter_api::error::{Outcome, Stop, StorageError};
use adapter_api::keyspace::{Keyspace, KeyspaceMut, SESSIONS};
use adapter_api::usage::REPLY_EXCEEDED;
use serde::{Deserialize, Serialize};

use super::arg::{is, parse_i64};
use super::wrappers;
use super::{
    Call, Flags, Group, Handler, InnerCall, Keys, OUTSIDE_LOG, ReadBudget, Spec, follow, in_database_mut,
    legacy, resolve, shard, text,
};
use crate::command::random::SeededRng;

/// The name of the exactly-once wrapper command.
pub const ONCE: &str = "raft.once";
/// The argument index of the wrapped command.
const INNER: usize = 3;

pub(super) const INVALID_TTL: &str = "ERR the session TTL must be between 1 and 2592000 seconds";
pub(super) const TOO_MANY_SESSIONS: &str =
    "ERR the limit of 10000 sessions is reached; close one with RAFT.SESSION CLOSE";
pub(super) const INVALID_SEQUENCE: &str = "ERR the sequence number must be a positive integer";

/// The default idle TTL of a session, in seconds.
const TTL: u64 = 60 * 60;
/// The maximum TTL of a session, in seconds: 30 days.
const MAX_TTL: u64 = 30 * 24 * 60 * 60;
/// The maximum number of sessions. With [`MAX_REPLY_BYTES`], it bounds the size of all stored replies.
const MAX_SESSIONS: u64 = 10_000;
/// Larger replies are not kept.
const MAX_REPLY_BYTES: usize = 64 * 1024;

pub(super) const NO_SESSION: Stop =
    Stop::text("NOSESSION there is no such session: it has expired, was closed, or was never opened");
const STALE_SEQUENCE: Stop =
    Stop::text("ERR sequence number is behind the last one of its session, whose reply alone is kept");
const NOT_DATA: Stop = Stop::text("ERR RAFT.ONCE runs only data commands, scripts and EXEC");

/// The commands of this group.
pub(super) static COMMANDS: &[Spec] = &[
    Spec::container("raft.session", Group::Sessions, SUB_SESSION)
        .doc("7.2.0", "A container for session commands."),
    Spec::nested(ONCE, -4, Group::Sessions, run_once)
        .keys(Keys::Found(wrappers::keys))
        .with(
            Flags::NOSCRIPT.or(Flags::DENYOOM).or(Flags::MOVABLE_KEYS),
            "7.2.0",
            "That of the command",
            "Runs a command exactly once, even if it is retried.",
        )
        .syntax("session sequence:integer command [arg...]"),
];

static SUB_SESSION: &[Spec] = &[
    Spec::write("close", 3, Group::Sessions, close)
        .keys(Keys::None)
        .with(Flags::NOSCRIPT.or(Flags::FAST), "7.2.0", "O(1)", "Closes a session.")
        .syntax("id"),
    Spec::help(Group::Cluster, "7.2.0"),
    Spec::write("open", -2, Group::Sessions, open)
        .keys(Keys::None)
        .with(Flags::NOSCRIPT.or(Flags::FAST), "7.2.0", "O(1)", "Opens a session.")
        .syntax("[ttl]"),
];

/// The stored state of a session.
#[derive(Debug, PartialEq, Serialize, Deserialize)]
struct Session {
    /// The idle time after which the session expires.
    ttl_ms: u64,
    /// The sequence number of the last write; 0 before the first.
    sequence: u64,
    /// The reply to the last write.
    reply: StoredReply,
}

#[derive(Debug, PartialEq, Serialize, Deserialize)]
enum StoredReply {
    Whole(Reply),
    /// The size in bytes of a reply that was too large to store.
    TooLarge(u64),
}

impl StoredReply {
    fn of(reply: &Reply) -> Self {
        let size = reply.size();
        if size <= MAX_REPLY_BYTES { Self::Whole(reply.clone()) } else { Self::TooLarge(size as u64) }
    }

    fn again(self) -> Outcome<Reply> {
        match self {
            Self::Whole(reply) => Ok(reply),
            Self::TooLarge(bytes) => Err(Stop::say(format!(
                "ERR the command was done, once; its reply of {bytes} bytes was too large to be kept"
            ))),
        }
    }
}

impl Session {
    /// Reads a session from the selected database.
    fn read(keyspace: &dyn Keyspace, id: &[u8]) -> Outcome<Self> {
        let bytes = keyspace.string(id)?.ok_or(NO_SESSION)?;
        let damaged = |error| Stop::Storage(StorageError::Corrupt(format!("a session: {error}")));
        postcard::from_bytes(&bytes).map_err(damaged)
    }

    /// Writes the session to the selected database and renews its TTL.
    fn write(&self, keyspace: &mut dyn KeyspaceMut, id: &[u8]) -> Outcome<()> {
        let bytes = postcard::to_vec(self).map_err(StorageError::engine("write a session"));
        let deadline = keyspace.now_ms().saturating_add(self.ttl_ms);
        keyspace.string_put(id, &bytes.map_err(Stop::Storage)?, Some(deadline))
    }
}

/// `RAFT.SESSION OPEN [ttl]`
fn open(keyspace: &mut dyn KeyspaceMut, call: &Call<'_>) -> Outcome<Reply> {
    let version = keyspace.cluster_version();
    let ttl = match call.from(2) {
        [] => TTL,
        [ttl] => number(ttl)
            .filter(|ttl| (1..=MAX_TTL).contains(ttl))
            .ok_or_else(|| legacy::worded(INVALID_TTL, version))?,
        _ => return Err(text::SYNTAX),
    };
    in_database_mut(keyspace, SESSIONS, |keyspace| {
        if keyspace.key_count()? >= MAX_SESSIONS {
            return Err(legacy::worded(TOO_MANY_SESSIONS, version));
        }
        // 64 random bits make collisions and guessing impractical.
        let id = format!("{:016x}", SeededRng::call_seed(call.seed, 0));
        let session = Session { ttl_ms: ttl * 1000, sequence: 0, reply: StoredReply::Whole(Reply::Null) };
        session.write(keyspace, id.as_bytes())?;
        Ok(Reply::Bulk(id.into()))
    })
}

/// `RAFT.SESSION CLOSE id`
fn close(keyspace: &mut dyn KeyspaceMut, call: &Call<'_>) -> Outcome<Reply> {
    let was_there = in_database_mut(keyspace, SESSIONS, |keyspace| keyspace.remove(call.arg(2)))?;
    Ok(Reply::Integer(was_there.into()))
}

/// Validates a `RAFT.ONCE` and returns the wrapped command. `EXEC` is allowed: the proxy replaces it with the queued
/// transaction.
pub(super) fn call_of_once<'a, 'b>(args: &'a [&'b [u8]]) -> Outcome<InnerCall<'a, 'b>> {
    sequence(args.get(2).ok_or_else(|| super::text::wrong_arity(ONCE))?, OUTSIDE_LOG)?;
    let inner = &args[INNER..];
    let spec = resolve(inner)?;
    let is_data = match spec.handler {
        Handler::Read(_) | Handler::Write(_) | Handler::Nested(_) => spec.group != Group::Sessions,
        Handler::Front => spec.name == "exec",
    };
    let is_allowed = is_data && !spec.flags.has(Flags::INTERNAL) && !spec.flags.has(Flags::VIEW_ONLY);
    if is_allowed { Ok((spec, inner)) } else { Err(NOT_DATA) }
}

/// Whether the command is `RAFT.ONCE id sequence EXEC`.
pub fn runs_exec(args: &[&[u8]]) -> bool {
    matches!(args, [once, _, _, exec] if is(once, ONCE) && is(exec, "exec"))
}

fn number(text: &[u8]) -> Option<u64> {
    parse_i64(text).and_then(|number| u64::try_from(number).ok())
}

fn sequence(text: &[u8], version: u16) -> Outcome<u64> {
    number(text).filter(|sequence| *sequence > 0).ok_or_else(|| legacy::worded(INVALID_SEQUENCE, version))
}

/// Whether a command had no effect, and failed with a code that the proxy also returns without consulting the session.
/// A client cannot tell the two apart, so it must be able to retry both with the same sequence number.
///
/// An error that a script returns is `Ok`, because the script may have written before.
fn is_rejection(outcome: &Outcome<Reply>) -> bool {
    matches!(outcome, Err(Stop::Error(text)) if text.starts_with("OOM ") || text.starts_with("LOADING ") || text == REPLY_EXCEEDED)
        || outcome.as_ref().is_err_and(shard::is_refusal)
}

fn run_once(keyspace: &mut dyn KeyspaceMut, call: &Call<'_>, room: &mut ReadBudget) -> Outcome<Reply> {
    let (id, sequence, inner) =
        (call.arg(1), sequence(call.arg(2), keyspace.cluster_version())?, call.from(INNER));
    let mut session = in_database_mut(keyspace, SESSIONS, |keyspace| Session::read(keyspace, id))?;
    if sequence < session.sequence {
        return Err(STALE_SEQUENCE);
    }
    if sequence == session.sequence {
        in_database_mut(keyspace, SESSIONS, |keyspace| session.write(keyspace, id))?;
        return room.take(session.reply.again()?);
    }
    let reads = matches!(resolve(inner)?.handler, Handler::Read(_));
    let outcome = follow::run_in_session(keyspace, id, inner, call.seed, room);
    let is_rejected = is_rejection(&outcome) && !legacy::stores_rejections(keyspace.cluster_version());
    let reply = match outcome {
        Ok(reply) => reply,
        Err(Stop::Error(text)) => Reply::Error(text),
        Err(stop) => return Err(stop),
    };
    // Reads and rejected commands are safe to repeat. Other errors are stored: the client may have seen one while a
    // duplicate attempt is still in flight.
    if !reads && !is_rejected {
        (session.sequence, session.reply) = (sequence, StoredReply::of(&reply));
    }
    in_database_mut(keyspace, SESSIONS, |keyspace| session.write(keyspace, id))?;
    Ok(reply)
}

#[cfg(test)]
mod tests {
    use adapter_api::version::WITH_RETRYABLE_REJECTIONS;
    use adapter_memory::MemoryKeyspace;

    use super::*;
    use crate::command::run_in_entry;
    use crate::command::scripting::{SCRIPT, ScriptContext};
    use crate::transcript::{apply as run, words};

    fn opened(ttl: &str) -> (MemoryKeyspace, String) {
        let mut keyspace = MemoryKeyspace::new(1000);
        keyspace.set_revision(7);
        let Reply::Bulk(id) = run(&mut keyspace, &format!("RAFT.SESSION OPEN {ttl}")).unwrap() else {
            panic!("no id")
        };
        (keyspace, String::from_utf8(id.to_vec()).unwrap())
    }

    fn error(outcome: Outcome<Reply>) -> String {
        match outcome {
            Err(Stop::Error(text)) => text.into_owned(),
            other => panic!("no error: {other:?}"),
        }
    }

    #[test]
    fn a_retried_command_is_applied_once() {
        let (mut keyspace, id) = opened("60");
        let mut once = |line: &str| run(&mut keyspace, &format!("RAFT.ONCE {id} {line}"));
        for _ in 0..3 {
            assert_eq!(once("1 INCR n").unwrap(), Reply::Integer(1));
        }
        assert_eq!(once("2 INCR n").unwrap(), Reply::Integer(2));
        assert!(error(once("1 INCR n")).starts_with("ERR sequence "));
        // Sequence numbers may have gaps.
        assert_eq!(once("9 LPUSH l a b").unwrap(), Reply::Integer(2));
        for _ in 0..2 {
            assert_eq!(once("10 LPOP l").unwrap(), Reply::bulk(b"b"));
        }
        assert_eq!(run(&mut keyspace, "LLEN l").unwrap(), Reply::Integer(1));
    }

    #[test]
    fn errors_are_stored_and_reads_are_executed_again() {
        let (mut keyspace, id) = opened("60");
        let wrong = Reply::from(text::WRONG_TYPE);
        run(&mut keyspace, "SET k v").unwrap();
        assert_eq!(run(&mut keyspace, &format!("RAFT.ONCE {id} 1 LPUSH k a")).unwrap(), wrong);
        run(&mut keyspace, "DEL k").unwrap();
        assert_eq!(run(&mut keyspace, &format!("RAFT.ONCE {id} 1 LPUSH k a")).unwrap(), wrong);
        for value in ["a", "b"] {
            run(&mut keyspace, &format!("SET k {value}")).unwrap();
            let read = run(&mut keyspace, &format!("RAFT.ONCE {id} 2 GET k")).unwrap();
            assert_eq!(read, Reply::bulk(value.as_bytes()));
        }
    }

    /// Calls a script three times with one sequence number; the data is full at the first and the last attempt.
    fn attempts(version: u16, source: &str) -> ([Reply; 3], MemoryKeyspace) {
        let (mut keyspace, id) = opened("60");
        keyspace.set_cluster_version(version);
        run(&mut keyspace, "RPUSH l a b c").unwrap();
        let replies = [true, false, true].map(|is_full| {
            let context = ScriptContext { version, is_full, ..ScriptContext::default() };
            let context = String::from_utf8(context.encode()).unwrap();
            let args = [ONCE, &id, "1", SCRIPT, &context, "EVAL", source, "0"].map(str::as_bytes);
            run_in_entry(&mut keyspace, Some(0), &args, 1, &mut ReadBudget::default()).unwrap()
        });
        (replies, keyspace)
    }

    #[test]
    fn a_script_that_finds_no_room_uses_its_number_only_in_older_versions() {
        for source in [
            "return redis.call('INCR', 'n')",
            "redis.call('GET', 'n') return redis.pcall('INCR', 'n')",
            "#!lua\nreturn redis.call('INCR', 'n')",
        ] {
            let ([rejection, retries @ ..], _) = attempts(WITH_RETRYABLE_REJECTIONS, source);
            assert!(matches!(&rejection, Reply::Error(text) if text.starts_with("OOM ")), "{rejection:?}");
            assert_eq!(retries, [1, 1].map(Reply::Integer), "{source}");
            assert_eq!(attempts(WITH_RETRYABLE_REJECTIONS - 1, source).0.to_vec(), vec![rejection; 3]);
        }
    }

    #[test]
    fn a_script_that_writes_and_then_imitates_a_rejection_runs_once() {
        for ending in ["return {err='OOM x'}", "error({err='OOM x'})", "return {err='LOADING x'}"] {
            let source = format!("redis.call('LPOP', 'l') {ending}");
            let (replies, mut keyspace) = attempts(WITH_RETRYABLE_REJECTIONS, &source);
            assert!(replies.iter().all(|reply| reply.is_error() && *reply == replies[0]), "{replies:?}");
            assert_eq!(run(&mut keyspace, "LLEN l").unwrap(), Reply::Integer(2), "{ending}");
        }
    }

    #[test]
    fn an_oversized_reply_is_returned_once_and_a_retry_reports_it_as_applied() {
        let (mut keyspace, id) = opened("60");
        run(&mut keyspace, "SETRANGE k 70000 x").unwrap();
        let line = format!("RAFT.ONCE {id} 1 GETDEL k");
        assert!(matches!(run(&mut keyspace, &line).unwrap(), Reply::Bulk(value) if value.len() == 70001));
        assert!(error(run(&mut keyspace, &line)).starts_with("ERR the command was done, once"));
    }

    #[test]
    fn sessions_expire_in_log_time_and_each_use_renews_them() {
        let (mut keyspace, id) = opened("10");
        let line = format!("RAFT.ONCE {id} 1 INCR n");
        for now in [5_000, 14_000, 23_000] {
            keyspace.set_now(now);
            assert_eq!(run(&mut keyspace, &line).unwrap(), Reply::Integer(1), "at {now}");
        }
        keyspace.set_now(33_000);
        assert!(error(run(&mut keyspace, &line)).starts_with("NOSESSION "));
        let (mut keyspace, id) = opened("10");
        run(&mut keyspace, "FLUSHALL").unwrap();
        assert_eq!(run(&mut keyspace, &format!("RAFT.SESSION CLOSE {id}")).unwrap(), Reply::Integer(1));
        assert_eq!(run(&mut keyspace, &format!("RAFT.SESSION CLOSE {id}")).unwrap(), Reply::Integer(0));
    }

    #[test]
    fn invalid_sequence_numbers_and_non_data_commands_are_rejected_before_proposal() {
        let refused = |line: &str| error(call_of_once(&words(line)).map(|_| Reply::Null));
        for sequence in ["0", "-1", "x", "1.5", "99999999999999999999"] {
            assert!(refused(&format!("RAFT.ONCE s {sequence} INCR n")).contains("a positive integer"));
        }
        for command in
            ["PING", "MULTI", "RAFT.ONCE s 2 INCR n", "RAFT.SESSION OPEN", "raft.exec 0", "RAFT.REVISION k"]
        {
            let text = refused(&format!("RAFT.ONCE s 1 {command}"));
            assert!(text.starts_with("ERR RAFT.ONCE runs"), "{command}: {text}");
        }
        assert!(refused("RAFT.ONCE s 1 INCR").contains("wrong number of arguments"));
        for ttl in ["0", "x", "2592001"] {
            assert!(run(&mut MemoryKeyspace::new(1), &format!("RAFT.SESSION OPEN {ttl}")).is_err(), "{ttl}");
        }
        let keys = |line: &str| wrappers::keys(&words(line));
        assert_eq!(keys("RAFT.ONCE s 1 MSET x 1 y 2"), [4, 6]);
    }

    #[test]
    fn a_reply_is_stored_up_to_exactly_the_size_limit() {
        for size in MAX_REPLY_BYTES - 1..=MAX_REPLY_BYTES + 1 {
            let (mut keyspace, id) = opened("60");
            keyspace.string_put(b"k", &vec![b'v'; size - Reply::bulk(b"").size()], None).unwrap();
            let line = format!("RAFT.ONCE {id} 1 GETDEL k");
            let first = run(&mut keyspace, &line).unwrap();
            assert_eq!(first.size(), size);
            assert!(run(&mut keyspace, &line).ok() == (size <= MAX_REPLY_BYTES).then_some(first), "{size}");
        }
    }
}
