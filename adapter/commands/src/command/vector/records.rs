//! The records of a [`Kind::VectorSet`] key. Numbers in values are little-endian.
//!
//! | Name | Value |
//! |---|---|
//! | 0 | the [`Layout`] and the number of elements with attributes, in postcard |
//! | 1, element | dimension u32, norm f32, the components as f32, the attributes |
//! | 2, the element's hash as a big-endian u64, element | its [sketch]; the order serves random picks |

use adapter_api::error::{Outcome, Stop, StorageError};
use adapter_api::keyspace::{
    Direction, Flow, Keyspace, KeyspaceMut, Kind, Point, RecordVisitor, STREAM_ENTRY,
};
use bytes::Bytes;
use serde::{Deserialize, Serialize};

use super::{math, sketch};
use crate::command::arg::meta_of;
use crate::command::random::NameVisitor;

const HEAD: &[u8] = &[0];
const BY_HASH: u8 = 2;
/// The bounds of the names of all element records.
pub(super) const FIRST_ELEMENT: &[u8] = &[STREAM_ENTRY];
pub(super) const PAST_ELEMENTS: &[u8] = &[BY_HASH];

/// The quantization that a client has asked for. The order of the variants is stored, and is that of Redis's dumps.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Quantization {
    /// `NOQUANT`.
    None,
    /// `Q8`. The vectors are stored in full precision all the same.
    Int8,
    /// `BIN`. Each component is replaced by its sign.
    Binary,
}

impl Quantization {
    pub(in crate::command) const ALL: [Self; 3] = [Self::None, Self::Int8, Self::Binary];

    /// The option of `VADD`.
    pub const fn option(self) -> &'static str {
        ["NOQUANT", "Q8", "BIN"][self as usize]
    }

    /// The name in replies.
    pub(super) const fn name(self) -> &'static str {
        ["f32", "int8", "bin"][self as usize]
    }
}

/// The options that a set was created with.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Layout {
    /// The dimension of the stored vectors.
    pub dimension: u32,
    /// The dimension before `REDUCE`, or 0 without it.
    pub input_dimension: u32,
    /// The quantization.
    pub quantization: Quantization,
    /// `M`: the links per element in Redis's graph.
    pub links: u32,
}

impl Layout {
    /// The allowed values of `M`, as in Redis.
    pub(in crate::command) const LINKS: std::ops::RangeInclusive<u32> = 4..=4096;
    /// The limit on the entries of the projection matrix, which a dump holds.
    const MAX_PROJECTION: u64 = 1 << 24;

    /// The layout of `VADD … NOQUANT`, which is the only one that Kiwi has.
    pub const fn plain(dimension: u32) -> Self {
        Self { dimension, input_dimension: 0, quantization: Quantization::None, links: 16 }
    }

    pub(in crate::command) fn is_valid(&self) -> bool {
        let Self { dimension, input_dimension, links, .. } = *self;
        (1..=super::MAX_DIMENSION).contains(&dimension)
            && (input_dimension == 0 || (dimension..=super::MAX_DIMENSION).contains(&input_dimension))
            && u64::from(dimension) * u64::from(input_dimension) <= Self::MAX_PROJECTION
            && Self::LINKS.contains(&links)
    }

    /// Applies the part of the quantization that changes results.
    pub(super) fn quantize(&self, vector: &mut [f32]) {
        if self.quantization == Quantization::Binary {
            vector.iter_mut().for_each(|component| *component = if *component > 0.0 { 1.0 } else { -1.0 });
        }
    }
}

/// A stored element.
#[derive(Clone, Copy, Debug)]
pub struct Element<'a> {
    /// Its name.
    pub name: &'a [u8],
    /// The components as little-endian floats.
    pub blob: &'a [u8],
    /// Usually a JSON object. Empty if there are none.
    pub attributes: &'a [u8],
    norm: f32,
}

