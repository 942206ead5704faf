//! `MONITOR`: streams the commands of this node's clients. Without monitors, it costs one atomic load per command.

use std::fmt::Write as _;
use std::net::SocketAddr;
use std::sync::atomic::{AtomicUsize, Ordering::Relaxed};
use std::sync::{Arc, PoisonError, RwLock};

use adapter::clock::unix_time;
use adapter::command::Flags;
use adapter::command::spec::Group;
use adapter::{Reply, Spec};

use crate::clients::Client;
use crate::telemetry::redacted::redacted;

/// The source of a command.
#[derive(Clone, Copy)]
pub(crate) enum Caller {
    Client(SocketAddr),
    Script,
}

/// The clients in `MONITOR` mode.
#[derive(Default)]
pub(crate) struct Monitors {
    count: AtomicUsize,
    all: RwLock<Vec<Arc<Client>>>,
}

/// Whether monitors see a command. As in Redis, admin commands are hidden, and script commands are shown before the
/// calls that they make, despite their `skip_monitor` flag.
pub(crate) fn is_shown(spec: &Spec) -> bool {
    !spec.flags.has(Flags::ADMIN) && (!spec.flags.has(Flags::SKIP_MONITOR) || spec.group == Group::Scripting)
}

impl Monitors {
    /// Whether any client is in `MONITOR` mode.
    pub(crate) fn watch(&self) -> bool {
        self.count.load(Relaxed) > 0
    }

    /// Puts a client into `MONITOR` mode.
    pub(crate) fn join(&self, client: Arc<Client>) {
        if !client.monitor(true) {
            let mut all = self.all.write().unwrap_or_else(PoisonError::into_inner);
            all.push(client);
            self.count.store(all.len(), Relaxed);
        }
    }

    /// Takes a client out of `MONITOR` mode.
    pub(crate) fn leave(&self, client: &Client) {
        if client.is_monitor() && client.monitor(false) {
            let mut all = self.all.write().unwrap_or_else(PoisonError::into_inner);
            all.retain(|other| other.id != client.id);
            self.count.store(all.len(), Relaxed);
        }
    }

    /// Sends a command to all monitors.
    pub(crate) fn show(&self, database: u8, caller: Caller, args: &[&[u8]]) {
        self.show_written(database, caller, &written(args));
    }

    /// Sends a command that is already formatted by [`written`].
    pub(crate) fn show_written(&self, database: u8, caller: Caller, args: &str) {
        let now = unix_time();
        let (seconds, micros) = (now.as_secs(), now.subsec_micros());
        let line = match caller {
            Caller::Client(address) => format!("{seconds}.{micros:06} [{database} {address}]{args}"),
            Caller::Script => format!("{seconds}.{micros:06} [{database} lua]{args}"),
        };
        let line = Arc::new(Reply::Status(line.into()));
        for monitor in &*self.all.read().unwrap_or_else(PoisonError::into_inner) {
            monitor.push(Arc::clone(&line));
        }
    }
}

/// Formats arguments for `MONITOR`: each is redacted, escaped, quoted and preceded by a space.
pub(crate) fn written(args: &[&[u8]]) -> String {
    let mut text = String::with_capacity(args.iter().map(|arg| arg.len() + 3).sum());
    for arg in &*redacted(args) {
        text.push_str(" \"");
        for byte in *arg {
            match byte {
                b'\\' | b'"' => text.extend(['\\', char::from(*byte)]),
                b'\n' => text.push_str("\\n"),
                b'\r' => text.push_str("\\r"),
                b'\t' => text.push_str("\\t"),
                0x07 => text.push_str("\\a"),
                0x08 => text.push_str("\\b"),
                b' '..=b'~' => text.push(char::from(*byte)),
                // Writing to a string cannot fail.
                _ => drop(write!(text, "\\x{byte:02x}")),
            }
        }
        text.push('"');
    }
    text
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn arguments_are_quoted_as_redis_does() {
        assert_eq!(
            written(&[b"SET", b"a \"b\"\\", b"\n\r\t\x07\x08\x00\xff"]),
            " \"SET\" \"a \\\"b\\\"\\\\\" \"\\n\\r\\t\\a\\b\\x00\\xff\""
        );
    }
}
