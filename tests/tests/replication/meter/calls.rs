//! Draws amplifying and deeply nested calls from the syntax in the command table.

use adapter::command::syntax::{Argument, ArgumentKind};
use adapter::command::{Group, Spec};
use rand::prelude::*;

/// The length of the large element of each key.
const LARGE: usize = 256 << 10;
/// How often an argument is repeated. Times `LARGE`, it is 1 GiB.
const REPEATS: usize = 4096;
/// How deep an argument is nested.
const DEPTH: usize = 20_000;

pub(super) const KEYS: [&str; 10] =
    ["1", "list", "set", "zset", "hash", "stream", "json", "vectors", "bloom", "hll"];

/// The commands that create `KEYS`. Where elements have names, `1` is the large one.
pub(super) fn content() -> Vec<String> {
    let large = "a".repeat(LARGE);
    let many = |item: fn(usize) -> String| (2..200).map(item).collect::<Vec<_>>().join(" ");
    vec![
        format!("SET 1 {large}"),
        format!("RPUSH list {}", "1 ".repeat(REPEATS)),
        format!("SADD set 1 {large} {}", many(|n| n.to_string())),
        format!("ZADD zset 1 1 1 {large} {}", many(|n| format!("{n} {n}"))),
        format!("HSET hash 1 {large} {large} 1 {}", many(|n| format!("{n} {n}"))),
        format!("XADD stream 1 1 {large} {}", "1 1 ".repeat(REPEATS)),
        "XGROUP CREATE stream 1 0".to_owned(),
        "XREADGROUP GROUP 1 1 STREAMS stream >".to_owned(),
        format!(r#"JSON.SET json $ {{"a":"{large}","b":[{}1]}}"#, r#"[],"","#.repeat(200)),
        format!(r#"VADD vectors VALUES 1 1 1 SETATTR {{"a":"{large}"}}"#),
        format!("VADD vectors VALUES 1 1 {large}"),
        "BF.RESERVE bloom 1e-100 5000000".to_owned(),
        format!("PFADD hll {}", many(|n| n.to_string())),
    ]
}

/// What is extreme about a call.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Style {
    /// Lists repeat one argument.
    Repeated,
    /// Lists have many different arguments.
    Distinct,
    Numbers,
    Nested,
}

pub(super) const STYLES: [Style; 4] = [Style::Repeated, Style::Distinct, Style::Numbers, Style::Nested];

struct Drawing<'r> {
    rng: &'r mut SmallRng,
    style: Style,
    key: &'static str,
    words: Vec<String>,
}

/// The key that a call uses, and its arguments after the name.
pub(super) fn draw(rng: &mut SmallRng, spec: &Spec, style: Style) -> (&'static str, Vec<String>) {
    let key = match spec.group {
        _ if spec.name.starts_with("sort") => "list",
        Group::String | Group::Bitmap => "1",
        Group::List => "list",
        Group::Set => "set",
        Group::SortedSet | Group::Geo => "zset",
        Group::Hash => "hash",
        Group::Stream => "stream",
        Group::Json => "json",
        Group::VectorSet => "vectors",
        Group::Bloom => "bloom",
        Group::HyperLogLog => "hll",
        _ => KEYS.choose(rng).unwrap(),
    };
    let mut drawing = Drawing { rng, style, key, words: Vec::new() };
    let repeats = if matches!(style, Style::Repeated | Style::Distinct) { REPEATS } else { 1 };
    spec.arguments().unwrap().iter().for_each(|argument| drawing.add(argument, repeats, 1));
    (key, drawing.words)
}

