//! The read-only JSON commands. A JSONPath yields one result per selected value; a legacy path yields only the first.

use std::borrow::Cow;
use std::collections::HashSet;

use adapter_api::Reply;
use adapter_api::error::{Outcome, Stop};
use adapter_api::keyspace::{Keyspace, Kind};
use serde_json::{Number, Value};

use super::NO_KEY;
use super::budget::Budget;
use super::document::Document;
use super::format::{Style, Writer, compact};
use super::parse::Parsed;
use super::path::{Path, equal};
use super::tree::Part;
use crate::command::arg::{int, is};
use crate::command::{Call, legacy, text};

/// Steps for each element of a reply.
const REPLY_STEPS: usize = 3;

/// `JSON.GET key [INDENT indent] [NEWLINE newline] [SPACE space] [path ...]`
pub(super) fn get(keyspace: &dyn Keyspace, call: &Call<'_>, budget: &mut Budget) -> Outcome<Reply> {
    let (mut style, mut paths, mut seen) = (Style::default(), Vec::new(), HashSet::new());
    let (mut words, mut given) = (call.from(2).iter().copied(), 0);
    while let Some(word) = words.next() {
        let option = match word {
            _ if is(word, "indent") => &mut style.indent,
            _ if is(word, "newline") => &mut style.newline,
            _ if is(word, "space") => &mut style.space,
            _ if is(word, "noescape") => continue,
            _ if is(word, "format") => return Err(Stop::text("ERR the FORMAT option is not supported")),
            _ => {
                given += 1;
                if seen.insert(word) {
                    paths.push(Path::parse(Some(word), budget)?);
                }
                continue;
            }
        };
        *option = words.next().ok_or_else(|| text::wrong_arity("json.get"))?;
    }
    if paths.is_empty() {
        paths.push(Path::parse(None, budget)?);
    }
    let Some(document) = Document::open(keyspace, call.key(), budget)? else { return Ok(Reply::Null) };
    let text = if given <= 1 {
        render(document, &paths[0], style, budget)?.ok_or_else(|| paths[0].missing(""))?
    } else {
        render_all(document, &paths, Writer::new(style, budget))?
    };
    Ok(Reply::Bulk(text.into()))
}

/// The text of an object with a member for each path.
fn render_all(mut document: Document<'_>, paths: &[Path<'_>], mut writer: Writer<'_>) -> Outcome<Vec<u8>> {
    let is_legacy = paths.iter().all(|path| path.is_legacy);
    if document.is_tree() {
        writer.object(paths.iter().map(|path| (path.text, path)), |writer, path| {
            let (path, _) = document.load(path, Part::Whole, writer.budget)?;
            let selected = select(&document.root, &path, is_legacy, writer.budget)?;
            write_selection(writer, selected, is_legacy)
        })?;
        return Ok(writer.text);
    }
    // All paths are evaluated first. The order decides what a failed command is charged.
    document.load(&paths[0], Part::Whole, writer.budget)?;
    let selections =
        paths.iter().map(|path| Ok((path.text, select(&document.root, path, is_legacy, writer.budget)?)));
    let selections: Vec<_> = selections.collect::<Outcome<_>>()?;
    writer.object(selections, |writer, selected| write_selection(writer, selected, is_legacy))?;
    Ok(writer.text)
}

/// The values at a path, which must exist if it `is_required`.
fn select<'v>(
    root: &'v Value,
    path: &Path<'_>,
    is_required: bool,
    budget: &mut Budget,
) -> Outcome<Vec<&'v Value>> {
    let selected = path.select(root, budget)?;
    if is_required && selected.is_empty() { Err(path.missing("")) } else { Ok(selected) }
}

