//! Finds the end of a RESP2 reply as it arrives. The decoder starts over at each call, which takes quadratic time for a
//! long array.

/// How far a reply has been scanned.
pub(super) struct Framing {
    /// Where the next frame starts. It may lie beyond the input.
    at: usize,
    /// The frames that have not started yet.
    missing: usize,
}

impl Framing {
    pub(super) const fn new() -> Self {
        Self { at: 0, missing: 1 }
    }

    /// Whether `input`, which may only grow between calls, holds the whole reply. Validation is left to the decoder.
    pub(super) fn is_complete(&mut self, input: &[u8]) -> bool {
        while self.missing > 0 {
            let rest = input.get(self.at..).unwrap_or_default();
            let Some(end) = rest.iter().position(|byte| *byte == b'\n') else { return false };
            let len = |digits: &[u8]| str::from_utf8(digits.trim_ascii_end()).ok()?.parse::<usize>().ok();
            let (items, bytes) = match &rest[..end] {
                [b'*', digits @ ..] => (len(digits).unwrap_or(0), 0),
                [b'$', digits @ ..] => (0, len(digits).map_or(0, |len| len.saturating_add(2))),
                _ => (0, 0),
            };
            self.at = (self.at + end + 1).saturating_add(bytes);
            self.missing = (self.missing - 1).saturating_add(items);
        }
        input.len() >= self.at
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_reply_is_complete_exactly_at_its_last_byte() {
        let nested = "*3\r\n$1\r\n0\r\n*4\r\n$4\r\n*9\r\n\r\n$0\r\n\r\n$-1\r\n*0\r\n:7\r\n";
        for reply in ["+OK\r\n", "-ERR $5\r\n", "*-1\r\n", "$2\r\n\n\n\r\n", nested].map(str::as_bytes) {
            for step in [1, 5, reply.len()] {
                let mut framing = Framing::new();
                assert!((0..reply.len()).step_by(step).all(|len| !framing.is_complete(&reply[..len])));
                assert!(framing.is_complete(reply));
            }
        }
    }

    #[test]
    fn the_largest_lengths_do_not_overflow() {
        let reply = format!("*{0}\r\n*{0}\r\n${0}\r\n+x\r\n", usize::MAX);
        assert!(!Framing::new().is_complete(reply.as_bytes()));
    }
}
