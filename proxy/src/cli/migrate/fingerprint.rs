//! Fingerprints of keys.

use std::collections::{BTreeMap, BTreeSet, HashSet};
use std::hash::{DefaultHasher, Hash, Hasher};
use std::time::Instant;

use adapter::clock::unix_ms;
use adapter::command::arg::parse_i64;
use adapter::rdb;
use adapter_pager::Content;
use bytes::Bytes;

use super::by_type::IDEMPOTENCE_LIMITS;
use super::dialect::{Dialect, Method};
use super::obstacles::long_integers;
use super::reader::{Piece, Reader};
use super::server::{Server, keyed};
use super::sketch::Sketch;
use crate::cli::Failure;
use crate::resp::client::Value;

/// Where a HyperLogLog caches its cardinality, which `PFCOUNT` updates only in Redis.
const HLL_CACHE: std::ops::Range<usize> = 8..16;
/// By how much two readings of an expiry time with `PTTL` may differ.
const TTL_TOLERANCE_MS: u64 = 5000;

#[derive(Clone, Debug, Default)]
pub(super) struct Fingerprint {
    /// What `TYPE` returns.
    pub(super) kind: String,
    /// What `PEXPIRETIME` returns.
    pub(super) deadline: i64,
    /// The sum of the hashes of its elements.
    sum: u64,
    /// The server's own [counts](count), where it has answered.
    counts: Vec<Option<i64>>,
    /// The fields that the server has returned, though they have expired.
    expired: i64,
    /// The hashes of a stream's idempotence settings and released entries. `DUMP` lacks them before cluster version 8.
    stream_state: BTreeSet<u64>,
    /// By the hash of each element's name.
    vectors: BTreeMap<u64, Sketch>,
}

impl Fingerprint {
    pub(super) fn matches(&self, other: &Self, dialect: Dialect) -> bool {
        let tolerance = if dialect.has_deadlines || self.deadline < 0 { 0 } else { TTL_TOLERANCE_MS };
        let counts = self.counts.iter().zip(&other.counts).find_map(|(one, other)| one.zip(*other));
        (&self.kind, self.sum) == (&other.kind, other.sum)
            && counts.is_none_or(|(one, theirs)| {
                one.wrapping_sub(self.expired) == theirs.wrapping_sub(other.expired)
            })
            && (!dialect.is_proxy || self.stream_state == other.stream_state)
            && self.deadline.abs_diff(other.deadline) <= tolerance
            && self.vectors.values().zip(other.vectors.values()).all(|(one, other)| one.matches(other))
    }
}

/// The fingerprints of keys in the selected database; none if the deadline passes first.
pub(super) fn of(
    server: &mut Server,
    keys: &[Bytes],
    dialect: Dialect,
    deadline: Option<Instant>,
) -> Result<Option<Vec<Fingerprint>>, Failure> {
    let (mut reader, mut builders) =
        (Reader::new(keys, dialect, server.kvrocks.as_ref()), vec![Builder::default(); keys.len()]);
    while !reader.is_done() {
        if deadline.is_some_and(|deadline| Instant::now() >= deadline) {
            return Ok(None);
        }
        reader.round(server, &mut |index, piece| builders[index].absorb(piece))?;
    }
    let mut prints: Vec<Fingerprint> = builders.into_iter().map(|builder| builder.print).collect();
    if dialect.method == Method::ByType {
        count(server, keys, &mut prints)?;
    }
    Ok(Some(prints))
}

/// Asks the server for the size of each key. A copy by type has used the same [`Reader`], and would lack what that misses.
fn count(server: &mut Server, keys: &[Bytes], prints: &mut [Fingerprint]) -> Result<(), Failure> {
    let commands = |print: &Fingerprint| -> &'static [&'static str] {
        match &*print.kind {
            // A bitmap of Kvrocks answers only the second.
            "string" => &["STRLEN", "BITCOUNT"],
            "list" => &["LLEN"],
            "hash" => &["HLEN"],
            "set" => &["SCARD"],
            "zset" => &["ZCARD"],
            "stream" => &["XLEN"],
            _ => &[],
        }
    };
    let calls = keys
        .iter()
        .zip(&*prints)
        .flat_map(|(key, print)| commands(print).iter().map(|name| keyed(name, key, &[])));
    let mut replies = server.read(&calls.collect::<Vec<_>>())?.into_iter();
    for print in prints {
        print.counts = replies.by_ref().take(commands(print).len()).map(|reply| reply.integer()).collect();
    }
    Ok(())
}

#[derive(Clone, Default)]
struct Builder {
    print: Fingerprint,
    /// A scan may return an element twice.
    elements: HashSet<u64>,
    /// The last page of a hash.
    fields: Vec<Bytes>,
}

