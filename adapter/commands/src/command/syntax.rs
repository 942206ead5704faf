//! Parses the syntax lines of the command table into the argument trees of `COMMAND DOCS`. The notation is that of
//! Redis's documentation, extended with argument names.
//!
//! ```text
//! key value [condition(NX | XX)@2.6.12] [GET@6.2.0] [expiration(EX seconds | PX milliseconds | KEEPTTL@6.0.0)]
//! ```
//!
//! | notation | meaning |
//! |---|---|
//! | `name`, `name:integer`, `name/shown` | a value; with a type, if the name does not imply it; with display text |
//! | `NX`, `change=CH` | a literal token; with a name that differs from it |
//! | `EX seconds` | a value after a token |
//! | `name(a b)`, `name(a \| b)` | a block of arguments; alternatives |
//! | `LIMIT(offset count)`, `BY by(a \| b)` | the same, after a token |
//! | `[…]`, `…...`, `[…]...` | optional; repeatable; optional and repeatable with its token |
//! | `…@6.2.0`, `…!2.8.12` | the version that introduced it; the version that deprecated it |
//! | `…#1` | the index of its key specification, if that is not the next one |

use std::borrow::Cow;

/// An argument, or a group of them.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Argument {
    /// The name that Redis uses.
    pub name: Cow<'static, str>,
    /// The type.
    pub kind: ArgumentKind,
    /// The display text, if it differs from the name.
    pub shown_as: Option<&'static str>,
    /// The literal token that precedes or constitutes the argument.
    pub token: Option<&'static str>,
    /// The key specification of the command that it belongs to.
    pub key_spec: Option<usize>,
    /// The version that introduced the argument, if later than the command.
    pub since: Option<&'static str>,
    /// The version since which it is deprecated.
    pub deprecated_since: Option<&'static str>,
    /// Whether it may be left out.
    pub is_optional: bool,
    /// Whether it may be repeated.
    pub is_multiple: bool,
    /// Whether the token is repeated with each occurrence.
    pub repeats_token: bool,
    /// The members of a block, or the alternatives.
    pub arguments: Vec<Argument>,
}

/// The type of an argument.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[allow(missing_docs, reason = "the names say it")]
pub enum ArgumentKind {
    String,
    Integer,
    Double,
    Key,
    Pattern,
    UnixTime,
    /// A literal token.
    PureToken,
    /// One of several alternatives.
    OneOf,
    /// A sequence of arguments.
    Block,
}

impl ArgumentKind {
    /// The type name in `COMMAND DOCS`.
    pub const fn name(self) -> &'static str {
        match self {
            Self::String => "string",
            Self::Integer => "integer",
            Self::Double => "double",
            Self::Key => "key",
            Self::Pattern => "pattern",
            Self::UnixTime => "unix-time",
            Self::PureToken => "pure-token",
            Self::OneOf => "oneof",
            Self::Block => "block",
        }
    }

    /// Parses an explicit `:type` annotation.
    fn written(text: &str) -> Option<Self> {
        [Self::String, Self::Integer, Self::Double, Self::Key, Self::Pattern, Self::UnixTime]
            .into_iter()
            .find(|kind| kind.name() == text)
    }

    /// The default type of an argument with this name.
    fn usual(name: &str) -> Self {
        match name {
            "destination" | "destkey" | "dst" | "key" | "key1" | "key2" | "keys" | "newkey" | "source"
            | "sourcekey" | "src" | "storedistkey" | "storekey" => Self::Key,
            "client-id" | "count" | "cursor" | "destination-db" | "end" | "end-slot" | "frequency"
            | "increment" | "index" | "limit" | "milliseconds" | "numfields" | "numkeys" | "numreplicas"
            | "offset" | "port" | "seconds" | "slot" | "start" | "start-slot" | "stop" | "ttl" | "weight" => {
                Self::Integer
            }
            "height" | "latitude" | "longitude" | "radius" | "timeout" | "width" => Self::Double,
            "by-pattern" | "get-pattern" | "pattern" => Self::Pattern,
            "unix-time-milliseconds" | "unix-time-seconds" => Self::UnixTime,
            _ => Self::String,
        }
    }
}

/// Parses the syntax line of a command with `key_specs` key specifications; `None` if it is malformed.
pub fn parse(line: &'static str, key_specs: usize) -> Option<Vec<Argument>> {
    let mut parser = Parser { rest: line, keys: 0, key_specs };
    let (arguments, _) = parser.list()?;
    parser.rest.is_empty().then_some(arguments)
}

struct Parser {
    rest: &'static str,
    /// The number of key arguments parsed so far.
    keys: usize,
    key_specs: usize,
}

impl Parser {
    /// The arguments up to the end of the line or of the group, and whether they are alternatives.
    fn list(&mut self) -> Option<(Vec<Argument>, bool)> {
        let mut arguments = Vec::new();
        let mut are_alternatives = false;
        loop {
            self.skip_blanks();
            if self.rest.is_empty() || self.rest.starts_with([')', ']']) {
                return Some((arguments, are_alternatives));
            }
            if self.eats("|") {
                are_alternatives = true;
            } else {
                arguments.push(self.argument()?);
            }
        }
    }

    fn argument(&mut self) -> Option<Argument> {
        if !self.eats("[") {
            return self.required();
        }
        let mut argument = self.required()?;
        argument.is_optional = true;
        if !self.eats("]") {
            return None;
        }
        if self.eats("...") {
            (argument.is_multiple, argument.repeats_token) = (true, true);
        }
        Some(argument)
    }