/// The text of what a path selects; none if it is a legacy path and selects nothing.
fn render(
    mut document: Document<'_>,
    path: &Path<'_>,
    style: Style<'_>,
    budget: &mut Budget,
) -> Outcome<Option<Vec<u8>>> {
    if path.is_root() && style == Style::default() {
        let text = document.into_text(budget)?;
        return Ok(Some(if path.is_legacy { text } else { [b"[", &text[..], b"]"].concat() }));
    }
    let (path, _) = document.load(path, Part::Whole, budget)?;
    let selected = path.select(&document.root, budget)?;
    if path.is_legacy && selected.is_empty() {
        return Ok(None);
    }
    let mut writer = Writer::new(style, budget);
    write_selection(&mut writer, selected, path.is_legacy)?;
    Ok(Some(writer.text))
}

fn write_selection(writer: &mut Writer<'_>, selected: Vec<&Value>, is_legacy: bool) -> Outcome<()> {
    match selected.first() {
        Some(first) if is_legacy => writer.value(first),
        _ => writer.array(selected),
    }
}

/// `JSON.MGET key [key ...] path`
pub(super) fn mget(keyspace: &dyn Keyspace, call: &Call<'_>, budget: &mut Budget) -> Outcome<Reply> {
    let (path, keys) = call.from(1).split_last().ok_or(text::SYNTAX)?;
    let path = Path::parse(Some(path), budget)?;
    let mut replies = Vec::new();
    for key in keys {
        let stored = match keyspace.meta(key)? {
            Some(meta) if meta.kind == Kind::Json => Document::open(keyspace, key, budget)?,
            _ => None,
        };
        let text = stored.map_or(Ok(None), |stored| render(stored, &path, Style::default(), budget))?;
        replies.push(Reply::bulk_or_null(text.map(Into::into)));
        // Little is read of a tree, so only the limit on work ends a long list of keys.
        if !legacy::lacks_json_trees(keyspace) {
            budget.report(keyspace);
        }
    }
    Ok(Reply::Array(replies))
}

/// The loaded part of a document.
struct Loaded {
    root: Value,
    /// The elements or members of the selected value that were not loaded.
    omitted: usize,
}

/// Parses the optional path after the key at argument `at`, and loads a `part` of its values.
fn open<'a>(
    keyspace: &dyn Keyspace,
    call: &Call<'a>,
    at: usize,
    part: Part<'_>,
    budget: &mut Budget,
) -> Outcome<(Path<'a>, Option<Loaded>)> {
    let path = Path::parse(call.args.get(at + 1).copied(), budget)?;
    let Some(mut document) = Document::open(keyspace, call.arg(at), budget)? else { return Ok((path, None)) };
    let (rest, omitted) = document.load(&path, part, budget)?;
    let rest = if let Cow::Owned(rest) = rest { rest } else { path };
    Ok((rest, Some(Loaded { root: document.root, omitted: omitted.total })))
}

/// Describes the selected values. `describe` returns none for a value that is not of the `expected` type. The result is
/// none if a legacy path selects nothing.
fn describe(
    root: &Value,
    path: &Path<'_>,
    expected: &str,
    budget: &mut Budget,
    mut describe: impl FnMut(&Value, &mut Budget) -> Outcome<Option<Reply>>,
) -> Outcome<Option<Reply>> {
    let selected = path.select(root, budget)?;
    if !path.is_legacy {
        let replies = selected.into_iter().map(|value| Ok(describe(value, budget)?.unwrap_or(Reply::Null)));
        return Ok(Some(Reply::Array(replies.collect::<Outcome<_>>()?)));
    }
    let Some(first) = selected.first() else { return Ok(None) };
    describe(first, budget)?.map(Some).ok_or_else(|| wrong_type(expected, first))
}

pub(super) fn wrong_type(expected: &str, found: &Value) -> Stop {
    let found = type_name(found);
    Stop::say(format!("WRONGTYPE wrong type of path value - expected {expected} but found {found}"))
}

fn type_name(value: &Value) -> &'static str {
    match value {
        Value::Null => "null",
        Value::Bool(_) => "boolean",
        Value::Number(number) if number.is_f64() => "number",
        Value::Number(_) => "integer",
        Value::String(_) => "string",
        Value::Array(_) => "array",
        Value::Object(_) => "object",
    }
}

