//! A blocking RESP2 client with pipelining, whose socket can be read directly after `PSYNC`.

use std::io::{self, BufRead, BufReader, ErrorKind, Read, Write};
use std::net::{TcpStream, ToSocketAddrs};
use std::time::Duration;

use bytes::Bytes;

const CONNECT_TIMEOUT: Duration = Duration::from_secs(5);
const BUFFER_BYTES: usize = 64 * 1024;
const MAX_LINE_BYTES: u64 = 64 * 1024;
const MAX_DEPTH: usize = 16;

/// How a client authenticates itself and the server.
#[derive(Clone, Default)]
pub(crate) struct Login {
    /// Empty for `default`.
    pub(crate) user: String,
    /// Empty for none.
    pub(crate) password: String,
    pub(crate) tls: Option<tls::client::Client>,
}

/// A reply.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(crate) enum Value {
    /// A simple string or a bulk string.
    Text(Bytes),
    Error(String),
    Integer(i64),
    Null,
    Array(Vec<Value>),
}

impl Value {
    /// Its bytes, if it is a string; otherwise none.
    pub(crate) fn bytes(&self) -> Bytes {
        if let Self::Text(bytes) = self { bytes.clone() } else { Bytes::new() }
    }

    pub(crate) fn text(&self) -> String {
        String::from_utf8_lossy(&self.bytes()).into_owned()
    }

    /// Its elements, if it is an array; otherwise none.
    pub(crate) fn items(&self) -> &[Self] {
        if let Self::Array(items) = self { items } else { &[] }
    }

    /// The value after a name in an array of names and values.
    pub(crate) fn field(&self, name: &str) -> &Self {
        let pair = self.items().chunks_exact(2).find(|pair| pair[0].bytes() == name);
        pair.map_or(&Self::Null, |pair| &pair[1])
    }
}

trait Stream: Read + Write + Send {}

impl<S: Read + Write + Send> Stream for S {}

pub(crate) struct Connection {
    stream: BufReader<Box<dyn Stream>>,
    /// The socket under `stream`.
    socket: TcpStream,
}

impl Connection {
    /// Connects and authenticates. No later read or write waits longer than `timeout`. A refused login is
    /// [`ErrorKind::PermissionDenied`].
    pub(crate) fn open(address: &str, login: &Login, timeout: Duration) -> io::Result<Self> {
        let mut socket = Err(io::Error::new(ErrorKind::NotFound, "no such host"));
        for candidate in address.to_socket_addrs()? {
            socket = socket.or_else(|_| TcpStream::connect_timeout(&candidate, CONNECT_TIMEOUT));
        }
        let socket = socket?;
        socket.set_nodelay(true)?;
        socket.set_read_timeout(Some(timeout))?;
        socket.set_write_timeout(Some(timeout))?;
        let stream: Box<dyn Stream> = match &login.tls {
            Some(tls) => Box::new(tls.encrypt(socket.try_clone()?, address).map_err(io::Error::other)?),
            None => Box::new(socket.try_clone()?),
        };
        let mut connection = Self { stream: BufReader::with_capacity(BUFFER_BYTES, stream), socket };
        if !login.password.is_empty() {
            let user = Some(&*login.user).filter(|user| !user.is_empty());
            let auth = [&["AUTH"], user.as_slice(), &[&login.password]].concat();
            if let Value::Error(error) = connection.call(&auth)? {
                // The error for an unknown command quotes the arguments.
                let error = error.split(", with args").next().unwrap_or_default();
                return Err(io::Error::new(ErrorKind::PermissionDenied, format!("AUTH failed: {error}")));
            }
        }
        Ok(connection)
    }

    pub(crate) fn call(&mut self, args: &[impl AsRef<[u8]>]) -> io::Result<Value> {
        self.send(&[args])?;
        self.receive()
    }

