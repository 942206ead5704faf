//! The `cjson` module: settings and encoding. Decoding is in [`decode`](mod@decode).

use mlua::{MultiValue, Table, Value};

use crate::args::{Args, as_number, one, type_name};
use crate::convert::{self, Key};
use crate::number;

mod decode;

type Results = mlua::Result<MultiValue>;

/// The fixed cost of encoding a value, in instructions.
const VALUE: u64 = 40;
/// Input bytes escaped between checks of the output size. Escaping expands them at most sixfold.
pub(crate) const PART: usize = 64 << 10;
/// A hard nesting limit that settings cannot raise. Lua's stack would hold only a little more.
pub(crate) const MAX_DEPTH: i32 = 1000;

pub(crate) const FUNCTIONS: &[(&str, crate::sandbox::Native)] = &[
    ("encode", encode),
    ("decode", decode::decode),
    ("encode_sparse_array", encode_sparse_array),
    ("encode_max_depth", |args| integer_setting(args, |c| &mut c.encode_max_depth, i32::MAX)),
    ("decode_max_depth", |args| integer_setting(args, |c| &mut c.decode_max_depth, i32::MAX)),
    ("encode_number_precision", |args| integer_setting(args, |c| &mut c.precision, 14)),
    ("encode_keep_buffer", |args| switch_setting(args, |c| &mut c.keep_buffer, SWITCH)),
    ("encode_invalid_numbers", |args| {
        switch_setting(args, |c| &mut c.encode_invalid, &["off", "on", "null"])
    }),
    ("decode_invalid_numbers", |args| switch_setting(args, |c| &mut c.decode_invalid, SWITCH)),
];

pub(crate) const ARRAY_METATABLE_SETTING: (&str, crate::sandbox::Native) =
    ("decode_array_with_array_mt", |args| switch_setting(args, |c| &mut c.mark_arrays, SWITCH));
/// A table whose metatable has this field is encoded as an array, even if it is empty.
const ARRAY_MARK: &str = "__is_cjson_array";

const BAD_KEY: &str = "table key must be a number or string";
const SWITCH: &[&str] = &["off", "on"];

/// The settings of a run.
#[derive(Debug)]
pub(crate) struct Config {
    sparse_convert: i32,
    sparse_ratio: i32,
    sparse_safe: i32,
    encode_max_depth: i32,
    decode_max_depth: i32,
    precision: i32,
    keep_buffer: i32,
    encode_invalid: i32,
    decode_invalid: i32,
    mark_arrays: i32,
}

impl Default for Config {
    fn default() -> Self {
        Self {
            sparse_convert: 0,
            sparse_ratio: 2,
            sparse_safe: 10,
            encode_max_depth: 1000,
            decode_max_depth: 1000,
            precision: 14,
            keep_buffer: 1,
            encode_invalid: 0,
            decode_invalid: 1,
            mark_arrays: 0,
        }
    }
}

/// The module's constants.
pub(crate) fn describe(module: &Table) -> mlua::Result<()> {
    module.raw_set("null", Value::NULL)?;
    module.raw_set("_NAME", "cjson")?;
    module.raw_set("_VERSION", "2.1.0")
}

fn check_count(args: &Args<'_>, most: usize) -> mlua::Result<()> {
    if args.count() > most {
        return Err(args.refuse(most + 1, "found too many arguments"));
    }
    Ok(())
}

fn integer_setting(args: &Args<'_>, field: fn(&mut Config) -> &mut i32, most: i32) -> Results {
    check_count(args, 1)?;
    Ok(one(set_integer(args, 1, field, (1, most))?))
}

fn set_integer(
    args: &Args<'_>,
    at: usize,
    field: fn(&mut Config) -> &mut i32,
    (least, most): (i32, i32),
) -> mlua::Result<Value> {
    if !args.is_none_or_nil(at) {
        let value = args.integer(at)? as i32;
        if value < least || value > most {
            return Err(args.refuse(1, &format!("expected integer between {least} and {most}")));
        }
        *field(&mut args.run.json.borrow_mut()) = value;
    }
    Ok(Value::Integer(i64::from(*field(&mut args.run.json.borrow_mut()))))
}

fn switch_setting(args: &Args<'_>, field: fn(&mut Config) -> &mut i32, options: &[&str]) -> Results {
    check_count(args, 1)?;
    Ok(one(set_switch(args, field, options)?))
}

