//! Reads a string range in chunks, to bound memory use.

use adapter_api::error::Outcome;
use adapter_api::keyspace::{Flow, Keyspace};
use bytes::Bytes;

use crate::command::meter;
use crate::command::string::range::SCAN_CHUNK_BYTES;

/// Calls `visit` with the offset and bytes of each chunk of `start..end`. Returns whether it stopped early.
pub(super) fn visit(
    keyspace: &(impl Keyspace + ?Sized),
    key: &[u8],
    start: u64,
    end: u64,
    visit: &mut dyn FnMut(u64, &Bytes) -> Flow,
) -> Outcome<Flow> {
    let mut at = start;
    while at < end {
        let piece = keyspace.string_range(key, at, (end - at).min(SCAN_CHUNK_BYTES))?;
        if piece.is_empty() || visit(at, &piece).is_break() {
            return Ok(Flow::Break(()));
        }
        meter::release(keyspace, piece.len());
        at += piece.len() as u64;
    }
    Ok(Flow::Continue(()))
}
