//! Times as texts, in UTC.

/// Unix milliseconds as `2026-01-31 23:59:59.123 UTC`.
pub(crate) fn readable(ms: u64) -> String {
    let (date, time) = parts(ms);
    format!("{date} {time} UTC")
}

/// Unix milliseconds as RFC 3339 has it: `2026-01-31T23:59:59.123Z`.
pub(crate) fn rfc3339(ms: u64) -> String {
    let (date, time) = parts(ms);
    format!("{date}T{time}Z")
}

/// The same without separators, for file names: `20260131T235959.123Z`.
pub(crate) fn compact(ms: u64) -> String {
    rfc3339(ms).replace(['-', ':'], "")
}

/// Reads what [`compact`] writes.
pub(crate) fn parse_compact(text: &str) -> Option<u64> {
    let time = chrono::NaiveDateTime::parse_from_str(text, "%Y%m%dT%H%M%S%.3fZ").ok()?;
    time.and_utc().timestamp_millis().try_into().ok()
}

/// Reads a time of RFC 3339 in any zone, or what [`readable`] writes, as Unix milliseconds.
pub(crate) fn parse_rfc3339(text: &str) -> Option<u64> {
    let time = chrono::DateTime::parse_from_rfc3339(&text.trim().replace(" UTC", "Z")).ok()?;
    time.timestamp_millis().try_into().ok()
}

fn parts(ms: u64) -> (String, String) {
    let (days, ms) = (ms / 86_400_000, ms % 86_400_000);
    let (year, month, day) = date(days);
    let (hour, minute, second) = (ms / 3_600_000, ms / 60_000 % 60, ms / 1000 % 60);
    let time = format!("{hour:02}:{minute:02}:{second:02}.{:03}", ms % 1000);
    (format!("{year:04}-{month:02}-{day:02}"), time)
}

/// The date of a day since 1970-01-01. Years are counted from March on, so that the leap day ends one (Howard
/// Hinnant's `civil_from_days`).
fn date(days: u64) -> (u64, u64, u64) {
    let days = days + 719_468;
    let (era, day) = (days / 146_097, days % 146_097);
    let year = (day - day / 1460 + day / 36_524 - day / 146_096) / 365;
    let day = day - (365 * year + year / 4 - year / 100);
    let month = (5 * day + 2) / 153;
    let day = day - (153 * month + 2) / 5 + 1;
    let (month, next) = if month < 10 { (month + 3, 0) } else { (month - 9, 1) };
    (era * 400 + year + next, month, day)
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
