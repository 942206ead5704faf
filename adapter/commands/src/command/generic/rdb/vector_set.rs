//! Vector sets as values of the module type `vectorset`. Every field is a tagged number or string.
//!
//! ```text
//! value   := dimension | count | quantization + (M << 8) | flags | [input dimension | matrix] | element*
//! element := name | [attributes] | quantized unit vector | n | n numbers
//! numbers := id | top layer + (1 << 24) | layer* | bits of the norm + (bits of the range << 32)
//! layer   := links | capacity | id* | position of the longest link + (bits of its distance << 32)
//! ```

use std::collections::HashSet;

use adapter_api::error::{Outcome, Stop};
use adapter_api::keyspace::{Flow, Keyspace, KeyspaceMut};
use xxhash_rust::xxh3::{xxh3_64, xxh3_128};

use super::module::{END, ModuleType, number, put_field, put_numbers, string};
use super::reader::{Reader, Source};
use super::writer::put_length;
use super::{BAD_FORMAT, Element as Field, types};
use crate::command::vector::math::{self, Quantized};
use crate::command::vector::{Element, Layout, Quantization, VectorSet, graph, visit_all};

/// The name `vectorset` and encoding 0.
const TYPE_ID: u64 = 0xbde7_2da2_bb1e_b400;
const HAS_PROJECTION: u64 = 1;
const HAS_ATTRIBUTES: u64 = 2;
/// An element with only the bottom layer, in version 1 of the numbers.
const BOTTOM_LAYER: u64 = 1 << 24;

/// The error for a set that was reduced with another matrix than that of `VADD … REDUCE`.
pub const OTHER_PROJECTION: &str = "ERR the vector set has an unknown projection matrix";

/// An element of a dump.
#[derive(Debug)]
pub struct Decoded<'a> {
    /// Its name.
    pub name: Field<'a>,
    /// Empty if it has none.
    pub attributes: Field<'a>,
    /// Its components.
    pub vector: Vec<f32>,
}

/// Reads a value element by element, and ignores the graph.
#[derive(Debug)]
pub struct Decoder {
    /// The options of the set.
    pub layout: Layout,
    left: u64,
    has_attributes: bool,
}

impl Decoder {
    /// Reads what follows the module id and precedes the elements.
    pub fn open<'a>(source: &mut impl Source<'a>) -> Outcome<Self> {
        let small = |number: u64| u32::try_from(number).map_err(|_| BAD_FORMAT);
        let (dimension, left, options, flags) =
            (small(number(source)?)?, number(source)?, small(number(source)?)?, number(source)?);
        let quantization = *Quantization::ALL.get(options as usize & 0xff).ok_or(BAD_FORMAT)?;
        let input_dimension = if flags & HAS_PROJECTION == 0 { 0 } else { small(number(source)?)? };
        let layout = Layout { dimension, input_dimension, quantization, links: options >> 8 };
        if !layout.is_valid() || flags > HAS_PROJECTION | HAS_ATTRIBUTES {
            return Err(BAD_FORMAT);
        }
        if flags & HAS_PROJECTION != 0 && !math::components(&string(source)?).eq(matrix(layout)) {
            return Err(Stop::text(OTHER_PROJECTION));
        }
        Ok(Self { layout, left, has_attributes: flags & HAS_ATTRIBUTES != 0 })
    }

    /// The next element. After the last, reads the end mark and returns `None`.
    pub fn step<'a>(&mut self, source: &mut impl Source<'a>) -> Outcome<Option<Decoded<'a>>> {
        let Some(left) = self.left.checked_sub(1) else {
            return if source.count()? == END { Ok(None) } else { Err(BAD_FORMAT) };
        };
        self.left = left;
        let name = string(source)?;
        let attributes = if self.has_attributes { string(source)? } else { Field::default() };
        let bytes = string(source)?.into_owned();
        let last = (0..number(source)?).try_fold(None, |_, _| number(source).map(Some))?.ok_or(BAD_FORMAT)?;
        let quantized = Quantized {
            bytes,
            norm: f32::from_bits(last as u32),
            range: f32::from_bits((last >> 32) as u32),
        };
        let vector = quantized
            .to_vector(self.layout.quantization, self.layout.dimension as usize)
            .ok_or(BAD_FORMAT)?;
        Ok(Some(Decoded { name, attributes, vector }))
    }
}

/// A validated `RESTORE` payload, after its module id.
pub(in super::super) struct Payload<'a>(&'a [u8]);

