//! The options of `[metrics]`.

use std::time::Duration;

use super::{ConfigOption, Form, GIB, MIB, Section, millis, put, secs};
use crate::value;

pub(super) static SECTION: Section = Section {
    name: "metrics",
    summary: "The metric history, which a node with listen.http keeps in its data directory.",
    options: OPTIONS,
};

static OPTIONS: &[ConfigOption] = &[
    option!("metrics" "history_retention", "duration", "0s to 366d; 0s for no history", Text,
        "How long samples are kept for GET /metrics/history.",
        |c| value::write_duration(c.metrics.history_retention),
        |c, t| put(&mut c.metrics.history_retention, value::duration(t, Duration::ZERO..=secs(366 * 86_400)))),
    option!("metrics" "history_interval", "duration", "100ms to 1h", Text,
        "The time between two samples.",
        |c| value::write_duration(c.metrics.history_interval),
        |c, t| put(&mut c.metrics.history_interval, value::duration(t, millis(100)..=secs(3600)))),
    option!("metrics" "history_max_bytes", "size", "1MiB to 64GiB", Text,
        "The maximum disk space of the history. The oldest samples are deleted first.",
        |c| value::write_size(c.metrics.history_max_bytes),
        |c, t| put(&mut c.metrics.history_max_bytes, value::size(t, MIB..=64 * GIB))),
];
