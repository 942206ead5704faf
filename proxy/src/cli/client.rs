//! A small RESP2 client for `status`, `backup` and `demo`.

use std::io::{self, ErrorKind, Read, Write};
use std::net::{TcpStream, ToSocketAddrs};
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use bytes::BytesMut;
use clap::ArgMatches;
use clap::parser::ValueSource;
use redis_protocol::resp2::decode::decode_bytes_mut;
use redis_protocol::resp2::encode::extend_encode;
use redis_protocol::resp2::types::BytesFrame;

use super::exposed;
use super::failure::Failure;

/// Credentials and TLS settings.
#[derive(Clone, Debug, Default)]
pub(super) struct Login {
    user: Option<String>,
    password: Option<String>,
    tls: Option<tls::client::Client>,
}

impl Login {
    /// TLS with this CA, and no credentials.
    pub(super) fn by(ca: &Path) -> Result<Self, Failure> {
        let tls = tls::client::Client::new(ca, None).map_err(Failure::because("cannot set up TLS"))?;
        Ok(Self { tls: Some(tls), ..Self::default() })
    }

    /// Reads the [`login`](super::flags::login) flags.
    pub(super) fn of(args: &ArgMatches) -> Result<Self, Failure> {
        let file = |name: &str| args.get_one::<PathBuf>(name).map(PathBuf::as_path);
        let own = file("cert").zip(file("key"));
        let tls = file("cacert").map(|ca| tls::client::Client::new(ca, own)).transpose();
        let tls = tls.map_err(|error| Failure::Usage(error.to_string()))?;
        if args.value_source("password") == Some(ValueSource::CommandLine) {
            eprintln!("Warning: {}.", exposed::argument("--password", "RAFT_PROXY_LISTEN_PASSWORD"));
        }
        let text = |name: &str| args.get_one::<String>(name).cloned();
        if let Some(cause) = text("password").as_deref().and_then(conf::lints::invisible_character) {
            eprintln!("Warning: the password {cause}.");
        }
        Ok(Self { user: text("user"), password: text("password"), tls })
    }
}

/// What is read and written.
enum Stream {
    Plain(TcpStream),
    Encrypted(Box<tls::client::Encrypted>),
}

impl Stream {
    fn socket(&self) -> &TcpStream {
        match self {
            Self::Plain(stream) => stream,
            Self::Encrypted(stream) => &stream.sock,
        }
    }

    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        match self {
            Self::Plain(stream) => stream.read(buffer),
            Self::Encrypted(stream) => stream.read(buffer),
        }
    }

    fn write_all(&mut self, bytes: &[u8]) -> io::Result<()> {
        match self {
            Self::Plain(stream) => stream.write_all(bytes),
            Self::Encrypted(stream) => stream.write_all(bytes).and_then(|()| stream.flush()),
        }
    }
}

/// A connection to a node's client port.
pub(super) struct Client {
    stream: Stream,
    buffer: BytesMut,
    address: String,
    patience: Duration,
}

impl Client {
    /// Connects, and authenticates if there is a password. Every call may take as long as `patience`.
    pub(super) fn connect(address: &str, login: &Login, patience: Duration) -> Result<Self, Failure> {
        let cannot = || format!("cannot connect to {address}");
        let targets = address.to_socket_addrs().map_err(Failure::because(cannot()))?;
        let deadline = Instant::now() + patience;
        let mut stream = Err(io::Error::new(ErrorKind::NotFound, "no such host"));
        // A name may have several addresses, and the node listen on one of them.
        for target in targets {
            stream = left(deadline).and_then(|left| TcpStream::connect_timeout(&target, left));
            if stream.is_ok() {
                break;
            }
        }
        let stream = stream.map_err(|error| failed(error, &cannot(), address, patience))?;
        stream.set_nodelay(true).map_err(Failure::because(cannot()))?;
        let stream = match &login.tls {
            Some(tls) => {
                let patient =
                    stream.set_read_timeout(Some(patience)).and(stream.set_write_timeout(Some(patience)));
                patient.map_err(Failure::because(cannot()))?;
                Stream::Encrypted(Box::new(tls.encrypt(stream, address).map_err(Failure::because(cannot()))?))
            }
            None => Stream::Plain(stream),
        };
        let mut client = Self { stream, buffer: BytesMut::new(), address: address.to_owned(), patience };
        if let Some(password) = &login.password {
            let user = login.user.as_deref();
            client.call(&[&["AUTH"][..], user.as_slice(), &[password]].concat())?;
        }
        Ok(client)
    }

