//! Reads and writes sketches as string keys.

use std::ops::Range;

use adapter_api::error::Outcome;
use adapter_api::keyspace::{Keyspace, KeyspaceMut, Kind};
use bytes::Bytes;

use super::sketch::{MAX_BYTES, Sketch};
use crate::command::arg::meta_of;

/// The bytes that are compared at once in the search for a change.
const BLOCK: usize = 256;

/// The sketch of a key, and the string that it was read from.
pub(super) struct Stored {
    pub(super) sketch: Sketch,
    pub(super) string: StoredString,
}

/// What is needed to write a sketch back.
pub(super) struct StoredString {
    pub(super) value: Bytes,
    deadline: Option<u64>,
}

/// The sketch of a key; none if the key is missing.
pub(super) fn read(keyspace: &dyn Keyspace, key: &[u8]) -> Outcome<Option<Stored>> {
    let Some(meta) = meta_of(keyspace, key, Kind::String)? else { return Ok(None) };
    // Read one extra byte to detect an oversized value.
    let value = keyspace.string_range(key, 0, MAX_BYTES as u64 + 1)?;
    Ok(Some(Stored {
        sketch: Sketch::parse(&value)?,
        string: StoredString { value, deadline: meta.deadline },
    }))
}

/// Writes a sketch over the key's previous value `old`, preserving the TTL.
pub(super) fn write(
    keyspace: &mut dyn KeyspaceMut,
    key: &[u8],
    old: Option<&StoredString>,
    sketch: &Sketch,
) -> Outcome<()> {
    let value = sketch.to_bytes();
    let Some(old) = old.filter(|old| old.value.len() == value.len()) else {
        return keyspace.string_put(key, &value, old.and_then(|old| old.deadline));
    };
    // Write only the changed range: an element typically changes two bytes of 12 KB.
    let blocks = || (0..value.len()).step_by(BLOCK).map(|start| start..value.len().min(start + BLOCK));
    let has_changed = |block: &Range<usize>| old.value[block.clone()] != value[block.clone()];
    let differs = |at: &usize| old.value[*at] != value[*at];
    let Some(first) = blocks().filter(has_changed).flatten().find(differs) else { return Ok(()) };
    let last = blocks().filter(has_changed).flatten().rfind(differs).unwrap_or(first);
    keyspace.string_write(key, first as u64, &value[first..=last])
}
