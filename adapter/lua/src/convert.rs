//! Replies as Lua values, and Lua values as replies.

use std::borrow::Cow;

use mlua::{Lua, LuaString, RegistryKey, Table, Value};
use smallvec::SmallVec;

use crate::args::{BYTES_PARSED, as_number, as_text, type_name};
use crate::run::Run;
use crate::{Reply, legacy, number};

/// The maximum nesting of a script's reply. Redis allows a few thousand levels, until Lua's stack is full, but code
/// that traverses a reply uses native stack for each level.
pub(crate) const MAX_DEPTH: usize = 300;
/// The fixed cost of converting a value, and the extra cost of a table, which is probed for special fields.
const VALUE: u64 = 20;
const TABLE: u64 = 200;

/// Converts a reply into the return value of `redis.call`.
pub(crate) fn to_lua(lua: &Lua, run: &Run, reply: Reply) -> mlua::Result<Value> {
    run.check_memory(lua)?;
    let resp3 = run.resp3.get();
    Ok(match reply {
        Reply::Status(text) => single(lua, "ok", string(lua, run, text.as_bytes())?)?,
        Reply::Error(text) => Value::Table(command_error(lua, text.as_bytes())?),
        Reply::Integer(n) => Value::Number(n as f64),
        Reply::Double(n) if resp3 => single(lua, "double", Value::Number(n))?,
        Reply::Double(n) => string(lua, run, number::shortest(n).as_bytes())?,
        Reply::Boolean(b) if resp3 => Value::Boolean(b),
        Reply::Boolean(b) => Value::Number(f64::from(u8::from(b))),
        Reply::Bulk(bytes) => string(lua, run, &bytes)?,
        Reply::BigNumber(bytes) if resp3 => single(lua, "big_number", string(lua, run, &bytes)?)?,
        Reply::BigNumber(bytes) => string(lua, run, &bytes)?,
        Reply::Decimal(digits) if resp3 => {
            let number = std::str::from_utf8(&digits).ok().and_then(|digits| digits.parse().ok());
            single(lua, "double", Value::Number(number.unwrap_or(f64::NAN)))?
        }
        Reply::Decimal(digits) => string(lua, run, &digits)?,
        Reply::Verbatim(bytes) if resp3 => verbatim(lua, run, &bytes)?,
        Reply::Verbatim(bytes) => string(lua, run, &bytes)?,
        Reply::Null | Reply::NullArray if resp3 => Value::Nil,
        Reply::Null | Reply::NullArray => Value::Boolean(false),
        Reply::Array(items) | Reply::Push(items) => list(lua, run, items)?,
        Reply::Map(entries) | Reply::Lists(entries) if resp3 => map(lua, run, entries)?,
        Reply::Set(items) if resp3 => set(lua, run, items)?,
        Reply::Set(items) => list(lua, run, items)?,
        Reply::Pairs(entries) if resp3 => nested(lua, run, entries)?,
        Reply::Lists(entries) => nested(lua, run, entries)?,
        // No command that a script can call returns attributes.
        Reply::Attributed(both) => to_lua(lua, run, both.1)?,
        Reply::ByProtocol(both) => to_lua(lua, run, if resp3 { both.1 } else { both.0 })?,
        Reply::Map(entries) | Reply::Pairs(entries) => {
            list(lua, run, entries.into_iter().flat_map(|(k, v)| [k, v]).collect())?
        }
    })
}

/// A list of two-element lists.
fn nested(lua: &Lua, run: &Run, entries: Vec<(Reply, Reply)>) -> mlua::Result<Value> {
    list(lua, run, entries.into_iter().map(|(key, value)| Reply::Array(vec![key, value])).collect())
}

fn string(lua: &Lua, run: &Run, bytes: &[u8]) -> mlua::Result<Value> {
    run.charge_bytes(bytes.len())?;
    if !legacy::checks_memory_in_allocator(run.model) {
        run.check_fits(bytes.len())?;
    }
    Ok(Value::String(lua.create_string(bytes)?))
}

fn single(lua: &Lua, field: &str, value: Value) -> mlua::Result<Value> {
    let table = lua.create_table()?;
    table.raw_set(field, value)?;
    Ok(Value::Table(table))
}

