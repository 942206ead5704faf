//! The commands that change numbers, booleans, strings and arrays in place. For a JSONPath they reply with one result
//! for each selected value, null if that has another type; for a legacy path, with the last result.

use adapter_api::Reply;
use adapter_api::error::{Outcome, Stop};
use adapter_api::keyspace::KeyspaceMut;
use serde_json::{Number, Value};

use super::NO_KEY;
use super::budget::Budget;
use super::document::Document;
use super::format::compact;
use super::parse::Parsed;
use super::path::Path;
use super::read::{nearest, number_reply, wrong_type};
use super::tree::{Omitted, Part};
use crate::command::arg::{int, is};
use crate::command::{Call, text};

const OVERFLOW: Stop = Stop::text("ERR numeric overflow");
const NOT_FINITE: Stop = Stop::text("ERR result is not a number");
const NOT_AN_ARRAY: &str = " or not an array";
/// The number of array element moves that count as one budget step.
const MOVES_PER_STEP: usize = 4;

/// Where a selected value is, and what was not loaded of it.
#[derive(Clone, Copy)]
struct Place {
    depth: usize,
    omitted: Omitted,
}

/// A command's key and path.
struct Update<'a> {
    keyspace: &'a mut dyn KeyspaceMut,
    key: &'a [u8],
    path: Path<'a>,
    event: &'static str,
}

impl<'a> Update<'a> {
    fn new(
        keyspace: &'a mut dyn KeyspaceMut,
        call: &Call<'a>,
        path: Option<&'a [u8]>,
        event: &'static str,
        budget: &mut Budget,
    ) -> Outcome<Self> {
        Ok(Self { keyspace, key: call.key(), path: Path::parse(path, budget)?, event })
    }

    /// Changes a `part` of the selected values, and stores the document. `change` returns none for a value of another type.
    fn apply<T>(
        &mut self,
        part: Part<'_>,
        budget: &mut Budget,
        mut change: impl FnMut(&mut Value, Place, &mut Budget) -> Outcome<Option<T>>,
    ) -> Outcome<Vec<Option<T>>> {
        let mut document = Document::open(self.keyspace, self.key, budget)?.ok_or(NO_KEY)?;
        let (path, omitted) = document.load(&self.path, part, budget)?;
        let results = path.change_each(&mut document.root, budget, |value, depth, budget| {
            change(value, Place { depth, omitted }, budget)
        })?;
        if results.iter().any(Option::is_some) {
            document.finish(budget)?.save(self.keyspace, self.key, self.event)?;
        }
        Ok(results)
    }

    /// Calls `apply` and builds the reply. `or` is the suffix of the error for a legacy path that changed nothing.
    fn reply(
        mut self,
        or: &str,
        part: Part<'_>,
        budget: &mut Budget,
        change: impl FnMut(&mut Value, Place, &mut Budget) -> Outcome<Option<Reply>>,
    ) -> Outcome<Reply> {
        let results = self.apply(part, budget, change)?.into_iter();
        if self.path.is_legacy {
            return results.flatten().next_back().ok_or_else(|| self.path.missing(or));
        }
        Ok(Reply::Array(results.map(|result| result.unwrap_or(Reply::Null)).collect()))
    }

    /// Changes the selected arrays and replies with their new lengths.
    fn resize(
        self,
        part: Part<'_>,
        budget: &mut Budget,
        mut change: impl FnMut(&mut Vec<Value>, Place, &mut Budget) -> Outcome<()>,
    ) -> Outcome<Reply> {
        self.reply(NOT_AN_ARRAY, part, budget, |value, place, budget| {
            let Value::Array(items) = value else { return Ok(None) };
            budget.spend(items.len() / MOVES_PER_STEP)?;
            change(items, place, budget)?;
            Ok(Some(Reply::count((items.len() + place.omitted.total) as u64)))
        })
    }
}

/// An operation on a stored number and a given one.
#[derive(Clone, Copy)]
pub(super) enum Arithmetic {
    Add,
    Multiply,
    Power,
}

