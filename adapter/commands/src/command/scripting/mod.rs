//! Scripts and functions: the EVAL and FCALL families, SCRIPT and FUNCTION.
//!
//! | module | contents |
//! |---|---|
//! | [`eval`] | execution of EVAL, EVALSHA, FCALL and their read-only variants |
//! | [`host`] | dispatch of the commands that a script calls |
//! | [`calls`] | a record of those commands, for statistics and MONITOR |
//! | [`worker`] | the per-thread interpreter and its caches |
//! | [`scripts`] | SCRIPT, and the replicated scripts |
//! | [`evaluated`] | eviction of the scripts that EVAL has cached |
//! | [`clock`] | TIME in a script |
//! | [`functions`] | FUNCTION, and the replicated libraries |
//! | [`context`] | a script's limits and permissions, as recorded in the log |
//! | [`digest`] | a hash of all script writes, to detect divergence |
//!
//! Every node runs each script from the log. Time and randomness come from the log entry, and resource use is metered
//! deterministically. Scripts and libraries are keys in internal databases, so they are replicated and included in
//! snapshots and digests, and `EVALSHA` works on any node after a failover. A script that exceeds a limit is rolled
//! back completely.

pub mod calls;
pub(super) mod clock;
mod context;
pub(super) mod digest;
mod eval;
mod evaluated;
mod functions;
mod host;
mod scripts;
#[cfg(test)]
mod tests;
mod worker;

pub use context::{ScriptContext, limit_reads};
pub use eval::{is_reading_run, is_run};
pub use functions::library_name;
pub(super) use host::{NOT_ALLOWED, time};
pub(super) use scripts::add as add_script;
pub use scripts::sha_of;

use adapter_api::version::{WITH_CACHED_READ_SCRIPTS, WITH_REDIS_8};

use super::wrappers;
use crate::command::arg::is;
use crate::command::{Flags, Group, Handler, Keys, Spec, in_database, in_database_mut};

const G: Group = Group::Scripting;
const NONE: Flags = Flags::NONE;
/// The flags of commands that run scripts.
const RUNS: Flags = Flags::NOSCRIPT.or(Flags::STALE).or(Flags::SKIP_MONITOR).or(Flags::NO_MANDATORY_KEYS);
/// `numkeys` follows the script, its hash or the function name.
const SCRIPT_KEYS: Keys = Keys::Counted { count: 2, extra: 0 };
const DEPENDS: &str = "Depends on the script that is executed.";
const DEPENDS_ON_FUNCTION: &str = "Depends on the function that is executed.";

/// The internal command that wraps a script call with its limits and permissions.
pub const SCRIPT: &str = "raft.script";
/// The internal command that reports whether a script declares `no-writes`.
pub const READS_ONLY: &str = "raft.reads_only";
/// The internal command that caches a script as `EVAL` does, without running it.
pub const CACHE: &str = "raft.cache_script";

