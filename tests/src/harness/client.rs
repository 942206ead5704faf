//! A client that distinguishes rejected requests from those whose outcome is unknown.

use std::io::{ErrorKind, Read, Write};
use std::net::{SocketAddr, TcpStream};
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Arc, RwLock};
use std::thread::sleep;
use std::time::{Duration, Instant};

use crate::cluster::SECRET;
use crate::differential::resp::{Frame, decode};
use crate::raw::encode;

use super::history::{Operation, Outcome};

/// How long a client waits for a connection.
const CONNECT_TIMEOUT: Duration = Duration::from_millis(500);
/// How long a client waits for a reply before it calls the outcome unknown.
const REPLY_TIMEOUT: Duration = Duration::from_secs(3);
/// The backoff after a rejection. Without a leader, rejections are immediate, and retries would flood the node.
const AFTER_REFUSAL: Duration = Duration::from_millis(10);
/// The backoff after a failed connection attempt.
const AFTER_NO_CONNECTION: Duration = Duration::from_millis(20);

/// Begins every key of the clients, which puts them into one slot.
pub const TAG: &str = "{m}";

/// The outcome of a request.
#[derive(Clone, Debug, PartialEq)]
pub enum Answer {
    /// A reply, which may be an error of the command.
    Reply(Frame),
    /// The request was definitely not applied.
    Refused(String),
    /// The outcome is unknown.
    Lost(String),
}

/// A command name and its arguments.
pub type Request = Vec<String>;

/// A connection to one node.
pub struct Connection {
    stream: TcpStream,
    received: Vec<u8>,
}

impl Connection {
    /// Connects and authenticates. `patience` is the read and write timeout.
    pub fn open(address: SocketAddr, patience: Duration) -> std::io::Result<Self> {
        let stream = TcpStream::connect_timeout(&address, CONNECT_TIMEOUT)?;
        stream.set_read_timeout(Some(patience))?;
        stream.set_write_timeout(Some(patience))?;
        stream.set_nodelay(true)?;
        let mut connection = Self { stream, received: Vec::new() };
        // The nodes have a password, because protected mode would otherwise reject remote clients.
        match connection.call(&["AUTH", SECRET]) {
            Answer::Reply(_) => Ok(connection),
            Answer::Lost(error) => Err(std::io::Error::other(error)),
            refused => Err(std::io::Error::other(format!("{refused:?}"))),
        }
    }

    /// Sends a request and waits for the reply. The connection is unusable after [`Answer::Lost`].
    pub fn call(&mut self, args: &[&str]) -> Answer {
        let args: Vec<&[u8]> = args.iter().map(|arg| arg.as_bytes()).collect();
        match self.exchange(&encode(&args), 1).map(|mut frames| frames.pop()) {
            Ok(Some(Frame::Error(text))) => refusal(text),
            Ok(frame) => Answer::Reply(frame.unwrap_or(Frame::Null)),
            Err(error) => Answer::Lost(error.to_string()),
        }
    }

    /// Pipelines requests and returns their replies as an array. One rejection or unknown outcome applies to all, so
    /// the requests must be one transaction, or only the last may write.
    pub fn call_all(&mut self, requests: &[Request]) -> Answer {
        self.pipeline(requests).map_or_else(|error| Answer::Lost(error.to_string()), answer_of)
    }

    fn pipeline(&mut self, requests: &[Request]) -> std::io::Result<Vec<Frame>> {
        let encode = |request: &Request| encode(&request.iter().map(String::as_bytes).collect::<Vec<_>>());
        self.exchange(&Vec::from_iter(requests.iter().flat_map(encode)), requests.len())
    }