impl Builder {
    fn absorb(&mut self, piece: Piece<'_>) {
        match piece {
            Piece::Head(kind, deadline) => {
                (self.print.kind, self.print.deadline) = (kind.to_owned(), deadline)
            }
            Piece::Bytes(0, bytes) if bytes.starts_with(b"HYLL") => {
                let mut bytes = bytes.to_vec();
                bytes.get_mut(HLL_CACHE).unwrap_or_default().fill(0);
                self.add(bytes);
            }
            Piece::Bytes(from, bytes) => self.add((from, bytes)),
            Piece::Page(Content::List, from, elements) => self.add((from, elements)),
            Piece::Page(Content::Set, _, members) => members.iter().for_each(|member| self.add(member)),
            // Scores are printed in different ways, and adding 0 turns -0 into 0.
            Piece::Page(Content::SortedSet, _, pairs) => pairs.as_chunks::<2>().0.iter().for_each(|pair| {
                let score = String::from_utf8_lossy(&pair[1]).parse::<f64>().ok();
                self.add((&pair[0], score.map(|score| (score + 0.0).to_bits())));
            }),
            Piece::Page(_, _, pairs) => {
                pairs.as_chunks::<2>().0.iter().for_each(|pair| self.add(pair));
                self.fields = pairs.to_vec();
            }
            Piece::FieldDeadline(field, deadline) if deadline <= unix_ms().cast_signed() => {
                self.remove_expired(field)
            }
            Piece::FieldDeadline(field, deadline) => self.add((field, deadline)),
            Piece::Entry(entry) => self.add(entry),
            Piece::Stream(info) => {
                self.add(info.field("last-generated-id"));
                let (duration, size) = IDEMPOTENCE_LIMITS;
                for (name, default) in
                    [("idmp-duration", duration), ("idmp-maxsize", size), ("iids-added", 0)]
                {
                    let value = info.field(name).integer().filter(|value| *value != default);
                    self.print.stream_state.extend(value.map(|value| hash((name, value))));
                }
            }
            Piece::Group(group) => self.add(["name", "last-delivered-id"].map(|name| group.field(name))),
            // Redis does not replicate every delivery, so only the id and the owner count.
            Piece::Pending(group, pending) => {
                self.add((group, pending.get(..2)));
                // `XNACK` has released it.
                if let [id, _, Value::Integer(..0), _] = pending {
                    self.print.stream_state.insert(hash((group, id)));
                }
            }
            Piece::Json(text) => {
                self.add(long_integers(&text).collect::<Vec<_>>());
                let parsed = serde_json::from_slice::<serde_json::Value>(&text);
                self.add(parsed.map_or(text, |json| json.to_string().into()));
            }
            Piece::Property(name, value) => self.add((name, value)),
            Piece::Vector(name, raw, attributes) => {
                let sketch = Sketch::of(raw);
                // A binary vector is not rounded, and has no sketch.
                self.add((name, attributes.bytes(), raw.get(1).filter(|_| sketch.is_none())));
                self.print.vectors.extend(sketch.map(|sketch| (hash(name), sketch)));
            }
            Piece::Filter(payload) => self.add(hash_of_bits(&payload)),
            // Nor does it replicate a consumer that has received nothing.
            Piece::Consumer(..) => {}
            Piece::End(_) if self.print.expired > 0 && self.elements.is_empty() => {
                (self.print.kind, self.print.deadline) = ("none".to_owned(), -2)
            }
            Piece::End(_) => {}
        }
    }

    /// An unfinished import shows the fields that have expired in it.
    fn remove_expired(&mut self, field: &Bytes) {
        let pair = self.fields.as_chunks::<2>().0.iter().find(|pair| pair[0] == field);
        if let Some(hash) = pair.map(hash).filter(|hash| self.elements.remove(hash)) {
            self.print.sum = self.print.sum.wrapping_sub(hash);
            self.print.expired += 1;
        }
    }

    fn add(&mut self, element: impl Hash) {
        let hash = hash(element);
        if self.elements.insert(hash) {
            self.print.sum = self.print.sum.wrapping_add(hash);
        }
    }
}

fn hash(value: impl Hash) -> u64 {
    let mut hasher = DefaultHasher::new();
    value.hash(&mut hasher);
    hasher.finish()
}

/// A hash of a Bloom filter's bitmaps that does not depend on their compression, or on how they are split.
fn hash_of_bits(payload: &[u8]) -> Option<u64> {
    let mut hasher = DefaultHasher::new();
    for command in rdb::Commands::of_payload(0, Bytes::new(), payload).ok()? {
        if let [_, _, _bits, offset, bytes] = &command.ok()?.1[..] {
            let set = (parse_i64(offset)?..).zip(bytes).filter(|(_, byte)| **byte != 0);
            set.for_each(|(at, byte)| hasher.write_i64(at << 8 | i64::from(*byte)));
        }
    }
    Some(hasher.finish())
}