impl<'a> Element<'a> {
    pub(super) fn decode(name: &'a [u8], stored: &'a [u8]) -> Outcome<Self> {
        let decode = || {
            let (dimension, rest) = stored.split_first_chunk()?;
            let (norm, rest) = rest.split_first_chunk()?;
            let (blob, attributes) = rest.split_at_checked(u32::from_le_bytes(*dimension) as usize * 4)?;
            Some(Self { name, blob, attributes, norm: f32::from_le_bytes(*norm) })
        };
        decode().ok_or_else(corrupt)
    }

    /// The components.
    pub fn vector(&self) -> Vec<f32> {
        math::components(self.blob).collect()
    }

    /// The cosine distance from a unit vector, from 0 to 2.
    pub(super) fn distance(&self, unit: &[f32]) -> f32 {
        (1.0 - math::dot(unit, self.blob) / self.norm).clamp(0.0, 2.0)
    }

    /// About how many bytes its two records take.
    pub(crate) fn stored_len(&self) -> usize {
        2 * self.name.len() + self.blob.len() * 5 / 4 + self.attributes.len()
    }
}

/// A decoded record.
#[derive(Debug)]
pub enum Record<'a> {
    /// The first record.
    Head(Layout),
    /// An element.
    Element(Element<'a>),
    /// Derived from the other records.
    Index,
}

impl<'a> Record<'a> {
    /// Decodes the record with this name.
    pub fn decode(name: &'a [u8], stored: &'a [u8]) -> Outcome<Self> {
        match element_of(name) {
            Some(element) => Element::decode(element, stored).map(Self::Element),
            None if name == HEAD => Ok(Self::Head(decode_head(stored)?.0)),
            None => Ok(Self::Index),
        }
    }
}

/// A vector set that a command works on.
#[derive(Clone, Copy, Debug)]
pub struct VectorSet<'k> {
    pub(super) key: &'k [u8],
    /// Its options.
    pub layout: Layout,
    /// The number of elements.
    pub len: u64,
    pub(super) with_attributes: u64,
}

impl<'k> VectorSet<'k> {
    /// The set at a key, if the key exists.
    pub fn find(keyspace: &dyn Keyspace, key: &'k [u8]) -> Outcome<Option<Self>> {
        let Some(meta) = meta_of(keyspace, key, Kind::VectorSet)? else { return Ok(None) };
        let (layout, with_attributes) = decode_head(&keyspace.stream_get(key, HEAD)?.ok_or_else(corrupt)?)?;
        Ok(Some(Self { key, layout, len: meta.len, with_attributes }))
    }

    /// A set for a key that does not exist. Its first element creates the key.
    pub(in crate::command) const fn empty(key: &'k [u8], layout: Layout) -> Self {
        Self { key, layout, len: 0, with_attributes: 0 }
    }

    /// The record of an element, for [`Element::decode`].
    pub(super) fn get(&self, keyspace: &dyn Keyspace, name: &[u8]) -> Outcome<Option<Bytes>> {
        if self.len == 0 { Ok(None) } else { keyspace.stream_get(self.key, &element_name(name)) }
    }

    /// Stores an element, and returns whether it is new. Without `attributes`, it keeps those that it has.
    pub(in crate::command) fn put(
        &mut self,
        keyspace: &mut dyn KeyspaceMut,
        name: &[u8],
        vector: &[f32],
        attributes: Option<&[u8]>,
    ) -> Outcome<bool> {
        let stored = self.get(keyspace, name)?;
        let old = stored.as_deref().map(|stored| Element::decode(name, stored)).transpose()?;
        let old_attributes = old.map_or(&[][..], |old| old.attributes);
        let attributes = attributes.unwrap_or(old_attributes);
        let counted =
            self.with_attributes + u64::from(!attributes.is_empty()) - u64::from(!old_attributes.is_empty());
        self.save(keyspace, self.len + u64::from(old.is_none()), counted)?;
        let (dimension, norm) = (self.layout.dimension.to_le_bytes(), math::norm(vector).to_le_bytes());
        let record = [&dimension[..], &norm, &math::blob(vector), attributes].concat();
        let (hashed_name, sketch) = (hashed_name(Point::of(name), name), sketch::of(vector));
        if old.is_some() {
            keyspace.stream_put(self.key, &hashed_name, &sketch)?;
            return keyspace.stream_put(self.key, &element_name(name), &record).map(|()| false);
        }
        keyspace.stream_insert(self.key, &element_name(name), &record)?;
        keyspace.stream_insert(self.key, &hashed_name, &sketch).map(|()| true)
    }

