//! Encodes one value, item by item.
//!
//! ```text
//! Redis hash with deadlines  := earliest u64 | count | (0, or 1 + deadline - earliest | field | value)*
//! Valkey hash with deadlines := count | (field | value | deadline i64, or -1)*
//! ```

use adapter_api::effects::{LATEST_FIELD_DEADLINE, unix_ms};
use adapter_api::error::Outcome;
use adapter_api::keyspace::Kind;
use adapter_api::snapshot::Item;
use adapter_commands::command::generic::rdb::stream_encoder::StreamEncoder;
use adapter_commands::command::generic::rdb::writer::{put_length, put_score, put_string, put_time};
use adapter_commands::command::generic::rdb::{bloom, vector_set};
use adapter_commands::command::generic::rdb::{json, types};
use adapter_commands::command::json::text_of_records;
use adapter_commands::command::vector::records::Record;
use bytes::Bytes;

use super::{Plan, StreamFormat, Summary, Target};

/// A value whose encoding exceeds this many bytes is streamed instead of buffered.
pub(super) const BUFFER: usize = 1 << 20;
/// Valkey's type of a hash with field deadlines.
const VALKEY_HASH_TIMED: u8 = 22;
/// Precedes a length of 64 bits.
const LONG_LENGTH: u8 = 0x81;

/// The header fields of a value, which depend on all of its items.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) struct Shape {
    /// The bytes of a string or a document, the nodes of a stream, or the elements of another collection.
    count: u64,
    /// The earliest deadline of a field that is written, in log time.
    earliest: Option<u64>,
}

/// A value that is being encoded.
pub(super) struct Value {
    kind: Kind,
    target: Target,
    stream_format: StreamFormat,
    clock_offset: i64,
    now_ms: u64,
    shape: Shape,
    /// The encoded items, without the deadlines of fields.
    body: Vec<u8>,
    /// Where each field ends in `body`, and its deadline.
    fields: Vec<(usize, Option<u64>)>,
    field_deadlines: u64,
    /// The bytes and the fields that were only counted.
    discarded: (u64, u64),
    stream: Option<Box<StreamEncoder>>,
    vectors: Option<vector_set::Encoder>,
    filter: Option<bloom::Encoder>,
    /// The records of a JSON document. They are not in the order of its text.
    document: Vec<(Vec<u8>, Bytes)>,
}

impl Value {
    pub(super) fn new(kind: Kind, plan: &Plan, now_ms: u64) -> Self {
        let Plan { target, stream_format, clock_offset, .. } = *plan;
        Self {
            kind,
            target,
            stream_format,
            clock_offset,
            now_ms,
            shape: Shape::default(),
            body: Vec::new(),
            fields: Vec::new(),
            field_deadlines: 0,
            discarded: (0, 0),
            vectors: None,
            filter: None,
            document: Vec::new(),
            stream: (kind == Kind::Stream).then(|| {
                Box::new(StreamEncoder::new(
                    stream_format,
                    plan.back_lengths == super::BackLengths::Short,
                    clock_offset,
                ))
            }),
        }
    }

    pub(super) fn add(&mut self, item: Item<'_>) -> Outcome<()> {
        match item {
            Item::Chunk(chunk) => {
                self.body.extend_from_slice(chunk);
                self.shape.count += chunk.len() as u64;
            }
            Item::Element(element) | Item::Member(element) => self.add_element(element),
            Item::Scored(member, score) => {
                self.add_element(member);
                put_score(&mut self.body, score);
            }
            Item::Field(field, value) => self.add_field(field, value, None),
            Item::TimedField(_, _, deadline) if deadline <= self.now_ms => {}
            Item::TimedField(field, value, deadline) => {
                self.field_deadlines += 1;
                self.add_field(field, value, self.target.has_field_deadlines().then_some(deadline));
            }
            Item::Record(name, stored) if self.kind == Kind::Json => {
                self.document.push((name.to_vec(), Bytes::copy_from_slice(stored)));
            }
            Item::EndKey if self.kind == Kind::Json => {
                let text = text_of_records(std::mem::take(&mut self.document))?;
                self.add(Item::Chunk(&text))?;
            }
            Item::Record(name, stored) if self.kind == Kind::VectorSet => {
                match (Record::decode(name, stored)?, &mut self.vectors) {
                    (Record::Head(layout), vectors) => *vectors = Some(vector_set::Encoder::new(layout)),
                    (Record::Element(element), Some(vectors)) => vectors.add(element),
                    _ => {}
                }
            }
            Item::Record(name, stored) if self.kind.is_bloom_filter() => {
                match bloom::Part::decode(name, stored)? {
                    bloom::Part::Head(chain) => self.filter = Some(bloom::Encoder::new(chain)),
                    bloom::Part::Bits(offset, bytes) => {
                        self.filter.iter_mut().try_for_each(|filter| filter.add(offset, bytes))?
                    }
                }
            }
            Item::EndKey => self.filter.iter_mut().try_for_each(bloom::Encoder::end)?,
            Item::Record(name, stored) => {
                if let Some(stream) = &mut self.stream {
                    stream.is_for_redis_6 = self.target == Target::Redis62;
                    stream.add(&mut self.body, name, stored)?;
                }
            }
            Item::Order(_) | Item::Database(_) | Item::Key { .. } | Item::End(_) => {}
        }
        Ok(())
    }

