//! The calls that Redis Cluster refuses, whichever shard owns their slots.

use adapter_api::error::{Outcome, Stop};
use adapter_api::shard::CROSS_SLOT;
use bytes::Bytes;

use super::NO_CLUSTER;
use crate::command::{Spec, generic, resolve, slot};

/// The keys or shard channels of a call. `SUNSUBSCRIBE` has none, because it must work after a move.
pub fn names_with_slots<'a>(spec: &Spec, args: &[&'a [u8]]) -> impl Iterator<Item = &'a [u8]> {
    let indices = match spec.name {
        "spublish" => (1..args.len()).take(1).collect(),
        "ssubscribe" => (1..args.len()).collect(),
        _ => spec.key_indices(args),
    };
    indices.into_iter().map(move |index| args[index])
}

/// The slot of a call, if it has one. Fails if a shard would refuse the call.
pub fn slot_of(spec: &Spec, args: &[&[u8]]) -> Outcome<Option<u16>> {
    let slot = common_slot(names_with_slots(spec, args))?;
    check_options(spec, args).map(|()| slot)
}

/// The slot of these keys, if there are any. Fails if they have several.
pub fn common_slot<'k>(keys: impl IntoIterator<Item = &'k [u8]>) -> Outcome<Option<u16>> {
    let mut slots = keys.into_iter().map(slot::of);
    let first = slots.next();
    if slots.all(|slot| Some(slot) == first) { Ok(first) } else { Err(CROSS_SLOT) }
}

/// Refuses a call that may use keys of other slots without naming them.
pub(super) fn check_options(spec: &Spec, args: &[&[u8]]) -> Outcome<()> {
    match (spec.name, args) {
        ("swapdb", _) => Err(Stop::text("ERR SWAPDB is not allowed in cluster mode")),
        ("sort" | "sort_ro", [_, key, options @ ..]) => {
            let is_foreign = |prefix: &[u8]| !has_hash_tag(prefix) || slot::of(prefix) != slot::of(key);
            match generic::sort_prefixes(options).into_iter().find(|(_, prefix)| is_foreign(prefix)) {
                Some((option, _)) => Err(Stop::say(format!(
                    "ERR {option} option of SORT denied in Cluster mode when keys formed by the pattern may be in \
                     different slots."
                ))),
                None => Ok(()),
            }
        }
        _ => Ok(()),
    }
}

/// Whether all keys with this prefix have one slot.
fn has_hash_tag(prefix: &[u8]) -> bool {
    let open = memchr::memchr(b'{', prefix);
    open.and_then(|open| memchr::memchr(b'}', &prefix[open + 1..])).is_some_and(|len| len > 0)
}

/// Why a shard would refuse a script that has declared these keys and made these calls.
pub(in crate::command) fn script_error(
    flags: script::Flags,
    keys: &[&[u8]],
    calls: &[(u8, Vec<Bytes>)],
) -> Option<Stop> {
    let mut used = keys.to_vec();
    for (_, args) in calls {
        let args: Vec<&[u8]> = args.iter().map(|arg| &arg[..]).collect();
        let Ok(spec) = resolve(&args) else { continue };
        if let Err(stop) = check_options(spec, &args) {
            return Some(stop);
        }
        used.extend(names_with_slots(spec, &args));
    }
    match flags {
        script::Flags { no_cluster: true, .. } => Some(NO_CLUSTER),
        script::Flags { allow_cross_slot_keys: true, .. } => None,
        // Declared keys in several slots are an error of the command itself.
        _ => common_slot(keys.iter().copied()).ok().and_then(|_| common_slot(used).err()),
    }
}