impl Arithmetic {
    /// The result is an integer if both numbers are.
    fn of(self, stored: &Number, given: &Number) -> Outcome<Number> {
        if let (Some(stored), Some(given)) = (stored.as_i64(), given.as_i64()) {
            let result = match self {
                Self::Add => stored.checked_add(given),
                Self::Multiply => stored.checked_mul(given),
                Self::Power => u32::try_from(given).ok().and_then(|exponent| stored.checked_pow(exponent)),
            };
            return result.map(Number::from).ok_or(OVERFLOW);
        }
        let [stored, given] = [stored, given].map(|number| number.as_f64().unwrap_or_default());
        let result = match self {
            Self::Add => stored + given,
            Self::Multiply => stored * given,
            Self::Power => power(stored, given)?,
        };
        Number::from_f64(result).ok_or(NOT_FINITE)
    }
}

/// Exponentiation by squaring, because the last bit of the C library's `pow` may differ between nodes.
fn power(mut base: f64, exponent: f64) -> Outcome<f64> {
    if exponent.fract() != 0.0 {
        return Err(Stop::text("ERR the exponent must be an integer"));
    }
    let (mut result, mut bits) = (1.0, exponent.abs() as u128);
    while bits > 0 {
        if bits & 1 == 1 {
            result *= base;
        }
        (base, bits) = (base * base, bits >> 1);
    }
    Ok(if exponent < 0.0 { 1.0 / result } else { result })
}

/// `JSON.NUMINCRBY key path number`, `JSON.NUMMULTBY` and `JSON.NUMPOWBY`. RESP2 gets JSON text, RESP3 an array.
pub(super) fn calculate(
    keyspace: &mut dyn KeyspaceMut,
    call: &Call<'_>,
    arithmetic: Arithmetic,
    budget: &mut Budget,
) -> Outcome<Reply> {
    let event = match arithmetic {
        Arithmetic::Add => "json.numincrby",
        Arithmetic::Multiply => "json.nummultby",
        Arithmetic::Power => "json.numpowby",
    };
    let given = Parsed::new(call.arg(3), budget)?.value;
    let mut update = Update::new(keyspace, call, Some(call.arg(2)), event, budget)?;
    // Serialize each result before storing the document, so that building the reply cannot fail after the write.
    let results = update.apply(Part::LENGTH, budget, |value, _, budget| {
        let Value::Number(stored) = value else { return Ok(None) };
        *stored = arithmetic.of(stored, given.as_number().ok_or(Stop::text("ERR bad input number"))?)?;
        Ok(Some((number_reply(stored), compact(value, budget)?)))
    })?;
    let resp2 = if update.path.is_legacy {
        let last = results.iter().flatten().next_back();
        Reply::bulk(&last.ok_or_else(|| update.path.missing(" or not a number"))?.1)
    } else {
        let texts: Vec<&[u8]> =
            results.iter().map(|result| result.as_ref().map_or(&b"null"[..], |(_, text)| text)).collect();
        Reply::Bulk([b"[", &texts.join(&b',')[..], b"]"].concat().into())
    };
    let resp3 = results.into_iter().map(|result| result.map_or(Reply::Null, |(reply, _)| reply)).collect();
    Ok(Reply::ByProtocol(Box::new((resp2, Reply::Array(resp3)))))
}

/// `JSON.TOGGLE key path`
pub(super) fn toggle(keyspace: &mut dyn KeyspaceMut, call: &Call<'_>, budget: &mut Budget) -> Outcome<Reply> {
    let update = Update::new(keyspace, call, Some(call.arg(2)), "json.toggle", budget)?;
    let is_legacy = update.path.is_legacy;
    update.reply(" or not a bool", Part::LENGTH, budget, |value, _, _| {
        let Value::Bool(value) = value else { return Ok(None) };
        *value = !*value;
        Ok(Some(if is_legacy {
            Reply::Bulk(value.to_string().into())
        } else {
            Reply::Integer((*value).into())
        }))
    })
}

