//! The options of `[log]`.

use std::path::PathBuf;
use std::time::Duration;

use super::{ConfigOption, Form, GIB, Section, non_empty, one_of, put, secs};
use crate::config::LogFormat;
use crate::value;

pub(super) static SECTION: Section = Section { name: "log", summary: "Logging.", options: OPTIONS };

static OPTIONS: &[ConfigOption] = &[
    live!("log" "level", "levels", "error, warn, info, debug; also by target, as in info,openraft=warn", Text,
        "The log level.",
        |c| c.log.level.clone(),
        |c, t| put(&mut c.log.level, non_empty(t))),
    option!("log" "format", "text | json", "one of the two", Text,
        "The format of log lines.",
        |c| match c.log.format { LogFormat::Text => "text", LogFormat::Json => "json" }.to_owned(),
        |c, t| put(&mut c.log.format, one_of(t, &[("text", LogFormat::Text), ("json", LogFormat::Json)]))),
    option!("log" "file", "path", "empty for standard error", Text,
        "The file that log lines are appended to.",
        |c| c.log.file.as_ref().map(|p| p.display().to_string()).unwrap_or_default(),
        |c, t| put(&mut c.log.file, Ok((!t.is_empty()).then(|| PathBuf::from(t))))),
    option!("log" "performance_interval", "duration", "0s to 24h; 0s for never", Text,
        "How often to log performance figures: commands per second, latencies, the applied index and fsync times.",
        |c| value::write_duration(c.log.performance_interval),
        |c, t| put(&mut c.log.performance_interval, value::duration(t, Duration::ZERO..=secs(86_400)))),
    live!("log" "lagging_entries", "number", "1 to 1000000000", Bare,
        "The leader logs a follower that lags by this many entries, and again when it has caught up.",
        |c| c.log.lagging_entries.to_string(),
        |c, t| put(&mut c.log.lagging_entries, value::number(t, 1..=1_000_000_000))),
    live!("log" "max_file_bytes", "size", "0 to 1024GiB; 0 for no limit", Text,
        "The size at which the log file is rotated to FILE.1.",
        |c| value::write_size(c.log.max_file_bytes),
        |c, t| put(&mut c.log.max_file_bytes, value::size(t, 0..=1024 * GIB))),
    live!("log" "max_files", "number", "1 to 1000", Bare,
        "The maximum number of log files, including the current one. The oldest is deleted first.",
        |c| c.log.max_files.to_string(),
        |c, t| put(&mut c.log.max_files, value::number(t, 1..=1000).map(|n| n as u32))),
    live!("log" "slow_command_us", "microseconds", "-1 to 2^63 - 1; -1 for none, 0 for all", Bare,
        "Commands that take longer than this are recorded in SLOWLOG (Redis's slowlog-log-slower-than).",
        |c| c.log.slow_command_us.to_string(),
        |c, t| put(&mut c.log.slow_command_us, value::integer(t, -1..=i64::MAX))),
    live!("log" "slow_commands", "number", "0 to 1000000", Bare,
        "The maximum number of SLOWLOG entries. The oldest are dropped first (Redis's slowlog-max-len).",
        |c| c.log.slow_commands.to_string(),
        |c, t| put(&mut c.log.slow_commands, value::number(t, 0..=1_000_000).map(|n| n as usize))),
    live!("log" "latency_threshold_ms", "milliseconds", "0 to 2^63 - 1; 0 for none", Bare,
        "Events that take at least this long are recorded for LATENCY (Redis's latency-monitor-threshold).",
        |c| c.log.latency_threshold_ms.to_string(),
        |c, t| put(&mut c.log.latency_threshold_ms, value::number(t, 0..=i64::MAX as u64))),
    live!("log" "latency_tracking", "boolean", "true or false", Bare,
        "Whether INFO shows the latencies of each command (Redis's latency-tracking).",
        |c| c.log.latency_tracking.to_string(),
        |c, t| put(&mut c.log.latency_tracking, value::boolean(t))),
    live!("log" "latency_percentiles", "percentiles", "up to 10 numbers from 0 to 100", Text,
        "The latency percentiles that INFO shows (Redis's latency-tracking-info-percentiles).",
        |c| value::write_numbers(&c.log.latency_percentiles),
        |c, t| put(&mut c.log.latency_percentiles, value::percentiles(t))),
];
