//! Bloom filters as module values. Every field is a tagged number or string.
//!
//! ```text
//! Redis  := items | links | options | expansion | link*
//! link   := capacity | error | hashes | bits per item | bits | exponent | bitmap | items
//!
//! Valkey := links | expansion | error | tightening | random seed | (capacity | items, if last | bitmap)*
//! bitmap := 1 u8 | bytes u64 | hashes u32 | seed of 32 bytes | the bits      (little-endian)
//! ```

mod decoder;
mod encoder;

use adapter_api::error::Outcome;
use adapter_api::keyspace::{Keyspace, KeyspaceMut};
use bytes::Bytes;

pub use self::decoder::Decoder;
pub(in crate::command) use self::decoder::open_valkey_bitmap;
pub use self::encoder::Encoder;
use super::long_string::CHUNK_BYTES;
use super::module::ModuleType;
use super::reader::Reader;
use super::{BAD_FORMAT, seal, types};
use crate::command::bloom::chain::{Chain, TOO_LARGE};
use crate::command::bloom::records::Filter;
pub use crate::command::bloom::records::Part;

/// The size of the header of Valkey's bitmaps.
const VALKEY_HEADER: u64 = 45;

/// A validated `RESTORE` payload.
pub(in crate::command) struct Payload<'a> {
    value: &'a [u8],
    chain: Chain,
}

impl<'a> Payload<'a> {
    /// Returns `None` if the payload has another type.
    pub(in crate::command) fn open(body: &'a [u8]) -> Outcome<Option<Self>> {
        let [types::MODULE, value @ ..] = body else {
            return Ok(None);
        };
        Ok(visit(value, &mut |_| Ok(()))?.map(|chain| Self { value, chain }))
    }

    /// Creates the filter at a key that does not exist.
    pub(in crate::command) fn store(self, keyspace: &mut dyn KeyspaceMut, key: &[u8]) -> Outcome<()> {
        let mut filter = Filter::new(key, self.chain);
        filter.save(keyspace)?;
        let mut store = |part: Part<'_>| match part {
            Part::Bits(offset, bytes) => {
                filter.write(keyspace, offset, bytes).and_then(|()| filter.save_pages(keyspace))
            }
            Part::Head(_) => Ok(()),
        };
        visit(self.value, &mut store).map(drop)
    }
}

fn visit(value: &[u8], each: &mut dyn FnMut(Part<'_>) -> Outcome<()>) -> Outcome<Option<Chain>> {
    let reader = &mut Reader::new(value);
    let Some(mut decoder) = Decoder::open(&ModuleType::read(reader)?, reader)? else { return Ok(None) };
    while decoder.step(reader, each)? {
        if decoder.is_too_large() {
            return Err(TOO_LARGE);
        }
    }
    if reader.is_empty() { Ok(Some(decoder.chain)) } else { Err(BAD_FORMAT) }
}

/// The type and the value of the filter at a key.
pub(in crate::command) fn body(keyspace: &dyn Keyspace, key: &[u8]) -> Outcome<Vec<u8>> {
    let filter = Filter::find(keyspace, key)?.ok_or(BAD_FORMAT)?;
    let (mut out, mut encoder, bytes) =
        (vec![types::MODULE], Encoder::new(filter.chain.clone()), filter.chain.bytes());
    for start in (0..bytes).step_by(CHUNK_BYTES) {
        encoder.add(start, &filter.read(keyspace, start..bytes.min(start + CHUNK_BYTES as u64))?)?;
        while encoder.write(&mut out) {}
    }
    Ok(out)
}

/// What `DUMP` returns for the filter at a key.
pub(in crate::command) fn payload(keyspace: &dyn Keyspace, key: &[u8]) -> Outcome<Bytes> {
    body(keyspace, key).map(seal)
}
