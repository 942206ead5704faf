//! Attributes logged commands to connections, for `CLIENT TRACKING`.
//!
//! The internal command `raft.by connection tracks command …` runs the wrapped command unchanged. On nodes that collect
//! events, it attributes the changes to the connection ([`Event::By`](adapter_api::events::Event::By)). With `tracks`, it
//! also reports the command's keys as read ([`Event::Read`](adapter_api::events::Event::Read)); for a script, these are the
//! keys actually read, not the declared ones. The connection's node thus sees reads and changes in log order, which it
//! could not derive from the replies.

use adapter_api::Reply;
use adapter_api::error::{Outcome, Stop};
use adapter_api::events::Writer;
use adapter_api::keyspace::KeyspaceMut;
use bytes::Bytes;

use super::acl::AS;
use super::{Call, Flags, Group, Keys, ReadBudget, Spec, nested_call, resolve, run_in_entry};

pub(super) const BY: &[u8] = b"raft.by";
const TRACKS: &[u8] = b"1";
const MALFORMED: Stop = Stop::text("ERR malformed raft.by");

/// The commands of this group.
pub(super) static COMMANDS: &[Spec] = &[Spec::nested("raft.by", -4, Group::Connection, run)
    .keys(Keys::None)
    .with(Flags::INTERNAL, "7.2.0", "That of the command", "Runs a command on behalf of a connection")];

/// Identifies a connection in the log.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Attribution {
    /// The connection ID, unique across nodes and restarts.
    pub connection: u64,
    /// Whether the connection wants invalidations for the keys that the command reads.
    pub tracks: bool,
}

impl Attribution {
    /// The arguments that precede the connection's command in the log.
    pub fn prefix(self) -> [Bytes; 3] {
        let tracks = if self.tracks { TRACKS } else { b"0" };
        [
            Bytes::from_static(BY),
            Bytes::copy_from_slice(&self.connection.to_le_bytes()),
            Bytes::from_static(tracks),
        ]
    }
}

/// Returns the client's command without its `raft.by` and `raft.as` prefixes.
pub fn called<'a, 'b>(mut args: &'a [&'b [u8]]) -> &'a [&'b [u8]] {
    while let [name, _, _, inner @ ..] = args
        && (*name == BY || *name == AS.as_bytes())
    {
        args = inner;
    }
    args
}

fn run(keyspace: &mut dyn KeyspaceMut, call: &Call<'_>, room: &mut ReadBudget) -> Outcome<Reply> {
    let (database, inner) = (keyspace.selected(), call.from(3));
    let connection = u64::from_le_bytes(call.arg(1).try_into().map_err(|_| MALFORMED)?);
    let spec = resolve(inner)?;
    let is_script = runs_script(spec, inner);
    if call.arg(2) == TRACKS {
        let keys = || spec.key_indices(inner).into_iter().map(|key| Bytes::copy_from_slice(inner[key]));
        keyspace.gathered().await_read(connection, (!is_script).then(|| keys().collect()));
    }
    let writer = if is_script { Writer::Script(connection) } else { Writer::Connection(connection) };
    keyspace.gathered().by(writer);
    // Every cluster version with `raft.by` also supports multiple databases.
    let reply = run_in_entry(keyspace, Some(database), inner, call.seed, room);
    keyspace.gathered().by(Writer::Others);
    keyspace.gathered().end_read();
    reply
}

fn runs_script(spec: &Spec, args: &[&[u8]]) -> bool {
    let inner = nested_call(spec, args).ok().flatten().map(|(spec, _)| spec);
    [Some(spec), inner].into_iter().flatten().any(|spec| spec.group == Group::Scripting)
}

#[cfg(test)]
mod tests {
    use adapter_api::events::{Event, EventBuffer};
    use adapter_api::keyspace::DatabaseKey;
    use adapter_memory::MemoryKeyspace;

    use super::*;

    const AUTHOR: Attribution = Attribution { connection: 7, tracks: true };

    fn told(author: Attribution, calls: &[&[&str]]) -> Vec<Event> {
        let mut keyspace = MemoryKeyspace::new(1000);
        *keyspace.gathered() = EventBuffer::all();
        for call in calls {
            let prefix = author.prefix();
            let args: Vec<&[u8]> =
                prefix.iter().map(|arg| &arg[..]).chain(call.iter().map(|arg| arg.as_bytes())).collect();
            run_in_entry(&mut keyspace, Some(0), &args, 1, &mut ReadBudget::default()).unwrap();
        }
        let mut events = keyspace.gathered().take();
        events.retain(|event| !matches!(event, Event::By(_) | Event::Notified { .. }));
        events
    }

    fn changed(key: &'static str) -> Event {
        Event::Changed(DatabaseKey::of_first(key))
    }

    fn read(keys: &[&'static str]) -> Event {
        let keys = keys.iter().map(|key| Bytes::from_static(key.as_bytes())).collect();
        Event::Read { connection: AUTHOR.connection, keys }
    }

    #[test]
    fn reads_and_changes_are_reported_in_log_order() {
        let calls: &[&[&str]] = &[&["SET", "k", "1"], &["MGET", "k", "l"], &["SET", "l", "1"]];
        assert_eq!(told(AUTHOR, calls), [changed("k"), read(&["k", "l"]), changed("l")]);
        assert_eq!(told(Attribution { tracks: false, ..AUTHOR }, calls), [changed("k"), changed("l")]);
    }

    #[test]
    fn a_script_reports_a_read_once_and_again_after_each_change() {
        let script =
            "redis.call('GET', 'k') redis.call('GET', 'k') redis.call('SET', 'k', 1) redis.call('GET', 'k')";
        let calls: &[&[&str]] = &[&["EVAL", script, "2", "k", "l"]];
        let mut events = told(AUTHOR, calls);
        // Ignore the script cache, which is stored in a hidden database.
        events.retain(|event| !matches!(event, Event::Changed(key) if key.database > 0));
        assert_eq!(events, [read(&["k"]), changed("k"), read(&["k"])]);
        assert!(
            !told(AUTHOR, &[&["EVAL", "return redis.call('SET', 'k', 1)", "1", "k"]]).contains(&read(&["k"]))
        );
    }
}
