//! Finds a field in an element's attributes without parsing the others, which need not be valid JSON. Python, for
//! example, writes `NaN`.

use std::borrow::Cow;

/// The text of the first top-level field with this name.
pub(super) fn field<'a>(attributes: &'a [u8], name: &str) -> Option<&'a [u8]> {
    let mut rest = attributes.trim_ascii_start().strip_prefix(b"{")?;
    loop {
        let found = string(take_value(&mut rest))?;
        rest = rest.strip_prefix(b":")?;
        let value = take_value(&mut rest);
        if *found == *name.as_bytes() {
            return Some(value);
        }
        rest = rest.strip_prefix(b",")?;
    }
}

/// The content of a quoted string. One without escapes may hold any bytes.
pub(super) fn string(quoted: &[u8]) -> Option<Cow<'_, [u8]>> {
    let content = quoted.strip_prefix(b"\"")?.strip_suffix(b"\"")?;
    if content.contains(&b'\\') {
        serde_json::from_slice::<String>(quoted).ok().map(|text| text.into_bytes().into())
    } else {
        Some(content.into())
    }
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
