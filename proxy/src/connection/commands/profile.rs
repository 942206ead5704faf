//! What a client chooses for its connection: its user, protocol, read level and name.
//!
//! A pipeline's commands are admitted before the earlier ones are answered. So a group keeps the profile at each change, and
//! returns to it when it answers the commands after that change.

use bytes::Bytes;
use conf::Consistency;

use crate::connection::caller::Caller;
use crate::resp::Protocol;
use crate::users::{Credentials, SessionUser};

/// A copy of these parts of a session.
pub(super) struct Profile {
    login: (bool, SessionUser, Credentials, bool, u64),
    protocol: Protocol,
    reads: (Consistency, bool, bool),
    names: [Bytes; 3],
    no_touch: bool,
}

impl Profile {
    pub(super) fn of(Caller { session: it, client, .. }: &Caller) -> Self {
        let shown = client.shown();
        Self {
            login: (it.authenticated, it.user.clone(), it.proof.clone(), it.is_provisional, it.users_seen),
            protocol: it.protocol,
            reads: (it.consistency, it.has_chosen_consistency, it.reads_replicas),
            names: [&shown.name, &shown.lib_name, &shown.lib_ver].map(Bytes::clone),
            no_touch: shown.no_touch,
        }
    }

    /// If the users have changed since, the next command reloads its user.
    pub(super) fn restore(self, Caller { session: it, client, .. }: &mut Caller) {
        let shown = &mut *client.shown();
        (it.authenticated, it.user, it.proof, it.is_provisional, it.users_seen) = self.login;
        (it.consistency, it.has_chosen_consistency, it.reads_replicas) = self.reads;
        (it.protocol, shown.protocol, shown.no_touch) = (self.protocol, self.protocol, self.no_touch);
        [shown.name, shown.lib_name, shown.lib_ver] = self.names;
        shown.user.clone_from(&it.user);
    }
}
