//! HGETEX, HSETEX and HGETDEL of Redis 8, which access fields and also expire or delete them.

use adapter_api::Reply;
use adapter_api::error::{Outcome, Stop};
use adapter_api::events::Class;
use adapter_api::keyspace::{Keyspace, KeyspaceMut, Kind, gather};

use super::expire::deadline_of;
use super::named::{self, BAD_COUNT};
use crate::command::arg::{int, is, meta_of, parse_i64};
use crate::command::wall_clock::TimeFormat;
use crate::command::{Call, legacy, text};

const NO_TIME: Stop = Stop::text("ERR missing expire time");
const BAD_NUMBER: Stop = Stop::text("ERR invalid number of fields");
const TOO_FEW: Stop = Stop::text("ERR wrong number of arguments");
const FIELDS_TWICE: Stop = Stop::text("ERR FIELDS keyword specified multiple times");
const NO_FIELDS: Stop = Stop::text("ERR missing FIELDS argument");
const TWO_CONDITIONS: Stop = Stop::text("ERR Only one of FXX or FNX arguments can be specified");

/// `HGETDEL key FIELDS numfields field [field …]`
pub(super) fn hgetdel(keyspace: &mut dyn KeyspaceMut, call: &Call<'_>) -> Outcome<Reply> {
    let key = call.key();
    let meta = meta_of(&*keyspace, key, Kind::Hash)?;
    let fields = named::parse(call.from(2), BAD_COUNT)?;
    if meta.is_none() {
        return Ok(Reply::Array(vec![Reply::Null; fields.len()]));
    }
    let values = gather(fields.iter().map(|field| keyspace.hash_get(key, field)))?;
    let mut replies = Vec::with_capacity(fields.len());
    for (field, value) in fields.iter().zip(values) {
        // A repeated field is already deleted at its second occurrence.
        let is_there = keyspace.hash_remove(key, field)?;
        replies.push(Reply::bulk_or_null(value.filter(|_| is_there)));
    }
    keyspace.notify_of_change(Class::Hash, "hdel", key);
    Ok(Reply::Array(replies))
}

/// `HGETEX key [EX seconds | PX ms | EXAT time | PXAT ms-time | PERSIST] FIELDS numfields field [field …]`
pub(super) fn hgetex(keyspace: &mut dyn KeyspaceMut, call: &Call<'_>) -> Outcome<Reply> {
    let key = call.key();
    let meta = meta_of(&*keyspace, key, Kind::Hash)?;
    let now = keyspace.now_ms();
    let Options { time, fields, .. } = Options::parse(&*keyspace, call.from(2), Syntax::HGETEX, now)?;
    if meta.is_none() {
        return Ok(Reply::Array(vec![Reply::Null; fields.len()]));
    }
    let values = gather(fields.iter().map(|field| keyspace.hash_get(key, field)))?;
    let mut replies = Vec::with_capacity(fields.len());
    for (field, value) in fields.iter().zip(values) {
        let meta = keyspace.hash_meta(key, field)?;
        replies.push(Reply::bulk_or_null(value.filter(|_| meta.is_some())));
        match (meta, time) {
            (Some(meta), Some(Time::Other)) if meta.deadline.is_some() => {
                keyspace.hash_set_deadline(key, field, None)?;
            }
            (Some(_), Some(Time::Until(deadline))) => expire(keyspace, key, field, deadline)?,
            _ => {}
        }
    }
    let event = match time {
        Some(Time::Until(deadline)) => event_of(deadline, now),
        _ => "hpersist",
    };
    keyspace.notify_of_change(Class::Hash, event, key);
    Ok(Reply::Array(replies))
}

/// `HSETEX key [NX | XX] [FNX | FXX] [EX seconds | PX ms | EXAT time | PXAT ms-time | KEEPTTL] FIELDS numfields field
/// value …`
pub(super) fn hsetex(keyspace: &mut dyn KeyspaceMut, call: &Call<'_>) -> Outcome<Reply> {
    let (key, now) = (call.key(), keyspace.now_ms());
    let Options { time, condition, must_exist, fields: pairs } =
        Options::parse(&*keyspace, call.from(2), Syntax::HSETEX, now)?;
    let meta = meta_of(&*keyspace, key, Kind::Hash)?;
    if must_exist.is_some_and(|must_exist| must_exist != meta.is_some()) {
        return Ok(Reply::Integer(0));
    }
    if let Some(condition) = condition {
        let metas = gather(pairs.as_chunks::<2>().0.iter().map(|pair| keyspace.hash_meta(key, pair[0])))?;
        if metas.iter().any(|meta| meta.is_some() != (condition == Condition::AllExist)) {
            return Ok(Reply::Integer(0));
        }
    }
    for pair in pairs.as_chunks::<2>().0 {
        match time {
            Some(Time::Other) => keyspace.hash_write(key, pair[0], pair[1])?,
            _ => keyspace.hash_put(key, pair[0], pair[1])?,
        };
    }
    keyspace.notify_of_change(Class::Hash, "hset", key);
    if let Some(Time::Until(deadline)) = time {
        for pair in pairs.as_chunks::<2>().0 {
            expire(keyspace, key, pair[0], deadline)?;
        }
        keyspace.notify_of_change(Class::Hash, event_of(deadline, now), key);
    }
    Ok(Reply::Integer(1))
}

