//! GETRANGE, SETRANGE, STRLEN, APPEND.

use adapter_api::Reply;
use adapter_api::error::{Outcome, Stop};
use adapter_api::events::Class;
use adapter_api::keyspace::{Keyspace, KeyspaceMut, Kind};

use crate::command::arg::{MAX_STRING, meta_of};
use crate::command::{Call, text};

const OFFSET_OUT_OF_RANGE: Stop = Stop::text("ERR offset is out of range");

/// The chunk size for scanning a large string, in bytes.
pub(crate) const SCAN_CHUNK_BYTES: u64 = 64 * 1024;

/// Converts `start` and `end` of GETRANGE and BITCOUNT to a half-open range; `None` if it is empty. Unlike in lists, an
/// `end` before the first element is clamped to it: `GETRANGE k 0 -100` returns one byte.
pub(crate) fn clip(start: i64, end: i64, len: u64) -> Option<(u64, u64)> {
    let len = i64::try_from(len).ok()?;
    if start < 0 && end < 0 && start > end {
        return None;
    }
    let from_end = |index: i64| if index < 0 { (index + len).max(0) } else { index };
    let (start, end) = (from_end(start), from_end(end).min(len - 1));
    (start <= end).then_some((start.unsigned_abs(), end.unsigned_abs() + 1))
}

/// `GETRANGE key start end`
pub(super) fn getrange(keyspace: &dyn Keyspace, call: &Call<'_>) -> Outcome<Reply> {
    let (start, end) = (call.int(2)?, call.int(3)?);
    let len = meta_of(keyspace, call.key(), Kind::String)?.map_or(0, |meta| meta.len);
    match clip(start, end, len) {
        Some((start, end)) => Ok(Reply::Bulk(keyspace.string_range(call.key(), start, end - start)?)),
        None => Ok(Reply::bulk(b"")),
    }
}

/// `STRLEN key`
pub(super) fn strlen(keyspace: &dyn Keyspace, call: &Call<'_>) -> Outcome<Reply> {
    Ok(Reply::count(meta_of(keyspace, call.key(), Kind::String)?.map_or(0, |meta| meta.len)))
}

/// `SETRANGE key offset value`
pub(super) fn setrange(keyspace: &mut dyn KeyspaceMut, call: &Call<'_>) -> Outcome<Reply> {
    let value = call.arg(3);
    let offset = u64::try_from(call.int(2)?).map_err(|_| OFFSET_OUT_OF_RANGE)?;
    let len = meta_of(keyspace, call.key(), Kind::String)?.map_or(0, |meta| meta.len);
    if value.is_empty() {
        return Ok(Reply::count(len));
    }
    let end = end_of(offset, value)?;
    keyspace.string_write(call.key(), offset, value)?;
    Ok(Reply::count(len.max(end)))
}

/// `APPEND key value`
pub(super) fn append(keyspace: &mut dyn KeyspaceMut, call: &Call<'_>) -> Outcome<Reply> {
    let value = call.arg(2);
    let Some(meta) = meta_of(keyspace, call.key(), Kind::String)? else {
        keyspace.string_put(call.key(), value, None)?;
        return Ok(Reply::count(value.len() as u64));
    };
    let end = end_of(meta.len, value)?;
    if value.is_empty() {
        // Redis emits the event even though nothing changes.
        keyspace.notify(Class::String, "append", call.key());
    } else {
        keyspace.string_write(call.key(), meta.len, value)?;
    }
    Ok(Reply::count(end))
}

/// Where a value that starts at `offset` ends, if a string may be that long.
fn end_of(offset: u64, value: &[u8]) -> Outcome<u64> {
    offset.checked_add(value.len() as u64).filter(|end| *end <= MAX_STRING).ok_or(text::STRING_TOO_LONG)
}