    /// Removes an element, and the key with its last one. Returns whether it existed.
    pub(super) fn remove(mut self, keyspace: &mut dyn KeyspaceMut, name: &[u8]) -> Outcome<bool> {
        let Some(stored) = self.get(keyspace, name)? else { return Ok(false) };
        if self.len == 1 {
            return keyspace.remove(self.key);
        }
        let had_attributes = !Element::decode(name, &stored)?.attributes.is_empty();
        self.save(keyspace, self.len - 1, self.with_attributes - u64::from(had_attributes))?;
        keyspace.stream_remove(self.key, &element_name(name))?;
        keyspace.stream_remove(self.key, &hashed_name(Point::of(name), name)).map(|()| true)
    }

    fn save(&mut self, keyspace: &mut dyn KeyspaceMut, len: u64, with_attributes: u64) -> Outcome<()> {
        keyspace.records_save(self.key, Kind::VectorSet, len)?;
        if self.len == 0 || with_attributes != self.with_attributes {
            let head = postcard::to_vec(&(self.layout, with_attributes)).map_err(|_| corrupt())?;
            keyspace.stream_put(self.key, HEAD, &head)?;
        }
        (self.len, self.with_attributes) = (len, with_attributes);
        Ok(())
    }

    /// Visits the names in hash order, from a position on.
    pub(super) fn visit_names(
        &self,
        keyspace: &dyn Keyspace,
        from: Point,
        each: &mut NameVisitor<'_>,
    ) -> Outcome<()> {
        self.visit_sketches(keyspace, from, &mut |name, _| each(Point::of(name), name))
    }

    /// Visits the names and the sketches in hash order, from a position on.
    pub(super) fn visit_sketches(
        &self,
        keyspace: &dyn Keyspace,
        from: Point,
        each: &mut RecordVisitor<'_>,
    ) -> Outcome<()> {
        let start = hashed_name(from, b"");
        keyspace.stream_visit(self.key, &start, &[BY_HASH + 1], Direction::Forward, &mut |name, sketch| {
            each(name.get(start.len()..).unwrap_or_default(), sketch)
        })
    }
}

/// Visits the elements of a vector set in the order of their names.
pub fn visit_all(
    keyspace: &dyn Keyspace,
    key: &[u8],
    each: &mut dyn FnMut(Element<'_>) -> Flow,
) -> Outcome<()> {
    let mut result = Ok(());
    keyspace.stream_visit(key, FIRST_ELEMENT, PAST_ELEMENTS, Direction::Forward, &mut |name, stored| {
        Element::decode(&name[1..], stored).map(&mut *each).unwrap_or_else(|stop| {
            result = Err(stop);
            Flow::Break(())
        })
    })?;
    result
}

/// The element whose vector is in the record with this name, if any.
pub(in crate::command) fn element_of(name: &[u8]) -> Option<&[u8]> {
    name.strip_prefix(FIRST_ELEMENT)
}

pub(super) fn element_name(name: &[u8]) -> Vec<u8> {
    [FIRST_ELEMENT, name].concat()
}

fn hashed_name(point: Point, name: &[u8]) -> Vec<u8> {
    [&[BY_HASH][..], &point.0.to_be_bytes(), name].concat()
}

fn decode_head(stored: &[u8]) -> Outcome<(Layout, u64)> {
    postcard::from_bytes(stored).map_err(|_| corrupt())
}

pub(super) fn corrupt() -> Stop {
    StorageError::Corrupt("a record of a vector set".to_owned()).into()
}
