//! One pass over a snapshot. The first only counts bytes, and the second writes them.
//!
//! ```text
//! file := magic | (245 u8, library | 254 u8, database | [252 u8, deadline u64] type u8, key, value)* | 255 u8 | CRC64
//! ```
//! Times have a fixed width, so the first pass finds the size without knowing the clock offset.

use std::io::{self, Read, Write};

use adapter_api::effects::unix_ms;
use adapter_api::keyspace::following::{self, Following};
use adapter_api::keyspace::{CLOCK_OFFSET, Kind, SHARED_STATE};
use adapter_api::reserved::ADOPTION;
use adapter_api::shard::Ownership;
use adapter_api::snapshot::{Item, KeyHead, SnapshotReader};
use adapter_commands::command::generic::rdb::crc64;
use adapter_commands::command::generic::rdb::writer::{put_length, put_string, put_time};
use adapter_commands::command::scripting::library_name;

use super::value::{Shape, Value};
use super::{Error, Plan, Scope, is_live};

const LIBRARY: u8 = 245;
const DEADLINE: u8 = 252;
const SELECT: u8 = 254;
const END: u8 = 255;

/// One pass over a snapshot, which either measures or writes the RDB file.
pub(super) struct Pass<'a> {
    /// The result of the first pass; empty during that pass.
    plan: &'a Plan,
    /// The result of this pass so far.
    found: Plan,
    out: Output<'a>,
    /// The database that the file has selected.
    selected: Option<u8>,
}

struct Output<'a> {
    /// None in the first pass.
    writer: Option<&'a mut dyn Write>,
    bytes: u64,
    checksum: u64,
}

impl Output<'_> {
    fn put(&mut self, bytes: &[u8]) -> io::Result<()> {
        self.bytes += bytes.len() as u64;
        let Some(writer) = &mut self.writer else { return Ok(()) };
        self.checksum = crc64::update(self.checksum, bytes);
        writer.write_all(bytes)
    }
}

impl<'a> Pass<'a> {
    pub(super) fn new(plan: &'a Plan, writer: Option<&'a mut dyn Write>) -> Self {
        let found = Plan::empty(plan.target, plan.scope, plan.back_lengths);
        Self { plan, found, out: Output { writer, bytes: 0, checksum: 0 }, selected: None }
    }

    pub(super) fn run(mut self, snapshot: impl Read) -> Result<Plan, Error> {
        let mut reader = SnapshotReader::new(snapshot)?;
        let now_ms = self.plan.scope.cutoff(reader.header());
        self.found.summary.index = reader.header().applied.position.index;
        self.out.put(self.plan.magic())?;
        let (mut database, mut key) = (0, Vec::new());
        loop {
            let head = match reader.next_item()? {
                Item::Database(number) => {
                    database = number;
                    continue;
                }
                Item::Key { head, key: name } => {
                    name.clone_into(&mut key);
                    head
                }
                Item::Scored(_, offset) if database == SHARED_STATE && key == CLOCK_OFFSET => {
                    self.found.clock_offset = offset as i64;
                    continue;
                }
                Item::Scored(_, code) if database == SHARED_STATE && key == following::KEY => {
                    if Following::from_code(code as u8) == Following::Loading {
                        return Err(Error::Loading);
                    }
                    continue;
                }
                Item::Scored(record, _) if Ownership::is_key(database, &key) => {
                    let record = Ownership::decode(record)?;
                    let is_part = record.is_enabled && record.others().next().is_some();
                    self.found.summary.slots = is_part.then(|| record.slots().to_string());
                    self.found.owned = record.hides_keys().then(|| record.slots());
                    continue;
                }
                Item::End(_) => break,
                // The content of a key that is left out.
                _ => continue,
            };
            let is_wanted = self.plan.scope != Scope::Functions && is_live(head.deadline, now_ms);
            if key == ADOPTION {
                return Err(Error::Loading);
            } else if library_name(database, &key).is_some() {
                self.library(&mut reader)?;
            } else if is_wanted && self.plan.includes(database, &key) {
                self.key(&mut reader, (database, &key), &head)?;
            }
        }
        self.out.put(&[END])?;
        self.out.put(&self.out.checksum.to_le_bytes())?;
        self.found.summary.bytes = self.out.bytes;
        Ok(self.found)
    }

