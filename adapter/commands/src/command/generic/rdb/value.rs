//! Decodes a value in any RDB encoding, item by item.

use std::collections::HashSet;

use adapter_api::error::Outcome;
use xxhash_rust::xxh3::xxh3_128;

use super::reader::{Reader, Source, parse_score};
use super::template::{TemplateHash, Templates};
use super::{BAD_FORMAT, Dialect, Element, intset, listpack, types, ziplist, zipmap};
use crate::command::arg::parse_i64;
use crate::command::hash;

/// One item of a value. All items of a value have the same variant, except that a hash may mix `Field` and
/// `TimedField`.
#[derive(Clone, Copy, Debug, PartialEq)]
pub enum Item<'a> {
    /// The string.
    String(&'a [u8]),
    /// The next element of the list.
    Element(&'a [u8]),
    /// A member of the set.
    Member(&'a [u8]),
    /// A member of the sorted set, and its score.
    Scored(&'a [u8], f64),
    /// A field of the hash, and its value.
    Field(&'a [u8], &'a [u8]),
    /// A field of the hash, its value, and when it expires, Unix milliseconds.
    TimedField(&'a [u8], &'a [u8], u64),
}

/// A callback that receives each item of a value.
type ItemVisitor<'v> = dyn FnMut(Item<'_>) -> Outcome<()> + 'v;

/// The kinds of nodes of a `LIST_QUICKLIST_2`.
const PLAIN_NODE: u64 = 1;
const PACKED_NODE: u64 = 2;

/// Validates an entire value: it must be well-formed, non-empty and free of duplicate members or fields.
pub(in super::super) fn check(body: &[u8], dialect: Dialect) -> Outcome<()> {
    // Store hashes instead of names, so that the check needs 16 bytes per name regardless of length.
    let mut seen = HashSet::new();
    let mut empty = true;
    visit(body, dialect, &mut |item| {
        empty = false;
        let fine = match item {
            Item::String(_) | Item::Element(_) => true,
            Item::Scored(name, score) => !score.is_nan() && seen.insert(xxh3_128(name)),
            Item::TimedField(name, _, deadline) => {
                deadline <= hash::MAX_FIELD_DEADLINE && seen.insert(xxh3_128(name))
            }
            Item::Member(name) | Item::Field(name, _) => seen.insert(xxh3_128(name)),
        };
        if fine { Ok(()) } else { Err(BAD_FORMAT) }
    })?;
    if empty { Err(BAD_FORMAT) } else { Ok(()) }
}

/// Visits the items of a value in order. Some may be visited before an error is found, so call [`check`] first.
pub(in super::super) fn visit(body: &[u8], dialect: Dialect, each: &mut ItemVisitor<'_>) -> Outcome<()> {
    let reader = &mut Reader::new(body);
    let mut decoder = Decoder::open(reader.byte()?, dialect, reader)?;
    while decoder.step(reader, each)? {}
    Ok(())
}

/// Decodes a value one part at a time: an element, a node of a list, or a whole packed encoding.
#[derive(Debug)]
pub struct Decoder {
    kind: u8,
    dialect: Dialect,
    /// The parts that are still to come.
    left: u64,
    /// What the deadlines of fields are relative to.
    first_deadline: u64,
    template: Option<TemplateHash>,
}

impl Decoder {
    /// Reads what precedes the parts of a value of this type.
    pub fn open<'a>(kind: u8, dialect: Dialect, source: &mut impl Source<'a>) -> Outcome<Self> {
        Self::with_templates(kind, dialect, source, &Templates::default())
    }

    /// Like [`Self::open`], for a value that may refer to the templates of its file.
    pub fn with_templates<'a>(
        kind: u8,
        dialect: Dialect,
        source: &mut impl Source<'a>,
        templates: &Templates,
    ) -> Outcome<Self> {
        if !dialect.has_type(kind) {
            return Err(BAD_FORMAT);
        }
        let first_deadline = match kind {
            types::HASH_TIMED | types::HASH_LISTPACK_TIMED => source.time()?,
            _ => 1,
        };
        let template = types::HASH_TEMPLATES
            .contains(&kind)
            .then(|| TemplateHash::open(kind, source, templates))
            .transpose()?;
        let left = match kind {
            types::LIST..=types::ZSET_2
            | types::LIST_QUICKLIST
            | types::LIST_QUICKLIST_2
            | types::HASH_TIMED_EARLY
            | types::HASH_TIMED => source.count()?,
            _ => template.as_ref().map_or(1, |hash| hash.names.len() as u64),
        };
        Ok(Self { kind, dialect, left, first_deadline, template })
    }

    /// Visits the items of the next part. Returns false if there was none.
    pub fn step<'a>(&mut self, source: &mut impl Source<'a>, each: &mut ItemVisitor<'_>) -> Outcome<bool> {
        let Some(left) = self.left.checked_sub(1) else { return Ok(false) };
        self.left = left;
        if let Some(TemplateHash { names, values }) = &self.template {
            let at = names.len() - 1 - left as usize;
            let value = match values {
                Some(values) => &values[at][..],
                None => &source.string()?[..],
            };
            return each(Item::Field(&names[at], value)).map(|()| true);
        }
        let dialect = self.dialect;
        match self.kind {
            types::STRING => each(Item::String(&source.string()?)),
            types::LIST => each(Item::Element(&source.string()?)),
            types::SET => each(Item::Member(&source.string()?)),
            types::ZSET => each(Item::Scored(&source.string()?, source.text_score()?)),
            types::ZSET_2 => each(Item::Scored(&source.string()?, source.binary_score()?)),
            types::HASH => each(Item::Field(&source.string()?, &source.string()?)),
            types::LIST_ZIPLIST | types::LIST_QUICKLIST => elements(ziplist::open(&source.string()?)?, each),
            types::LIST_QUICKLIST_2 => node(source, dialect, each),
            types::SET_INTSET => members(intset::entries(&source.string()?)?, each),
            types::SET_LISTPACK => members(listpack::open(&source.string()?, dialect)?, each),
            types::ZSET_ZIPLIST => scored(ziplist::open(&source.string()?)?, each),
            types::ZSET_LISTPACK => scored(listpack::open(&source.string()?, dialect)?, each),
            types::HASH_ZIPMAP => {
                zipmap::visit(&source.string()?, |field, value| each(Item::Field(field, value)))
            }
            types::HASH_ZIPLIST => fields(ziplist::open(&source.string()?)?, each),
            types::HASH_LISTPACK => fields(listpack::open(&source.string()?, dialect)?, each),
            types::VALKEY_HASH_TIMED if dialect == Dialect::Valkey => valkey_field(source, each),
            types::HASH_TIMED_EARLY | types::HASH_TIMED => timed_field(source, self.first_deadline, each),
            types::HASH_LISTPACK_TIMED_EARLY | types::HASH_LISTPACK_TIMED => {
                timed_fields(listpack::open(&source.string()?, dialect)?, each)
            }
            _ => Err(BAD_FORMAT),
        }?;
        Ok(true)
    }
}

