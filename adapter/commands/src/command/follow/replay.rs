//! Runs the commands of a source.

use adapter_api::Reply;
use adapter_api::error::{Outcome, Stop};
use adapter_api::keyspace::{Following, KeyspaceMut, MAX_DATABASES, Replay, SHARED_STATE};
use adapter_api::reserved::RESERVED;
use adapter_api::version::{WITH_METERED_SOURCES, WITH_REPLICAOF};

use super::op::Head;
use super::state::Source;
use super::{MALFORMED, decode, old_copy};
use crate::command::meter::Budget;
use crate::command::random::SeededRng;
use crate::command::{self, Call, Flags, Handler, ReadBudget, Spec, arg};

/// The maximum characters of a command name or error that a failure reason quotes.
const QUOTED: usize = 200;

/// Why not all steps were run.
pub(super) enum Halt {
    /// A command has failed, for this reason.
    Failed(String),
    /// One of several sources has flushed its keys.
    ShardFlushed,
    /// The steps so far have used as much as one entry may.
    EntryFull,
}

/// Resolves a command from a source, or returns the reason why it cannot be replayed.
pub fn check(args: &[&[u8]]) -> Result<&'static Spec, String> {
    let name = args.first().copied().unwrap_or_default();
    if command::lookup(name).is_none_or(|spec| spec.flags.has(Flags::INTERNAL)) {
        return Err(unknown(name));
    }
    let spec = command::resolve(args).map_err(|stop| failure(args, &Reply::from(stop)))?;
    if matches!(spec.handler, Handler::Front | Handler::Nested(_)) {
        return Err(format!("command '{}' is not supported in a replication stream", quoted(name)));
    }
    let is_reserved = |at: usize| args.get(at).is_some_and(|key| key.starts_with(RESERVED));
    if args.iter().any(|arg| arg.starts_with(RESERVED)) && spec.key_indices(args).into_iter().any(is_reserved)
    {
        return Err(format!("keys that begin with '{}' are reserved", RESERVED.escape_ascii()));
    }
    Ok(spec)
}

fn unknown(name: &[u8]) -> String {
    format!("unknown command '{}'", quoted(name))
}

/// Runs the steps after the source's position, and advances it after each whole command or transaction.
pub(super) fn run(
    keyspace: &mut dyn KeyspaceMut,
    source: &mut Source,
    is_shard: bool,
    call: &Call<'_>,
    room: &mut ReadBudget,
) -> Outcome<Option<Halt>> {
    let mut steps = parse(call.from(2), call.seed)?;
    let is_metered = keyspace.cluster_version() >= WITH_METERED_SOURCES;
    let is_applied =
        |step: &Step<'_, '_>| is_metered && step.head.end.is_some_and(|end| end <= source.position);
    steps.drain(..steps.iter().rposition(is_applied).map_or(0, |last| last + 1));
    if keyspace.following()? == Following::Loading {
        match old_copy::make_room(keyspace, steps.iter().map(|step| (step.head.database, step.args))) {
            Err(Stop::Error(reason)) => return Ok(Some(Halt::Failed(reason.into_owned()))),
            outcome => outcome?,
        }
    }
    replaying(keyspace, |keyspace| {
        let (mut is_pending, mut halt) = (false, None);
        for unit in steps.split_inclusive(|step| step.head.end.is_some()) {
            if is_metered && room.metered.as_ref().is_some_and(Budget::fills_entry) {
                halt = Some(Halt::EntryFull);
                break;
            }
            match run_unit(keyspace, unit, is_shard, is_metered.then_some(&mut *room)) {
                // The later steps still run, to find out which values they are missing.
                Err(Stop::Pending) => is_pending = true,
                Err(stop) => return Err(stop),
                Ok(Some(halt)) if !is_pending => return Ok(Some(halt)),
                Ok(_) => {}
            }
            if let Some(Head { end: Some(end), database, .. }) = unit.last().map(|step| step.head) {
                (source.position, source.database) = (end, database);
            }
        }
        if is_pending { Err(Stop::Pending) } else { Ok(halt) }
    })
}

/// Runs a command or a transaction, within the limits of `room` if there is one. After a halt, it has changed nothing.
fn run_unit(
    keyspace: &mut dyn KeyspaceMut,
    unit: &[Step<'_, '_>],
    is_shard: bool,
    mut room: Option<&mut ReadBudget>,
) -> Outcome<Option<Halt>> {
    let is_transaction = unit.iter().filter(|step| !step.args.is_empty()).count() > 1;
    let earlier = room.as_mut().and_then(|room| Some(room.metered.as_mut()?.begin_part(is_transaction)));
    if unit.len() > 1 {
        keyspace.mark();
    }
    let mut outcome = Ok(None);
    for step in unit {
        match run_step(keyspace, step, is_shard, room.as_deref_mut().unwrap_or(&mut ReadBudget::default())) {
            Ok(None) => {}
            Err(Stop::Pending) => outcome = Err(Stop::Pending),
            Err(stop) => return Err(stop),
            Ok(halt) if outcome.is_ok() => {
                outcome = Ok(halt);
                break;
            }
            Ok(_) => {}
        }
    }
    match outcome {
        _ if unit.len() == 1 => {}
        Ok(Some(_)) => keyspace.undo(),
        _ => keyspace.keep(),
    }
    if let Some((budget, earlier)) = room.and_then(|room| room.metered.as_mut()).zip(earlier) {
        budget.end_part(earlier);
    }
    outcome
}