/// What most commands reply for a missing key.
fn no_key(path: &Path<'_>) -> Outcome<Reply> {
    if path.is_legacy { Ok(Reply::Null) } else { Err(NO_KEY) }
}

fn count(len: Option<usize>) -> Outcome<Option<Reply>> {
    Ok(len.map(|len| Reply::count(len as u64)))
}

fn bulk(text: &str, budget: &mut Budget) -> Outcome<Reply> {
    budget.spend(REPLY_STEPS)?;
    budget.spend_bytes(text.len())?;
    Ok(Reply::bulk(text.as_bytes()))
}

pub(super) fn number_reply(number: &Number) -> Reply {
    number.as_i64().map_or_else(|| Reply::Double(number.as_f64().unwrap_or_default()), Reply::Integer)
}

/// `JSON.TYPE key [path]`
pub(super) fn type_of(keyspace: &dyn Keyspace, call: &Call<'_>, budget: &mut Budget) -> Outcome<Reply> {
    let (path, loaded) = open(keyspace, call, 1, Part::LENGTH, budget)?;
    let name = |value: &Value, budget: &mut Budget| bulk(type_name(value), budget).map(Some);
    let reply = loaded
        .map_or(Ok(None), |loaded| describe(&loaded.root, &path, "", budget, name))?
        .unwrap_or(Reply::Null);
    Ok(Reply::ByProtocol(Box::new((reply.clone(), Reply::Array(vec![reply])))))
}

/// `JSON.STRLEN key [path]`
pub(super) fn strlen(keyspace: &dyn Keyspace, call: &Call<'_>, budget: &mut Budget) -> Outcome<Reply> {
    let (path, loaded) = open(keyspace, call, 1, Part::LENGTH, budget)?;
    let Some(Loaded { root, .. }) = loaded else { return no_key(&path) };
    describe(&root, &path, "string", budget, |value, _| count(value.as_str().map(str::len)))?
        .ok_or_else(|| path.missing(""))
}

/// `JSON.ARRLEN key [path]`
pub(super) fn arrlen(keyspace: &dyn Keyspace, call: &Call<'_>, budget: &mut Budget) -> Outcome<Reply> {
    let (path, loaded) = open(keyspace, call, 1, Part::LENGTH, budget)?;
    let Some(Loaded { root, omitted }) = loaded else { return no_key(&path) };
    let len = |value: &Value, _: &mut Budget| match value.as_array() {
        None if path.is_legacy => Err(path.missing(" or not an array")),
        items => count(items.map(|items| items.len() + omitted)),
    };
    describe(&root, &path, "array", budget, len)?.ok_or_else(|| path.missing(""))
}

/// `JSON.OBJLEN key [path]`
pub(super) fn objlen(keyspace: &dyn Keyspace, call: &Call<'_>, budget: &mut Budget) -> Outcome<Reply> {
    let (path, loaded) = open(keyspace, call, 1, Part::LENGTH, budget)?;
    let Some(Loaded { root, omitted }) = loaded else {
        return no_key(&path).map_err(|_| path.missing(" or not an object"));
    };
    let len = |value: &Value, _: &mut Budget| count(value.as_object().map(|members| members.len() + omitted));
    Ok(describe(&root, &path, "object", budget, len)?.unwrap_or(Reply::Null))
}

/// `JSON.OBJKEYS key [path]`
pub(super) fn objkeys(keyspace: &dyn Keyspace, call: &Call<'_>, budget: &mut Budget) -> Outcome<Reply> {
    let (path, loaded) = open(keyspace, call, 1, Part::Whole, budget)?;
    let Some(Loaded { root, .. }) = loaded else { return no_key(&path) };
    let names = |value: &Value, budget: &mut Budget| match value.as_object() {
        Some(members) => {
            Ok(Some(Reply::Array(members.keys().map(|name| bulk(name, budget)).collect::<Outcome<_>>()?)))
        }
        None if path.is_legacy => Err(path.missing(" or not an object")),
        None => Ok(None),
    };
    Ok(describe(&root, &path, "object", budget, names)?.unwrap_or(Reply::Null))
}

