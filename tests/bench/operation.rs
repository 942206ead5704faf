//! The benchmarked operations, with their names and RESP encodings.

use std::fmt;
use std::io::Write;

use tests::raw::encode;

use crate::data::Keys;

/// Commands of a transaction.
const TRANSACTION: usize = 10;

/// A typical fixed-window rate limiter.
pub(crate) const RATE_LIMITER: &str = "\
local count = redis.call('INCR', KEYS[1])
if count == 1 then redis.call('PEXPIRE', KEYS[1], ARGV[1]) end
return {count, redis.call('PTTL', KEYS[1])}";
pub(crate) const RATE_LIMITER_SHA: &str = "26a403593155bb6ae4482b0d5cd30a321b9ba4d5";
/// The rate limiter's window in milliseconds.
const WINDOW: &str = "60000";
/// The number of rate-limited callers, chosen so that few calls open a new window.
const CALLERS: u64 = 10_000;

/// Streams that entries are added to.
const STREAMS: u64 = 16;

/// Where messages are published.
pub(crate) const CHANNEL: &[u8] = b"news";

/// A benchmarked operation.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Operation {
    /// Writes a random key.
    Set,
    /// Reads a random key.
    Get,
    /// Reads a random key with client tracking on.
    TrackedGet,
    /// Writes a random key and reads another.
    SetGet,
    /// Writes random keys in one transaction.
    Multi,
    /// Runs the rate limiter for a random caller.
    EvalSha,
    /// Publishes a message to the given number of subscribers.
    Publish(usize),
    /// Pushes an element and waits until a blocked client receives it.
    HandOver,
    /// Adds an entry to one of a few streams, with approximate trimming.
    XAdd,
    /// Adds a stream entry and waits until a blocked group consumer receives it.
    XReadGroup,
}

impl Operation {
    /// All operations, with their names in `--ops`.
    pub(crate) const NAMES: [(&str, Self); 11] = [
        ("set", Self::Set),
        ("get", Self::Get),
        ("tracked-get", Self::TrackedGet),
        ("set-get", Self::SetGet),
        ("multi", Self::Multi),
        ("evalsha", Self::EvalSha),
        ("publish-1", Self::Publish(1)),
        ("publish-100", Self::Publish(100)),
        ("hand-over", Self::HandOver),
        ("xadd", Self::XAdd),
        ("xreadgroup", Self::XReadGroup),
    ];

    pub(crate) fn named(name: &str) -> Self {
        let found = Self::NAMES.iter().find(|(known, _)| *known == name);
        found.unwrap_or_else(|| panic!("unknown operation {name}")).1
    }

    /// The commands that set up a connection. The last reply is `OK`.
    pub(crate) fn greeting(self) -> &'static [u8] {
        match self {
            Self::TrackedGet => b"HELLO 3\r\nCLIENT TRACKING ON\r\n",
            _ => b"",
        }
    }

    /// Appends the operation's commands to `out`.
    pub(crate) fn request(self, out: &mut Vec<u8>, keys: &mut Keys) {
        match self {
            Self::Set => {
                let (key, value) = (keys.next(), keys.value());
                write!(out, "*3\r\n$3\r\nSET\r\n$16\r\nkey:{key:012}\r\n${}\r\n", value.len()).unwrap();
                out.extend_from_slice(value);
                out.extend_from_slice(b"\r\n");
            }
            Self::Get | Self::TrackedGet => {
                write!(out, "*2\r\n$3\r\nGET\r\n$16\r\nkey:{:012}\r\n", keys.next()).unwrap()
            }
            Self::SetGet => {
                Self::Set.request(out, keys);
                Self::Get.request(out, keys);
            }
            Self::Multi => {
                out.extend_from_slice(b"*1\r\n$5\r\nMULTI\r\n");
                (0..TRANSACTION).for_each(|_| Self::Set.request(out, keys));
                out.extend_from_slice(b"*1\r\n$4\r\nEXEC\r\n");
            }
            Self::EvalSha => {
                let key = format!("limit:{:05}", keys.next() % CALLERS);
                let call = ["EVALSHA", RATE_LIMITER_SHA, "1", &key, WINDOW].map(str::as_bytes);
                out.extend_from_slice(&encode(&call));
            }
            Self::Publish(_) => out.extend_from_slice(&encode(&[b"PUBLISH", CHANNEL, keys.value()])),
            Self::XAdd => {
                let key = format!("stream:{:02}", keys.next() % STREAMS);
                let call = [&b"XADD"[..], key.as_bytes(), b"MAXLEN", b"~", b"10000", b"*", b"field"];
                out.extend_from_slice(&encode(&[&call[..], &[keys.value()]].concat()));
            }
            Self::HandOver | Self::XReadGroup => panic!("it takes two connections: `resp::hand_over`"),
        }
    }

    /// Whether the operation serves a client that is blocked on another connection.
    pub(crate) fn hands_over(self) -> bool {
        matches!(self, Self::HandOver | Self::XReadGroup)
    }

    /// How many connections are subscribed to [`CHANNEL`] meanwhile.
    pub(crate) fn subscribers(self) -> usize {
        if let Self::Publish(subscribers) = self { subscribers } else { 0 }
    }

    /// Lines of its replies. No value has a line feed, and all keys that are read exist.
    pub(crate) fn reply_lines(self) -> usize {
        match self {
            Self::Set | Self::Publish(_) | Self::HandOver | Self::XReadGroup => 1,
            Self::Get | Self::TrackedGet | Self::XAdd => 2,
            Self::SetGet => Self::Set.reply_lines() + Self::Get.reply_lines(),
            // The replies to MULTI and each queued command, then EXEC's array header and elements.
            Self::Multi => 1 + TRANSACTION + 1 + TRANSACTION * Self::Set.reply_lines(),
            Self::EvalSha => 3,
        }
    }
}

impl fmt::Display for Operation {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Set => f.write_str("SET"),
            Self::Get => f.write_str("GET"),
            Self::TrackedGet => f.write_str("GET with tracking on"),
            Self::SetGet => f.write_str("SET and GET in turn"),
            Self::Multi => write!(f, "MULTI of {TRANSACTION} SETs"),
            Self::EvalSha => f.write_str("EVALSHA of a rate limiter"),
            Self::Publish(subscribers) => write!(f, "PUBLISH to {subscribers}"),
            Self::HandOver => f.write_str("BLPOP of what is pushed"),
            Self::XAdd => f.write_str("XADD"),
            Self::XReadGroup => f.write_str("XREADGROUP of what is added"),
        }
    }
}