fn verbatim(lua: &Lua, run: &Run, bytes: &[u8]) -> mlua::Result<Value> {
    let parts = lua.create_table()?;
    parts.raw_set("string", string(lua, run, bytes)?)?;
    parts.raw_set("format", "txt")?;
    single(lua, "verbatim_string", Value::Table(parts))
}

fn list(lua: &Lua, run: &Run, items: Vec<Reply>) -> mlua::Result<Value> {
    run.charge(items.len() as u64)?;
    // In RESP3 an element can be nil, and then the length of a table depends on its layout.
    let table = run.list(lua, if run.resp3.get() { 0 } else { items.len() })?;
    for (at, item) in items.into_iter().enumerate() {
        table.raw_set(at + 1, to_lua(lua, run, item)?)?;
    }
    Ok(Value::Table(table))
}

fn map(lua: &Lua, run: &Run, entries: Vec<(Reply, Reply)>) -> mlua::Result<Value> {
    run.charge(entries.len() as u64)?;
    let table = lua.create_table()?;
    for (key, value) in entries {
        table.raw_set(to_lua(lua, run, key)?, to_lua(lua, run, value)?)?;
    }
    single(lua, "map", Value::Table(table))
}

fn set(lua: &Lua, run: &Run, items: Vec<Reply>) -> mlua::Result<Value> {
    run.charge(items.len() as u64)?;
    let table = lua.create_table()?;
    for item in items {
        table.raw_set(to_lua(lua, run, item)?, true)?;
    }
    single(lua, "set", Value::Table(table))
}

/// The table for a command's error; the statistics have counted it already.
pub(crate) fn command_error(lua: &Lua, text: &[u8]) -> mlua::Result<Table> {
    let mut coded = Vec::with_capacity(text.len() + 1);
    coded.push(b'-');
    coded.extend_from_slice(text);
    let table = error_table(lua, &coded)?;
    table.raw_set("ignore_error_stats_update", true)?;
    Ok(table)
}

/// Builds `{err = 'CODE text'}`. A text of the form `-CODE text` supplies its own code; otherwise the code is ERR.
pub(crate) fn error_table(lua: &Lua, text: &[u8]) -> mlua::Result<Table> {
    let text = until_nul(text);
    let (code, message) = match text.strip_prefix(b"-") {
        Some(coded) => match memchr::memchr(b' ', coded) {
            Some(at) => (&coded[..at], &coded[at + 1..]),
            None => (&b"ERR"[..], coded),
        },
        None => (&b"ERR"[..], text),
    };
    let table = lua.create_table()?;
    table.raw_set("err", lua.create_string([code, b" ", trim_lines(message)].concat())?)?;
    Ok(table)
}

/// Redis handles these texts as C strings.
fn until_nul(text: &[u8]) -> &[u8] {
    &text[..memchr::memchr(0, text).unwrap_or(text.len())]
}

fn trim_lines(mut text: &[u8]) -> &[u8] {
    while let [b'\r' | b'\n', rest @ ..] | [rest @ .., b'\r' | b'\n'] = text {
        text = rest;
    }
    text
}

/// Replaces line breaks with spaces, so that the text fits on one RESP line.
fn line(text: &[u8]) -> Cow<'static, str> {
    let text: Vec<u8> = text.iter().map(|b| if matches!(b, b'\r' | b'\n') { b' ' } else { *b }).collect();
    Cow::Owned(String::from_utf8_lossy(&text).into_owned())
}

/// A single-line error reply, with trailing line breaks removed.
pub(crate) fn error_reply(text: &[u8]) -> Reply {
    let mut text = until_nul(text);
    while let [rest @ .., b'\r' | b'\n'] = text {
        text = rest;
    }
    Reply::Error(line(text))
}

/// A partly converted table. An explicit stack of these avoids recursion on the small native stack.
enum Open {
    List { table: Table, items: Vec<Reply> },
    Map { table: Table, keys: std::vec::IntoIter<Key>, value: Option<Value>, flat: Vec<Reply> },
    Set { keys: std::vec::IntoIter<Key>, items: Vec<Reply> },
}

/// The first step of converting a value: a complete reply, or a table to descend into.
enum ValueStart {
    Whole(Reply),
    Open(Open),
}

