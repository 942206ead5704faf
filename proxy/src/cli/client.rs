//! Adapts the RESP client to the command line: login flags, one deadline per call, and errors worded for operators.

use std::io::{self, BufReader, ErrorKind, Read};
use std::path::PathBuf;
use std::time::{Duration, Instant};

use clap::ArgMatches;
use clap::parser::ValueSource;

use super::address::UrlLogin;
use super::exposed;
use super::failure::Failure;
pub(super) use crate::resp::client::Login;
use crate::resp::client::{Connection, Value, read_reply};

impl Login {
    /// Reads the [`login`](super::flags::login) flags.
    pub(super) fn of(args: &ArgMatches) -> Result<Self, Failure> {
        let file = |name: &str| args.get_one::<PathBuf>(name).map(PathBuf::as_path);
        let url = UrlLogin::of(args);
        let own = file("cert").zip(file("key"));
        let tls = match file("cacert") {
            Some(ca) => Some(tls::client::Client::new(ca, own)),
            None => (args.get_flag("tls") || own.is_some() || url.uses_tls)
                .then(|| tls::client::Client::with_system_authorities(own)),
        };
        let tls = tls.transpose().map_err(|error| Failure::Usage(error.to_string()))?;
        if args.value_source("password") == Some(ValueSource::CommandLine) {
            eprintln!("Warning: {}.", exposed::argument("--password", "RAFT_PROXY_LISTEN_PASSWORD"));
        }
        let text = |name: &str| args.get_one::<String>(name).cloned();
        if let Some(cause) = text("password").as_deref().and_then(conf::lints::invisible_character) {
            eprintln!("Warning: the password {cause}.");
        }
        let password = match file("password-file") {
            // A flag takes precedence over a variable.
            Some(path) if args.value_source("password-file") > args.value_source("password") => {
                Some(conf::secret_file::read(path).map_err(Failure::Usage)?)
            }
            _ => text("password"),
        };
        Ok(Self { user: url.user.or(text("user")), password: url.password.or(password), tls })
    }
}

/// A connection to a node's client port.
pub(super) struct Client(BufReader<Timed>);

/// A connection whose reads end at a deadline. Their errors hold a [`Failure`].
struct Timed {
    connection: Connection,
    address: String,
    timeout: Duration,
    deadline: Instant,
}

impl Client {
    /// Connects, and authenticates if there is a password. Every call may take as long as `timeout`.
    pub(super) fn connect(address: &str, login: &Login, timeout: Duration) -> Result<Self, Failure> {
        // The deadline starts after name resolution, and covers all of the name's addresses.
        let mut deadline = None;
        let connect_timeout = || left(*deadline.get_or_insert_with(|| Instant::now() + timeout));
        let connection = Connection::connect(address, login.tls.as_ref(), timeout, connect_timeout)
            .map_err(|error| failed(error, &format!("cannot connect to {address}"), address, timeout))?;
        let timed = Timed { connection, address: address.to_owned(), timeout, deadline: Instant::now() };
        let mut client = Self(BufReader::new(timed));
        if let Some(auth) = login.auth_command() {
            client.call(&auth)?;
        }
        Ok(client)
    }

    /// Sends one command and reads its reply; an error reply is a failure.
    pub(super) fn call(&mut self, args: &[&str]) -> Result<Value, Failure> {
        let Timed { connection, address, timeout, deadline } = self.0.get_mut();
        *deadline = Instant::now() + *timeout;
        connection.send(&[args]).map_err(|error| failed(error, "cannot send", address, *timeout))?;
        match read_reply(&mut self.0) {
            Ok(Value::Error(text)) => Err(Failure::Failed(text)),
            Ok(reply) => Ok(reply),
            Err(error) => Err(error.downcast().unwrap_or_else(Failure::because("not a RESP reply"))),
        }
    }

    /// Like [`Self::call`], with another timeout.
    pub(super) fn call_within(&mut self, args: &[&str], timeout: Duration) -> Result<Value, Failure> {
        let usual = std::mem::replace(&mut self.0.get_mut().timeout, timeout);
        let reply = self.call(args);
        self.0.get_mut().timeout = usual;
        reply
    }

    /// Sends one command whose reply is a string.
    pub(super) fn text(&mut self, args: &[&str]) -> Result<String, Failure> {
        match self.call(args)? {
            reply @ Value::Text(_) => Ok(reply.text()),
            _ => Err(Failure::Failed(format!("{}: not a string", args.join(" ")))),
        }
    }
}

impl Read for Timed {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        let limited = left(self.deadline).and_then(|left| self.connection.set_read_timeout(left));
        match limited.and_then(|()| self.connection.read(buffer)) {
            Ok(0) => Err(io::Error::other(Failure::Failed("the node closed the connection".to_owned()))),
            // The parser repeats an interrupted read: the signal handler decides whether the process exits.
            Err(error) if error.kind() != ErrorKind::Interrupted => {
                Err(io::Error::other(failed(error, "no reply", &self.address, self.timeout)))
            }
            read => read,
        }
    }
}

/// The time until `deadline`, or a timeout error if it has passed.
fn left(deadline: Instant) -> io::Result<Duration> {
    let left = deadline.saturating_duration_since(Instant::now());
    if left.is_zero() { Err(ErrorKind::TimedOut.into()) } else { Ok(left) }
}

/// Words an I/O error. The system's messages for a timeout vary and mislead, so they are replaced.
fn failed(error: io::Error, what: &str, address: &str, timeout: Duration) -> Failure {
    match error.kind() {
        ErrorKind::WouldBlock | ErrorKind::TimedOut => {
            let timeout = conf::value::write_duration(timeout);
            Failure::Failed(format!("timed out after {timeout}: {address} does not answer"))
        }
        _ => Failure::because(what)(error),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::resp::client::mock::{TIMEOUT, serve};

    #[test]
    fn a_call_returns_the_reply_or_names_the_failure() {
        let ping = |reply: Option<&'static str>, timeout| {
            let address = serve(move |_| reply.map(str::to_owned));
            let text = Client::connect(&address, &Login::default(), timeout)
                .and_then(|mut client| client.text(&["PING"]));
            text.map_err(|error| error.to_string().replace(&address, "NODE"))
        };
        assert_eq!(ping(Some("+PONG\r\n"), TIMEOUT).unwrap(), "PONG");
        assert_eq!(ping(Some("-ERR x\r\n"), TIMEOUT).unwrap_err(), "ERR x");
        assert_eq!(ping(None, TIMEOUT).unwrap_err(), "the node closed the connection");
        assert!(ping(Some("HTTP/1.1"), TIMEOUT).unwrap_err().starts_with("not a RESP reply: "));
        let error = ping(Some("+PO"), Duration::from_millis(20)).unwrap_err();
        assert_eq!(error, "timed out after 20ms: NODE does not answer");
    }

    #[test]
    fn an_empty_password_is_sent() {
        let address = serve(|command| Some(format!("-{command}.\r\n")));
        let login = Login { user: Some("ann".into()), password: Some(String::new()), tls: None };
        assert_eq!(Client::connect(&address, &login, TIMEOUT).err().unwrap().to_string(), "AUTH ann .");
    }
}
