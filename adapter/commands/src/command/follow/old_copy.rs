//! Keeps the old keys and libraries while a new copy is loaded, so that giving up loses nothing.
//!
//! No client reads meanwhile, so the old keys stay in the client databases. When the new copy needs one of those, its
//! content is swapped into a spare one, which takes constant time. All functions expect [`SHARED_STATE`] to be selected.

use std::collections::{BTreeMap, BTreeSet};

use adapter_api::effects::Gap;
use adapter_api::error::{Outcome, Stop};
use adapter_api::keyspace::{
    DatabaseSize, FUNCTIONS, Flow, Following, Keyspace, KeyspaceMut, MAX_DATABASES, Point, SHARED_STATE,
    gather,
};

use super::state::{members, only_member};
use super::{decode, encode, replay};
use crate::command::selection::names_database;
use crate::command::{arg, in_database, in_database_mut, resolve};

/// A sorted set whose only member is the encoded [`Places`].
const PLACES: &[u8] = b"old databases";
/// A sorted set with a member for each key and value of [`FUNCTIONS`].
const LIBRARIES: &[u8] = b"old functions";

const NO_SPARE: Stop = Stop::text(
    "ERR the old and the new data together use more than 250 databases; give up, and flush the cluster first",
);

/// For each database with old keys, the database that holds them now.
type Places = BTreeMap<u8, u8>;

fn places(keyspace: &dyn Keyspace) -> Outcome<Places> {
    Ok(only_member(keyspace, PLACES)?.unwrap_or_default())
}

fn set_places(keyspace: &mut dyn KeyspaceMut, places: &Places) -> Outcome<()> {
    keyspace.remove(PLACES)?;
    keyspace.zset_put(PLACES, &encode(places), 0.0).map(drop)
}

/// The client databases that have keys, with their numbers.
fn used(keyspace: &dyn Keyspace) -> Outcome<BTreeMap<u8, u64>> {
    let sizes = keyspace.database_sizes()?.into_iter().filter(|size| size.database < MAX_DATABASES);
    Ok(sizes.map(|size| (size.database, size.keys)).collect())
}

/// The sizes of all databases, except those that hold old keys.
pub(in crate::command) fn sizes_without_old_copy(keyspace: &dyn Keyspace) -> Outcome<Vec<DatabaseSize>> {
    let mut sizes = keyspace.database_sizes()?;
    if keyspace.following()? == Following::Loading {
        let places = in_database(keyspace, SHARED_STATE, || places(keyspace))?;
        sizes.retain(|size| places.values().all(|place| *place != size.database));
    }
    Ok(sizes)
}

/// Describes some of what a new copy would replace; `None` if that is nothing.
pub(super) fn describe(keyspace: &dyn Keyspace) -> Outcome<Option<String>> {
    let used = used(keyspace)?;
    let (first, has_libraries) = if keyspace.following()? == Following::Loading {
        let first =
            places(keyspace)?.pop_first().and_then(|(number, place)| Some((number, *used.get(&place)?)));
        (first, keyspace.meta(LIBRARIES)?.is_some())
    } else {
        (used.into_iter().next(), in_database(keyspace, FUNCTIONS, || keyspace.key_count())? > 0)
    };
    let keys =
        first.map(|(number, keys)| format!("database {number} has {keys} keys; FLUSHALL removes them"));
    Ok(keys.or(has_libraries.then(|| "it has function libraries; FUNCTION FLUSH removes them".to_owned())))
}

/// Begins an empty copy. If one is being loaded already, that is dropped, and the copy before it stays the old one.
pub(super) fn set_aside(keyspace: &mut dyn KeyspaceMut) -> Outcome<()> {
    // The replicas of this cluster keep their copy too.
    if let Some(effects) = &mut keyspace.gathered().effects {
        effects.fail(Gap::Loading);
    }
    if keyspace.following()? == Following::Loading {
        let places = places(keyspace)?;
        return drop_new_copy(keyspace, &places);
    }
    let libraries = in_database(keyspace, FUNCTIONS, || {
        let mut keys = Vec::new();
        keyspace.visit_keys(Point(0), &mut |_, key, _| {
            keys.push(key.to_vec());
            Flow::Continue(())
        })?;
        gather(keys.iter().map(|key| Ok(encode(&(key, &keyspace.string(key)?.unwrap_or_default()[..])))))
    })?;
    let places = used(keyspace)?.into_keys().map(|number| (number, number)).collect();
    set_places(keyspace, &places)?;
    for record in libraries {
        keyspace.zset_put(LIBRARIES, &record, 0.0)?;
    }
    replay::run_own(keyspace, 0, "FUNCTION FLUSH")
}

