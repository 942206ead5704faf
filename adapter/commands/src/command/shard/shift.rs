//! Converts the source's log times to the target's, so that their Unix times stay the same.

use std::borrow::Cow;

use adapter_api::error::Outcome;

use crate::command::stream::names::Name;
use crate::command::stream::records::{Consumer, Pending};

/// How many milliseconds the target's log time is ahead. Log time never steps, so this holds for the whole move.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Shift(pub(super) i64);

impl Shift {
    /// Zero stands for no time, and stays.
    pub(super) fn time(self, time: u64) -> u64 {
        if time == 0 || self.0 == 0 {
            return time;
        }
        time.saturating_add_signed(self.0).clamp(1, i64::MAX.unsigned_abs())
    }

    pub(super) fn deadline(self, deadline: Option<u64>) -> Option<u64> {
        deadline.map(|deadline| self.time(deadline))
    }

    /// Converts the delivery and activity times in a record of a stream.
    pub(super) fn stream_record<'r>(self, name: &[u8], record: &'r [u8]) -> Outcome<Cow<'r, [u8]>> {
        Ok(match Name::parse(name)? {
            Name::Consumer(..) => {
                let old = Consumer::decode(record)?;
                Consumer { seen: self.time(old.seen), active: self.deadline(old.active), ..old }
                    .encode()
                    .into()
            }
            Name::Pending(..) => {
                let old = Pending::decode(record)?;
                Pending { delivered: self.time(old.delivered), ..old }.encode().into()
            }
            _ => record.into(),
        })
    }
}