    /// Continues with an item whose encoding may be large. Returns false once the next item can be added.
    pub(super) fn encode_more(&mut self) -> bool {
        self.filter.as_mut().is_some_and(|filter| filter.write(&mut self.body))
    }

    fn add_element(&mut self, element: &[u8]) {
        put_string(&mut self.body, element);
        self.shape.count += 1;
    }

    fn add_field(&mut self, field: &[u8], value: &[u8], deadline: Option<u64>) {
        self.add_element(field);
        put_string(&mut self.body, value);
        self.fields.push((self.body.len(), deadline));
        self.shape.earliest = self.shape.earliest.into_iter().chain(deadline).min();
    }

    /// Makes a new stream leave out its entries.
    pub(super) fn omit_entries(&mut self) {
        self.stream = Some(Box::new(StreamEncoder::without_entries(self.stream_format, self.clock_offset)));
    }

    pub(super) fn is_version_specific(&self) -> bool {
        self.stream.as_ref().is_some_and(|stream| stream.is_version_specific)
    }

    pub(super) fn needed_stream_format(&self) -> Option<StreamFormat> {
        self.stream.as_ref().map(|stream| stream.needs)
    }

    pub(super) fn is_full(&self) -> bool {
        self.body.len() > BUFFER
    }

    /// Returns the shape, or none for a hash whose fields have all expired.
    pub(super) fn finish(&mut self, summary: &mut Summary) -> Outcome<Option<Shape>> {
        summary.field_ttls += self.field_deadlines;
        if let Some(vectors) = self.vectors.take() {
            summary.vector_sets += 1;
            vectors.finish(&mut self.body);
        }
        if let Some(stream) = self.stream.take() {
            summary.version_specific_streams += u64::from(stream.is_version_specific);
            summary.incomplete_streams += u64::from(stream.needs > self.stream_format);
            self.shape.count = stream.finish(&mut self.body)?;
        }
        if self.kind == Kind::Json {
            json::put_end(&mut self.body);
        }
        Ok(Some(self.shape).filter(|shape| shape.count > 0 || self.kind != Kind::Hash))
    }

    /// Encodes the type, the key, and what precedes the items.
    pub(super) fn put_start(&self, out: &mut Vec<u8>, key: &[u8], shape: Shape) {
        let kind = match self.kind {
            Kind::String => types::STRING,
            Kind::List => types::LIST,
            Kind::Set => types::SET,
            Kind::SortedSet => types::ZSET_2,
            Kind::Hash if shape.earliest.is_none() => types::HASH,
            Kind::Hash if self.target == Target::Valkey9 => VALKEY_HASH_TIMED,
            Kind::Hash => types::HASH_TIMED,
            Kind::Stream if self.target == Target::Redis62 => types::STREAM,
            Kind::Stream => self.stream_format.code(),
            Kind::Json | Kind::VectorSet | Kind::RedisBloom | Kind::ValkeyBloom => types::MODULE,
        };
        out.push(kind);
        put_string(out, key);
        if let Some(earliest) = shape.earliest.filter(|_| kind == types::HASH_TIMED) {
            put_time(out, self.field_time(earliest));
        }
        if self.kind == Kind::Json {
            json::put_start(out);
        }
        if self.kind != Kind::VectorSet && !self.kind.is_bloom_filter() {
            put_length(out, shape.count);
        }
    }

    /// Takes the items that are buffered.
    pub(super) fn take(&mut self, shape: Shape) -> Vec<u8> {
        let (body, fields) = (std::mem::take(&mut self.body), std::mem::take(&mut self.fields));
        let Some(earliest) = shape.earliest.map(|earliest| self.field_time(earliest)) else { return body };
        let (mut out, mut start) = (Vec::with_capacity(body.len() + fields.len() * 9), 0);
        for (end, deadline) in fields {
            let (field, time) = (&body[start..end], deadline.map(|deadline| self.field_time(deadline)));
            if self.target == Target::Valkey9 {
                out.extend_from_slice(field);
                put_time(&mut out, time.unwrap_or(u64::MAX));
            } else {
                out.push(LONG_LENGTH);
                out.extend_from_slice(
                    &time.map_or(0, |time| time.saturating_sub(earliest) + 1).to_be_bytes(),
                );
                out.extend_from_slice(field);
            }
            start = end;
        }
        out
    }

    /// Counts the items that are buffered, and drops them.
    pub(super) fn discard(&mut self) {
        self.discarded.0 += self.body.len() as u64;
        self.discarded.1 += self.fields.len() as u64;
        self.body.clear();
        self.fields.clear();
    }

    /// How many bytes [`Self::take`] would have returned for what was discarded.
    pub(super) fn discarded_bytes(&self, shape: Shape) -> u64 {
        let per_field = match shape.earliest {
            None => 0,
            Some(_) if self.target == Target::Valkey9 => 8,
            Some(_) => 9,
        };
        self.discarded.0 + self.discarded.1 * per_field
    }

    fn field_time(&self, deadline: u64) -> u64 {
        unix_ms(deadline, self.clock_offset).min(LATEST_FIELD_DEADLINE)
    }
}
