//! A real Redis as the reference, and a host that forwards commands to a second one.

#![allow(unreachable_pub, clippy::unwrap_used, clippy::expect_used, clippy::panic)]

use std::io::{BufRead, BufReader, Read, Write};
use std::os::unix::net::UnixStream;
use std::path::PathBuf;
use std::process::{Child, Command, Stdio};
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::{Duration, Instant};

use bytes::Bytes;
use script::{Aborted, Failed, Host, Interpreter, Limits, LogLevel, Reply, Script, StateKind};

mod maker;
pub use maker::ScriptGenerator;

/// A `redis-server` process, killed on drop. No wait for it has a time limit, because slow tests run at the lowest priority.
pub struct Server {
    child: Child,
    socket: PathBuf,
}

impl Server {
    pub fn start() -> Self {
        static STARTED: AtomicUsize = AtomicUsize::new(0);
        let name = format!("lua-{}-{}.sock", std::process::id(), STARTED.fetch_add(1, Ordering::Relaxed));
        let socket = std::env::temp_dir().join(name);
        let child = Command::new("redis-server")
            .args(["--port", "0", "--save", "", "--dir", "/tmp", "--unixsocket"])
            .arg(&socket)
            .stdout(Stdio::null())
            .spawn()
            .expect("redis-server must be installed: these tests compare with it");
        let mut server = Self { child, socket };
        while UnixStream::connect(&server.socket).is_err() {
            assert_eq!(server.child.try_wait().unwrap(), None, "redis-server has exited");
            std::thread::sleep(Duration::from_millis(2));
        }
        server
    }

    pub fn connect(&self) -> Client {
        Client { reader: BufReader::new(UnixStream::connect(&self.socket).unwrap()) }
    }
}

impl Drop for Server {
    fn drop(&mut self) {
        let _ = self.child.kill();
        let _ = self.child.wait();
        let _ = std::fs::remove_file(&self.socket);
    }
}

pub struct Client {
    reader: BufReader<UnixStream>,
}

impl Client {
    pub fn call(&mut self, args: &[&[u8]]) -> Reply {
        let mut request = format!("*{}\r\n", args.len()).into_bytes();
        for arg in args {
            request.extend_from_slice(format!("${}\r\n", arg.len()).as_bytes());
            request.extend_from_slice(arg);
            request.extend_from_slice(b"\r\n");
        }
        self.reader.get_mut().write_all(&request).unwrap();
        self.read()
    }

    fn line(&mut self) -> Vec<u8> {
        let mut line = Vec::new();
        self.reader.read_until(b'\n', &mut line).unwrap();
        assert!(line.ends_with(b"\r\n"), "the server has closed the connection");
        line.truncate(line.len() - 2);
        line
    }

    fn read(&mut self) -> Reply {
        let line = self.line();
        let text = String::from_utf8_lossy(&line[1..]).into_owned();
        let count = || text.parse::<i64>().unwrap();
        match line[0] {
            b'+' => Reply::Status(text.into()),
            b'-' => Reply::Error(text.into()),
            b':' => Reply::Integer(count()),
            b'_' => Reply::Null,
            b'#' => Reply::Boolean(text == "t"),
            b',' => Reply::Double(text.parse().unwrap()),
            b'(' => Reply::BigNumber(text.into_bytes().into()),
            b'$' if count() < 0 => Reply::Null,
            b'$' => Reply::Bulk(self.bytes(count() as usize).into()),
            b'=' => Reply::Verbatim(self.bytes(count() as usize)[4..].to_vec().into()),
            b'*' if count() < 0 => Reply::NullArray,
            b'*' => Reply::Array((0..count()).map(|_| self.read()).collect()),
            b'~' => Reply::Set((0..count()).map(|_| self.read()).collect()),
            b'%' => Reply::Map((0..count()).map(|_| (self.read(), self.read())).collect()),
            other => panic!("unknown type {}", char::from(other)),
        }
    }

    fn bytes(&mut self, length: usize) -> Vec<u8> {
        let mut bytes = vec![0; length + 2];
        self.reader.read_exact(&mut bytes).unwrap();
        bytes.truncate(length);
        bytes
    }
}

/// Forwards commands to a Redis server, and translates its rejections into the errors that scripts get.
pub struct Forward {
    client: Client,
}

impl Host for Forward {
    fn call(&mut self, args: &[&[u8]]) -> Result<Reply, Aborted> {
        Ok(match self.client.call(args) {
            Reply::Error(text) if text.starts_with("ERR wrong number of arguments") => {
                Reply::error("ERR Wrong number of args calling Redis command from script")
            }
            Reply::Error(text) if text.starts_with("ERR unknown command") => {
                Reply::error("ERR Unknown Redis command called from script")
            }
            Reply::Array(items)
                if args.last().is_some_and(|word| word.eq_ignore_ascii_case(b"withscores")) =>
            {
                Reply::Pairs(items.into_iter().map(pair).collect())
            }
            reply => reply,
        })
    }

