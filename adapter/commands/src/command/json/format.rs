//! JSON serialization. The compact output is the storage format, so it must not change.

use adapter_api::error::{Outcome, Stop};
use serde_json::{Number, Value};

use super::budget::Budget;

/// The whitespace that `JSON.GET` asks for; none by default.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) struct Style<'a> {
    /// Once for each level, after a newline.
    pub(super) indent: &'a [u8],
    pub(super) newline: &'a [u8],
    /// After a colon.
    pub(super) space: &'a [u8],
}

/// The compact text of a value.
pub(super) fn compact(value: &Value, budget: &mut Budget) -> Outcome<Vec<u8>> {
    let mut writer = Writer::new(Style::default(), budget);
    writer.value(value)?;
    Ok(writer.text)
}

/// Collects text, and counts the work.
pub(super) struct Writer<'a> {
    pub(super) text: Vec<u8>,
    /// How many values were written.
    pub(super) values: usize,
    style: Style<'a>,
    depth: usize,
    pub(super) budget: &'a mut Budget,
}

impl<'a> Writer<'a> {
    pub(super) fn new(style: Style<'a>, budget: &'a mut Budget) -> Self {
        Self { text: Vec::new(), values: 0, style, depth: 0, budget }
    }

    pub(super) fn value(&mut self, value: &Value) -> Outcome<()> {
        self.values += 1;
        self.budget.spend(1)?;
        match value {
            Value::Null => self.text.extend_from_slice(b"null"),
            Value::Bool(true) => self.text.extend_from_slice(b"true"),
            Value::Bool(false) => self.text.extend_from_slice(b"false"),
            Value::Number(number) => self.number(number),
            Value::String(string) => self.string(string)?,
            Value::Array(items) => self.array(items)?,
            Value::Object(members) => {
                self.object(members.iter().map(|(name, value)| (name.as_str(), value)), Self::value)?;
            }
        }
        Ok(())
    }

    pub(super) fn array<'v>(&mut self, items: impl IntoIterator<Item = &'v Value>) -> Outcome<()> {
        self.container(*b"[]", items, Self::value)
    }

    /// An object whose values are written by a function.
    pub(super) fn object<'n, T>(
        &mut self,
        members: impl IntoIterator<Item = (&'n str, T)>,
        mut write: impl FnMut(&mut Self, T) -> Outcome<()>,
    ) -> Outcome<()> {
        self.container(*b"{}", members, |writer, (name, value)| {
            writer.string(name)?;
            writer.text.push(b':');
            writer.whitespace(writer.style.space, 1)?;
            write(writer, value)
        })
    }

    fn container<T>(
        &mut self,
        [open, close]: [u8; 2],
        items: impl IntoIterator<Item = T>,
        mut write: impl FnMut(&mut Self, T) -> Outcome<()>,
    ) -> Outcome<()> {
        self.text.push(open);
        self.depth += 1;
        let mut is_empty = true;
        for item in items {
            if !std::mem::take(&mut is_empty) {
                self.text.push(b',');
            }
            self.line_break()?;
            write(self, item)?;
        }
        self.depth -= 1;
        if !is_empty {
            self.line_break()?;
        }
        self.text.push(close);
        Ok(())
    }

    fn line_break(&mut self) -> Outcome<()> {
        self.whitespace(self.style.newline, 1)?;
        self.whitespace(self.style.indent, self.depth)
    }

    fn whitespace(&mut self, bytes: &[u8], times: usize) -> Outcome<()> {
        if !bytes.is_empty() {
            self.budget.spend_bytes(bytes.len() * times)?;
            (0..times).for_each(|_| self.text.extend_from_slice(bytes));
        }
        Ok(())
    }

    fn string(&mut self, string: &str) -> Outcome<()> {
        let start = self.text.len();
        serde_json::to_writer(&mut self.text, string).map_err(|error| Stop::say(format!("ERR {error}")))?;
        self.budget.spend_bytes(self.text.len() - start)
    }

    /// Formats numbers directly, because the exponent format of `serde_json` varies between releases.
    fn number(&mut self, number: &Number) {
        let (mut integer, mut float) = (itoa::Buffer::new(), ryu::Buffer::new());
        let digits = match number.as_i128() {
            Some(number) => integer.format(number),
            None => float.format(number.as_f64().unwrap_or_default()),
        };
        self.text.extend_from_slice(digits.as_bytes());
    }
}
