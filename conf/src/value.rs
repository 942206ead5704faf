//! Parsing and formatting of option values.

use std::fmt::Display;
use std::net::SocketAddr;
use std::ops::RangeInclusive;
use std::str::FromStr;
use std::time::Duration;

use crate::expected::Expected;
use crate::member::Member;
use crate::memory_bound::MemoryBound;

/// Bytes in the units that Redis, systemd and Kubernetes users write; powers of 1024 throughout.
const SIZES: &[(&[&str], u64)] = &[
    (&["b"], 1),
    (&["k", "kb", "ki", "kib"], 1 << 10),
    (&["m", "mb", "mi", "mib"], 1 << 20),
    (&["g", "gb", "gi", "gib"], 1 << 30),
    (&["t", "tb", "ti", "tib"], 1 << 40),
];

/// Milliseconds in the units of durations.
const DURATIONS: &[(&[&str], u64)] = &[
    (&["ms"], 1),
    (&["s", "sec"], 1000),
    (&["m", "min"], 60_000),
    (&["h"], 3_600_000),
    (&["d"], 86_400_000),
];

/// Reads a whole number inside a range.
pub(crate) fn number<T: FromStr + PartialOrd + Display>(
    text: &str,
    range: RangeInclusive<T>,
) -> Result<T, Expected> {
    let value = text.trim().parse().ok().filter(|value| range.contains(value));
    value.ok_or_else(|| format!("a whole number from {} to {}", range.start(), range.end()).into())
}

const MAX_PERCENTILES: usize = 10;

/// Reads percentiles such as `50 99 99.9`.
pub(crate) fn percentiles(text: &str) -> Result<Vec<f64>, Expected> {
    let read = |word: &str| word.parse::<f64>().ok().filter(|value| (0.0..=100.0).contains(value));
    let values: Option<Vec<f64>> = text.split_whitespace().map(read).collect();
    values
        .filter(|values| values.len() <= MAX_PERCENTILES)
        .ok_or_else(|| "up to 10 numbers from 0 to 100, as in \"50 99 99.9\"".into())
}

/// Writes numbers separated by spaces.
pub(crate) fn write_numbers(values: &[f64]) -> String {
    values.iter().map(f64::to_string).collect::<Vec<_>>().join(" ")
}

/// Reads `true` or `false`, also as `yes` or `no`, `on` or `off`, `1` or `0`, in any case.
pub(crate) fn boolean(text: &str) -> Result<bool, Expected> {
    match &*text.trim().to_ascii_lowercase() {
        "true" | "yes" | "on" | "1" => Ok(true),
        "false" | "no" | "off" | "0" => Ok(false),
        _ => Err("true or false".into()),
    }
}

/// Reads a duration such as `200ms`, `5s`, `1m`. Only 0 needs no unit: `3600` may mean an hour or 3.6 s.
pub fn duration(text: &str, range: RangeInclusive<Duration>) -> Result<Duration, Expected> {
    if let Ok(number @ 1..) = text.trim().parse::<u64>() {
        return Err(format!("a duration with a unit, such as \"{number}ms\" or \"{number}s\"").into());
    }
    let wanted = || {
        let (least, most) = (write_duration(*range.start()), write_duration(*range.end()));
        Expected::from(format!("a duration such as \"200ms\" or \"5s\", from {least} to {most}"))
    };
    let value = Duration::from_millis(scaled(text, DURATIONS).ok_or_else(wanted)?);
    if range.contains(&value) { Ok(value) } else { Err(wanted()) }
}

/// Reads a size such as `64MiB`, `1gb`; a bare number is bytes.
pub(crate) fn size(text: &str, range: RangeInclusive<u64>) -> Result<u64, Expected> {
    let wanted = || {
        let (least, most) = (write_size(*range.start()), write_size(*range.end()));
        Expected::from(format!("a size such as \"64MiB\", from {least} to {most}"))
    };
    let value = scaled(text, SIZES).ok_or_else(wanted)?;
    if range.contains(&value) { Ok(value) } else { Err(wanted()) }
}

