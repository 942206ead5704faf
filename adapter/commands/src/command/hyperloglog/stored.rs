//! Reads and writes sketches as string keys.

use adapter_api::error::Outcome;
use adapter_api::keyspace::{Keyspace, KeyspaceMut, Kind};
use bytes::Bytes;

use super::sketch::{MAX_BYTES, Sketch};
use crate::command::arg::meta_of;

/// The sketch of a key, and what is needed to write it back.
pub(super) struct Stored {
    pub(super) sketch: Sketch,
    /// The raw string value.
    pub(super) value: Bytes,
    deadline: Option<u64>,
}

/// The sketch of a key; none if the key is missing.
pub(super) fn read(keyspace: &dyn Keyspace, key: &[u8]) -> Outcome<Option<Stored>> {
    let Some(meta) = meta_of(keyspace, key, Kind::String)? else { return Ok(None) };
    // Read one extra byte to detect an oversized value.
    let value = keyspace.string_range(key, 0, MAX_BYTES as u64 + 1)?;
    Ok(Some(Stored { sketch: Sketch::parse(&value)?, value, deadline: meta.deadline }))
}

/// Writes a sketch over the key's previous value `old`, preserving the TTL.
pub(super) fn write(
    keyspace: &mut dyn KeyspaceMut,
    key: &[u8],
    old: Option<&Stored>,
    sketch: &Sketch,
) -> Outcome<()> {
    let value = sketch.to_bytes();
    let Some(old) = old.filter(|old| old.value.len() == value.len()) else {
        return keyspace.string_put(key, &value, old.and_then(|old| old.deadline));
    };
    // Write only the changed range: an element typically changes two bytes of 12 KB.
    let differs = |(old, new): (&u8, &u8)| old != new;
    if old.value == value {
        return Ok(());
    }
    let first = old.value.iter().zip(&value).position(differs).unwrap_or(0);
    let last = old.value.iter().zip(&value).rposition(differs).unwrap_or(first);
    keyspace.string_write(key, first as u64, &value[first..=last])
}