fn set_switch(args: &Args<'_>, field: fn(&mut Config) -> &mut i32, options: &[&str]) -> mlua::Result<Value> {
    let chosen = match args.get(1) {
        Value::Nil => None,
        Value::Boolean(on) => Some(i32::from(*on)),
        _ => {
            let text = args.text(1)?;
            let at = options.iter().position(|option| option.as_bytes() == &*text);
            let text = String::from_utf8_lossy(&text).into_owned();
            Some(at.ok_or_else(|| args.refuse(1, &format!("invalid option '{text}'")))? as i32)
        }
    };
    let mut config = args.run.json.borrow_mut();
    let setting = field(&mut config);
    if let Some(chosen) = chosen {
        *setting = chosen;
    }
    Ok(match *setting {
        n @ (0 | 1) => Value::Boolean(n == 1),
        n => Value::String(args.lua.create_string(options[n as usize])?),
    })
}

fn encode_sparse_array(args: &Args<'_>) -> Results {
    check_count(args, 3)?;
    let convert = set_switch(args, |c| &mut c.sparse_convert, SWITCH)?;
    let ratio = set_integer(args, 2, |c| &mut c.sparse_ratio, (0, i32::MAX))?;
    let safe = set_integer(args, 3, |c| &mut c.sparse_safe, (0, i32::MAX))?;
    Ok(MultiValue::from_iter([convert, ratio, safe]))
}

fn encode(args: &Args<'_>) -> Results {
    if args.count() != 1 {
        return Err(args.refuse(1, "expected 1 argument"));
    }
    let config = args.run.json.borrow();
    let mut encoder = Encoder { args, config: &config, text: Vec::new(), open: Vec::new() };
    encoder.whole(args.get(1))?;
    let text = encoder.text;
    args.run.check_size(text.len())?;
    args.one_string(text)
}

/// A partly encoded table. An explicit stack of these avoids recursion on the small native stack.
enum Open {
    Array { table: Table, at: i64, length: i64 },
    Object { table: Table, keys: std::vec::IntoIter<Key>, first: bool },
}

struct Encoder<'a> {
    args: &'a Args<'a>,
    config: &'a Config,
    text: Vec<u8>,
    open: Vec<Open>,
}