/// Reads a number and its unit, rounding down. A fraction needs a unit larger than 1, since `1.000` may mean 1000, and
/// must not round to zero, which turns many limits off.
fn scaled(text: &str, units: &[(&[&str], u64)]) -> Option<u64> {
    let lower = text.trim().to_ascii_lowercase();
    let number = lower.trim_end_matches(|last: char| last.is_ascii_alphabetic());
    let unit = match &lower[number.len()..] {
        "" => 1,
        name => units.iter().find(|(names, _)| names.contains(&name))?.1,
    };
    let Some((whole, fraction)) = number.trim_end().split_once('.') else {
        return number.trim_end().parse::<u64>().ok()?.checked_mul(unit);
    };
    if unit == 1 || !fraction.bytes().all(|byte| byte.is_ascii_digit()) {
        return None;
    }
    let digits: u128 = format!("{whole}{fraction}").parse().ok()?;
    let scale = 10u128.checked_pow(u32::try_from(fraction.len()).ok()?)?;
    let value = u64::try_from(digits.checked_mul(unit.into())? / scale).ok()?;
    (value > 0 || digits == 0).then_some(value)
}

/// Reads a size in Redis's syntax, where `k` is 1000 and `kb` is 1024: `100`, `2mb`, `1g`.
pub(crate) fn redis_size(text: &str) -> Option<u64> {
    let digits = text.bytes().take_while(u8::is_ascii_digit).count();
    let (number, unit) = text.split_at(digits);
    let unit = match unit.to_ascii_lowercase().as_str() {
        "" | "b" => 1,
        "k" => 1000,
        "kb" => 1 << 10,
        "m" => 1_000_000,
        "mb" => 1 << 20,
        "g" => 1_000_000_000,
        "gb" => 1 << 30,
        _ => return None,
    };
    // Redis reads a missing number as 0, and saturates on overflow.
    let number = if number.is_empty() { 0 } else { number.parse::<u64>().unwrap_or(u64::MAX) };
    Some(number.saturating_mul(unit))
}

/// Writes a duration in the largest unit that keeps it whole.
pub fn write_duration(value: Duration) -> String {
    let ms = value.as_millis() as u64;
    match ms {
        0 => "0s".to_owned(),
        ms if ms.is_multiple_of(86_400_000) => format!("{}d", ms / 86_400_000),
        ms if ms.is_multiple_of(60_000) => format!("{}m", ms / 60_000),
        ms if ms.is_multiple_of(1000) => format!("{}s", ms / 1000),
        ms => format!("{ms}ms"),
    }
}

/// Writes a size in the largest unit that keeps it whole.
pub(crate) fn write_size(value: u64) -> String {
    for (unit, name) in [(1u64 << 30, "GiB"), (1 << 20, "MiB"), (1 << 10, "KiB")] {
        if value > 0 && value.is_multiple_of(unit) {
            return format!("{}{name}", value / unit);
        }
    }
    format!("{value}B")
}

/// Reads a memory limit: a size up to `most`, or a percentage such as `25%`.
pub(crate) fn memory(text: &str, most: u64) -> Result<MemoryBound, Expected> {
    let wanted = || {
        let most = write_size(most);
        Expected::from(format!("a size such as \"64MiB\", from 0 to {most}, or from \"1%\" to \"100%\""))
    };
    if let Some(digits) = text.trim().strip_suffix('%') {
        return number(digits, 1..=100).map(MemoryBound::Percent).map_err(|_| wanted());
    }
    match size(text, 0..=most).map_err(|_| wanted())? {
        0 => Ok(MemoryBound::Unbounded),
        bytes => Ok(MemoryBound::Bytes(bytes)),
    }
}

/// Reads a memory budget: `auto`, or a bound on memory.
pub(crate) fn memory_budget(text: &str, most: u64) -> Result<MemoryBound, Expected> {
    if text.trim().eq_ignore_ascii_case("auto") {
        return Ok(MemoryBound::Auto);
    }
    memory(text, most).map_err(|wanted| Expected::from(format!("{wanted}, or \"auto\"")))
}