/// Removes all keys and libraries.
pub(super) fn flush(keyspace: &mut dyn KeyspaceMut) -> Outcome<()> {
    ["FUNCTION FLUSH", "FLUSHALL"].into_iter().try_for_each(|line| run_own(keyspace, 0, line))
}

/// Runs a command, given as words with spaces between them, that clients are refused now.
pub(super) fn run_own(keyspace: &mut dyn KeyspaceMut, database: u8, line: &str) -> Outcome<()> {
    let args: Vec<_> = line.split(' ').map(str::as_bytes).collect();
    replaying(keyspace, |keyspace| {
        keyspace.set_replay(Some(Replay::Now));
        command::run_in_entry(keyspace, Some(database), &args, 0, &mut ReadBudget::default()).map(drop)
    })
}

/// Ends the replay after `work`, whatever its outcome.
pub(super) fn replaying<T>(
    keyspace: &mut dyn KeyspaceMut,
    work: impl FnOnce(&mut dyn KeyspaceMut) -> T,
) -> T {
    let outcome = work(keyspace);
    keyspace.set_replay(None);
    keyspace.select(SHARED_STATE);
    outcome
}

/// A command of a source, which may be empty.
struct Step<'a, 'b> {
    head: Head,
    args: &'a [&'b [u8]],
    seed: u64,
}

/// Splits the arguments into steps, validating all before any runs.
fn parse<'a, 'b>(mut rest: &'a [&'b [u8]], seed: u64) -> Outcome<Vec<Step<'a, 'b>>> {
    let mut steps = Vec::new();
    while let [head, tail @ ..] = rest {
        let head: Head = decode(head)?;
        let (args, tail) = tail.split_at_checked(head.args).ok_or(MALFORMED)?;
        if head.database >= MAX_DATABASES && !args.is_empty() || tail.is_empty() && head.end.is_none() {
            return Err(MALFORMED);
        }
        steps.push(Step { head, args, seed: SeededRng::call_seed(seed, steps.len() as u32) });
        rest = tail;
    }
    Ok(steps)
}

fn run_step(
    keyspace: &mut dyn KeyspaceMut,
    &Step { head, args, seed }: &Step<'_, '_>,
    is_shard: bool,
    room: &mut ReadBudget,
) -> Outcome<Option<Halt>> {
    if args.is_empty() {
        return Ok(None);
    }
    // A node of an earlier release stops with the same reason.
    if command::lookup(args[0])
        .is_some_and(|spec| spec.version > keyspace.cluster_version().max(WITH_REPLICAOF))
    {
        return Ok(Some(Halt::Failed(unknown(args[0]))));
    }
    let spec = match check(args) {
        // Redis sends PFCOUNT, which only updates a cache.
        Ok(spec) if !spec.handler.may_write() => return Ok(None),
        Ok(spec) if is_shard && ["flushall", "flushdb"].contains(&spec.name) => {
            return Ok(Some(Halt::ShardFlushed));
        }
        Ok(spec) => spec,
        Err(reason) => return Ok(Some(Halt::Failed(reason))),
    };
    keyspace.set_replay(Some(if has_absolute_deadline(spec, args) { Replay::Epoch } else { Replay::Now }));
    let reply = match command::run_in_entry(keyspace, Some(head.database), args, seed, room) {
        Err(Stop::Error(text)) => Reply::Error(text),
        outcome => outcome?,
    };
    Ok(reply.is_error().then(|| Halt::Failed(failure(args, &reply))))
}

/// Whether a call sets deadlines as Unix times, which is how Redis 7 and later replicate all of them.
fn has_absolute_deadline(spec: &Spec, args: &[&[u8]]) -> bool {
    let has = |word: &str| args.iter().skip(2).any(|it| arg::is(it, word));
    match spec.name {
        // The payload may hold deadlines of fields.
        "restore" | "restore-asking" => args.get(2).is_some_and(|ttl| *ttl == b"0") || has("absttl"),
        name => name.ends_with("expireat") || (has("pxat") || has("exat")) && spec.syntax.contains("PXAT"),
    }
}

fn failure(args: &[&[u8]], reply: &Reply) -> String {
    let error = if let Reply::Error(text) = reply { &**text } else { "" };
    format!("command '{}' failed: {}", quoted(args[0]), quoted(error.as_bytes()))
}

/// Truncates `text` and replaces control characters, so that it fits on one line.
fn quoted(text: &[u8]) -> String {
    let text = String::from_utf8_lossy(text);
    text.chars().take(QUOTED).map(|it| if it.is_control() { ' ' } else { it }).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_quoted_command_name_is_truncated_above_the_limit() {
        for len in QUOTED - 1..=QUOTED + 1 {
            let reason = format!("unknown command '{}'", "é".repeat(len.min(QUOTED)));
            assert_eq!(check(&["é".repeat(len).as_bytes()]).err(), Some(reason));
        }
    }
}
