//! The user of a connection, and its permissions.

use std::mem::take;
use std::sync::Arc;

use adapter::Stop;
use adapter::acl::{DEFAULT, User};
use adapter::command::{Group, Handler};
use conf::Consistency;
use tls::Stream;

use super::caller::Caller;
use super::classify::READ;
use super::closed::Closed;
use crate::audit::{Event, Kind as Audited, Outcome, UNKNOWN};
use crate::clients::Client;
use crate::local_commands;
use crate::local_commands::consistency::leveled;
use crate::pubsub::Kind;
use crate::resp::Requests;
use crate::resp::lookup::{Found, find};
use crate::shared::Shared;
use crate::users::{Credentials, Place, Reason, SessionUser, Table};

impl Caller {
    /// After the TLS handshake, logs the client in as the user of its certificate (Valkey's `tls-auth-clients-user`).
    pub(super) async fn check_certificate(&mut self, stream: &Stream) -> Result<(), Closed> {
        if self.has_shown_certificate {
            return Ok(());
        }
        let by = self.shared.config.load().tls.auth_clients_user;
        let Some(names) = stream.users(by) else { return Ok(()) };
        self.has_shown_certificate = true;
        if names.is_empty() {
            return Ok(());
        }
        self.session.proof = Credentials::Certificate(names);
        self.session.is_provisional = true;
        Box::pin(self.reload_user()).await
    }

    /// Reloads the user if the users have changed. Closes the connection if the user is deleted, or has lost the
    /// permission for one of its subscriptions.
    pub(super) async fn refresh_user(&mut self) -> Result<(), Closed> {
        if self.session.users_seen == self.shared.users.changes() {
            return Ok(());
        }
        // Boxed because it is rare, and this future is part of every connection.
        Box::pin(self.reload_user()).await
    }

    async fn reload_user(&mut self) -> Result<(), Closed> {
        let shared = Arc::clone(&self.shared);
        let users = &shared.users;
        let (has_caught_up, changes) = (users.has_caught_up(), users.changes());
        let patience = shared.config.load().raft.request_timeout;
        let table = users.once_loaded(patience).await.map_err(|error| {
            tracing::warn!(?error, "the users cannot be read, so the connection is closed");
            Closed::NoUser
        })?;
        let who = if self.session.is_provisional {
            self.prove_again(&table, has_caught_up).await
        } else {
            table.who(self.session.user.as_ref().map_or(DEFAULT, |user| &user.name))
        };
        let who = who.ok_or(Closed::NoUser)?;
        self.session.users_seen = changes;
        if let Some(subscribed) = self.session.subscribed.as_ref().filter(|_| !self.is_guest()) {
            let may_hear = |user: &Arc<User>| {
                subscribed.names().all(|(kind, name)| user.may_hear(name, kind == Kind::Pattern))
            };
            let is_unknown = self.session.needs_login(&self.shared.config.load(), users);
            if is_unknown || !who.as_ref().is_none_or(may_hear) {
                return Err(Closed::NoUser);
            }
        }
        self.client.shown().user.clone_from(&who);
        self.client.saw_users(changes);
        self.session.user = who;
        Ok(())
    }

    /// The user that the client's credentials prove, as far as this node knows. The result is final once the node has
    /// caught up with the log; it is none if the password is no longer valid.
    async fn prove_again(&mut self, table: &Table, has_caught_up: bool) -> Option<SessionUser> {
        let config = self.shared.config.load_full();
        let proven = table.proven(&config, &self.session.proof);
        self.session.authenticated = proven.is_some() || self.shared.users.is_open(&config);
        let default = || table.who(DEFAULT);
        if !has_caught_up {
            return proven.or_else(default);
        }
        self.session.is_provisional = false;
        match take(&mut self.session.proof) {
            Credentials::None => default(),
            Credentials::Password(..) => proven,
            Credentials::Certificate(names) => {
                let user = table.certified(&config, &names).map(|(name, _)| name);
                audit_certificate(&self.shared, &self.client, &names, user).await;
                proven.or_else(default)
            }
        }
    }

    /// Makes a node that has just started catch up with the log before it runs commands that depend on permissions, which
    /// may have changed while it was down. Returns the error if it cannot.
    pub(super) async fn learn_users(&mut self, requests: &Requests) -> Option<Stop> {
        let is_unknown = matches!(self.session.proof, Credentials::Certificate(_))
            && self.session.user.as_ref().is_none_or(|user| user.name == DEFAULT);
        let is_early = |index| {
            let args: Vec<&[u8]> = requests.args(index).collect();
            find(&args).is_ok_and(|found| self.needs_current_users(&found, &args) || is_unknown)
        };
        if !(0..requests.len()).any(is_early) {
            return None;
        }
        self.shared.users.learn().await.err()
    }

    /// Whether a command changes something or reads current data. Stale reads are checked against the permissions that
    /// this node knows.
    pub(super) fn needs_current_users(&self, found: &Found, args: &[&[u8]]) -> bool {
        let spec = found.spec;
        let level = match spec.name {
            READ => leveled(args).ok().map(|leveled| leveled.consistency),
            _ => matches!(spec.handler, Handler::Read(_)).then_some(self.session.consistency),
        };
        match level {
            Some(level) => !matches!(level, Consistency::Session | Consistency::Eventual),
            None => {
                spec.handler.may_write() || spec.group == Group::PubSub || local_commands::changes(*found)
            }
        }
    }

    /// Why the user may not make a call, if so. The denial is recorded.
    pub(super) fn not_allowed(&self, found: &Found, args: &[&[u8]]) -> Option<Stop> {
        let place = if self.session.transaction.is_some() { Place::Transaction } else { Place::TopLevel };
        self.not_allowed_in(place, found, found, args)
    }

    /// Like `not_allowed`, for a command nested in `outer`.
    pub(super) fn not_allowed_in(
        &self,
        place: Place,
        outer: &Found,
        found: &Found,
        args: &[&[u8]],
    ) -> Option<Stop> {
        let user = self.session.user.as_ref()?;
        let stop = user.check((found.spec, found.parent, args)).err()?;
        if let Some((denied, called)) = user.denied((found.spec, found.parent, args)) {
            self.client.shown().last = Some((outer.spec, outer.parent));
            let (denials, object) = (&self.shared.users.denials, denied.object(called));
            denials.note(Reason::of(denied), place, &object, &user.name, Some(&self.client));
        }
        Some(stop)
    }
}

/// Audits a login with a certificate that has these names, or its failure.
async fn audit_certificate(shared: &Shared, client: &Client, names: &[String], user: Option<&str>) {
    let Some(first) = names.first() else { return };
    if user.is_none() {
        let denials = &shared.users.denials;
        denials.note(Reason::Certificate, Place::TopLevel, b"", first.as_bytes(), Some(client));
    }
    let what = format!("certificate of {}", user.unwrap_or(first));
    let outcome = user.map_or(Outcome::Failed("no user of this name may log in"), |_| Outcome::Done);
    let (user, address) = (user.unwrap_or(UNKNOWN), Some(client.address));
    shared.audit.note(Event { kind: Audited::Login, user, address, what: &what, outcome }).await;
}
