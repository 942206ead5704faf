//! A connection that reconnects and repeats its commands, so all of them must be idempotent.

use std::collections::BTreeMap;
use std::io::{self, ErrorKind};
use std::time::{Duration, Instant};

use bytes::Bytes;

use crate::cli::Failure;
use crate::resp::client::{Connection, Endpoints, Login, Reconnecting, RetryError, Value};

/// The codes of transient errors.
const TRANSIENT: [&str; 5] = ["CLUSTERDOWN ", "TIMEOUT ", "TRYAGAIN ", "BUSY ", "LOADING "];
/// Bytes of commands that are sent before their replies are read. More could fill the buffers in both directions.
const ROUND_BYTES: usize = 128 * 1024;

/// A command.
pub(super) type Call = Vec<Bytes>;

/// Builds the command `name key rest...`.
pub(super) fn keyed(name: &'static str, key: &Bytes, rest: &[&str]) -> Call {
    let rest = rest.iter().map(|word| Bytes::from((*word).to_owned()));
    [Bytes::from(name), key.clone()].into_iter().chain(rest).collect()
}

/// Rotates through a server's addresses.
struct Addresses {
    /// The first is in use.
    list: Vec<String>,
    login: Login,
    timeout: Duration,
    follows_redirects: bool,
}

impl Endpoints for Addresses {
    /// The connection, and the database that it has selected.
    type Connection = (Connection, u64);
    type Error = io::Error;

    fn connect(&self) -> io::Result<Self::Connection> {
        Ok((Connection::open(&self.list[0], &self.login, self.timeout)?, 0))
    }

    fn is_fatal(error: &io::Error) -> bool {
        error.kind() == ErrorKind::PermissionDenied
    }

    fn advance(&mut self, _: Option<&io::Error>) {
        self.list.rotate_left(1);
    }
}

/// A source or the target of a migration.
pub(super) struct Server {
    connection: Reconnecting<Addresses>,
    /// The database of the next commands.
    pub(super) database: u64,
}

/// The fields of `INFO`.
pub(super) struct Info(BTreeMap<String, String>);

impl Server {
    /// Connects to the first address that answers.
    pub(super) fn connect(list: Vec<String>, login: Login, timeout: Duration) -> Result<Self, Failure> {
        let mut addresses = Addresses { list, login, timeout, follows_redirects: false };
        let mut reasons = Vec::new();
        for _ in 0..addresses.list.len() {
            match addresses.connect() {
                Ok(open) => {
                    return Ok(Self { connection: Reconnecting::new(addresses, Some(open)), database: 0 });
                }
                Err(error) => reasons.push(format!("cannot connect to {}: {error}", addresses.list[0])),
            }
            addresses.advance(None);
        }
        Err(Failure::Failed(reasons.join("; ")))
    }

    /// Another server with the same login.
    pub(super) fn sibling(&self, address: &str) -> Result<Self, Failure> {
        Self::connect(vec![address.to_owned()], self.login().clone(), self.connection.endpoints.timeout)
    }

    /// For a target whose followers redirect to the leader.
    pub(super) fn following_redirects(mut self) -> Self {
        self.connection.endpoints.follows_redirects = true;
        self
    }

    pub(super) fn address(&self) -> &str {
        &self.connection.endpoints.list[0]
    }

    pub(super) fn login(&self) -> &Login {
        &self.connection.endpoints.login
    }

    /// Uses the next address from now on.
    pub(super) fn fail_over(&mut self) {
        self.connection.fail_over();
    }

    /// The replies to commands, errors included.
    pub(super) fn pipeline(&mut self, calls: &[Call]) -> Result<Vec<Value>, Failure> {
        let (timeout, started) = (self.connection.endpoints.timeout, Some(Instant::now()));
        let result = self.connection.retry(timeout, started, |(connection, selected), addresses| {
            if *selected != self.database {
                if let Value::Error(error) = connection.call(&["SELECT", &self.database.to_string()])? {
                    return Err(io::Error::other(error));
                }
                *selected = self.database;
            }
            exchange(connection, addresses, calls)
        });
        result.map_err(|(RetryError::Fatal(error) | RetryError::TimedOut(error))| {
            Failure::because(self.address())(error)
        })
    }