impl Drawing<'_> {
    fn add(&mut self, argument: &Argument, repeats: usize, number: usize) {
        if argument.is_optional && !argument.is_multiple && self.rng.random_bool(0.5) {
            return;
        }
        let (count, repeats) = if argument.is_multiple { (repeats, 1) } else { (1, repeats) };
        for index in 0..count {
            let number = if self.style == Style::Distinct { number + index } else { 1 };
            self.words
                .extend(argument.token.filter(|_| index == 0 || argument.repeats_token).map(str::to_owned));
            match argument.kind {
                ArgumentKind::PureToken => {}
                ArgumentKind::Block => {
                    argument.arguments.iter().for_each(|part| self.add(part, repeats, number))
                }
                ArgumentKind::OneOf => {
                    let choice = argument.arguments.choose(self.rng).unwrap();
                    self.add(choice, repeats, number);
                }
                _ => {
                    let word = self.value(argument, repeats, number);
                    self.words.push(word);
                }
            }
        }
    }

    fn value(&mut self, argument: &Argument, repeats: usize, number: usize) -> String {
        let numbers =
            ["0", "-1", "1000000", "-1000000", "16777215", "9223372036854775807", "-9223372036854775808"];
        match (&*argument.name, argument.kind, self.style) {
            (_, ArgumentKind::Key, _) => self.key.to_owned(),
            ("timeout", ..) => "0.001".to_owned(),
            _ if argument.token == Some("BLOCK") => "1".to_owned(),
            (name, ..) if name.starts_with("num") => repeats.to_string(),
            (_, ArgumentKind::Integer | ArgumentKind::Double | ArgumentKind::UnixTime, Style::Numbers) => {
                (*numbers.choose(self.rng).unwrap()).to_owned()
            }
            (_, ArgumentKind::Pattern, Style::Nested) => format!("*{}b", "a".repeat(DEPTH)),
            (_, ArgumentKind::Pattern, _) => "*".to_owned(),
            (name, ArgumentKind::String, Style::Nested) if self.rng.random_bool(0.7) => self.nested(name),
            ("path", ..) => (*["$", "$..*", "$.a", "$.b[*]"].choose(self.rng).unwrap()).to_owned(),
            ("encoding", ..) => "u8".to_owned(),
            ("offset", ..) => ((number - 1) << 16).to_string(),
            ("id", ..) => (*["0", "1"].choose(self.rng).unwrap()).to_owned(),
            _ => number.to_string(),
        }
    }

    fn nested(&mut self, name: &str) -> String {
        let shapes: &[[&str; 4]] = match name {
            "path" => &[["$", "[?(@", "", ")]"], ["$", "..*", "", ""], ["$[?", "!", "@]", ""]],
            _ => &[
                ["", "[", "1", "]"],
                ["", r#"{"a":"#, "1", "}"],
                ["", "(", "1", ")"],
                ["", "!", "1", ""],
                ["", "1+", "1", ""],
            ],
        };
        let [start, open, middle, close] = shapes.choose(self.rng).unwrap();
        // Long input is often refused before it is parsed.
        let depth = *[DEPTH, DEPTH / 10].choose(self.rng).unwrap();
        [*start, &open.repeat(depth), middle, &close.repeat(depth)].concat()
    }
}

/// Scripts that nest or amplify without calling a command.
pub(super) const SCRIPTS: &[&str] = &[
    "local t={} t[1]=t return t",
    "local t={} t.map={a=t} return t",
    "local t={} for i=1,60 do t={t,t} end return t",
    "local s,t=string.rep('a',1e6),{} for i=1,1e4 do t[i]=s end return t",
    "local s,t=string.rep('a',1e6),{} for i=1,7000 do t[i]=s end return redis.call('RPUSH','new',unpack(t))",
    "local t={} t[1]=t return cjson.encode(t)",
    "local t={} for i=1,60 do t={t,t,t,t} end return cmsgpack.pack(t)",
    "return cjson.decode(string.rep('[',1e5))",
    "return cmsgpack.unpack(string.rep('\\145',1e5))",
    "return loadstring('return '..string.rep('(',1e4))",
    "local function f() return 1+f() end return f()",
    "local function f() return pcall(f) end return f()",
    "local function f() return string.gsub('a','a',f) end return f()",
    "local function f() return coroutine.wrap(f)() end return f()",
    "return string.find(string.rep('a',1e5),string.rep('a?',1e5))",
];