    fn library(&mut self, reader: &mut SnapshotReader<impl Read>) -> Result<(), Error> {
        if self.plan.target == super::Target::Redis62 {
            return Err(Error::Functions);
        }
        let (mut source, mut encoded) = (Vec::new(), vec![LIBRARY]);
        while let Item::Chunk(chunk) = reader.next_item()? {
            source.extend_from_slice(chunk);
        }
        put_string(&mut encoded, &source);
        self.found.summary.libraries += 1;
        Ok(self.out.put(&encoded)?)
    }

    /// Exports one key. A small value is buffered until its `Shape` is known. A large one is streamed, using the
    /// `Shape` from the first pass.
    fn key(
        &mut self,
        reader: &mut SnapshotReader<impl Read>,
        place: (u8, &[u8]),
        head: &KeyHead,
    ) -> Result<(), Error> {
        if !self.plan.target.supports(head.kind) {
            return Err(Error::UnsupportedType {
                kind: match head.kind {
                    Kind::RedisBloom => "a Bloom filter of Redis",
                    Kind::ValkeyBloom => "a Bloom filter of Valkey",
                    _ => "a vector set",
                },
                key: crate::rdb::shown(place.1),
                database: place.0,
                target: self.plan.target.name(),
            });
        }
        let mut value = Value::new(head.kind, self.plan, self.plan.scope.cutoff(reader.header()));
        let owned = || (place.0, place.1.to_vec());
        if head.kind == Kind::Stream && self.plan.deferred.contains(&owned()) {
            value.omit_entries();
        }
        let (mut is_large, mut planned, mut has_ended) = (false, None, false);
        loop {
            if !value.encode_more() {
                if has_ended {
                    break;
                }
                let item = reader.next_item()?;
                has_ended = matches!(item, Item::EndKey);
                value.add(item)?;
            }
            if !value.is_full() {
                continue;
            }
            is_large = true;
            if self.out.writer.is_none() {
                value.discard();
                continue;
            }
            let shape = *self.plan.large.get(self.found.large.len()).ok_or(Error::Changed)?;
            if planned.replace(shape).is_none() {
                self.begin_key(place, head, &value, shape)?;
            }
            self.out.put(&value.take(shape))?;
        }
        self.found.specific.extend(value.is_version_specific().then(owned));
        if let Some(format) = value.needed_stream_format() {
            self.found.needed.entry(format).or_insert_with(owned);
        }
        let Some(shape) = value.finish(&mut self.found.summary)? else { return Ok(()) };
        match planned {
            None => self.begin_key(place, head, &value, shape)?,
            Some(planned) if planned != shape => return Err(Error::Changed),
            Some(_) => {}
        }
        self.out.bytes += value.discarded_bytes(shape);
        self.found.large.extend(is_large.then_some(shape));
        Ok(self.out.put(&value.take(shape))?)
    }

    fn begin_key(
        &mut self,
        (database, key): (u8, &[u8]),
        head: &KeyHead,
        value: &Value,
        shape: Shape,
    ) -> io::Result<()> {
        let mut encoded = Vec::with_capacity(key.len() + 48);
        if self.selected.replace(database) != Some(database) {
            encoded.push(SELECT);
            put_length(&mut encoded, database.into());
        }
        if let Some(deadline) = head.deadline {
            encoded.push(DEADLINE);
            put_time(&mut encoded, unix_ms(deadline, self.plan.clock_offset));
        }
        value.put_start(&mut encoded, key, shape);
        let summary = &mut self.found.summary;
        summary.keys += 1;
        summary.bloom_filters += u64::from(head.kind.is_bloom_filter());
        summary.json_documents += u64::from(head.kind == Kind::Json);
        summary.databases = summary.databases.max(u16::from(database) + 1);
        self.out.put(&encoded)
    }
}
