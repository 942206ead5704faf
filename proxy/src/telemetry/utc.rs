//! Formatting and parsing of UTC timestamps.

use chrono::{DateTime, NaiveDateTime, Utc};

const COMPACT: &str = "%Y%m%dT%H%M%S%.3fZ";

/// Unix milliseconds as `2026-01-31 23:59:59.123 UTC`.
pub(crate) fn readable(ms: u64) -> String {
    format(ms, "%F %T%.3f UTC")
}

/// Unix milliseconds in RFC 3339 format: `2026-01-31T23:59:59.123Z`.
pub(crate) fn rfc3339(ms: u64) -> String {
    format(ms, "%FT%T%.3fZ")
}

/// Unix milliseconds without separators, for file names: `20260131T235959.123Z`.
pub(crate) fn compact(ms: u64) -> String {
    format(ms, COMPACT)
}

/// Reads what [`compact`] writes.
pub(crate) fn parse_compact(text: &str) -> Option<u64> {
    let time = NaiveDateTime::parse_from_str(text, COMPACT).ok()?;
    time.and_utc().timestamp_millis().try_into().ok()
}

/// Reads a time of RFC 3339 in any zone, or what [`readable`] writes, as Unix milliseconds.
pub(crate) fn parse_rfc3339(text: &str) -> Option<u64> {
    let time = DateTime::parse_from_rfc3339(&text.trim().replace(" UTC", "Z")).ok()?;
    time.timestamp_millis().try_into().ok()
}

/// A time past the calendar's end, in the year 262142, is written as that end.
fn format(ms: u64, pattern: &str) -> String {
    let time = i64::try_from(ms).ok().and_then(DateTime::from_timestamp_millis);
    time.unwrap_or(DateTime::<Utc>::MAX_UTC).format(pattern).to_string()
}

#[cfg(test)]
mod tests {
    use super::{readable, rfc3339};

    #[test]
    fn a_time_is_written_as_a_date() {
        assert_eq!(readable(0), "1970-01-01 00:00:00.000 UTC");
        assert_eq!(readable(951_827_696_789), "2000-02-29 12:34:56.789 UTC");
        assert_eq!(readable(1_709_251_199_999), "2024-02-29 23:59:59.999 UTC");
        assert_eq!(readable(4_102_444_800_000), "2100-01-01 00:00:00.000 UTC");
        assert_eq!(rfc3339(951_827_696_789), "2000-02-29T12:34:56.789Z");
    }
}
