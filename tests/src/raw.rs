//! A minimal RESP client with no handshake, retries or reply conversion.

use std::io::{ErrorKind, Read, Write};
use std::net::TcpStream;
use std::time::Duration;

use crate::cluster::WAIT_TIMEOUT;
use crate::differential::resp::{Frame, decode};

/// How long to wait before concluding that no reply is coming.
const SILENCE_TIMEOUT: Duration = Duration::from_millis(300);

/// A transport for a connection.
pub trait Wire: Read + Write {}
impl<S: Read + Write> Wire for S {}

/// A connection.
pub struct Client<S = TcpStream> {
    /// The transport.
    pub stream: S,
    received: Vec<u8>,
}

impl Client {
    /// Connects to a port on loopback.
    pub fn connect(port: u16) -> Self {
        let stream = TcpStream::connect(("127.0.0.1", port)).unwrap();
        stream.set_read_timeout(Some(WAIT_TIMEOUT)).unwrap();
        stream.set_nodelay(true).unwrap();
        Self::over(stream)
    }

    /// Waits until `INFO` has this line.
    pub fn await_info(&mut self, section: &str, line: &str) {
        crate::ask::wait_for(line, || {
            self.ask(&format!("INFO {section}")).contains(&format!("\\n{line}\\r"))
        });
    }

    /// Whether the server stays silent for a short while.
    pub fn hangs(&mut self) -> bool {
        self.stream.set_read_timeout(Some(SILENCE_TIMEOUT)).unwrap();
        let read = self.stream.read(&mut [0; 1]);
        self.stream.set_read_timeout(Some(WAIT_TIMEOUT)).unwrap();
        read.is_err_and(|error| matches!(error.kind(), ErrorKind::WouldBlock | ErrorKind::TimedOut))
    }
}

impl<S: Read + Write> Client<S> {
    /// Wraps an existing connection.
    pub fn over(stream: S) -> Self {
        Self { stream, received: Vec::new() }
    }

    /// Sends a command.
    pub fn send(&mut self, args: &[&[u8]]) {
        self.stream.write_all(&encode(args)).unwrap();
    }

    /// Waits for a reply.
    pub fn receive(&mut self) -> Frame {
        self.try_receive().expect("an answer")
    }

    fn try_receive(&mut self) -> std::io::Result<Frame> {
        let mut buffer = Vec::new();
        loop {
            if let Some((frame, used)) = decode(&self.received) {
                self.received.drain(..used);
                return Ok(frame);
            }
            // A partial reply is decoded again after each read, so reads grow with it.
            buffer.resize(self.received.len().clamp(64 << 10, 4 << 20), 0);
            let count = self.stream.read(&mut buffer)?;
            if count == 0 {
                return Err(ErrorKind::UnexpectedEof.into());
            }
            self.received.extend_from_slice(&buffer[..count]);
        }
    }

    /// Like `ask`, but returns I/O errors instead of panicking.
    pub fn try_ask(&mut self, line: &str) -> std::io::Result<String> {
        let args: Vec<&[u8]> = line.split_whitespace().map(str::as_bytes).collect();
        self.stream.write_all(&encode(&args))?;
        Ok(format!("{:?}", self.try_receive()?))
    }

    /// Sends a space-separated command.
    pub fn say(&mut self, line: &str) {
        self.send(&line.split(' ').map(str::as_bytes).collect::<Vec<_>>());
    }

    /// Sends a command and waits for the reply.
    pub fn call(&mut self, args: &[&[u8]]) -> Frame {
        self.send(args);
        self.receive()
    }

    /// Sends a space-separated command and returns its reply in debug format.
    pub fn ask(&mut self, line: &str) -> String {
        let args: Vec<&[u8]> = line.split_whitespace().map(str::as_bytes).collect();
        format!("{:?}", self.call(&args))
    }

    /// Sends a command that must succeed.
    #[track_caller]
    pub fn call_ok(&mut self, args: &[&[u8]]) -> Frame {
        let reply = self.call(args);
        assert!(!matches!(reply, Frame::Error(_)), "{}: {reply:?}", args[0].escape_ascii());
        reply
    }

    /// Sends space-separated commands in one write, and waits for their replies.
    pub fn pipeline(&mut self, lines: &[impl AsRef<str>]) -> Vec<Frame> {
        let request = |line: &str| encode(&line.split(' ').map(str::as_bytes).collect::<Vec<_>>());
        self.stream.write_all(&Vec::from_iter(lines.iter().flat_map(|line| request(line.as_ref())))).unwrap();
        lines.iter().map(|_| self.receive()).collect()
    }

    /// The value of an `INFO` field.
    pub fn info(&mut self, name: &str) -> String {
        self.call(&[b"INFO", b"everything"]).field(name).unwrap_or_else(|| panic!("INFO has no {name}"))
    }

    /// Runs each command and asserts its reply.
    pub fn check(&mut self, expected: &[(&str, &str)]) {
        for (line, reply) in expected {
            assert_eq!(self.ask(line), *reply, "{line}");
        }
    }
}

/// Encodes a command as a RESP array.
pub fn encode(args: &[&[u8]]) -> Vec<u8> {
    let mut request = format!("*{}\r\n", args.len()).into_bytes();
    for arg in args {
        request.extend_from_slice(format!("${}\r\n", arg.len()).as_bytes());
        request.extend_from_slice(arg);
        request.extend_from_slice(b"\r\n");
    }
    request
}
