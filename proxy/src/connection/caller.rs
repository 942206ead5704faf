//! The client of a connection, its session, and the server that it calls.

use std::sync::Arc;
use std::time::{Duration, Instant};

use adapter::error::Outcome;
use adapter::shard::Ownership;
use adapter::{Reply, Spec};
use conf::{FailureReplies, Routing};
use raft::handle::Lead;

use super::closed::Closed;
use crate::clients::{Client, Directive};
use crate::local_commands::Context;
use crate::local_commands::databases::selected;
use crate::local_commands::in_log::LogContext;
use crate::resp::RequestLimits;
use crate::resp::errors::{Unserved, is_failure};
use crate::resp::lookup::Found;
use crate::session::Session;
use crate::shared::Shared;
use crate::shared::account::Account;
use crate::stats::monitors;
use crate::stats::slow_log::is_slow;

/// A node without a majority keeps younger connections, so that clients with no other node do not reconnect in a loop.
const MIN_AGE_TO_DISCONNECT: Duration = Duration::from_secs(5);

/// A connection's client, session and server state. The client is registered until this is dropped.
pub(crate) struct Caller {
    pub(crate) shared: Arc<Shared>,
    pub(crate) client: Arc<Client>,
    pub(crate) session: Session,
    pub(crate) account: Arc<Account>,
    /// The shard's record when the pipeline began, or last waited. It is only a hint.
    pub(super) ownership: Option<Arc<Ownership>>,
    /// `cluster.routing` at the same time.
    pub(super) routing: Routing,
    /// The cluster was finalized when the pipeline began, so no command is too new for it.
    pub(super) has_newest_version: bool,
    /// Until when the commands of this pipeline wait for a move, once one has had to.
    pub(super) held_until: Option<tokio::time::Instant>,
    /// The client's certificate, if it has one, was checked.
    pub(super) has_shown_certificate: bool,
    /// This node was the leader when the client connected.
    came_to_leader: bool,
}

impl Drop for Caller {
    fn drop(&mut self) {
        self.shared.tracking.leave(&self.client, &mut self.session.tracker);
        self.shared.monitors.leave(&self.client);
        self.shared.clients.remove(&self.client);
        self.shared.stats.disconnected();
    }
}

impl Caller {
    pub(super) fn new(shared: Arc<Shared>, client: Arc<Client>) -> Self {
        shared.stats.connected();
        let session = Session::new(&shared.config.load(), &shared.users);
        let came_to_leader = shared.handle.proxies().has_majority() && shared.handle.lead() == Lead::Here;
        let account = Account::new(Arc::clone(&shared), Arc::clone(&client));
        Self {
            shared,
            client,
            session,
            account,
            ownership: None,
            routing: Routing::Auto,
            has_newest_version: false,
            held_until: None,
            has_shown_certificate: false,
            came_to_leader,
        }
    }

    /// The context of a command that the proxy answers itself.
    pub(super) fn context(&mut self) -> Context<'_> {
        Context {
            shared: &self.shared,
            session: &mut self.session,
            client: &self.client,
            account: &self.account,
        }
    }

    /// Checks a call of this client for the log. See [`LogContext::of`].
    pub(super) fn in_log(
        &self,
        database: u8,
        spec: &'static Spec,
        args: &[&[u8]],
        tracks: bool,
    ) -> Outcome<LogContext> {
        LogContext::of(&self.shared, database, spec, args, &self.client, &self.session.user, tracks)
    }

    /// Whether the client must authenticate before anything else.
    pub(super) fn must_authenticate(&self) -> bool {
        // Nearly all connections are authenticated, and need not load the configuration.
        !self.session.authenticated
            && self.session.needs_login(&self.shared.config.load(), &self.shared.users)
    }

    /// See [`Session::is_guest`].
    pub(super) fn is_guest(&self) -> bool {
        self.session.is_sentinel && self.session.is_guest(&self.shared.config.load(), &self.shared.users)
    }

    /// The limits of the next requests, and how many are parsed at once. Before `AUTH` that is one, because `AUTH`
    /// changes the limits of the requests after it.
    pub(super) fn limits(&self) -> (RequestLimits, usize) {
        let config = self.shared.config.load();
        let limits = &config.limits;
        let authenticated = !self.must_authenticate() && !self.is_guest();
        let requests = RequestLimits {
            bulk_bytes: limits.max_bulk_bytes,
            args: limits.max_args,
            request_bytes: limits.query_buffer_bytes,
            authenticated,
        };
        (requests, if authenticated { limits.max_pipeline.max(1) } else { 1 })
    }

    /// Resets the client's idle time.
    pub(super) fn mark_active(&self) {
        self.client.shown().active = Instant::now();
    }

    /// Under `listen.failure_replies = "retryable"`, the reply to send instead of a failure, in a format that Redis
    /// clients recover from. An error closes the connection.
    pub(super) fn retryable(&self, reply: &Reply) -> Result<Option<Reply>, Closed> {
        let Some(unserved) = Unserved::of(reply) else { return Ok(None) };
        let listen = &self.shared.config.load().listen;
        if listen.failure_replies != FailureReplies::Retryable || listen.close_on_failure && is_failure(reply)
        {
            return Ok(None);
        }
        let Unserved::Rejected(reason) = unserved else { return Err(Closed::Failed) };
        let is_due = self.came_to_leader || self.client.connected().elapsed() >= MIN_AGE_TO_DISCONNECT;
        if is_due && !self.shared.handle.proxies().has_majority() {
            // Sentinel clients, and the cluster client of ioredis, look for another node only after a disconnection.
            self.client.ask(Directive::Drain);
        }
        let code = if self.session.cluster_aware { "CLUSTERDOWN" } else { "LOADING" };
        Ok(Some(Reply::Error(format!("{code} {reason}").into())))
    }

    /// Counts a command as failed if its reply is an error.
    pub(super) fn count_failure(&self, found: Found, reply: &Reply) {
        if reply.is_error() {
            self.shared.stats.by_command.failed(found.spec, 1);
        }
    }

    /// Adds a call to the slow log if it was slow. `more` other calls ran with it.
    pub(super) fn note_if_slow<'a>(&self, took: Duration, args: impl FnOnce() -> Vec<&'a [u8]>, more: usize) {
        let config = self.shared.config.load();
        if is_slow(&config, took) {
            self.shared.slow_log.add(&self.client, &args(), more, took, config.log.slow_commands);
        }
    }

    /// Shows a command that is about to run to the clients of `MONITOR`. A monitor sees its own commands after their
    /// replies, so those are returned to be shown later.
    pub(super) fn announce(&self, spec: &'static Spec, args: &[&[u8]]) -> Option<&'static Spec> {
        if !self.shared.monitors.watch() || self.session.transaction.is_some() {
            return None;
        }
        if self.client.is_monitor() {
            return Some(spec);
        }
        self.show_to_monitors(spec, args);
        None
    }

    /// Shows a command to the clients of `MONITOR`.
    pub(super) fn show_to_monitors(&self, spec: &Spec, args: &[&[u8]]) {
        if monitors::is_shown(spec) {
            // `SELECT` is shown with the database that it selects.
            let selected = (spec.name == "select").then(|| selected(&self.shared, args).ok()).flatten();
            let database = selected.unwrap_or(self.session.database);
            self.shared.monitors.show(database, monitors::Caller::Client(self.client.address), args);
        }
    }
}
