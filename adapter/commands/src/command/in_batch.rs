//! Executes the commands of a batch in order.
//!
//! Every node applies a batch, but only one replies to the clients. On the others the batch [is
//! silent](Batch::is_silent), and the reads that cannot affect another command are skipped. They change nothing, so all
//! nodes end with the same data.

use adapter_api::Reply;
use adapter_api::batch::{Batch, Commands};
use adapter_api::delays::{self, Cause, Stopwatch};
use adapter_api::effect_hash::{BatchHash, Hashed};
use adapter_api::error::{Stop, StorageError, storage_error};
use adapter_api::keyspace::{KeyspaceMut, Order, PREFETCH_KEYS};

use super::effects::recorded;
use super::entry_budget::{DEFERRED, EntryBudget, Turn};
use super::random::SeededRng;
use super::transaction::Transaction;
use super::{Handler, Spec, attribution, missing_keys, nested_call, resolve, run_resolved, scripting, shard};

/// How much of an argument names a command that has delayed others.
const CAUSE_BYTES: usize = 64;

/// Runs the commands of a batch and returns their replies, or no replies if it is silent. A command that returns an
/// error has changed nothing.
///
/// A command that needs a value not yet fetched has no valid reply. While `keep_looking` returns true, the remaining
/// commands still run, to discover the values that they need.
pub fn run_batch(
    keyspace: &mut dyn KeyspaceMut,
    batch: &Batch,
    keep_looking: impl Fn() -> bool,
) -> Result<Vec<Reply>, StorageError> {
    let replies = recorded(keyspace, |keyspace| {
        shard::gate_batch(keyspace, batch, |keyspace| run_commands(keyspace, batch, keep_looking))
    });
    if let Some(effects) = &mut keyspace.gathered().effects {
        effects.end_transaction();
    }
    replies
}

/// Like [`run_batch`], but also hashes the effects if hashes are being collected.
pub fn apply_batch(
    keyspace: &mut impl KeyspaceMut,
    batch: &Batch,
    keep_looking: impl Fn() -> bool,
) -> Result<Vec<Reply>, StorageError> {
    if keyspace.gathered().hashes.is_some() {
        run_batch(&mut Hashed { inner: keyspace }, batch, keep_looking)
    } else {
        run_batch(keyspace, batch, keep_looking)
    }
}

fn run_commands(
    keyspace: &mut dyn KeyspaceMut,
    batch: &Batch,
    keep_looking: impl Fn() -> bool,
) -> Result<Vec<Reply>, StorageError> {
    // The count is not validated yet, but every command takes at least one byte.
    let most = if batch.is_silent() { 0 } else { (batch.count() as usize).min(batch.raw().len()) };
    let mut replies = Vec::with_capacity(most);
    let (mut commands, mut args) = (batch.commands(), Vec::new());
    let mut budget = EntryBudget::begin(keyspace, batch.version()).map_err(storage_error)?;
    keyspace.set_order(Order::at_version(batch.version()));
    keyspace.set_cluster_version(batch.version());
    missing_keys::begin_batch(keyspace, batch.version());
    let (mut number, mut transaction) = (0, Transaction::default());
    let mut hash = keyspace.gathered().hashes.is_some().then(BatchHash::default);
    let (tracer, mut stopwatch) = (adapter_api::command_trace::current(), Stopwatch::start());
    while commands.next_into(&mut args)? {
        if let Some(trace) = &tracer {
            trace(Some(number));
        }
        adapter_api::failpoint::command(&args);
        let seed = SeededRng::call_seed(batch.seed(), number);
        if (number as usize).is_multiple_of(PREFETCH_KEYS) && number + 1 < batch.count() {
            keyspace.prefetch_keys(&mut likely_keys(commands.clone()).take(PREFETCH_KEYS).flatten());
        }
        number += 1;
        let spec = resolve(&args);
        transaction.advance(keyspace, &commands, replies.len());
        if let Some(gate) = keyspace.gate()
            && commands.earlier_in_transaction().is_none_or(|earlier| earlier == 0)
        {
            gate.begin_unit();
        }
        let mut reply = match budget.next(&commands, spec.as_ref().ok().copied(), &args) {
            _ if matches!(transaction, Transaction::Refused) => Ok(Reply::Null),
            Turn::Deferred => Ok(DEFERRED),
            Turn::Optional(_) if batch.is_silent() => continue,
            Turn::Optional(room) | Turn::Required(room) => spec.and_then(|spec| {
                let reply = run_resolved(keyspace, commands.database(), spec, &args, seed, room);
                delays::note(stopwatch.lap(), || as_cause(spec, &args));
                if let Some(hash) = hash.as_mut().filter(|_| !only_reads(spec)) {
                    hash.push(called(spec, &args).0, std::mem::take(&mut keyspace.gathered().hash));
                }
                reply
            }),
        };
        budget.review(&commands, &args, &mut reply);
        match reply {
            Err(Stop::Storage(error)) => return Err(error),
            Err(Stop::Pending) if !keep_looking() => break,
            _ if batch.is_silent() => {}
            reply => replies.push(reply.unwrap_or_else(Reply::from)),
        }
        if let Some(refusal) = budget.take_refusal() {
            transaction.refuse(keyspace, refusal, &mut replies);
        }
    }
    transaction.end(keyspace);
    if let Some(trace) = &tracer {
        trace(None);
    }
    if let Err(Stop::Storage(error)) =
        missing_keys::end_batch(keyspace).and_then(|()| budget.finish(keyspace))
    {
        return Err(error);
    }
    // These effects belong to no command, and must not count for the next batch.
    std::mem::take(&mut keyspace.gathered().hash);
    if let Some(hashes) = &mut keyspace.gathered().hashes {
        hashes.extend(hash);
    }
    Ok(replies)
}

