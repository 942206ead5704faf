//! Fingerprints of keys. Values are read in pages with ordinary commands, so servers with different encodings agree.

use std::collections::HashSet;
use std::hash::{DefaultHasher, Hash, Hasher};
use std::time::Instant;

use bytes::Bytes;

use super::server::{Call, Server, keyed};
use crate::cli::Failure;
use crate::resp::client::Value;

const PAGE_ELEMENTS: usize = 256;
const PAGE_BYTES: usize = 128 * 1024;
/// Where a HyperLogLog caches its cardinality, which `PFCOUNT` updates only in Redis.
const HLL_CACHE: std::ops::Range<usize> = 8..16;

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct Fingerprint {
    /// What `TYPE` returns.
    pub(super) kind: String,
    /// What `PEXPIRETIME` returns.
    pub(super) deadline: i64,
    /// The sum of the hashes of its elements.
    sum: u64,
}

/// The next read for a key.
enum Page {
    Head,
    /// A range of a string or list, from this index.
    Range(usize),
    /// A scan of a hash, set or sorted set, from this cursor.
    Scan(String),
    /// The deadlines of these fields, before the scan continues at this cursor.
    Deadlines(Vec<Bytes>, String),
    /// Stream entries, from this id.
    Entries(String),
    Groups,
    Json,
    /// The options and counts of a vector set. Its components differ between servers by rounding.
    VectorSet,
    /// The counts of a Bloom filter. Servers split its bits into different chunks.
    BloomFilter,
}

struct Reading<'a> {
    key: &'a Bytes,
    print: Fingerprint,
    /// A scan may return an element twice.
    elements: HashSet<u64>,
    next: Option<Page>,
}

/// The fingerprints of keys in the selected database; none if the deadline passes first.
pub(super) fn of(
    server: &mut Server,
    keys: &[Bytes],
    has_field_ttls: bool,
    deadline: Option<Instant>,
) -> Result<Option<Vec<Fingerprint>>, Failure> {
    let begin = |key| Reading {
        key,
        print: Fingerprint::default(),
        elements: HashSet::new(),
        next: Some(Page::Head),
    };
    let mut readings: Vec<Reading<'_>> = keys.iter().map(begin).collect();
    loop {
        let calls: Vec<Vec<Call>> = readings.iter().map(Reading::calls).collect();
        let all = calls.concat();
        if all.is_empty() {
            return Ok(Some(readings.into_iter().map(|reading| reading.print).collect()));
        }
        if deadline.is_some_and(|deadline| Instant::now() >= deadline) {
            return Ok(None);
        }
        let replies = server.pipeline(&all)?;
        for (call, reply) in all.iter().zip(&replies) {
            // These mean that the key has changed since its type was read.
            let is_change = |error: &str| {
                error.to_lowercase().replace(' ', "").contains("wrongtype") || error.contains("no such key")
            };
            match reply {
                Value::Error(error) if !is_change(error) => return Err(server.refusal(&call[0], error)),
                _ => {}
            }
        }
        let mut rest = &replies[..];
        for (reading, calls) in readings.iter_mut().zip(&calls) {
            let own;
            (own, rest) = rest.split_at(calls.len());
            reading.next = reading.next.take().and_then(|page| reading.absorb(page, own, has_field_ttls));
        }
    }
}