/// Sets a field's expiry time, or deletes the field if that time has passed.
fn expire(keyspace: &mut dyn KeyspaceMut, key: &[u8], field: &[u8], deadline: u64) -> Outcome<()> {
    if deadline > keyspace.now_ms() {
        keyspace.hash_set_deadline(key, field, Some(deadline))
    } else {
        keyspace.hash_remove(key, field).map(drop)
    }
}

/// The keyspace event for setting this expiry time.
const fn event_of(deadline: u64, now: u64) -> &'static str {
    if deadline > now { "hexpire" } else { "hdel" }
}

/// The expiry option.
#[derive(Clone, Copy)]
enum Time {
    /// Expire at this log time, in milliseconds.
    Until(u64),
    /// `PERSIST` or `KEEPTTL`.
    Other,
}

/// The field condition of `HSETEX`.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Condition {
    /// `FNX`
    NoneExists,
    /// `FXX`
    AllExist,
}

/// The syntax differences between HGETEX and HSETEX.
#[derive(Clone, Copy)]
struct Syntax {
    name: &'static str,
    /// Arguments per field: 1 for a name, 2 for a name and value.
    width: usize,
    /// The keyword that can replace an expiry time.
    other_time: &'static str,
    has_conditions: bool,
}

impl Syntax {
    const HGETEX: Self = Self { name: "hgetex", width: 1, other_time: "PERSIST", has_conditions: false };
    const HSETEX: Self = Self { name: "hsetex", width: 2, other_time: "KEEPTTL", has_conditions: true };

    fn two_times(self) -> Stop {
        let other = self.other_time;
        Stop::say(format!("ERR Only one of EX, PX, EXAT, PXAT or {other} arguments can be specified"))
    }
}

/// A slice of a command's arguments.
type Args<'a, 'b> = &'a [&'b [u8]];

/// The options, which come in any order.
struct Options<'a, 'b> {
    time: Option<Time>,
    condition: Option<Condition>,
    /// Whether the key must exist (`XX`) or must not (`NX`).
    must_exist: Option<bool>,
    fields: Args<'a, 'b>,
}

impl<'a, 'b> Options<'a, 'b> {
    fn parse(keyspace: &dyn Keyspace, mut args: Args<'a, 'b>, wording: Syntax, now: u64) -> Outcome<Self> {
        let (mut time, mut condition, mut must_exist, mut fields) = (None, None, None, None);
        let has_key_conditions = wording.has_conditions && !legacy::predates_redis_8(keyspace);
        while let [option, rest @ ..] = args {
            args = rest;
            if is(option, "fields") {
                if fields.is_some() {
                    return Err(FIELDS_TWICE);
                }
                let (named, behind) = take_fields(rest, wording)?;
                (fields, args) = (Some(named), behind);
            } else if let Some(format) = TimeFormat::of(option) {
                if time.is_some() {
                    return Err(wording.two_times());
                }
                let (number, behind) = rest.split_first().ok_or(NO_TIME)?;
                time = Some(Time::Until(deadline_of(keyspace, format, int(number)?, now, wording.name)?));
                args = behind;
            } else if is(option, wording.other_time) {
                if time.replace(Time::Other).is_some() {
                    return Err(wording.two_times());
                }
            } else if wording.has_conditions && (is(option, "fnx") || is(option, "fxx")) {
                let wanted = if is(option, "fnx") { Condition::NoneExists } else { Condition::AllExist };
                if condition.replace(wanted).is_some() {
                    return Err(TWO_CONDITIONS);
                }
            } else if has_key_conditions && (is(option, "nx") || is(option, "xx")) {
                let wanted = is(option, "xx");
                if must_exist.replace(wanted) == Some(!wanted) {
                    return Err(text::SYNTAX);
                }
            } else {
                return Err(Stop::say(format!("ERR unknown argument: {}", text::shown(option))));
            }
        }
        Ok(Self { time, condition, must_exist, fields: fields.ok_or(NO_FIELDS)? })
    }
}

/// Parses the count after `FIELDS`, and splits the rest into the fields and the remaining arguments.
fn take_fields<'a, 'b>(args: Args<'a, 'b>, wording: Syntax) -> Outcome<(Args<'a, 'b>, Args<'a, 'b>)> {
    let (count, rest) = args.split_first().ok_or(TOO_FEW)?;
    let count = parse_i64(count).and_then(|count| i32::try_from(count).ok()).filter(|count| *count > 0);
    let count = usize::try_from(count.ok_or(BAD_NUMBER)?).map_err(|_| BAD_NUMBER)?;
    rest.split_at_checked(count.saturating_mul(wording.width)).ok_or(TOO_FEW)
}
