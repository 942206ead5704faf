//! Rewrites RedisJSON's path syntax to RFC 9535.
//!
//! | RedisJSON | RFC 9535 |
//! |---|---|
//! | `.first-name`, `.0` | `['first-name']`, `['0']` |
//! | `.[0]` | `[0]` |
//! | `a =~ b` | `search(a, b)` |
//! | `@.* == b`, which holds if it does for any value | `value(@[*][0:0:0]) == b`; the empty slice is a marker |
//! | a control character in a string | its escape |
//!
//! The RFC's integers end at 2^53, so each number in a filter is replaced by its index in a list.

use std::iter::Peekable;
use std::str::Chars;

use adapter_api::error::{Outcome, Stop};
use serde_json::Value;

/// The maximum nesting depth of brackets and parentheses.
pub(super) const MAX_NESTING: usize = 16;
/// The maximum nesting depth of function calls.
pub(super) const MAX_CALL_NESTING: usize = 3;
/// The parser may read the arguments of a call this many times.
const READS_PER_CALL: usize = 6;

/// The whole path, or what is inside a pair of brackets or parentheses.
#[derive(Default)]
struct Level {
    is_parenthesized: bool,
    is_filter: bool,
    /// Where the current comparison starts in the output.
    operand: usize,
    /// Whether a `search(` is still open.
    is_searching: bool,
    /// Whether the operand follows a comparison operator.
    is_compared: bool,
}

struct Rewriter<'a> {
    input: Peekable<Chars<'a>>,
    output: String,
    numbers: Vec<Value>,
    level: Level,
    outer: Vec<Level>,
    marks_operands: bool,
    /// Where the last token that can select several values starts in the output.
    plural: usize,
}

/// The path in standard syntax, and its numbers; none if it is malformed.
pub(super) fn to_standard(path: &str, marks_operands: bool) -> Option<(String, Vec<Value>)> {
    let mut rewriter = Rewriter {
        input: path.chars().peekable(),
        output: String::new(),
        numbers: Vec::new(),
        level: Level::default(),
        outer: Vec::new(),
        marks_operands,
        plural: 0,
    };
    while let Some(first) = rewriter.input.next() {
        rewriter.token(first)?;
    }
    Some((rewriter.output.trim_end_matches(' ').to_owned(), rewriter.numbers))
}

