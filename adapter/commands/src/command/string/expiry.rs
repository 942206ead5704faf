//! The options that give a value a deadline: EX, PX, EXAT, PXAT, and SETEX's and PSETEX's argument.

use adapter_api::error::{Outcome, Stop};
use adapter_api::keyspace::Keyspace;

use crate::command::{arg, wall_clock};

/// An unparsed expiry argument. Parsing is deferred because Redis reports unknown options before invalid times.
#[derive(Clone, Copy, Debug)]
pub(super) struct Expiry<'a> {
    pub(super) text: &'a [u8],
    /// The unit is seconds rather than milliseconds.
    pub(super) seconds: bool,
    /// The value is a Unix time rather than a duration.
    pub(super) absolute: bool,
}

impl<'a> Expiry<'a> {
    /// Recognizes `EX`, `PX`, `EXAT` or `PXAT`.
    pub(super) fn option(name: &[u8], text: &'a [u8]) -> Option<Self> {
        [("ex", true, false), ("px", false, false), ("exat", true, true), ("pxat", false, true)]
            .into_iter()
            .find(|(option, ..)| arg::is(name, option))
            .map(|(_, seconds, absolute)| Self { text, seconds, absolute })
    }

    /// Whether both came from the same option. The last of those wins; different options exclude each other.
    pub(super) fn same_option(&self, other: &Self) -> bool {
        (self.seconds, self.absolute) == (other.seconds, other.absolute)
    }

    /// The deadline, in log time. `command` is the name in the error's text.
    pub(super) fn deadline(&self, keyspace: &dyn Keyspace, command: &str) -> Outcome<u64> {
        let now_ms = keyspace.now_ms();
        let number = arg::int(self.text)?;
        let invalid = || Stop::say(format!("ERR invalid expire time in '{command}' command"));
        if number <= 0 {
            return Err(invalid());
        }
        let unit = if self.seconds { 1000 } else { 1 };
        let base = if self.absolute { 0 } else { i64::try_from(now_ms).map_err(|_| invalid())? };
        let deadline =
            number.checked_mul(unit).and_then(|span| span.checked_add(base)).ok_or_else(invalid)?;
        Ok(wall_clock::to_log_time(keyspace, deadline, self.absolute)?.unsigned_abs())
    }
}
