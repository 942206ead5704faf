//! MOVE, SWAPDB, FLUSHDB and FLUSHALL, and the parsing of database indices.

use adapter_api::Reply;
use adapter_api::error::{Outcome, Stop};
use adapter_api::events::Class;
use adapter_api::keyspace::{
    DatabaseKey, DatabaseSize, Flow, Keyspace, KeyspaceMut, Kind, MAX_DATABASES, Meta, Point, gather,
};
use bytes::Bytes;

use crate::command::arg::{self, is};
use crate::command::{Call, in_database, shard, text};

pub(super) const SAME_OBJECT: Stop = Stop::text("ERR source and destination objects are the same");
const NO_SUCH_DATABASE: Stop = Stop::text("ERR DB index is out of range");
const NOT_AN_INT: Stop =
    Stop::text("ERR value is out of range, value must between -2147483648 and 2147483647");

/// Parses a database index below `databases`, with the errors of Redis.
pub fn number_of_database(bytes: &[u8], databases: u8) -> Outcome<u8> {
    in_range(c_int(bytes)?, databases)
}

/// Parses a database index at apply time, when the node's `databases` limit has already been checked.
pub(super) fn database(bytes: &[u8]) -> Outcome<u8> {
    number_of_database(bytes, MAX_DATABASES)
}

/// Parses a number that must fit a C `int`, as in Redis.
fn c_int(bytes: &[u8]) -> Outcome<i32> {
    i32::try_from(arg::int(bytes)?).map_err(|_| NOT_AN_INT)
}

fn in_range(number: i32, databases: u8) -> Outcome<u8> {
    u8::try_from(number).ok().filter(|number| *number < databases).ok_or(NO_SUCH_DATABASE)
}

/// Rejects a command that names a database index outside `0..databases`. The limit is a per-node option, so it is
/// checked before the command is proposed. Other errors are left to the command.
pub(crate) fn check_databases(name: &str, args: &[&[u8]], databases: u8) -> Outcome<()> {
    let check = |bytes: &[u8]| c_int(bytes).map_or(Ok(()), |number| in_range(number, databases).map(drop));
    match (name, args) {
        ("move", [_, _, number]) => check(number),
        ("swapdb", [_, one, other]) if c_int(one).and(c_int(other)).is_ok() => {
            check(one).and_then(|()| check(other))
        }
        ("copy", [_, _, _, options @ ..]) => {
            let mut options = options;
            while let [option, rest @ ..] = options {
                options = rest;
                match rest {
                    [number, rest @ ..] if is(option, "db") => {
                        check(number)?;
                        options = rest;
                    }
                    _ if is(option, "replace") => {}
                    _ => break,
                }
            }
            Ok(())
        }
        _ => Ok(()),
    }
}

/// `MOVE key db`
pub(super) fn move_key(keyspace: &mut dyn KeyspaceMut, call: &Call<'_>) -> Outcome<Reply> {
    let (key, from, to) = (call.key(), keyspace.selected(), database(call.arg(2))?);
    if from == to {
        return Err(SAME_OBJECT);
    }
    let there = keyspace.meta(key);
    let metas = gather([there, meta_in(keyspace, to, key)])?;
    if metas[0].is_none() || metas[1].is_some() {
        return Ok(Reply::Integer(0));
    }
    keyspace.move_to(key, to)?;
    keyspace.notify(Class::Generic, "move_from", key);
    keyspace.select(to);
    keyspace.notify(Class::Generic, "move_to", key);
    keyspace.select(from);
    Ok(Reply::Integer(1))
}

/// Returns the metadata of a key in `database`, leaving the selection unchanged.
pub(super) fn meta_in(keyspace: &dyn KeyspaceMut, database: u8, key: &[u8]) -> Outcome<Option<Meta>> {
    in_database(keyspace, database, || keyspace.meta(key))
}