/// `JSON.ARRINDEX key path value [start [stop]]`
pub(super) fn arrindex(keyspace: &dyn Keyspace, call: &Call<'_>, budget: &mut Budget) -> Outcome<Reply> {
    let (start, stop) = match *call.from(4) {
        [] => (0, 0),
        [start] => (int(start)?, 0),
        [start, stop] => (int(start)?, int(stop)?),
        _ => return Err(text::wrong_arity("json.arrindex")),
    };
    let wanted = Parsed::new(call.arg(3), budget)?.value;
    let (path, loaded) = open(keyspace, call, 1, Part::Whole, budget)?;
    let find = |value: &Value, budget: &mut Budget| {
        let Value::Array(items) = value else { return Ok(None) };
        let len = items.len() as i64;
        // `stop` is exclusive, and 0 means the end of the array.
        let end = if stop > 0 { stop.min(len) } else { (len + stop).max(0) };
        for (index, item) in items.iter().enumerate().take(end as usize).skip(nearest(start, items.len())) {
            if equal(item, &wanted, budget)? {
                return count(Some(index));
            }
        }
        Ok(Some(Reply::Integer(-1)))
    };
    loaded
        .map_or(Ok(None), |loaded| describe(&loaded.root, &path, "array", budget, find))?
        .ok_or_else(|| path.missing(""))
}

/// Clamps an index to the array's bounds. A negative index counts from the end.
pub(super) fn nearest(index: i64, len: usize) -> usize {
    let len = len as i64;
    (if index < 0 { index + len } else { index }).min(len - 1).max(0) as usize
}

/// `JSON.RESP key [path]`
pub(super) fn resp(keyspace: &dyn Keyspace, call: &Call<'_>, budget: &mut Budget) -> Outcome<Reply> {
    let (path, loaded) = open(keyspace, call, 1, Part::Whole, budget)?;
    let Some(Loaded { root, .. }) = loaded else { return Ok(Reply::Null) };
    describe(&root, &path, "", budget, |value, budget| to_resp(value, budget).map(Some))?
        .ok_or_else(|| path.missing(""))
}

fn to_resp(value: &Value, budget: &mut Budget) -> Outcome<Reply> {
    budget.spend(REPLY_STEPS)?;
    Ok(match value {
        Value::Null => Reply::Null,
        Value::Bool(value) => Reply::status(if *value { "true" } else { "false" }),
        Value::Number(number) => number_reply(number),
        Value::String(string) => bulk(string, budget)?,
        Value::Array(items) => {
            let mut replies = vec![Reply::status("[")];
            for item in items {
                replies.push(to_resp(item, budget)?);
            }
            Reply::Array(replies)
        }
        Value::Object(members) => {
            let mut replies = vec![Reply::status("{")];
            for (name, member) in members {
                replies.extend([bulk(name, budget)?, to_resp(member, budget)?]);
            }
            Reply::Array(replies)
        }
    })
}

/// `JSON.DEBUG MEMORY key [path]`: the bytes of the compact text.
pub(super) fn memory(keyspace: &dyn Keyspace, call: &Call<'_>, budget: &mut Budget) -> Outcome<Reply> {
    let (path, loaded) = open(keyspace, call, 2, Part::Whole, budget)?;
    let Some(Loaded { root, .. }) = loaded else {
        return Ok(if path.is_legacy { Reply::Integer(0) } else { Reply::Array(Vec::new()) });
    };
    describe(&root, &path, "", budget, |value, budget| count(Some(compact(value, budget)?.len())))?
        .ok_or_else(|| path.missing(""))
}

/// `JSON.DEBUG HELP`
pub(super) fn help(_keyspace: &dyn Keyspace, _call: &Call<'_>) -> Outcome<Reply> {
    let lines = ["MEMORY <key> [<path>] - the stored size of values, in bytes", "HELP - this text"];
    Ok(Reply::Array(lines.iter().map(|line| Reply::bulk(line.as_bytes())).collect()))
}
