//! Audit events and their JSON records.

use std::net::SocketAddr;

use adapter::clock::unix_ms;
use serde::Serialize;

use crate::telemetry::utc::rfc3339;

/// The maximum length of a text field, in bytes. Longer text is truncated.
const MAX_TEXT: usize = 1024;

/// Logged instead of an unknown user name, which may be a password typed into the wrong field.
pub(crate) const UNKNOWN: &str = "(unknown)";

/// The category of an event.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize)]
#[serde(rename_all = "lowercase")]
pub(crate) enum Kind {
    /// An authentication attempt.
    Login,
    /// A command, request or connection was denied.
    Denied,
    /// A change to the cluster, its users or its configuration, or a shutdown request.
    Change,
    /// The whole data set is copied or replaced.
    Backup,
    /// A membership change.
    Members,
    /// A connection to the Raft port failed peer authentication.
    Peer,
    /// A TLS handshake failed, for example because of an untrusted certificate.
    Tls,
    /// The node starts or stops.
    Node,
    /// Records were dropped at this point in the log.
    Lost,
    /// A command from the console that changes nothing.
    Console,
}

impl Kind {
    /// Whether the record must be written before the operation is acknowledged.
    pub(super) const fn is_change(self) -> bool {
        matches!(self, Self::Change | Self::Backup | Self::Members | Self::Node)
    }

    /// Whether any client can trigger this event at an unlimited rate.
    pub(super) const fn is_aggregated(self) -> bool {
        matches!(self, Self::Login | Self::Denied | Self::Peer | Self::Tls)
    }

    /// The metric label, which equals the name in the file.
    pub(super) const fn name(self) -> &'static str {
        match self {
            Self::Login => "login",
            Self::Denied => "denied",
            Self::Change => "change",
            Self::Backup => "backup",
            Self::Members => "members",
            Self::Peer => "peer",
            Self::Tls => "tls",
            Self::Node => "node",
            Self::Lost => "lost",
            Self::Console => "console",
        }
    }
}

/// The outcome of an audited operation.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Outcome<'a> {
    /// The operation is about to start.
    Begun,
    /// The operation succeeded.
    Done,
    /// The operation failed or its outcome is unknown. Holds the reason.
    Failed(&'a str),
}

/// An audit event.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Event<'a> {
    /// The event's category.
    pub(crate) kind: Kind,
    /// The user name; empty if the client has not authenticated.
    pub(crate) user: &'a str,
    /// The client's address; `None` for events of this process itself.
    pub(crate) address: Option<SocketAddr>,
    /// The request or occurrence, with secrets redacted.
    pub(crate) what: &'a str,
    /// The operation's outcome.
    pub(crate) outcome: Outcome<'a>,
}

/// The node that records an event, with its term and applied index.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct LogPosition {
    pub(super) node: u64,
    pub(super) term: u64,
    pub(super) index: u64,
}

/// One line of the audit log.
#[derive(Clone, Debug, Serialize)]
pub(super) struct Record {
    time: String,
    node: u64,
    term: u64,
    index: u64,
    pub(super) event: Kind,
    pub(super) user: String,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) address: Option<SocketAddr>,
    pub(super) what: String,
    pub(super) outcome: &'static str,
    #[serde(skip_serializing_if = "String::is_empty")]
    reason: String,
    /// How many events this line stands for, if that is more than one.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) times: Option<u64>,
}

impl Record {
    pub(super) fn new(event: Event<'_>, LogPosition { node, term, index }: LogPosition) -> Self {
        let (outcome, reason) = match event.outcome {
            Outcome::Begun => ("begun", ""),
            Outcome::Done => ("done", ""),
            Outcome::Failed(reason) => ("failed", reason),
        };
        Self {
            time: rfc3339(unix_ms()),
            node,
            term,
            index,
            event: event.kind,
            user: truncate(event.user),
            address: event.address,
            what: truncate(event.what),
            outcome,
            reason: truncate(reason),
            times: None,
        }
    }

    /// A record that reports `times` dropped records.
    pub(super) fn lost(times: u64) -> Self {
        let event = Event {
            kind: Kind::Lost,
            user: "",
            address: None,
            what: "lines of this log",
            outcome: Outcome::Failed("they came faster than they could be written"),
        };
        Self::new(event, LogPosition::default()).with_count(times)
    }

    /// Marks the record as a summary of `times` similar events.
    pub(super) fn with_count(self, times: u64) -> Self {
        Self { times: Some(times), ..self }
    }

    /// The JSON line, including the newline.
    pub(super) fn line(&self) -> Vec<u8> {
        // Serializing strings and numbers cannot fail.
        let mut line = serde_json::to_vec(self).unwrap_or_default();
        line.push(b'\n');
        line
    }
}

fn truncate(text: &str) -> String {
    if text.len() <= MAX_TEXT {
        return text.to_owned();
    }
    format!("{}…", &text[..text.floor_char_boundary(MAX_TEXT)])
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_record_is_one_bounded_json_line_for_any_text() {
        let what = format!("CONFIG SET x \"\n\u{1}{}", "ü".repeat(5000));
        let event = Event {
            kind: Kind::Change,
            user: "default",
            address: Some(([10, 0, 0, 1], 5).into()),
            what: &what,
            outcome: Outcome::Failed("no\r\n"),
        };
        let line = Record::new(event, LogPosition { node: 1, term: 2, index: 3 }).line();
        assert!(line.len() < 2 * MAX_TEXT, "{}", line.len());
        assert_eq!(line.iter().filter(|byte| **byte == b'\n').count(), 1);
        let read: serde_json::Value = serde_json::from_slice(&line).unwrap();
        assert_eq!(read["event"], Kind::Change.name());
        assert_eq!((&read["address"], &read["index"]), (&"10.0.0.1:5".into(), &3.into()));
        assert_eq!((&read["outcome"], &read["reason"]), (&"failed".into(), &"no\r\n".into()));
    }

    #[test]
    fn text_is_truncated_only_above_the_limit() {
        for (length, mark) in [(MAX_TEXT - 1, ""), (MAX_TEXT, ""), (MAX_TEXT + 1, "…")] {
            assert_eq!(truncate(&"x".repeat(length)), "x".repeat(length.min(MAX_TEXT)) + mark);
        }
        let start = "x".repeat(MAX_TEXT - 1);
        assert_eq!(truncate(&format!("{start}ü")), format!("{start}…"));
    }
}
