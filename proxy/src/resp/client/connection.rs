//! A blocking connection over TCP or TLS.

use std::fmt;
use std::io::{self, BufReader, ErrorKind, Read, Write};
use std::net::{TcpStream, ToSocketAddrs};
use std::time::Duration;

use super::pipeline::Pipeline;
use super::value::{Value, read_value};

const CONNECT_TIMEOUT: Duration = Duration::from_secs(5);
const BUFFER_BYTES: usize = 64 * 1024;
/// The starts of the errors after which the same request may succeed later or elsewhere.
const TRANSIENT: [&str; 8] = [
    "BUSY ",
    "CLUSTERDOWN ",
    "LOADING ",
    "NOCLUSTER ",
    "STALE ",
    "TIMEOUT ",
    "TRYAGAIN ",
    "ERR max number of clients",
];

pub(super) fn is_transient(error: &str) -> bool {
    TRANSIENT.iter().any(|start| error.starts_with(start))
}

/// Credentials and TLS settings.
#[derive(Clone, Default)]
pub(crate) struct Login {
    /// `None` for the `default` user.
    pub(crate) user: Option<String>,
    pub(crate) password: Option<String>,
    pub(crate) tls: Option<tls::client::Client>,
}

impl Login {
    /// Treats an empty user name or password as absent.
    pub(crate) fn new(user: String, password: String, tls: Option<tls::client::Client>) -> Self {
        let [user, password] = [user, password].map(|text| (!text.is_empty()).then_some(text));
        Self { user, password, tls }
    }

    /// The `AUTH` command, if there is a password.
    pub(crate) fn auth_command(&self) -> Option<Vec<&str>> {
        Some([&["AUTH"], self.user.as_deref().as_slice(), &[self.password.as_deref()?]].concat())
    }
}

/// Omits the password.
impl fmt::Debug for Login {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Login").field("user", &self.user).field("tls", &self.tls).finish_non_exhaustive()
    }
}

trait Stream: Read + Write + Send {
    fn socket(&self) -> &TcpStream;
}

impl Stream for TcpStream {
    fn socket(&self) -> &TcpStream {
        self
    }
}

impl Stream for tls::client::Encrypted {
    fn socket(&self) -> &TcpStream {
        &self.sock
    }
}

/// A connection that supports pipelining, and raw reads such as those after `PSYNC`.
pub(crate) struct Connection {
    stream: BufReader<Box<dyn Stream>>,
}

impl Connection {
    /// Connects and authenticates. No later read or write waits longer than `timeout`. A refused login is
    /// [`ErrorKind::PermissionDenied`].
    pub(crate) fn open(address: &str, login: &Login, timeout: Duration) -> io::Result<Self> {
        let mut connection = Self::connect(address, login.tls.as_ref(), timeout, || Ok(CONNECT_TIMEOUT))?;
        if let Some(auth) = login.auth_command()
            && let Value::Error(error) = connection.call(&auth)?
        {
            // The error for an unknown command quotes the arguments.
            let error = error.split(", with args").next().unwrap_or_default();
            let kind = if is_transient(error) { ErrorKind::Other } else { ErrorKind::PermissionDenied };
            return Err(io::Error::new(kind, format!("AUTH failed: {error}")));
        }
        Ok(connection)
    }

    /// Connects without authenticating. Tries each address that the name resolves to, for the time that
    /// `connect_timeout` returns. No later read or write waits longer than `timeout`.
    pub(crate) fn connect(
        address: &str,
        tls: Option<&tls::client::Client>,
        timeout: Duration,
        mut connect_timeout: impl FnMut() -> io::Result<Duration>,
    ) -> io::Result<Self> {
        let mut socket = Err(io::Error::new(ErrorKind::NotFound, "no such host"));
        for candidate in address.to_socket_addrs()? {
            socket = socket.or_else(|_| TcpStream::connect_timeout(&candidate, connect_timeout()?));
        }
        let socket = socket?;
        socket.set_nodelay(true)?;
        socket.set_read_timeout(Some(timeout))?;
        socket.set_write_timeout(Some(timeout))?;
        let stream: Box<dyn Stream> = match tls {
            Some(tls) => Box::new(tls.encrypt(socket, address).map_err(io::Error::other)?),
            None => Box::new(socket),
        };
        Ok(Self { stream: BufReader::with_capacity(BUFFER_BYTES, stream) })
    }

    pub(crate) fn call(&mut self, args: &[impl AsRef<[u8]>]) -> io::Result<Value> {
        self.send(&[args])?;
        self.receive()
    }

    /// Like `call`, but an error reply is an error. A lack of permission is [`ErrorKind::PermissionDenied`].
    pub(crate) fn require(&mut self, args: &[&str]) -> io::Result<Value> {
        match self.call(args)? {
            Value::Error(error) if error.starts_with("NOAUTH") || error.starts_with("NOPERM") => {
                Err(io::Error::new(ErrorKind::PermissionDenied, error))
            }
            Value::Error(error) => Err(io::Error::other(error)),
            reply => Ok(reply),
        }
    }

    /// Sends commands in one write.
    pub(crate) fn send<A: AsRef<[u8]>>(&mut self, commands: &[impl AsRef<[A]>]) -> io::Result<()> {
        self.send_encoded(&Pipeline::of_all(commands).bytes)
    }

    pub(crate) fn send_encoded(&mut self, request: &[u8]) -> io::Result<()> {
        let stream = self.stream.get_mut();
        stream
            .write_all(request)
            .and_then(|()| stream.flush())
            .map_err(timeout("timed out sending a request"))
    }

    pub(crate) fn receive(&mut self) -> io::Result<Value> {
        read_value(&mut self.stream, 0).map_err(timeout("timed out waiting for a reply"))
    }

    pub(crate) fn set_read_timeout(&self, timeout: Duration) -> io::Result<()> {
        self.stream.get_ref().socket().set_read_timeout(Some(timeout))
    }

    /// Reads the bytes that follow the last reply.
    pub(crate) fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        self.stream.read(buffer)
    }
}

/// Replaces the system's misleading message for a timeout.
fn timeout(message: &'static str) -> impl FnOnce(io::Error) -> io::Error {
    move |error| {
        if error.kind() == ErrorKind::WouldBlock {
            io::Error::new(ErrorKind::TimedOut, message)
        } else {
            error
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::resp::client::mock::{TIMEOUT, serve};

    #[test]
    fn raw_bytes_follow_a_reply_that_ends_around_the_buffer_limit() {
        for length in BUFFER_BYTES - 1..=BUFFER_BYTES + 1 {
            let size = length - "$65536\r\n\r\n".len();
            let address = serve(move |_| Some(format!("${size}\r\n{}\r\n!", "x".repeat(size))));
            let mut connection = Connection::open(&address, &Login::default(), TIMEOUT).unwrap();
            assert_eq!(connection.call(&["PSYNC"]).unwrap().bytes().len(), size);
            let mut next = [0];
            assert_eq!((connection.read(&mut next).unwrap(), &next), (1, b"!"));
        }
    }
}
