//! A connection over an in-memory pipe, so that the console's commands pass the same checks as any client's.

use std::net::SocketAddr;
use std::sync::Arc;

use adapter::acl::User;
use tokio::io::DuplexStream;

use super::Connection;
use super::closed::Closed;
use crate::resp::client::Pipeline;
use crate::resp::{RequestParser, Requests};
use crate::shared::Shared;

/// The capacity of the pipe.
const PIPE_BYTES: usize = 64 * 1024;

/// Runs commands for an authenticated user, and returns the stream of their replies. Dropping it disconnects the client.
/// For a database other than 0, the first reply is that of `SELECT`. If it is an error, no command has run.
pub(crate) fn run(
    shared: &Arc<Shared>,
    (peer, local): (SocketAddr, SocketAddr),
    user: Arc<User>,
    database: u8,
    commands: Pipeline,
) -> DuplexStream {
    let (stream, replies) = tokio::io::duplex(PIPE_BYTES);
    let mut connection =
        Connection::with_slot(Arc::clone(shared), shared.clients.add(peer, local, -1), stream, None);
    let session = &mut connection.caller.session;
    (session.authenticated, session.is_provisional, session.is_in_process) = (true, false, true);
    session.user = Some(user);
    tokio::spawn(async move {
        if let Err(closed) = connection.run_in(database, &commands).await {
            tracing::debug!(%peer, %closed, "a console connection was closed");
        }
    });
    replies
}

impl Connection<DuplexStream> {
    async fn run_in(&mut self, database: u8, commands: &Pipeline) -> Result<(), Closed> {
        if database != 0 {
            let mut select = Pipeline::default();
            select.select(database);
            self.run_encoded(&select).await?;
        }
        if self.caller.session.database == database {
            self.run_encoded(commands).await?;
        }
        Ok(())
    }

    async fn run_encoded(&mut self, commands: &Pipeline) -> Result<(), Closed> {
        let (mut parser, mut requests) = (RequestParser::default(), Requests::default());
        parser.buffer().extend_from_slice(&commands.bytes);
        loop {
            let (limits, most) = self.caller.limits();
            parser.parse(&limits, most, &mut requests)?;
            if requests.is_empty() {
                return Ok(());
            }
            self.socket.begin_pipeline(&self.caller, &requests)?;
            self.run_pipeline(&requests).await?;
            self.counts.end_pipeline(&self.caller, &requests, self.socket.end_pipeline());
            self.socket.send_down_to(&self.caller, 0).await?;
            requests.clear();
        }
    }
}