    fn required(&mut self) -> Option<Argument> {
        let word = self.word()?;
        if word.contains(|letter: char| letter.is_ascii_lowercase()) {
            return self.named(word);
        }
        if self.rest.starts_with('(') {
            return self.group(word.to_ascii_lowercase().into(), Some(word));
        }
        if self
            .rest
            .strip_prefix(' ')
            .is_some_and(|rest| rest.starts_with(|next: char| next.is_ascii_lowercase()))
        {
            self.skip_blanks();
            let name = self.word()?;
            return self.named(name).map(|argument| Argument { token: Some(word), ..argument });
        }
        self.marked(Argument {
            token: Some(word),
            ..Argument::new(word.to_ascii_lowercase().into(), ArgumentKind::PureToken)
        })
    }

    /// Parses an argument that starts with a name rather than a token.
    fn named(&mut self, word: &'static str) -> Option<Argument> {
        if self.rest.starts_with('(') {
            return self.group(word.into(), None);
        }
        if let Some((name, token)) = word.split_once('=') {
            let token = Some(token);
            return self.marked(Argument { token, ..Argument::new(name.into(), ArgumentKind::PureToken) });
        }
        let (word, shown_as) = word.split_once('/').map_or((word, None), |(word, shown)| (word, Some(shown)));
        let (name, kind) = match word.split_once(':') {
            Some((name, kind)) => (name, ArgumentKind::written(kind)?),
            None => (word, ArgumentKind::usual(word)),
        };
        let mut argument = Argument { shown_as, ..Argument::new(name.into(), kind) };
        if kind == ArgumentKind::Key {
            argument.key_spec = self.key_specs.checked_sub(1).map(|last| self.keys.min(last));
            self.keys += 1;
        }
        self.marked(argument)
    }

    fn group(&mut self, name: Cow<'static, str>, token: Option<&'static str>) -> Option<Argument> {
        self.eats("(");
        let (arguments, are_alternatives) = self.list()?;
        if !self.eats(")") {
            return None;
        }
        let kind = if are_alternatives { ArgumentKind::OneOf } else { ArgumentKind::Block };
        self.marked(Argument { token, arguments, ..Argument::new(name, kind) })
    }

    /// Parses an argument's suffixes: `...`, `@`, `!` and `#`.
    fn marked(&mut self, mut argument: Argument) -> Option<Argument> {
        loop {
            if self.eats("...") {
                argument.is_multiple = true;
            } else if self.eats("@") {
                argument.since = Some(self.version());
            } else if self.eats("!") {
                argument.deprecated_since = Some(self.version());
            } else if self.eats("#") {
                argument.key_spec = Some(self.version().parse().ok()?);
            } else {
                return Some(argument);
            }
        }
    }

    fn word(&mut self) -> Option<&'static str> {
        let marks = [' ', '[', ']', '(', ')', '|', '@', '!', '#'];
        let end = self.rest.find(marks).unwrap_or(self.rest.len());
        let end = self.rest.find("...").map_or(end, |dots| dots.min(end));
        let word = self.take(end);
        (!word.is_empty()).then_some(word)
    }

    fn version(&mut self) -> &'static str {
        let is_part = |letter: char| letter.is_ascii_digit() || letter == '.';
        let end = self.rest.find(|letter| !is_part(letter)).unwrap_or(self.rest.len());
        self.take(end)
    }

    fn take(&mut self, length: usize) -> &'static str {
        let (taken, rest) = self.rest.split_at(length);
        self.rest = rest;
        taken
    }

    fn eats(&mut self, text: &str) -> bool {
        let rest = self.rest.strip_prefix(text);
        self.rest = rest.unwrap_or(self.rest);
        rest.is_some()
    }

    fn skip_blanks(&mut self) {
        self.rest = self.rest.trim_start();
    }
}

impl Argument {
    fn new(name: Cow<'static, str>, kind: ArgumentKind) -> Self {
        Self {
            name,
            kind,
            shown_as: None,
            token: None,
            key_spec: None,
            since: None,
            deprecated_since: None,
            is_optional: false,
            is_multiple: false,
            repeats_token: false,
            arguments: Vec::new(),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::command::{Spec, all};

    #[test]
    fn a_syntax_line_parses_into_the_redis_argument_tree() {
        let line = "source:string key... [GET get-pattern/pattern#1]... [LIMIT(offset count)@6.2.0] [where(a | change=CH)]";
        let read = parse(line, 1).unwrap();
        let new = |name: &'static str, kind| Argument::new(name.into(), kind);
        let expected = [
            new("source", ArgumentKind::String),
            Argument { key_spec: Some(0), is_multiple: true, ..new("key", ArgumentKind::Key) },
            Argument {
                token: Some("GET"),
                shown_as: Some("pattern"),
                key_spec: Some(1),
                is_optional: true,
                is_multiple: true,
                repeats_token: true,
                ..new("get-pattern", ArgumentKind::Pattern)
            },
            Argument {
                token: Some("LIMIT"),
                since: Some("6.2.0"),
                is_optional: true,
                arguments: ["offset", "count"].map(|name| new(name, ArgumentKind::Integer)).into(),
                ..new("limit", ArgumentKind::Block)
            },
            Argument {
                is_optional: true,
                arguments: vec![
                    new("a", ArgumentKind::String),
                    Argument { token: Some("CH"), ..new("change", ArgumentKind::PureToken) },
                ],
                ..new("where", ArgumentKind::OneOf)
            },
        ];
        assert_eq!(read, expected);
        for malformed in ["(", "a)", "[a", "a]", "a:colour", "[a b]", "x(a", "..."] {
            assert_eq!(parse(malformed, 1), None, "{malformed}");
        }
    }

    #[test]
    fn the_syntax_of_every_command_parses() {
        let check = |spec: &Spec| assert!(spec.arguments().is_some(), "{}: {}", spec.name, spec.syntax);
        for spec in all() {
            check(spec);
            spec.subcommands.iter().for_each(check);
        }
    }
}
