//! A `redis-server` process and connections to it.

use std::io::{ErrorKind, Read, Write};
use std::os::unix::net::UnixStream;
use std::process::Command;
use std::time::Duration;

use adapter::command::{self, Flags};
use raft_proxy::resp::reply::Protocol;
use tempfile::TempDir;

use super::resp::{Frame, decode};
use super::{Call, call, split};
use crate::ask::retry;
use crate::ports;
use crate::process::Process;
use crate::raw;

/// How long the server may take to answer.
const SERVER_TIMEOUT: Duration = Duration::from_secs(10);

/// A `redis-server` without persistence that listens on a Unix socket in a temporary directory. Killed on drop.
pub struct RedisServer {
    _process: Process,
    dir: TempDir,
    port: u16,
}

impl RedisServer {
    /// Starts a server with one database, matching log entries of cluster versions without multiple databases.
    pub fn start() -> Self {
        Self::start_with_databases(1)
    }

    /// Starts a server with the given number of databases.
    pub fn start_with_databases(databases: u8) -> Self {
        Self::start_with(&["--databases", &databases.to_string()])
    }

    /// Starts a server with sixteen databases that also listens on a TCP port.
    pub fn start_with_port() -> Self {
        let port = ports::free();
        let mut server = Self::start_with(&["--bind", "127.0.0.1", "--port", &port.to_string()]);
        server.port = port;
        server.connect(Protocol::Resp2);
        server
    }

    /// Its port, if it was started with one.
    pub fn port(&self) -> u16 {
        self.port
    }

    /// Starts a server with additional command-line options.
    pub fn start_with(options: &[&str]) -> Self {
        let dir = tempfile::tempdir().unwrap();
        let mut command = Command::new("redis-server");
        command.args(["--port", "0", "--save", "", "--appendonly", "no"]).args(options);
        command.arg("--unixsocket").arg(dir.path().join("socket")).arg("--dir").arg(dir.path());
        let process = Process::start(&mut command, &dir.path().join("log")).expect("`make deps` installs it");
        Self { _process: process, dir, port: 0 }
    }

    /// Whether the server is at least Redis 7.2, the version whose behavior this project follows.
    pub fn is_7_2(&self) -> bool {
        let info = format!("{:?}", self.connect(Protocol::Resp2).call(&call(&[b"INFO", b"server"])));
        let version = info.split("redis_version:").nth(1).unwrap_or_default();
        let mut parts = version.split(['.', '\\']).map(|part| part.parse::<u32>().unwrap_or_default());
        (parts.next(), parts.next()) >= (Some(7), Some(2))
    }

    /// Connects, retrying until the server listens.
    pub fn connect(&self, protocol: Protocol) -> Connection {
        let stream = retry("redis-server to listen", || UnixStream::connect(self.dir.path().join("socket")));
        stream.set_read_timeout(Some(SERVER_TIMEOUT)).unwrap();
        let mut connection = Connection { stream, protocol, received: Vec::new() };
        connection.call(&call(&[b"HELLO", protocol.number().to_string().as_bytes()]));
        connection
    }
}

/// `DUMP` payloads of every type in Redis's compact and large encodings, plus a corrupt one.
pub fn make_payloads(redis: &mut Connection) -> Vec<Vec<u8>> {
    let long = "x".repeat(100);
    let script = format!(
        "SET int 12345\nSET text hello\nSET long {long}\nRPUSH list a b 1\nSADD ints 1 2 3\nSADD set a b 1\n\
         XADD stream 1-1 a b\nXADD groups 2-1 a 200000 c -5\nSADD longset a {long}\nHSET hash a 1 b x\nHSET longhash a {long}\nZADD zset 1 a 2.5 b\nZADD longzset 1 {long}"
    );
    for call in [
        "XADD groups 1-0 a 1 b two",
        "XGROUP CREATE groups g1 0",
        "XREADGROUP GROUP g1 c1 STREAMS groups >",
        "XGROUP CREATECONSUMER groups g1 c2",
        "XADD groups 1-1 a 2 b 3",
    ] {
        redis.call(&split(call));
    }
    let mut payloads = vec![b"damaged".to_vec()];
    for line in script.lines() {
        let words = split(line);
        redis.call(&words);
        let payload = redis.call(&call(&[b"DUMP", &words[1]]));
        payloads.push(payload.bytes().unwrap().to_vec());
    }
    payloads
}

/// A connection that sends one call at a time.
pub struct Connection {
    stream: UnixStream,
    protocol: Protocol,
    received: Vec<u8>,
}

impl Connection {
    /// The version of the protocol that the server answers in.
    pub fn protocol(&self) -> Protocol {
        self.protocol
    }

    /// Sends a call and waits for the reply.
    pub fn call(&mut self, call: &Call) -> Frame {
        self.send(&call.iter().map(|arg| &arg[..]).collect::<Vec<_>>());
        self.receive()
    }

    /// Like `call`, but never blocks: a blocking command is wrapped in a transaction.
    pub fn call_at_once(&mut self, call: &Call) -> Frame {
        if !command::lookup(&call[0]).is_some_and(|spec| spec.flags.has(Flags::BLOCKING)) {
            return self.call(call);
        }
        self.send(&[b"MULTI"]);
        self.send(&call.iter().map(|arg| &arg[..]).collect::<Vec<_>>());
        self.send(&[b"EXEC"]);
        let [_, queued, replies] = [self.receive(), self.receive(), self.receive()];
        replies.items().first().map_or(queued, |reply| (*reply).clone())
    }

    /// Sends a call.
    pub fn send(&mut self, args: &[&[u8]]) {
        self.stream.write_all(&raw::encode(args)).unwrap();
    }

    /// Waits for a reply.
    pub fn receive(&mut self) -> Frame {
        loop {
            if let Some((frame, used)) = decode(&self.received) {
                self.received.drain(..used);
                return frame;
            }
            assert!(self.read(SERVER_TIMEOUT), "an answer from redis-server");
        }
    }

    /// Returns the frames received so far. If there are none, waits up to `patience` for the first.
    pub fn arrived(&mut self, patience: Duration) -> Vec<Frame> {
        let mut frames = Vec::new();
        let mut patience = patience.max(Duration::from_micros(1));
        loop {
            while let Some((frame, used)) = decode(&self.received) {
                self.received.drain(..used);
                frames.push(frame);
                patience = Duration::from_micros(1);
            }
            if !self.read(patience) {
                return frames;
            }
        }
    }

    /// Reads once. Returns false on timeout.
    fn read(&mut self, patience: Duration) -> bool {
        self.stream.set_read_timeout(Some(patience)).unwrap();
        let mut buffer = [0; 16 * 1024];
        match self.stream.read(&mut buffer) {
            Ok(0) => panic!("redis-server closed the connection"),
            Ok(count) => self.received.extend_from_slice(&buffer[..count]),
            Err(error) if matches!(error.kind(), ErrorKind::WouldBlock | ErrorKind::TimedOut) => {
                return false;
            }
            Err(error) => panic!("redis-server: {error}"),
        }
        true
    }
}
