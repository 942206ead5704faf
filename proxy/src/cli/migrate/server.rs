//! A connection that reconnects and repeats its commands, so all of them must be idempotent.

use std::collections::BTreeMap;
use std::io::{self, ErrorKind};
use std::time::{Duration, Instant};

use bytes::Bytes;

use crate::cli::Failure;
use crate::follow::connection::{Connection, Login, Value};

/// The codes of transient errors.
const TRANSIENT: [&str; 5] = ["CLUSTERDOWN ", "TIMEOUT ", "TRYAGAIN ", "BUSY ", "LOADING "];
/// Bytes of commands that are sent before their replies are read. More could fill the buffers in both directions.
const ROUND_BYTES: usize = 128 * 1024;
const RETRY: Duration = Duration::from_millis(100);

/// A command.
pub(super) type Call = Vec<Bytes>;

/// Builds the command `name key rest...`.
pub(super) fn keyed(name: &'static str, key: &Bytes, rest: &[&str]) -> Call {
    let rest = rest.iter().map(|word| Bytes::from((*word).to_owned()));
    [Bytes::from(name), key.clone()].into_iter().chain(rest).collect()
}

pub(super) struct Server {
    /// The first is in use.
    addresses: Vec<String>,
    pub(super) login: Login,
    timeout: Duration,
    /// The connection, and the database that it has selected.
    connection: Option<(Connection, u64)>,
    /// The database of the next commands.
    pub(super) database: u64,
    follows_redirects: bool,
}

/// The fields of `INFO`.
pub(super) struct Info(BTreeMap<String, String>);

impl Server {
    /// Connects to the first address that answers.
    pub(super) fn connect(
        mut addresses: Vec<String>,
        login: Login,
        timeout: Duration,
    ) -> Result<Self, Failure> {
        let mut reasons = Vec::new();
        for _ in 0..addresses.len() {
            match Connection::open(&addresses[0], &login, timeout) {
                Ok(connection) => {
                    let connection = Some((connection, 0));
                    return Ok(Self {
                        addresses,
                        login,
                        timeout,
                        connection,
                        database: 0,
                        follows_redirects: false,
                    });
                }
                Err(error) => reasons.push(format!("cannot connect to {}: {error}", addresses[0])),
            }
            addresses.rotate_left(1);
        }
        Err(Failure::Failed(reasons.join("; ")))
    }

    /// Another server with the same login.
    pub(super) fn sibling(&self, address: &str) -> Result<Self, Failure> {
        Self::connect(vec![address.to_owned()], self.login.clone(), self.timeout)
    }

    /// For a target whose followers redirect to the leader.
    pub(super) fn following_redirects(self) -> Self {
        Self { follows_redirects: true, ..self }
    }

    pub(super) fn address(&self) -> &str {
        &self.addresses[0]
    }

    /// Uses the next address from now on.
    pub(super) fn fail_over(&mut self) {
        self.connection = None;
        self.addresses.rotate_left(1);
    }

    /// The replies to commands, errors included.
    pub(super) fn pipeline(&mut self, calls: &[Call]) -> Result<Vec<Value>, Failure> {
        let deadline = Instant::now() + self.timeout;
        loop {
            let error = match self.attempt(calls) {
                Ok(replies) => return Ok(replies),
                Err(error) => error,
            };
            if error.kind() == ErrorKind::PermissionDenied || Instant::now() >= deadline {
                self.connection = None;
                return Err(Failure::Failed(format!("{}: {error}", self.address())));
            }
            self.fail_over();
            std::thread::sleep(RETRY);
        }
    }

    fn attempt(&mut self, mut calls: &[Call]) -> io::Result<Vec<Value>> {
        let (connection, selected) = match &mut self.connection {
            Some(connection) => connection,
            none => none.insert((Connection::open(&self.addresses[0], &self.login, self.timeout)?, 0)),
        };
        if *selected != self.database {
            if let Value::Error(error) = connection.call(&["SELECT", &self.database.to_string()])? {
                return Err(io::Error::other(error));
            }
            *selected = self.database;
        }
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
                    let moved = error.strip_prefix("MOVED ").filter(|_| self.follows_redirects);
                    if let Some((_, leader)) = moved.and_then(|moved| moved.split_once(' ')) {
                        self.addresses.retain(|address| address != leader);
                        self.addresses.insert(self.addresses.len().min(1), leader.to_owned());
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
    pub(super) fn scan(&mut self, cursor: &str) -> Result<(Vec<Bytes>, Option<String>), Failure> {
        match self.call(&["SCAN", cursor, "COUNT", "256"])?.items() {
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
