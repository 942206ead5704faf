//! Execution of EVAL, EVALSHA, FCALL and their read-only variants.

use adapter_api::Reply;
use adapter_api::error::{Outcome, Stop};
use adapter_api::keyspace::{Keyspace, KeyspaceMut};
use bytes::Bytes;
use script::{Failed, Library, Limit, Script, StateKind};

use super::calls::{self, Calls};
use super::clock::Clock;
use super::context::{self, ScriptContext};
use super::host::{Charging, Commands, Data};
use super::worker::{Worker, with_worker};
use super::{digest, evaluated, functions, scripts};
use crate::command::legacy::{self, ScriptMeter};
use crate::command::meter::{Budget, Meter};
use crate::command::{Call, ReadBudget, resolve, shard, text};

const TOO_MANY_KEYS: Stop = Stop::text("ERR Number of keys can't be greater than number of args");
const NEGATIVE_KEYS: Stop = Stop::text("ERR Number of keys can't be negative");
const BAD_NUMBER_OF_KEYS: Stop = Stop::text("ERR Bad number of keys provided");
const MAY_WRITE: Stop = Stop::text("ERR Can not execute a script with write flag using *_ro command.");
const NO_SUCH_FUNCTION: Stop = Stop::text("ERR Function not found");

/// How a call identifies the code to run.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Named {
    /// By its source.
    Source,
    /// By the SHA-1 of its source.
    Hash,
    /// By function name.
    Function,
}

/// The script or function to run.
enum Executable {
    Script(Script),
    Function(Library, Bytes),
}

pub(super) fn eval(keyspace: &mut dyn KeyspaceMut, call: &Call<'_>, room: &mut ReadBudget) -> Outcome<Reply> {
    run(Data::Write(keyspace), Named::Source, call, ScriptContext::default(), room)
}

pub(super) fn evalsha(
    keyspace: &mut dyn KeyspaceMut,
    call: &Call<'_>,
    room: &mut ReadBudget,
) -> Outcome<Reply> {
    run(Data::Write(keyspace), Named::Hash, call, ScriptContext::default(), room)
}

pub(super) fn fcall(
    keyspace: &mut dyn KeyspaceMut,
    call: &Call<'_>,
    room: &mut ReadBudget,
) -> Outcome<Reply> {
    run(Data::Write(keyspace), Named::Function, call, ScriptContext::default(), room)
}

pub(super) fn eval_ro(keyspace: &dyn Keyspace, call: &Call<'_>) -> Outcome<Reply> {
    run(Data::Read(keyspace), Named::Source, call, context::of_reads(), &mut local_budget(keyspace))
}

pub(super) fn evalsha_ro(keyspace: &dyn Keyspace, call: &Call<'_>) -> Outcome<Reply> {
    run(Data::Read(keyspace), Named::Hash, call, context::of_reads(), &mut local_budget(keyspace))
}

pub(super) fn fcall_ro(keyspace: &dyn Keyspace, call: &Call<'_>) -> Outcome<Reply> {
    run(Data::Read(keyspace), Named::Function, call, context::of_reads(), &mut local_budget(keyspace))
}

/// The budget of a script that runs under this node's limits.
fn local_budget(keyspace: &dyn Keyspace) -> ReadBudget {
    ReadBudget {
        metered: (!legacy::is_unmetered(keyspace.cluster_version())).then(Budget::local),
        ..ReadBudget::default()
    }
}

/// `raft.script terms (EVAL | EVALSHA | FCALL | EVAL_RO | EVALSHA_RO | FCALL_RO) …`. The read-only variants are wrapped
/// for users with restricted permissions.
pub(super) fn run_with_context(
    keyspace: &mut dyn KeyspaceMut,
    call: &Call<'_>,
    room: &mut ReadBudget,
) -> Outcome<Reply> {
    let (terms, args) = (ScriptContext::decode(call.arg(1))?, call.from(2));
    let name = resolve(args)?.name;
    let named = match name.strip_suffix("_ro").unwrap_or(name) {
        "eval" => Named::Source,
        "evalsha" => Named::Hash,
        "fcall" => Named::Function,
        _ => return Err(text::SYNTAX),
    };
    let data = if is_run(name) { Data::Write(keyspace) } else { Data::ReadInLog(keyspace) };
    run(data, named, &Call { args, seed: call.seed }, terms, room)
}

