//! Kiwi's set and sorted set quirks: duplicate arguments that corrupt the cardinality, lost members, and SCARD of a
//! missing key.
//!
//! Kiwi stores a key's cardinality separately and trusts it. At 0, the key is deleted with any remaining members. Below
//! 0, the key exists even if it is empty, and rejects new members.

use std::collections::HashSet;

use adapter::Reply;
use adapter::error::{Outcome, Stop};
use adapter::keyspace::Kind;

use super::{integer, key_not_found};
use crate::fault::Fault;
use crate::lossy;
use crate::store::Store;

/// SREM, ZREM: counts an existing member once per occurrence in the arguments.
pub(super) fn remove(store: &mut Store, args: &[&[u8]]) -> Outcome<Reply> {
    let (key, sorted) = (args[1], args[0].eq_ignore_ascii_case(b"zrem"));
    let (probe, kind): (&[u8], _) =
        if sorted { (b"zscore", Kind::SortedSet) } else { (b"sismember", Kind::Set) };
    let mut counted = 0;
    for member in &args[2..] {
        counted += match store.run(&[probe, key, member])? {
            Reply::Double(_) => 1,
            other => integer(&other),
        };
    }
    let removed = integer(&store.run(args)?);
    store.add_surplus(key, kind, counted - removed);
    if counted > 0 && count(store, key)? == 0 {
        store.run(&[b"del", key])?;
    }
    Ok(Reply::Integer(counted))
}

/// The cardinality that Kiwi would have stored for a key.
pub(super) fn count(store: &Store, key: &[u8]) -> Outcome<i64> {
    let there = store.meta(key)?.map_or(0, |meta| meta.len as i64);
    Ok(there - store.surplus(key).map_or(0, |(_, surplus)| surplus))
}

/// Rejects new members if the stored cardinality is negative.
pub(super) fn check_count(store: &Store, key: &[u8], text: &'static str) -> Outcome<()> {
    if count(store, key)? < 0 { Err(Stop::text(text)) } else { Ok(()) }
}

/// Whether a key has no members but still exists because its stored cardinality is wrong.
fn is_ghost(store: &Store, key: &[u8]) -> Outcome<bool> {
    Ok(store.surplus(key).is_some() && store.meta(key)?.is_none())
}

/// SCARD and ZCARD return the stored cardinality, even if it is negative.
pub(super) fn zcard(store: &mut Store, args: &[&[u8]]) -> Outcome<Reply> {
    store.run(args)?;
    Ok(Reply::Integer(count(store, args[1])?))
}

/// A missing key is an error.
pub(super) fn scard(store: &mut Store, args: &[&[u8]]) -> Outcome<Reply> {
    let missing = store.meta(args[1])?.is_none() && !is_ghost(store, args[1])?;
    if missing && store.has(Fault::MissingKeys) {
        return Err(key_not_found(args[1]));
    }
    zcard(store, args)
}

/// Stores only the first of several members that are equal after lossy UTF-8 conversion.
pub(super) fn sadd(store: &mut Store, args: &[&[u8]]) -> Outcome<Reply> {
    check_count(store, args[1], "ERR Invalid argument: set size overflow")?;
    let (head, members) = args.split_at(2);
    let mut met = HashSet::new();
    let collide = store.has(Fault::LostMembers);
    let kept = members.iter().filter(|member| !collide || met.insert(lossy::as_text(member)));
    store.run(&head.iter().chain(kept).copied().collect::<Vec<_>>())
}

/// Also deletes empty keys that exist only through a wrong cardinality.
pub(super) fn del(store: &mut Store, args: &[&[u8]]) -> Outcome<Reply> {
    let keys: HashSet<&[u8]> = args[1..].iter().copied().collect();
    let mut ghosts = 0;
    for key in keys {
        ghosts += i64::from(is_ghost(store, key)?);
    }
    Ok(Reply::Integer(integer(&store.run(args)?) + ghosts))
}

/// Also counts empty keys that exist only through a wrong cardinality.
pub(super) fn exists(store: &mut Store, args: &[&[u8]]) -> Outcome<Reply> {
    let mut there = integer(&store.run(args)?);
    for key in &args[1..] {
        there += i64::from(is_ghost(store, key)?);
    }
    Ok(Reply::Integer(there))
}

/// TYPE, including for empty keys that exist only through a wrong cardinality.
pub(super) fn kind(store: &mut Store, args: &[&[u8]]) -> Outcome<Reply> {
    match store.surplus(args[1]) {
        Some((kind, _)) if is_ghost(store, args[1])? => {
            Ok(Reply::status(if kind == Kind::Set { "set" } else { "zset" }))
        }
        _ => store.run(args),
    }
}
