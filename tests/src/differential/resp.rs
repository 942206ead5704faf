//! RESP2 and RESP3 frames as a client sees them.
//!
//! The redis-protocol crate decodes maps and sets into hash tables and doubles into numbers. That loses entry order,
//! duplicates and number formatting, all of which the tests compare, so this module has its own decoder for complete
//! replies.

use std::fmt;
use std::io::IoSlice;

use adapter::Reply;
use raft_proxy::resp::output::{Output, SLICES};
use raft_proxy::resp::reply::{Protocol, encode};

/// A reply, as it is on the wire.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord)]
#[allow(missing_docs, reason = "the names are the protocol's")]
pub enum Frame {
    Status(String),
    Error(String),
    Integer(i64),
    Double(String),
    BigNumber(String),
    Boolean(bool),
    Bulk(Vec<u8>),
    Verbatim(Vec<u8>),
    Null,
    NullArray,
    Array(Vec<Frame>),
    Map(Vec<(Frame, Frame)>),
    Set(Vec<Frame>),
    Push(Vec<Frame>),
    /// The attributes, and the reply that has them.
    Attributed(Vec<Frame>),
}

impl fmt::Debug for Frame {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Status(text) => write!(f, "+{text}"),
            Self::Error(text) => write!(f, "-{text}"),
            Self::Integer(value) => write!(f, ":{value}"),
            Self::Double(text) => write!(f, ",{text}"),
            Self::BigNumber(text) => write!(f, "({text}"),
            Self::Boolean(value) => write!(f, "#{value}"),
            Self::Bulk(bytes) => write!(f, "\"{}\"", bytes.escape_ascii()),
            Self::Verbatim(bytes) => write!(f, "=\"{}\"", bytes.escape_ascii()),
            Self::Null => f.write_str("null"),
            Self::NullArray => f.write_str("null-array"),
            Self::Array(items) => f.debug_list().entries(items).finish(),
            Self::Map(entries) => {
                f.debug_map().entries(entries.iter().map(|(key, value)| (key, value))).finish()
            }
            Self::Set(items) => write!(f, "~{items:?}"),
            Self::Push(items) => write!(f, ">{items:?}"),
            Self::Attributed(items) => write!(f, "|{items:?}"),
        }
    }
}

impl Frame {
    /// The elements of an aggregate frame. A map is flattened into alternating keys and values.
    pub fn items(&self) -> Vec<&Self> {
        match self {
            Self::Array(items) | Self::Set(items) | Self::Push(items) | Self::Attributed(items) => {
                items.iter().collect()
            }
            Self::Map(entries) => entries.iter().flat_map(|(key, value)| [key, value]).collect(),
            _ => Vec::new(),
        }
    }

    /// The bytes of a string.
    pub fn bytes(&self) -> Option<&[u8]> {
        match self {
            Self::Bulk(bytes) | Self::Verbatim(bytes) => Some(bytes),
            Self::Status(text) | Self::Error(text) | Self::Double(text) | Self::BigNumber(text) => {
                Some(text.as_bytes())
            }
            _ => None,
        }
    }

    /// The text of a string.
    pub fn text(&self) -> String {
        String::from_utf8_lossy(self.bytes().unwrap_or_else(|| panic!("not text: {self:?}"))).into_owned()
    }

    /// The value of a field in a reply to `INFO`.
    pub fn field(&self, name: &str) -> Option<String> {
        self.text().lines().find_map(|line| line.strip_prefix(name)?.strip_prefix(':')).map(str::to_owned)
    }

    /// The integer.
    pub fn integer(&self) -> Option<i64> {
        match self {
            Self::Integer(value) => Some(*value),
            _ => None,
        }
    }
}

/// Encodes a reply in the given protocol version and decodes it as a client would.
pub fn frame_of(reply: &Reply, protocol: Protocol) -> Frame {
    let mut out = Output::default();
    encode(reply, protocol, &mut out);
    let mut bytes = Vec::new();
    while !out.is_empty() {
        let mut slices = [IoSlice::new(&[]); SLICES];
        let count = out.slices(&mut slices);
        let sent: usize = slices[..count].iter().map(|slice| slice.len()).sum();
        slices[..count].iter().for_each(|slice| bytes.extend_from_slice(slice));
        out.advance(sent);
    }
    let (frame, used) = decode(&bytes).expect("a whole reply");
    assert_eq!(used, bytes.len(), "bytes behind the reply");
    frame
}

/// Decodes the first frame in `bytes`. Returns it with its length, or `None` if it is incomplete. Panics on malformed
/// input.
pub fn decode(bytes: &[u8]) -> Option<(Frame, usize)> {
    let mut at = 0;
    let frame = read(bytes, &mut at)?;
    Some((frame, at))
}

fn read(bytes: &[u8], at: &mut usize) -> Option<Frame> {
    let mark = *bytes.get(*at)?;
    *at += 1;
    let line = line(bytes, at)?;
    let text = || String::from_utf8_lossy(line).into_owned();
    Some(match mark {
        b'+' => Frame::Status(text()),
        b'-' => Frame::Error(text()),
        b':' => Frame::Integer(number(line)),
        b'(' => Frame::BigNumber(text()),
        b',' => Frame::Double(text()),
        b'#' => Frame::Boolean(line == b"t"),
        b'_' => Frame::Null,
        b'$' if line == b"-1" => Frame::Null,
        b'*' if line == b"-1" => Frame::NullArray,
        b'$' => Frame::Bulk(string(bytes, at, number(line) as usize)?),
        b'=' => Frame::Verbatim(string(bytes, at, number(line) as usize)?),
        b'*' => Frame::Array(list(bytes, at, number(line))?),
        b'~' => Frame::Set(list(bytes, at, number(line))?),
        b'>' => Frame::Push(list(bytes, at, number(line))?),
        b'|' => Frame::Attributed(list(bytes, at, 2 * number(line) + 1)?),
        b'%' => {
            let mut items = list(bytes, at, 2 * number(line))?.into_iter();
            Frame::Map(std::iter::from_fn(|| items.next().zip(items.next())).collect())
        }
        other => panic!("no frame begins with {:?}", char::from(other)),
    })
}

fn line<'a>(bytes: &'a [u8], at: &mut usize) -> Option<&'a [u8]> {
    let length = bytes[*at..].windows(2).position(|two| two == b"\r\n")?;
    let line = &bytes[*at..*at + length];
    *at += length + 2;
    Some(line)
}

fn string(bytes: &[u8], at: &mut usize, length: usize) -> Option<Vec<u8>> {
    let string = bytes.get(*at..*at + length + 2)?.strip_suffix(b"\r\n").expect("a string's end");
    *at += length + 2;
    Some(string.to_vec())
}

fn list(bytes: &[u8], at: &mut usize, count: i64) -> Option<Vec<Frame>> {
    (0..count).map(|_| read(bytes, at)).collect()
}

fn number(line: &[u8]) -> i64 {
    std::str::from_utf8(line).unwrap().parse().expect("a number")
}
