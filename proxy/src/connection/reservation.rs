//! Waits for the [memory of replies](crate::shared::account) on a connection.

use std::pin::pin;

use adapter::Reply;
use adapter::read_memory::{Refused, Reservation};
use tokio::io::{AsyncRead, AsyncWrite};

use super::Connection;
use super::closed::Closed;
use crate::clients::Directive;
use crate::shared::account::reserved_for;

impl<S: AsyncRead + AsyncWrite + Unpin + Send> Connection<S> {
    /// Waits for the reservation of a command that was refused. The connection must hold no other. Its earlier replies
    /// are sent first, so that a client that does not read holds up only itself.
    pub(super) async fn wait_for_reservation(
        &mut self,
        Refused(bytes): Refused,
    ) -> Result<Reservation, Closed> {
        self.socket.drain(&self.caller).await?;
        let (mut reserve, client) = (pin!(self.caller.account.reserve(bytes)), &self.caller.client);
        while client.directive() != Directive::Close {
            tokio::select! {
                reservation = &mut reserve => return Ok(reservation),
                () = client.asked() => {}
            }
        }
        Err(Closed::Asked)
    }

    /// Reserves memory for the replies of a write until the next one is added, and returns their limit. Waits only if
    /// a limit is `needed`.
    pub(super) async fn reserve_replies(
        &mut self,
        needed: Option<u64>,
        may_be_large: bool,
    ) -> Result<Option<u64>, Reply> {
        self.socket.reservation = None;
        let Some(bytes) = needed.map(reserved_for) else {
            let guess = self.caller.account.guess_replies(may_be_large);
            self.socket.reservation = guess.reservation;
            return Ok(guess.limit);
        };
        self.socket.reservation = Some(match self.caller.account.try_reserve(bytes) {
            Some(reservation) => reservation,
            None => Box::pin(self.wait_for_reservation(Refused(bytes)))
                .await
                .map_err(|closed| self.close_after_command(&closed))?,
        });
        Ok(needed)
    }

    /// Ends the connection after the running command, and returns that command's error.
    pub(super) fn close_after_command(&mut self, reason: &Closed) -> Reply {
        self.caller.client.ask(Directive::Close);
        self.caller.session.closing = true;
        Reply::Error(format!("ERR the connection is closing: {reason}").into())
    }
}
