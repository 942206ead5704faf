//! The expressions of `VSIM … FILTER`, such as `.year >= 1980 and .genre in ["drama", "comedy"]`.
//!
//! An expression is compiled to postfix order. It is false for an element that lacks any field that it names.

use std::borrow::Cow;

use adapter_api::error::{Outcome, Stop};
use serde_json::Value as Json;

use super::attributes;
use crate::command::legacy;

/// The limits on the length of an expression and on its nesting.
pub(super) const MAX_BYTES: usize = 64 << 10;
pub(super) const MAX_DEPTH: usize = 128;
/// The bytes of an expression that an error quotes.
const QUOTED: usize = 64;
/// The precedence of `**`, which alone associates to the right, and that of `not`.
const POWER: u8 = 5;
const NOT: u8 = 6;

type Operation = fn(&Value, &Value) -> f64;

/// The binary operators and their precedence. One that is a prefix of another comes after it.
const OPERATORS: &[(&str, u8, Operation)] = &[
    ("or", 0, |a, b| (a.is_true() || b.is_true()).into()),
    ("||", 0, |a, b| (a.is_true() || b.is_true()).into()),
    ("and", 1, |a, b| (a.is_true() && b.is_true()).into()),
    ("&&", 1, |a, b| (a.is_true() && b.is_true()).into()),
    ("==", 2, |a, b| a.equals(b).into()),
    ("!=", 2, |a, b| (!a.equals(b)).into()),
    (">=", 2, |a, b| (a.number() >= b.number()).into()),
    ("<=", 2, |a, b| (a.number() <= b.number()).into()),
    (">", 2, |a, b| (a.number() > b.number()).into()),
    ("<", 2, |a, b| (a.number() < b.number()).into()),
    ("in", 2, |a, b| a.is_in(b).into()),
    ("+", 3, |a, b| a.number() + b.number()),
    ("-", 3, |a, b| a.number() - b.number()),
    // The system's `pow` may differ between nodes in its last bit.
    ("**", POWER, |a, b| libm::pow(a.number(), b.number())),
    ("*", 4, |a, b| a.number() * b.number()),
    ("/", 4, |a, b| a.number() / b.number()),
    ("%", 4, |a, b| a.number() % b.number()),
];

/// A value. Booleans are the numbers 0 and 1.
#[derive(Clone, Debug)]
enum Value {
    Null,
    Number(f64),
    Text(Vec<u8>),
    List(Vec<Value>),
}

impl Value {
    /// `None` for an object, or a list that contains one.
    fn of_json(json: &Json) -> Option<Self> {
        Some(match json {
            Json::Null => Self::Null,
            Json::Bool(value) => Self::Number((*value).into()),
            Json::Number(number) => Self::Number(number.as_f64()?),
            Json::String(text) => Self::Text(text.clone().into_bytes()),
            Json::Array(items) => Self::List(items.iter().map(Self::of_json).collect::<Option<_>>()?),
            Json::Object(_) => return None,
        })
    }

    fn of_text(text: &[u8], version: u16) -> Option<Self> {
        match text {
            [b'[', ..] if !legacy::has_unicode_attributes(version) => {
                let items = attributes::items(text)?.into_iter().map(|item| Self::of_item(item, version));
                items.collect::<Option<_>>().map(Self::List)
            }
            _ => Self::of_item(text, version),
        }
    }

    /// A list in a list goes to the JSON parser, which limits the depth.
    fn of_item(text: &[u8], version: u16) -> Option<Self> {
        match text {
            [b'"', ..] => attributes::string(text, version).map(|text| Self::Text(text.into_owned())),
            [b'0'..=b'9', ..] | [b'-' | b'+', b'0'..=b'9', ..] => {
                fast_float2::parse(text).ok().map(Self::Number)
            }
            _ => Self::of_json(&serde_json::from_slice(text).ok()?),
        }
    }

    fn number(&self) -> f64 {
        match self {
            Self::Number(number) => *number,
            Self::Text(text) => fast_float2::parse(text).unwrap_or(0.0),
            Self::Null | Self::List(_) => 0.0,
        }
    }

    fn is_true(&self) -> bool {
        match self {
            Self::Null => false,
            Self::Number(number) => *number != 0.0,
            Self::Text(text) => !text.is_empty(),
            Self::List(_) => true,
        }
    }

    fn equals(&self, other: &Self) -> bool {
        match (self, other) {
            (Self::Text(one), Self::Text(other)) => one == other,
            (Self::Null, other) | (other, Self::Null) => matches!(other, Self::Null),
            _ => self.number() == other.number(),
        }
    }

    fn is_in(&self, container: &Self) -> bool {
        match (self, container) {
            (_, Self::List(items)) => items.iter().any(|item| self.equals(item)),
            (Self::Text(part), Self::Text(text)) => memchr::memmem::find(text, part).is_some(),
            _ => false,
        }
    }
}

enum Step {
    Constant(Value),
    Field(String),
    Not,
    Binary(Operation),
}

/// A compiled expression.
pub(super) struct Filter {
    steps: Vec<Step>,
    source_len: usize,
}