/// The commands of this group.
pub(super) static COMMANDS: &[Spec] = &[
    Spec { flags: RUNS, ..Spec::nested("eval", -3, G, eval::eval).keys(SCRIPT_KEYS) }
        .with(NONE, "2.6.0", DEPENDS, "Executes a server-side Lua script.")
        .syntax("script numkeys [key...] [arg...]")
        .key("RW access update")
        .note("We cannot tell how the keys will be used so we assume the worst, RW and UPDATE"),
    Spec { flags: RUNS, ..Spec::nested("evalsha", -3, G, eval::evalsha).keys(SCRIPT_KEYS) }
        .with(NONE, "2.6.0", DEPENDS, "Executes a server-side Lua script by SHA1 digest.")
        .syntax("sha1 numkeys [key...] [arg...]")
        .key("RW access update"),
    Spec::read("eval_ro", -3, G, eval::eval_ro)
        .keys(SCRIPT_KEYS)
        .with(RUNS.or(Flags::SLOW), "7.0.0", DEPENDS, "Executes a read-only server-side Lua script.")
        .syntax("script numkeys [key...] [arg...]")
        .key("RO access")
        .note("We cannot tell how the keys will be used so we assume the worst, RO and ACCESS"),
    Spec::read("evalsha_ro", -3, G, eval::evalsha_ro)
        .keys(SCRIPT_KEYS)
        .with(
            RUNS.or(Flags::SLOW),
            "7.0.0",
            DEPENDS,
            "Executes a read-only server-side Lua script by SHA1 digest.",
        )
        .syntax("sha1 numkeys [key...] [arg...]"),
    Spec { flags: RUNS, ..Spec::nested("fcall", -3, G, eval::fcall).keys(SCRIPT_KEYS) }
        .with(NONE, "7.0.0", DEPENDS_ON_FUNCTION, "Invokes a function.")
        .syntax("function numkeys [key...] [arg...]")
        .key("RW access update")
        .note("We cannot tell how the keys will be used so we assume the worst, RW and UPDATE"),
    Spec::read("fcall_ro", -3, G, eval::fcall_ro)
        .keys(SCRIPT_KEYS)
        .with(RUNS.or(Flags::SLOW), "7.0.0", DEPENDS_ON_FUNCTION, "Invokes a read-only function.")
        .syntax("function numkeys [key...] [arg...]")
        .key("RO access")
        .note("We cannot tell how the keys will be used so we assume the worst, RO and ACCESS"),
    Spec::nested(SCRIPT, -5, G, eval::run_with_context).keys(Keys::Found(wrappers::keys)).with(
        Flags::INTERNAL,
        "7.2.0",
        DEPENDS,
        "Runs a script with what it may use.",
    ),
    Spec { flags: Flags::INTERNAL, ..Spec::write(CACHE, 2, G, scripts::cache).keys(Keys::None) }
        .brought_by(WITH_CACHED_READ_SCRIPTS)
        .doc("7.2.0", "Caches the script of an EVAL_RO.")
        .costs("O(N) in the length of the script"),
    Spec::read(READS_ONLY, -3, G, eval::reads_only).keys(Keys::None).with(
        Flags::INTERNAL,
        "7.2.0",
        "O(1)",
        "Tells whether the script of a call says that it writes nothing.",
    ),
    Spec::container("script", G, SUB_SCRIPT).doc("2.6.0", "A container for Lua scripts management commands."),
    Spec::container("function", G, SUB_FUNCTION).doc("7.0.0", "A container for function commands."),
];

static SUB_SCRIPT: &[Spec] = &[
    Spec::front("debug", 3, G, Flags::NOSCRIPT)
        .doc("3.2.0", "Sets the debug mode of server-side Lua scripts.")
        .syntax("mode(YES | SYNC | NO)"),
    Spec { flags: Flags::NOSCRIPT, ..Spec::read("exists", -3, G, scripts::exists).keys(Keys::None) }
        .doc("2.6.0", "Determines whether server-side Lua scripts exist in the script cache.")
        .costs(
            "O(N) with N being the number of scripts to check (so checking a single script is an \
             O(1) operation).",
        )
        .syntax("sha1...")
        .tips("request_policy:all_shards response_policy:agg_logical_and"),
    Spec {
        flags: Flags::NOSCRIPT.or(Flags::STALE),
        ..Spec::read("show", 3, G, scripts::show).keys(Keys::None)
    }
    .brought_by(WITH_REDIS_8)
    .doc("8.0.0", "Returns the source of a script in the script cache.")
    .syntax("sha1"),
    Spec { flags: Flags::NOSCRIPT, ..Spec::write("flush", -2, G, scripts::flush).keys(Keys::None) }
        .doc("2.6.0", "Removes all server-side Lua scripts from the script cache.")
        .costs("O(N) with N being the number of scripts in cache")
        .syntax("[flush-type(ASYNC | SYNC)@6.2.0]")
        .tips("request_policy:all_nodes response_policy:all_succeeded")
        .history(&[("6.2.0", "Added the `ASYNC` and `SYNC` flushing mode modifiers.")]),
    Spec { handler: Handler::Read(scripts::help), ..Spec::help(G, "5.0.0") },
    Spec { flags: Flags::NOSCRIPT, ..Spec::read("kill", 2, G, scripts::kill).keys(Keys::None) }
        .with(Flags::ALLOW_BUSY, "2.6.0", "O(1)", "Terminates a server-side Lua script during execution.")
        .tips("request_policy:all_shards response_policy:one_succeeded"),
    Spec {
        flags: Flags::NOSCRIPT.or(Flags::STALE),
        ..Spec::write("load", 3, G, scripts::load).keys(Keys::None)
    }
    .doc("2.6.0", "Loads a server-side Lua script to the script cache.")
    .costs("O(N) with N being the length in bytes of the script body.")
    .syntax("script")
    .tips("request_policy:all_nodes response_policy:all_succeeded"),
];

