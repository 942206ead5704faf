//! The execution context of commands that the proxy handles itself.

use std::sync::Arc;

use adapter::error::Outcome;
use adapter::{Reply, Stop};
use bytes::Bytes;

use super::consistency::unless_asked;
use crate::clients::Client;
use crate::session::Session;
use crate::shared::Shared;
use crate::shared::account::Account;

/// The server and connection state available to a local command.
pub(crate) struct Context<'a> {
    /// The server.
    pub(crate) shared: &'a Shared,
    /// The connection's state.
    pub(crate) session: &'a mut Session,
    /// The connection's entry in the client registry.
    pub(crate) client: &'a Client,
    /// Its access to the client memory.
    pub(crate) account: &'a Arc<Account>,
}

impl Context<'_> {
    /// The `redis_mode` reported to this client.
    pub(super) fn mode(&self) -> &'static str {
        if self.session.is_sentinel { "sentinel" } else { self.shared.mode() }
    }

    /// Runs a read on this node's data in the selected database, once its memory is reserved.
    pub(super) async fn read(&self, args: &[&[u8]], now_ms: u64) -> Outcome<Reply> {
        let args = Vec::from_iter(args.iter().map(|arg| Bytes::copy_from_slice(arg)));
        let read = || self.shared.handle.adapter().read(self.session.database, args.clone(), now_ms);
        let ran = unless_asked(self, self.account.read(read)).await;
        Ok(ran.ok_or(Stop::text("ERR the connection is closing"))?.0.reply)
    }
}