impl Filter {
    pub(super) fn parse(source: &[u8]) -> Outcome<Self> {
        if source.len() > MAX_BYTES {
            return Err(Stop::say(format!("ERR the FILTER expression is longer than {MAX_BYTES} bytes")));
        }
        let mut parser = Parser { rest: source, steps: Vec::new() };
        if parser.expression(0, 0).is_some() && parser.rest.trim_ascii().is_empty() {
            return Ok(Self { steps: parser.steps, source_len: source.len() });
        }
        let near = if parser.rest.is_empty() { source } else { parser.rest };
        let near = String::from_utf8_lossy(&near[..near.len().min(QUOTED)]).replace(['\r', '\n'], " ");
        Err(Stop::say(format!("ERR syntax error in FILTER expression near: {near}")))
    }

    /// Whether an element with these attributes passes. Adds the bytes that it processes to `work`.
    pub(super) fn matches(&self, attributes: &[u8], version: u16, work: &mut u64) -> bool {
        let fields = self.steps.iter().filter(|step| matches!(step, Step::Field(_))).count();
        *work += (self.source_len + fields * attributes.len()) as u64;
        let result = if attributes.is_empty() {
            None
        } else if legacy::parses_all_attributes(version) {
            let parsed: Json = serde_json::from_slice(attributes).unwrap_or_default();
            self.evaluate(&|name| Value::of_json(parsed.get(name)?))
        } else {
            self.evaluate(&|name| Value::of_text(attributes::field(attributes, name, version)?, version))
        };
        result == Some(true)
    }

    fn evaluate(&self, field: &dyn Fn(&str) -> Option<Value>) -> Option<bool> {
        let mut stack: Vec<Cow<'_, Value>> = Vec::new();
        for step in &self.steps {
            let value = match step {
                Step::Constant(value) => Cow::Borrowed(value),
                Step::Field(name) => Cow::Owned(field(name)?),
                Step::Not => Cow::Owned(Value::Number((!stack.pop()?.is_true()).into())),
                Step::Binary(operation) => {
                    let (right, left) = (stack.pop()?, stack.pop()?);
                    Cow::Owned(Value::Number(operation(&left, &right)))
                }
            };
            stack.push(value);
        }
        stack.pop().map(|value| value.is_true())
    }
}

/// A precedence-climbing parser. On an error, `rest` starts where it was found.
struct Parser<'a> {
    rest: &'a [u8],
    steps: Vec<Step>,
}

impl Parser<'_> {
    fn expression(&mut self, min_precedence: u8, depth: usize) -> Option<()> {
        if depth > MAX_DEPTH {
            return None;
        }
        self.operand(depth)?;
        while let Some((token, precedence, operation)) =
            OPERATORS.iter().find(|(token, ..)| self.after(token).is_some())
            && *precedence >= min_precedence
        {
            self.take(token);
            self.expression(precedence + u8::from(*precedence != POWER), depth + 1)?;
            self.steps.push(Step::Binary(*operation));
        }
        Some(())
    }

    fn operand(&mut self, depth: usize) -> Option<()> {
        let step = if self.take("(") {
            self.expression(0, depth + 1)?;
            return self.take(")").then_some(());
        } else if self.take("not") || self.take("!") {
            self.expression(NOT, depth + 1)?;
            Step::Not
        } else if self.take(".") {
            let is_in_name =
                |byte: &&u8| byte.is_ascii_alphanumeric() || b"_-".contains(byte) || !byte.is_ascii();
            let name = self.rest.split_off(..self.rest.iter().take_while(is_in_name).count())?;
            Step::Field(String::from_utf8_lossy(name).into_owned())
        } else if self.take("[") {
            Step::Constant(self.list()?)
        } else {
            Step::Constant(self.literal()?)
        };
        self.steps.push(step);
        Some(())
    }

    fn list(&mut self) -> Option<Value> {
        let mut items = Vec::new();
        while !self.take("]") {
            items.push(self.literal()?);
            if !self.take(",") {
                self.after("]")?;
            }
        }
        Some(Value::List(items))
    }

    fn literal(&mut self) -> Option<Value> {
        let words = [("null", Value::Null), ("true", Value::Number(1.0)), ("false", Value::Number(0.0))];
        if let Some((_, value)) = words.into_iter().find(|(word, _)| self.take(word)) {
            return Some(value);
        }
        self.rest = self.rest.trim_ascii_start();
        match self.rest {
            [b'"' | b'\'', ..] => self.text(),
            [b'0'..=b'9', ..] | [b'-', b'0'..=b'9', ..] => {
                let (number, len) = fast_float2::parse_partial(self.rest).ok()?;
                self.rest = &self.rest[len..];
                Some(Value::Number(number))
            }
            _ => None,
        }
    }

    /// A quoted string. A backslash escapes the next byte.
    fn text(&mut self) -> Option<Value> {
        let (quote, mut text) = (*self.rest.split_off_first()?, Vec::new());
        loop {
            match *self.rest.split_off_first()? {
                byte if byte == quote => return Some(Value::Text(text)),
                b'\\' => text.push(*self.rest.split_off_first()?),
                byte => text.push(byte),
            }
        }
    }

    /// The offset after `token`, if it comes next and is not the start of a longer word.
    fn after(&self, token: &str) -> Option<usize> {
        let rest = self.rest.trim_ascii_start().strip_prefix(token.as_bytes())?;
        let is_longer =
            token.starts_with(char::is_alphabetic) && rest.first().is_some_and(u8::is_ascii_alphabetic);
        (!is_longer).then_some(self.rest.len() - rest.len())
    }

    fn take(&mut self, token: &str) -> bool {
        self.after(token).map(|offset| self.rest = &self.rest[offset..]).is_some()
    }
}