/// Writes a bound on memory.
pub fn write_memory(value: MemoryBound) -> String {
    match value {
        MemoryBound::Auto => "auto".to_owned(),
        MemoryBound::Unbounded => "0".to_owned(),
        MemoryBound::Bytes(bytes) => write_size(bytes),
        MemoryBound::Percent(percent) => format!("{percent}%"),
    }
}

/// Reads `ip:port`.
pub(crate) fn socket(text: &str) -> Result<SocketAddr, Expected> {
    text.trim().parse().map_err(|_| "an IP address and a port such as 127.0.0.1:6400 or [::]:6400".into())
}

/// Reads `host:port`, where host is a name or an address.
pub fn host_port(text: &str) -> Result<String, Expected> {
    let wanted = || Expected::from("a host and a port such as node1.example:16400");
    let text = text.trim();
    let (host, port) = text.rsplit_once(':').ok_or_else(wanted)?;
    let bracketed = host.starts_with('[') && host.ends_with(']');
    let plain = !host.is_empty() && host.bytes().all(|b| b.is_ascii_alphanumeric() || b"-._".contains(&b));
    match port.parse::<u16>() {
        Ok(port) if port > 0 && (bracketed || plain) => Ok(text.to_owned()),
        _ => Err(wanted()),
    }
}

/// Reads members separated by commas: `1=a:16400,2=b:16400`.
pub(crate) fn members(text: &str) -> Result<Vec<Member>, Expected> {
    text.split(',').map(str::trim).filter(|item| !item.is_empty()).map(member).collect()
}

/// Reads seeds separated by commas: `a:1,_raft._tcp.example`.
pub(crate) fn seeds(text: &str) -> Result<Vec<String>, Expected> {
    let wanted = |item: &str| {
        Expected::from(format!("a list of host:port addresses or SRV record names; {item:?} is neither"))
    };
    let items = text.split(',').map(str::trim).filter(|item| !item.is_empty());
    items.map(|item| seed(item).map_err(|_| wanted(item))).collect()
}

/// Reads `host:port`, or the name of SRV records, which begins with an underscore: `_raft._tcp.example`.
pub fn seed(text: &str) -> Result<String, Expected> {
    let text = text.trim();
    let is_name = |b: u8| b.is_ascii_alphanumeric() || b"-._".contains(&b);
    if text.starts_with('_') && text.bytes().all(is_name) { Ok(text.to_owned()) } else { host_port(text) }
}

fn member(text: &str) -> Result<Member, Expected> {
    let wanted = || Expected::from(format!("a list of members written id=host:port; {text:?} is not one"));
    let (id, address) = text.split_once('=').ok_or_else(wanted)?;
    let id = id.trim().parse::<u64>().ok().filter(|id| *id > 0).ok_or_else(wanted)?;
    Ok(Member { id, address: host_port(address).map_err(|_| wanted())? })
}

