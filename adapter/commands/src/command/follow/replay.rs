//! Runs the commands of a source.

use adapter_api::Reply;
use adapter_api::error::{Outcome, Stop};
use adapter_api::keyspace::{KeyspaceMut, MAX_DATABASES, Replay, SHARED_STATE};
use adapter_api::reserved::RESERVED;
use adapter_api::version::WITH_REPLICAOF;

use super::op::Head;
use super::state::Source;
use super::{MALFORMED, decode};
use crate::command::random::SeededRng;
use crate::command::{self, Flags, Handler, ReadBudget, Spec, arg};

/// The maximum characters of a command name or error that a failure reason quotes.
const QUOTED: usize = 200;

/// Why not all steps were run.
pub(super) enum Halt {
    /// A command has failed, for this reason.
    Failed(String),
    /// One of several sources has flushed its keys.
    ShardFlushed,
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

/// Runs steps, and advances the source after each whole command or transaction.
pub(super) fn run(
    keyspace: &mut dyn KeyspaceMut,
    source: &mut Source,
    is_shard: bool,
    args: &[&[u8]],
    seed: u64,
) -> Outcome<Option<Halt>> {
    let steps = parse(args)?;
    replaying(keyspace, |keyspace| {
        let (mut is_pending, mut is_marked) = (false, false);
        for ((head, args), number) in steps.into_iter().zip(0..) {
            if head.end.is_none() && !std::mem::replace(&mut is_marked, true) {
                keyspace.mark();
            }
            match run_step(keyspace, head.database, args, is_shard, SeededRng::call_seed(seed, number)) {
                // The later steps still run, to find out which values they are missing.
                Err(Stop::Pending) => is_pending = true,
                Err(stop) => return Err(stop),
                Ok(Some(halt)) if !is_pending => {
                    if is_marked {
                        keyspace.undo();
                    }
                    return Ok(Some(halt));
                }
                Ok(_) => {}
            }
            if let Some(end) = head.end {
                if std::mem::take(&mut is_marked) {
                    keyspace.keep();
                }
                (source.position, source.database) = (end, head.database);
            }
        }
        if is_pending { Err(Stop::Pending) } else { Ok(None) }
    })
}

/// Removes all keys and libraries.
pub(super) fn flush(keyspace: &mut dyn KeyspaceMut) -> Outcome<()> {
    replaying(keyspace, |keyspace| {
        keyspace.set_replay(Some(Replay::Now));
        for args in [&[&b"FUNCTION"[..], b"FLUSH"][..], &[b"FLUSHALL"]] {
            command::run_in_entry(keyspace, Some(0), args, 0, &mut ReadBudget::default())?;
        }
        Ok(())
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

/// A step's head and its command.
type Step<'a, 'b> = (Head, &'a [&'b [u8]]);

/// Splits the arguments into steps, validating all before any runs.
fn parse<'a, 'b>(mut rest: &'a [&'b [u8]]) -> Outcome<Vec<Step<'a, 'b>>> {
    let mut steps = Vec::new();
    while let [head, tail @ ..] = rest {
        let head: Head = decode(head)?;
        let (args, tail) = tail.split_at_checked(head.args).ok_or(MALFORMED)?;
        if head.database >= MAX_DATABASES && !args.is_empty() || tail.is_empty() && head.end.is_none() {
            return Err(MALFORMED);
        }
        steps.push((head, args));
        rest = tail;
    }
    Ok(steps)
}

fn run_step(
    keyspace: &mut dyn KeyspaceMut,
    database: u8,
    args: &[&[u8]],
    is_shard: bool,
    seed: u64,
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
    let reply = match command::run_in_entry(keyspace, Some(database), args, seed, &mut ReadBudget::default())
    {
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