fn drop_new_copy(keyspace: &mut dyn KeyspaceMut, places: &Places) -> Outcome<()> {
    for number in used(keyspace)?.into_keys().filter(|number| places.values().all(|place| place != number)) {
        replay::run_own(keyspace, number, "FLUSHDB")?;
    }
    replay::run_own(keyspace, 0, "FUNCTION FLUSH")
}

/// Whether there are old keys.
pub(super) fn has_keys(keyspace: &dyn Keyspace) -> Outcome<bool> {
    Ok(!places(keyspace)?.is_empty())
}

/// Moves old keys out of the databases that these calls of the new copy use.
pub(super) fn make_room<'a, 'b: 'a>(
    keyspace: &mut dyn KeyspaceMut,
    calls: impl Iterator<Item = (u8, &'a [&'b [u8]])>,
) -> Outcome<()> {
    let mut places = places(keyspace)?;
    if places.is_empty() {
        return Ok(());
    }
    let mut needed = BTreeSet::new();
    for (database, args) in calls.filter(|(_, args)| !args.is_empty()) {
        needed.insert(database);
        if resolve(args).is_ok_and(|spec| names_database(spec, args)) {
            needed.extend(args.iter().filter_map(|arg| u8::try_from(arg::parse_i64(arg)?).ok()));
        }
    }
    let in_the_way: Vec<_> = places.values_mut().filter(|place| needed.contains(&**place)).collect();
    if in_the_way.is_empty() {
        return Ok(());
    }
    let used = used(keyspace)?;
    let spare =
        (0..MAX_DATABASES).rev().filter(|number| !used.contains_key(number) && !needed.contains(number));
    if spare.clone().count() < in_the_way.len() {
        return Err(NO_SPARE);
    }
    for (place, spare) in in_the_way.into_iter().zip(spare) {
        swap(keyspace, std::mem::replace(place, spare), spare)?;
    }
    set_places(keyspace, &places)
}

fn swap(keyspace: &mut dyn KeyspaceMut, one: u8, other: u8) -> Outcome<()> {
    replay::run_own(keyspace, 0, &format!("SWAPDB {one} {other}"))
}

/// Drops the old copy, because the new one is complete.
pub(super) fn release(keyspace: &mut dyn KeyspaceMut) -> Outcome<()> {
    let places = places(keyspace)?;
    forget(keyspace)?;
    places.into_values().try_for_each(|place| replay::run_own(keyspace, place, "FLUSHDB"))
}

/// Drops the new copy, and brings the old one back.
pub(super) fn restore(keyspace: &mut dyn KeyspaceMut) -> Outcome<()> {
    let (mut places, libraries) = (places(keyspace)?, members(keyspace, LIBRARIES)?);
    forget(keyspace)?;
    drop_new_copy(keyspace, &places)?;
    while let Some((number, place)) = places.pop_first() {
        swap(keyspace, number, place)?;
        places.values_mut().filter(|other| **other == number).for_each(|other| *other = place);
    }
    in_database_mut(keyspace, FUNCTIONS, |keyspace| {
        libraries.iter().try_for_each(|(record, _)| {
            let (key, value): (Vec<u8>, Vec<u8>) = decode(record)?;
            keyspace.string_put(&key, &value, None)
        })
    })
}

fn forget(keyspace: &mut dyn KeyspaceMut) -> Outcome<()> {
    [PLACES, LIBRARIES].into_iter().try_for_each(|key| keyspace.remove(key).map(drop))
}
