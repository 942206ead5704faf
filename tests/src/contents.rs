//! Everything that a server holds, read with ordinary commands, in a form that is equal across products and versions.
//!
//! Left out are encodings, the order of sets and hashes, and the times of stream consumers. The data must not change
//! or expire while it is read.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Write as _;
use std::io::{Read, Write};

use crate::differential::resp::Frame;
use crate::raw::Client;

/// Keys or fields per request.
const PAGE: usize = 500;
/// How many differences are described, and how many characters of each value.
const SHOWN: (usize, usize) = (10, 1500);

/// The value of a key.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Value {
    /// What `TYPE` returns.
    pub kind: String,
    /// The deadline in Unix milliseconds.
    pub deadline: Option<i64>,
    /// The content.
    pub content: Frame,
    /// The deadlines of a hash's fields.
    pub field_deadlines: BTreeMap<Frame, i64>,
}

/// All databases and function libraries of a server.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Contents {
    /// The values by database and key.
    pub values: BTreeMap<(u32, Frame), Value>,
    /// The sources of the libraries.
    pub libraries: BTreeSet<Frame>,
}

/// Reads the server on a loopback port.
pub fn of(port: u16) -> Contents {
    Contents::read(&mut Client::connect(port))
}

/// Panics with the differences unless two servers hold the same.
#[track_caller]
pub fn assert_equal(left: u16, right: u16) {
    let differences = of(left).differences(&of(right));
    assert!(differences.is_empty(), "the servers on ports {left} and {right} differ:\n{differences}");
}

impl Contents {
    /// Reads over a RESP2 connection, and leaves it in database 0.
    pub fn read<S: Read + Write>(client: &mut Client<S>) -> Self {
        let mut contents = Self::default();
        let mut database = 0;
        loop {
            match client.call(&[b"SELECT", database.to_string().as_bytes()]) {
                Frame::Error(error) if database > 0 && error.starts_with("ERR ") => break,
                reply => assert_eq!(reply, Frame::Status("OK".to_owned()), "SELECT {database}"),
            }
            let keys: Vec<Frame> = scan(client).into_iter().collect();
            for keys in keys.chunks(PAGE) {
                let places = keys.iter().map(|key| (database, key.clone()));
                contents.values.extend(places.zip(values(client, keys)));
            }
            database += 1;
        }
        client.check(&[("SELECT 0", "+OK")]);
        let libraries = client.call(&[b"FUNCTION", b"LIST", b"WITHCODE"]);
        contents.libraries = list(&libraries).iter().map(|item| get(item, "library_code").clone()).collect();
        contents
    }

    /// The number of keys in all databases.
    pub fn keys(&self) -> usize {
        self.values.len()
    }

    /// What a server older than Redis 7.4 would hold.
    #[must_use]
    pub fn without_field_deadlines(mut self) -> Self {
        self.values.values_mut().for_each(|value| value.field_deadlines.clear());
        self
    }

    /// Describes the first differences. Empty if there are none.
    pub fn differences(&self, other: &Self) -> String {
        let (most, width) = SHOWN;
        let places: BTreeSet<_> = self.values.keys().chain(other.values.keys()).collect();
        let differing = places.into_iter().filter(|place| self.values.get(place) != other.values.get(place));
        let mut text = String::new();
        for place in differing.take(most) {
            let [left, right] = [self, other].map(|side| format!("{:?}", side.values.get(place)));
            writeln!(text, "{place:?}\n  left  {left:.width$}\n  right {right:.width$}").unwrap();
        }
        if self.libraries != other.libraries {
            writeln!(text, "libraries\n  left  {:?}\n  right {:?}", self.libraries, other.libraries).unwrap();
        }
        text
    }
}

fn scan<S: Read + Write>(client: &mut Client<S>) -> BTreeSet<Frame> {
    let (mut keys, mut cursor) = (BTreeSet::new(), b"0".to_vec());
    loop {
        let reply = client.call(&[b"SCAN", &cursor, b"COUNT", b"1000"]);
        let [next, found] = list(&reply) else { panic!("SCAN returned {reply:?}") };
        keys.extend(list(found).iter().cloned());
        cursor = bytes(next).to_vec();
        if cursor == b"0" {
            return keys;
        }
    }
}

