//! The options of `[metrics]`.

use std::time::Duration;

use super::codec::{duration, size};
use super::{ConfigOption, Form, GIB, MIB, Section, millis, secs};

pub(super) static SECTION: Section = Section {
    name: "metrics",
    summary: "The metric history, which a node with listen.http keeps in its data directory.",
    options: OPTIONS,
};

static OPTIONS: &[ConfigOption] = &[
    option!(metrics.history_retention: duration(Duration::ZERO..=secs(366 * 86_400)), "duration", "0s to 366d; 0s for no history", Text,
        "How long samples are kept for GET /metrics/history."),
    option!(metrics.history_interval: duration(millis(100)..=secs(3600)), "duration", "100ms to 1h", Text,
        "The time between two samples."),
    option!(metrics.history_max_bytes: size(MIB..=64 * GIB), "size", "1MiB to 64GiB", Text,
        "The maximum disk space of the history. The oldest samples are deleted first."),
];
