//! Counts and deletes the keys in slots that a shard does not own.

use adapter_api::effects::is_visible;
use adapter_api::error::Outcome;
use adapter_api::keyspace::{Flow, KeyspaceMut, MAX_DATABASES, Point};
use adapter_api::shard::{Counts, Ownership, State};
use adapter_api::snapshot::SliceStart;

use super::unobserved;
use crate::command::slot;

/// One step visits about this many keys, or this many bytes of their names. Changing them needs a new cluster version.
const MAX_KEYS: usize = 2048;
const MAX_BYTES: usize = 4 << 20;

/// Changes only hidden keys, and keeps their counts exact, also after an error.
pub(super) fn change_hidden<T>(
    keyspace: &mut dyn KeyspaceMut,
    hidden: &mut Counts,
    change: impl FnOnce(&mut dyn KeyspaceMut) -> Outcome<T>,
) -> Outcome<T> {
    let before = keyspace.database_sizes()?;
    let outcome = unobserved(keyspace, change);
    for size in keyspace.database_sizes()? {
        let (keys, deadlines) = hidden.entry(size.database).or_default();
        (*keys, *deadlines) = (*keys + size.keys, *deadlines + size.deadlines);
    }
    for size in before {
        let (keys, deadlines) = hidden.entry(size.database).or_default();
        (*keys, *deadlines) = (keys.saturating_sub(size.keys), deadlines.saturating_sub(size.deadlines));
    }
    hidden.retain(|_, (keys, _)| *keys > 0);
    outcome
}

/// Deletes the hidden keys among the next ones. It visits every key once, whatever the counts say.
pub(super) fn advance(keyspace: &mut dyn KeyspaceMut, record: &mut Ownership) -> Outcome<()> {
    let State::Purging(from) = record.state else { return Ok(()) };
    let mut databases = keyspace.database_sizes()?.into_iter().map(|size| size.database);
    let Some(database) = databases.find(|database| (from.database..MAX_DATABASES).contains(database)) else {
        record.hidden.clear();
        record.state = State::Idle;
        return Ok(());
    };
    let first = Point(if database == from.database { from.point } else { 0 });
    let (map, own) = (&record.map, record.id);
    let next = change_hidden(keyspace, &mut record.hidden, |keyspace| {
        let (mut next, mut foreign) = (SliceStart { database: database + 1, point: 0 }, Vec::new());
        let (mut keys, mut bytes) = (0, 0);
        keyspace.select(database);
        keyspace.visit_keys(first, &mut |point, key, _| {
            if (keys >= MAX_KEYS || bytes >= MAX_BYTES) && point > first {
                next = SliceStart { database, point: point.0 };
                return Flow::Break(());
            }
            (keys, bytes) = (keys + 1, bytes + key.len());
            if is_visible(database, key) && map.owner(slot::of(key)) != own {
                foreign.push(key.to_vec());
            }
            Flow::Continue(())
        })?;
        foreign.iter().try_for_each(|key| keyspace.remove(key).map(drop)).map(|()| next)
    })?;
    record.state = State::Purging(next);
    Ok(())
}