impl Encoder<'_> {
    fn fail(&self, kind: &str, reason: &str) -> mlua::Error {
        self.args.fail(format!("Cannot serialise {kind}: {reason}"))
    }

    fn whole(&mut self, value: &Value) -> mlua::Result<()> {
        self.value(value)?;
        while let Some(next) = self.next()? {
            self.value(&next)?;
        }
        Ok(())
    }

    /// Writes the next separator and key of the innermost open table, and returns the value. Closes exhausted tables.
    fn next(&mut self) -> mlua::Result<Option<Value>> {
        loop {
            match self.open.last_mut() {
                None => return Ok(None),
                Some(Open::Array { table, at, length }) if *at < *length => {
                    if *at > 0 {
                        self.text.push(b',');
                    }
                    *at += 1;
                    return Ok(Some(table.raw_get(*at)?));
                }
                Some(Open::Array { .. }) => self.text.push(b']'),
                Some(Open::Object { table, keys, first }) => match keys.next() {
                    Some(key) => {
                        if !std::mem::replace(first, false) {
                            self.text.push(b',');
                        }
                        let value = table.raw_get(key.to_lua(self.args.lua)?)?;
                        self.key(&key)?;
                        return Ok(Some(value));
                    }
                    None => self.text.push(b'}'),
                },
            }
            self.open.pop();
        }
    }

    fn key(&mut self, key: &Key) -> mlua::Result<()> {
        let kind = match key {
            Key::Text(text) => {
                self.string(text)?;
                self.text.push(b':');
                return Ok(());
            }
            Key::Number(n) => {
                self.text.push(b'"');
                self.number(*n)?;
                self.text.extend_from_slice(b"\":");
                return Ok(());
            }
            Key::Boolean(_) => "boolean",
            Key::Object(kind, _) => kind,
        };
        Err(self.fail(kind, BAD_KEY))
    }

    fn value(&mut self, value: &Value) -> mlua::Result<()> {
        self.args.run.charge(VALUE)?;
        self.args.run.check_fits(self.text.len())?;
        match value {
            Value::String(text) => self.string(&text.as_bytes())?,
            Value::Boolean(b) => self.text.extend_from_slice(if *b { b"true" } else { b"false" }),
            Value::Table(table) => self.table(table)?,
            Value::Nil | Value::LightUserData(_) => self.text.extend_from_slice(b"null"),
            other => match as_number(other) {
                Some(n) => self.number(n)?,
                None => return Err(self.fail(type_name(other), "type not supported")),
            },
        }
        Ok(())
    }

    fn string(&mut self, text: &[u8]) -> mlua::Result<()> {
        self.args.run.check_size(text.len())?;
        self.text.push(b'"');
        for part in text.chunks(PART) {
            self.escaped(part);
            self.args.run.check_fits(self.text.len())?;
        }
        self.text.push(b'"');
        Ok(())
    }

    fn escaped(&mut self, text: &[u8]) {
        for byte in text {
            match byte {
                b'"' | b'\\' | b'/' => self.text.extend_from_slice(&[b'\\', *byte]),
                0x08 => self.text.extend_from_slice(b"\\b"),
                b'\t' => self.text.extend_from_slice(b"\\t"),
                b'\n' => self.text.extend_from_slice(b"\\n"),
                0x0c => self.text.extend_from_slice(b"\\f"),
                b'\r' => self.text.extend_from_slice(b"\\r"),
                0..=31 | 127 => {
                    let digit = |n: u8| b"0123456789abcdef"[usize::from(n & 15)];
                    self.text.extend_from_slice(&[b'\\', b'u', b'0', b'0', digit(byte >> 4), digit(*byte)]);
                }
                other => self.text.push(*other),
            }
        }
    }

    fn number(&mut self, n: f64) -> mlua::Result<()> {
        if !n.is_finite() {
            match self.config.encode_invalid {
                0 => return Err(self.fail("number", "must not be NaN or Inf")),
                1 if !n.is_nan() => {}
                1 => {
                    self.text.extend_from_slice(b"nan");
                    return Ok(());
                }
                _ => {
                    self.text.extend_from_slice(b"null");
                    return Ok(());
                }
            }
        }
        match self.config.precision {
            14 => self.text.extend_from_slice(&number::lua_text(n)),
            digits => self.text.extend_from_slice(number::general(n, digits as usize, false).as_bytes()),
        }
        Ok(())
    }

    fn table(&mut self, table: &Table) -> mlua::Result<()> {
        let depth = self.open.len() as i64 + 1;
        if depth > i64::from(self.config.encode_max_depth.min(MAX_DEPTH)) {
            return Err(self.args.fail(format!("Cannot serialise, excessive nesting ({depth})")));
        }
        if let Some(metatable) =
            table.metatable().filter(|_| !crate::legacy::lacks_array_metatable(self.args.run.model))
            && metatable.raw_get(ARRAY_MARK)?
        {
            self.text.push(b'[');
            self.open.push(Open::Array { table: table.clone(), at: 0, length: table.raw_len() as i64 });
            return Ok(());
        }
        let keys = convert::keys(self.args.lua, self.args.run, table)?;
        // Fail up front, because the order of objects differs between nodes of earlier releases.
        let object =
            keys.iter().filter_map(|key| if let Key::Object(kind, _) = key { Some(*kind) } else { None });
        if let Some(kind) = object.min() {
            return Err(self.fail(kind, BAD_KEY));
        }
        let open = match self.array_length(&keys)? {
            Some(length) if length > 0 => Open::Array { table: table.clone(), at: 0, length },
            _ => Open::Object { table: table.clone(), keys: keys.into_iter(), first: true },
        };
        self.text.push(if matches!(open, Open::Array { .. }) { b'[' } else { b'{' });
        self.open.push(open);
        Ok(())
    }

    /// The highest index of a table that has nothing but indexes, if it is not too sparse.
    fn array_length(&self, keys: &[Key]) -> mlua::Result<Option<i64>> {
        let mut most = 0;
        for key in keys {
            match key {
                Key::Number(n) if n.floor() == *n && *n >= 1.0 => most = most.max(i64::from(*n as i32)),
                _ => return Ok(None),
            }
        }
        let config = self.config;
        let sparse = config.sparse_ratio > 0
            && most > keys.len() as i64 * i64::from(config.sparse_ratio)
            && most > i64::from(config.sparse_safe);
        match (sparse, config.sparse_convert) {
            (false, _) => Ok(Some(most)),
            (true, 0) => Err(self.args.fail("Cannot serialise table: excessively sparse array")),
            (true, _) => Ok(None),
        }
    }
}
