//! The commands that copy a filter. Numbers are little-endian.
//!
//! ```text
//! first chunk := items u64 | links u32 | options u32 | expansion u32 | link*
//! link        := bytes u64 | bits u64 | items u64 | error f64 | bits per item f64 | hashes u32 | capacity u64 | exponent u8
//!
//! BF.LOAD     := 1 u8 | expansion u32 | error f64 | tightening f64 | random seed u8 | links u64 | link*
//! link        := length u64 | bitmap with its header | items u64 | capacity u64
//! ```
//! The iterator of a later chunk is 1 plus the offset of its end in the concatenated bitmaps.

use adapter_api::error::Outcome;
use adapter_api::events::Class;
use adapter_api::keyspace::{Keyspace, KeyspaceMut};
use adapter_api::{Reply, Stop};
use bytes::{Buf, BufMut, TryGetError};

use super::chain::{Chain, Layout, Link, MAX_BYTES, MAX_LINKS, TOO_LARGE};
use super::records::Filter;
use super::write::replicate;
use super::{BAD_DATA, NOT_FOUND};
use crate::command::arg::{self, is, parse_i64};
use crate::command::generic::rdb::bloom::open_valkey_bitmap;
use crate::command::{Call, text};

/// The largest chunk that `BF.SCANDUMP` returns.
pub(super) const CHUNK: u64 = 1 << 20;

const NOT_REDIS: Stop = Stop::text("ERR the filter has the layout of Valkey: use DUMP and RESTORE");

/// `BF.SCANDUMP key iterator`
pub(super) fn scandump(keyspace: &dyn Keyspace, call: &Call<'_>) -> Outcome<Reply> {
    let filter = Filter::find(keyspace, call.key())?.ok_or(NOT_FOUND)?;
    let Layout::Redis { options } = filter.chain.layout else { return Err(NOT_REDIS) };
    let iterator = parse_i64(call.arg(2)).ok_or(Stop::text("Second argument must be numeric"))?;
    let start = iterator.cast_unsigned().wrapping_sub(1);
    let (next, chunk) = match end_of_link(&filter.chain, start).map(|end| end.min(start + CHUNK)) {
        Some(end) => (end + 1, filter.read(keyspace, start..end)?),
        None if iterator == 0 => (1, first_chunk(&filter.chain, options)),
        None => (0, Vec::new()),
    };
    Ok(Reply::Array(vec![Reply::count(next), Reply::Bulk(chunk.into())]))
}

/// `BF.LOADCHUNK key iterator data`
pub(super) fn loadchunk(keyspace: &mut dyn KeyspaceMut, call: &Call<'_>) -> Outcome<Reply> {
    let iterator = parse_i64(call.arg(2)).ok_or(Stop::text("ERR Second argument must be numeric"))?;
    let (key, data) = (call.key(), call.arg(3));
    let mut filter = match Filter::find(keyspace, key)? {
        Some(filter) if matches!(filter.chain.layout, Layout::Redis { .. }) => filter,
        Some(_) => return Err(NOT_REDIS),
        None if iterator == 1 => {
            return create(
                keyspace,
                key,
                parse_first_chunk(data).map_err(|_| BAD_DATA)?.ok_or(BAD_DATA)?,
                &[],
            );
        }
        None => return Err(NOT_FOUND),
    };
    let start = u64::try_from(iterator)
        .ok()
        .and_then(|end| end.checked_sub(data.len() as u64 + 1))
        .ok_or(BAD_DATA)?;
    write_bits(keyspace, &mut filter, start, data)?;
    replicate(keyspace, call.args, &[]);
    Ok(Reply::OK)
}

/// `BF.LOAD key dump`
pub(super) fn load(keyspace: &mut dyn KeyspaceMut, call: &Call<'_>) -> Outcome<Reply> {
    if Filter::find(keyspace, call.key())?.is_some() {
        return Err(Stop::text("BUSYKEY Target key name already exists."));
    }
    let (chain, bitmaps) = parse_valkey(call.arg(2)).ok_or(BAD_DATA)?;
    create(keyspace, call.key(), chain, &bitmaps)
}

/// `RAFT.BFRESTORE key (HEAD chain | BITS offset bytes)`. Redis replicas get the filter with each `HEAD`.
pub(super) fn restore(keyspace: &mut dyn KeyspaceMut, call: &Call<'_>) -> Outcome<Reply> {
    let found = Filter::find(keyspace, call.key())?;
    match call.from(2) {
        [part, head] if is(part, "head") => {
            let chain = Chain::decode(head).ok_or(BAD_DATA)?;
            let Some(mut filter) = found else { return create(keyspace, call.key(), chain, &[]) };
            if chain.kind() != filter.chain.kind() || chain.bytes() < filter.chain.bytes() {
                return Err(BAD_DATA);
            }
            filter.chain = chain;
            filter.save(keyspace)?;
        }
        [part, offset, bytes] if is(part, "bits") => {
            write_bits(keyspace, &mut found.ok_or(NOT_FOUND)?, arg::int(offset)?.cast_unsigned(), bytes)?
        }
        _ => return Err(text::SYNTAX),
    }
    Ok(Reply::OK)
}