#[cfg(test)]
mod tests {
    use adapter::memory::MemoryKeyspace;
    use adapter::{Reply, command};

    use super::*;
    use crate::cli::migrate::mock::REDIS;
    use crate::cli::migrate::reader::{PAGE_BYTES, PAGE_ELEMENTS};
    use crate::resp::client::Call;

    fn value(reply: Reply) -> Value {
        match reply {
            Reply::Status(text) => Value::Text(text.into_owned().into()),
            Reply::Bulk(bytes) => Value::Text(bytes),
            Reply::Array(items) => Value::Array(items.into_iter().map(value).collect()),
            Reply::Map(pairs) => {
                Value::Array(pairs.into_iter().flat_map(<[Reply; 2]>::from).map(value).collect())
            }
            Reply::Integer(number) => Value::Integer(number),
            Reply::Double(number) => Value::Text(number.to_string().into()),
            _ => Value::Null,
        }
    }

    /// The fingerprint of the key `k` after these commands.
    fn after(commands: &[String]) -> Fingerprint {
        let (mut keyspace, keys) = (MemoryKeyspace::new(1), [Bytes::from("k")]);
        for line in commands {
            command::write(&mut keyspace, &line.split(' ').map(str::as_bytes).collect::<Vec<_>>(), 0)
                .unwrap();
        }
        let read = |call: &Call| {
            let args: Vec<&[u8]> = call.iter().map(|arg| &arg[..]).collect();
            value(command::read(&keyspace, &args, 0).unwrap())
        };
        let (mut reader, mut builder) =
            (Reader::new(&keys, Dialect { has_field_ttls: true, ..REDIS }, None), Builder::default());
        while !reader.is_done() {
            reader
                .round_with(|calls| Ok(calls.iter().map(read).collect()), &mut |_, piece| {
                    builder.absorb(piece)
                })
                .unwrap();
        }
        builder.print
    }

    #[test]
    fn contents_count_where_the_counts_are_equal() {
        for template in [
            "VADD k VALUES 3 1 2 # e NOQUANT",
            "VADD k VALUES 3 1 2 # e Q8",
            "VADD k VALUES 3 1 2 # e BIN",
            "VADD k VALUES 1 # e",
            "VADD k VALUES 1 1 e SETATTR {\"a\":#}",
            "BF.ADD k #",
            "XADD k 1 f v; XGROUP CREATE k g 0; XREADGROUP GROUP g # STREAMS k >",
        ] {
            let [one, same, other] = ["1", "1", "-1"].map(|value| {
                after(&template.replace('#', value).split("; ").map(str::to_owned).collect::<Vec<_>>())
            });
            assert!(one.matches(&same, REDIS) && !one.matches(&other, REDIS), "{template}");
        }
    }

    #[test]
    fn fields_that_have_expired_do_not_count() {
        let of = |lines: &str| after(&lines.split("; ").map(str::to_owned).collect::<Vec<_>>());
        assert!(of("HSET k a 1 b 2; HPEXPIREAT k 9 FIELDS 1 b").matches(&of("HSET k a 1"), REDIS));
        assert!(of("HSET k a 1; HPEXPIREAT k 9 FIELDS 1 a").matches(&of("DEL k"), REDIS));
    }

    #[test]
    fn expiry_times_may_differ_only_if_they_come_from_pttl() {
        let at = |later: u64| Fingerprint { deadline: 1 + later.cast_signed(), ..Fingerprint::default() };
        let older = Dialect { has_deadlines: false, ..REDIS };
        assert!(
            at(0).matches(&at(TTL_TOLERANCE_MS), older) && !at(0).matches(&at(TTL_TOLERANCE_MS + 1), older)
        );
        assert!(!at(0).matches(&at(1), REDIS));
    }

    #[test]
    fn the_last_element_counts_around_the_page_limits() {
        for length in PAGE_BYTES - 1..=PAGE_BYTES + 1 {
            let [a, b] = ["a", "b"].map(|last| after(&[format!("SETRANGE k {} {last}", length - 1)]));
            assert!(!a.matches(&b, REDIS), "{length}");
        }
        for add in ["RPUSH k", "SADD k", "ZADD k 1", "XADD k * f", "VADD k VALUES 1 1"] {
            for length in PAGE_ELEMENTS - 1..=PAGE_ELEMENTS + 1 {
                let start: Vec<String> = (1..length).map(|number| format!("{add} {number}")).collect();
                let [a, b] = ["a", "b"].map(|last| after(&[&start[..], &[format!("{add} {last}")]].concat()));
                assert!(!a.matches(&b, REDIS), "{add}: {length}");
            }
        }
    }
}