/// `JSON.STRAPPEND key [path] value`
pub(super) fn strappend(
    keyspace: &mut dyn KeyspaceMut,
    call: &Call<'_>,
    budget: &mut Budget,
) -> Outcome<Reply> {
    let (path, suffix) = match *call.from(2) {
        [suffix] => (None, suffix),
        [path, suffix] => (Some(path), suffix),
        _ => return Err(text::wrong_arity("json.strappend")),
    };
    let suffix = Parsed::new(suffix, budget)?;
    let update = Update::new(keyspace, call, path, "json.strappend", budget)?;
    update.reply(" or not a string", Part::LENGTH, budget, |value, _, budget| {
        let Value::String(string) = value else { return Ok(None) };
        let suffix = suffix.copy_at(0, budget)?;
        string.push_str(suffix.as_str().ok_or_else(|| wrong_type("string", &suffix))?);
        Ok(Some(Reply::count(string.len() as u64)))
    })
}

/// `JSON.ARRAPPEND key path value [value ...]`
pub(super) fn arrappend(
    keyspace: &mut dyn KeyspaceMut,
    call: &Call<'_>,
    budget: &mut Budget,
) -> Outcome<Reply> {
    insert(
        Update::new(keyspace, call, Some(call.arg(2)), "json.arrappend", budget)?,
        None,
        call.from(3),
        budget,
    )
}

/// `JSON.ARRINSERT key path index value [value ...]`
pub(super) fn arrinsert(
    keyspace: &mut dyn KeyspaceMut,
    call: &Call<'_>,
    budget: &mut Budget,
) -> Outcome<Reply> {
    let update = Update::new(keyspace, call, Some(call.arg(2)), "json.arrinsert", budget)?;
    insert(update, Some(call.int(3)?), call.from(4), budget)
}

/// Inserts values before an index, or at the end.
fn insert(update: Update<'_>, index: Option<i64>, values: &[&[u8]], budget: &mut Budget) -> Outcome<Reply> {
    let values = Parsed::all(values, budget)?;
    let position = |len: usize| {
        let at = index.map_or(len as i64, |index| if index < 0 { index + len as i64 } else { index });
        usize::try_from(at).ok().filter(|at| *at <= len)
    };
    let gap = |len| position(len).map_or(0..0, |at| at..at);
    update.resize(Part::Elements(&gap), budget, |items, Place { depth, omitted }, budget| {
        let at = position(items.len() + omitted.total).ok_or(Stop::text("ERR index out of bounds"))?;
        for value in &values {
            items.push(value.copy_at(depth + 1, budget)?);
        }
        items[at - omitted.before..].rotate_right(values.len());
        Ok(())
    })
}

/// `JSON.ARRPOP key [path [index]]`
pub(super) fn arrpop(keyspace: &mut dyn KeyspaceMut, call: &Call<'_>, budget: &mut Budget) -> Outcome<Reply> {
    if call.args.len() > 3 && is(call.arg(2), "format") {
        return Err(Stop::text("ERR the FORMAT option is not supported"));
    }
    let index = call.args.get(3).map_or(Ok(-1), |index| int(index))?;
    let update = Update::new(keyspace, call, call.args.get(2).copied(), "json.arrpop", budget)?;
    let element = |len| nearest(index, len)..nearest(index, len) + 1;
    update.reply(NOT_AN_ARRAY, Part::Elements(&element), budget, |value, Place { omitted, .. }, budget| {
        let Value::Array(items) = value else { return Ok(None) };
        if items.is_empty() {
            return Ok(Some(Reply::Null));
        }
        budget.spend(items.len() / MOVES_PER_STEP)?;
        let popped = items.remove(nearest(index, items.len() + omitted.total) - omitted.before);
        Ok(Some(Reply::Bulk(compact(&popped, budget)?.into())))
    })
}

/// `JSON.ARRTRIM key path start stop`
pub(super) fn arrtrim(
    keyspace: &mut dyn KeyspaceMut,
    call: &Call<'_>,
    budget: &mut Budget,
) -> Outcome<Reply> {
    let (start, stop) = (call.int(3)?, call.int(4)?);
    let update = Update::new(keyspace, call, Some(call.arg(2)), "json.arrtrim", budget)?;
    update.resize(Part::Whole, budget, |items, _, _| {
        let len = items.len();
        let first = if start >= len as i64 { len } else { nearest(start, len) };
        items.truncate(nearest(stop, len) + 1);
        items.drain(..first.min(items.len()));
        Ok(())
    })
}