/// The flags of commands that modify libraries.
const CHANGES: Flags = Flags::NOSCRIPT.or(Flags::WRITE);

static SUB_FUNCTION: &[Spec] = &[
    Spec::write("delete", 3, G, functions::delete)
        .keys(Keys::None)
        .with(CHANGES, "7.0.0", "O(1)", "Deletes a library and its functions.")
        .syntax("library-name")
        .tips("request_policy:all_shards response_policy:all_succeeded"),
    Spec { flags: Flags::NOSCRIPT, ..Spec::read("dump", 2, G, functions::dump).keys(Keys::None) }
        .doc("7.0.0", "Dumps all libraries into a serialized binary payload.")
        .costs("O(N) where N is the number of functions"),
    Spec::write("flush", -2, G, functions::flush)
        .keys(Keys::None)
        .with(
            CHANGES,
            "7.0.0",
            "O(N) where N is the number of functions deleted",
            "Deletes all libraries and functions.",
        )
        .syntax("[flush-type(ASYNC | SYNC)]")
        .tips("request_policy:all_shards response_policy:all_succeeded"),
    Spec { handler: Handler::Read(functions::help), ..Spec::help(G, "7.0.0") },
    Spec { flags: Flags::NOSCRIPT, ..Spec::read("kill", 2, G, functions::kill).keys(Keys::None) }
        .with(Flags::ALLOW_BUSY, "7.0.0", "O(1)", "Terminates a function during execution.")
        .tips("request_policy:all_shards response_policy:one_succeeded"),
    Spec { flags: Flags::NOSCRIPT, ..Spec::read("list", -2, G, functions::list).keys(Keys::None) }
        .doc("7.0.0", "Returns information about all libraries.")
        .costs("O(N) where N is the number of functions")
        .syntax("[LIBRARYNAME library-name-pattern] [WITHCODE]")
        .tips("nondeterministic_output_order"),
    Spec::write("load", -3, G, functions::load)
        .keys(Keys::None)
        .with(
            CHANGES.or(Flags::DENYOOM),
            "7.0.0",
            "O(1) (considering compilation time is redundant)",
            "Creates a library.",
        )
        .syntax("[REPLACE] function-code")
        .tips("request_policy:all_shards response_policy:all_succeeded"),
    Spec::write("restore", -3, G, functions::restore)
        .keys(Keys::None)
        .with(
            CHANGES.or(Flags::DENYOOM),
            "7.0.0",
            "O(N) where N is the number of functions on the payload",
            "Restores all libraries from a payload.",
        )
        .syntax("serialized-value [policy(FLUSH | APPEND | REPLACE)]")
        .tips("request_policy:all_shards response_policy:all_succeeded"),
    Spec { flags: Flags::NOSCRIPT, ..Spec::read("stats", 2, G, functions::stats).keys(Keys::None) }
        .with(Flags::ALLOW_BUSY, "7.0.0", "O(1)", "Returns information about a function during execution.")
        .tips("nondeterministic_output request_policy:all_shards response_policy:special"),
];

/// Strips the `raft.script` wrapper from a call, if it has one.
pub fn called<'a, 'b>(args: &'a [&'b [u8]]) -> &'a [&'b [u8]] {
    match args {
        [name, _, inner @ ..] if *name == SCRIPT.as_bytes() => inner,
        _ => args,
    }
}

/// Whether `options` are valid for `SCRIPT FLUSH` and `FUNCTION FLUSH`.
fn is_flush(options: &[&[u8]]) -> bool {
    match options {
        [] => true,
        [mode] => is(mode, "sync") || is(mode, "async"),
        _ => false,
    }
}