/// Reads keys of the selected database, in pipelines.
fn values<S: Read + Write>(client: &mut Client<S>, keys: &[Frame]) -> Vec<Value> {
    for key in keys {
        client.send(&[b"TYPE", bytes(key)]);
        client.send(&[b"PEXPIRETIME", bytes(key)]);
    }
    let heads: Vec<(String, Option<i64>)> = (0..keys.len())
        .map(|_| match (client.receive(), client.receive()) {
            (Frame::Status(kind), Frame::Integer(time)) => (kind, (time >= 0).then_some(time)),
            replies => panic!("TYPE and PEXPIRETIME returned {replies:?}"),
        })
        .collect();
    for (key, (kind, _)) in keys.iter().map(bytes).zip(&heads) {
        client.send(
            match kind.as_str() {
                "string" => vec![&b"GET"[..], key],
                "list" => vec![&b"LRANGE"[..], key, b"0", b"-1"],
                "set" => vec![&b"SMEMBERS"[..], key],
                "hash" => vec![&b"HGETALL"[..], key],
                "zset" => vec![&b"ZRANGE"[..], key, b"0", b"-1", b"WITHSCORES"],
                "stream" => vec![&b"XINFO"[..], b"STREAM", key, b"FULL", b"COUNT", b"0"],
                "ReJSON-RL" => vec![&b"JSON.GET"[..], key],
                kind => panic!("key {} has the type {kind}", key.escape_ascii()),
            }
            .as_slice(),
        );
    }
    let replies: Vec<Frame> = keys.iter().map(|_| client.receive()).collect();
    let value = |((key, (kind, deadline)), reply): ((&Frame, (String, Option<i64>)), Frame)| {
        assert!(!matches!(reply, Frame::Error(_)), "reading {key:?} returned {reply:?}");
        let content = normalize(&kind, reply);
        let field_deadlines = match &content {
            Frame::Map(fields) if kind == "hash" => field_deadlines(client, bytes(key), fields),
            _ => BTreeMap::new(),
        };
        Value { kind, deadline, content, field_deadlines }
    };
    keys.iter().zip(heads).zip(replies).map(value).collect()
}

fn normalize(kind: &str, reply: Frame) -> Frame {
    let pairs = || list(&reply).chunks(2).map(|pair| (pair[0].clone(), pair[1].clone()));
    match kind {
        "set" => Frame::Set(sorted(list(&reply).iter().cloned())),
        "hash" => Frame::Map(sorted(pairs())),
        "zset" => {
            // Versions print different digits, and some keep the sign of zero.
            let number = |score: Frame| String::from_utf8_lossy(bytes(&score)).parse::<f64>().unwrap() + 0.0;
            let scored =
                pairs().map(|(member, score)| (member, Frame::Double(format!("{:e}", number(score)))));
            Frame::Map(scored.collect())
        }
        "stream" => stream(&reply),
        _ => reply,
    }
}

fn field_deadlines<S: Read + Write>(
    client: &mut Client<S>,
    key: &[u8],
    fields: &[(Frame, Frame)],
) -> BTreeMap<Frame, i64> {
    let mut deadlines = BTreeMap::new();
    for fields in fields.chunks(PAGE) {
        let count = fields.len().to_string();
        let mut call = vec![&b"HPEXPIRETIME"[..], key, b"FIELDS", count.as_bytes()];
        call.extend(fields.iter().map(|(field, _)| bytes(field)));
        let reply = client.call(&call);
        if matches!(&reply, Frame::Error(error) if error.starts_with("ERR unknown command")) {
            break;
        }
        let times =
            fields.iter().zip(list(&reply)).map(|((field, _), time)| (field, time.integer().unwrap()));
        deadlines.extend(times.filter(|(_, time)| *time >= 0).map(|(field, time)| (field.clone(), time)));
    }
    deadlines
}

fn stream(info: &Frame) -> Frame {
    let added = get(info, "entries-added").integer().unwrap();
    let group = |group: &Frame| {
        // Redis 8 limits the counter to the number of entries that were added.
        let read = get(group, "entries-read").integer().map_or(Frame::Null, |n| Frame::Integer(n.min(added)));
        // The id, the consumer and the delivery count.
        let pending = list(get(group, "pending")).iter().map(list);
        let pending = pending.map(|entry| Frame::Array([0, 1, 3].map(|at| entry[at].clone()).to_vec()));
        let consumers = list(get(group, "consumers")).iter().map(|consumer| get(consumer, "name").clone());
        Frame::Array(vec![
            get(group, "name").clone(),
            get(group, "last-delivered-id").clone(),
            read,
            Frame::Array(pending.collect()),
            // An export gives entries that `XNACK` has released to a consumer without a name.
            Frame::Array(consumers.filter(|name| !bytes(name).is_empty()).collect()),
        ])
    };
    let names = ["length", "last-generated-id", "max-deleted-entry-id", "entries-added"];
    let mut parts = names.map(|name| get(info, name).clone()).to_vec();
    parts.push(Frame::Array(list(get(info, "groups")).iter().map(group).collect()));
    parts.push(get(info, "entries").clone());
    Frame::Array(parts)
}

fn sorted<T: Ord>(items: impl Iterator<Item = T>) -> Vec<T> {
    let mut items: Vec<T> = items.collect();
    items.sort();
    items
}

/// A value of a map in RESP2.
fn get<'a>(map: &'a Frame, name: &str) -> &'a Frame {
    let pair = list(map).chunks(2).find(|pair| pair[0].bytes() == Some(name.as_bytes()));
    &pair.unwrap_or_else(|| panic!("no {name} in {map:?}"))[1]
}

fn list(frame: &Frame) -> &[Frame] {
    let Frame::Array(items) = frame else { panic!("{frame:?} is not an array") };
    items
}

fn bytes(frame: &Frame) -> &[u8] {
    frame.bytes().unwrap_or_else(|| panic!("{frame:?} is not a string"))
}
