//! Commands written as text.
//!
//! Semicolons separate commands and spaces separate arguments. `{name}` is a variable, unlike `{}`. The text between `<<` and `>>`
//! is repeated for each element of a range, with the element in `{e}`. `{500 bytes}` is a value of that length, which the
//! variable `any` chooses. `{#a}` is the hash tag `{a}`.

use std::ops::Range;

use crate::data;

/// The first element. All elements have nine digits, so their numeric and lexicographic orders are the same.
pub(super) const FIRST: u64 = 100_000_000;

/// Replaces the variables of a template.
pub(super) fn substitute(template: &str, out: &mut String, mut value_of: impl FnMut(&str) -> u64) {
    let mut rest = template;
    while let Some((text, tail)) = rest.split_once('{') {
        let (name, tail) = tail.split_once('}').expect("a variable ends with a brace");
        out.push_str(text);
        match name.strip_suffix(" bytes") {
            Some(bytes) => out.push_str(data::text(bytes.parse().unwrap(), value_of("any"))),
            None if name.is_empty() || name.starts_with('#') => {
                out.extend(["{", name.trim_start_matches('#'), "}"])
            }
            None => out.push_str(itoa::Buffer::new().format(value_of(name))),
        }
        rest = tail;
    }
    out.push_str(rest);
}

/// Expands a template for a range of elements. `{count}` is the length of the range.
pub(super) fn for_elements(template: &str, elements: Range<u64>, out: &mut String) {
    let outside = |name: &str| match name {
        "count" => elements.end - elements.start,
        _ => panic!("unknown variable {name}"),
    };
    let mut rest = template;
    while let Some((text, tail)) = rest.split_once("<<") {
        let (repeated, tail) = tail.split_once(">>").expect("a repetition is closed");
        substitute(text, out, outside);
        for element in elements.clone() {
            substitute(repeated, out, |name| match name {
                "e" => element,
                "any" => element * 7919,
                _ => outside(name),
            });
            out.push(' ');
        }
        rest = tail;
    }
    substitute(rest, out, outside);
    out.push(';');
}

/// Appends the RESP encoding of commands. Returns how many there are.
pub(super) fn encode(commands: &str, out: &mut Vec<u8>) -> usize {
    let mut count = 0;
    for command in commands.split(';').filter(|command| !command.trim().is_empty()) {
        header(b'*', command.split_ascii_whitespace().count(), out);
        for argument in command.split_ascii_whitespace() {
            header(b'$', argument.len(), out);
            out.extend_from_slice(argument.as_bytes());
            out.extend_from_slice(b"\r\n");
        }
        count += 1;
    }
    count
}

fn header(kind: u8, length: usize, out: &mut Vec<u8>) {
    out.push(kind);
    out.extend_from_slice(itoa::Buffer::new().format(length).as_bytes());
    out.extend_from_slice(b"\r\n");
}