/// The name of a zone or a site, or the empty text.
pub fn label(text: &str) -> Result<String, Expected> {
    let is_valid =
        text.len() <= 63 && text.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"-_.".contains(&byte));
    if is_valid { Ok(text.to_owned()) } else { Err("up to 63 letters, digits, -, _ and .".into()) }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn sizes_and_durations_round_trip() {
        for value in [0, 1, 1023, 1024, 1536, 1 << 20, 512 << 20, 3 << 30] {
            assert_eq!(size(&write_size(value), 0..=u64::MAX).unwrap(), value);
        }
        for ms in [0, 1, 200, 1000, 1500, 60_000, 90_000, 86_400_000] {
            let value = Duration::from_millis(ms);
            assert_eq!(duration(&write_duration(value), Duration::ZERO..=Duration::MAX).unwrap(), value);
        }
    }

    #[test]
    fn common_spellings_are_accepted() {
        for (text, bytes) in [("512Mi", 512 << 20), ("1.5GB", 3 << 29), ("1TB", 1 << 40), ("0.1 k", 102)] {
            assert_eq!(size(text, 0..=u64::MAX), Ok(bytes), "{text}");
        }
        for (text, ms) in [("1d", 86_400_000), ("1.5s", 1500), ("2 min", 120_000)] {
            assert_eq!(
                duration(text, Duration::ZERO..=Duration::MAX),
                Ok(Duration::from_millis(ms)),
                "{text}"
            );
        }
        for bad in ["1.000", "1,5GB", "1.5.0GB", ".GB", ".+5GB", "0.0001k", "GB", "1e3"] {
            assert!(size(bad, 0..=u64::MAX).is_err(), "{bad}");
        }
        assert_eq!(["yes", "No", "ON", "0"].map(boolean), [Ok(true), Ok(false), Ok(true), Ok(false)]);
    }

    #[test]
    fn no_option_takes_a_duration_without_a_unit() {
        let durations: Vec<_> = crate::options::all().filter(|option| option.unit == "duration").collect();
        assert!(durations.len() > 10);
        let mut config = crate::ClusterConfig::default();
        for option in durations {
            let error = (option.set)(&mut config, "3600").unwrap_err().to_string();
            assert_eq!(error, r#"a duration with a unit, such as "3600ms" or "3600s""#, "{}", option.name());
        }
        let set =
            |name, text| (crate::options::by_name(name).unwrap().set)(&mut config.clone(), text).is_ok();
        assert!(set("limits.idle_timeout", "0") && set("raft.consistency", "bounded 5s"));
        assert!(!set("raft.consistency", "bounded 5"));
    }

    #[test]
    fn a_bound_on_memory_is_a_size_or_a_percentage() {
        assert_eq!(memory_budget("auto", 1).map(write_memory).as_deref(), Ok("auto"));
        for text in ["0", "1536B", "64MiB", "1%", "100%"] {
            assert_eq!(write_memory(memory(text, 1 << 40).unwrap()), text);
        }
        for bad in ["", "%", "0%", "101%", "-1", "2TiB", "1025GiB"] {
            assert!(memory(bad, 1 << 40).is_err(), "{bad}");
        }
    }

    #[test]
    fn malformed_values_are_rejected() {
        assert!(size("64 parsecs", 0..=u64::MAX).is_err());
        assert!(size("99999999999999999999", 0..=u64::MAX).is_err());
        assert!(size("18446744073709551615g", 0..=u64::MAX).is_err());
        assert!(duration("-1s", Duration::ZERO..=Duration::MAX).is_err());
        assert!(number("0", 1..=5).is_err());
        assert!(boolean("maybe").is_err());
        assert!(socket("localhost:1").is_err());
        for bad in ["a", "a:0", "a:70000", ":1", "a b:1", ""] {
            assert!(host_port(bad).is_err(), "{bad}");
        }
        for bad in ["1", "0=a:1", "x=a:1", "1=a"] {
            assert!(members(bad).is_err(), "{bad}");
        }
        assert_eq!(members("1=a:1, 2=[::1]:2").unwrap().len(), 2);
    }

    #[test]
    fn percentile_counts_around_the_limit() {
        for count in MAX_PERCENTILES - 1..=MAX_PERCENTILES + 1 {
            assert_eq!(percentiles(&"50 ".repeat(count)).is_ok(), count <= MAX_PERCENTILES);
        }
    }

    #[test]
    fn option_values_around_both_ends_of_their_documented_range() {
        let mut checked = 0;
        for option in crate::options::all() {
            let (units, suffix) = match option.unit {
                "duration" => (DURATIONS, "ms"),
                "size" | "number" | "percent" => (SIZES, ""),
                _ => continue,
            };
            let (min, max) = option.range.split(';').next().unwrap().split_once(" to ").unwrap();
            // Skips the ranges that are written as powers of two.
            let (Some(min), Some(max)) = (scaled(min, units), scaled(max, units)) else { continue };
            let (min, max) = (i128::from(min), i128::from(max));
            for n in [min - 1, min, min + 1, max - 1, max, max + 1] {
                let mut config = crate::ClusterConfig::default();
                let stored = (option.set)(&mut config, &format!("{n}{suffix}"))
                    .ok()
                    .map(|()| i128::from(scaled(&(option.get)(&config), units).unwrap()));
                assert_eq!(stored, (min..=max).contains(&n).then_some(n), "{}", option.name());
            }
            checked += 1;
        }
        assert!(checked >= 60, "{checked}");
    }
}
