//! Key expiry: EXPIRE, PEXPIRE, EXPIREAT, PEXPIREAT, TTL, PTTL, EXPIRETIME, PEXPIRETIME, PERSIST.

use adapter_api::Reply;
use adapter_api::error::{Outcome, Stop};
use adapter_api::events::Class;
use adapter_api::keyspace::{Keyspace, KeyspaceMut, Meta};

use crate::command::Call;
use crate::command::arg::is;
use crate::command::wall_clock::{TimeFormat, invalid_time, to_log_time, to_unix_time};

const NX_WITH_OTHERS: Stop =
    Stop::text("ERR NX and XX, GT or LT options at the same time are not compatible");
const GT_WITH_LT: Stop = Stop::text("ERR GT and LT options at the same time are not compatible");

/// The reply of the TTL commands for a key without an expiry time.
const NO_DEADLINE: Reply = Reply::Integer(-1);
const NO_KEY: Reply = Reply::Integer(-2);

/// `EXPIRE key seconds [NX | XX | GT | LT]`
pub(super) fn expire(keyspace: &mut dyn KeyspaceMut, call: &Call<'_>) -> Outcome<Reply> {
    set(keyspace, call, TimeFormat::EX, "expire")
}

/// `PEXPIRE key milliseconds [NX | XX | GT | LT]`
pub(super) fn pexpire(keyspace: &mut dyn KeyspaceMut, call: &Call<'_>) -> Outcome<Reply> {
    set(keyspace, call, TimeFormat::PX, "pexpire")
}

/// `EXPIREAT key unix-time-seconds [NX | XX | GT | LT]`
pub(super) fn expireat(keyspace: &mut dyn KeyspaceMut, call: &Call<'_>) -> Outcome<Reply> {
    set(keyspace, call, TimeFormat::EXAT, "expireat")
}

/// `PEXPIREAT key unix-time-milliseconds [NX | XX | GT | LT]`
pub(super) fn pexpireat(keyspace: &mut dyn KeyspaceMut, call: &Call<'_>) -> Outcome<Reply> {
    set(keyspace, call, TimeFormat::PXAT, "pexpireat")
}

fn set(keyspace: &mut dyn KeyspaceMut, call: &Call<'_>, format: TimeFormat, name: &str) -> Outcome<Reply> {
    let condition = Condition::parse(call.from(3))?;
    let now = keyspace.now_ms();
    let time = format.to_ms(call.int(2)?, now).ok_or_else(|| invalid_time(name))?;
    let deadline = to_log_time(&*keyspace, time, format.is_absolute)?;
    let Some(meta) = keyspace.meta(call.key())? else { return Ok(Reply::Integer(0)) };
    if !condition.allows(meta.deadline, deadline) {
        return Ok(Reply::Integer(0));
    }
    match u64::try_from(deadline) {
        Ok(future) if future > now => {
            keyspace.set_deadline(call.key(), Some(future))?;
            keyspace.notify(Class::Generic, "expire", call.key());
        }
        _ => {
            keyspace.remove(call.key())?;
            keyspace.notify(Class::Generic, "del", call.key());
        }
    }
    Ok(Reply::Integer(1))
}

/// The `NX`, `XX`, `GT` and `LT` options.
#[derive(Clone, Copy, Default)]
pub(crate) struct Condition {
    nx: bool,
    xx: bool,
    gt: bool,
    lt: bool,
}

impl Condition {
    /// Parses the options and rejects incompatible combinations.
    pub(crate) fn parse(words: &[&[u8]]) -> Outcome<Self> {
        let mut condition = Self::default();
        for word in words {
            let Self { nx, xx, gt, lt } = Self::of(word).ok_or_else(|| unsupported(word))?;
            condition.nx |= nx;
            condition.xx |= xx;
            condition.gt |= gt;
            condition.lt |= lt;
        }
        if condition.nx && (condition.xx || condition.gt || condition.lt) {
            return Err(NX_WITH_OTHERS);
        }
        if condition.gt && condition.lt {
            return Err(GT_WITH_LT);
        }
        Ok(condition)
    }

    /// Parses a single option.
    pub(crate) fn of(word: &[u8]) -> Option<Self> {
        let (nx, xx, gt, lt) = (is(word, "nx"), is(word, "xx"), is(word, "gt"), is(word, "lt"));
        (nx || xx || gt || lt).then_some(Self { nx, xx, gt, lt })
    }

    /// Whether the expiry time may change to `wanted`. No expiry counts as an infinite TTL.
    pub(crate) fn allows(self, current: Option<u64>, wanted: i64) -> bool {
        let wanted = i128::from(wanted);
        let current = current.map(i128::from);
        !(self.nx && current.is_some()
            || self.xx && current.is_none()
            || self.gt && current.is_none_or(|current| wanted <= current)
            || self.lt && current.is_some_and(|current| wanted >= current))
    }
}

fn unsupported(option: &[u8]) -> Stop {
    let shown = String::from_utf8_lossy(option).replace(['\r', '\n'], " ");
    Stop::say(format!("ERR Unsupported option {shown}"))
}

/// `PERSIST key`
pub(super) fn persist(keyspace: &mut dyn KeyspaceMut, call: &Call<'_>) -> Outcome<Reply> {
    let meta = keyspace.meta(call.key())?;
    if meta.and_then(|meta| meta.deadline).is_none() {
        return Ok(Reply::Integer(0));
    }
    keyspace.set_deadline(call.key(), None)?;
    Ok(Reply::Integer(1))
}

/// `TTL key`
pub(super) fn ttl(keyspace: &dyn Keyspace, call: &Call<'_>) -> Outcome<Reply> {
    let now = keyspace.now_ms();
    answer(keyspace, call, |deadline| to_seconds(deadline.saturating_sub(now)))
}

/// `PTTL key`
pub(super) fn pttl(keyspace: &dyn Keyspace, call: &Call<'_>) -> Outcome<Reply> {
    let now = keyspace.now_ms();
    answer(keyspace, call, |deadline| deadline.saturating_sub(now))
}

/// `EXPIRETIME key`
pub(super) fn expiretime(keyspace: &dyn Keyspace, call: &Call<'_>) -> Outcome<Reply> {
    let unix = to_unix_time(keyspace)?;
    answer(keyspace, call, |deadline| to_seconds(unix(deadline)))
}

/// `PEXPIRETIME key`
pub(super) fn pexpiretime(keyspace: &dyn Keyspace, call: &Call<'_>) -> Outcome<Reply> {
    answer(keyspace, call, to_unix_time(keyspace)?)
}

fn answer(keyspace: &dyn Keyspace, call: &Call<'_>, number: impl FnOnce(u64) -> u64) -> Outcome<Reply> {
    Ok(match keyspace.meta(call.key())? {
        None => NO_KEY,
        Some(Meta { deadline: None, .. }) => NO_DEADLINE,
        Some(Meta { deadline: Some(deadline), .. }) => Reply::count(number(deadline)),
    })
}

/// Seconds, rounded to the nearest as Redis does.
fn to_seconds(ms: u64) -> u64 {
    ms.saturating_add(500) / 1000
}
