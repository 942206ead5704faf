//! Finds a field in an element's attributes without parsing the others, which need not be valid JSON. Python, for
//! example, writes `NaN`.

use std::borrow::Cow;

use bytes::Bytes;

use crate::command::legacy;

/// The text of the first top-level field with this name.
pub(super) fn field<'a>(attributes: &'a [u8], name: &str, version: u16) -> Option<&'a [u8]> {
    let mut rest = attributes.trim_ascii_start().strip_prefix(b"{")?;
    loop {
        let found = string(take_value(&mut rest), version)?;
        rest = rest.strip_prefix(b":")?;
        let value = take_value(&mut rest);
        if *found == *name.as_bytes() {
            return Some(value);
        }
        rest = rest.strip_prefix(b",")?;
    }
}

/// The items of a list.
pub(super) fn items(list: &[u8]) -> Option<Vec<&[u8]>> {
    let mut rest = list.strip_prefix(b"[")?;
    let mut items = Vec::new();
    while rest.trim_ascii_start() != b"]" {
        items.push(take_value(&mut rest));
        if rest != b"]" {
            rest = rest.strip_prefix(b",")?;
        }
    }
    Some(items)
}

/// The content of a quoted string, which may hold any bytes. Half a surrogate pair becomes WTF-8.
pub(super) fn string(quoted: &[u8], version: u16) -> Option<Cow<'_, [u8]>> {
    let content = quoted.strip_prefix(b"\"")?.strip_suffix(b"\"")?;
    if !content.contains(&b'\\') {
        return Some(content.into());
    }
    if legacy::has_unicode_attributes(version) {
        serde_json::from_slice::<String>(quoted).ok()?;
    }
    serde_json::from_slice::<Bytes>(quoted).ok().map(|text| Vec::from(text).into())
}

/// Takes the text up to the next separator outside of strings and brackets.
fn take_value<'a>(rest: &mut &'a [u8]) -> &'a [u8] {
    let (mut depth, mut is_quoted, mut is_escaped) = (0_usize, false, false);
    let end = rest.iter().position(|byte| {
        match byte {
            _ if is_escaped => is_escaped = false,
            b'"' => is_quoted = !is_quoted,
            _ if is_quoted => is_escaped = *byte == b'\\',
            b':' | b',' | b'}' | b']' if depth == 0 => return true,
            b'{' | b'[' => depth += 1,
            b'}' | b']' => depth -= 1,
            _ => {}
        }
        false
    });
    let value;
    (value, *rest) = rest.split_at(end.unwrap_or(rest.len()));
    value.trim_ascii()
}
