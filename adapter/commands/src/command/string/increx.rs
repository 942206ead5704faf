//! INCREX: an increment with bounds and an expiry, as rate limiters need it.

use adapter_api::Reply;
use adapter_api::error::{Outcome, Stop};
use adapter_api::events::Class;
use adapter_api::keyspace::{KeyspaceMut, Kind};
use bytes::Bytes;

use super::counter::number;
use super::expiry::Expiry;
use crate::command::arg::{is, meta_of, parse_i64};
use crate::command::number::{Extended, format_i64};
use crate::command::{Call, text};

const BOUNDS_CROSS: Stop = Stop::text("ERR LBOUND can't be greater than UBOUND");
const ENX_ALONE: Stop = Stop::text("ERR ENX flag requires an expiration");

/// What differs between `BYINT` and `BYFLOAT`.
trait Number: Copy + PartialOrd {
    const ZERO: Self;
    /// Completes "… is not" in errors.
    const NOUN: &'static str;
    const EVENT: &'static str;
    /// The difference between the old value and a bound cannot be represented.
    const STEP_TOO_LARGE: Stop;

    fn parse(text: &[u8]) -> Option<Self>;
    /// The lowest and the highest value.
    fn range() -> (Self, Self);
    fn plus(self, other: Self) -> Option<Self>;
    fn minus(self, other: Self) -> Option<Self>;
    fn text(self) -> Bytes;
    fn reply(self) -> Reply;

    fn invalid(what: &str) -> Stop {
        Stop::say(format!("ERR {what} is not {}", Self::NOUN))
    }
}

impl Number for i64 {
    const ZERO: Self = 0;
    const NOUN: &'static str = "an integer or out of range";
    const EVENT: &'static str = "incrby";
    const STEP_TOO_LARGE: Stop = Stop::text("ERR applied increment would overflow");

    fn parse(text: &[u8]) -> Option<Self> {
        parse_i64(text)
    }

    fn range() -> (Self, Self) {
        (Self::MIN, Self::MAX)
    }

    fn plus(self, other: Self) -> Option<Self> {
        self.checked_add(other)
    }

    fn minus(self, other: Self) -> Option<Self> {
        self.checked_sub(other)
    }

    fn text(self) -> Bytes {
        format_i64(self)
    }

    fn reply(self) -> Reply {
        Reply::Integer(self)
    }
}

impl Number for Extended {
    const ZERO: Self = Self::ZERO;
    const NOUN: &'static str = "a valid float";
    const EVENT: &'static str = "incrbyfloat";
    const STEP_TOO_LARGE: Stop = Stop::text("ERR applied increment would be Infinity");

    fn parse(text: &[u8]) -> Option<Self> {
        Self::parse(text)
    }

    fn range() -> (Self, Self) {
        (Self::largest().negated(), Self::largest())
    }

    fn plus(self, other: Self) -> Option<Self> {
        self.sum(other)
    }

    fn minus(self, other: Self) -> Option<Self> {
        self.sum(other.negated())
    }

    fn text(self) -> Bytes {
        self.format().into()
    }

    fn reply(self) -> Reply {
        Reply::Decimal(self.text())
    }
}

#[derive(Clone, Copy)]
enum Increment {
    Integer(i64),
    Float(Extended),
}

#[derive(Default)]
struct Options<'a> {
    increment: Option<Increment>,
    saturates: bool,
    lower: Option<&'a [u8]>,
    upper: Option<&'a [u8]>,
    expiry: Option<Expiry<'a>>,
    persists: bool,
    /// `ENX`: the expiry applies only to a key that has none.
    keeps_deadline: bool,
}