/// `raft.reads_only (EVAL | EVALSHA | FCALL) name …`: 1 if the script declares `no-writes`; 0 if it does not, or does
/// not exist.
pub(super) fn reads_only(keyspace: &dyn Keyspace, call: &Call<'_>) -> Outcome<Reply> {
    let (name, script) = (resolve(call.from(1))?.name, call.arg(2));
    let flags = with_worker(|worker| match name {
        "eval" => Ok(Script::parse(Bytes::copy_from_slice(script)).ok().and_then(|script| script.flags())),
        "evalsha" => Ok(scripts::find(keyspace, script, worker)?.flags()),
        _ => {
            let name = functions::registered(keyspace, script)?.ok_or(NO_SUCH_FUNCTION)?;
            let library = functions::find(keyspace, &name, worker)?.ok_or(NO_SUCH_FUNCTION)?;
            Ok(Executable::Function(library, name).flags())
        }
    });
    match flags {
        Ok(flags) => Ok(Reply::Integer(flags.is_some_and(|flags| flags.no_writes).into())),
        Err(Stop::Error(_)) => Ok(Reply::Integer(0)),
        Err(other) => Err(other),
    }
}

fn run(
    mut data: Data<'_>,
    named: Named,
    call: &Call<'_>,
    terms: ScriptContext,
    room: &mut ReadBudget,
) -> Outcome<Reply> {
    room.metered.as_ref().map_or(Ok(()), Budget::check_work)?;
    let split = keys_and_args(call, named);
    // As in Redis, a missing function is reported before a bad key count.
    let split = if named == Named::Function { split } else { Ok(split?) };
    let database = data.view().selected();
    let result = with_worker(|worker| {
        // The previous script on this thread may have had different limits.
        worker.interpreter.limit(terms.limits(data.view().cluster_version()));
        let runs = find(&mut data, named, call.arg(1), terms.version, worker)?;
        if !legacy::scripts::bypasses_cache(!data.may_be_written(), terms.version)
            && let (Data::Write(keyspace) | Data::ReadInLog(keyspace), Executable::Script(script)) =
                (&mut data, &runs)
        {
            let record_use = if named == Named::Hash { evaluated::touch } else { evaluated::used };
            record_use(&mut **keyspace, script)?;
        }
        let (keys, args) = split?;
        runs.run(&mut data, worker, keys, args, call.seed, terms, room)
    });
    // A `SELECT` in the script must not affect later commands.
    data.view().select(database);
    if room.metered.is_some() { result } else { room.take(result?) }
}

/// What a script sees as `KEYS` and `ARGV`.
type KeysAndArgs<'a> = (&'a [&'a [u8]], &'a [&'a [u8]]);

fn keys_and_args<'a>(call: &Call<'a>, named: Named) -> Outcome<KeysAndArgs<'a>> {
    let count = match (call.int(2), named) {
        (Err(_), Named::Function) => return Err(BAD_NUMBER_OF_KEYS),
        (count, _) => count?,
    };
    let rest = call.from(3);
    if count > rest.len() as i64 {
        return Err(TOO_MANY_KEYS);
    }
    let count = usize::try_from(count).map_err(|_| NEGATIVE_KEYS)?;
    Ok(rest.split_at(count))
}

