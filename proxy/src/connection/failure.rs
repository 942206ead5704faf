//! `listen.failure_replies = "retryable"`: reports failures in the ways that Redis clients recover from.

use adapter::Reply;
use conf::FailureReplies;

use super::closed::Closed;
use super::state::Connection;
use crate::clients::Directive;
use crate::resp::errors::{Unserved, is_failure};

impl<S> Connection<S> {
    /// The reply to send instead of this one, if any. An error closes the connection.
    pub(super) fn retryable(&self, reply: &Reply) -> Result<Option<Reply>, Closed> {
        let Some(unserved) = Unserved::of(reply) else { return Ok(None) };
        let listen = &self.shared.config.load().listen;
        if listen.failure_replies != FailureReplies::Retryable || listen.close_on_failure && is_failure(reply)
        {
            return Ok(None);
        }
        let Unserved::Rejected(reason) = unserved else { return Err(Closed::Failed) };
        if self.came_to_leader && !self.shared.handle.proxies().has_majority() {
            // Sentinel clients look for the new leader only after losing their connection to the old one.
            self.client.ask(Directive::Drain);
        }
        let code = if self.session.cluster_aware { "CLUSTERDOWN" } else { "LOADING" };
        Ok(Some(Reply::Error(format!("{code} {reason}").into())))
    }
}
