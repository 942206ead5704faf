//! The options of `[log]`.

use std::time::Duration;

use super::codec::{boolean, choice, custom, duration, number, optional, parsed, path, size};
use super::{ConfigOption, Form, GIB, Section, non_empty, secs};
use crate::config::LogFormat;
use crate::value;

const FORMATS: &[(&str, LogFormat)] = &[("text", LogFormat::Text), ("json", LogFormat::Json)];

pub(super) static SECTION: Section = Section { name: "log", summary: "Logging.", options: OPTIONS };

static OPTIONS: &[ConfigOption] = &[
    live!(log.level: parsed(non_empty), "levels", "error, warn, info, debug; also by target, as in info,openraft=warn", Text,
        "The log level."),
    option!(log.format: choice(FORMATS), "text | json", "one of the two", Text,
        "The format of log lines."),
    option!(log.file: optional(path()), "path", "empty for standard error", Text,
        "The file that log lines are appended to."),
    option!(log.performance_interval: duration(Duration::ZERO..=secs(86_400)), "duration", "0s to 24h; 0s for never", Text,
        "How often to log performance figures: commands per second, latencies, the applied index and fsync times."),
    live!(log.lagging_entries: number(1..=1_000_000_000), "number", "1 to 1000000000", Bare,
        "The leader logs a follower that lags by this many entries, and again when it has caught up."),
    live!(log.max_file_bytes: size(0..=1024 * GIB), "size", "0 to 1024GiB; 0 for no limit", Text,
        "The size at which the log file is rotated to FILE.1."),
    live!(log.max_files: number(1..=1000), "number", "1 to 1000", Bare,
        "The maximum number of log files, including the current one. The oldest is deleted first."),
    live!(log.slow_command_us: parsed(|text| value::number(text, -1..=i64::MAX)), "microseconds", "-1 to 2^63 - 1; -1 for none, 0 for all", Bare,
        "Commands that take longer than this are recorded in SLOWLOG (Redis's slowlog-log-slower-than)."),
    live!(log.slow_commands: number(0..=1_000_000), "number", "0 to 1000000", Bare,
        "The maximum number of SLOWLOG entries. The oldest are dropped first (Redis's slowlog-max-len)."),
    live!(log.latency_threshold_ms: number(0..=i64::MAX as u64), "milliseconds", "0 to 2^63 - 1; 0 for none", Bare,
        "Events that take at least this long are recorded for LATENCY (Redis's latency-monitor-threshold)."),
    live!(log.latency_tracking: boolean(), "boolean", "true or false", Bare,
        "Whether INFO shows the latencies of each command (Redis's latency-tracking)."),
    live!(log.latency_percentiles: custom(value::percentiles, |all| value::write_numbers(all)), "percentiles", "up to 10 numbers from 0 to 100", Text,
        "The latency percentiles that INFO shows (Redis's latency-tracking-info-percentiles)."),
];