/// The reply for what a script returns.
pub(crate) fn to_reply(lua: &Lua, run: &Run, value: &Value) -> mlua::Result<Reply> {
    let mut open: SmallVec<Open, 4> = SmallVec::new();
    let mut begun = begin(lua, run, value, 0)?;
    // A table may be referenced many times and is copied each time, so the total size is checked.
    let mut size = 0;
    loop {
        let mut whole = match begun {
            ValueStart::Whole(reply) => {
                size += size_of::<Reply>() + reply.size();
                run.check_reply(size)?;
                Some(reply)
            }
            ValueStart::Open(table) => {
                size += size_of::<Reply>();
                open.push(table);
                None
            }
        };
        begun = loop {
            let Some(inner) = open.last_mut() else { return Ok(whole.unwrap_or(Reply::Null)) };
            if let Some(reply) = whole.take() {
                inner.add(reply);
            }
            match inner.next(lua)? {
                Some(value) => break begin(lua, run, &value, open.len())?,
                None => whole = open.pop().map(Open::close),
            }
        };
    }
}

impl Open {
    fn add(&mut self, reply: Reply) {
        match self {
            Self::List { items, .. } | Self::Set { items, .. } => items.push(reply),
            Self::Map { flat, .. } => flat.push(reply),
        }
    }

    /// The next value to convert; none at the end.
    fn next(&mut self, lua: &Lua) -> mlua::Result<Option<Value>> {
        Ok(match self {
            Self::List { table, items } => {
                Some(table.raw_get::<Value>(items.len() + 1)?).filter(|item| !matches!(item, Value::Nil))
            }
            Self::Set { keys, .. } => keys.next().map(|key| key.to_lua(lua)).transpose()?,
            Self::Map { table, keys, value, .. } => match value.take() {
                Some(value) => Some(value),
                None => match keys.next() {
                    Some(key) => {
                        let key = key.to_lua(lua)?;
                        *value = Some(table.raw_get(&key)?);
                        Some(key)
                    }
                    None => None,
                },
            },
        })
    }

    fn close(self) -> Reply {
        match self {
            Self::List { items, .. } => Reply::Array(items),
            Self::Set { items, .. } => Reply::Set(items),
            Self::Map { flat, .. } => {
                let mut flat = flat.into_iter();
                Reply::Map(std::iter::from_fn(|| Some((flat.next()?, flat.next()?))).collect())
            }
        }
    }
}

fn begin(lua: &Lua, run: &Run, value: &Value, depth: usize) -> mlua::Result<ValueStart> {
    run.charge(VALUE)?;
    if depth > MAX_DEPTH {
        return Ok(ValueStart::Whole(Reply::error("ERR reached lua stack limit")));
    }
    Ok(ValueStart::Whole(match value {
        Value::String(text) => {
            run.check_reply(text.as_bytes().len())?;
            run.charge_bytes(text.as_bytes().len())?;
            Reply::bulk(&text.as_bytes())
        }
        Value::Boolean(b) if run.resp3.get() => Reply::Boolean(*b),
        Value::Boolean(true) => Reply::Integer(1),
        Value::Integer(n) => Reply::Integer(*n),
        Value::Number(n) => Reply::Integer(number::truncate(*n)),
        Value::Table(table) => return begin_table(lua, run, table),
        _ => Reply::Null,
    }))
}

