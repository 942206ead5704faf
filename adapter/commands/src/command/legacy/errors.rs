//! The wording of errors before cluster version 5.
//!
//! `RAFT.ONCE` stores the reply of its command, so the text of an error that a log entry returns is replicated data. An
//! entry must produce the same text on every release.

use adapter_api::error::Stop;
use adapter_api::version::WITH_REWORDED_ERRORS;

use crate::command::{NOT_AMONG_WRITES, acl, once, revision};

/// The end of each current text, and what stood in its place.
const WORDINGS: [(&str, &str); 8] = [
    (acl::USER_DELETED, "NOPERM the user was removed while this was on its way: it was not done"),
    (
        acl::PERMISSIONS_CHANGED,
        "NOPERM the rights of the user were changed while this script was on its way: it was not done, and can be sent again",
    ),
    (once::INVALID_TTL, "ERR a session lives for 1 to 2592000 seconds"),
    (once::TOO_MANY_SESSIONS, "ERR there are 10000 sessions: RAFT.SESSION CLOSE ends one"),
    (once::INVALID_SEQUENCE, "ERR sequence numbers are integers from 1 on"),
    (revision::INVALID_REVISION, "ERR a revision is an integer, and not negative"),
    (revision::NOT_A_DATA_COMMAND, "ERR RAFT.IF runs commands on data alone"),
    (NOT_AMONG_WRITES, "has no place among writes: a later one could change what it says"),
];

/// The error with this text, as an entry of this cluster version words it.
pub(in crate::command) fn worded(text: &str, version: u16) -> Stop {
    let mut wordings = WORDINGS.iter().filter(|_| version < WITH_REWORDED_ERRORS);
    let earlier =
        wordings.find_map(|(current, earlier)| Some([text.strip_suffix(current)?, earlier].concat()));
    Stop::say(earlier.unwrap_or_else(|| text.to_owned()))
}

#[cfg(test)]
mod tests {
    use adapter_api::Reply;
    use adapter_api::keyspace::KeyspaceMut;
    use adapter_memory::MemoryKeyspace;

    use crate::command::write;

    /// The reply that a session stores for a command in an entry of this version, as a later retry returns it.
    fn stored(version: u16, command: &str) -> Reply {
        let mut keyspace = MemoryKeyspace::new(1000);
        let mut run = |version, line: &str| {
            keyspace.set_cluster_version(version);
            write(&mut keyspace, &line.split(' ').map(str::as_bytes).collect::<Vec<_>>(), 1).unwrap()
        };
        let Reply::Bulk(id) = run(version, "RAFT.SESSION OPEN") else { panic!("no session id") };
        let once = format!("RAFT.ONCE {} 1 {command}", String::from_utf8_lossy(&id));
        run(version, &once);
        run(5, &once)
    }

    #[test]
    fn an_entry_stores_the_wording_of_its_own_cluster_version() {
        for (command, earlier, current) in [
            (
                "raft.as ann ? SET k v",
                "NOPERM the user was removed while this was on its way: it was not done",
                "NOPERM the user was deleted while the command was in flight; it was not applied",
            ),
            (
                "RAFT.SESSION OPEN 0",
                "ERR a session lives for 1 to 2592000 seconds",
                "ERR the session TTL must be between 1 and 2592000 seconds",
            ),
            (
                "RAFT.ONCE s 0 SET k v",
                "ERR sequence numbers are integers from 1 on",
                "ERR the sequence number must be a positive integer",
            ),
            (
                "RAFT.IF k -1 SET k v",
                "ERR a revision is an integer, and not negative",
                "ERR the revision must be a non-negative integer",
            ),
            (
                "RAFT.IF k 0 PING",
                "ERR RAFT.IF runs commands on data alone",
                "ERR RAFT.IF runs only data commands",
            ),
        ] {
            assert_eq!(stored(4, command), Reply::error(earlier));
            assert_eq!(stored(5, command), Reply::error(current));
        }
    }
}
