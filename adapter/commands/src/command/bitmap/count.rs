//! BITCOUNT and BITPOS.

use adapter_api::Reply;
use adapter_api::error::{Outcome, Stop};
use adapter_api::keyspace::{Flow, Keyspace, Kind};
use bytes::Bytes;

use super::chunks;
use crate::command::arg::{int, is, meta_of};
use crate::command::string::range::clip;
use crate::command::{Call, legacy, text};

const BIT_ARGUMENT: Stop = Stop::text("ERR The bit argument must be 1 or 0.");
/// A search often ends at once, so it reads only this much at first.
pub(super) const FIRST_SEARCHED_BYTES: u64 = 1024;

/// Parses the optional `BYTE` or `BIT` unit. Returns true for `BIT`.
fn counts_bits(unit: Option<&&[u8]>) -> Outcome<bool> {
    match unit {
        None => Ok(false),
        Some(unit) if is(unit, "bit") => Ok(true),
        Some(unit) if is(unit, "byte") => Ok(false),
        Some(_) => Err(text::SYNTAX),
    }
}

/// The part of a byte that lies inside a range of bits.
fn mask(byte_at: u64, first_bit: u64, end_bit: u64) -> u8 {
    let start = byte_at * 8;
    let from_left = first_bit.saturating_sub(start).min(8);
    let to_right = (start + 8).saturating_sub(end_bit).min(8);
    let left = 0xff_u16 >> from_left;
    let right = 0xff_u16 << to_right;
    (left & right) as u8
}

/// `BITCOUNT key [start [end [BYTE | BIT]]]`
pub(super) fn bitcount(keyspace: &dyn Keyspace, call: &Call<'_>) -> Outcome<Reply> {
    let mut range = call.from(2);
    let to_end;
    if !legacy::predates_redis_8(keyspace) {
        if let [start] = range {
            to_end = [*start, &b"-1"[..]];
            range = &to_end;
        }
        // Since Redis 7.4, a bad range is an error whatever the key holds.
        match range {
            [] => {}
            [start, end, unit @ ..] if unit.len() <= 1 => {
                int(start).and(int(end)).and(counts_bits(unit.first()))?;
            }
            _ => return Err(text::SYNTAX),
        }
    }
    let Some(meta) = meta_of(keyspace, call.key(), Kind::String)? else { return Ok(Reply::Integer(0)) };
    let bits = match range {
        [] => Some((0, meta.len * 8)),
        [start, end, unit @ ..] if unit.len() <= 1 => {
            let (start, end) = (int(start)?, int(end)?);
            if start < 0 && end < 0 && start > end {
                // Redis returns here before it validates the unit.
                return Ok(Reply::Integer(0));
            }
            let unit = if counts_bits(unit.first())? { 1 } else { 8 };
            clip(start, end, meta.len * 8 / unit).map(|(start, end)| (start * unit, end * unit))
        }
        _ => return Err(text::SYNTAX),
    };
    let Some((first, end)) = bits else { return Ok(Reply::Integer(0)) };
    let mut count = 0;
    let _ = chunks::visit(keyspace, call.key(), first / 8, end.div_ceil(8), &mut |at, piece| {
        count += ones(piece);
        // Only the outer bytes of the range can lie partly outside.
        for edge in
            [(at, piece.first()), (at + piece.len() as u64 - 1, piece.last())].iter().take(piece.len())
        {
            let outside = edge.1.copied().unwrap_or(0) & !mask(edge.0, first, end);
            count -= u64::from(outside.count_ones());
        }
        Flow::Continue(())
    })?;
    Ok(Reply::count(count))
}

fn ones(bytes: &[u8]) -> u64 {
    let (words, rest) = bytes.as_chunks::<8>();
    let whole: u64 = words.iter().map(|word| u64::from(u64::from_le_bytes(*word).count_ones())).sum();
    whole + rest.iter().map(|byte| u64::from(byte.count_ones())).sum::<u64>()
}

