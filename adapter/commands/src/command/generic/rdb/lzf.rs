//! LZF decompression, as in Redis's `lzf_d.c`.
//!
//! ```text
//! 000LLLLL                    L+1 literal bytes follow
//! LLLooooo oooooooo           copy L+2 bytes from o+1 bytes back; L is 1..=6
//! 111ooooo LLLLLLLL oooooooo  copy L+9 bytes
//! ```

use crate::command::arg::MAX_STRING;

/// The maximum compression ratio: a 3-byte instruction produces up to 264 bytes.
const MAX_RATIO: u64 = 88;

/// Decompresses `input`. Returns `None` unless it yields exactly `len` bytes.
pub(in super::super) fn decompress(input: &[u8], len: u64) -> Option<Vec<u8>> {
    if len > MAX_STRING || len > (input.len() as u64).saturating_mul(MAX_RATIO) {
        return None;
    }
    let len = usize::try_from(len).ok()?;
    let mut output = Vec::with_capacity(len);
    let mut rest = input;
    while let Some((&control, tail)) = rest.split_first() {
        rest = if control < 32 {
            let (literal, tail) = tail.split_at_checked(usize::from(control) + 1)?;
            output.extend_from_slice(literal);
            tail
        } else {
            copy_back(control, tail, &mut output)?
        };
        if output.len() > len {
            return None;
        }
    }
    (output.len() == len).then_some(output)
}

/// How far a back reference can reach.
const WINDOW: usize = 1 << 13;

/// Decompresses input that arrives in chunks.
#[derive(Debug, Default)]
pub(super) struct Decompressor {
    /// An incomplete instruction left over from the previous chunk.
    input: Vec<u8>,
    /// The end of the output so far.
    window: Vec<u8>,
}

impl Decompressor {
    /// Decompresses a chunk and appends it to `output`. Returns `None` if it is corrupt.
    pub(super) fn push(&mut self, chunk: &[u8], output: &mut Vec<u8>) -> Option<()> {
        self.input.extend_from_slice(chunk);
        let (mut rest, known) = (&self.input[..], self.window.len());
        while let Some((&control, tail)) = rest.split_first() {
            let operands = match control {
                ..32 => usize::from(control) + 1,
                32..224 => 1,
                224.. => 2,
            };
            let Some((operands, tail)) = tail.split_at_checked(operands) else { break };
            if control < 32 {
                self.window.extend_from_slice(operands);
            } else {
                copy_back(control, operands, &mut self.window)?;
            }
            rest = tail;
        }
        self.input = rest.to_vec();
        output.extend_from_slice(&self.window[known..]);
        self.window.drain(..self.window.len().saturating_sub(WINDOW));
        Some(())
    }

    /// Whether the input so far ends with a whole instruction.
    pub(super) fn is_complete(&self) -> bool {
        self.input.is_empty()
    }
}

/// Expands a back reference, and returns the remaining input.
fn copy_back<'a>(control: u8, tail: &'a [u8], output: &mut Vec<u8>) -> Option<&'a [u8]> {
    let short = usize::from(control >> 5);
    let (length, tail) = match short {
        7 => tail.split_first().map(|(more, tail)| (usize::from(*more) + 9, tail))?,
        _ => (short + 2, tail),
    };
    let (&low, tail) = tail.split_first()?;
    let back = (usize::from(control & 0x1f) << 8 | usize::from(low)) + 1;
    let from = output.len().checked_sub(back)?;
    // The copy may overlap what it writes: that is how runs are encoded.
    for at in from..from + length {
        output.push(output[at]);
    }
    Some(tail)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn literals_and_references_decompress() {
        assert_eq!(decompress(b"\x02abc", 3).as_deref(), Some(&b"abc"[..]));
        assert_eq!(decompress(b"\x00a\xe0\x02\x00", 12).as_deref(), Some(&b"aaaaaaaaaaaa"[..]));
        assert_eq!(decompress(b"\x01ab\x40\x01", 6).as_deref(), Some(&b"ababab"[..]));
    }

    #[test]
    fn corrupt_input_is_rejected() {
        for (input, len) in [
            (&b"\x02ab"[..], 3),
            (b"\x20\x00", 3),
            (b"\x00a\x20", 4),
            (b"\x00a", 2),
            (b"\x00a", u64::MAX),
            (b"", 1),
        ] {
            assert_eq!(decompress(input, len), None, "{input:?}");
        }
    }

    #[test]
    fn the_farthest_reference_needs_a_full_window_of_earlier_chunks() {
        for len in WINDOW - 1..=WINDOW + 1 {
            let literals: Vec<u8> = (0..len).flat_map(|n| [0, (n % 251) as u8]).collect();
            let (mut decompressor, mut text, mut copied) = (Decompressor::default(), Vec::new(), Vec::new());
            assert!(decompressor.push(&literals, &mut text).is_some());
            let copied = decompressor.push(b"\x3f\xff", &mut copied).map(|()| copied);
            assert_eq!(copied, len.checked_sub(WINDOW).map(|at| text[at..at + 3].to_vec()));
        }
    }

    #[test]
    fn the_ratio_limit_admits_the_best_compression() {
        let input = [&b"\x00a"[..], &b"\xe0\xff\x00".repeat(1000)].concat();
        assert_eq!(decompress(&input, 264_001), Some(vec![b'a'; 264_001]));
        let limit = input.len() as u64 * MAX_RATIO;
        assert!((limit - 1..=limit + 1).all(|len| decompress(&input, len).is_none()));
    }
}
