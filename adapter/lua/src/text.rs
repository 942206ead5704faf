//! The metered functions of `string`, and argument checks for functions that call back into the script.

use mlua::{Function, LuaString, MultiValue, Value};

use crate::args::{Args, one};
use crate::pattern::{Captured, Matcher, Problem};

type Results = mlua::Result<MultiValue>;

/// `gsub` is registered separately, because it can call back into the script.
pub(crate) const FUNCTIONS: &[(&str, crate::sandbox::Native)] = &[
    ("find", find),
    ("match", match_),
    ("gmatch", gmatch),
    ("rep", rep),
    ("sub", sub),
    ("byte", byte),
    ("dump", dump),
    ("lower", lower),
    ("upper", upper),
    ("reverse", reverse),
    ("format", crate::format::format),
];

/// The limit on return values of one call, set by the size of Lua's stack.
const MAX_RESULTS: usize = 7900;

/// As a first return value, delegates the call to the prelude, with the remaining values as its arguments.
pub(crate) const CALL_BACK: Value = Value::NULL;

pub(crate) const SORT_ERROR: &str = "invalid order function for sorting";
const REPLACEMENT_ERROR: &str = "invalid replacement value (a ";

/// Whether the prelude's part of a function has raised this, rather than a script.
pub(crate) fn is_own_error(text: &LuaString) -> bool {
    let text = text.as_bytes();
    text == SORT_ERROR.as_bytes() || text.starts_with(REPLACEMENT_ERROR.as_bytes())
}

pub(crate) fn bad_replacement(args: &Args<'_>) -> String {
    let kind = args.text(1).map(|kind| String::from_utf8_lossy(&kind).into_owned()).unwrap_or_default();
    format!("{REPLACEMENT_ERROR}{kind})")
}

fn problem(args: &Args<'_>, problem: Problem) -> mlua::Error {
    match problem {
        Problem::Pattern(text) => args.fail(text),
        Problem::Run(error) => error,
    }
}

/// A position from the start, counting from 1; a negative one counts from the end.
fn from_start(at: i64, length: usize) -> i64 {
    if at >= 0 { at } else { (at.saturating_add(length as i64).saturating_add(1)).max(0) }
}

pub(crate) fn captures(
    args: &Args<'_>,
    matcher: &Matcher<'_>,
    range: (usize, usize),
    whole: bool,
    into: &mut MultiValue,
) -> mlua::Result<()> {
    for at in 0..matcher.capture_count(whole) {
        let value = match matcher.capture(at, range.0, range.1).map_err(|p| problem(args, p))? {
            Captured::Text(text) => {
                args.run.check_memory(args.lua)?;
                args.string(text)?
            }
            Captured::Position(at) => Value::Integer(at as i64),
        };
        into.push_back(value);
    }
    Ok(())
}

/// The first match from `start` on.
pub(crate) fn search(
    args: &Args<'_>,
    matcher: &mut Matcher<'_>,
    start: usize,
    length: usize,
    anchored: bool,
) -> mlua::Result<Option<(usize, usize)>> {
    let skip = usize::from(anchored);
    let mut at = start;
    loop {
        if let Some(end) = matcher.match_at(at, skip).map_err(|p| problem(args, p))? {
            matcher.finish()?;
            return Ok(Some((at, end)));
        }
        at += 1;
        if anchored || at > length {
            matcher.finish()?;
            return Ok(None);
        }
    }
}

fn find(args: &Args<'_>) -> Results {
    search_for(args, true)
}

fn match_(args: &Args<'_>) -> Results {
    search_for(args, false)
}

fn search_for(args: &Args<'_>, find: bool) -> Results {
    let (subject, pattern) = (args.text(1)?, args.text(2)?);
    let init =
        (from_start(args.integer_or(3, 1)?, subject.len()) - 1).clamp(0, subject.len() as i64) as usize;
    let plain = !matches!(args.get(4), Value::Nil | Value::Boolean(false));
    if find && (plain || !has_specials(&pattern)) {
        let found = memchr::memmem::find(&subject[init..], &pattern).map(|at| init + at);
        let end =
            found.filter(|_| !crate::legacy::charges_whole_subject(args.run.model)).unwrap_or(subject.len());
        args.run.charge((end - init + pattern.len()) as u64 / 8)?;
        return Ok(found.map_or_else(nothing, |at| range(at, at + pattern.len())));
    }
    let anchored = pattern.first() == Some(&b'^');
    let mut matcher = Matcher::new(args.run, &subject, &pattern);
    let Some((start, end)) = search(args, &mut matcher, init, subject.len(), anchored)? else {
        return Ok(nothing());
    };
    let mut results = if find { range(start, end) } else { MultiValue::new() };
    captures(args, &matcher, (start, end), !find, &mut results)?;
    Ok(results)
}