    fn may_call(&mut self, args: &[&[u8]]) -> Option<bool> {
        (!args[0].starts_with(b"no")).then_some(true)
    }

    fn seed(&self) -> u64 {
        7
    }

    fn log(&mut self, _: LogLevel, _: &[u8]) {}
}

fn pair(reply: Reply) -> (Reply, Reply) {
    let Reply::Array(mut parts) = reply else { panic!("no pair: {reply:?}") };
    let (second, first) = (parts.pop().unwrap(), parts.pop().unwrap());
    (first, second)
}

/// A host without data.
#[derive(Default)]
pub struct StubHost {
    pub calls: usize,
    pub seed: u64,
}

impl Host for StubHost {
    fn call(&mut self, _: &[&[u8]]) -> Result<Reply, Aborted> {
        self.calls += 1;
        Ok(Reply::OK)
    }

    fn may_call(&mut self, _: &[&[u8]]) -> Option<bool> {
        Some(true)
    }

    fn seed(&self) -> u64 {
        self.seed
    }

    fn log(&mut self, _: LogLevel, _: &[u8]) {}
}

/// The reference Redis, and this interpreter backed by a second Redis with the same data.
pub struct Pair {
    pub theirs: Client,
    pub forward: Forward,
    pub ours: Interpreter,
    resp3: bool,
    _servers: [Server; 2],
}

impl Pair {
    pub fn start() -> Self {
        let servers = [Server::start(), Server::start()];
        let theirs = servers[0].connect();
        let mut forward = Forward { client: servers[1].connect() };
        forward.client.call(&[b"HELLO", b"3"]);
        let ours = Interpreter::new(Limits::default()).unwrap();
        Self { theirs, forward, ours, resp3: false, _servers: servers }
    }

    /// Switches to RESP3, which preserves more of a script's return types.
    pub fn hello(&mut self) {
        self.theirs.call(&[b"HELLO", b"3"]);
        self.resp3 = true;
    }

    pub fn compare(&mut self, script: &str) -> Option<String> {
        let theirs = self.theirs.call(&[b"EVAL", script.as_bytes(), b"1", b"k1", b"a1", b"7"]);
        let mut ours = eval(&mut self.ours, script, StateKind::Warm, &mut self.forward);
        if !self.resp3 {
            ours = in_resp2(ours);
        }
        (!same(&theirs, &ours)).then(|| format!("{script}\n  theirs {theirs:?}\n  ours   {ours:?}"))
    }
}

/// A reply as a client of RESP2 sees it.
pub fn in_resp2(reply: Reply) -> Reply {
    let list = |items: Vec<Reply>| Reply::Array(items.into_iter().map(in_resp2).collect());
    match reply {
        Reply::Double(n) => Reply::Bulk(format!("{n}").into()),
        Reply::Boolean(b) => Reply::Integer(i64::from(b)),
        Reply::Verbatim(text) | Reply::BigNumber(text) => Reply::Bulk(text),
        Reply::Array(items) | Reply::Set(items) => list(items),
        Reply::Map(entries) | Reply::Pairs(entries) => {
            list(entries.into_iter().flat_map(|(key, value)| [key, value]).collect())
        }
        other => other,
    }
}

/// Compares replies. RESP3 has a single null, so both nulls are equal, and NaN equals NaN.
fn same(theirs: &Reply, ours: &Reply) -> bool {
    format!("{theirs:?}").replace("NullArray", "Null") == format!("{ours:?}").replace("NullArray", "Null")
}

pub fn eval(ours: &mut Interpreter, source: &str, room: StateKind, host: &mut dyn Host) -> Reply {
    let script = match Script::parse(Bytes::copy_from_slice(source.as_bytes())) {
        Ok(script) => script,
        Err(reply) => return reply,
    };
    match ours.eval(&script, &[b"k1"], &[b"a1", b"7"], room, host) {
        Ok(reply) | Err(Failed::Reply(reply)) => reply,
        Err(Failed::NeedsRoom) if room == StateKind::Warm => eval(ours, source, StateKind::Fresh, host),
        Err(other) => Reply::Error(format!("FAILED {other:?}").into()),
    }
}

/// This thread's CPU time, or elapsed time if the system does not report it.
pub fn cpu_time() -> Duration {
    static START: std::sync::OnceLock<Instant> = std::sync::OnceLock::new();
    let taken = std::fs::read_to_string("/proc/thread-self/schedstat").ok();
    let nanoseconds = taken.and_then(|text| text.split(' ').next()?.parse().ok());
    nanoseconds.map_or_else(|| START.get_or_init(Instant::now).elapsed(), Duration::from_nanos)
}
