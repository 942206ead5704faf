//! The value types of Redis parameters, with their parsers and errors.

use super::Reason;
use crate::value::redis_size;

use Form::{Memory, Number, OneOf, Save, Scores, Text};

const I32: i64 = i32::MAX as i64;
/// Redis's error for an invalid integer.
pub(super) const NO_INTEGER: &str = "argument couldn't be parsed into an integer";
/// Redis's error for an invalid memory size.
pub(super) const NO_MEMORY: &str = "argument must be a memory value";

/// The value type of a parameter.
#[derive(Clone, Copy, Debug)]
pub(super) enum Form {
    /// One of several words.
    OneOf(&'static [&'static str]),
    /// An integer in a range.
    Number(i64, i64),
    /// A size in bytes, with this minimum.
    Memory(i64),
    /// Any text.
    Text,
    /// Seconds and changes, in pairs.
    Save,
    /// Three integers.
    Scores,
}

impl Form {
    /// Validates a value and returns it in Redis's canonical format.
    pub(super) fn read(self, given: &str) -> Result<String, Reason> {
        match self {
            OneOf(words) => one_of(given, words).map(str::to_owned),
            Number(least, most) => number(given, least, most).map(|number| number.to_string()),
            Memory(least) => memory(given, least, i64::MAX).map(|bytes| bytes.to_string()),
            Text => Ok(given.to_owned()),
            Save => save(given).ok_or("Invalid save parameters".into()),
            Scores => scores(given),
        }
    }
}

/// Matches one of `words`, ignoring case, and returns its canonical spelling.
pub fn one_of(given: &str, words: &[&'static str]) -> Result<&'static str, Reason> {
    words.iter().find(|word| word.eq_ignore_ascii_case(given)).copied().ok_or_else(|| match words {
        ["yes", "no"] => "argument must be 'yes' or 'no'".into(),
        _ => format!("argument(s) must be one of the following: {}", words.join(", ")).into(),
    })
}

/// Parses an integer in a range. As in Redis, only the canonical decimal format is accepted.
pub fn number(given: &str, least: i64, most: i64) -> Result<i64, Reason> {
    let read = given.parse::<i64>().ok().filter(|number| number.to_string() == given);
    between(Some(read.ok_or(NO_INTEGER)?), least, most)
}

/// A number of bytes in a range, as Redis writes them: `100`, `2mb`, `1g`.
pub fn memory(given: &str, least: i64, most: i64) -> Result<i64, Reason> {
    let bytes = redis_size(given).ok_or(NO_MEMORY)?;
    between(i64::try_from(bytes).ok(), least, most)
}

/// Checks the range. `None` stands for a value that overflowed.
fn between(value: Option<i64>, least: i64, most: i64) -> Result<i64, Reason> {
    let value = value.filter(|value| (least..=most).contains(value));
    value.ok_or_else(|| format!("argument must be between {least} and {most} inclusive").into())
}

fn save(given: &str) -> Option<String> {
    let words: Vec<&str> = if given.is_empty() { Vec::new() } else { given.split(' ').collect() };
    let is_pair = |pair: &[&str]| match pair {
        [seconds, changes] => number(seconds, 1, i64::MAX).is_ok() && number(changes, 0, I32).is_ok(),
        _ => false,
    };
    words.chunks(2).all(is_pair).then(|| given.to_owned())
}

/// Reads the percentiles of `latency-tracking-info-percentiles`.
pub fn percentiles(given: &str) -> Result<String, Reason> {
    let mut shown = Vec::new();
    for word in given.split_whitespace() {
        let Ok(percentile) = word.parse::<f64>() else {
            return Err("Invalid latency-tracking-info-percentiles parameters".into());
        };
        if !(0.0..=100.0).contains(&percentile) {
            return Err("latency-tracking-info-percentiles parameters should sit between [0.0,100.0]".into());
        }
        shown.push(percentile.to_string());
    }
    Ok(shown.join(" "))
}

fn scores(given: &str) -> Result<String, Reason> {
    let words: Vec<&str> = given.split(' ').collect();
    if words.len() != 3 {
        return Err("wrong number of arguments".into());
    }
    let is_score = |word: &&str| number(word, -2000, 2000).is_ok();
    if !words.iter().all(is_score) {
        return Err("Invalid oom-score-adj-values, elements must be between -2000 and 2000.".into());
    }
    Ok(given.to_owned())
}