    /// The replies to commands on keys. Any error that is not expected is a failure.
    pub(super) fn checked(
        &mut self,
        calls: &[Call],
        is_expected: fn(&str) -> bool,
    ) -> Result<Vec<Value>, Failure> {
        let replies = self.pipeline(calls)?;
        for (call, reply) in calls.iter().zip(&replies) {
            if let Value::Error(error) = reply
                && !is_expected(error)
            {
                let key = &call[1 + usize::from(call[0] == "XINFO" || call[0] == "XGROUP")];
                return Err(Failure::Failed(format!(
                    "{} (key {})",
                    self.refusal(&call[0], error),
                    adapter::rdb::shown(key)
                )));
            }
        }
        Ok(replies)
    }

    /// The reply to a command, which may be an error.
    pub(super) fn try_call(&mut self, args: &[impl AsRef<[u8]>]) -> Result<Value, Failure> {
        let call = args.iter().map(|arg| Bytes::copy_from_slice(arg.as_ref())).collect();
        Ok(self.pipeline(&[call])?.pop().unwrap_or(Value::Null))
    }

    /// The reply to a command that must succeed.
    pub(super) fn call(&mut self, args: &[impl AsRef<[u8]>]) -> Result<Value, Failure> {
        match self.try_call(args)? {
            Value::Error(error) => Err(self.refusal(args[0].as_ref(), &error)),
            reply => Ok(reply),
        }
    }

    pub(super) fn refusal(&self, command: &[u8], error: &str) -> Failure {
        // The error for an unknown command quotes its arguments, which may be a password.
        let error = error.split(", with args").next().unwrap_or_default();
        Failure::Failed(format!("{} refused {}: {error}", self.address(), command.escape_ascii()))
    }

    pub(super) fn info(&mut self, sections: &[&str]) -> Result<Info, Failure> {
        let text = self.call(&[&["INFO"], sections].concat())?.text();
        let fields = text.lines().filter_map(|line| line.split_once(':'));
        Ok(Info(fields.map(|(name, value)| (name.to_owned(), value.to_owned())).collect()))
    }

    /// The value of a parameter; none if `CONFIG` is forbidden.
    pub(super) fn config(&mut self, name: &str) -> Result<Option<String>, Failure> {
        Ok(self.try_call(&["CONFIG", "GET", name])?.items().get(1).map(Value::text))
    }

    /// The next keys of the selected database, and the next cursor unless they are the last.
    pub(super) fn scan(
        &mut self,
        cursor: &str,
        options: &[&str],
    ) -> Result<(Vec<Bytes>, Option<String>), Failure> {
        match self.call(&[&["SCAN", cursor], options].concat())?.items() {
            [next, keys] => Ok((
                keys.items().iter().map(Value::bytes).collect(),
                Some(next.text()).filter(|next| next != "0"),
            )),
            _ => Err(self.refusal(b"SCAN", "unexpected reply")),
        }
    }

    /// The code of each function library by its name; none if `FUNCTION` is forbidden.
    pub(super) fn libraries(&mut self) -> Result<Option<BTreeMap<String, Bytes>>, Failure> {
        let Value::Array(libraries) = self.try_call(&["FUNCTION", "LIST", "WITHCODE"])? else {
            return Ok(None);
        };
        let named =
            |library: &Value| (library.field("library_name").text(), library.field("library_code").bytes());
        Ok(Some(libraries.iter().map(named).collect()))
    }
}