fn create(keyspace: &mut dyn KeyspaceMut, key: &[u8], chain: Chain, bitmaps: &[&[u8]]) -> Outcome<Reply> {
    if !chain.is_valid() {
        return Err(if chain.bytes() > MAX_BYTES { TOO_LARGE } else { BAD_DATA });
    }
    let (mut filter, mut offset) = (Filter::new(key, chain), 0);
    for bitmap in bitmaps {
        filter.write(keyspace, offset, bitmap)?;
        offset += bitmap.len() as u64;
    }
    filter.save(keyspace)?;
    keyspace.notify(Class::Generic, "bloom.reserve", key);
    Ok(Reply::OK)
}

fn write_bits(
    keyspace: &mut dyn KeyspaceMut,
    filter: &mut Filter<'_>,
    start: u64,
    bytes: &[u8],
) -> Outcome<()> {
    let end = end_of_link(&filter.chain, start).ok_or(Stop::text("ERR invalid offset - no link found"))?;
    if start + bytes.len() as u64 > end {
        return Err(Stop::text("ERR invalid chunk - Too big for current filter"));
    }
    filter.write(keyspace, start, bytes)?;
    filter.save_pages(keyspace)
}

/// Where the bitmap that holds this offset ends.
fn end_of_link(chain: &Chain, offset: u64) -> Option<u64> {
    chain.placed().map(|(start, link)| start + link.bytes).take_while(|end| *end > offset).last()
}

fn first_chunk(chain: &Chain, options: u32) -> Vec<u8> {
    let mut out = chain.sum(|link| link.items).to_le_bytes().to_vec();
    out.extend([chain.links.len() as u32, options, chain.expansion].map(u32::to_le_bytes).as_flattened());
    for link in &chain.links {
        let numbers = [link.bytes, link.bits, link.items, link.error.to_bits(), link.bits_per_item.to_bits()];
        out.extend(numbers.map(u64::to_le_bytes).as_flattened());
        out.put_u32_le(link.hashes);
        out.put_u64_le(link.capacity);
        out.push(link.exponent);
    }
    out
}

/// Returns `None` if there are too many links, or bytes after the last.
fn parse_first_chunk(mut data: &[u8]) -> Result<Option<Chain>, TryGetError> {
    let (_items, count) = (data.try_get_u64_le()?, data.try_get_u32_le()? as usize);
    let mut chain = Chain {
        layout: Layout::Redis { options: data.try_get_u32_le()? },
        expansion: data.try_get_u32_le()?,
        links: Vec::new(),
    };
    for _ in 0..count.min(MAX_LINKS) {
        chain.links.push(Link {
            bytes: data.try_get_u64_le()?,
            bits: data.try_get_u64_le()?,
            items: data.try_get_u64_le()?,
            error: data.try_get_f64_le()?,
            bits_per_item: data.try_get_f64_le()?,
            hashes: data.try_get_u32_le()?,
            capacity: data.try_get_u64_le()?,
            exponent: data.try_get_u8()?,
        });
    }
    Ok((data.is_empty() && count <= MAX_LINKS).then_some(chain))
}

fn parse_valkey(data: &[u8]) -> Option<(Chain, Vec<&[u8]>)> {
    let mut data = data.strip_prefix(&[1])?;
    let (expansion, error, tightening) =
        (data.try_get_u32_le().ok()?, data.try_get_f64_le().ok()?, data.try_get_f64_le().ok()?);
    let layout =
        Layout::Valkey { error, tightening, is_seed_random: data.try_get_u8().ok()? != 0, seed: [0; 32] };
    let (mut chain, mut bitmaps) = (Chain { layout, expansion, links: Vec::new() }, Vec::new());
    for _ in 0..data.try_get_u64_le().ok().filter(|count| *count <= MAX_LINKS as u64)? {
        let len = data.try_get_u64_le().ok()?;
        let mut bitmap = data.split_off(..usize::try_from(len).ok()?)?;
        let link = open_valkey_bitmap(&mut chain, &mut bitmap, len)?;
        chain.links.push(Link {
            items: data.try_get_u64_le().ok()?,
            capacity: data.try_get_u64_le().ok()?,
            ..link
        });
        bitmaps.push(bitmap);
    }
    data.is_empty().then_some((chain, bitmaps))
}
