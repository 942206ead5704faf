//! What scripts did at earlier cluster versions. `version` is the one in the script's context.

use adapter_api::Reply;
use adapter_api::error::{Outcome, Stop};
use adapter_api::keyspace::{Keyspace, KeyspaceMut, Kind, SCRIPTS};
use adapter_api::version::{
    WITH_ALL_BLOCKING, WITH_ARRAY_METATABLE, WITH_CACHED_READ_SCRIPTS, WITH_CASELESS_FUNCTIONS,
    WITH_CURRENT_PRICES, WITH_OBJECT_KEYS, WITH_ORDERED_ZSCAN, WITH_REDIS_8, WITH_SCRIPT_SORT,
    WITH_SHARED_STATE, WITH_UNCOUNTED_ATTEMPTS, WITH_WAIT,
};
use script::{CostModel, Script};

use crate::command::scripting::{self, NOT_ALLOWED};
use crate::command::{Call, Group, Handler, Spec, in_database_mut, pubsub, scan, stream, text, zset};

/// The blocking commands that scripts could not call at first.
const BLOCKING: [&str; 6] = ["blmove", "blpop", "brpop", "brpoplpush", "bzpopmax", "bzpopmin"];
/// `EVAL` stops caching once this many scripts are stored.
const MAX_EVALUATED: u64 = 1024;
/// `EVAL` does not cache larger scripts.
const MAX_EVALUATED_BYTES: usize = 64 * 1024;

/// The prices of Lua's own work. A script that was logged without a context has only the version of its `entry`.
pub(in crate::command) fn cost_model(version: u16, entry: u16) -> CostModel {
    match version {
        ..WITH_CURRENT_PRICES => CostModel::Legacy,
        WITH_CURRENT_PRICES..WITH_ARRAY_METATABLE => CostModel::WithoutArrayMetatable,
        _ if version.min(entry) < WITH_OBJECT_KEYS => CostModel::WithoutObjectKeys,
        _ => CostModel::Current,
    }
}

/// The prices for loading a script or a library.
pub(in crate::command) fn load_cost_model(version: u16) -> CostModel {
    if version < WITH_OBJECT_KEYS { CostModel::Legacy } else { CostModel::Current }
}

/// Whether the error of a script that exceeds a limit names no option.
pub(in crate::command) fn hides_option(prices: CostModel) -> bool {
    prices != CostModel::Current
}

/// Whether a command counts as `NOSCRIPT`.
pub(in crate::command) fn forbids(spec: &Spec, version: u16) -> bool {
    version < WITH_ALL_BLOCKING && BLOCKING.contains(&spec.name)
        || version < WITH_REDIS_8 && spec.name == "waitaof"
}

/// The outcome of an admitted call that no handler runs at this version.
pub(in crate::command) fn intercept(
    keyspace: &dyn Keyspace,
    spec: &Spec,
    args: &[&[u8]],
    version: u16,
) -> Option<Outcome<Reply>> {
    if !matches!(spec.handler, Handler::Front) {
        return (version < WITH_REDIS_8 && stream::waits(args, false)).then(|| {
            let name = text::shown(args[0]);
            Err(Stop::say(format!("ERR {name} command is not allowed with BLOCK option from scripts")))
        });
    }
    match (spec.name, version) {
        ("time", ..WITH_SHARED_STATE) => Some(Ok(scripting::time(keyspace.now_ms().saturating_mul(1000)))),
        ("info", ..WITH_SHARED_STATE) | ("wait", ..WITH_WAIT) => Some(Err(NOT_ALLOWED)),
        (_, ..WITH_SHARED_STATE) if spec.group == Group::PubSub => Some(Err(NOT_ALLOWED)),
        _ => None,
    }
}

/// The handler that takes the place of the current one.
pub(in crate::command) fn handler(spec: &Spec, version: u16) -> Option<Handler> {
    match (spec.name, version) {
        ("zscan", ..WITH_ORDERED_ZSCAN) => Some(Handler::Read(zscan_in_hash_order)),
        ("sort" | "sort_ro", ..WITH_SCRIPT_SORT) => Some(spec.handler),
        // The script must not be charged for counting the receivers.
        ("publish" | "spublish", ..WITH_SHARED_STATE) => Some(Handler::Write(pubsub::publish_uncounted)),
        _ => None,
    }
}

/// `ZSCAN` in hash order even for small sets.
fn zscan_in_hash_order(keyspace: &dyn Keyspace, call: &Call<'_>) -> Outcome<Reply> {
    match scan::parse_for_key(keyspace, call, Kind::SortedSet)? {
        Some(args) => zset::page_in_hash_order(keyspace, call.key(), &args),
        None => Ok(scan::empty()),
    }
}

/// Whether `FCALL` needs a function's name in its exact case.
pub(in crate::command) fn has_case_sensitive_functions(version: u16) -> bool {
    version < WITH_CASELESS_FUNCTIONS
}

/// Whether the reads of an abandoned attempt count against the limit on replies.
pub(in crate::command) fn counts_abandoned_reads(version: u16) -> bool {
    version < WITH_UNCOUNTED_ATTEMPTS
}

/// Whether a run leaves the least-recently-used cache of scripts alone.
pub(in crate::command) fn bypasses_cache(is_read_only: bool, version: u16) -> bool {
    version < if is_read_only { WITH_CACHED_READ_SCRIPTS } else { WITH_SHARED_STATE }
}

/// Before that cache existed, stores the script of an `EVAL` for good if the limits allow it.
pub(in crate::command) fn store(
    keyspace: &mut dyn KeyspaceMut,
    script: &Script,
    version: u16,
) -> Outcome<()> {
    if version >= WITH_SHARED_STATE || script.body().len() > MAX_EVALUATED_BYTES {
        return Ok(());
    }
    in_database_mut(keyspace, SCRIPTS, |keyspace| {
        scripting::add_script(keyspace, script, MAX_EVALUATED).map(drop)
    })
}

#[cfg(test)]
mod tests {
    use adapter_memory::MemoryKeyspace;

    use super::*;

    #[test]
    fn the_eval_cache_stops_at_its_count_and_size_limits() {
        let is_cached = |count: u64, bytes: usize| {
            let (mut keyspace, script) =
                (MemoryKeyspace::new(1), Script::parse(vec![b' '; bytes].into()).unwrap());
            keyspace.select(SCRIPTS);
            (1..count).for_each(|name| keyspace.string_put(&name.to_be_bytes(), b"", None).unwrap());
            store(&mut keyspace, &script, WITH_SHARED_STATE - 1).unwrap();
            keyspace.meta(script.sha()).unwrap().is_some()
        };
        for (step, fits) in [(0, true), (1, true), (2, false)] {
            assert_eq!(is_cached(MAX_EVALUATED - 1 + step as u64, 1), fits);
            assert_eq!(is_cached(1, MAX_EVALUATED_BYTES - 1 + step), fits);
        }
    }
}
