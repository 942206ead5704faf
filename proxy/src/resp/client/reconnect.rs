//! Retries requests on a new connection, failing over between a server's addresses.

use std::thread::sleep;
use std::time::{Duration, Instant};

const RETRY_PAUSE: Duration = Duration::from_millis(100);

/// The addresses of a server or cluster, with the policy for choosing among them.
pub(crate) trait Endpoints {
    type Connection;
    type Error;

    /// Connects to the current address.
    fn connect(&self) -> Result<Self::Connection, Self::Error>;

    /// Whether a retry cannot succeed, as after a rejected password.
    fn is_fatal(error: &Self::Error) -> bool;

    /// Selects the address for the next attempt. `error` is the failure at the current one, if any.
    fn advance(&mut self, error: Option<&Self::Error>);
}

/// Why the retries stopped, with the error of the last attempt.
pub(crate) enum RetryError<E> {
    Fatal(E),
    TimedOut(E),
}

/// A connection that is opened on demand, and replaced after any failure.
pub(crate) struct Reconnecting<E: Endpoints> {
    pub(crate) endpoints: E,
    connection: Option<E::Connection>,
}

impl<E: Endpoints> Reconnecting<E> {
    /// `connection`, if given, must be to the current address of `endpoints`.
    pub(crate) fn new(endpoints: E, connection: Option<E::Connection>) -> Self {
        Self { endpoints, connection }
    }

    /// Closes the connection, and selects the next address.
    pub(crate) fn fail_over(&mut self) {
        self.connection = None;
        self.endpoints.advance(None);
    }

    /// Repeats `request`, which must be idempotent, until it succeeds. It may record a redirect in the endpoints.
    /// `timeout` counts from `since`, or from the first failure if that is `None`.
    pub(crate) fn retry<T>(
        &mut self,
        timeout: Duration,
        mut since: Option<Instant>,
        mut request: impl FnMut(&mut E::Connection, &mut E) -> Result<T, E::Error>,
    ) -> Result<T, RetryError<E::Error>> {
        loop {
            let connection = self.connection.take().map_or_else(|| self.endpoints.connect(), Ok);
            let attempt = connection.and_then(|mut connection| {
                let replies = request(&mut connection, &mut self.endpoints)?;
                // A failed request may leave replies unread, so the connection is reused only after a success.
                self.connection = Some(connection);
                Ok(replies)
            });
            let error = match attempt {
                Ok(replies) => return Ok(replies),
                Err(error) if E::is_fatal(&error) => return Err(RetryError::Fatal(error)),
                Err(error) => error,
            };
            if since.get_or_insert_with(Instant::now).elapsed() >= timeout {
                return Err(RetryError::TimedOut(error));
            }
            self.endpoints.advance(Some(&error));
            sleep(RETRY_PAUSE);
        }
    }
}
