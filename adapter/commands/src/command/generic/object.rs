//! OBJECT. The storages use their own encodings, so ENCODING returns what Redis 7.4 would choose with default limits,
//! as far as the current value determines it.

use adapter_api::Reply;
use adapter_api::error::{Outcome, Stop};
use adapter_api::keyspace::order::{
    HASH_LISTPACK_ENTRIES, INTSET_ENTRIES, LISTPACK_VALUE, SET_LISTPACK_ENTRIES,
};
use adapter_api::keyspace::{Direction, Flow, Keyspace, Kind, Meta, Point};

use super::rdb::listpack;
use crate::command::{Call, arg, legacy};

/// The reply to `OBJECT FREQ` for a key that exists. A server that counts accesses replaces it.
pub const NO_LFU: Stop = Stop::text(
    "ERR An LFU maxmemory policy is not selected, access frequency not tracked. Please note that when switching \
     between policies at runtime LRU and LFU data will take some time to adjust.",
);

/// The longest text of a 64-bit integer.
const MAX_INTEGER_LEN: u64 = 20;
/// The longest string that Redis allocates together with its header.
const MAX_EMBSTR_LEN: u64 = 44;
/// The maximum size of a list with the listpack encoding (`list-max-listpack-size -2`).
const LIST_LISTPACK_BYTES: usize = 8 * 1024;

const HELP: &[&str] = &[
    "OBJECT <subcommand> [<arg> [value] [opt] ...]. Subcommands are:",
    "ENCODING <key>",
    "    Return the kind of internal representation used in order to store the value",
    "    associated with a <key>.",
    "FREQ <key>",
    "    Return the access frequency index of the <key>. The returned integer is",
    "    proportional to the logarithm of the recent access frequency of the key.",
    "IDLETIME <key>",
    "    Return the idle time of the <key>, that is the approximated number of",
    "    seconds elapsed since the last access to the key.",
    "REFCOUNT <key>",
    "    Return the number of references of the value associated with the specified",
    "    <key>.",
    "HELP",
    "    Prints this help.",
];

/// `OBJECT HELP`
pub(super) fn help(_keyspace: &dyn Keyspace, _call: &Call<'_>) -> Outcome<Reply> {
    Ok(Reply::Array(HELP.iter().copied().map(Reply::status).collect()))
}

/// `OBJECT FREQ key`: the storage keeps no frequency.
pub(super) fn freq(keyspace: &dyn Keyspace, call: &Call<'_>) -> Outcome<Reply> {
    match keyspace.meta(call.arg(2))? {
        Some(_) => Err(NO_LFU),
        None => Ok(Reply::Null),
    }
}

/// `OBJECT IDLETIME key`: access times are not stored. Redis answers likewise under an LFU policy.
pub(super) fn idletime(keyspace: &dyn Keyspace, call: &Call<'_>) -> Outcome<Reply> {
    match keyspace.meta(call.arg(2))? {
        Some(_) if legacy::has_zero_idle_time(keyspace) => Ok(Reply::Integer(0)),
        Some(_) => Err(Stop::text("ERR idle time not tracked: this server stores no access times")),
        None => Ok(Reply::Null),
    }
}

/// `OBJECT REFCOUNT key`: values are not shared.
pub(super) fn refcount(keyspace: &dyn Keyspace, call: &Call<'_>) -> Outcome<Reply> {
    Ok(keyspace.meta(call.arg(2))?.map_or(Reply::Null, |_| Reply::Integer(1)))
}

/// `OBJECT ENCODING key`
pub(super) fn encoding(keyspace: &dyn Keyspace, call: &Call<'_>) -> Outcome<Reply> {
    let key = call.arg(2);
    let Some(meta) = keyspace.meta(key)? else { return Ok(Reply::Null) };
    let name = match meta.kind {
        Kind::String => string(keyspace, key, &meta)?,
        Kind::List => list(keyspace, key)?,
        Kind::Set => set(keyspace, key, &meta)?,
        Kind::SortedSet => sorted_set(keyspace, key, &meta)?,
        Kind::Hash => hash(keyspace, key, &meta)?,
        Kind::Stream => "stream",
        Kind::Json | Kind::VectorSet | Kind::RedisBloom | Kind::ValkeyBloom => "raw",
    };
    Ok(Reply::bulk(name.as_bytes()))
}

fn string(keyspace: &dyn Keyspace, key: &[u8], meta: &Meta) -> Outcome<&'static str> {
    if meta.len > MAX_EMBSTR_LEN {
        return Ok("raw");
    }
    if meta.len > MAX_INTEGER_LEN {
        return Ok("embstr");
    }
    let value = keyspace.string(key)?.unwrap_or_default();
    Ok(if arg::parse_i64(&value).is_some() { "int" } else { "embstr" })
}

