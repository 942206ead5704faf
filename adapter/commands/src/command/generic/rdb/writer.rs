//! Encodes the RDB primitives: lengths, strings, times and scores.

/// A length: 6, 14, 32 or 64 bits, the shortest that holds it.
pub fn put_length(out: &mut Vec<u8>, len: u64) {
    match len {
        0..=0x3f => out.push(len as u8),
        0x40..=0x3fff => out.extend_from_slice(&(len as u16 | 0x4000).to_be_bytes()),
        0x4000..=0xffff_ffff => {
            out.push(0x80);
            out.extend_from_slice(&(len as u32).to_be_bytes());
        }
        _ => {
            out.push(0x81);
            out.extend_from_slice(&len.to_be_bytes());
        }
    }
}

/// Writes a length-prefixed, uncompressed string.
pub fn put_string(out: &mut Vec<u8>, bytes: &[u8]) {
    put_length(out, bytes.len() as u64);
    out.extend_from_slice(bytes);
}

/// A time, Unix milliseconds.
pub fn put_time(out: &mut Vec<u8>, ms: u64) {
    out.extend_from_slice(&ms.to_le_bytes());
}

/// Writes a score as a binary double.
pub fn put_score(out: &mut Vec<u8>, score: f64) {
    out.extend_from_slice(&score.to_le_bytes());
}

#[cfg(test)]
mod tests {
    use super::super::reader::{Reader, Source};
    use super::*;

    #[test]
    fn lengths_around_each_width_round_trip() {
        for (limit, short, long) in [(0x3f, 1, 2), (0x3fff, 2, 5), (0xffff_ffff, 5, 9)] {
            for len in limit - 1..=limit + 1 {
                let mut out = Vec::new();
                put_length(&mut out, len);
                assert_eq!(out.len(), if len > limit { long } else { short });
                assert_eq!(Reader::new(&out).count().unwrap(), len);
            }
        }
    }
}
