//! Argument checks for library functions, with the same errors as Lua's standard library.

use std::ops::Deref;

use mlua::{BorrowedBytes, Lua, MultiValue, Table, Value};

use crate::number::{self, Digits};
use crate::run::Run;

/// The arguments that the price of a call includes, and the cost of each other one.
const FREE_ARGUMENTS: usize = 8;
const ARGUMENT: u64 = 3;
/// The cost of an argument with a fraction, which the function may have to format.
const FLOAT_ARGUMENT: u64 = 40;
/// Bytes that cost one instruction when they are parsed.
pub(crate) const BYTES_PARSED: u64 = 4;

/// The arguments of one call. Positions count from 1, as in Lua.
pub(crate) struct Args<'a> {
    pub(crate) lua: &'a Lua,
    pub(crate) run: &'a Run,
    values: &'a [Value],
    /// The stack level of the script's calling frame.
    caller: usize,
}

/// The bytes of a string argument, or of a number written out.
pub(crate) enum Text {
    Lent(BorrowedBytes),
    Made(Digits),
}

impl Deref for Text {
    type Target = [u8];

    fn deref(&self) -> &[u8] {
        match self {
            Self::Lent(bytes) => bytes,
            Self::Made(bytes) => bytes,
        }
    }
}

/// The number of a numeric value.
pub(crate) fn as_number(value: &Value) -> Option<f64> {
    match value {
        Value::Integer(n) => Some(*n as f64),
        Value::Number(n) => Some(*n),
        _ => None,
    }
}

/// The bytes of a string, or of a number as Lua writes it.
pub(crate) fn as_text(value: &Value) -> Option<Text> {
    match value {
        Value::String(text) => Some(Text::Lent(text.as_bytes())),
        other => as_number(other).map(|n| Text::Made(number::lua_text(n))),
    }
}

/// The name of a value's type as scripts see it.
pub(crate) fn type_name(value: &Value) -> &'static str {
    match value {
        Value::Nil => "nil",
        Value::Boolean(_) => "boolean",
        Value::Integer(_) | Value::Number(_) => "number",
        Value::String(_) => "string",
        Value::Table(_) => "table",
        Value::Function(_) => "function",
        Value::Thread(_) => "thread",
        _ => "userdata",
    }
}

impl<'a> Args<'a> {
    pub(crate) fn new(lua: &'a Lua, run: &'a Run, values: &'a [Value]) -> Self {
        Self { lua, run, values, caller: 1 }
    }

    /// Charges and calls a library function. Its runtime errors can be caught; a memory error terminates the run.
    pub(crate) fn call<R>(&self, function: fn(&Args<'_>) -> mlua::Result<R>) -> mlua::Result<R> {
        if let Some(more) = self.values.get(FREE_ARGUMENTS..) {
            let price = |value| if matches!(value, &Value::Number(_)) { FLOAT_ARGUMENT } else { ARGUMENT };
            self.run.charge_current(more.iter().map(price).sum())?;
        }
        self.run.native(self.lua, || function(self)).or_else(|error| {
            // It may have read its arguments without paying, and quoted them.
            let texts = self.values.iter().filter_map(Value::as_string);
            self.run
                .charge_current(texts.map(|text| text.as_bytes().len() as u64).sum::<u64>() / BYTES_PARSED)?;
            Err(match error {
                mlua::Error::MemoryError(_) => self.run.out_of_memory(),
                mlua::Error::RuntimeError(text) => self.fail(text),
                other => other,
            })
        })
    }

    /// The same arguments, for a function that scripts call through a wrapper written in Lua.
    pub(crate) fn wrapped(&self) -> Self {
        Self { caller: self.caller + 1, ..*self }
    }

    pub(crate) fn count(&self) -> usize {
        self.values.len()
    }

    pub(crate) fn all(&self) -> &'a [Value] {
        self.values
    }

