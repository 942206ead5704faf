//! DUMP and RESTORE, with payloads that are interchangeable with those of Redis.

use adapter_api::Reply;
use adapter_api::error::{Outcome, Stop};
use adapter_api::events::Class;
use adapter_api::keyspace::{Direction, End, Flow, Keyspace, KeyspaceMut, Kind, Meta, ScoreStart};
use adapter_api::usage::Charge;
use bytes::Bytes;

use super::rdb::value::Item;
use super::rdb::writer::{put_length, put_score, put_string, put_time};
use super::rdb::{self, Dialect, types, value};
use crate::command::arg::{self, int_at_least, is};
use crate::command::stream::entries;
use crate::command::wall_clock::{to_log_time, to_unix_time};
use crate::command::{Call, hash, json, legacy, meter, text};

const BUSY_KEY: Stop = Stop::text("BUSYKEY Target key name already exists.");
const BAD_TTL: &str = "ERR Invalid TTL value, must be >= 0";
const BAD_IDLE_TIME: &str = "ERR Invalid IDLETIME value, must be >= 0";
const BAD_FREQUENCY: Stop = Stop::text("ERR Invalid FREQ value, must be >= 0 and <= 255");

/// `DUMP key`
pub(super) fn dump(keyspace: &dyn Keyspace, call: &Call<'_>) -> Outcome<Reply> {
    let key = call.key();
    match keyspace.meta(key)? {
        Some(meta) => Ok(Reply::Bulk(payload(keyspace, key, &meta)?)),
        None => Ok(Reply::Null),
    }
}

fn payload(keyspace: &dyn Keyspace, key: &[u8], meta: &Meta) -> Outcome<Bytes> {
    let mut body = Vec::new();
    match meta.kind {
        Kind::String => {
            body.push(types::STRING);
            put_string(&mut body, &keyspace.string(key)?.unwrap_or_default());
        }
        Kind::List => {
            start(&mut body, types::LIST, meta);
            keyspace.list_visit(key, 0, Direction::Forward, &mut |_, element| {
                put_string(&mut body, element);
                meter::pack(keyspace);
                Flow::Continue(())
            })?;
        }
        Kind::Set => {
            start(&mut body, types::SET, meta);
            keyspace.set_visit_all(key, &mut |member| {
                put_string(&mut body, member);
                meter::pack(keyspace);
                Flow::Continue(())
            })?;
        }
        Kind::SortedSet => {
            start(&mut body, types::ZSET_2, meta);
            // Descending order, as in Redis, which loads that order fastest.
            keyspace.zset_visit_by_score(
                key,
                ScoreStart::Edge,
                Direction::Backward,
                &mut |member, score| {
                    put_string(&mut body, member);
                    meter::pack(keyspace);
                    put_score(&mut body, score);
                    Flow::Continue(())
                },
            )?;
        }
        Kind::Hash => body = encode_hash(keyspace, key)?,
        Kind::Stream => return rdb::stream_dump::payload(keyspace, key),
        Kind::VectorSet => rdb::vector_set::put(&mut body, keyspace, key)?,
        Kind::RedisBloom | Kind::ValkeyBloom => body = rdb::bloom::body(keyspace, key)?,
        Kind::Json => rdb::json::put(&mut body, &json::text(keyspace, key)?),
    }
    Ok(rdb::seal(body))
}

/// Encodes a plain hash first, and starts over with the field-TTL format if any field has an expiry time.
fn encode_hash(keyspace: &dyn Keyspace, key: &[u8]) -> Outcome<Vec<u8>> {
    let (mut body, mut deadlines) = (vec![types::HASH], Vec::new());
    put_length(&mut body, keyspace.hash_len(key)?);
    keyspace.hash_visit_all(key, &mut |field, value, meta| {
        deadlines.extend(meta.deadline);
        put_string(&mut body, field);
        meter::pack(keyspace);
        put_string(&mut body, value);
        meter::pack(keyspace);
        Flow::Continue(())
    })?;
    let Some(first) = deadlines.into_iter().min() else { return Ok(body) };
    keyspace.charge(Charge::Release(body.len() as u64))?;
    body.clear();
    body.push(types::HASH_TIMED);
    put_time(&mut body, to_unix_time(keyspace)?(first));
    put_length(&mut body, keyspace.hash_len(key)?);
    keyspace.hash_visit_all(key, &mut |field, value, meta| {
        // 0 means no expiry; otherwise 1 plus the offset from the earliest expiry time.
        put_length(&mut body, meta.deadline.map_or(0, |deadline| deadline.saturating_sub(first) + 1));
        put_string(&mut body, field);
        meter::pack(keyspace);
        put_string(&mut body, value);
        meter::pack(keyspace);
        Flow::Continue(())
    })?;
    Ok(body)
}

fn start(body: &mut Vec<u8>, kind: u8, meta: &Meta) {
    body.push(kind);
    put_length(body, meta.len);
}

/// The options of RESTORE that matter here; IDLETIME and FREQ are checked, but eviction does not use them.
#[derive(Default)]
struct Options {
    replace: bool,
    absolute: bool,
}

impl Options {
    fn parse(mut words: &[&[u8]]) -> Outcome<Self> {
        let mut options = Self::default();
        let (mut idle_time, mut frequency) = (false, false);
        while let [word, rest @ ..] = words {
            words = rest;
            if is(word, "replace") {
                options.replace = true;
            } else if is(word, "absttl") {
                options.absolute = true;
            } else if is(word, "idletime") && !rest.is_empty() && !frequency {
                arg::int(rest[0])?;
                int_at_least(rest[0], 0, BAD_IDLE_TIME)?;
                idle_time = true;
                words = &rest[1..];
            } else if is(word, "freq") && !rest.is_empty() && !idle_time {
                if !(0..=255).contains(&arg::int(rest[0])?) {
                    return Err(BAD_FREQUENCY);
                }
                frequency = true;
                words = &rest[1..];
            } else {
                return Err(text::SYNTAX);
            }
        }
        Ok(options)
    }
}