    /// Sends encoded requests and waits for `count` replies.
    fn exchange(&mut self, requests: &[u8], count: usize) -> std::io::Result<Vec<Frame>> {
        self.stream.write_all(requests)?;
        let (mut frames, mut buffer) = (Vec::new(), [0; 16 * 1024]);
        while frames.len() < count {
            if let Some((frame, used)) = decode(&self.received) {
                self.received.drain(..used);
                frames.push(frame);
                continue;
            }
            match self.stream.read(&mut buffer)? {
                0 => return Err(ErrorKind::UnexpectedEof.into()),
                count => self.received.extend_from_slice(&buffer[..count]),
            }
        }
        Ok(frames)
    }
}

/// The replies as an array, or the least certain outcome among them.
fn answer_of(frames: Vec<Frame>) -> Answer {
    // A node with a full disk returns this error to reads until it exits. Writes never get it.
    let has_failed = |frame: &&Frame| matches!(frame, Frame::Error(text) if text.contains("storage failed"));
    let nested = frames.iter().flat_map(Frame::items);
    if let Some(error) = frames.iter().chain(nested).find(has_failed) {
        return Answer::Lost(format!("{error:?}"));
    }
    let no_replies = frames.iter().filter_map(|frame| match frame {
        Frame::Error(text) => {
            Some(refusal(text.clone())).filter(|answer| !matches!(answer, Answer::Reply(_)))
        }
        _ => None,
    });
    let no_reply = no_replies.max_by_key(|answer| matches!(answer, Answer::Lost(_)));
    no_reply.unwrap_or(Answer::Reply(Frame::Array(frames)))
}

/// Classifies an error reply by outcome, as specified in docs/guarantees.md.
fn refusal(text: String) -> Answer {
    // As in Redis, a rejected `EXEC` wraps the cause.
    let cause = text.strip_prefix("EXECABORT Transaction discarded because of: ").unwrap_or(&text);
    let is = |codes: &[&str]| cause.split(' ').next().is_some_and(|code| codes.contains(&code));
    // The node has just started and has not yet connected to its Kiwi.
    let has_no_storage = text.contains("the storage is not connected");
    if has_no_storage
        || is(&["CLUSTERDOWN", "BUSY", "NOCLUSTER", "LOADING", "STALE", "OOM", "MOVED", "TRYAGAIN"])
    {
        Answer::Refused(text)
    } else if is(&["TIMEOUT"]) {
        Answer::Lost(text)
    } else {
        Answer::Reply(Frame::Error(text))
    }
}

/// What all clients of a round share.
pub struct Shared {
    /// When the run began.
    pub start: Instant,
    /// The seed of this round.
    pub seed: u64,
    /// The number of this round, used as a key prefix.
    pub round: usize,
    /// The command that register clients send first on each connection.
    pub greeting: Option<&'static str>,
    /// The slots and addresses of the current members. All clients see a membership change at once.
    pub members: RwLock<Vec<(usize, SocketAddr)>>,
    /// Whether the keys move between two shards.
    pub has_moves: bool,
    /// Tells the clients to stop.
    pub stop: AtomicBool,
    /// Calls that were answered.
    pub answered: AtomicU64,
}

impl Shared {
    /// Whether the clients should keep running.
    pub fn goes_on(&self) -> bool {
        !self.stop.load(Ordering::SeqCst)
    }

    /// The time since the run started.
    pub fn now(&self) -> Duration {
        self.start.elapsed()
    }
}

/// A client that holds one connection at a time and rotates through the nodes.
pub struct Client {
    /// What it shares with the others.
    pub shared: Arc<Shared>,
    /// Its number.
    pub number: u32,
    /// The command sent first on each connection.
    greeting: Option<String>,
    /// The round-robin position, advanced on each connection attempt.
    turn: usize,
    open: Option<(usize, Connection)>,
}

/// The outcome of a call, with its node and timing.
#[derive(Clone, Debug)]
pub struct CallResult {
    /// The slot of the node.
    pub node: usize,
    /// Before the request was sent.
    pub invoked: Duration,
    /// After the reply had come.
    pub completed: Duration,
    /// The outcome.
    pub answer: Answer,
}

