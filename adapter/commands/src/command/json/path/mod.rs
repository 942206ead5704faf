//! Paths: JSONPath, which begins with `$` and selects any number of values, and RedisJSON's legacy paths, which stand
//! for one.
//!
//! `jsonpath-rust` parses a path, after [`dialect`] has rewritten it to RFC 9535. The crate's evaluator cannot be
//! stopped and compiles any regular expression, so [`select`] and [`filter`] evaluate its syntax tree instead, within
//! the command's budget.

mod dialect;
mod edit;
mod filter;
mod pattern;
mod select;
mod types;

use jsonpath_rust::parser::model::{Segment, Selector};
use jsonpath_rust::parser::parse_json_path;
use serde_json::Value;

pub(super) use self::filter::equal;
use self::select::Search;
use super::budget::Budget;
use adapter_api::error::{Outcome, Stop};

/// The maximum length of a path in bytes.
const MAX_LEN: usize = 16 * 1024;
/// Steps for each byte that is parsed.
const PARSE_STEPS: usize = 8;
/// The maximum characters of a path that an error message quotes.
const SHOWN: usize = 128;

/// A parsed path.
#[derive(Clone, Debug)]
pub(super) struct Path<'a> {
    /// As the client wrote it.
    pub(super) text: &'a str,
    pub(super) is_legacy: bool,
    segments: Vec<Segment>,
    /// The numbers in its filters; see [`dialect`].
    numbers: Vec<Value>,
    /// The nesting depth of the value that it starts at.
    depth: usize,
}

/// A segment that selects at most one value.
#[derive(Clone, Copy)]
pub(super) enum Step<'p> {
    Name(&'p str),
    Index(i64),
}

impl<'a> Path<'a> {
    /// Parses a path. `None` defaults to the legacy root, `.`.
    pub(super) fn parse(text: Option<&'a [u8]>, budget: &mut Budget) -> Outcome<Self> {
        let bytes = text.unwrap_or(b".");
        if bytes.len() > MAX_LEN {
            return Err(Stop::text("ERR a JSON path has at most 16384 bytes"));
        }
        let text = std::str::from_utf8(bytes).map_err(|_| Stop::text("ERR a JSON path must be UTF-8"))?;
        let is_legacy = match bytes {
            [b'$'] | [b'$', b'.' | b'[', ..] => false,
            [b'$', rest @ ..] if !budget.has_old_paths => {
                !matches!(rest.trim_ascii_start(), [b'.' | b'[', ..])
            }
            _ => true,
        };
        let mut path = Self { text, is_legacy, segments: Vec::new(), numbers: Vec::new(), depth: 0 };
        let rooted = match bytes {
            b"." | b"$" => return Ok(path),
            _ if !is_legacy => text.to_owned(),
            [b'.', ..] => format!("${text}"),
            _ => format!("$.{text}"),
        };
        let invalid = || Stop::say(format!("ERR invalid JSON path '{}'", shown(text)));
        let (standard, numbers) = dialect::to_standard(&rooted, !budget.has_old_paths).ok_or_else(invalid)?;
        budget.spend(standard.len() * PARSE_STEPS * dialect::backtracking(&standard)?)?;
        path.segments = parse_json_path(&standard).map_err(|_| invalid())?.segments;
        if !budget.has_old_paths && !types::are_valid(&path.segments) {
            return Err(invalid());
        }
        path.numbers = numbers;
        Ok(path)
    }

    pub(super) fn is_root(&self) -> bool {
        self.segments.is_empty()
    }

    /// Whether the path has only single names and indexes, and so selects at most one value.
    pub(super) fn is_singular(&self) -> bool {
        types::is_singular(&self.segments)
    }

    /// The first names and indexes, below which the rest of the path stays. There are none if a filter may refer to the root.
    pub(super) fn leading_steps(&self) -> impl Iterator<Item = Step<'_>> {
        let may_leave = !self.is_singular() && self.text.rfind('$').is_some_and(|at| at > 0);
        self.segments.iter().map_while(move |segment| match segment {
            _ if may_leave => None,
            Segment::Selector(Selector::Name(name)) => Some(Step::Name(name)),
            Segment::Selector(Selector::Index(index)) => Some(Step::Index(*index)),
            _ => None,
        })
    }

    /// The rest of the path after `depth` leading steps, for a value that has only the item that the next step selects.
    pub(super) fn within(&self, depth: usize) -> Self {
        let mut segments = self.segments[depth..].to_vec();
        if let Some(Segment::Selector(Selector::Index(index))) = segments.first_mut() {
            *index = 0;
        }
        Self { segments, numbers: self.numbers.clone(), depth, ..*self }
    }

    /// Evaluates the path and returns the selected values.
    pub(super) fn select<'v>(&self, root: &'v Value, budget: &mut Budget) -> Outcome<Vec<&'v Value>> {
        Search::new(root, &self.numbers, budget).follow(&self.segments, root)
    }

    /// The error of a legacy path that selects nothing. `or` is empty, or another possible reason.
    pub(super) fn missing(&self, or: &str) -> Stop {
        Stop::say(format!("ERR Path '{}' does not exist{or}", shown(self.text)))
    }
}

fn shown(text: &str) -> String {
    text.chars().take(SHOWN).map(|letter| if letter.is_control() { ' ' } else { letter }).collect()
}

/// The position of an index, which counts from the end if it is negative. It may be past the end; as in RedisJSON, an
/// index before the start means the first element.
pub(super) fn position(index: i64, len: usize) -> usize {
    if index < 0 { len.saturating_sub(index.unsigned_abs() as usize) } else { index as usize }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn paths_and_patterns_are_accepted_up_to_each_limit() {
        let check = |limit: usize, error: &str, filter: fn(usize) -> String| {
            for n in limit - 1..=limit + 1 {
                let (text, root, budget) =
                    (format!("$[?{}]", filter(n)), vec!["a"].into(), &mut Budget::default());
                match Path::parse(Some(text.as_bytes()), budget).and_then(|path| path.select(&root, budget)) {
                    Ok(selected) => assert!(n <= limit && selected.len() == 1, "{text}"),
                    Err(stop) => {
                        assert!(n > limit && format!("{stop:?}").contains(error), "{text}: {stop:?}")
                    }
                }
            }
        };
        check(dialect::MAX_NESTING, "nests", |n| format!("{}@{}", "(".repeat(n - 1), ")".repeat(n - 1)));
        check(dialect::MAX_CALL_NESTING, "nests", |n| {
            format!("{}@{}!=0", "length(".repeat(n), ")".repeat(n))
        });
        check(pattern::MAX_LEN, "too large", |n| format!("@=~'[{}]'", "a".repeat(n - 2)));
        check(pattern::MAX_POSITIONS, "too large", |n| format!("@=~'a{{1,{n}}}'"));
        check(pattern::MAX_NESTING as usize, "too large", |n| {
            format!("match(@,'{}a{}')", "(".repeat(n), ")".repeat(n))
        });
    }

    #[test]
    fn a_quoted_path_is_truncated_above_the_limit() {
        for len in SHOWN - 1..=SHOWN + 1 {
            assert_eq!(shown(&"é".repeat(len)), "é".repeat(len.min(SHOWN)));
        }
    }
}