/// A payload that has been checked.
enum Payload<'a> {
    Stream(Box<rdb::stream::Payload<'a>>),
    Json(json::Text),
    VectorSet(rdb::vector_set::Payload<'a>),
    Bloom(rdb::bloom::Payload<'a>),
    Other(&'a [u8], Dialect),
}

impl<'a> Payload<'a> {
    fn open(payload: &'a [u8], cluster_version: u16) -> Outcome<Self> {
        let (body, dialect) = rdb::open(payload, cluster_version)?;
        if rdb::stream::is_stream(body, dialect) {
            Ok(Self::Stream(Box::new(rdb::stream::Payload::open(body, dialect)?)))
        } else if let Some(document) = rdb::json::open(body, dialect, cluster_version)? {
            Ok(Self::Json(document))
        } else if !legacy::lacks_vector_sets(cluster_version)
            && let Some(vectors) = rdb::vector_set::Payload::open(body)?
        {
            Ok(Self::VectorSet(vectors))
        } else if !legacy::payloads::lacks_bloom_filters(cluster_version)
            && let Some(filter) = rdb::bloom::Payload::open(body)?
        {
            Ok(Self::Bloom(filter))
        } else {
            value::check(body, dialect).map(|()| Self::Other(body, dialect))
        }
    }

    /// Returns whether the key was created.
    fn store(self, keyspace: &mut dyn KeyspaceMut, key: &[u8]) -> Outcome<bool> {
        match self {
            Self::Stream(stream) => add_stream(keyspace, key, *stream).map(|()| true),
            Self::Json(document) => document.store(keyspace, key).map(|()| true),
            Self::VectorSet(vectors) => vectors.store(keyspace, key).map(|()| true),
            Self::Bloom(filter) => filter.store(keyspace, key).map(|()| true),
            Self::Other(body, dialect) => decode(keyspace, key, body, dialect),
        }
    }
}

/// `RESTORE key ttl serialized-value [REPLACE] [ABSTTL] [IDLETIME seconds] [FREQ frequency]`
pub(super) fn restore(keyspace: &mut dyn KeyspaceMut, call: &Call<'_>) -> Outcome<Reply> {
    let options = Options::parse(call.from(4))?;
    let key = call.key();
    let exists = keyspace.meta(key)?.is_some();
    if exists && !options.replace {
        return Err(BUSY_KEY);
    }
    call.int(2)?;
    let ttl = int_at_least(call.arg(2), 0, BAD_TTL)?;
    let payload = Payload::open(call.arg(3), keyspace.cluster_version())?;
    let now = keyspace.now_ms();
    let deadline = match ttl {
        0 => None,
        _ if options.absolute => Some(to_log_time(&*keyspace, ttl, true)?),
        // An overflow wraps to a time in the past, as in Redis.
        _ => Some(ttl.wrapping_add_unsigned(now)),
    };
    if exists {
        keyspace.remove(key)?;
    }
    match deadline.map(|deadline| u64::try_from(deadline).unwrap_or(0)) {
        Some(deadline) if deadline <= now => {
            if exists {
                keyspace.notify(Class::Generic, "del", key);
            }
        }
        deadline => {
            // No key is created if all fields of a hash have expired.
            if payload.store(keyspace, key)? {
                if deadline.is_some() {
                    keyspace.set_deadline(key, deadline)?;
                }
                keyspace.notify(Class::Generic, "restore", key);
            } else if exists {
                keyspace.notify(Class::Generic, "del", key);
            }
        }
    }
    Ok(Reply::OK)
}

/// Writes the value, skipping expired fields. Returns whether anything was written.
fn decode(keyspace: &mut dyn KeyspaceMut, key: &[u8], body: &[u8], dialect: Dialect) -> Outcome<bool> {
    let (mut is_there, now_ms) = (false, keyspace.now_ms());
    value::visit(body, dialect, &mut |mut item| {
        if let Item::TimedField(_, _, deadline) = &mut item {
            let converted = to_log_time(&*keyspace, deadline.cast_signed(), true)?;
            *deadline = converted.unsigned_abs().min(hash::MAX_FIELD_DEADLINE);
        }
        if matches!(item, Item::TimedField(_, _, deadline) if deadline <= now_ms) {
            return Ok(());
        }
        is_there = true;
        match item {
            Item::String(value) => keyspace.string_put(key, value, None),
            Item::Element(element) => keyspace.list_push(key, End::Tail, element),
            Item::Member(member) => keyspace.set_put(key, member).map(drop),
            Item::Scored(member, score) => keyspace.zset_put(key, member, score).map(drop),
            Item::Field(field, value) => keyspace.hash_put(key, field, value).map(drop),
            Item::TimedField(field, value, deadline) => {
                keyspace.hash_put(key, field, value)?;
                keyspace.hash_set_deadline(key, field, Some(deadline))
            }
        }
    })?;
    Ok(is_there)
}

fn add_stream(keyspace: &mut dyn KeyspaceMut, key: &[u8], stream: rdb::stream::Payload<'_>) -> Outcome<()> {
    let mut head = stream.head;
    head.save(keyspace, key)?;
    stream.visit(|id, fields| entries::put(keyspace, key, id, fields))?;
    for group in &stream.groups {
        group.add_to(keyspace, key, &mut head)?;
    }
    stream.producers.add_to(keyspace, key)?;
    head.save(keyspace, key)
}