    /// The argument; nil if there is none.
    pub(crate) fn get(&self, at: usize) -> &Value {
        self.values.get(at - 1).unwrap_or(&Value::Nil)
    }

    pub(crate) fn is_none_or_nil(&self, at: usize) -> bool {
        matches!(self.get(at), Value::Nil)
    }

    pub(crate) fn text(&self, at: usize) -> mlua::Result<Text> {
        as_text(self.get(at)).ok_or_else(|| self.type_error(at, "string"))
    }

    pub(crate) fn number(&self, at: usize) -> mlua::Result<f64> {
        self.to_number(self.get(at))?.ok_or_else(|| self.type_error(at, "number"))
    }

    /// Converts a number or a numeric string.
    pub(crate) fn to_number(&self, value: &Value) -> mlua::Result<Option<f64>> {
        let Value::String(text) = value else { return Ok(as_number(value)) };
        let text = text.as_bytes();
        self.run.charge_current(text.len() as u64 / BYTES_PARSED).map(|()| number::parse(&text))
    }

    /// Truncates a numeric argument, as Lua does.
    pub(crate) fn integer(&self, at: usize) -> mlua::Result<i64> {
        Ok(number::truncate(self.number(at)?))
    }

    pub(crate) fn integer_or(&self, at: usize, default: i64) -> mlua::Result<i64> {
        if self.is_none_or_nil(at) { Ok(default) } else { self.integer(at) }
    }

    pub(crate) fn table(&self, at: usize) -> mlua::Result<&Table> {
        match self.get(at) {
            Value::Table(table) => Ok(table),
            _ => Err(self.type_error(at, "table")),
        }
    }

    /// The error for an argument of the wrong type.
    pub(crate) fn type_error(&self, at: usize, expected: &str) -> mlua::Error {
        let got = if at > self.values.len() { "no value" } else { type_name(self.get(at)) };
        self.refuse(at, &format!("{expected} expected, got {got}"))
    }

    /// A `bad argument` error, with the name under which the function was called.
    pub(crate) fn refuse(&self, at: usize, reason: &str) -> mlua::Error {
        let names = self.lua.inspect_stack(0, |frame| {
            let names = frame.names();
            (names.name.map(|n| n.into_owned()), names.name_what == Some("method"))
        });
        let (name, method) = names.unwrap_or_default();
        let name = name.unwrap_or_else(|| "?".to_owned());
        if method && at == 1 {
            return self.fail(format!("calling '{name}' on bad self ({reason})"));
        }
        let at = if method { at - 1 } else { at };
        self.fail(format!("bad argument #{at} to '{name}' ({reason})"))
    }

    /// An error prefixed with the caller's source position.
    pub(crate) fn fail(&self, text: impl AsRef<[u8]>) -> mlua::Error {
        let mut message = position(self.lua, self.caller);
        message.extend_from_slice(text.as_ref());
        self.run.raise_text(self.lua, message)
    }

    pub(crate) fn string(&self, bytes: impl AsRef<[u8]>) -> mlua::Result<Value> {
        self.run.charge_bytes(bytes.as_ref().len())?;
        Ok(Value::String(self.lua.create_string(bytes)?))
    }

    pub(crate) fn one_string(&self, bytes: impl AsRef<[u8]>) -> mlua::Result<MultiValue> {
        Ok(one(self.string(bytes)?))
    }
}

/// A single result.
pub(crate) fn one(value: Value) -> MultiValue {
    MultiValue::from_iter([value])
}

/// `user_script:3: ` for the function at this level of the stack; nothing if it has no lines.
pub(crate) fn position(lua: &Lua, level: usize) -> Vec<u8> {
    lua.inspect_stack(level, |frame| {
        let line = frame.current_line().filter(|line| *line > 0)?;
        Some(format!("{}:{line}: ", frame.source().short_src?).into_bytes())
    })
    .flatten()
    .unwrap_or_default()
}