    /// Sends commands in one write.
    pub(crate) fn send<A: AsRef<[u8]>>(&mut self, commands: &[impl AsRef<[A]>]) -> io::Result<()> {
        let mut request = Vec::new();
        for args in commands {
            write!(request, "*{}\r\n", args.as_ref().len())?;
            for arg in args.as_ref() {
                write!(request, "${}\r\n", arg.as_ref().len())?;
                request.extend_from_slice(arg.as_ref());
                request.extend_from_slice(b"\r\n");
            }
        }
        self.stream.get_mut().write_all(&request)?;
        self.stream.get_mut().flush()
    }

    pub(crate) fn receive(&mut self) -> io::Result<Value> {
        read_value(&mut self.stream, 0).map_err(|error| match error.kind() {
            ErrorKind::WouldBlock => io::Error::new(ErrorKind::TimedOut, "timed out waiting for a reply"),
            _ => error,
        })
    }

    pub(super) fn set_read_timeout(&self, timeout: Duration) -> io::Result<()> {
        self.socket.set_read_timeout(Some(timeout))
    }

    /// Reads the bytes that follow the last reply.
    pub(super) fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        self.stream.read(buffer)
    }
}

/// Reads the next line that is not empty. A source sends empty ones while it prepares its snapshot.
pub(super) fn read_line(input: &mut impl BufRead) -> io::Result<String> {
    let mut line = Vec::new();
    while line.trim_ascii().is_empty() {
        line.clear();
        if input.by_ref().take(MAX_LINE_BYTES).read_until(b'\n', &mut line)? == 0 {
            return Err(closed());
        }
    }
    let line = line.strip_suffix(b"\r\n").ok_or_else(not_resp)?;
    Ok(String::from_utf8_lossy(line).into_owned())
}

fn read_value(input: &mut impl BufRead, depth: usize) -> io::Result<Value> {
    let line = read_line(input)?;
    let (kind, rest) = line.split_at_checked(1).ok_or_else(not_resp)?;
    let length = || rest.parse::<u64>().map_err(|_| not_resp());
    Ok(match kind {
        "+" => Value::Text(rest.to_owned().into()),
        "-" => Value::Error(rest.to_owned()),
        ":" => Value::Integer(rest.parse().map_err(|_| not_resp())?),
        "$" | "*" if rest == "-1" => Value::Null,
        "$" => {
            // Memory is reserved as the bytes arrive, not as they are announced.
            let (mut bytes, mut end) = (Vec::new(), [0; 2]);
            input.by_ref().take(length()?).read_to_end(&mut bytes)?;
            input.read_exact(&mut end)?;
            if end != *b"\r\n" {
                return Err(not_resp());
            }
            Value::Text(bytes.into())
        }
        "*" if depth < MAX_DEPTH => {
            Value::Array((0..length()?).map(|_| read_value(input, depth + 1)).collect::<Result<_, _>>()?)
        }
        _ => return Err(not_resp()),
    })
}

pub(super) fn closed() -> io::Error {
    io::Error::new(ErrorKind::UnexpectedEof, "the server closed the connection")
}

fn not_resp() -> io::Error {
    io::Error::new(ErrorKind::InvalidData, "the server does not speak the Redis protocol")
}

#[cfg(test)]
#[allow(clippy::unwrap_used, reason = "a test may panic")]
mod tests {
    use super::*;

    #[test]
    fn a_reply_is_read_whole_or_not_at_all() {
        let reply = b"\n\n*4\r\n$2\r\n\r\n\r\n:-7\r\n$-1\r\n*1\r\n-ERR x\r\n";
        let error = Value::Array(vec![Value::Error("ERR x".to_owned())]);
        let items = [Value::Text("\r\n".into()), Value::Integer(-7), Value::Null, error];
        assert_eq!(read_value(&mut &reply[..], 0).unwrap().items(), items);
        for length in 0..reply.len() {
            assert!(read_value(&mut &reply[..length], 0).is_err(), "cut at {length}");
        }
        for bad in ["*1\r\n".repeat(100_000), "$99999999999999\r\nx".to_owned(), "é\r\n".to_owned()] {
            assert!(read_value(&mut bad.as_bytes(), 0).is_err());
        }
    }
}
