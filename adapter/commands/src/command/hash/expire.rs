//! Hash field expiry: HEXPIRE, HPEXPIRE, HEXPIREAT, HPEXPIREAT, HTTL, HPTTL, HEXPIRETIME, HPEXPIRETIME, HPERSIST.

use adapter_api::Reply;
use adapter_api::error::{Outcome, Stop};
use adapter_api::events::Class;
use adapter_api::keyspace::{FieldMeta, Keyspace, KeyspaceMut, Kind, gather};

use super::named::{self, BAD_COUNT, BAD_COUNT_TO_EXPIRE};
use crate::command::arg::{is, meta_of, parse_i64};
use crate::command::generic::Condition;
use crate::command::wall_clock::{TimeFormat, invalid_time, to_log_time, to_unix_time};
use crate::command::{Call, legacy};

/// The maximum expiry time of a field in Unix milliseconds. Redis limits it to 46 bits.
pub const MAX_FIELD_DEADLINE: u64 = (1 << 46) - 1;

const NEGATIVE: Stop = Stop::text("ERR invalid expire time, must be >= 0");

/// The per-field reply codes.
const NO_FIELD: Reply = Reply::Integer(-2);
const NO_DEADLINE: Reply = Reply::Integer(-1);
const NOT_MET: Reply = Reply::Integer(0);
const DONE: Reply = Reply::Integer(1);
const DELETED: Reply = Reply::Integer(2);

/// `HEXPIRE key seconds [NX | XX | GT | LT] FIELDS numfields field [field …]`
pub(super) fn hexpire(keyspace: &mut dyn KeyspaceMut, call: &Call<'_>) -> Outcome<Reply> {
    set(keyspace, call, TimeFormat::EX, "hexpire")
}

/// `HPEXPIRE key milliseconds [NX | XX | GT | LT] FIELDS numfields field [field …]`
pub(super) fn hpexpire(keyspace: &mut dyn KeyspaceMut, call: &Call<'_>) -> Outcome<Reply> {
    set(keyspace, call, TimeFormat::PX, "hpexpire")
}

/// `HEXPIREAT key unix-time-seconds [NX | XX | GT | LT] FIELDS numfields field [field …]`
pub(super) fn hexpireat(keyspace: &mut dyn KeyspaceMut, call: &Call<'_>) -> Outcome<Reply> {
    set(keyspace, call, TimeFormat::EXAT, "hexpireat")
}

/// `HPEXPIREAT key unix-time-milliseconds [NX | XX | GT | LT] FIELDS numfields field [field …]`
pub(super) fn hpexpireat(keyspace: &mut dyn KeyspaceMut, call: &Call<'_>) -> Outcome<Reply> {
    set(keyspace, call, TimeFormat::PXAT, "hpexpireat")
}

fn set(keyspace: &mut dyn KeyspaceMut, call: &Call<'_>, format: TimeFormat, name: &str) -> Outcome<Reply> {
    let key = call.key();
    let meta = meta_of(&*keyspace, key, Kind::Hash)?;
    let now = keyspace.now_ms();
    let deadline = deadline_of(&*keyspace, format, call.int(2)?, now, name)?;
    let free_form = free_form(call.from(3)).filter(|_| !legacy::predates_redis_8(keyspace));
    let (condition, fields) = match (free_form, Condition::of(call.arg(3))) {
        (Some(parsed), _) => parsed,
        (None, Some(condition)) => (condition, named::parse(call.from(4), BAD_COUNT_TO_EXPIRE)?),
        (None, None) => (Condition::default(), named::parse(call.from(3), BAD_COUNT_TO_EXPIRE)?),
    };
    if meta.is_none() {
        return Ok(Reply::Array(vec![NO_FIELD; fields.len()]));
    }
    let mut replies = Vec::with_capacity(fields.len());
    for field in fields {
        // Look up each occurrence of a repeated field, because the first may have deleted it. Every storage keeps
        // expiry times with the field names, so this read never waits for a value.
        let reply = match keyspace.hash_meta(key, field)? {
            None => NO_FIELD,
            Some(meta) if !condition.allows(meta.deadline, deadline as i64) => NOT_MET,
            Some(_) if deadline <= now => {
                keyspace.hash_remove(key, field)?;
                DELETED
            }
            Some(_) => {
                keyspace.hash_set_deadline(key, field, Some(deadline))?;
                DONE
            }
        };
        replies.push(reply);
    }
    let event = if deadline <= now { "hdel" } else { "hexpire" };
    keyspace.notify_of_change(Class::Hash, event, key);
    Ok(Reply::Array(replies))
}

