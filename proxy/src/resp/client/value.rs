//! A streaming RESP2 reply parser. It consumes exactly one reply, so that a replication stream can follow.

use std::io::{self, BufRead, ErrorKind, Read};

use bytes::Bytes;

/// The maximum length of a line, including its CRLF.
const MAX_LINE_BYTES: u64 = 64 * 1024;
/// The maximum nesting depth of arrays.
const MAX_DEPTH: usize = 16;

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
    /// The bytes of a string; empty for other types.
    pub(crate) fn bytes(&self) -> Bytes {
        if let Self::Text(bytes) = self { bytes.clone() } else { Bytes::new() }
    }

    pub(crate) fn text(&self) -> String {
        String::from_utf8_lossy(&self.bytes()).into_owned()
    }

    pub(crate) fn integer(&self) -> Option<i64> {
        if let Self::Integer(number) = self { Some(*number) } else { None }
    }

    /// The elements of an array; empty for other types.
    pub(crate) fn items(&self) -> &[Self] {
        if let Self::Array(items) = self { items } else { &[] }
    }

    /// The value after a name in an array of names and values.
    pub(crate) fn field(&self, name: &str) -> &Self {
        let pair = self.items().as_chunks::<2>().0.iter().find(|pair| pair[0].bytes() == name);
        pair.map_or(&Self::Null, |pair| &pair[1])
    }
}

impl adapter_pager::Reply for Value {
    fn string(&self) -> Option<&Bytes> {
        if let Self::Text(bytes) = self { Some(bytes) } else { None }
    }

    fn array(&self) -> Option<&[Self]> {
        if let Self::Array(items) = self { Some(items) } else { None }
    }
}

/// Reads the next line that is not empty. A source sends empty ones while it prepares its snapshot.
pub(crate) fn read_line(input: &mut impl BufRead) -> io::Result<String> {
    let mut line = Vec::new();
    while line.trim_ascii().is_empty() {
        line.clear();
        if input.by_ref().take(MAX_LINE_BYTES).read_until(b'\n', &mut line)? == 0 {
            return Err(closed());
        }
    }
    line.truncate(line.strip_suffix(b"\r\n").ok_or_else(not_resp)?.len());
    Ok(String::from_utf8_lossy_owned(line))
}

/// Like [`read_value`], but rejects another protocol at its first byte, without waiting for the end of a line.
pub(crate) fn read_reply(input: &mut impl BufRead) -> io::Result<Value> {
    let mut kind = [0];
    input.read_exact(&mut kind)?;
    if b"+-:$*".contains(&kind[0]) { read_value(&mut kind.chain(input), 0) } else { Err(not_resp()) }
}

pub(crate) fn read_value(input: &mut impl BufRead, depth: usize) -> io::Result<Value> {
    let line = read_line(input)?;
    let (kind, rest) = line.split_at_checked(1).ok_or_else(not_resp)?;
    let length = || rest.parse::<u64>().map_err(|_| not_resp());
    Ok(match kind {
        "+" => Value::Text(rest.to_owned().into()),
        "-" => Value::Error(rest.to_owned()),
        // Kvrocks sends unsigned counters, which can wrap below zero.
        ":" => Value::Integer(
            rest.parse().or_else(|_| rest.parse().map(u64::cast_signed)).map_err(|_| not_resp())?,
        ),
        "$" | "*" if rest == "-1" => Value::Null,
        "$" => {
            // Beyond the size of a line, memory is reserved as the bytes arrive, not as they are announced.
            let length = length()?;
            let (mut bytes, mut end) = (Vec::with_capacity(length.min(MAX_LINE_BYTES) as usize), [0; 2]);
            input.by_ref().take(length).read_to_end(&mut bytes)?;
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

pub(crate) fn closed() -> io::Error {
    io::Error::new(ErrorKind::UnexpectedEof, "the server closed the connection")
}

fn not_resp() -> io::Error {
    io::Error::new(ErrorKind::InvalidData, "the server does not speak the Redis protocol")
}

#[cfg(test)]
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

    #[test]
    fn a_reply_is_rejected_only_above_the_line_and_depth_limits() {
        let parses = |reply: String| read_value(&mut reply.as_bytes(), 0).is_ok();
        for length in MAX_LINE_BYTES - 1..=MAX_LINE_BYTES + 1 {
            assert_eq!(parses("+".repeat(length as usize - 2) + "\r\n"), length <= MAX_LINE_BYTES);
        }
        for depth in MAX_DEPTH - 1..=MAX_DEPTH + 1 {
            assert_eq!(parses("*1\r\n".repeat(depth) + ":1\r\n"), depth <= MAX_DEPTH);
        }
    }
}