/// Sends commands in rounds, and reads their replies. Fails on a transient error or a followed redirect, whose target
/// becomes the next address.
fn exchange(
    connection: &mut Connection,
    addresses: &mut Addresses,
    mut calls: &[Call],
) -> io::Result<Vec<Value>> {
    let mut replies = Vec::with_capacity(calls.len());
    while !calls.is_empty() {
        let mut bytes = 0;
        let fits = |call: &&Call| {
            let before = bytes;
            bytes += call.iter().map(|arg| arg.len() + 8).sum::<usize>();
            before < ROUND_BYTES
        };
        let (round, rest) = calls.split_at(calls.iter().take_while(fits).count());
        connection.send(round)?;
        for _ in round {
            let reply = connection.receive()?;
            if let Value::Error(error) = &reply {
                let moved = error.strip_prefix("MOVED ").filter(|_| addresses.follows_redirects);
                if let Some((_, leader)) = moved.and_then(|moved| moved.split_once(' ')) {
                    addresses.list.retain(|address| address != leader);
                    addresses.list.insert(addresses.list.len().min(1), leader.to_owned());
                }
                if moved.is_some() || TRANSIENT.iter().any(|code| error.starts_with(code)) {
                    return Err(io::Error::other(error.clone()));
                }
            }
            replies.push(reply);
        }
        calls = rest;
    }
    Ok(replies)
}

impl Info {
    /// Empty if it is missing.
    pub(super) fn text(&self, name: &str) -> &str {
        self.0.get(name).map_or("", String::as_str)
    }

    /// 0 if it is missing.
    pub(super) fn number(&self, name: &str) -> u64 {
        self.text(name).parse().unwrap_or(0)
    }

    /// A part of a field such as `keys=1,expires=0`.
    pub(super) fn part(&self, name: &str, part: &str) -> &str {
        let mut parts = self.text(name).split(',').filter_map(|pair| pair.split_once('='));
        parts.find(|(name, _)| *name == part).map_or("", |(_, value)| value)
    }

    /// One count of the section `keyspace` (`keys`, `expires`), by database.
    pub(super) fn counts(&self, part: &str) -> BTreeMap<u64, u64> {
        let count = |name: &String| {
            Some((name.strip_prefix("db")?.parse().ok()?, self.part(name, part).parse().ok()?))
        };
        self.0.keys().filter_map(count).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::resp::client::mock::{TIMEOUT, serve};

    #[test]
    fn every_command_gets_its_reply_around_the_round_limit() {
        let address = serve(|command| Some(format!(":{}\r\n", command.len())));
        let mut server = Server::connect(vec![address], Login::default(), TIMEOUT).unwrap();
        for size in ROUND_BYTES - 1..=ROUND_BYTES + 1 {
            // Each argument counts 8 bytes of framing.
            let lengths = [size - 8, 1, size - 8];
            let replies = server.pipeline(&lengths.map(|length| vec!["x".repeat(length).into()])).unwrap();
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
        let mut server = Server::connect(addresses, login, TIMEOUT).unwrap().following_redirects();
        server.database = 3;
        assert_eq!(server.call(&["GET", "k"]).unwrap().text(), "AUTH pw;SELECT 3;GET k;");
        assert_eq!(server.call(&["PING"]).unwrap().text(), "AUTH pw;SELECT 3;GET k;PING;");
        assert_eq!(server.address(), leader);
    }

    #[test]
    fn a_rejected_login_is_not_retried_and_does_not_quote_the_password() {
        let first = serve(|command| (command == "AUTH ann pw").then(|| "+OK\r\n".into()));
        let second = serve(|_| Some("-ERR unknown command, with args beginning with: pw\r\n".into()));
        let login = Login::new("ann".into(), "pw".into(), None);
        let mut server = Server::connect(vec![first, second.clone()], login, TIMEOUT).unwrap();
        let error = server.call(&["PING"]).unwrap_err();
        assert_eq!(error.to_string(), format!("{second}: AUTH failed: ERR unknown command"));
    }
}
