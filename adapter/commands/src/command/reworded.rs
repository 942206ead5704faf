//! Errors whose wording depends on the cluster version.
//!
//! `RAFT.ONCE` stores the reply of its command, so the text of an error that a log entry returns is replicated data. An
//! entry must produce the same text on every release.

use adapter_api::error::Stop;
use adapter_api::version::WITH_REWORDED_ERRORS as VERSION;

/// The version for a check that runs before a command is proposed.
pub(super) const OUTSIDE_LOG: u16 = u16::MAX;

/// The two wordings of an error.
pub(super) struct Reworded {
    current: &'static str,
    earlier: &'static str,
}

impl Reworded {
    /// The text for an entry of this cluster version.
    fn text(&self, version: u16) -> &'static str {
        if version >= VERSION { self.current } else { self.earlier }
    }

    /// The error for an entry of this cluster version.
    pub(super) fn at(&self, version: u16) -> Stop {
        Stop::text(self.text(version))
    }
}

pub(super) const USER_DELETED: Reworded = Reworded {
    current: "NOPERM the user was deleted while the command was in flight; it was not applied",
    earlier: "NOPERM the user was removed while this was on its way: it was not done",
};
pub(super) const PERMISSIONS_CHANGED: Reworded = Reworded {
    current: "NOPERM the user's permissions changed while the script was in flight; it was not applied, and can be retried",
    earlier: "NOPERM the rights of the user were changed while this script was on its way: it was not done, and can be sent again",
};
pub(super) const INVALID_SESSION_TTL: Reworded = Reworded {
    current: "ERR the session TTL must be between 1 and 2592000 seconds",
    earlier: "ERR a session lives for 1 to 2592000 seconds",
};
pub(super) const TOO_MANY_SESSIONS: Reworded = Reworded {
    current: "ERR the limit of 10000 sessions is reached; close one with RAFT.SESSION CLOSE",
    earlier: "ERR there are 10000 sessions: RAFT.SESSION CLOSE ends one",
};
pub(super) const INVALID_SEQUENCE: Reworded = Reworded {
    current: "ERR the sequence number must be a positive integer",
    earlier: "ERR sequence numbers are integers from 1 on",
};
pub(super) const INVALID_REVISION: Reworded = Reworded {
    current: "ERR the revision must be a non-negative integer",
    earlier: "ERR a revision is an integer, and not negative",
};
pub(super) const NOT_A_DATA_COMMAND: Reworded = Reworded {
    current: "ERR RAFT.IF runs only data commands",
    earlier: "ERR RAFT.IF runs commands on data alone",
};

/// The error for a command that cannot run inside a log entry.
pub(super) fn among_writes(name: &str, version: u16) -> Stop {
    let reason = Reworded {
        current: "cannot run in a transaction that writes, because a later write could change its result",
        earlier: "has no place among writes: a later one could change what it says",
    };
    Stop::say(format!("ERR {name} {}", reason.text(version)))
}

#[cfg(test)]
#[allow(clippy::unwrap_used, reason = "a test fails by panicking")]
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
