//! `TIME` in a script.
//!
//! A log entry has one timestamp, in milliseconds, but scripts use `TIME` as a unique value. So each call returns a
//! later microsecond than any before it. The last one is replicated state.

use adapter_api::error::Outcome;
use adapter_api::keyspace::{Keyspace, KeyspaceMut, SHARED_STATE};

use super::{in_database, in_database_mut};

pub(crate) const KEY: &[u8] = b"script clock";

/// The last value that `TIME` produced in this run, in microseconds of log time.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Clock(Option<u64>);

impl Clock {
    /// The time for the next call.
    pub(super) fn tick(&mut self, keyspace: &dyn Keyspace) -> Outcome<u64> {
        let last = match self.0 {
            Some(last) => last,
            None => {
                let stored = in_database(keyspace, SHARED_STATE, || keyspace.string(KEY))?;
                stored.and_then(|bytes| bytes.first_chunk().copied()).map_or(0, u64::from_le_bytes)
            }
        };
        let now = *self.0.insert(keyspace.now_ms().saturating_mul(1000).max(last.saturating_add(1)));
        Ok(now.saturating_add_signed(keyspace.clock_offset()?.saturating_mul(-1000)))
    }

    /// Stores the last time, if the run has asked for one.
    pub(super) fn store(self, keyspace: &mut dyn KeyspaceMut) -> Outcome<()> {
        let Some(last) = self.0 else { return Ok(()) };
        in_database_mut(keyspace, SHARED_STATE, |keyspace| {
            keyspace.string_put(KEY, &last.to_le_bytes(), None)
        })
    }
}