impl<'a> Payload<'a> {
    /// Returns `None` if the payload has another type.
    pub(in super::super) fn open(body: &'a [u8]) -> Outcome<Option<Self>> {
        let [types::MODULE, rest @ ..] = body else {
            return Ok(None);
        };
        let reader = &mut Reader::new(rest);
        if !ModuleType::read(reader)?.is_vector_set() {
            return Ok(None);
        }
        let (payload, mut decoder, mut names) = (Self(reader.rest()), Decoder::open(reader)?, HashSet::new());
        while let Some(element) = decoder.step(reader)? {
            if !names.insert(xxh3_128(&element.name)) {
                return Err(BAD_FORMAT);
            }
        }
        if reader.is_empty() && !names.is_empty() { Ok(Some(payload)) } else { Err(BAD_FORMAT) }
    }

    /// Creates the set at a key that does not exist.
    pub(in super::super) fn store(&self, keyspace: &mut dyn KeyspaceMut, key: &[u8]) -> Outcome<()> {
        let reader = &mut Reader::new(self.0);
        let mut decoder = Decoder::open(reader)?;
        let mut set = VectorSet::empty(key, decoder.layout);
        while let Some(Decoded { name, attributes, vector }) = decoder.step(reader)? {
            set.put(keyspace, &name, &vector, Some(&attributes))?;
        }
        Ok(())
    }
}

/// Collects a whole set in memory, to write it with a search graph.
#[derive(Debug)]
pub struct Encoder {
    layout: Layout,
    nodes: Vec<Node>,
}

#[derive(Debug)]
struct Node {
    name: Vec<u8>,
    attributes: Vec<u8>,
    unit: Quantized,
}

impl Encoder {
    /// Starts an empty set.
    pub const fn new(layout: Layout) -> Self {
        Self { layout, nodes: Vec::new() }
    }

    /// Adds an element.
    pub fn add(&mut self, element: Element<'_>) {
        let unit = Quantized::of(&element.vector(), Quantization::None);
        self.nodes.push(Node { name: element.name.to_vec(), attributes: element.attributes.to_vec(), unit });
    }

    /// Writes the value from its module id on. Returns the bytes of vectors that were compared.
    pub fn finish(mut self, out: &mut Vec<u8>) -> u64 {
        let Layout { dimension, input_dimension, quantization, links } = self.layout;
        self.nodes.sort_by_cached_key(|node| xxh3_64(&node.name));
        let (graph, distances) =
            graph::build(&self.nodes.iter().map(|node| &node.unit.bytes[..]).collect::<Vec<_>>());
        let has_attributes = self.nodes.iter().any(|node| !node.attributes.is_empty());
        let flags =
            HAS_PROJECTION * u64::from(input_dimension > 0) + HAS_ATTRIBUTES * u64::from(has_attributes);
        put_length(out, TYPE_ID);
        put_numbers(
            out,
            [dimension.into(), self.nodes.len() as u64, quantization as u64 | u64::from(links) << 8, flags],
        );
        if input_dimension > 0 {
            put_numbers(out, [input_dimension.into()]);
            put_field(out, &matrix(self.layout).flat_map(f32::to_le_bytes).collect::<Vec<_>>());
        }
        for (id, (node, neighbors)) in (1..).zip(self.nodes.into_iter().zip(graph)) {
            put_field(out, &node.name);
            if has_attributes {
                put_field(out, &node.attributes);
            }
            let norm = node.unit.norm;
            let Quantized { bytes, range, .. } = match quantization {
                Quantization::None => node.unit,
                _ => Quantized::of(&math::components(&node.unit.bytes).collect::<Vec<_>>(), quantization),
            };
            put_field(out, &bytes);
            let count = neighbors.len() as u64;
            let longest = (0..)
                .zip(&neighbors)
                .map(|(position, (distance, _))| u64::from(*distance) << 32 | position)
                .max();
            put_numbers(out, [count + 6, id, BOTTOM_LAYER, count, count.max(2 * u64::from(links))]);
            put_numbers(out, neighbors.iter().map(|(_, other)| u64::from(*other) + 1));
            put_numbers(
                out,
                [longest.unwrap_or(0), u64::from(range.to_bits()) << 32 | u64::from(norm.to_bits())],
            );
        }
        put_length(out, END);
        distances * u64::from(dimension) * 4
    }
}

/// Writes the type and the value of the set at a key.
pub(in super::super) fn put(out: &mut Vec<u8>, keyspace: &dyn Keyspace, key: &[u8]) -> Outcome<()> {
    let mut encoder = Encoder::new(VectorSet::find(keyspace, key)?.ok_or(BAD_FORMAT)?.layout);
    visit_all(keyspace, key, &mut |element| {
        encoder.add(element);
        Flow::Continue(())
    })?;
    out.push(types::MODULE);
    keyspace.count_work(encoder.finish(out));
    Ok(())
}

fn matrix(Layout { dimension, input_dimension, .. }: Layout) -> impl Iterator<Item = f32> {
    (0..dimension).flat_map(move |row| {
        (0..input_dimension).map(move |column| math::projection_entry(row, column, input_dimension))
    })
}