pub(crate) fn nothing() -> MultiValue {
    one(Value::Nil)
}

fn range(start: usize, end: usize) -> MultiValue {
    MultiValue::from_iter([Value::Integer(start as i64 + 1), Value::Integer(end as i64)])
}

fn has_specials(pattern: &[u8]) -> bool {
    pattern.iter().take_while(|b| **b != 0).any(|b| b"^$*+?.([%-".contains(b))
}

fn gmatch(args: &Args<'_>) -> Results {
    let Some(matches) = args.run.matches.get() else { return crate::legacy::gmatch(args) };
    // Check the argument types up front.
    args.text(1).and_then(|_| args.text(2))?;
    args.lua.registry_value::<Function>(matches)?.call((args.get(1), args.get(2)))
}

/// For the iterator of `gmatch`: the offset at which to continue, then the captures of the next match.
pub(crate) fn next_match(args: &Args<'_>) -> Results {
    let args = &args.wrapped();
    let (subject, pattern, at) = (args.text(1)?, args.text(2)?, args.integer(3)? as usize);
    let mut matcher = Matcher::new(args.run, &subject, &pattern);
    let Some((start, end)) = search_from(args, &mut matcher, at, subject.len(), false)? else {
        return Ok(one(Value::Integer(subject.len() as i64 + 1)));
    };
    let mut results = one(Value::Integer(end.max(start + 1) as i64));
    captures(args, &matcher, (start, end), true, &mut results)?;
    Ok(results)
}

/// For the prelude: the first match at or after a position, its range and its captures.
pub(crate) fn find_next(args: &Args<'_>) -> Results {
    let (subject, pattern) = (args.text(1)?, args.text(2)?);
    let start = (args.integer(3)? - 1).max(0) as usize;
    let anchored = pattern.first() == Some(&b'^');
    let mut matcher = Matcher::new(args.run, &subject, &pattern);
    let found = search_from(args, &mut matcher, start, subject.len(), anchored)?;
    let Some((start, end)) = found else { return Ok(nothing()) };
    let mut results = range(start, end);
    captures(args, &matcher, (start, end), true, &mut results)?;
    Ok(results)
}

fn search_from(
    args: &Args<'_>,
    matcher: &mut Matcher<'_>,
    start: usize,
    length: usize,
    anchored: bool,
) -> mlua::Result<Option<(usize, usize)>> {
    if start <= length {
        return search(args, matcher, start, length, anchored);
    }
    if crate::legacy::undercharges(args.run.model) { Ok(None) } else { matcher.finish().map(|()| None) }
}

/// Handles string replacements directly, and delegates table and function replacements to the prelude.
pub(crate) fn gsub(args: &Args<'_>) -> Results {
    let (subject, pattern) = (args.text(1)?, args.text(2)?);
    let by_script = match args.get(3) {
        Value::Table(_) | Value::Function(_) => true,
        Value::String(_) | Value::Integer(_) | Value::Number(_) => false,
        _ => return Err(args.refuse(3, "string/function/table expected")),
    };
    let most = args.integer_or(4, subject.len() as i64 + 1)? as i32;
    if by_script {
        let texts = (args.string(&*subject)?, args.string(&*pattern)?);
        let most = Value::Integer(i64::from(most));
        return Ok(MultiValue::from_iter([CALL_BACK, texts.0, texts.1, args.get(3).clone(), most]));
    }
    let by = args.text(3)?;
    let anchored = pattern.first() == Some(&b'^');
    let mut matcher = Matcher::new(args.run, &subject, &pattern);
    let (mut result, mut at, mut count) = (Vec::new(), 0, 0);
    while count < most {
        let end = matcher.match_at(at, usize::from(anchored)).map_err(|p| problem(args, p))?;
        if let Some(end) = end {
            count += 1;
            replace(args, &matcher, (at, end), &by, &mut result)?;
            args.run.check_fits(result.len())?;
        }
        match end {
            Some(end) if end > at => at = end,
            _ if at < subject.len() => {
                result.push(subject[at]);
                at += 1;
            }
            _ => break,
        }
        if anchored {
            break;
        }
    }
    matcher.finish()?;
    result.extend_from_slice(&subject[at..]);
    args.run.check_size(result.len())?;
    Ok(MultiValue::from_iter([args.string(result)?, Value::Integer(i64::from(count))]))
}

