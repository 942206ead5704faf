//! SCRIPT, and the replicated scripts: each under the SHA-1 of its source.

use adapter_api::Reply;
use adapter_api::error::{Outcome, Stop};
use adapter_api::keyspace::{Keyspace, KeyspaceMut, SCRIPTS};
use bytes::Bytes;
use script::{Failed, Limits, Script};

use super::worker::{Worker, with_worker};
use super::{evaluated, in_database, in_database_mut, is_flush};
use crate::command::{Call, legacy};

const NO_SCRIPT: Stop = Stop::text("NOSCRIPT No matching script. Please use EVAL.");
const BAD_FLUSH: Stop = Stop::text("ERR SCRIPT FLUSH only support SYNC|ASYNC option");
const TOO_MANY: Stop = Stop::text("ERR too many scripts: SCRIPT FLUSH removes them");
pub(super) const NOT_BUSY: Stop = Stop::text("NOTBUSY No scripts in execution right now.");

/// The maximum number of scripts that SCRIPT LOAD stores.
const MAX_LOADED: u64 = 64 * 1024;

const HELP: &[&str] = &[
    "SCRIPT <subcommand> [<arg> [value] [opt] ...]. Subcommands are:",
    "DEBUG (YES|SYNC|NO)",
    "    Set the debug mode for subsequent scripts executed.",
    "EXISTS <sha1> [<sha1> ...]",
    "    Return information about the existence of the scripts in the script cache.",
    "FLUSH [ASYNC|SYNC]",
    "    Flush the Lua scripts cache. Very dangerous on replicas.",
    "    When called without the optional mode argument, the behavior is determined by the",
    "    lazyfree-lazy-user-flush configuration directive. Valid modes are:",
    "    * ASYNC: Asynchronously flush the scripts cache.",
    "    * SYNC: Synchronously flush the scripts cache.",
    "KILL",
    "    Kill the currently executing Lua script.",
    "LOAD <script>",
    "    Load a script into the scripts cache without executing it.",
    "HELP",
    "    Prints this help.",
];

/// Looks up a script by its SHA-1.
pub(super) fn find(keyspace: &dyn Keyspace, name: &[u8], worker: &mut Worker) -> Outcome<Script> {
    let mut name: [u8; 40] = name.try_into().map_err(|_| NO_SCRIPT)?;
    name.make_ascii_lowercase();
    in_database(keyspace, SCRIPTS, || {
        // It may have been removed since it was compiled here.
        keyspace.meta(&name)?.ok_or(NO_SCRIPT)?;
        worker.script(name, || {
            let source = keyspace.string(&name)?.ok_or(NO_SCRIPT)?;
            Script::parse(source).map_err(|_| NO_SCRIPT)
        })
    })
}

/// Adds a script to the selected database, which may hold up to `most`. Returns whether the script is now stored.
pub(in crate::command) fn add(keyspace: &mut dyn KeyspaceMut, script: &Script, most: u64) -> Outcome<bool> {
    if keyspace.meta(script.sha())?.is_some() {
        return Ok(true);
    }
    if keyspace.key_count()? >= most {
        return Ok(false);
    }
    keyspace.string_put(script.sha(), script.body(), None)?;
    Ok(true)
}

fn compile(source: &[u8], version: u16) -> Outcome<Script> {
    with_worker(|worker| {
        let parsed = Script::parse(Bytes::copy_from_slice(source)).map_err(Failed::Reply);
        let script = worker.settle(parsed)?;
        worker
            .interpreter
            .limit(Limits { prices: legacy::scripts::load_cost_model(version), ..Limits::LOAD });
        let compiled = worker.interpreter.compile(&script);
        worker.settle(compiled)?;
        worker.keep(&script);
        Ok(script)
    })
}

/// `raft.cache_script script`
pub(super) fn cache(keyspace: &mut dyn KeyspaceMut, call: &Call<'_>) -> Outcome<Reply> {
    let script = compile(call.arg(1), keyspace.cluster_version())?;
    evaluated::used(keyspace, &script).map(|()| Reply::OK)
}

