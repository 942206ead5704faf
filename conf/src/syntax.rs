//! The syntax of `cluster.conf`: TOML, in which `yes`, `no`, sizes and durations need no quotes.

use std::borrow::Cow;
use std::ops::Range;
use std::time::Duration;

use toml::de::{DeTable, Error};

use crate::options;
use crate::value;

/// Adds quotes around bare booleans, sizes and durations. Valid TOML and line numbers are unchanged.
pub(crate) fn quote_values(text: &str) -> Cow<'_, str> {
    let mut text = Cow::Borrowed(text);
    for _ in options::all() {
        let Some(value) = DeTable::parse(&text).err().and_then(|error| bare_value(&text, &error)) else {
            break;
        };
        let quoted = format!("\"{}\"", &text[value.clone()]);
        text.to_mut().replace_range(value, &quoted);
    }
    text
}

/// The reason for a syntax error. It never quotes the line, which may hold a secret.
pub(crate) fn explain(text: &str, error: &Error) -> String {
    let line = &text[line_of(text, error)];
    let mut words = line.split_whitespace();
    let is_name = |word: &str| word.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"-_".contains(&byte));
    if line.trim_end().contains('\r') {
        "the lines end in CR alone; save the file with LF or CRLF line endings".to_owned()
    } else if words.next().is_some_and(is_name) && words.next().is_some_and(|word| !word.starts_with('=')) {
        "this line has the syntax of a redis.conf or kiwi.conf, but the configuration is TOML: `key = value` under a \
         [section]; `raft-proxy config reference` prints one, and names the equivalents of Redis's parameters"
            .to_owned()
    } else if line.contains(['“', '”', '„', '‘', '’']) {
        format!("{}; the line has typographic quotes, replace them with \"", error.message().trim())
    } else if line.contains('\u{a0}') {
        format!("{}; the line has a no-break space, replace it with a space", error.message().trim())
    } else {
        error.message().trim().to_owned()
    }
}

/// The value on the line of an error, if it lacks only its quotes.
fn bare_value(text: &str, error: &Error) -> Option<Range<usize>> {
    let line = line_of(text, error);
    let (key, rest) = text[line.clone()].split_once('=')?;
    let value = rest.split('#').next()?.trim();
    let start = line.start + key.len() + 1 + (rest.len() - rest.trim_start().len());
    let has_unit = value.ends_with(|last: char| last.is_ascii_alphabetic() || last == '%');
    let is_known = value::boolean(value).is_ok()
        || value::memory_budget(value, u64::MAX).is_ok()
        || value::duration(value, Duration::ZERO..=Duration::MAX).is_ok();
    (has_unit && is_known).then_some(start..start + value.len())
}

fn line_of(text: &str, error: &Error) -> Range<usize> {
    let at = text.floor_char_boundary(error.span().map_or(0, |span| span.start));
    let start = text[..at].rfind('\n').map_or(0, |newline| newline + 1);
    start..text[at..].find('\n').map_or(text.len(), |newline| at + newline)
}