impl Client {
    /// Creates a disconnected client. `greeting` is a space-separated command sent first on each connection.
    pub fn new(shared: &Arc<Shared>, number: u32, greeting: Option<&str>) -> Self {
        Self {
            shared: Arc::clone(shared),
            number,
            greeting: greeting.map(str::to_owned),
            turn: number as usize,
            open: None,
        }
    }

    /// Calls the current node, or returns `None` if connecting fails. After a rejection or an unknown outcome, the
    /// client moves to the next node.
    pub fn call(&mut self, args: &[&str]) -> Option<CallResult> {
        self.ask(|connection| connection.call(args))
    }

    /// Pipelines requests to the current node with [`Connection::call_all`].
    pub fn call_all(&mut self, requests: &[Request]) -> Option<CallResult> {
        self.ask(|connection| connection.call_all(requests))
    }

    /// Sends several lists of requests as one pipeline. Returns for each what [`Self::call_all`] would, or nothing if
    /// connecting fails.
    pub fn call_each(&mut self, lists: &[Vec<Request>]) -> Vec<CallResult> {
        let mut frames = None;
        let whole = self.ask(|connection| match connection.pipeline(&lists.concat()) {
            Ok(received) => answer_of(frames.insert(received).clone()),
            Err(error) => Answer::Lost(error.to_string()),
        });
        let Some(whole) = whole else { return Vec::new() };
        let part = |list: &Vec<Request>| match &mut frames {
            Some(frames) => CallResult { answer: answer_of(frames.drain(..list.len()).collect()), ..whole },
            None => whole.clone(),
        };
        lists.iter().map(part).collect()
    }

    fn ask(&mut self, ask: impl FnOnce(&mut Connection) -> Answer) -> Option<CallResult> {
        let (node, mut connection) = self.open.take().or_else(|| self.connect())?;
        let invoked = self.shared.now();
        let answer = ask(&mut connection);
        let completed = self.shared.now();
        match &answer {
            Answer::Reply(_) => {
                self.open = Some((node, connection));
                self.shared.answered.fetch_add(1, Ordering::Relaxed);
            }
            Answer::Refused(_) => sleep(AFTER_REFUSAL),
            Answer::Lost(_) => {}
        }
        Some(CallResult { node, invoked, completed, answer })
    }

    /// Disconnects from the current node.
    pub fn leave(&mut self) {
        self.open = None;
    }

    fn connect(&mut self) -> Option<(usize, Connection)> {
        self.turn += 1;
        let opened = self.open_next();
        if opened.is_none() {
            sleep(AFTER_NO_CONNECTION);
        }
        opened
    }

    fn open_next(&self) -> Option<(usize, Connection)> {
        let members = self.shared.members.read().ok()?.clone();
        let (node, address) = *members.get(self.turn % members.len().max(1))?;
        let mut connection = Connection::open(address, REPLY_TIMEOUT).ok()?;
        if let Some(greeting) = &self.greeting {
            let words: Vec<&str> = greeting.split(' ').collect();
            if !matches!(connection.call(&words), Answer::Reply(Frame::Status(_))) {
                return None;
            }
        }
        Some((node, connection))
    }
}

/// Converts a call into a history operation. `reply` parses the frame, and a frame that it cannot parse is an error.
pub fn remember<C, R>(
    client: u32,
    key: String,
    call: C,
    told: CallResult,
    reply: impl FnOnce(&Frame) -> Option<R>,
) -> Result<Operation<C, R>, String>
where
    C: std::fmt::Debug,
{
    let outcome = match &told.answer {
        Answer::Reply(frame) => match reply(frame) {
            Some(reply) => Outcome::Ok(reply),
            None => return Err(format!("{key}: {call:?} was answered {frame:?} by node {}", told.node + 1)),
        },
        Answer::Refused(_) => Outcome::Fail,
        Answer::Lost(_) => Outcome::Unknown,
    };
    let CallResult { node, invoked, completed, .. } = told;
    Ok(Operation { client, node, key, call, invoked, completed, outcome })
}