impl<'a> Options<'a> {
    /// Each option may be given once.
    fn parse(mut args: &[&'a [u8]]) -> Outcome<Self> {
        let mut options = Self::default();
        while let [option, rest @ ..] = args {
            args = rest;
            let has_time = options.persists || options.expiry.is_some();
            if is(option, "saturate") && !options.saturates {
                options.saturates = true;
            } else if is(option, "persist") && !has_time && !options.keeps_deadline {
                options.persists = true;
            } else if is(option, "enx") && !options.persists && !options.keeps_deadline {
                options.keeps_deadline = true;
            } else {
                let (value, rest) = rest.split_first().ok_or(text::SYNTAX)?;
                options.parse_with_value(option, value, has_time)?;
                args = rest;
            }
        }
        Ok(options)
    }

    fn parse_with_value(&mut self, option: &[u8], value: &'a [u8], has_time: bool) -> Outcome<()> {
        if is(option, "byint") && self.increment.is_none() {
            self.increment = Some(Increment::Integer(parsed(value, "Increment")?));
        } else if is(option, "byfloat") && self.increment.is_none() {
            let increment: Extended = parsed(value, "Increment")?;
            if !increment.is_finite() {
                return Err(Stop::text("ERR BYFLOAT increment cannot be Infinity"));
            }
            self.increment = Some(Increment::Float(increment));
        } else if is(option, "lbound") && self.lower.is_none() {
            self.lower = Some(value);
        } else if is(option, "ubound") && self.upper.is_none() {
            self.upper = Some(value);
        } else {
            self.expiry = Some(Expiry::option(option, value).filter(|_| !has_time).ok_or(text::SYNTAX)?);
        }
        Ok(())
    }

    fn bounds<N: Number>(&self) -> Outcome<(N, N)> {
        let (lowest, highest) = N::range();
        let lower = self.lower.map_or(Ok(lowest), |text| parsed(text, "LBOUND"))?;
        let upper = self.upper.map_or(Ok(highest), |text| parsed(text, "UBOUND"))?;
        if lower > upper { Err(BOUNDS_CROSS) } else { Ok((lower, upper)) }
    }
}

fn parsed<N: Number>(text: &[u8], what: &str) -> Outcome<N> {
    N::parse(text).ok_or_else(|| N::invalid(what))
}

/// `INCREX key [BYINT integer | BYFLOAT float] [SATURATE] [LBOUND lower] [UBOUND upper] [EX seconds | PX milliseconds |
/// EXAT … | PXAT … | PERSIST] [ENX]`: returns the value and the increment that was applied.
pub(super) fn increx(keyspace: &mut dyn KeyspaceMut, call: &Call<'_>) -> Outcome<Reply> {
    let options = Options::parse(call.from(2))?;
    match options.increment.unwrap_or(Increment::Integer(1)) {
        Increment::Integer(increment) => add(keyspace, call.key(), increment, &options),
        Increment::Float(increment) => add(keyspace, call.key(), increment, &options),
    }
}

fn add<N: Number>(
    keyspace: &mut dyn KeyspaceMut,
    key: &[u8],
    increment: N,
    options: &Options<'_>,
) -> Outcome<Reply> {
    let (lower, upper) = options.bounds::<N>()?;
    if options.keeps_deadline && options.expiry.is_none() {
        return Err(ENX_ALONE);
    }
    let wanted = options.expiry.map(|expiry| expiry.deadline(&*keyspace, "increx")).transpose()?;
    let meta = meta_of(keyspace, key, Kind::String)?;
    let old = number(keyspace, key, meta, N::invalid("value"), N::parse)?.unwrap_or(N::ZERO);
    let (lowest, highest) = N::range();
    if old < lowest || old > highest {
        return Err(Stop::text("ERR value cannot be Infinity"));
    }
    let new = match old.plus(increment) {
        Some(sum) if lower <= sum && sum <= upper => sum,
        _ if !options.saturates => return Ok(Reply::Array(vec![old.reply(), N::ZERO.reply()])),
        Some(sum) if sum < lower => lower,
        None if increment < N::ZERO => lower,
        _ => upper,
    };
    let step = new.minus(old).ok_or(N::STEP_TOO_LARGE)?;
    let current = meta.and_then(|meta| meta.deadline);
    let wanted = wanted.filter(|_| !options.keeps_deadline || current.is_none());
    if wanted.is_some_and(|deadline| deadline <= keyspace.now_ms()) {
        if keyspace.remove(key)? {
            keyspace.notify(Class::Generic, "del", key);
        }
    } else {
        keyspace.string_put(key, &new.text(), wanted.or(current).filter(|_| !options.persists))?;
        keyspace.notify(Class::String, N::EVENT, key);
        if wanted.is_some() {
            keyspace.notify(Class::Generic, "expire", key);
        } else if options.persists && current.is_some() {
            keyspace.notify(Class::Generic, "persist", key);
        }
    }
    Ok(Reply::Array(vec![new.reply(), step.reply()]))
}