    /// Sends one command and reads its reply; an error reply is a failure.
    pub(super) fn call(&mut self, args: &[&str]) -> Result<BytesFrame, Failure> {
        let args = args.iter().map(|arg| BytesFrame::BulkString((*arg).to_owned().into())).collect();
        let mut request = BytesMut::new();
        extend_encode(&mut request, &BytesFrame::Array(args), false)
            .map_err(Failure::because("cannot encode"))?;
        let deadline = Instant::now() + self.patience;
        self.send(&request)?;
        match self.receive_by(deadline)? {
            BytesFrame::Error(text) => Err(Failure::Failed(text.to_string())),
            frame => Ok(frame),
        }
    }

    /// Sends encoded commands without waiting for their replies.
    pub(super) fn send(&mut self, request: &[u8]) -> Result<(), Failure> {
        let sent = self.stream.socket().set_write_timeout(Some(self.patience));
        let sent = sent.and_then(|()| self.stream.write_all(request));
        sent.map_err(|error| failed(error, "cannot send", &self.address, self.patience))
    }

    /// Reads the next reply, which may be an error reply.
    pub(super) fn receive(&mut self) -> Result<BytesFrame, Failure> {
        self.receive_by(Instant::now() + self.patience)
    }

    fn receive_by(&mut self, deadline: Instant) -> Result<BytesFrame, Failure> {
        loop {
            match decode_bytes_mut(&mut self.buffer).map_err(Failure::because("not a RESP reply"))? {
                Some((frame, _, _)) => return Ok(frame),
                None => self.read_more(deadline)?,
            }
        }
    }

    /// Sends one command whose reply is a text.
    pub(super) fn text(&mut self, args: &[&str]) -> Result<String, Failure> {
        match self.call(args)? {
            BytesFrame::BulkString(bytes) | BytesFrame::SimpleString(bytes) => {
                Ok(String::from_utf8_lossy(&bytes).into_owned())
            }
            _ => Err(Failure::Failed(format!("{}: not a string", args.join(" ")))),
        }
    }

    fn read_more(&mut self, deadline: Instant) -> Result<(), Failure> {
        let mut chunk = [0; 16 * 1024];
        let read = left(deadline)
            .and_then(|left| self.stream.socket().set_read_timeout(Some(left)))
            .and_then(|()| self.stream.read(&mut chunk));
        match read {
            // Whoever handles the signal sees to what comes of it.
            Err(error) if error.kind() == ErrorKind::Interrupted => Ok(()),
            Err(error) => Err(failed(error, "no reply", &self.address, self.patience)),
            Ok(0) => Err(Failure::Failed("the node closed the connection".to_owned())),
            Ok(n) => {
                self.buffer.extend_from_slice(&chunk[..n]);
                Ok(())
            }
        }
    }
}

/// The time that is left; if none is, that is the error that a socket gives too.
fn left(deadline: Instant) -> io::Result<Duration> {
    let left = deadline.saturating_duration_since(Instant::now());
    if left.is_zero() { Err(ErrorKind::TimedOut.into()) } else { Ok(left) }
}

/// A socket that waits for too long says so in several ways, none of which tells an operator anything.
fn failed(error: io::Error, what: &str, address: &str, patience: Duration) -> Failure {
    match error.kind() {
        ErrorKind::WouldBlock | ErrorKind::TimedOut => {
            let patience = conf::value::write_duration(patience);
            Failure::Failed(format!("timed out after {patience}: {address} does not answer"))
        }
        _ => Failure::because(what)(error),
    }
}
