//! Classifies the console's commands for confirmation and auditing.

use adapter::command::{Flags, blocking};

use crate::local_commands;
use crate::resp::lookup::find;

/// Commands that are useful only on a connection that lasts.
const STATEFUL: &[&str] = &[
    "auth",
    "client|caching",
    "client|reply",
    "client|tracking",
    "discard",
    "exec",
    "hello",
    "monitor",
    "multi",
    "psubscribe",
    "psync",
    "punsubscribe",
    "quit",
    "raft.consistency",
    "readonly",
    "readwrite",
    "replconf",
    "reset",
    "select",
    "ssubscribe",
    "subscribe",
    "sunsubscribe",
    "sync",
    "unsubscribe",
    "unwatch",
    "watch",
];
/// Commands that affect other clients or discard records, without changing the data or the cluster.
const DISRUPTIVE: &[&str] = &[
    "client|kill",
    "client|pause",
    "client|unblock",
    "client|unpause",
    "config|resetstat",
    "function|kill",
    "latency|reset",
    "publish",
    "script|kill",
    "slowlog|reset",
    "spublish",
];
/// Commands that a page sends for each key that it lists.
const METADATA: &[&str] = &["memory|usage", "object|freq", "pttl", "type"];

/// What running a command does.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Effect {
    /// It blocks, or changes the state of its connection.
    Unsupported,
    /// It reads the type, size, expiry or access frequency of a key.
    Metadata,
    /// It reads anything else, or is invalid.
    Read,
    /// It may change data or affect other clients.
    Write,
    /// It changes the cluster or its configuration, which is audited for every client.
    Administration,
}

impl Effect {
    pub(super) fn of(args: &[&[u8]]) -> Self {
        let Ok(found) = find(args) else { return Self::Read };
        let (spec, name) = (found.spec, found.spec.name_under(found.parent).to_string());
        let resets_log =
            name == "acl|log" && args.get(2).is_some_and(|word| word.eq_ignore_ascii_case(b"reset"));
        let writes = spec.handler.may_write() || spec.flags.has(Flags::WRITE);
        match &&*name {
            name if STATEFUL.contains(name) || blocking::waits(spec, args) => Self::Unsupported,
            name if writes || resets_log || DISRUPTIVE.contains(name) => Self::Write,
            _ if local_commands::changes(found) => Self::Administration,
            name if METADATA.contains(name) => Self::Metadata,
            _ => Self::Read,
        }
    }

    pub(super) fn needs_confirmation(self) -> bool {
        matches!(self, Self::Write | Self::Administration)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_kind_of_change_needs_confirmation() {
        let asks = |line: &str| {
            Effect::of(&line.split(' ').map(str::as_bytes).collect::<Vec<_>>()).needs_confirmation()
        };
        for line in [
            "flushall",
            "DEL k",
            "SET k v",
            "EVAL s 0",
            "SCRIPT FLUSH",
            "FUNCTION FLUSH",
            "ACL DELUSER u",
            "ACL LOG RESET",
            "CONFIG SET a b",
            "CLIENT KILL ID 1",
            "SHUTDOWN",
            "RAFT.NODE REMOVE 1",
            "REPLICAOF NO ONE",
            "PUBLISH c m",
        ] {
            assert!(asks(line), "{line}");
        }
        for line in
            ["GET k", "SCAN 0", "INFO", "CONFIG GET *", "CLIENT LIST", "ACL LOG", "EVAL_RO s 0", "nothing"]
        {
            assert!(!asks(line), "{line}");
        }
    }
}
