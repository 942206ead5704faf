//! Zipmaps, the small hashes of Redis before 2.6.
//!
//! ```text
//! zipmap := count u8 | (length | field | length | padding u8 | value | padding bytes)* | 0xff
//! length := u8 below 254, or 254 and u32 little-endian
//! ```
//! A count of 254 or more is "unknown".

use adapter_api::error::Outcome;

use super::BAD_FORMAT;
use super::reader::{Reader, Source};

const LONG: u8 = 254;
const TERMINATOR: u8 = 255;

/// Visits each field with its value.
pub(super) fn visit(blob: &[u8], mut each: impl FnMut(&[u8], &[u8]) -> Outcome<()>) -> Outcome<()> {
    let reader = &mut Reader::new(blob);
    let (count, mut found) = (reader.byte()?, 0_u64);
    while reader.rest() != [TERMINATOR] {
        let len = length(reader)?;
        let field = reader.take(len)?;
        let (len, padding) = (length(reader)?, reader.byte()?);
        let value = reader.take(len)?;
        reader.take(padding.into())?;
        each(&field, &value)?;
        found += 1;
    }
    if count >= LONG || found == u64::from(count) { Ok(()) } else { Err(BAD_FORMAT) }
}

fn length(reader: &mut Reader<'_>) -> Outcome<u64> {
    match reader.byte()? {
        TERMINATOR => Err(BAD_FORMAT),
        LONG => Ok(u32::from_le_bytes(reader.array()?).into()),
        len => Ok(len.into()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn counts_and_lengths_around_the_one_byte_limit_are_read() {
        for n in LONG - 1..=LONG + 1 {
            let (length, text) =
                (if n < LONG { vec![n] } else { vec![LONG, n, 0, 0, 0] }, vec![b'x'; n.into()]);
            let pairs = [&length[..], &text, &length, &[0], &text].concat().repeat(n.into());
            let mut found = 0;
            let visited = visit(&[&[n.min(LONG)], &pairs[..], &[TERMINATOR]].concat(), |field, value| {
                found += u8::from(field == text && value == text);
                Ok(())
            });
            assert_eq!((visited.is_ok(), found), (true, n));
        }
    }
}
