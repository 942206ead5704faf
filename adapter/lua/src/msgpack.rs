//! The module `cmsgpack`.

use mlua::{MultiValue, Table, Value};

use crate::args::{Args, as_number};
use crate::convert::{Key, ordered};
use crate::number;

type Results = mlua::Result<MultiValue>;

pub(crate) const FUNCTIONS: &[(&str, crate::sandbox::Native)] =
    &[("pack", pack), ("unpack", unpack), ("unpack_one", unpack_one), ("unpack_limit", unpack_limit)];

/// Tables nested deeper than this are packed as nil.
pub(crate) const MAX_NESTING: usize = 16;
/// The limit on return values of one call, set by the size of Lua's stack.
pub(crate) const MAX_RESULTS: usize = 7900;
/// The maximum nesting when unpacking, which recurses on the native stack.
pub(crate) const MAX_DEPTH: usize = 200;

/// The module's constants.
pub(crate) fn describe(module: &Table) -> mlua::Result<()> {
    module.raw_set("_NAME", "cmsgpack")?;
    module.raw_set("_VERSION", "lua-cmsgpack 0.4.0")?;
    module.raw_set("_COPYRIGHT", "Copyright (C) 2012, Salvatore Sanfilippo")?;
    module.raw_set("_DESCRIPTION", "MessagePack C implementation for Lua")
}

fn pack(args: &Args<'_>) -> Results {
    if args.count() == 0 {
        return Err(args.refuse(0, "MessagePack pack needs input."));
    }
    let mut bytes = Vec::new();
    for value in args.all() {
        encode(args, value, 0, &mut bytes)?;
    }
    args.one_string(bytes)
}

fn encode(args: &Args<'_>, value: &Value, level: usize, into: &mut Vec<u8>) -> mlua::Result<()> {
    args.run.charge(10)?;
    match value {
        Value::String(text) => {
            let text = text.as_bytes();
            args.run.check_fits(into.len() + text.len())?;
            header(into, text.len(), &[(31, 0xa0), (0xff, 0xd9), (0xffff, 0xda), (usize::MAX, 0xdb)]);
            into.extend_from_slice(&text);
        }
        Value::Boolean(b) => into.push(if *b { 0xc3 } else { 0xc2 }),
        Value::Table(table) if level < MAX_NESTING => encode_table(args, table, level, into)?,
        other => match as_number(other) {
            Some(n) => encode_number(n, into),
            None => into.push(0xc0),
        },
    }
    Ok(())
}

/// A length: in the first byte if it is small, else after it in 1, 2 or 4 bytes.
fn header(into: &mut Vec<u8>, length: usize, kinds: &[(usize, u8)]) {
    let Some((most, tag)) = kinds.iter().find(|(most, _)| length <= *most) else { return };
    let bytes = (length as u32).to_be_bytes();
    match most {
        0..=31 => into.push(tag | length as u8),
        0xff => into.extend_from_slice(&[*tag, bytes[3]]),
        0xffff => into.extend_from_slice(&[*tag, bytes[2], bytes[3]]),
        _ => {
            into.push(*tag);
            into.extend_from_slice(&bytes);
        }
    }
}

fn encode_table(args: &Args<'_>, table: &Table, level: usize, into: &mut Vec<u8>) -> mlua::Result<()> {
    let keys = ordered(args.lua, args.run, table)?;
    if is_array(&keys) {
        let length = table.raw_len();
        header(into, length, &[(15, 0x90), (0xffff, 0xdc), (usize::MAX, 0xdd)]);
        for at in 1..=length {
            encode(args, &table.raw_get(at)?, level + 1, into)?;
        }
        return Ok(());
    }
    header(into, keys.len(), &[(15, 0x80), (0xffff, 0xde), (usize::MAX, 0xdf)]);
    for key in &keys {
        let key = key.to_lua(args.lua)?;
        encode(args, &key, level + 1, into)?;
        encode(args, &table.raw_get(&key)?, level + 1, into)?;
    }
    Ok(())
}

/// Whether the keys are 1 to their count.
fn is_array(keys: &[Key]) -> bool {
    let mut most = 0.0;
    for key in keys {
        match key {
            Key::Number(n) if *n > 0.0 && *n == n.trunc() && *n < 2_147_483_648.0 => {
                most = f64::max(most, *n)
            }
            _ => return false,
        }
    }
    most == keys.len() as f64
}

fn encode_number(n: f64, into: &mut Vec<u8>) {
    if n.is_finite() && number::truncate(n) as f64 == n {
        return encode_integer(number::truncate(n), into);
    }
    let single = n as f32;
    if f64::from(single) == n {
        into.push(0xca);
        into.extend_from_slice(&single.to_be_bytes());
    } else {
        into.push(0xcb);
        into.extend_from_slice(&n.to_be_bytes());
    }
}

fn encode_integer(n: i64, into: &mut Vec<u8>) {
    let bytes = n.to_be_bytes();
    let (tag, size) = match n {
        -32..=127 => return into.push(n as u8),
        128..=0xff => (0xcc, 1),
        0x100..=0xffff => (0xcd, 2),
        0x1_0000..=0xffff_ffff => (0xce, 4),
        0x1_0000_0000.. => (0xcf, 8),
        -128..=-33 => (0xd0, 1),
        -32768..=-129 => (0xd1, 2),
        -2_147_483_648..=-32769 => (0xd2, 4),
        _ => (0xd3, 8),
    };
    into.push(tag);
    into.extend_from_slice(&bytes[8 - size..]);
}

fn unpack(args: &Args<'_>) -> Results {
    decode_all(args, 0, 0)
}

fn unpack_one(args: &Args<'_>) -> Results {
    let offset = args.integer_or(2, 0)?;
    decode_all(args, 1, offset)
}

