//! The commands that set, merge, clear and remove values of any type.

use std::collections::HashMap;

use adapter_api::Reply;
use adapter_api::error::{Outcome, Stop};
use adapter_api::events::Class;
use adapter_api::keyspace::{Keyspace, KeyspaceMut, Kind};
use serde_json::{Map, Value};

use super::NO_KEY;
use super::budget::Budget;
use super::document::Document;
use super::parse::Parsed;
use super::path::Path;
use super::tree::Part;
use crate::command::arg::{is, meta_of};
use crate::command::{Call, text};

const NOT_AT_ROOT: Stop = Stop::text("ERR new objects must be created at the root");

/// The `NX` or `XX` condition of `JSON.SET`.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Condition {
    Always,
    /// `NX`
    OnlyAdd,
    /// `XX`
    OnlyReplace,
}

/// The document at a key while a command sets values in it.
struct Target<'a> {
    keyspace: &'a dyn Keyspace,
    key: &'a [u8],
    exists: bool,
    /// Loaded lazily, because replacing the root needs no read.
    document: Option<Document<'a>>,
    is_changed: bool,
}

impl<'a> Target<'a> {
    fn new(keyspace: &'a dyn Keyspace, key: &'a [u8]) -> Outcome<Self> {
        Ok(Self {
            keyspace,
            key,
            exists: meta_of(keyspace, key, Kind::Json)?.is_some(),
            document: None,
            is_changed: false,
        })
    }

    /// Sets the values at a path. Returns whether any was set.
    fn set(
        &mut self,
        (path, value): (&[u8], &[u8]),
        condition: Condition,
        budget: &mut Budget,
    ) -> Outcome<bool> {
        let (path, new) = (Path::parse(Some(path), budget)?, Parsed::new(value, budget)?);
        let is_set = match condition {
            Condition::OnlyReplace if !self.exists => false,
            Condition::OnlyAdd if self.exists && path.is_root() => false,
            _ if path.is_root() => {
                (self.document, self.exists) = (Some(Document::new(new.value)), true);
                true
            }
            _ => {
                if self.document.is_none() {
                    self.document = Document::open(self.keyspace, self.key, budget)?;
                }
                let document = self.document.as_mut().ok_or(NOT_AT_ROOT)?;
                let (path, _) = document.load(&path, Part::Whole, budget)?;
                let root = &mut document.root;
                let replace = |value: &mut Value, depth, budget: &mut Budget| {
                    *value = new.copy_at(depth, budget)?;
                    Ok(())
                };
                let is_set = (condition != Condition::OnlyAdd
                    && path.change_outermost(root, budget, replace)? > 0)
                    || (condition != Condition::OnlyReplace
                        && path.add(root, |depth| new.copy_at(depth, budget))?);
                document.keep(budget)?;
                is_set
            }
        };
        self.is_changed |= is_set;
        Ok(is_set)
    }

    fn into_changed(self) -> Option<Document<'a>> {
        self.document.filter(|_| self.is_changed)
    }
}

/// `JSON.SET key path value [NX | XX]`
pub(super) fn set(keyspace: &mut dyn KeyspaceMut, call: &Call<'_>, budget: &mut Budget) -> Outcome<Reply> {
    let condition = match *call.from(4) {
        [] => Condition::Always,
        [word] if is(word, "nx") => Condition::OnlyAdd,
        [word] if is(word, "xx") => Condition::OnlyReplace,
        ref words if words.iter().any(|word| is(word, "fpha") || is(word, "format")) => {
            return Err(Stop::text("ERR the FPHA and FORMAT options are not supported"));
        }
        _ => return Err(text::SYNTAX),
    };
    let mut target = Target::new(keyspace, call.key())?;
    target.set((call.arg(2), call.arg(3)), condition, budget)?;
    let Some(document) = target.into_changed() else { return Ok(Reply::Null) };
    document.finish(budget)?.save(keyspace, call.key(), "json.set")?;
    Ok(Reply::OK)
}

