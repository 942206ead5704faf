//! Reserves the memory of a connection's reads in the node's client memory.

use std::pin::pin;
use std::sync::Arc;

use adapter::read_memory::{Pool, Refused, Reservation};
use tokio::io::{AsyncRead, AsyncWrite};

use super::Connection;
use super::closed::Closed;
use crate::clients::{Client, Directive, LARGE};
use crate::shared::Shared;

/// What a read may take without a reservation: a reply that is not yet [`LARGE`], and its encoding.
pub(super) const ALLOWANCE: usize = 2 * LARGE;

/// A client's access to the node's client memory.
pub(super) struct Account {
    pub(super) shared: Arc<Shared>,
    pub(super) client: Arc<Client>,
}

impl Pool for Account {
    fn grow(&self, from: usize, to: usize) -> bool {
        self.shared.clients.grow_reservation(&self.client, from, to, self.shared.client_memory_bound())
    }

    fn release(&self, bytes: usize) {
        self.shared.clients.replies.release(bytes);
    }
}

impl Shared {
    /// `limits.max_client_memory` in bytes.
    pub(super) fn client_memory_bound(&self) -> usize {
        self.clients.memory.bytes(self.config.load().limits.max_client_memory)
    }
}

impl<S: AsyncRead + AsyncWrite + Unpin + Send> Connection<S> {
    /// The reservation for the first run of a read.
    pub(super) fn empty_reservation(&self) -> Reservation {
        Reservation::new(Arc::clone(&self.account), ALLOWANCE, 0)
    }

    /// Waits for the reservation of a read that was refused. The connection must hold no other. Its earlier replies are
    /// sent first, so that a client that does not read holds up only itself.
    pub(super) async fn wait_for_reservation(
        &mut self,
        Refused(bytes): Refused,
    ) -> Result<Reservation, Closed> {
        self.socket.drain(&self.caller).await?;
        let (shared, client) = (&self.caller.shared, &self.caller.client);
        let mut reserve = pin!(shared.clients.reserve(client, bytes, || shared.client_memory_bound()));
        while client.directive() != Directive::Close {
            tokio::select! {
                () = &mut reserve => return Ok(Reservation::new(Arc::clone(&self.account), ALLOWANCE, bytes)),
                () = client.asked() => {}
            }
        }
        Err(Closed::Asked)
    }
}