fn unpack_limit(args: &Args<'_>) -> Results {
    let (limit, offset) = (args.integer(2)?, args.integer_or(3, 0)?);
    decode_all(args, limit, offset)
}

/// With no limit and no offset, returns all values. Otherwise returns the next offset (-1 at the end), then the values.
fn decode_all(args: &Args<'_>, limit: i64, offset: i64) -> Results {
    let data = args.text(1)?;
    if offset < 0 || limit < 0 {
        let (offset, length) = (offset as i32, data.len());
        let text = format!("Invalid request to unpack with offset of {offset} and limit of {length}.");
        return Err(args.fail(text));
    }
    if offset as usize > data.len() {
        let text = format!("Start offset {offset} greater than input length {}.", data.len());
        return Err(args.fail(text));
    }
    let all = limit == 0 && offset == 0;
    let limit = if all { i64::from(i32::MAX) } else { limit };
    let mut cursor = Cursor { args, rest: &data[offset as usize..] };
    let mut results = Vec::new();
    while !cursor.rest.is_empty() && (results.len() as i64) < limit {
        results.push(cursor.value(results.len(), 0)?);
    }
    if !all {
        let next = if cursor.rest.is_empty() { -1 } else { (data.len() - cursor.rest.len()) as i64 };
        results.insert(0, Value::Integer(next));
    }
    Ok(MultiValue::from_iter(results))
}

struct Cursor<'a> {
    args: &'a Args<'a>,
    rest: &'a [u8],
}

impl<'a> Cursor<'a> {
    fn take(&mut self, count: usize) -> mlua::Result<&'a [u8]> {
        let Some((taken, rest)) = self.rest.split_at_checked(count) else {
            return Err(self.args.fail("Missing bytes in input."));
        };
        self.rest = rest;
        Ok(taken)
    }

    /// Reads a big-endian unsigned integer.
    fn unsigned(&mut self, bytes: usize) -> mlua::Result<u64> {
        Ok(self.take(bytes)?.iter().fold(0, |n, b| (n << 8) | u64::from(*b)))
    }

    fn value(&mut self, count: usize, depth: usize) -> mlua::Result<Value> {
        self.args.run.charge(25)?;
        self.args.run.check_memory(self.args.lua)?;
        if count > MAX_RESULTS || depth > MAX_DEPTH {
            let text =
                "stack overflow (too many return values at once; use unpack_one or unpack_limit instead.)";
            return Err(self.args.fail(text));
        }
        let integer = |n: i64| Value::Number(n as f64);
        Ok(match self.take(1)?[0] {
            byte @ 0x00..=0x7f => integer(i64::from(byte)),
            byte @ 0xe0..=0xff => integer(i64::from(byte as i8)),
            0xcc => integer(self.unsigned(1)? as i64),
            0xcd => integer(self.unsigned(2)? as i64),
            0xce => integer(self.unsigned(4)? as i64),
            0xcf | 0xd3 => integer(self.unsigned(8)? as i64),
            0xd0 => integer(i64::from(self.unsigned(1)? as i8)),
            0xd1 => integer(i64::from(self.unsigned(2)? as i16)),
            0xd2 => integer(i64::from(self.unsigned(4)? as i32)),
            0xc0 => Value::Nil,
            0xc2 => Value::Boolean(false),
            0xc3 => Value::Boolean(true),
            0xca => Value::Number(f64::from(f32::from_bits(self.unsigned(4)? as u32))),
            0xcb => Value::Number(f64::from_bits(self.unsigned(8)?)),
            byte @ 0xa0..=0xbf => self.text(usize::from(byte & 0x1f))?,
            0xd9 => self.sized(1, Self::text)?,
            0xda => self.sized(2, Self::text)?,
            0xdb => self.sized(4, Self::text)?,
            byte @ 0x90..=0x9f => self.array(usize::from(byte & 0xf), depth)?,
            0xdc => self.sized(2, |cursor, length| cursor.array(length, depth))?,
            0xdd => self.sized(4, |cursor, length| cursor.array(length, depth))?,
            byte @ 0x80..=0x8f => self.map(usize::from(byte & 0xf), depth)?,
            0xde => self.sized(2, |cursor, length| cursor.map(length, depth))?,
            0xdf => self.sized(4, |cursor, length| cursor.map(length, depth))?,
            _ => return Err(self.args.fail("Bad data format in input.")),
        })
    }

    fn sized(
        &mut self,
        bytes: usize,
        read: impl FnOnce(&mut Self, usize) -> mlua::Result<Value>,
    ) -> mlua::Result<Value> {
        let length = self.unsigned(bytes)? as usize;
        read(self, length)
    }

    fn text(&mut self, length: usize) -> mlua::Result<Value> {
        let text = self.take(length)?;
        self.args.string(text)
    }

    fn array(&mut self, length: usize, depth: usize) -> mlua::Result<Value> {
        let table = self.args.lua.create_table()?;
        for at in 1..=length {
            table.raw_set(at, self.value(0, depth + 1)?)?;
        }
        Ok(Value::Table(table))
    }

    fn map(&mut self, length: usize, depth: usize) -> mlua::Result<Value> {
        let table = self.args.lua.create_table()?;
        for _ in 0..length {
            let key = self.value(0, depth + 1)?;
            let value = self.value(0, depth + 1)?;
            match &key {
                Value::Nil => return Err(self.args.run.raise_text(self.args.lua, "table index is nil")),
                Value::Number(n) if n.is_nan() => {
                    return Err(self.args.run.raise_text(self.args.lua, "table index is NaN"));
                }
                _ => table.raw_set(key, value)?,
            }
        }
        Ok(Value::Table(table))
    }
}