/// Looks up or compiles the script or function that a call names.
fn find(
    data: &mut Data<'_>,
    named: Named,
    name: &[u8],
    version: u16,
    worker: &mut Worker,
) -> Outcome<Executable> {
    match named {
        Named::Source => {
            let parsed = Script::parse(Bytes::copy_from_slice(name)).map_err(Failed::Reply);
            let script = worker.settle(parsed)?;
            let compiled = worker.interpreter.compile(&script);
            worker.settle(compiled)?;
            worker.keep(&script);
            if let Data::Write(keyspace) = data {
                legacy::scripts::store(&mut **keyspace, &script, version)?;
            }
            Ok(Executable::Script(script))
        }
        Named::Hash => scripts::find(data.view(), name, worker).map(Executable::Script),
        Named::Function => {
            let name = if legacy::scripts::has_case_sensitive_functions(version) {
                Bytes::copy_from_slice(name)
            } else {
                functions::registered(data.view(), name)?.ok_or(NO_SUCH_FUNCTION)?
            };
            let library = functions::find(data.view(), &name, worker)?.ok_or(NO_SUCH_FUNCTION)?;
            Ok(Executable::Function(library, name))
        }
    }
}

impl Executable {
    /// The declared flags; `None` for a script without a shebang.
    fn flags(&self) -> Option<script::Flags> {
        match self {
            Self::Script(script) => script.flags(),
            Self::Function(library, name) => {
                let function = library.functions().iter().find(|function| function.name == *name);
                Some(function.map(|function| function.flags).unwrap_or_default())
            }
        }
    }

    #[allow(clippy::too_many_arguments, reason = "what a run is made of, in one place")]
    fn run(
        &self,
        data: &mut Data<'_>,
        worker: &mut Worker,
        keys: &[&[u8]],
        args: &[&[u8]],
        seed: u64,
        terms: ScriptContext,
        room: &mut ReadBudget,
    ) -> Outcome<Reply> {
        let flags = self.flags();
        shard::admit_script(data.view(), flags.unwrap_or_default())?;
        let says_no_writes = flags.map(|flags| flags.no_writes);
        let allows_oom = flags.map(|flags| flags.allow_oom || flags.no_writes);
        if terms.is_full && allows_oom == Some(false) {
            return Err(text::OUT_OF_MEMORY);
        }
        let terms = ScriptContext { is_full: terms.is_full && allows_oom != Some(true), ..terms };
        if !data.may_be_written() && says_no_writes == Some(false) {
            return Err(MAY_WRITE);
        }
        let is_read_only = says_no_writes == Some(true);
        let database = data.view().selected();
        let limits = terms.limits(data.view().cluster_version());
        let room_before = room.replies;
        let mut attempt = |size| {
            // How far the first attempt gets depends on what this node's interpreter has run before.
            if !legacy::scripts::counts_abandoned_reads(terms.version) {
                room.replies = room_before;
            }
            data.view().select(database);
            mark(data);
            let mut meter = None;
            let charging = if ScriptMeter::applies(data.view(), terms.version) {
                meter = room.metered.as_ref().map(|budget| budget.meter(args));
                Charging::Legacy(ScriptMeter::new(room, meter.as_ref(), terms.version))
            } else {
                // The script of a followed Redis has no budget, but its own limit.
                let whole = room.metered.as_ref().unwrap_or(&Budget::unlimited()).meter(args);
                Charging::Meter(meter.insert(whole.for_script(limits.instructions)))
            };
            let mut commands = Commands::new(data, charging, terms.clone(), is_read_only, seed);
            let result = match self {
                Self::Script(script) => worker.interpreter.eval(script, keys, args, size, &mut commands),
                Self::Function(library, name) => {
                    worker.interpreter.call_function(library, name, keys, args, size, &mut commands)
                }
            };
            let Commands { is_pending, failure, written, clock, told, .. } = commands;
            let result = match result {
                Err(Failed::Aborted) if meter.as_ref().is_some_and(Meter::is_over_script_limit) => {
                    Err(Failed::OverLimit(Limit::Instructions))
                }
                result => result,
            };
            let is_over_own_limit = matches!(result, Err(Failed::OverLimit(_)));
            let exceeded = meter.as_ref().and_then(|meter| match &result {
                Ok(reply) | Err(Failed::Reply(reply)) => meter.keep_reply(reply).err(),
                Err(_) => meter.check().err(),
            });
            let result = match (result, failure, exceeded) {
                // A script that lacks values may have used other keys than it will with them.
                (_, Some(Stop::Error(_)), _) if is_pending => Err(Stop::Pending),
                (_, Some(failure), _) => Err(failure),
                (Err(Failed::NeedsRoom), ..) => Ok(None),
                _ if is_pending => Err(Stop::Pending),
                (Ok(_) | Err(Failed::Reply(_) | Failed::Aborted), _, Some(exceeded)) => Err(exceeded),
                (Ok(reply) | Err(Failed::Reply(reply)), ..) => {
                    record(data, written, clock).map(|()| Some(reply))
                }
                (Err(Failed::OverLimit(limit)), ..) if !legacy::scripts::hides_option(limits.prices) => {
                    Err(Stop::say(format!("{limit}; see {}", limit.option())))
                }
                (Err(failed), ..) => Err(worker.stop(failed)),
            };
            settle(data, &result)?;
            match (room.metered.as_mut().zip(meter), &result) {
                (None, _) | (_, Ok(None)) => {}
                (Some((budget, _)), _) if is_over_own_limit => budget.add_work(steps(terms.instructions)),
                (Some((budget, meter)), result) => {
                    budget.settle(meter, result.is_ok());
                    budget.add_work(steps(worker.interpreter.instructions_used()));
                }
            }
            if let (Ok(Some(reply)), Some(mut told)) = (&result, told) {
                told.end(reply.is_error());
                told.check_slots(flags.unwrap_or_default(), keys);
                report(data, told);
            }
            // `RAFT.ONCE` must know that a script that was stopped at its first write had no effect.
            let may_be_rejected =
                terms.is_full && written.is_nothing() && !legacy::stores_rejections(terms.version);
            match result {
                Ok(Some(Reply::Error(text))) if may_be_rejected && text.starts_with("OOM ") => {
                    Err(Stop::Error(text))
                }
                result => result,
            }
        };
        match attempt(StateKind::Warm)? {
            Some(reply) => Ok(reply),
            None => Ok(attempt(StateKind::Fresh)?.unwrap_or(Reply::Null)),
        }
    }
}