/// The condition and the fields of a valid call that Redis 7.4 would reject: one with several conditions, as in Valkey, or
/// with a condition after the fields, as in Redis 8. `args` follow the time.
fn free_form<'a, 'b>(args: &'a [&'b [u8]]) -> Option<(Condition, &'a [&'b [u8]])> {
    let (before, rest) = args.split_at(args.iter().position(|word| is(word, "fields"))?);
    let [_, count, rest @ ..] = rest else { return None };
    let count = usize::try_from(parse_i64(count)?).ok().filter(|count| *count > 0)?;
    let (fields, after) = rest.split_at_checked(count)?;
    if before.len() <= 1 && after.is_empty() {
        return None;
    }
    Some((Condition::parse(&[before, after].concat()).ok()?, fields))
}

/// Converts an argument to an expiry time in log time. `name` is that of the command, for its error.
pub(super) fn deadline_of(
    keyspace: &dyn Keyspace,
    format: TimeFormat,
    number: i64,
    now: u64,
    name: &str,
) -> Outcome<u64> {
    if number < 0 {
        return Err(NEGATIVE);
    }
    let time = format.to_ms(number, now).filter(|time| time.cast_unsigned() <= MAX_FIELD_DEADLINE);
    let deadline = to_log_time(keyspace, time.ok_or_else(|| invalid_time(name))?, format.is_absolute)?;
    Ok(deadline.cast_unsigned().min(MAX_FIELD_DEADLINE))
}

/// `HPERSIST key FIELDS numfields field [field …]`
pub(super) fn hpersist(keyspace: &mut dyn KeyspaceMut, call: &Call<'_>) -> Outcome<Reply> {
    let key = call.key();
    let meta = meta_of(&*keyspace, key, Kind::Hash)?;
    let fields = named::parse(call.from(2), BAD_COUNT)?;
    if meta.is_none() {
        return Ok(Reply::Array(vec![NO_FIELD; fields.len()]));
    }
    let mut replies = Vec::with_capacity(fields.len());
    for field in fields {
        replies.push(match keyspace.hash_meta(key, field)? {
            None => NO_FIELD,
            Some(FieldMeta { deadline: None }) => NO_DEADLINE,
            Some(_) => {
                keyspace.hash_set_deadline(key, field, None)?;
                DONE
            }
        });
    }
    Ok(Reply::Array(replies))
}

/// `HTTL key FIELDS numfields field [field …]`
pub(super) fn httl(keyspace: &dyn Keyspace, call: &Call<'_>) -> Outcome<Reply> {
    let now = keyspace.now_ms();
    answer(keyspace, call, |deadline| to_seconds(deadline.saturating_sub(now)))
}

/// `HPTTL key FIELDS numfields field [field …]`
pub(super) fn hpttl(keyspace: &dyn Keyspace, call: &Call<'_>) -> Outcome<Reply> {
    let now = keyspace.now_ms();
    answer(keyspace, call, |deadline| deadline.saturating_sub(now))
}

/// `HEXPIRETIME key FIELDS numfields field [field …]`
pub(super) fn hexpiretime(keyspace: &dyn Keyspace, call: &Call<'_>) -> Outcome<Reply> {
    let unix = to_unix_time(keyspace)?;
    answer(keyspace, call, |deadline| to_seconds(unix(deadline)))
}

/// `HPEXPIRETIME key FIELDS numfields field [field …]`
pub(super) fn hpexpiretime(keyspace: &dyn Keyspace, call: &Call<'_>) -> Outcome<Reply> {
    answer(keyspace, call, to_unix_time(keyspace)?)
}

fn answer(keyspace: &dyn Keyspace, call: &Call<'_>, number: impl Fn(u64) -> u64) -> Outcome<Reply> {
    let meta = meta_of(keyspace, call.key(), Kind::Hash)?;
    let fields = named::parse(call.from(2), BAD_COUNT)?;
    if meta.is_none() {
        return Ok(Reply::Array(vec![NO_FIELD; fields.len()]));
    }
    let metas = gather(fields.iter().map(|field| keyspace.hash_meta(call.key(), field)))?;
    let replies = metas.into_iter().map(|meta| match meta {
        None => NO_FIELD,
        Some(FieldMeta { deadline: None }) => NO_DEADLINE,
        Some(FieldMeta { deadline: Some(deadline) }) => Reply::count(number(deadline)),
    });
    Ok(Reply::Array(replies.collect()))
}

/// Rounds up to seconds. As in Redis, this differs from key TTLs, which round to the nearest.
fn to_seconds(ms: u64) -> u64 {
    ms.div_ceil(1000)
}
