//! A client that reconnects, fails over between addresses and repeats its commands, so all of them must be idempotent.

use std::io::{self, ErrorKind};
use std::sync::Arc;
use std::thread::sleep;
use std::time::{Duration, Instant};

use bytes::Bytes;

use super::connection::{Connection, Login, is_transient};
use super::value::Value;

const RETRY_PAUSE: Duration = Duration::from_millis(100);
/// Bytes of commands that are sent before their replies are read. More could fill the buffers in both directions.
const ROUND_BYTES: usize = 128 * 1024;

/// A command.
pub(crate) type Call = Vec<Bytes>;

/// Prepares a new connection to an address, or rejects it.
type Handshake = dyn Fn(&str, &mut Connection) -> io::Result<()> + Send + Sync;

/// How to reach a server or a cluster.
#[derive(Clone)]
pub(crate) struct Endpoints {
    /// They are tried in turn, and the first is in use.
    pub(crate) addresses: Vec<String>,
    pub(crate) login: Login,
    /// How long all addresses may be unavailable.
    pub(crate) timeout: Duration,
    /// How long one of them may be silent.
    pub(crate) reply_timeout: Duration,
    /// Whether `MOVED` names the next address, or is a reply like any other.
    pub(crate) follows_redirects: bool,
    pub(crate) handshake: Arc<Handshake>,
}

impl Endpoints {
    pub(crate) fn new(addresses: Vec<String>, login: Login, timeout: Duration) -> Self {
        let handshake = Arc::new(|_: &str, _: &mut Connection| Ok(()));
        Self { addresses, login, timeout, reply_timeout: timeout, follows_redirects: false, handshake }
    }

    fn open(&self) -> io::Result<Connection> {
        let mut connection = Connection::open(&self.addresses[0], &self.login, self.reply_timeout)?;
        (self.handshake)(&self.addresses[0], &mut connection)?;
        Ok(connection)
    }

    /// Reads replies. Fails on a transient error or a followed redirect, whose target becomes the next address.
    fn receive(&mut self, connection: &mut Connection, count: usize) -> io::Result<Vec<Value>> {
        let mut next = || {
            let reply = connection.receive()?;
            let Value::Error(error) = &reply else { return Ok(reply) };
            match redirect(error).filter(|_| self.follows_redirects) {
                Some(leader) => {
                    self.addresses.retain(|address| *address != leader);
                    self.addresses.insert(self.addresses.len().min(1), leader);
                }
                None if is_transient(error) => {}
                None => return Ok(reply),
            }
            Err(io::Error::other(error.clone()))
        };
        (0..count).map(|_| next()).collect()
    }
}

/// The address in `MOVED slot host:port`, where an IPv6 address has no brackets.
fn redirect(error: &str) -> Option<String> {
    let (host, port) = error.strip_prefix("MOVED ")?.split_once(' ')?.1.rsplit_once(':')?;
    Some(if host.contains(':') { format!("[{host}]:{port}") } else { format!("{host}:{port}") })
}

/// Why the retries stopped, with the address and the error of the last attempt.
#[derive(Debug, thiserror::Error)]
pub(crate) enum ClientError {
    #[error("{0}: {1}")]
    Denied(String, io::Error),
    #[error("unavailable for {timeout}: {0}: {1}", timeout = conf::value::write_duration(*.2))]
    Unavailable(String, io::Error, Duration),
}

/// A connection that is opened on demand, and replaced after any failure.
pub(crate) struct Client {
    pub(crate) endpoints: Endpoints,
    /// The database of the next commands.
    pub(crate) database: u64,
    /// The connection, and the database that it has selected.
    open: Option<(Connection, u64)>,
}

/// A clone opens its own connection.
impl Clone for Client {
    fn clone(&self) -> Self {
        Self { database: self.database, ..Self::new(self.endpoints.clone()) }
    }
}

impl Client {
    /// Connects when it is first used.
    pub(crate) fn new(endpoints: Endpoints) -> Self {
        Self { endpoints, database: 0, open: None }
    }

    /// Connects to the first address that answers. Tries each once, and otherwise returns all reasons.
    pub(crate) fn connect(endpoints: Endpoints) -> Result<Self, String> {
        let (mut client, mut reasons) = (Self::new(endpoints), Vec::new());
        for _ in 0..client.endpoints.addresses.len() {
            match client.endpoints.open() {
                Ok(connection) => return Ok(Self { open: Some((connection, 0)), ..client }),
                Err(error) => reasons.push(format!("cannot connect to {}: {error}", client.address())),
            }
            client.fail_over();
        }
        Err(reasons.join("; "))
    }

    pub(crate) fn address(&self) -> &str {
        &self.endpoints.addresses[0]
    }

    /// Uses the next address from now on.
    pub(crate) fn fail_over(&mut self) {
        self.open = None;
        self.endpoints.addresses.rotate_left(1);
    }

    /// The reply to a command, which may be an error that is not transient.
    pub(crate) fn call(&mut self, args: &[impl AsRef<[u8]>]) -> Result<Value, ClientError> {
        Ok(self.exchange(1, |connection| connection.send(&[args]))?.pop().unwrap_or(Value::Null))
    }

