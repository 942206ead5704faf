//! The execution context of commands that the proxy handles itself.

use crate::clients::Client;
use crate::session::Session;
use crate::shared::Shared;

/// The server and connection state available to a local command.
pub(crate) struct Context<'a> {
    /// The server.
    pub(crate) shared: &'a Shared,
    /// The connection's state.
    pub(crate) session: &'a mut Session,
    /// The connection's entry in the client registry.
    pub(crate) client: &'a Client,
}

impl Context<'_> {
    /// The `redis_mode` reported to this client.
    pub(super) fn mode(&self) -> &'static str {
        if self.session.is_sentinel { "sentinel" } else { self.shared.mode() }
    }
}