impl Reading<'_> {
    fn calls(&self) -> Vec<Call> {
        let (key, kind, count) = (self.key, &*self.print.kind, &*PAGE_ELEMENTS.to_string());
        let range = |name, from: usize, len: usize| {
            keyed(name, key, &[&from.to_string(), &(from + len - 1).to_string()])
        };
        let xinfo = |what: &'static str| vec!["XINFO".into(), what.into(), key.clone()];
        let Some(page) = &self.next else { return Vec::new() };
        match page {
            Page::Head => vec![keyed("TYPE", key, &[]), keyed("PEXPIRETIME", key, &[])],
            Page::Range(from) if kind == "string" => vec![range("GETRANGE", *from, PAGE_BYTES)],
            Page::Range(from) => vec![range("LRANGE", *from, PAGE_ELEMENTS)],
            Page::Scan(cursor) => {
                let name = match kind {
                    "hash" => "HSCAN",
                    "set" => "SSCAN",
                    _ => "ZSCAN",
                };
                vec![keyed(name, key, &[cursor, "COUNT", count])]
            }
            Page::Deadlines(fields, _) => {
                vec![
                    [keyed("HPEXPIRETIME", key, &["FIELDS", &fields.len().to_string()]), fields.clone()]
                        .concat(),
                ]
            }
            Page::Entries(from) => vec![keyed("XRANGE", key, &[from, "+", "COUNT", count])],
            Page::Groups => vec![xinfo("STREAM"), xinfo("GROUPS")],
            Page::VectorSet => vec![keyed("VINFO", key, &[])],
            Page::BloomFilter => vec![keyed("BF.INFO", key, &[])],
            Page::Json => vec![keyed("JSON.GET", key, &[])],
        }
    }

    /// Takes the replies to a page, and returns the next.
    fn absorb(&mut self, page: Page, replies: &[Value], has_field_ttls: bool) -> Option<Page> {
        let reply = replies.first()?;
        let scan = |cursor: String| (cursor != "0").then_some(Page::Scan(cursor));
        match page {
            Page::Head => {
                self.print.kind = reply.text();
                self.print.deadline =
                    if let Value::Integer(deadline) = replies.get(1)? { *deadline } else { 0 };
                match &*self.print.kind {
                    "string" | "list" => Some(Page::Range(0)),
                    "hash" | "set" | "zset" => Some(Page::Scan("0".to_owned())),
                    "stream" => Some(Page::Entries("-".to_owned())),
                    "vectorset" => Some(Page::VectorSet),
                    "MBbloom--" | "bloomfltr" => Some(Page::BloomFilter),
                    "ReJSON-RL" => Some(Page::Json),
                    _ => None,
                }
            }
            Page::Range(from) if self.print.kind == "string" => {
                let mut bytes = reply.bytes().to_vec();
                if from == 0 && bytes.starts_with(b"HYLL") {
                    bytes.get_mut(HLL_CACHE).unwrap_or_default().fill(0);
                }
                self.add((from, &bytes));
                (bytes.len() == PAGE_BYTES).then_some(Page::Range(from + PAGE_BYTES))
            }
            Page::Range(from) => {
                self.add((from, reply));
                (reply.items().len() == PAGE_ELEMENTS).then_some(Page::Range(from + PAGE_ELEMENTS))
            }
            Page::Scan(_) => {
                let [cursor, items] = reply.items() else { return None };
                let (cursor, pairs) = (cursor.text(), items.items().chunks_exact(2));
                match &*self.print.kind {
                    "set" => items.items().iter().for_each(|member| self.add(member)),
                    // Scores are printed in different ways, and adding 0 turns -0 into 0.
                    "zset" => pairs.for_each(|pair| {
                        self.add((
                            &pair[0],
                            pair[1].text().parse::<f64>().ok().map(|score| (score + 0.0).to_bits()),
                        ));
                    }),
                    _ => {
                        pairs.clone().for_each(|pair| self.add(pair));
                        if has_field_ttls && pairs.len() > 0 {
                            return Some(Page::Deadlines(
                                pairs.map(|pair| pair[0].bytes()).collect(),
                                cursor,
                            ));
                        }
                    }
                }
                scan(cursor)
            }
            Page::Deadlines(fields, cursor) => {
                let timed =
                    fields.iter().zip(reply.items()).filter(|(_, deadline)| **deadline != Value::Integer(-1));
                timed.for_each(|timed| self.add(timed));
                scan(cursor)
            }
            Page::Entries(_) => {
                reply.items().iter().for_each(|entry| self.add(entry));
                let last = reply.items().get(PAGE_ELEMENTS - 1).and_then(|entry| entry.items().first());
                Some(last.map_or(Page::Groups, |id| Page::Entries(format!("({}", id.text()))))
            }
            Page::Groups => {
                self.add(reply.field("last-generated-id"));
                for group in replies.get(1)?.items() {
                    self.add(["name", "pending", "last-delivered-id"].map(|name| group.field(name)));
                }
                None
            }
            Page::VectorSet => {
                self.add(
                    ["quant-type", "vector-dim", "size", "attributes-count"].map(|name| reply.field(name)),
                );
                None
            }
            Page::BloomFilter => {
                self.add(
                    ["Capacity", "Number of filters", "Number of items inserted"]
                        .map(|name| reply.field(name)),
                );
                None
            }
            Page::Json => {
                let parsed = serde_json::from_slice::<serde_json::Value>(&reply.bytes());
                self.add(parsed.map_or_else(|_| reply.text(), |json| json.to_string()));
                None
            }
        }
    }

    fn add(&mut self, element: impl Hash) {
        let mut hasher = DefaultHasher::new();
        element.hash(&mut hasher);
        if self.elements.insert(hasher.finish()) {
            self.print.sum = self.print.sum.wrapping_add(hasher.finish());
        }
    }
}

#[cfg(test)]
mod tests {
    use adapter::memory::MemoryKeyspace;
    use adapter::{Reply, command};

    use super::*;

    fn value(reply: Reply) -> Value {
        match reply {
            Reply::Status(text) => Value::Text(text.into_owned().into()),
            Reply::Bulk(bytes) => Value::Text(bytes),
            Reply::Array(items) => Value::Array(items.into_iter().map(value).collect()),
            _ => Value::Null,
        }
    }

    /// The fingerprint of the key `k` after these commands.
    fn after(commands: &[String]) -> Fingerprint {
        let (mut keyspace, key) = (MemoryKeyspace::new(1), &Bytes::from("k"));
        for line in commands {
            command::write(&mut keyspace, &line.split(' ').map(str::as_bytes).collect::<Vec<_>>(), 0)
                .unwrap();
        }
        let read = |call: &Call| {
            let args: Vec<&[u8]> = call.iter().map(|arg| &arg[..]).collect();
            value(command::read(&keyspace, &args, 0).unwrap())
        };
        let mut reading =
            Reading { key, print: Fingerprint::default(), elements: HashSet::new(), next: Some(Page::Head) };
        loop {
            let replies: Vec<Value> = reading.calls().iter().map(read).collect();
            let Some(page) = reading.next.take() else { return reading.print };
            reading.next = reading.absorb(page, &replies, false);
        }
    }

    #[test]
    fn the_last_element_counts_around_the_page_limits() {
        for length in PAGE_BYTES - 1..=PAGE_BYTES + 1 {
            let [a, b] = ["a", "b"].map(|last| after(&[format!("SETRANGE k {} {last}", length - 1)]));
            assert_ne!(a, b, "{length}");
        }
        for add in ["RPUSH k", "SADD k", "ZADD k 1", "XADD k * f"] {
            for length in PAGE_ELEMENTS - 1..=PAGE_ELEMENTS + 1 {
                let start: Vec<String> = (1..length).map(|number| format!("{add} {number}")).collect();
                let [a, b] = ["a", "b"].map(|last| after(&[&start[..], &[format!("{add} {last}")]].concat()));
                assert_ne!(a, b, "{add}: {length}");
            }
        }
    }
}
