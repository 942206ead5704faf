//! The life of a connection: it reads, runs what has arrived, writes, and reads again, until one of the two closes it.

use std::time::Duration;

use adapter::Reply;
use raft::listener::Refusal;
use tls::Stream;
use tokio::io::AsyncWriteExt;

use super::closed::Closed;
use super::running::Running;
use super::state::Connection;
use crate::clients::Directive;
use crate::resp::{ProtocolError, Requests};

/// How long the last reply may take to leave before the connection is closed anyway.
const LAST_REPLY: Duration = Duration::from_secs(5);
/// For how long after its last reply a draining connection waits for the client to close first.
const LINGER: Duration = Duration::from_millis(250);
/// What a client is told when there are too many.
pub(crate) const TOO_MANY: &str = "ERR max number of clients reached";

impl Connection<Stream> {
    /// Serves the client until one of the two closes the connection. Answers why it was turned away, if it was.
    pub async fn run(mut self) -> Option<Refusal> {
        let Err(mut closed) = self.serve().await;
        if matches!(closed, Closed::Unproven) && self.slot.is_reserved() && !self.has_spoken {
            closed = Closed::TooMany;
        }
        if matches!(closed, Closed::TooMany) {
            self.answer(&Reply::error(TOO_MANY));
        }
        if let Closed::Protocol(error) = &closed {
            self.shared.stats.protocol_error();
            self.shared.stats.oversized_requests.add(u64::from(*error == ProtocolError::BigRequest));
            self.answer(&Reply::Error(format!("ERR Protocol error: {error}").into()));
        }
        if matches!(closed, Closed::LargeReply(_) | Closed::Http) {
            tracing::warn!(client = self.client.id, address = %self.client.address, %closed, "connection closed");
        } else {
            tracing::debug!(client = self.client.id, address = %self.client.address, %closed, "connection closed");
        }
        let is_told = matches!(
            closed,
            Closed::Protocol(_) | Closed::Asked | Closed::Failed | Closed::TooMany | Closed::Replication(_)
        );
        if is_told && self.client.directive() != Directive::Close {
            if matches!(closed, Closed::Asked) && !self.session.closing {
                self.deliver();
            }
            let _ = tokio::time::timeout(LAST_REPLY, self.send_down_to(0)).await;
            let _ = self.stream.shutdown().await;
            if self.client.directive() == Directive::Drain && !self.session.closing {
                // Closing with unread input resets the connection, which discards replies that are still on their way.
                let linger = LINGER.saturating_sub(self.client.shown().active.elapsed());
                let mut sink = tokio::io::sink();
                let _ = tokio::time::timeout(linger, tokio::io::copy(&mut self.stream, &mut sink)).await;
            }
        }
        match closed {
            Closed::TooMany => {
                self.shared.stats.turned_away();
                Some(Refusal::TooMany)
            }
            Closed::Unproven => Some(Refusal::Unproven),
            _ => None,
        }
    }

    async fn serve(&mut self) -> Result<std::convert::Infallible, Closed> {
        let mut requests = Requests::default();
        loop {
            self.look_at_certificate().await?;
            let (limits, most) = self.limits();
            let parsed = self.parser.parse(&limits, most, &mut requests);
            let full = requests.len() == most;
            let ran = !requests.is_empty();
            if ran && self.shared.stalls.is_recent() && self.stream.is_closed_by_peer() {
                return Err(Closed::Abandoned);
            }
            if ran {
                self.has_spoken = true;
                self.prove()?;
                self.running = Some(Running::from(&requests));
            } else {
                self.is_active();
            }
            self.count_memory(false);
            if self.client.directive() == Directive::Close {
                return Err(Closed::Asked);
            }
            self.look_at_user().await?;
            if ran {
                self.run_pipeline(&requests).await?;
                self.publish(&requests);
                requests.clear();
                self.running = None;
            }
            parsed?;
            if let Some(sync) = self.session.handshake.as_mut().and_then(|handshake| handshake.sync.take()) {
                return Box::pin(self.replicate(*sync)).await;
            }
            if self.session.closing || self.client.directive() != Directive::Serve {
                return Err(Closed::Asked);
            }
            self.prove()?;
            self.deliver();
            if ran {
                self.parser.rest();
                self.count_output().await?;
            }
            let has_more = std::mem::take(&mut self.has_more) || full;
            if !(ran && has_more) {
                self.wait().await?;
            }
        }
    }
}
