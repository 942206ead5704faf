//! `cjson.decode`.

use mlua::{MultiValue, Table, Value};

use super::MAX_DEPTH;
use crate::args::{Args, one};
use crate::number;

pub(super) fn decode(args: &Args<'_>) -> mlua::Result<MultiValue> {
    if args.count() != 1 {
        return Err(args.refuse(1, "expected 1 argument"));
    }
    let text = args.text(1)?;
    if text.len() >= 2 && (text[0] == 0 || text[1] == 0) {
        return Err(args.fail("JSON parser does not support UTF-16 or UTF-32"));
    }
    args.run.charge(text.len() as u64 / 4)?;
    let config = args.run.json.borrow();
    let (invalid, most) = (config.decode_invalid != 0, config.decode_max_depth.min(MAX_DEPTH));
    drop(config);
    let mut parser = Parser { args, text: &text, at: 0, invalid, most };
    let first = parser.next();
    let value = parser.value(first)?;
    let end = parser.next();
    if !matches!(end.kind, Kind::End) {
        return Err(parser.fail("the end", &end));
    }
    Ok(one(value))
}

enum Kind {
    ObjectBegin,
    ObjectEnd,
    ArrayBegin,
    ArrayEnd,
    String(Vec<u8>),
    Number(f64),
    Boolean(bool),
    Null,
    Colon,
    Comma,
    End,
    Error(&'static str),
}

struct Token {
    kind: Kind,
    at: usize,
}

struct Parser<'a> {
    args: &'a Args<'a>,
    text: &'a [u8],
    at: usize,
    /// Whether numbers may be infinite, hexadecimal and the like.
    invalid: bool,
    most: i32,
}

