//! Data of Redis modules: values, auxiliary data and key metadata.
//!
//! ```text
//! value  := id | fields
//! id     := a length: nine characters of six bits, then ten bits of encoding version
//! fields := (tag | field)* | 0
//! ```
//! The tags make it possible to skip the data of an unknown module.

use adapter_api::error::Outcome;

use super::reader::Source;
use super::writer::{put_length, put_score, put_string};
use super::{BAD_FORMAT, Element};

/// Redis 8.6 puts this opcode and the metadata of modules in front of a value's type.
pub const KEY_METADATA: u8 = 243;

/// The opcode that ends a module's value.
pub const END: u64 = 0;
pub(super) const SIGNED: u64 = 1;
pub(super) const UNSIGNED: u64 = 2;
const FLOAT: u64 = 3;
pub(super) const DOUBLE: u64 = 4;
pub(super) const STRING: u64 = 5;

const ALPHABET: &[u8; 64] = b"ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789-_";

/// A type that a module has registered.
#[derive(Debug)]
pub struct ModuleType {
    /// The module type's name of nine characters.
    pub name: String,
    /// The version of the module's own encoding.
    pub encoding: u64,
}

impl ModuleType {
    /// Reads the 64-bit module id.
    pub fn read<'a>(source: &mut impl Source<'a>) -> Outcome<Self> {
        let id = source.count()?;
        let name = (0..9).map(|at| char::from(ALPHABET[(id >> (58 - 6 * at)) as usize & 63])).collect();
        Ok(Self { name, encoding: id & 1023 })
    }

    /// Whether its values are vector sets.
    pub fn is_vector_set(&self) -> bool {
        self.name == "vectorset" && self.encoding == 0
    }

    /// Whether its values are JSON documents: a tree in encoding 0, text, or CBOR in encoding 4.
    pub fn is_json(&self) -> bool {
        self.name == "ReJSON-RL" && matches!(self.encoding, 0 | 2..=4)
    }
}

/// The bytes of a [JSON](ModuleType::is_json) value in encoding 2 or later.
pub(crate) fn read_json<'a>(source: &mut impl Source<'a>) -> Outcome<Element<'a>> {
    if source.count()? != STRING {
        return Err(BAD_FORMAT);
    }
    let text = source.string()?;
    // Encoding 2 appends the name of a search index.
    skip_fields(source)?;
    Ok(text)
}

/// Skips fields, up to and including the end mark.
pub fn skip_fields<'a>(source: &mut impl Source<'a>) -> Outcome<()> {
    loop {
        match source.count()? {
            END => return Ok(()),
            SIGNED | UNSIGNED => source.count().map(drop),
            FLOAT => source.array::<4>().map(drop),
            DOUBLE => source.array::<8>().map(drop),
            STRING => source.string().map(drop),
            _ => Err(BAD_FORMAT),
        }?;
    }
}

/// Skips what follows [`KEY_METADATA`]: `count | (class u32 | fields) * count`.
pub fn skip_key_metadata<'a>(source: &mut impl Source<'a>) -> Outcome<()> {
    for _ in 0..source.count()? {
        source.array::<4>()?;
        skip_fields(source)?;
    }
    Ok(())
}

pub(super) fn number<'a>(source: &mut impl Source<'a>) -> Outcome<u64> {
    if source.count()? == UNSIGNED { source.count() } else { Err(BAD_FORMAT) }
}

pub(super) fn string<'a>(source: &mut impl Source<'a>) -> Outcome<Element<'a>> {
    if source.count()? == STRING { source.string() } else { Err(BAD_FORMAT) }
}

pub(super) fn put_numbers(out: &mut Vec<u8>, numbers: impl IntoIterator<Item = u64>) {
    for number in numbers {
        put_length(out, UNSIGNED);
        put_length(out, number);
    }
}

pub(super) fn put_field(out: &mut Vec<u8>, bytes: &[u8]) {
    put_length(out, STRING);
    put_string(out, bytes);
}

pub(super) fn double<'a>(source: &mut impl Source<'a>) -> Outcome<f64> {
    if source.count()? == DOUBLE { source.binary_score() } else { Err(BAD_FORMAT) }
}

pub(super) fn put_double(out: &mut Vec<u8>, number: f64) {
    put_length(out, DOUBLE);
    put_score(out, number);
}