/// The database and the usual first key of each command. It looks no command up, and stops at a malformed one.
fn likely_keys(mut commands: Commands<'_>) -> impl Iterator<Item = Option<(Option<u8>, &[u8])>> {
    let mut args = Vec::new();
    std::iter::from_fn(move || {
        commands.next_into(&mut args).ok().filter(|is_read| *is_read)?;
        let args = attribution::called(&args);
        let called = scripting::called(args);
        // A script and the number of its keys precede them.
        let key = called.get(if called.len() < args.len() { 3 } else { 1 });
        Some(key.map(|key| (commands.database(), *key)))
    })
}

/// The command that the client has called, inside the internal ones that wrap it: its name and arguments.
fn called<'a>(spec: &Spec, args: &'a [&'a [u8]]) -> (&'static str, &'a [&'a [u8]]) {
    if !matches!(spec.handler, Handler::Nested(_)) {
        return (spec.name, args);
    }
    let inner = match attribution::called(args) {
        inner if inner.len() < args.len() => inner,
        [_, _terms, inner @ ..] if spec.name == scripting::SCRIPT => inner,
        _ => match nested_call(spec, args) {
            Ok(Some((_, inner))) => inner,
            _ => return (spec.name, args),
        },
    };
    resolve(inner).map_or((spec.name, args), |spec| called(spec, inner))
}

/// The arguments of internal commands are left out, because they may hold passwords.
fn as_cause(spec: &Spec, args: &[&[u8]]) -> Cause {
    let (name, args) = called(spec, args);
    let shown = args.iter().take(if name.starts_with("raft.") { 1 } else { 2 });
    Cause::Command(shown.map(|arg| arg.iter().copied().take(CAUSE_BYTES).collect()).collect())
}

fn only_reads(spec: &Spec) -> bool {
    matches!(spec.handler, Handler::Read(_))
}

#[cfg(test)]
mod tests {
    use adapter_api::batch::CommandBuffer;
    use adapter_api::keyspace::Keyspace;
    use adapter_api::snapshot::digest_keyspace;
    use adapter_memory::MemoryKeyspace;

    use super::*;

    fn batch(calls: &[&[&str]]) -> Batch {
        let mut commands = CommandBuffer::default();
        for call in calls {
            commands.push_in(Some(0), &call.iter().map(|arg| arg.as_bytes()).collect::<Vec<_>>());
        }
        Batch::new(0, 7, [&commands])
    }

    fn run(keyspace: &mut MemoryKeyspace, batch: &Batch) -> Vec<Reply> {
        run_batch(keyspace, batch, || true).unwrap()
    }

    /// Applies a batch normally and silently, and asserts equal digests. Returns the replies and both keyspaces.
    fn run_on_both(before: &MemoryKeyspace, batch: &Batch) -> (Vec<Reply>, [MemoryKeyspace; 2]) {
        let (mut answers, mut silent) = (before.clone(), before.clone());
        let replies = run(&mut answers, batch);
        assert_eq!(run(&mut silent, &batch.clone().silent()), []);
        assert_eq!(digest_keyspace(&answers.at(0)).unwrap(), digest_keyspace(&silent.at(0)).unwrap());
        (replies, [answers, silent])
    }

    #[test]
    fn a_silent_batch_skips_reads_and_produces_the_same_data() {
        let mut before = MemoryKeyspace::new(1);
        run(
            &mut before,
            &batch(&[&["SET", "due", "1", "PX", "10"], &["SADD", "s", "a", "b", "c", "d", "e", "f"]]),
        );
        before.set_now(100);
        // Random seeds depend on the position in the batch, so skipped reads must still be counted.
        let calls: &[&[&str]] = &[
            &["GET", "due"],
            &["SPOP", "s", "2"],
            &["GET"],
            &["GET", "s"],
            &["SPOP", "s", "2"],
            &["INCR", "s"],
        ];
        let (replies, [answers, silent]) = run_on_both(&before, &batch(calls));
        assert_eq!(replies.len(), calls.len());
        // Only a read that was executed reports the expired key.
        assert_eq!((answers.take_hidden().len(), silent.take_hidden().len()), (1, 0));
    }

    #[test]
    fn script_writes_do_not_depend_on_other_reads_in_the_batch() {
        const MIB: usize = 1 << 20;
        let mut before = MemoryKeyspace::new(1);
        run(&mut before, &batch(&[&["SET", "large", &"x".repeat(MIB)]]));
        let many = [&["MGET"][..], &["large"; 511]].concat();
        let script = "redis.call('GET', 'large') redis.call('GET', 'large') redis.call('SET', 'done', 1)";
        let (replies, nodes) = run_on_both(&before, &batch(&[&many, &["EVAL", script, "0"], &many]));
        // The reply budget of 512 MiB covers only the first MGET.
        assert!(!replies[0].is_error() && replies[2].is_error());
        assert!(nodes.iter().all(|node| node.string(b"done").unwrap().is_some()));
    }
}