/// `JSON.MSET key path value [key path value ...]`: returns null if any path could not be set.
pub(super) fn mset(keyspace: &mut dyn KeyspaceMut, call: &Call<'_>, budget: &mut Budget) -> Outcome<Reply> {
    let (triples, []) = call.from(1).as_chunks::<3>() else { return Err(text::wrong_arity("json.mset")) };
    let mut by_key: HashMap<&[u8], Vec<_>> = HashMap::new();
    for [key, path, value] in triples {
        by_key.entry(key).or_default().push((*path, *value));
    }
    // Parse one document at a time, to bound memory use.
    let (mut changes, mut is_all_set) = (Vec::new(), true);
    for [key, ..] in triples {
        let Some(values) = by_key.remove(key) else { continue };
        let mut target = Target::new(keyspace, key)?;
        for value in values {
            is_all_set &= target.set(value, Condition::Always, budget)?;
        }
        if let Some(document) = target.into_changed() {
            changes.push((key, document.finish(budget)?));
        }
    }
    for (key, change) in changes {
        change.save(keyspace, key, "json.mset")?;
    }
    Ok(if is_all_set { Reply::OK } else { Reply::Null })
}

/// `JSON.MERGE key path value`
pub(super) fn merge(keyspace: &mut dyn KeyspaceMut, call: &Call<'_>, budget: &mut Budget) -> Outcome<Reply> {
    if call.args.len() > 4 {
        return Err(text::SYNTAX);
    }
    let (path, patch) = (Path::parse(Some(call.arg(2)), budget)?, Parsed::new(call.arg(3), budget)?);
    let document = match Document::open(keyspace, call.key(), budget)? {
        Some(mut document) => {
            let (path, _) = document.load(&path, Part::Whole, budget)?;
            let merged = path.change_each(&mut document.root, budget, |value, depth, budget| {
                apply_patch(value, patch.copy_at(depth, budget)?);
                Ok(())
            })?;
            if merged.is_empty() && !path.add(&mut document.root, |depth| patch.copy_at(depth, budget))? {
                return Ok(Reply::Null);
            }
            document
        }
        None if path.is_root() => Document::new(patch.value),
        None => return Err(NOT_AT_ROOT),
    };
    document.finish(budget)?.save(keyspace, call.key(), "json.merge")?;
    Ok(Reply::OK)
}

/// A merge patch of RFC 7396.
fn apply_patch(target: &mut Value, patch: Value) {
    let Value::Object(patch) = patch else {
        *target = patch;
        return;
    };
    let mut members = if let Value::Object(members) = target.take() { members } else { Map::new() };
    for (name, value) in patch {
        if value.is_null() {
            members.swap_remove(&name);
        } else {
            apply_patch(members.entry(name).or_insert(Value::Null), value);
        }
    }
    *target = Value::Object(members);
}

/// `JSON.DEL key [path]`, and `JSON.FORGET`. Removing the last member or element of the root removes the key.
pub(super) fn del(keyspace: &mut dyn KeyspaceMut, call: &Call<'_>, budget: &mut Budget) -> Outcome<Reply> {
    let (key, path) = (call.key(), Path::parse(call.args.get(2).copied(), budget)?);
    let mut removed = usize::from(meta_of(keyspace, key, Kind::Json)?.is_some());
    if !path.is_root()
        && let Some(mut document) = Document::open(keyspace, key, budget)?
    {
        let (path, _) = document.load(&path, Part::Whole, budget)?;
        removed = path.remove(&mut document.root, budget)?;
        if removed > 0 && !document.is_empty() {
            document.finish(budget)?.save(keyspace, key, "json.del")?;
            return Ok(Reply::count(removed as u64));
        }
    }
    if removed > 0 {
        keyspace.remove(key)?;
        keyspace.notify(Class::Module, "json.del", key);
    }
    Ok(Reply::count(removed as u64))
}

/// `JSON.CLEAR key [path]`: empties arrays and objects, and sets numbers to 0.
pub(super) fn clear(keyspace: &mut dyn KeyspaceMut, call: &Call<'_>, budget: &mut Budget) -> Outcome<Reply> {
    if call.args.len() > 3 {
        return Err(text::wrong_arity("json.clear"));
    }
    let path = Path::parse(call.args.get(2).copied(), budget)?;
    let mut document = Document::open(keyspace, call.key(), budget)?.ok_or(NO_KEY)?;
    let (path, _) = document.load(&path, Part::Whole, budget)?;
    let mut cleared = 0;
    path.change_outermost(&mut document.root, budget, |value, _, _| {
        match value {
            Value::Array(items) if !items.is_empty() => items.clear(),
            Value::Object(members) if !members.is_empty() => members.clear(),
            Value::Number(number) if number.as_f64() != Some(0.0) => *number = 0.into(),
            _ => return Ok(()),
        }
        cleared += 1;
        Ok(())
    })?;
    if cleared > 0 {
        document.finish(budget)?.save(keyspace, call.key(), "json.clear")?;
    }
    Ok(Reply::count(cleared))
}