fn mark(data: &mut Data<'_>) {
    if let Data::Write(keyspace) = data {
        keyspace.mark();
    }
}

/// Stores the running digest and the script clock after a run.
fn record(data: &mut Data<'_>, written: digest::Written, clock: Clock) -> Outcome<()> {
    match data {
        Data::Write(keyspace) => {
            digest::add(&mut **keyspace, written).and_then(|()| clock.store(&mut **keyspace))
        }
        Data::Read(_) | Data::ReadInLog(_) => Ok(()),
    }
}

/// Reports the script's calls. Inside the log, they are delivered with the entry's other events.
fn report(data: &mut Data<'_>, told: Calls) {
    match data.gathered() {
        Some(gathered) => gathered.called(told),
        None => calls::report(&told),
    }
}

/// Keeps the changes of a run that has a reply, and rolls back any other.
fn settle(data: &mut Data<'_>, result: &Outcome<Option<Reply>>) -> Outcome<()> {
    let Data::Write(keyspace) = data else { return Ok(()) };
    if matches!(result, Ok(Some(_))) {
        keyspace.keep();
        return keyspace.spill();
    }
    keyspace.undo();
    Ok(())
}

/// Converts whole millions of Lua instructions to steps of work.
const fn steps(instructions: u64) -> u64 {
    instructions / 1_000_000 * 30_000
}

/// Whether a command runs a script that only reads.
pub fn is_reading_run(name: &str) -> bool {
    name.strip_suffix("_ro").is_some_and(is_run)
}

/// Whether a command runs a script whose effects go through the log.
pub fn is_run(name: &str) -> bool {
    matches!(name, "eval" | "evalsha" | "fcall")
}