impl Parser<'_> {
    /// The text ends at a zero byte, as in C.
    fn byte(&self, at: usize) -> u8 {
        self.text.get(at).copied().unwrap_or(0)
    }

    fn fail(&self, expected: &str, found: &Token) -> mlua::Error {
        let name = match &found.kind {
            Kind::ObjectBegin => "T_OBJ_BEGIN",
            Kind::ObjectEnd => "T_OBJ_END",
            Kind::ArrayBegin => "T_ARR_BEGIN",
            Kind::ArrayEnd => "T_ARR_END",
            Kind::String(_) => "T_STRING",
            Kind::Number(_) => "T_NUMBER",
            Kind::Boolean(_) => "T_BOOLEAN",
            Kind::Null => "T_NULL",
            Kind::Colon => "T_COLON",
            Kind::Comma => "T_COMMA",
            Kind::End => "T_END",
            Kind::Error(text) => text,
        };
        self.args.fail(format!("Expected {expected} but found {name} at character {}", found.at + 1))
    }

    fn next(&mut self) -> Token {
        while matches!(self.byte(self.at), b' ' | b'\t' | b'\n' | b'\r') {
            self.at += 1;
        }
        let at = self.at;
        let single = |parser: &mut Self, kind| {
            parser.at += 1;
            kind
        };
        let kind = match self.byte(at) {
            b'{' => single(self, Kind::ObjectBegin),
            b'}' => single(self, Kind::ObjectEnd),
            b'[' => single(self, Kind::ArrayBegin),
            b']' => single(self, Kind::ArrayEnd),
            b',' => single(self, Kind::Comma),
            b':' => single(self, Kind::Colon),
            0 => Kind::End,
            b'"' => return self.string(),
            b'-' | b'0'..=b'9' => self.number(),
            _ => self.word(),
        };
        Token { kind, at }
    }

    fn word(&mut self) -> Kind {
        let words: [(&[u8], Kind); 3] =
            [(b"true", Kind::Boolean(true)), (b"false", Kind::Boolean(false)), (b"null", Kind::Null)];
        for (word, kind) in words {
            if self.text[self.at..].starts_with(word) {
                self.at += word.len();
                return kind;
            }
        }
        let begins = matches!(self.byte(self.at), b'+' | b'i' | b'I' | b'n' | b'N');
        if begins && self.invalid && self.is_invalid_number() {
            self.number()
        } else {
            Kind::Error("invalid token")
        }
    }

    fn number(&mut self) -> Kind {
        if !self.invalid && self.is_invalid_number() {
            return Kind::Error("invalid number");
        }
        match number::read_prefix(&self.text[self.at..]) {
            Some((n, length)) => {
                self.at += length;
                Kind::Number(n)
            }
            None => Kind::Error("invalid number"),
        }
    }

    /// Whether the next token is a number that C accepts but JSON does not.
    fn is_invalid_number(&self) -> bool {
        let at = match self.byte(self.at) {
            b'+' => return true,
            b'-' => self.at + 1,
            _ => self.at,
        };
        match self.byte(at) {
            b'0' => matches!(self.byte(at + 1), b'x' | b'X' | b'0'..=b'9'),
            0..=b'9' => false,
            _ => {
                let word: Vec<u8> = (at..at + 3).map(|at| self.byte(at).to_ascii_lowercase()).collect();
                word == b"inf" || word == b"nan"
            }
        }
    }

    fn string(&mut self) -> Token {
        let start = self.at;
        let mut text = Vec::new();
        self.at += 1;
        let error = |parser: &Self, text| Token { kind: Kind::Error(text), at: parser.at };
        loop {
            match self.byte(self.at) {
                b'"' => {
                    self.at += 1;
                    return Token { kind: Kind::String(text), at: start };
                }
                0 => return error(self, "unexpected end of string"),
                b'\\' if self.byte(self.at + 1) == b'u' => match self.unicode() {
                    Some((code, length)) => {
                        self.at += length;
                        push_code(code, &mut text);
                    }
                    None => return error(self, "invalid unicode escape code"),
                },
                b'\\' => {
                    let Some(byte) = unescape(self.byte(self.at + 1)) else {
                        return error(self, "invalid escape code");
                    };
                    text.push(byte);
                    self.at += 2;
                }
                byte => {
                    text.push(byte);
                    self.at += 1;
                }
            }
        }
    }

    fn hex(&self, at: usize) -> Option<u32> {
        (at..at + 4).try_fold(0, |n, at| Some(n * 16 + char::from(self.byte(at)).to_digit(16)?))
    }

    /// The code of `\uXXXX` here, or of a pair of surrogates, and how many bytes it takes.
    fn unicode(&self) -> Option<(u32, usize)> {
        let code = self.hex(self.at + 2)?;
        if code & 0xf800 != 0xd800 {
            return Some((code, 6));
        }
        if code & 0x400 != 0 || self.byte(self.at + 6) != b'\\' || self.byte(self.at + 7) != b'u' {
            return None;
        }
        let low = self.hex(self.at + 8).filter(|low| low & 0xfc00 == 0xdc00)?;
        Some(((((code & 0x3ff) << 10) | (low & 0x3ff)) + 0x1_0000, 12))
    }

    /// Parses the value that starts with `token`. Uses an explicit stack of open tables, because the native stack is
    /// small.
    fn value(&mut self, mut token: Token) -> mlua::Result<Value> {
        let mut open: Vec<Open> = Vec::new();
        loop {
            self.args.run.charge(10)?;
            self.args.run.check_memory(self.args.lua)?;
            let mut done = match token.kind {
                Kind::String(text) => self.args.string(text)?,
                Kind::Number(n) => Value::Number(n),
                Kind::Boolean(b) => Value::Boolean(b),
                Kind::Null => Value::NULL,
                Kind::ObjectBegin | Kind::ArrayBegin => match self.begin(&token, &mut open)? {
                    ValueStart::Empty(table) => table,
                    ValueStart::First(first) => {
                        token = first;
                        continue;
                    }
                },
                _ => return Err(self.fail("value", &token)),
            };
            // Add the value, and close every table that ends after it.
            loop {
                match self.add(done, &mut open)? {
                    Added::Whole(value) => return Ok(value),
                    Added::Next(next) => {
                        token = next;
                        break;
                    }
                    Added::Closed(table) => done = table,
                }
            }
        }
    }

    fn begin(&mut self, token: &Token, open: &mut Vec<Open>) -> mlua::Result<ValueStart> {
        let depth = open.len() as i32 + 1;
        if depth > self.most {
            let text = format!("Found too many nested data structures ({depth}) at character {}", self.at);
            return Err(self.args.fail(text));
        }
        let table = self.args.lua.create_table()?;
        if matches!(token.kind, Kind::ArrayBegin) && self.args.run.json.borrow().mark_arrays != 0 {
            // Each array has its own, so that a script cannot change what later ones see.
            table.set_metatable(Some(self.args.lua.create_table_from([(super::ARRAY_MARK, true)])?))?;
        }
        let first = self.next();
        match (&token.kind, &first.kind) {
            (Kind::ObjectBegin, Kind::ObjectEnd) | (Kind::ArrayBegin, Kind::ArrayEnd) => {
                return Ok(ValueStart::Empty(Value::Table(table)));
            }
            _ => {}
        }
        if matches!(token.kind, Kind::ArrayBegin) {
            open.push(Open { table, key: None, count: 0 });
            return Ok(ValueStart::First(first));
        }
        let key = self.key(first)?;
        open.push(Open { table, key: Some(key), count: 0 });
        Ok(ValueStart::First(self.next()))
    }

    /// A key and the colon after it.
    fn key(&mut self, token: Token) -> mlua::Result<Value> {
        let Kind::String(key) = token.kind else { return Err(self.fail("object key string", &token)) };
        let key = self.args.string(key)?;
        let colon = self.next();
        if !matches!(colon.kind, Kind::Colon) {
            return Err(self.fail("colon", &colon));
        }
        Ok(key)
    }

    /// Puts a value into the innermost open table, and reads on.
    fn add(&mut self, value: Value, open: &mut Vec<Open>) -> mlua::Result<Added> {
        let Some(inner) = open.last_mut() else { return Ok(Added::Whole(value)) };
        let is_object = inner.key.is_some();
        inner.count += 1;
        match inner.key.take() {
            Some(key) => inner.table.raw_set(key, value)?,
            None => inner.table.raw_set(inner.count, value)?,
        }
        let after = self.next();
        match (&after.kind, is_object) {
            (Kind::ObjectEnd, true) | (Kind::ArrayEnd, false) => {
                let closed = open.pop().map_or(Value::Nil, |inner| Value::Table(inner.table));
                Ok(Added::Closed(closed))
            }
            (Kind::Comma, true) => {
                let token = self.next();
                inner.key = Some(self.key(token)?);
                Ok(Added::Next(self.next()))
            }
            (Kind::Comma, false) => Ok(Added::Next(self.next())),
            (_, true) => Err(self.fail("comma or object end", &after)),
            (_, false) => Err(self.fail("comma or array end", &after)),
        }
    }
}

/// A table that is not closed yet.
struct Open {
    table: Table,
    /// The key of the value being parsed; `None` in an array.
    key: Option<Value>,
    count: i64,
}

enum ValueStart {
    Empty(Value),
    /// The token of its first value.
    First(Token),
}

enum Added {
    /// There was no open table.
    Whole(Value),
    /// The token of the next value.
    Next(Token),
    /// The table is complete.
    Closed(Value),
}

fn unescape(byte: u8) -> Option<u8> {
    Some(match byte {
        b'"' | b'\\' | b'/' => byte,
        b'b' => 0x08,
        b't' => b'\t',
        b'n' => b'\n',
        b'f' => 0x0c,
        b'r' => b'\r',
        _ => return None,
    })
}

fn push_code(code: u32, into: &mut Vec<u8>) {
    if let Some(character) = char::from_u32(code) {
        into.extend_from_slice(character.encode_utf8(&mut [0; 4]).as_bytes());
    }
}