/// `SWAPDB index1 index2`
pub(super) fn swapdb(keyspace: &mut dyn KeyspaceMut, call: &Call<'_>) -> Outcome<Reply> {
    let one = c_int(call.arg(1)).map_err(|_| Stop::text("ERR invalid first DB index"))?;
    let other = c_int(call.arg(2)).map_err(|_| Stop::text("ERR invalid second DB index"))?;
    let (one, other) = (in_range(one, MAX_DATABASES)?, in_range(other, MAX_DATABASES)?);
    if one != other {
        keyspace.swap(one, other)?;
        crate::command::missing_keys::remove_swapped(keyspace, [one, other])?;
    }
    Ok(Reply::OK)
}

/// `FLUSHDB [ASYNC | SYNC]`
pub(super) fn flushdb(keyspace: &mut dyn KeyspaceMut, call: &Call<'_>) -> Outcome<Reply> {
    check_mode(call)?;
    let selected = keyspace.selected();
    let is_others = |size: &DatabaseSize| size.database != selected && size.database < MAX_DATABASES;
    if keyspace.database_sizes()?.iter().any(is_others) {
        shard::before_flush(keyspace, Some(selected))?;
        keyspace.clear_database()?;
        return Ok(Reply::OK);
    }
    flushall(keyspace, call)
}

/// `FLUSHALL [ASYNC | SYNC]`
pub(super) fn flushall(keyspace: &mut dyn KeyspaceMut, call: &Call<'_>) -> Outcome<Reply> {
    check_mode(call)?;
    clear_client_databases(keyspace).map(|()| Reply::OK)
}

pub(crate) fn clear_client_databases(keyspace: &mut dyn KeyspaceMut) -> Outcome<()> {
    shard::before_flush(keyspace, None)?;
    let (own, selected) = (hidden_keys(keyspace)?, keyspace.selected());
    keyspace.clear()?;
    for own in own {
        keyspace.select(own.key.database);
        match own.value {
            HiddenValue::String(value) => keyspace.string_put(&own.key.key, &value, own.deadline)?,
            HiddenValue::SortedSet(members) => {
                for (member, score) in members {
                    keyspace.zset_put(&own.key.key, &member, score)?;
                }
            }
        }
    }
    keyspace.select(selected);
    Ok(())
}

/// A key in a hidden database.
struct HiddenKey {
    key: DatabaseKey,
    value: HiddenValue,
    /// Only strings have an expiry time.
    deadline: Option<u64>,
}

enum HiddenValue {
    String(Bytes),
    SortedSet(Vec<(Vec<u8>, f64)>),
}

/// Reads the hidden databases, which hold a few strings and sorted sets. FLUSHALL clears the whole storage and writes
/// them back, which is much cheaper than clearing each client database.
fn hidden_keys(keyspace: &dyn Keyspace) -> Outcome<Vec<HiddenKey>> {
    let mut found = Vec::new();
    let selected = keyspace.selected();
    for DatabaseSize { database, .. } in keyspace.database_sizes()? {
        if database >= MAX_DATABASES {
            keyspace.select(database);
            keyspace.visit_keys(Point(0), &mut |_, key, meta| {
                let key = DatabaseKey { database, key: Bytes::copy_from_slice(key) };
                found.push((key, meta.kind, meta.deadline));
                Flow::Continue(())
            })?;
        }
    }
    let contents = gather(found.into_iter().map(|(key, kind, deadline)| {
        keyspace.select(key.database);
        let value = if kind == Kind::SortedSet {
            let mut members = Vec::new();
            keyspace.zset_visit(&key.key, Point(0), &mut |_, member, score| {
                members.push((member.to_vec(), score));
                Flow::Continue(())
            })?;
            HiddenValue::SortedSet(members)
        } else {
            HiddenValue::String(keyspace.string(&key.key)?.unwrap_or_default())
        };
        Ok(HiddenKey { key, value, deadline })
    }));
    keyspace.select(selected);
    contents
}

fn check_mode(call: &Call<'_>) -> Outcome<()> {
    match call.from(1) {
        [] => Ok(()),
        [mode] if is(mode, "sync") || is(mode, "async") => Ok(()),
        _ => Err(text::SYNTAX),
    }
}