fn list(keyspace: &dyn Keyspace, key: &[u8]) -> Outcome<&'static str> {
    let mut bytes = listpack::EMPTY_SIZE;
    keyspace.list_visit(key, 0, Direction::Forward, &mut |_, element| {
        bytes += listpack::entry_size(element);
        go_on_if(bytes <= LIST_LISTPACK_BYTES)
    })?;
    Ok(if bytes <= LIST_LISTPACK_BYTES { "listpack" } else { "quicklist" })
}

fn set(keyspace: &dyn Keyspace, key: &[u8], meta: &Meta) -> Outcome<&'static str> {
    let mut integers = meta.len <= INTSET_ENTRIES;
    let mut short = meta.len <= SET_LISTPACK_ENTRIES;
    if integers || short {
        keyspace.set_visit(key, Point(0), &mut |_, member| {
            integers &= arg::parse_i64(member).is_some();
            short &= member.len() <= LISTPACK_VALUE;
            go_on_if(integers || short)
        })?;
    }
    Ok(match (integers, short) {
        (true, _) => "intset",
        (false, true) => "listpack",
        (false, false) => "hashtable",
    })
}

fn sorted_set(keyspace: &dyn Keyspace, key: &[u8], meta: &Meta) -> Outcome<&'static str> {
    let mut short = meta.len <= SET_LISTPACK_ENTRIES;
    if short {
        keyspace.zset_visit(key, Point(0), &mut |_, member, _| {
            short &= member.len() <= LISTPACK_VALUE;
            go_on_if(short)
        })?;
    }
    Ok(if short { "listpack" } else { "skiplist" })
}

fn hash(keyspace: &dyn Keyspace, key: &[u8], meta: &Meta) -> Outcome<&'static str> {
    let (mut short, mut timed) = (meta.len <= HASH_LISTPACK_ENTRIES, false);
    if short {
        keyspace.hash_visit_metas(key, Point(0), &mut |_, field, value, meta| {
            short &= field.len() <= LISTPACK_VALUE && value.len() <= LISTPACK_VALUE;
            timed |= meta.deadline.is_some();
            go_on_if(short)
        })?;
    }
    Ok(match (short, timed) {
        (false, _) => "hashtable",
        (true, false) => "listpack",
        // The Redis 7.4 encoding of a small hash with field TTLs.
        (true, true) => "listpackex",
    })
}

fn go_on_if(condition: bool) -> Flow {
    if condition { Flow::Continue(()) } else { Flow::Break(()) }
}

#[cfg(test)]
mod tests {
    use adapter_api::KeyspaceMut;
    use adapter_api::version::WITH_UNKNOWN_IDLE_TIME;
    use adapter_memory::MemoryKeyspace;

    use super::*;
    use crate::transcript::run;

    #[test]
    fn an_unknown_idle_time_is_an_error() {
        let mut keyspace = MemoryKeyspace::new(1);
        run(&mut keyspace, "SET k v");
        assert!(run(&mut keyspace, "OBJECT IDLETIME k").starts_with("-ERR idle time not tracked"));
        keyspace.set_cluster_version(WITH_UNKNOWN_IDLE_TIME - 1);
        assert_eq!(run(&mut keyspace, "OBJECT IDLETIME k"), ":0");
    }

    #[test]
    fn the_encoding_changes_above_each_length_limit() {
        // A long listpack entry has a 5-byte header and a 2-byte back length.
        let element = LIST_LISTPACK_BYTES - listpack::EMPTY_SIZE - 7;
        for (limit, command, small, large) in [
            (MAX_INTEGER_LEN as usize, "SET k #", "'int'", "'embstr'"),
            (MAX_EMBSTR_LEN as usize, "SET k #", "'embstr'", "'raw'"),
            (element, "RPUSH k #", "'listpack'", "'quicklist'"),
            (LISTPACK_VALUE, "SADD k #", "'listpack'", "'hashtable'"),
            (LISTPACK_VALUE, "ZADD k 1 #", "'listpack'", "'skiplist'"),
            (LISTPACK_VALUE, "HSET k # v", "'listpack'", "'hashtable'"),
        ] {
            for len in limit - 1..=limit + 1 {
                let mut keyspace = MemoryKeyspace::new(1);
                run(&mut keyspace, &command.replace('#', &format!("-{}", "1".repeat(len - 1))));
                let expected = if len > limit { large } else { small };
                assert_eq!(run(&mut keyspace, "OBJECT ENCODING k"), expected, "{command} {len}");
            }
        }
    }
}