impl Rewriter<'_> {
    fn token(&mut self, first: char) -> Option<()> {
        if matches!((first, self.input.peek()), ('*' | ':' | '?', _) | ('.', Some('.' | '*'))) {
            self.plural = self.output.len();
        }
        match first {
            '\'' | '"' => self.string(first)?,
            '.' => self.member()?,
            '[' | '(' => {
                self.output.push(first);
                let (is_parenthesized, operand) = (first == '(', self.output.len());
                let inner =
                    Level { is_parenthesized, is_filter: is_parenthesized, operand, ..Level::default() };
                self.outer.push(std::mem::replace(&mut self.level, inner));
            }
            ']' | ')' => {
                self.separator(first);
                self.level = self.outer.pop()?;
            }
            '?' => {
                self.separator(first);
                self.level.is_filter = true;
            }
            ',' => {
                self.separator(first);
                self.plural = self.output.len() - 1;
                // Another argument of a call, or another selector.
                self.level.is_filter = self.level.is_parenthesized;
            }
            '&' | '|' => self.separator(first),
            '!' if self.input.peek() != Some(&'=') => self.separator(first),
            '=' if self.input.next_if_eq(&'~').is_some() => self.search()?,
            '=' | '!' | '<' | '>' if self.marks_operands => {
                self.mark_operand();
                self.output.push(first);
                (self.level.operand, self.level.is_compared) = (self.output.len(), true);
            }
            '-' | '0'..='9' if self.level.is_filter => self.number(first)?,
            ' ' | '\t' | '\n' | '\r' if self.output.ends_with(' ') => {}
            ' ' | '\t' | '\n' | '\r' => self.output.push(' '),
            _ => self.output.push(first),
        }
        Some(())
    }

    /// Rewrites the operand that ends here, if it is a query for several values.
    fn mark_operand(&mut self) {
        let start = self.level.operand;
        if self.level.is_filter
            && self.plural > start
            && self.output[start..].trim_start().starts_with(['@', '$'])
        {
            self.output.insert_str(start, "value(");
            self.output.push_str("[0:0:0])");
        }
    }

    /// Ends a comparison.
    fn separator(&mut self, letter: char) {
        if std::mem::take(&mut self.level.is_compared) {
            self.mark_operand();
        }
        if std::mem::take(&mut self.level.is_searching) {
            self.output.push(')');
        }
        self.output.push(letter);
        self.level.operand = self.output.len();
    }

    fn search(&mut self) -> Option<()> {
        if std::mem::replace(&mut self.level.is_searching, true) {
            return None;
        }
        self.output.insert_str(self.level.operand, "search(");
        self.output.push(',');
        Some(())
    }

    /// Rewrites the segment after a dot.
    fn member(&mut self) -> Option<()> {
        let is_descendant = self.input.next_if_eq(&'.').is_some();
        if is_descendant {
            self.output.push_str("..");
        }
        if self.input.peek() == Some(&'[') {
            return Some(());
        }
        if self.input.next_if_eq(&'*').is_some() {
            self.output.push_str("[*]");
            return Some(());
        }
        let is_of_name = |letter: &char| {
            letter.is_ascii_alphanumeric() || !letter.is_ascii() || "-_`+#%$^/:".contains(*letter)
        };
        let name: String = std::iter::from_fn(|| self.input.next_if(is_of_name)).collect();
        self.output.extend(["['", &name, "']"]);
        (!name.is_empty()).then_some(())
    }

    fn string(&mut self, quote: char) -> Option<()> {
        self.output.push(quote);
        loop {
            let letter = self.input.next()?;
            match letter {
                '\\' => self.output.extend([letter, self.input.next_if(char::is_ascii_graphic)?]),
                ..' ' => self.output.push_str(&format!("\\u{:04x}", u32::from(letter))),
                _ => self.output.push(letter),
            }
            if letter == quote {
                return Some(());
            }
        }
    }

    fn number(&mut self, first: char) -> Option<()> {
        let is_of_number = |letter: &char| letter.is_ascii_digit() || ".eE+-".contains(*letter);
        let rest = std::iter::from_fn(|| self.input.next_if(is_of_number));
        let digits: String = std::iter::once(first).chain(rest).collect();
        self.output.push_str(itoa::Buffer::new().format(self.numbers.len()));
        self.numbers.push(Value::Number(digits.parse().ok()?));
        Some(())
    }
}

/// How many times the parser may read each byte of a path in standard syntax. Refuses a path that nests too deeply.
pub(super) fn backtracking(path: &str) -> Outcome<usize> {
    // For each open bracket or parenthesis, whether it belongs to a call.
    let mut open: Vec<bool> = Vec::new();
    let (mut deepest_call, mut quote, mut previous) = (0, None, b' ');
    let mut bytes = path.bytes();
    while let Some(byte) = bytes.next() {
        match (quote, byte) {
            (Some(_), b'\\') => drop(bytes.next()),
            (Some(_), _) => quote = quote.filter(|quote| *quote != byte),
            (None, b' ') => continue,
            (None, b'\'' | b'"') => quote = Some(byte),
            (None, b']' | b')') => drop(open.pop()),
            (None, b'[' | b'(') => {
                open.push(byte == b'(' && previous.is_ascii_alphabetic());
                deepest_call = deepest_call.max(open.iter().filter(|is_call| **is_call).count());
                if open.len() > MAX_NESTING || deepest_call > MAX_CALL_NESTING {
                    return Err(Stop::text("ERR a JSON path nests at most 16 brackets and 3 function calls"));
                }
            }
            (None, _) => {}
        }
        previous = byte;
    }
    Ok(READS_PER_CALL.pow(deepest_call as u32))
}