/// The SHA-1 of a script, unless its shebang is invalid.
pub fn sha_of(source: Bytes) -> Option<Bytes> {
    Script::parse(source).ok().map(|script| Bytes::copy_from_slice(script.sha()))
}

/// `SCRIPT LOAD script`
pub(super) fn load(keyspace: &mut dyn KeyspaceMut, call: &Call<'_>) -> Outcome<Reply> {
    let script = compile(call.arg(2), keyspace.cluster_version())?;
    let most = MAX_LOADED + evaluated::count(keyspace)?;
    let is_kept =
        in_database_mut(keyspace, SCRIPTS, |keyspace| match evaluated::contains(keyspace, script.sha())? {
            true if keyspace.key_count()? >= most => Ok(false),
            true => evaluated::pin(keyspace, script.sha()).map(|()| true),
            false => add(keyspace, &script, most),
        });
    if is_kept? { Ok(Reply::bulk(script.sha())) } else { Err(TOO_MANY) }
}

/// `SCRIPT EXISTS sha1 …`
pub(super) fn exists(keyspace: &dyn Keyspace, call: &Call<'_>) -> Outcome<Reply> {
    in_database(keyspace, SCRIPTS, || {
        let found = call.from(2).iter().map(|name| {
            let is_there = keyspace.meta(&name.to_ascii_lowercase())?.is_some();
            Ok(Reply::Integer(is_there.into()))
        });
        found.collect::<Outcome<_>>().map(Reply::Array)
    })
}

/// `SCRIPT SHOW sha1`
pub(super) fn show(keyspace: &dyn Keyspace, call: &Call<'_>) -> Outcome<Reply> {
    let name = call.arg(2).to_ascii_lowercase();
    let source = match name.len() {
        40 => in_database(keyspace, SCRIPTS, || keyspace.string(&name))?,
        _ => None,
    };
    source.map(Reply::Bulk).ok_or(Stop::text("NOSCRIPT No matching script."))
}

/// `SCRIPT FLUSH [ASYNC | SYNC]`
pub(super) fn flush(keyspace: &mut dyn KeyspaceMut, call: &Call<'_>) -> Outcome<Reply> {
    if !is_flush(call.from(2)) {
        return Err(BAD_FLUSH);
    }
    evaluated::clear(keyspace)?;
    in_database_mut(keyspace, SCRIPTS, |keyspace| keyspace.clear_database()).map(|()| Reply::OK)
}

/// `SCRIPT KILL` always returns `NOTBUSY`. Only its limits can stop a script at the same point on all nodes.
pub(super) fn kill(_: &dyn Keyspace, _: &Call<'_>) -> Outcome<Reply> {
    Err(NOT_BUSY)
}

/// `SCRIPT HELP`
pub(super) fn help(_: &dyn Keyspace, _: &Call<'_>) -> Outcome<Reply> {
    Ok(Reply::Array(HELP.iter().copied().map(Reply::status).collect()))
}

#[cfg(test)]
mod tests {
    use adapter_memory::MemoryKeyspace;

    use super::*;
    use crate::transcript::run;

    fn with_scripts(count: u64) -> MemoryKeyspace {
        let mut keyspace = MemoryKeyspace::new(1);
        in_database_mut(&mut keyspace, SCRIPTS, |keyspace| {
            (0..count).try_for_each(|name| keyspace.string_put(&name.to_be_bytes(), b"", None))
        })
        .unwrap();
        keyspace
    }

    #[test]
    fn script_load_stops_at_its_limit_which_excludes_evictable_scripts() {
        let mut keyspace = with_scripts(MAX_LOADED - 2);
        assert_eq!(run(&mut keyspace, "EVAL return(0) 0"), ":0");
        for (number, fits) in [(1, true), (2, true), (3, false), (0, false), (2, true)] {
            let reply = run(&mut keyspace, &format!("SCRIPT LOAD return({number})"));
            assert!(reply.starts_with(if fits { "'" } else { "-ERR too many scripts" }), "{number}: {reply}");
        }
        assert_eq!(run(&mut keyspace, "EVAL return(3) 0"), ":3");
    }
}
