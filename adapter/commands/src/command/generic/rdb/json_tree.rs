//! The documents of RedisJSON 1, which stores each node as module fields: its kind, and then its content.

use adapter_api::error::Outcome;
use serde_json::{Number, Value};

use super::BAD_FORMAT;
use super::module::{self, END, SIGNED, UNSIGNED};
use super::reader::Source;

const NULL: u64 = 1;
const TEXT: u64 = 2;
const FLOAT: u64 = 4;
const INTEGER: u64 = 8;
const BOOLEAN: u64 = 16;
const OBJECT: u64 = 32;
const ARRAY: u64 = 64;
const MEMBER: u64 = 128;

/// Reads a value with its end mark, and returns it as JSON text. Parsing that text applies the limits of documents.
pub(super) fn read<'a>(source: &mut impl Source<'a>) -> Outcome<Vec<u8>> {
    // For each open container, its closing bracket and the number of children still to come.
    let (mut text, mut open) = (String::new(), Vec::<(char, u64)>::new());
    loop {
        match integer(source)? {
            kind @ (OBJECT | ARRAY) => {
                text.push(if kind == OBJECT { '{' } else { '[' });
                open.push((if kind == OBJECT { '}' } else { ']' }, integer(source)?));
            }
            kind => text += &scalar(kind, source)?.to_string(),
        }
        while let Some((bracket, _)) = open.pop_if(|(_, left)| *left == 0) {
            text.push(bracket);
        }
        let Some((bracket, left)) = open.last_mut() else {
            return require(source.count()? == END).map(|()| text.into_bytes());
        };
        *left -= 1;
        if !text.ends_with(['{', '[']) {
            text.push(',');
        }
        if *bracket == '}' {
            require(integer(source)? == MEMBER)?;
            text += &format!("{}:", scalar(TEXT, source)?);
        }
    }
}

fn scalar<'a>(kind: u64, source: &mut impl Source<'a>) -> Outcome<Value> {
    Ok(match kind {
        NULL => Value::Null,
        TEXT => string(source)?.into(),
        BOOLEAN => string(source)?.starts_with('1').into(),
        INTEGER => integer(source)?.cast_signed().into(),
        FLOAT => Number::from_f64(module::double(source)?).ok_or(BAD_FORMAT)?.into(),
        _ => return Err(BAD_FORMAT),
    })
}

fn integer<'a>(source: &mut impl Source<'a>) -> Outcome<u64> {
    require(matches!(source.count()?, SIGNED | UNSIGNED))?;
    source.count()
}

fn string<'a>(source: &mut impl Source<'a>) -> Outcome<String> {
    String::from_utf8(module::string(source)?.into_owned()).map_err(|_| BAD_FORMAT)
}

fn require(condition: bool) -> Outcome<()> {
    if condition { Ok(()) } else { Err(BAD_FORMAT) }
}
