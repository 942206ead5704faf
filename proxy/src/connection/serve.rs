//! The loop of a connection: it reads, runs what has arrived, writes, and reads again, until either side closes it.

use std::convert::Infallible;
use std::time::Duration;

use adapter::Reply;
use raft::listener::Refusal;
use tls::Stream;
use tokio::io::AsyncWriteExt;
use tokio::time::timeout;

use super::closed::Closed;
use super::{Connection, replicating};
use crate::clients::Directive;
use crate::resp::{ProtocolError, Requests};

/// How long the last reply may take to leave before the connection is closed anyway.
const LAST_REPLY: Duration = Duration::from_secs(5);
/// For how long after its last reply a draining connection waits for the client to close first.
const LINGER: Duration = Duration::from_millis(250);
/// The reply to a client beyond `max_clients`.
pub(crate) const TOO_MANY: &str = "ERR max number of clients reached";

impl Connection<Stream> {
    /// Serves the client until either side closes the connection. Returns why it was refused, if it was.
    pub(crate) async fn run(mut self) -> Option<Refusal> {
        let Err(mut closed) = self.serve().await;
        if matches!(closed, Closed::Unproven) && self.socket.seat.is_reserved_and_silent() {
            closed = Closed::TooMany;
        }
        self.close(&closed).await;
        match closed {
            Closed::TooMany => {
                self.caller.shared.stats.turned_away();
                Some(Refusal::TooMany)
            }
            Closed::Unproven => Some(Refusal::Unproven),
            _ => None,
        }
    }

    async fn serve(&mut self) -> Result<Infallible, Closed> {
        let mut requests = Requests::default();
        loop {
            self.caller.check_certificate(&self.socket.stream).await?;
            let (limits, most) = self.caller.limits();
            let parsed = self.socket.parse(&limits, most, &mut requests);
            let has_requests = !requests.is_empty();
            self.receive(&requests)?;
            self.caller.refresh_user().await?;
            if has_requests {
                self.run_pipeline(&requests).await?;
                self.counts.end_pipeline(&self.caller, &requests, self.socket.end_pipeline());
                requests.clear();
            }
            parsed?;
            let session = &mut self.caller.session;
            if let Some(sync) = session.handshake.as_mut().and_then(|handshake| handshake.sync.take()) {
                return Box::pin(replicating::serve(&mut self.caller, &mut self.socket, *sync)).await;
            }
            if session.closing || self.caller.client.directive() != Directive::Serve {
                return Err(Closed::Asked);
            }
            self.socket.seat.prove(&self.caller)?;
            self.leave_moved_channels();
            if self.store.has_resubscribed && Box::pin(self.hold_confirmations()).await? {
                continue;
            }
            self.socket.deliver(&self.caller);
            if has_requests {
                self.socket.release_input();
                self.socket.count_output(&self.caller).await?;
            }
            if self.socket.needs_input() {
                self.socket.wait(&self.caller).await?;
            }
        }
    }

    /// Accounts for the requests that were parsed, if any. Fails if they must not run.
    fn receive(&mut self, requests: &Requests) -> Result<(), Closed> {
        let Self { caller, socket, .. } = self;
        if requests.is_empty() {
            caller.mark_active();
        } else if caller.shared.stalls.is_recent() && socket.stream.is_closed_by_peer() {
            return Err(Closed::Abandoned);
        } else {
            socket.begin_pipeline(caller, requests)?;
        }
        socket.count_memory(caller, false);
        if caller.client.directive() == Directive::Close { Err(Closed::Asked) } else { Ok(()) }
    }

    /// Logs why the connection ends, and sends the last replies if the client is to get them.
    async fn close(&mut self, closed: &Closed) {
        let Self { caller, socket, .. } = self;
        let client = &caller.client;
        if matches!(closed, Closed::TooMany) {
            socket.answer(caller, &Reply::error(TOO_MANY));
        }
        if let Closed::Protocol(error) = closed {
            caller.shared.stats.protocol_error();
            caller.shared.stats.oversized_requests.add(u64::from(*error == ProtocolError::BigRequest));
            socket.answer(caller, &Reply::Error(format!("ERR Protocol error: {error}").into()));
        }
        if matches!(closed, Closed::LargeReply(_) | Closed::Http) {
            tracing::warn!(client = client.id, address = %client.address, %closed, "connection closed");
        } else {
            tracing::debug!(client = client.id, address = %client.address, %closed, "connection closed");
        }
        let gets_replies = matches!(
            closed,
            Closed::Protocol(_) | Closed::Asked | Closed::Failed | Closed::TooMany | Closed::Replication(_)
        );
        if !gets_replies || client.directive() == Directive::Close {
            return;
        }
        if matches!(closed, Closed::Asked) && !caller.session.closing {
            socket.deliver(caller);
        }
        let _ = timeout(LAST_REPLY, socket.send_down_to(caller, 0)).await;
        let _ = socket.stream.shutdown().await;
        if client.directive() == Directive::Drain && !caller.session.closing {
            // Closing with unread input resets the connection, which discards replies that are in flight.
            let linger = LINGER.saturating_sub(client.shown().active.elapsed());
            let _ = timeout(linger, tokio::io::copy(&mut socket.stream, &mut tokio::io::sink())).await;
        }
    }
}