/// A field, its value, and its deadline or -1. Valkey allows later deadlines than Redis and this server.
fn valkey_field<'a>(source: &mut impl Source<'a>, each: &mut ItemVisitor<'_>) -> Outcome<()> {
    let (field, value) = (source.string()?, source.string()?);
    match source.time()?.cast_signed() {
        -1 => each(Item::Field(&field, &value)),
        ..-1 => Err(BAD_FORMAT),
        deadline => {
            each(Item::TimedField(&field, &value, deadline.unsigned_abs().min(hash::MAX_FIELD_DEADLINE)))
        }
    }
}

/// Reads an expiry offset, a field and its value. Offset 0 means no expiry, and 1 means `first`.
fn timed_field<'a>(reader: &mut impl Source<'a>, first: u64, each: &mut ItemVisitor<'_>) -> Outcome<()> {
    let (distance, field, value) = (reader.count()?, reader.string()?, reader.string()?);
    let deadline = match distance.checked_sub(1) {
        None => 0,
        Some(distance) => first.checked_add(distance).ok_or(BAD_FORMAT)?,
    };
    each(field_until(&field, &value, deadline))
}

/// A field with its deadline; 0 for none.
fn field_until<'a>(field: &'a [u8], value: &'a [u8], deadline: u64) -> Item<'a> {
    if deadline == 0 { Item::Field(field, value) } else { Item::TimedField(field, value, deadline) }
}

/// Visits triples of field, value and expiry time (0 for none).
fn timed_fields<'a>(
    mut entries: impl Iterator<Item = Outcome<Element<'a>>>,
    each: &mut ItemVisitor<'_>,
) -> Outcome<()> {
    while let Some(field) = entries.next() {
        let mut next = || entries.next().ok_or(BAD_FORMAT)?;
        let (field, value, deadline) = (field?, next()?, next()?);
        let deadline = parse_i64(&deadline).and_then(|deadline| u64::try_from(deadline).ok());
        each(field_until(&field, &value, deadline.ok_or(BAD_FORMAT)?))?;
    }
    Ok(())
}

fn node<'a>(reader: &mut impl Source<'a>, dialect: Dialect, each: &mut ItemVisitor<'_>) -> Outcome<()> {
    match reader.count()? {
        PLAIN_NODE => each(Item::Element(&reader.string()?)),
        PACKED_NODE => elements(listpack::open(&reader.string()?, dialect)?, each),
        _ => Err(BAD_FORMAT),
    }
}

fn elements<'a>(
    mut entries: impl Iterator<Item = Outcome<Element<'a>>>,
    each: &mut ItemVisitor<'_>,
) -> Outcome<()> {
    entries.try_for_each(|entry| each(Item::Element(&entry?)))
}

fn members<'a>(
    mut entries: impl Iterator<Item = Outcome<Element<'a>>>,
    each: &mut ItemVisitor<'_>,
) -> Outcome<()> {
    entries.try_for_each(|entry| each(Item::Member(&entry?)))
}

fn scored<'a>(
    entries: impl Iterator<Item = Outcome<Element<'a>>>,
    each: &mut ItemVisitor<'_>,
) -> Outcome<()> {
    pairs(entries, |member, score| each(Item::Scored(member, parse_score(score)?)))
}

fn fields<'a>(
    entries: impl Iterator<Item = Outcome<Element<'a>>>,
    each: &mut ItemVisitor<'_>,
) -> Outcome<()> {
    pairs(entries, |field, value| each(Item::Field(field, value)))
}

/// Visits the entries in pairs. An odd count is an error.
fn pairs<'a>(
    mut entries: impl Iterator<Item = Outcome<Element<'a>>>,
    mut each: impl FnMut(&[u8], &[u8]) -> Outcome<()>,
) -> Outcome<()> {
    while let Some(first) = entries.next() {
        let first = first?;
        let second = entries.next().ok_or(BAD_FORMAT)??;
        each(&first, &second)?;
    }
    Ok(())
}
