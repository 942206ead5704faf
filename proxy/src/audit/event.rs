//! What is noted, and the line that it becomes.

use std::net::SocketAddr;

use adapter::clock::unix_ms;
use serde::Serialize;

use crate::telemetry::utc::rfc3339;

/// The longest text in a line, bytes. What is longer is cut.
const MAX_TEXT: usize = 1024;

/// What stands for a user that there is not: who has mistaken the fields has given a password there.
pub const UNKNOWN: &str = "(unknown)";

/// What an event is about.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize)]
#[serde(rename_all = "lowercase")]
pub enum Kind {
    /// Somebody has given a password.
    Login,
    /// Somebody was refused a command, a request, or any service.
    Denied,
    /// The cluster, its users or its configuration are changed, or a node is told to stop.
    Change,
    /// All data is copied, or put in the place of other data.
    Backup,
    /// The cluster has other members.
    Members,
    /// Somebody at the Raft port has not proved to be one of them.
    Peer,
    /// A handshake of TLS has failed, as with a certificate of somebody else's.
    Tls,
    /// The node starts or stops.
    Node,
    /// Lines are missing here.
    Lost,
}

impl Kind {
    /// Whether the file must have it before anybody is told that it is done.
    pub(super) const fn is_change(self) -> bool {
        matches!(self, Self::Change | Self::Backup | Self::Members | Self::Node)
    }

    /// Whether anybody can have it noted as often as he likes.
    pub(super) const fn is_cheap(self) -> bool {
        matches!(self, Self::Login | Self::Denied | Self::Peer | Self::Tls)
    }

    /// The word for it in metrics; the same as in the file.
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
        }
    }
}

/// What became of it.
#[derive(Clone, Copy, Debug)]
pub enum Outcome<'a> {
    /// It is about to be done.
    Begun,
    /// It is done.
    Done,
    /// It is not done, or nobody knows; why.
    Failed(&'a str),
}

/// Something that an auditor wants to know.
#[derive(Clone, Copy, Debug)]
pub struct Event<'a> {
    /// What it is about.
    pub kind: Kind,
    /// The user's name; empty where nobody has logged in.
    pub user: &'a str,
    /// Where it comes from; none for this process itself.
    pub address: Option<SocketAddr>,
    /// What was asked for, or has happened. Without secrets.
    pub what: &'a str,
    /// What became of it.
    pub outcome: Outcome<'a>,
}

/// Which node notes it, and how far in the log that is.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Place {
    pub(super) node: u64,
    pub(super) term: u64,
    pub(super) index: u64,
}

/// One line.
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
    pub(super) fn new(event: Event<'_>, Place { node, term, index }: Place) -> Self {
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
            user: cut(event.user),
            address: event.address,
            what: cut(event.what),
            outcome,
            reason: cut(reason),
            times: None,
        }
    }

    /// That so many lines are missing.
    pub(super) fn lost(times: u64) -> Self {
        let event = Event {
            kind: Kind::Lost,
            user: "",
            address: None,
            what: "lines of this log",
            outcome: Outcome::Failed("they came faster than they could be written"),
        };
        Self::new(event, Place::default()).standing_for(times)
    }

    /// The same, for so many that are like it.
    pub(super) fn standing_for(self, times: u64) -> Self {
        Self { times: Some(times), ..self }
    }

    /// The line, with its end.
    pub(super) fn line(&self) -> Vec<u8> {
        // Texts and numbers can always be written.
        let mut line = serde_json::to_vec(self).unwrap_or_default();
        line.push(b'\n');
        line
    }
}

fn cut(text: &str) -> String {
    if text.len() <= MAX_TEXT {
        return text.to_owned();
    }
    format!("{}…", &text[..text.floor_char_boundary(MAX_TEXT)])
}

#[cfg(test)]
#[allow(clippy::unwrap_used, reason = "a test may panic")]
mod tests {
    use super::*;

    #[test]
    fn a_line_is_json_whatever_is_in_the_texts_and_is_bounded() {
        let what = format!("CONFIG SET x \"\n\u{1}{}", "ü".repeat(5000));
        let event = Event {
            kind: Kind::Change,
            user: "default",
            address: Some(([10, 0, 0, 1], 5).into()),
            what: &what,
            outcome: Outcome::Failed("no\r\n"),
        };
        let line = Record::new(event, Place { node: 1, term: 2, index: 3 }).line();
        assert!(line.len() < 2 * MAX_TEXT, "{}", line.len());
        assert_eq!(line.iter().filter(|byte| **byte == b'\n').count(), 1);
        let read: serde_json::Value = serde_json::from_slice(&line).unwrap();
        assert_eq!(read["event"], Kind::Change.name());
        assert_eq!((&read["address"], &read["index"]), (&"10.0.0.1:5".into(), &3.into()));
        assert_eq!((&read["outcome"], &read["reason"]), (&"failed".into(), &"no\r\n".into()));
    }
}