/// Writes the replacement, with captures in place of `%1`.
fn replace(
    args: &Args<'_>,
    matcher: &Matcher<'_>,
    range: (usize, usize),
    by: &[u8],
    into: &mut Vec<u8>,
) -> mlua::Result<()> {
    args.run.charge(by.len() as u64 / 8)?;
    let mut bytes = by.iter().copied();
    while let Some(byte) = bytes.next() {
        if byte != b'%' {
            into.push(byte);
            continue;
        }
        let escaped = bytes.next().unwrap_or(0);
        if !escaped.is_ascii_digit() {
            into.push(escaped);
            continue;
        }
        args.run.charge_current(1)?;
        let captured = match escaped {
            b'0' => Ok(Captured::Text(matcher.whole(range))),
            digit => matcher.capture(usize::from(digit - b'1'), range.0, range.1),
        };
        match captured.map_err(|p| problem(args, p))? {
            Captured::Text(text) => {
                args.run.check_fits(into.len() + text.len())?;
                into.extend_from_slice(text);
            }
            Captured::Position(at) => into.extend_from_slice(itoa::Buffer::new().format(at).as_bytes()),
        }
    }
    Ok(())
}

fn rep(args: &Args<'_>) -> Results {
    let text = args.text(1)?;
    let times = (args.integer(2)? as i32).max(0) as usize;
    args.run.check_size(text.len().saturating_mul(times))?;
    args.one_string(text.repeat(times))
}

fn sub(args: &Args<'_>) -> Results {
    let text = args.text(1)?;
    let first = from_start(args.integer(2)?, text.len()).max(1);
    let last = from_start(args.integer_or(3, -1)?, text.len()).min(text.len() as i64);
    if first > last {
        return args.one_string("");
    }
    args.one_string(&text[first as usize - 1..last as usize])
}

fn byte(args: &Args<'_>) -> Results {
    let text = args.text(1)?;
    let first = from_start(args.integer_or(2, 1)?, text.len());
    let last = from_start(args.integer_or(3, first)?, text.len()).min(text.len() as i64);
    let first = first.max(1);
    if first > last {
        return Ok(MultiValue::new());
    }
    let bytes = &text[first as usize - 1..last as usize];
    if bytes.len() > MAX_RESULTS {
        return Err(args.fail("stack overflow (string slice too long)"));
    }
    args.run.widen(bytes.len())?;
    Ok(bytes.iter().map(|byte| Value::Integer(i64::from(*byte))).collect())
}

fn dump(args: &Args<'_>) -> Results {
    let Value::Function(function) = args.get(1) else { return Err(args.type_error(1, "function")) };
    if function.info().what == "C" {
        return Err(args.fail("unable to dump given function"));
    }
    let code = function.dump(false);
    args.run.charge(code.len() as u64 * 2)?;
    args.one_string(code)
}

fn lower(args: &Args<'_>) -> Results {
    args.one_string(args.text(1)?.to_ascii_lowercase())
}

fn upper(args: &Args<'_>) -> Results {
    args.one_string(args.text(1)?.to_ascii_uppercase())
}

fn reverse(args: &Args<'_>) -> Results {
    args.one_string(args.text(1)?.iter().rev().copied().collect::<Vec<_>>())
}

/// Checks the arguments of `table.sort`, which the prelude implements.
pub(crate) fn check_sort(args: &Args<'_>) -> Results {
    args.table(1)?;
    if !args.is_none_or_nil(2) && !matches!(args.get(2), Value::Function(_)) {
        return Err(args.type_error(2, "function"));
    }
    if args.run.is_proxy(args.table(1)?) {
        return Ok(MultiValue::new());
    }
    let less = match (args.get(2), args.run.meters.get()) {
        (Value::Nil, Some(meters)) => args.lua.registry_value(&meters.less)?,
        (given, _) => given.clone(),
    };
    Ok(MultiValue::from_iter([CALL_BACK, args.get(1).clone(), less]))
}

/// Checks the arguments of `table.foreach` and `table.foreachi`, which the prelude implements.
pub(crate) fn check_each(args: &Args<'_>) -> Results {
    args.table(1)?;
    match args.get(2) {
        Value::Function(_) => {
            Ok(MultiValue::from_iter([CALL_BACK, args.get(1).clone(), args.get(2).clone()]))
        }
        _ => Err(args.type_error(2, "function")),
    }
}
