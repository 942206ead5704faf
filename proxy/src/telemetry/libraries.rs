//! Adapts the events of libraries to this program's log.

use std::fmt::{Debug, Write};

use tracing::field::Field;
use tracing::{Event, Level, Metadata, Subscriber};
use tracing_subscriber::layer::{Context, Layer};

/// The beginnings of this program's own targets.
const OWN: [&str; 5] = ["raft", "adapter", "conf", "script", "tls"];

/// Drops the debug events of libraries, which quote log entries and requests. Turns openraft's errors into warnings: it
/// reports every unanswered request as one, and this program logs a failure of Raft itself.
pub(super) struct Libraries;

impl<S: Subscriber> Layer<S> for Libraries {
    fn enabled(&self, metadata: &Metadata<'_>, _: Context<'_, S>) -> bool {
        *metadata.level() <= Level::INFO || OWN.iter().any(|own| metadata.target().starts_with(own))
    }

    fn event_enabled(&self, event: &Event<'_>, _: Context<'_, S>) -> bool {
        if *event.metadata().level() != Level::ERROR || !event.metadata().target().starts_with("openraft") {
            return true;
        }
        let mut text = String::new();
        event.record(&mut |field: &Field, value: &dyn Debug| {
            let _ = if field.name() == "message" {
                write!(text, "{value:?} ")
            } else {
                write!(text, "{field}={value:?} ")
            };
        });
        tracing::warn!(target: "openraft", "{}", text.trim_end());
        false
    }
}
