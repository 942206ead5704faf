//! Unix times in commands, such as that of `EXPIREAT`.
//!
//! Deadlines are stored in log time, which never steps. When the wall clocks do, the leader stores their difference
//! from it as the *offset*, and commands convert with that.

use adapter_api::error::{Outcome, Stop};
use adapter_api::keyspace::{CLOCK_OFFSET, Keyspace, SHARED_STATE};
use adapter_api::{Adapter, CommandBuffer, Reply};
use bytes::Bytes;

use super::arg::is;
use super::legacy;

/// The format of an expiry time in a command.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct TimeFormat {
    /// Milliseconds per unit.
    unit: i64,
    /// Whether the time is a Unix time rather than relative to now.
    pub(super) is_absolute: bool,
}

impl TimeFormat {
    pub(super) const EX: Self = Self { unit: 1000, is_absolute: false };
    pub(super) const PX: Self = Self { unit: 1, is_absolute: false };
    pub(super) const EXAT: Self = Self { unit: 1000, is_absolute: true };
    pub(super) const PXAT: Self = Self { unit: 1, is_absolute: true };

    /// The format that an option selects.
    pub(super) fn of(option: &[u8]) -> Option<Self> {
        let formats = [("ex", Self::EX), ("px", Self::PX), ("exat", Self::EXAT), ("pxat", Self::PXAT)];
        formats.into_iter().find_map(|(name, format)| is(option, name).then_some(format))
    }

    /// Converts an argument to a point in time in milliseconds, which may be negative; `None` if that overflows.
    pub(super) fn to_ms(self, number: i64, now_ms: u64) -> Option<i64> {
        let base = if self.is_absolute { 0 } else { i64::try_from(now_ms).ok()? };
        number.checked_mul(self.unit)?.checked_add(base)
    }
}

/// The error of a command whose expiry time is out of range.
pub(super) fn invalid_time(command: &str) -> Stop {
    Stop::say(format!("ERR invalid expire time in '{command}' command"))
}

/// Converts a time in milliseconds to log time, unless it is relative.
pub(super) fn to_log_time(keyspace: &dyn Keyspace, time: i64, is_absolute: bool) -> Outcome<i64> {
    // A time that has passed stays positive, as a deadline must.
    Ok(if is_absolute && time > 0 { time.saturating_add(keyspace.clock_offset()?).max(1) } else { time })
}

/// The conversion of log time to Unix milliseconds.
pub(super) fn to_unix_time(keyspace: &dyn Keyspace) -> Outcome<impl Fn(u64) -> u64 + use<>> {
    let offset = keyspace.clock_offset()?;
    Ok(move |time: u64| time.saturating_add_signed(offset.saturating_neg()))
}

/// Converts the delivery and activity times of streams. Zero stands for no time, and stays.
#[derive(Clone, Copy)]
pub(super) struct DeliveryTimes {
    offset: i64,
}

impl DeliveryTimes {
    pub(super) fn of(keyspace: &dyn Keyspace) -> Outcome<Self> {
        Ok(Self {
            offset: if legacy::has_raw_delivery_times(keyspace) { 0 } else { keyspace.clock_offset()? },
        })
    }

    pub(super) fn to_log(self, unix_ms: u64) -> u64 {
        if unix_ms == 0 { 0 } else { unix_ms.saturating_add_signed(self.offset) }
    }

    pub(super) fn to_unix(self, log_ms: u64) -> u64 {
        if log_ms == 0 { 0 } else { log_ms.saturating_add_signed(self.offset.saturating_neg()) }
    }
}

/// The command that stores an offset.
pub fn set_offset(offset_ms: i64) -> CommandBuffer {
    let mut commands = CommandBuffer::default();
    commands.push_in(Some(SHARED_STATE), &[b"ZADD", CLOCK_OFFSET, offset_ms.to_string().as_bytes(), b""]);
    commands
}

/// The stored offset, unless the storage cannot be read now.
pub async fn read_offset(adapter: &dyn Adapter) -> Option<i64> {
    let call = [b"ZSCORE", CLOCK_OFFSET, b""].map(Bytes::from_static).to_vec();
    match adapter.read(SHARED_STATE, call, 0).await.reply {
        Reply::Double(offset) => Some(offset as i64),
        Reply::Null => Some(0),
        _ => None,
    }
}

#[cfg(test)]
mod tests {
    use adapter_api::KeyspaceMut;
    use adapter_api::version::WITH_UNIX_DELIVERY_TIMES;
    use adapter_memory::MemoryKeyspace;

    use super::*;
    use crate::transcript::{call, run};

    #[test]
    fn the_delivery_times_of_streams_are_unix_times() {
        for (version, idle, seen) in
            [(WITH_UNIX_DELIVERY_TIMES, 1234, 96_000_u64), (WITH_UNIX_DELIVERY_TIMES - 1, 5234, 100_000)]
        {
            let mut keyspace = MemoryKeyspace::new(100_000);
            keyspace.set_cluster_version(version);
            keyspace.select(SHARED_STATE);
            keyspace.zset_put(CLOCK_OFFSET, b"", 4000.0).unwrap();
            keyspace.select(0);
            for line in ["XADD s 1-1 f v", "XGROUP CREATE s g 0", "XCLAIM s g c 0 1-1 FORCE TIME 94766"] {
                run(&mut keyspace, line);
            }
            let Reply::Bulk(payload) = call(&mut keyspace, "DUMP s") else { panic!("no payload") };
            for time in [94_766, seen] {
                assert!(payload.windows(8).any(|bytes| bytes == time.to_le_bytes()), "{time}");
            }
            crate::command::write(&mut keyspace, &[b"RESTORE", b"t", b"0", &payload], 1).unwrap();
            for key in ["s", "t"] {
                let pending = run(&mut keyspace, &format!("XPENDING {key} g - + 1"));
                assert!(pending.contains(&format!(":{idle}")), "{pending}");
                let info = run(&mut keyspace, &format!("XINFO STREAM {key} FULL"));
                assert_eq!(info.matches(":94766").count(), 2, "{info}");
                assert!(info.contains(&format!(":{seen}")), "{info}");
            }
        }
    }
}