/// `BITPOS key bit [start [end [BYTE | BIT]]]`
pub(super) fn bitpos(keyspace: &dyn Keyspace, call: &Call<'_>) -> Outcome<Reply> {
    let wanted = match call.int(2)? {
        0 => false,
        1 => true,
        _ => return Err(BIT_ARGUMENT),
    };
    let args = call.from(3);
    // Since Redis 7.4, a bad range is an error whatever the key holds.
    if !legacy::predates_redis_8(keyspace) {
        range_of_bitpos(args)?;
    }
    let missing = || Ok(Reply::Integer(-1));
    let Some(meta) = meta_of(keyspace, call.key(), Kind::String)? else {
        return if wanted { missing() } else { Ok(Reply::Integer(0)) };
    };
    let (start, end, unit) = range_of_bitpos(args)?;
    let Some((first, end)) = clip_each(start, end, meta.len * 8 / unit) else { return missing() };
    let (first, end) = (first * unit, end * unit);
    match find(keyspace, call.key(), wanted, first, end)? {
        Some(bit) => Ok(Reply::count(bit)),
        // Without an end, the string counts as followed by zeros.
        None if !wanted && args.len() < 2 => Ok(Reply::count(end)),
        None => missing(),
    }
}

/// Parses `[start [end [BYTE | BIT]]]` into both indices and the unit's size in bits.
fn range_of_bitpos(args: &[&[u8]]) -> Outcome<(i64, i64, u64)> {
    if args.len() > 3 {
        return Err(text::SYNTAX);
    }
    let start = args.first().map_or(Ok(0), |start| int(start))?;
    let unit = if counts_bits(args.get(2))? { 1 } else { 8 };
    let end = args.get(1).map_or(Ok(-1), |end| int(end))?;
    Ok((start, end, unit))
}

/// Like [`clip`], but two negative indices with `start > end` are clipped rather than treated as an empty range. Redis
/// applies that shortcut to BITCOUNT but not to BITPOS.
fn clip_each(start: i64, end: i64, len: u64) -> Option<(u64, u64)> {
    let signed = i64::try_from(len).ok()?;
    let start = if start < 0 { start.saturating_add(signed).max(0) } else { start };
    clip(start, end, len)
}

/// Finds the first bit in `first..end` that equals `wanted`.
fn find(keyspace: &dyn Keyspace, key: &[u8], wanted: bool, first: u64, end: u64) -> Outcome<Option<u64>> {
    let mut found = None;
    let uninteresting = if wanted { 0x00 } else { 0xff };
    let mut search = |at: u64, piece: &Bytes| {
        let mut rest = &piece[..];
        while let Some(index) = first_other(rest, uninteresting) {
            let byte_at = at + (piece.len() - rest.len() + index) as u64;
            let hits = (rest[index] ^ uninteresting) & mask(byte_at, first, end);
            if hits != 0 {
                found = Some(byte_at * 8 + u64::from(hits.leading_zeros()));
                return Flow::Break(());
            }
            rest = &rest[index + 1..];
        }
        Flow::Continue(())
    };
    let (start, stop) = (first / 8, end.div_ceil(8));
    let middle =
        if legacy::searches_in_full(keyspace) { stop } else { stop.min(start + FIRST_SEARCHED_BYTES) };
    if chunks::visit(keyspace, key, start, middle, &mut search)?.is_continue() {
        let _ = chunks::visit(keyspace, key, middle, stop, &mut search)?;
    }
    Ok(found)
}

/// The index of the first byte that differs from `byte`.
fn first_other(bytes: &[u8], byte: u8) -> Option<usize> {
    let skipped = 32 * bytes.as_chunks::<32>().0.iter().take_while(|block| **block == [byte; 32]).count();
    bytes[skipped..].iter().position(|other| *other != byte).map(|index| skipped + index)
}

#[cfg(test)]
mod tests {
    use super::mask;

    #[test]
    fn a_mask_covers_the_bits_inside_the_range() {
        assert_eq!(mask(0, 0, 8), 0xff);
        assert_eq!(mask(0, 3, 8), 0x1f);
        assert_eq!(mask(0, 3, 5), 0x18);
        assert_eq!(mask(1, 3, 9), 0x80);
        assert_eq!(mask(1, 3, 8), 0);
        assert_eq!(mask(0, 9, 12), 0);
        assert_eq!(mask(5, 0, 1000), 0xff);
    }
}