fn begin_table(lua: &Lua, run: &Run, table: &Table) -> mlua::Result<ValueStart> {
    run.charge(TABLE)?;
    let scan = |text: &LuaString| run.charge_current(text.as_bytes().len() as u64 / BYTES_PARSED);
    if let Value::String(text) = table.raw_get("err")? {
        scan(&text)?;
        return Ok(ValueStart::Whole(error_reply(&text.as_bytes())));
    }
    if let Value::String(text) = table.raw_get("ok")? {
        scan(&text)?;
        return Ok(ValueStart::Whole(Reply::Status(line(until_nul(&text.as_bytes())))));
    }
    if let Some(n) = as_number(&table.raw_get("double")?) {
        return Ok(ValueStart::Whole(Reply::Double(n)));
    }
    if let Value::String(text) = table.raw_get("big_number")? {
        scan(&text)?;
        let digits = line(&text.as_bytes()).into_owned();
        return Ok(ValueStart::Whole(Reply::BigNumber(digits.into_bytes().into())));
    }
    if let Value::Table(parts) = table.raw_get("verbatim_string")?
        && let (Value::String(_), Value::String(text)) = (parts.raw_get("format")?, parts.raw_get("string")?)
    {
        scan(&text)?;
        return Ok(ValueStart::Whole(Reply::Verbatim(text.as_bytes().to_vec().into())));
    }
    if let Value::Table(entries) = table.raw_get("map")? {
        let keys = ordered(lua, run, &entries)?.into_iter();
        return Ok(ValueStart::Open(Open::Map { table: entries, keys, value: None, flat: Vec::new() }));
    }
    if let Value::Table(members) = table.raw_get("set")? {
        let keys = ordered(lua, run, &members)?.into_iter();
        return Ok(ValueStart::Open(Open::Set { keys, items: Vec::new() }));
    }
    Ok(ValueStart::Open(Open::List { table: table.clone(), items: Vec::new() }))
}

/// A table key copied out of Lua, because Rust can hold only a few thousand handles to Lua values.
pub(crate) enum Key {
    Text(Vec<u8>),
    Number(f64),
    Boolean(bool),
    /// The name of its type, and the object unless the cost model is older.
    Object(&'static str, Option<RegistryKey>),
}

impl Key {
    pub(crate) fn to_lua(&self, lua: &Lua) -> mlua::Result<Value> {
        Ok(match self {
            Self::Text(text) => Value::String(lua.create_string(text)?),
            Self::Number(n) => Value::Number(*n),
            Self::Boolean(b) => Value::Boolean(*b),
            Self::Object(_, Some(object)) => lua.registry_value(object)?,
            Self::Object(_, None) => Value::Nil,
        })
    }
}

/// The keys of a table in Lua's order.
pub(crate) fn keys(lua: &Lua, run: &Run, table: &Table) -> mlua::Result<Vec<Key>> {
    let mut keys = Vec::new();
    for entry in table.pairs::<Value, Value>() {
        run.charge(60)?;
        let (key, _) = entry?;
        keys.push(match &key {
            Value::String(text) => {
                run.charge_bytes(text.as_bytes().len())?;
                Key::Text(text.as_bytes().to_vec())
            }
            Value::Boolean(b) => Key::Boolean(*b),
            other => match as_number(other) {
                Some(n) => Key::Number(n),
                None => {
                    let object =
                        (!legacy::hashes_addresses(run.model)).then(|| lua.create_registry_value(other));
                    Key::Object(type_name(other), object.transpose()?)
                }
            },
        });
    }
    Ok(keys)
}

/// The keys of a table, for a caller that converts each of them.
pub(crate) fn ordered(lua: &Lua, run: &Run, table: &Table) -> mlua::Result<Vec<Key>> {
    let keys = keys(lua, run, table)?;
    if legacy::hashes_addresses(run.model) && keys.iter().any(|key| matches!(key, Key::Object(..))) {
        return Err(mlua::Error::RuntimeError(legacy::UNORDERED.to_owned()));
    }
    Ok(keys)
}

/// Converts an error raised by a script, as returned by the error handler, into a reply.
pub(crate) fn raised_reply(value: &Value, name: &str) -> Reply {
    let Value::Table(table) = value else {
        let text = as_text(value).map_or_else(|| b"execution failure".to_vec(), |text| text.to_vec());
        let text =
            [b"ERR Error running script ", name.as_bytes(), b", ", &text[..text.len().min(100)]].concat();
        return error_reply(&text);
    };
    let field =
        |name: &str| table.get::<Value>(name).ok().as_ref().and_then(as_text).map(|text| text.to_vec());
    let mut text = field("err").unwrap_or_else(|| b"ERR unknown error".to_vec());
    text.truncate(until_nul(&text).len());
    if let (Some(source), Some(line)) = (field("source"), field("line")) {
        text.extend_from_slice(format!(" script: {name}, on ").as_bytes());
        text.extend_from_slice(&[&source[..], b":", &line, b"."].concat());
    }
    error_reply(&text)
}
