//! The flags of Redis's `notify-keyspace-events`.

use std::fmt;

/// The letters in the order in which Redis writes them. The first ten are what `A` stands for.
const LETTERS: &[u8; 14] = b"g$lshzxetdnKEm";
const ALL: u16 = (1 << 10) - 1;
const NEW: u16 = 1 << 10;

/// A set of `notify-keyspace-events` flags.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct KeyspaceEvents(u16);

impl KeyspaceEvents {
    /// Parses flags in any order. Returns `None` if one is unknown.
    pub fn parse(text: &str) -> Option<Self> {
        let bit_of = |letter| match letter {
            b'A' => Some(ALL),
            _ => LETTERS.iter().position(|known| *known == letter).map(|bit| 1 << bit),
        };
        text.bytes().try_fold(0, |bits, letter| Some(bits | bit_of(letter)?)).map(Self)
    }

    /// Whether a flag is set. The alias `A` is not recognized.
    pub fn has(self, letter: u8) -> bool {
        LETTERS.iter().position(|known| *known == letter).is_some_and(|bit| self.0 & 1 << bit != 0)
    }

    /// Whether any notification is published, which requires an event class and `K` or `E`.
    pub fn publishes(self) -> bool {
        self.0 & (ALL | NEW) != 0 && (self.has(b'K') || self.has(b'E'))
    }
}

impl fmt::Display for KeyspaceEvents {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        // Redis omits `n` when it prints `A`.
        let (begin, bits) = if self.0 & ALL == ALL { ("A", self.0 & !(ALL | NEW)) } else { ("", self.0) };
        f.write_str(begin)?;
        let letters = LETTERS.iter().enumerate().filter(|(bit, _)| bits & 1 << bit != 0);
        letters.map(|(_, letter)| char::from(*letter)).try_for_each(|letter| write!(f, "{letter}"))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn letters_are_written_as_redis_writes_them() {
        for (given, written) in [
            ("", ""),
            ("KEA", "AKE"),
            ("mdtexzhsl$gn", "Am"),
            ("nKx", "xnK"),
            ("g$lshzxet", "g$lshzxet"),
            ("g$lshzxetdEKm", "AKEm"),
        ] {
            assert_eq!(KeyspaceEvents::parse(given).unwrap().to_string(), written, "{given}");
        }
        assert_eq!(KeyspaceEvents::parse("KQ"), None);
    }

    #[test]
    fn nothing_is_published_without_a_class_and_a_channel() {
        for (letters, publishes) in
            [("", false), ("A", false), ("KE", false), ("Km", false), ("Kx", true), ("En", true)]
        {
            assert_eq!(KeyspaceEvents::parse(letters).unwrap().publishes(), publishes, "{letters}");
        }
    }
}
