//! The options that give a value a deadline: EX, PX, EXAT, PXAT, and SETEX's and PSETEX's argument.

use adapter_api::error::Outcome;
use adapter_api::keyspace::Keyspace;

use crate::command::arg;
use crate::command::wall_clock::{TimeFormat, invalid_time, to_log_time};

/// An unparsed expiry argument. Parsing is deferred because Redis reports unknown options before invalid times.
#[derive(Clone, Copy, Debug)]
pub(super) struct Expiry<'a> {
    pub(super) text: &'a [u8],
    pub(super) format: TimeFormat,
}

impl<'a> Expiry<'a> {
    /// Recognizes `EX`, `PX`, `EXAT` or `PXAT`.
    pub(super) fn option(name: &[u8], text: &'a [u8]) -> Option<Self> {
        TimeFormat::of(name).map(|format| Self { text, format })
    }

    /// Whether both came from the same option. The last of those wins; different options exclude each other.
    pub(super) fn same_option(&self, other: &Self) -> bool {
        self.format == other.format
    }

    /// The deadline, in log time. `command` is the name in the error's text.
    pub(super) fn deadline(&self, keyspace: &dyn Keyspace, command: &str) -> Outcome<u64> {
        let now_ms = keyspace.now_ms();
        let number = arg::int(self.text)?;
        let time =
            self.format.to_ms(number, now_ms).filter(|_| number > 0).ok_or_else(|| invalid_time(command))?;
        Ok(to_log_time(keyspace, time, self.format.is_absolute)?.unsigned_abs())
    }
}
