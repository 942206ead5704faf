//! Glob-style patterns as in `KEYS` and `MATCH`: `*`, `?`, `[a-z]`, `[^a]`, `\x`.
//!
//! Runs of `*` are folded and the match backtracks only to the last `*`, so the cost is at most pattern length
//! times text length: no pattern makes it exponential.

use adapter_api::keyspace::Keyspace;
use adapter_api::usage::Charge;

/// The longest [`prefix`], which is not charged.
const MAX_PREFIX_BYTES: usize = 1024;

/// Like [`matches()`], but first charges the worst case. If that exceeds the limit, nothing matches and the command fails.
pub(super) fn matches_metered(keyspace: &dyn Keyspace, pattern: &[u8], text: &[u8]) -> bool {
    // Only what follows a `*` is compared repeatedly.
    let repeated = memchr::memchr(b'*', pattern).map_or(0, |star| pattern.len() - star);
    let work = pattern.len() as u64 + repeated as u64 * text.len() as u64;
    keyspace.charge(Charge::Work(work)).is_ok() && matches(pattern, text)
}

/// Whether the whole text matches the pattern, byte by byte. As in Redis, an empty text matches only the empty pattern,
/// so callers that want `*` to match everything must special-case it.
pub fn matches(pattern: &[u8], text: &[u8]) -> bool {
    if text.is_empty() {
        return pattern.is_empty();
    }
    let (mut p, mut t) = (0, 0);
    let mut retry: Option<(usize, usize)> = None;
    while t < text.len() {
        if pattern.get(p) == Some(&b'*') {
            p += 1;
            retry = Some((p, t));
            continue;
        }
        if let Some(next) = match_one(pattern, p, text[t]) {
            p = next;
            t += 1;
            continue;
        }
        let Some((star, from)) = retry else { return false };
        retry = Some((star, from + 1));
        p = star;
        t = from + 1;
    }
    pattern[p..].iter().all(|byte| *byte == b'*')
}

/// What every match starts with: the literal bytes at the start of the pattern, up to a limit.
pub(super) fn prefix(mut pattern: &[u8]) -> Vec<u8> {
    let literals = std::iter::from_fn(|| match pattern {
        [] | [b'*' | b'?' | b'[', ..] => None,
        [b'\\', byte, rest @ ..] | [byte, rest @ ..] => {
            pattern = rest;
            Some(*byte)
        }
    });
    literals.take(MAX_PREFIX_BYTES).collect()
}

/// Matches one byte against the pattern element at `p`. On a match, returns the index after that element.
fn match_one(pattern: &[u8], p: usize, byte: u8) -> Option<usize> {
    match *pattern.get(p)? {
        b'?' => Some(p + 1),
        b'[' => match_class(pattern, p + 1, byte),
        b'\\' if p + 1 < pattern.len() => (pattern[p + 1] == byte).then_some(p + 2),
        literal => (literal == byte).then_some(p + 1),
    }
}

/// Matches a character class whose contents start at `p`. As in Redis, an unclosed class extends to the end of the
/// pattern.
fn match_class(pattern: &[u8], mut p: usize, byte: u8) -> Option<usize> {
    let negated = pattern.get(p) == Some(&b'^');
    if negated {
        p += 1;
    }
    let mut found = false;
    loop {
        match pattern.get(p) {
            None => return (found != negated).then_some(p),
            Some(b']') => return (found != negated).then_some(p + 1),
            Some(b'\\') if p + 1 < pattern.len() => {
                found |= pattern[p + 1] == byte;
                p += 2;
            }
            Some(&low) if p + 2 < pattern.len() && pattern[p + 1] == b'-' => {
                let high = pattern[p + 2];
                found |= (low.min(high)..=low.max(high)).contains(&byte);
                p += 3;
            }
            Some(&literal) => {
                found |= literal == byte;
                p += 1;
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::{MAX_PREFIX_BYTES, matches, prefix};

    #[test]
    fn the_prefix_ends_at_the_first_wildcard() {
        for (pattern, literal) in [
            ("", ""),
            ("*a", ""),
            ("ab*c", "ab"),
            ("a?", "a"),
            ("a[b]", "a"),
            (r"a\*\b]*", "a*b]"),
            (r"a\", r"a\"),
        ] {
            assert_eq!(prefix(pattern.as_bytes()), literal.as_bytes(), "{pattern}");
        }
        for len in MAX_PREFIX_BYTES - 1..=MAX_PREFIX_BYTES + 1 {
            assert_eq!(prefix(&vec![b'a'; len]).len(), len.min(MAX_PREFIX_BYTES));
        }
    }

    #[test]
    fn patterns_match_as_in_redis() {
        for (pattern, text) in [
            ("", ""),
            ("h?llo", "hello"),
            ("h*llo", "hllo"),
            ("h[ae]llo", "hallo"),
            ("h[^e]llo", "hallo"),
            ("h[a-b]llo", "hbllo"),
            ("h[b-a]llo", "hallo"),
            (r"\*", "*"),
            (r"[\]]", "]"),
            ("a*b*c", "axxbxbxc"),
            ("[abc", "b"),
        ] {
            assert!(matches(pattern.as_bytes(), text.as_bytes()), "{pattern} {text}");
        }
        for (pattern, text) in
            [("*", ""), ("", "a"), ("h?llo", "hllo"), ("h[^e]llo", "hello"), ("a*b", "abc"), ("[", "x")]
        {
            assert!(!matches(pattern.as_bytes(), text.as_bytes()), "{pattern} {text}");
        }
    }

    #[test]
    fn many_stars_cost_no_more_than_length_times_length() {
        let pattern = b"a*".repeat(200);
        assert!(!matches(&[&pattern[..], b"b"].concat(), &b"a".repeat(5000)));
    }
}
