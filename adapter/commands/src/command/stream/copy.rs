//! Copying a stream, for COPY: record by record.

use adapter_api::error::Outcome;
use adapter_api::keyspace::{Direction, Flow, Keyspace, KeyspaceMut, Meta, STREAM_END};
use bytes::Bytes;

use super::records::{Name, successor};

/// A page ends at this many records or at `PAGE_BYTES`, whichever comes first.
const PAGE_RECORDS: usize = 1024;
pub(super) const PAGE_BYTES: usize = 1 << 20;

/// Copies a stream or JSON document to a key that does not exist. Each key is paired with its database.
pub(in crate::command) fn copy(
    keyspace: &mut dyn KeyspaceMut,
    (source, from): (u8, &[u8]),
    (target, to): (u8, &[u8]),
    meta: &Meta,
) -> Outcome<()> {
    keyspace.select(target);
    keyspace.records_save(to, meta.kind, meta.len)?;
    let mut next = Name::new();
    loop {
        keyspace.select(source);
        let page = page(keyspace, from, &next)?;
        keyspace.select(target);
        let Some((last, _)) = page.last() else { return Ok(()) };
        next = successor(&last[..]);
        for (name, record) in &page {
            keyspace.stream_put(to, name, record)?;
        }
    }
}

fn page(keyspace: &dyn Keyspace, key: &[u8], from: &[u8]) -> Outcome<Vec<(Bytes, Bytes)>> {
    let (mut records, mut bytes) = (Vec::new(), 0);
    keyspace.stream_visit(key, from, STREAM_END, Direction::Forward, &mut |name, record| {
        bytes += name.len() + record.len();
        records.push((Bytes::copy_from_slice(name), Bytes::copy_from_slice(record)));
        let is_full = records.len() >= PAGE_RECORDS || bytes >= PAGE_BYTES;
        if is_full { Flow::Break(()) } else { Flow::Continue(()) }
    })?;
    Ok(records)
}
