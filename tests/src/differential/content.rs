//! Reads a database's contents with ordinary commands, for comparison.

use std::collections::BTreeMap;
use std::fmt::{self, Write as _};

use super::compare::{canonical, timeless, without_count};
use super::resp::Frame;
use super::{Call, call, now_ms};

/// A function that executes a call and returns its RESP2 reply.
pub type Ask<'a> = dyn FnMut(&Call) -> Frame + 'a;

/// The value of a key.
#[derive(Clone, PartialEq)]
pub struct Value {
    /// The TYPE reply.
    pub kind: String,
    /// The expiry time in Unix milliseconds. Unlike a TTL, it does not depend on when it is read.
    pub deadline: Option<u64>,
    /// The string, the elements in order, or the members or fields with their scores or values in order of bytes.
    pub items: Vec<(Vec<u8>, Vec<u8>)>,
}

impl Value {
    /// Whether both never expire, or do so at most `ms` apart.
    pub fn expires_within(&self, ms: u64, other: &Self) -> bool {
        match (self.deadline, other.deadline) {
            (Some(own), Some(other)) => own.abs_diff(other) <= ms,
            (own, other) => own == other,
        }
    }
}

impl fmt::Debug for Value {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} (deadline {:?}):", self.kind, self.deadline)?;
        let mut items = self.items.iter();
        items.try_for_each(|(item, value)| {
            write!(f, " \"{}\"=\"{}\"", item.escape_ascii(), value.escape_ascii())
        })
    }
}

/// The value of a key; none if it is missing.
pub fn value(ask: &mut Ask<'_>, key: &[u8]) -> Option<Value> {
    let Frame::Status(kind) = ask(&call(&[b"TYPE", key])) else { panic!("TYPE answers a status") };
    let read: &[&[u8]] = match kind.as_str() {
        "string" => &[b"GET", key],
        "list" => &[b"LRANGE", key, b"0", b"-1"],
        "set" => &[b"SMEMBERS", key],
        "hash" => &[b"HGETALL", key],
        "zset" => &[b"ZRANGE", key, b"0", b"-1", b"WITHSCORES"],
        "stream" => &[b"XINFO", b"STREAM", key, b"FULL", b"COUNT", b"0"],
        _ => return None,
    };
    let reply = ask(&call(read));
    // A stream's entire state is compared as one item.
    let reply = if kind == "stream" { Frame::Bulk(format!("{:?}", timeless(&reply)).into()) } else { reply };
    let reply = if kind == "zset" { canonical(&reply) } else { without_count(&reply) };
    let bytes = |frame: &Frame| frame.bytes().unwrap_or_else(|| panic!("{frame:?} in {kind}")).to_vec();
    let flat: Vec<Vec<u8>> = match &reply {
        Frame::Bulk(string) => vec![string.clone()],
        list => list.items().into_iter().map(bytes).collect(),
    };
    let mut items: Vec<(Vec<u8>, Vec<u8>)> = if matches!(kind.as_str(), "hash" | "zset") {
        flat.chunks(2).map(|pair| (pair[0].clone(), pair[1].clone())).collect()
    } else {
        flat.into_iter().map(|item| (item, Vec::new())).collect()
    };
    if matches!(kind.as_str(), "set" | "hash") {
        items.sort();
    }
    let pttl = ask(&call(&[b"PTTL", key])).integer().expect("PTTL answers an integer");
    Some(Value { kind, deadline: u64::try_from(pttl).ok().map(|pttl| now_ms() + pttl), items })
}

/// Every key with its value.
pub fn all(ask: &mut Ask<'_>) -> BTreeMap<Vec<u8>, Value> {
    let keys = ask(&call(&[b"KEYS", b"*"]));
    let keys: Vec<Vec<u8>> = keys.items().iter().filter_map(|key| key.bytes()).map(<[u8]>::to_vec).collect();
    keys.into_iter().filter_map(|key| value(ask, &key).map(|value| (key, value))).collect()
}

/// Describes the differences, or returns an empty string. Expiry times may differ by two seconds.
pub fn differences(ours: &BTreeMap<Vec<u8>, Value>, theirs: &BTreeMap<Vec<u8>, Value>) -> String {
    let mut text = String::new();
    for key in ours.keys().chain(theirs.keys().filter(|key| !ours.contains_key(*key))) {
        match (ours.get(key), theirs.get(key)) {
            (Some(ours), Some(theirs)) if same(ours, theirs) => {}
            (ours, theirs) => {
                let _ =
                    writeln!(text, "key '{}':\n  ours   {ours:?}\n  theirs {theirs:?}", key.escape_ascii());
            }
        }
    }
    text
}

fn same(ours: &Value, theirs: &Value) -> bool {
    ours.kind == theirs.kind && ours.items == theirs.items && ours.expires_within(2000, theirs)
}