    /// The replies to commands, which are sent in rounds. After a failure, all are sent again.
    pub(crate) fn pipeline(&mut self, calls: &[Call]) -> Result<Vec<Value>, ClientError> {
        self.retry(|connection, endpoints| {
            let (mut replies, mut bytes) = (Vec::with_capacity(calls.len()), 0);
            let ends_round = |call: &Call| {
                bytes += call.iter().map(|arg| arg.len() + 8).sum::<usize>();
                let is_full = bytes >= ROUND_BYTES;
                bytes = if is_full { 0 } else { bytes };
                is_full
            };
            for round in calls.split_inclusive(ends_round) {
                connection.send(round)?;
                replies.extend(endpoints.receive(connection, round.len())?);
            }
            Ok(replies)
        })
    }

    /// Calls `send` and reads that many replies, until neither the connection nor a reply reports a transient failure.
    pub(crate) fn exchange(
        &mut self,
        replies: usize,
        mut send: impl FnMut(&mut Connection) -> io::Result<()>,
    ) -> Result<Vec<Value>, ClientError> {
        self.retry(|connection, endpoints| {
            send(connection).and_then(|()| endpoints.receive(connection, replies))
        })
    }

    fn retry(
        &mut self,
        mut request: impl FnMut(&mut Connection, &mut Endpoints) -> io::Result<Vec<Value>>,
    ) -> Result<Vec<Value>, ClientError> {
        let (began, mut deadline) = (Instant::now(), None);
        loop {
            let error = match self.attempt(&mut request) {
                Ok(replies) => return Ok(replies),
                Err(error) => error,
            };
            let (address, Endpoints { timeout, reply_timeout, .. }) =
                (self.address().to_owned(), &self.endpoints);
            if error.kind() == ErrorKind::PermissionDenied {
                return Err(ClientError::Denied(address, error));
            }
            // The first attempt counts only for as long as the server can have been silent: it may wait for other things.
            let (now, silence) = (Instant::now(), began.elapsed().min(*reply_timeout));
            if now >= *deadline.get_or_insert(now + timeout.saturating_sub(silence)) {
                return Err(ClientError::Unavailable(address, error, *timeout));
            }
            self.fail_over();
            sleep(RETRY_PAUSE);
        }
    }

    fn attempt(
        &mut self,
        request: impl FnOnce(&mut Connection, &mut Endpoints) -> io::Result<Vec<Value>>,
    ) -> io::Result<Vec<Value>> {
        let (mut connection, selected) = match self.open.take() {
            Some(open) => open,
            None => (self.endpoints.open()?, 0),
        };
        if selected != self.database {
            connection.require(&["SELECT", &self.database.to_string()])?;
        }
        let replies = request(&mut connection, &mut self.endpoints)?;
        // A failed request may leave replies unread, so the connection is reused only after a success.
        self.open = Some((connection, self.database));
        Ok(replies)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::resp::client::mock::{TIMEOUT, serve};

    fn client(addresses: Vec<String>, login: Login) -> Client {
        Client::connect(Endpoints { follows_redirects: true, ..Endpoints::new(addresses, login, TIMEOUT) })
            .unwrap()
    }

    #[test]
    fn every_command_gets_its_reply_around_the_round_limit() {
        let address = serve(|command| Some(format!(":{}\r\n", command.len())));
        let mut client = client(vec![address], Login::default());
        for size in ROUND_BYTES - 1..=ROUND_BYTES + 1 {
            // Each argument counts 8 bytes of framing.
            let lengths = [size - 8, 1, size - 8];
            let replies = client.pipeline(&lengths.map(|length| vec!["x".repeat(length).into()])).unwrap();
            assert_eq!(replies, lengths.map(|length| Value::Integer(length as i64)));
        }
    }

    #[test]
    fn a_retry_fails_over_follows_a_redirect_and_selects_the_database_again() {
        let mut seen = String::new();
        let leader = serve(move |command| {
            seen += &format!("{command};");
            Some(format!("+{seen}\r\n"))
        });
        let failing = |error: String| {
            serve(move |command| {
                Some(if command == "GET k" { format!("-{error}\r\n") } else { "+OK\r\n".into() })
            })
        };
        let addresses =
            vec![failing("LOADING x".into()), serve(|_| None), failing(format!("MOVED 1 {leader}"))];
        let login = Login::new(String::new(), "pw".into(), None);
        let mut client = client(addresses, login);
        client.database = 3;
        assert_eq!(client.call(&["GET", "k"]).unwrap().text(), "AUTH pw;SELECT 3;GET k;");
        assert_eq!(client.call(&["PING"]).unwrap().text(), "AUTH pw;SELECT 3;GET k;PING;");
        assert_eq!(client.address(), leader);
    }

    #[test]
    fn a_rejected_login_is_not_retried_and_does_not_quote_the_password() {
        let first = serve(|command| (command == "AUTH ann pw").then(|| "+OK\r\n".into()));
        let second = serve(|_| Some("-ERR unknown command, with args beginning with: pw\r\n".into()));
        let login = Login::new("ann".into(), "pw".into(), None);
        let mut client = client(vec![first, second.clone()], login);
        let error = client.call(&["PING"]).unwrap_err();
        assert_eq!(error.to_string(), format!("{second}: AUTH failed: ERR unknown command"));
    }
}
