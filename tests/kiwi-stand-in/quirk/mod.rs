//! Overrides for the commands that behave differently in Kiwi. Each is built from standard Redis commands.

mod expiry;
mod lists;
mod members;
mod numbers;
mod pages;
mod parts;
mod scan;
mod sorted;
mod vectors;

pub(crate) use pages::MemberCursors;
pub(crate) use scan::Cursors;

use adapter::error::{Outcome, Stop};
use adapter::{Reply, command::arg};

use crate::fault::Fault;
use crate::lossy;
use crate::store::Store;

/// An override for one command.
pub(crate) struct Quirk {
    name: &'static str,
    /// The override is active if any of these faults is enabled.
    pub(crate) faults: &'static [Fault],
    /// The handler. The arity has already been checked against Redis's rules.
    pub(crate) run: fn(&mut Store, &[&[u8]]) -> Outcome<Reply>,
}

const fn bend(
    name: &'static str,
    fault: &'static Fault,
    run: fn(&mut Store, &[&[u8]]) -> Outcome<Reply>,
) -> Quirk {
    Quirk { name, faults: std::slice::from_ref(fault), run }
}

static QUIRKS: &[Quirk] = &[
    bend("setrange", &Fault::Numbers, numbers::setrange),
    bend("incr", &Fault::Numbers, numbers::incr),
    bend("decr", &Fault::Numbers, numbers::incr),
    bend("incrby", &Fault::Numbers, numbers::incr),
    bend("decrby", &Fault::Numbers, numbers::decrby),
    bend("incrbyfloat", &Fault::Numbers, numbers::incrbyfloat),
    bend("expire", &Fault::Expiry, expiry::expire),
    bend("pexpire", &Fault::Expiry, expiry::pexpire),
    bend("expireat", &Fault::Expiry, expiry::expireat),
    bend("pexpireat", &Fault::Expiry, expiry::expireat),
    bend("ttl", &Fault::Expiry, expiry::ttl),
    bend("scan", &Fault::ScanCursors, scan::scan),
    bend("randomkey", &Fault::FirstKey, scan::randomkey),
    bend("hscan", &Fault::MemberCursors, pages::hscan),
    bend("sscan", &Fault::MemberCursors, pages::sscan),
    bend("hset", &Fault::TornWrites, parts::hset),
    bend("mset", &Fault::TornWrites, parts::mset),
    bend("flushall", &Fault::TornWrites, parts::flushall),
    bend("hstrlen", &Fault::LossyReplies, hstrlen),
    bend("del", &Fault::RepeatedMembers, members::del),
    bend("exists", &Fault::RepeatedMembers, members::exists),
    bend("type", &Fault::RepeatedMembers, members::kind),
    bend("srem", &Fault::RepeatedMembers, members::remove),
    bend("zrem", &Fault::RepeatedMembers, members::remove),
    bend("zcard", &Fault::RepeatedMembers, members::zcard),
    Quirk { name: "sadd", faults: &[Fault::LostMembers, Fault::RepeatedMembers], run: members::sadd },
    Quirk { name: "scard", faults: &[Fault::MissingKeys, Fault::RepeatedMembers], run: members::scard },
    bend("linsert", &Fault::Lists, lists::linsert),
    bend("lrange", &Fault::Lists, lists::lrange),
    bend("ltrim", &Fault::Lists, lists::ltrim),
    bend("rpoplpush", &Fault::Lists, lists::rpoplpush),
    bend("lpop", &Fault::MissingKeys, lists::pop),
    bend("rpop", &Fault::MissingKeys, lists::pop),
    Quirk {
        name: "zadd",
        faults: &[Fault::SortedSets, Fault::TinyScores, Fault::RepeatedMembers],
        run: sorted::zadd,
    },
    bend("zrange", &Fault::SortedSets, sorted::zrange),
    bend("zremrangebyrank", &Fault::SortedSets, sorted::zremrangebyrank),
    bend("zrangebyscore", &Fault::SortedSets, sorted::by_score),
    bend("zrevrangebyscore", &Fault::SortedSets, sorted::by_score),
    bend("zcount", &Fault::SortedSets, sorted::zcount),
    Quirk { name: "zinterstore", faults: &[Fault::SortedSets, Fault::Instances], run: sorted::zinterstore },
    bend("zunionstore", &Fault::Instances, sorted::zunionstore),
    bend("vadd", &Fault::NoOptions, vectors::vadd),
    bend("vsim", &Fault::NoOptions, vectors::vsim),
];

/// Returns the override for a command, if any.
pub(crate) fn of(name: &str) -> Option<&'static Quirk> {
    QUIRKS.iter().find(|bend| bend.name == name)
}

/// The error that some commands return where Redis returns 0.
fn key_not_found(key: &[u8]) -> Stop {
    Stop::say(format!("ERR Key not found: {}", lossy::as_text(key)))
}

/// The value of an integer reply, or 0 for any other reply.
fn integer(reply: &Reply) -> i64 {
    if let Reply::Integer(value) = reply { *value } else { 0 }
}

/// Resolves a negative index and clamps it to 0. Redis instead returns an empty range for a stop before the first
/// element.
fn clamped(index: &[u8], len: u64) -> Outcome<Vec<u8>> {
    let index = arg::int(index)?;
    let index = if index < 0 { index.saturating_add_unsigned(len).max(0) } else { index };
    Ok(index.to_string().into_bytes())
}

/// HSTRLEN measures what HGET would show.
fn hstrlen(store: &mut Store, args: &[&[u8]]) -> Outcome<Reply> {
    Ok(match store.run(&[b"hget", args[1], args[2]])? {
        Reply::Bulk(value) => Reply::count(lossy::as_text(&value).len() as u64),
        _ => Reply::Integer(0),
    })
}
