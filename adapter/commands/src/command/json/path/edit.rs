//! Changing the values that a path selects.
//!
//! A search returns shared references. Their addresses identify the values in a second, mutable walk, which changes a
//! value only after everything inside it, so that no value moves before it is visited. No result depends on the
//! addresses themselves.

use std::ptr;

use adapter_api::error::{Outcome, Stop};
use jsonpath_rust::parser::model::{Segment, Selector};
use serde_json::Value;

use super::{Path, position};
use crate::command::json::budget::Budget;

/// The steps charged per selected value, in addition to the search.
const MARK_STEPS: usize = 2;

/// The addresses of the selected values in ascending order, each with its index in the selection.
struct Marks(Vec<(usize, usize)>);

impl Marks {
    /// The indices of a value in the selection. A path may select it several times.
    fn of(&self, value: &Value) -> impl Iterator<Item = usize> + use<'_> {
        let address = ptr::from_ref(value).addr();
        let rest = &self.0[self.0.partition_point(|mark| mark.0 < address)..];
        rest.iter().take_while(move |mark| mark.0 == address).map(|mark| mark.1)
    }

    fn has(&self, value: &Value) -> bool {
        self.of(value).next().is_some()
    }
}

/// A callback that receives a value and its nesting depth.
type Visit<'a> = dyn FnMut(&mut Value, usize, &mut Budget) -> Outcome<()> + 'a;

fn visit_children(
    value: &mut Value,
    depth: usize,
    budget: &mut Budget,
    visit: &mut Visit<'_>,
) -> Outcome<()> {
    budget.spend(1)?;
    match value {
        Value::Array(items) => items.iter_mut().try_for_each(|item| visit(item, depth + 1, budget)),
        Value::Object(members) => {
            members.values_mut().try_for_each(|member| visit(member, depth + 1, budget))
        }
        _ => Ok(()),
    }
}

fn inside_out(value: &mut Value, depth: usize, budget: &mut Budget, visit: &mut Visit<'_>) -> Outcome<()> {
    visit_children(value, depth, budget, &mut |child, depth, budget| {
        inside_out(child, depth, budget, visit)
    })?;
    visit(value, depth, budget)
}

/// Visits the marked values that have no marked ancestor.
fn outermost(
    marks: &Marks,
    value: &mut Value,
    depth: usize,
    budget: &mut Budget,
    visit: &mut Visit<'_>,
) -> Outcome<()> {
    if marks.has(value) {
        return visit(value, depth, budget);
    }
    visit_children(value, depth, budget, &mut |child, depth, budget| {
        outermost(marks, child, depth, budget, visit)
    })
}

/// Removes the marked descendants of a value. Returns the number of outermost ones.
fn remove_inside(marks: &Marks, value: &mut Value, budget: &mut Budget) -> Outcome<usize> {
    let mut removed = 0;
    visit_children(value, 0, budget, &mut |child, _, budget| {
        removed += if marks.has(child) { 1 } else { remove_inside(marks, child, budget)? };
        Ok(())
    })?;
    match value {
        Value::Array(items) if removed > 0 => {
            let mut stays = items.iter().map(|item| !marks.has(item)).collect::<Vec<_>>().into_iter();
            items.retain(|_| stays.next().unwrap_or(true));
        }
        Value::Object(members) if removed > 0 => {
            let marked = members.iter().filter(|(_, member)| marks.has(member));
            let mut names: Vec<String> = marked.map(|(name, _)| name.clone()).collect();
            // Removing in name order leaves the remaining members in the same order as in RedisJSON.
            names.sort_unstable();
            names.iter().for_each(|name| drop(members.swap_remove(name)));
        }
        _ => {}
    }
    Ok(removed)
}

/// Follows a path of single names and indexes.
fn descend<'v>(root: &'v mut Value, segments: &[Segment]) -> Option<&'v mut Value> {
    segments.iter().try_fold(root, |value, segment| match (value, segment) {
        (Value::Object(members), Segment::Selector(Selector::Name(name))) => members.get_mut(name),
        (Value::Array(items), Segment::Selector(Selector::Index(index))) => {
            let position = position(*index, items.len());
            items.get_mut(position)
        }
        _ => None,
    })
}

impl Path<'_> {
    fn marks(&self, root: &Value, budget: &mut Budget) -> Outcome<Marks> {
        let selected = self.select(root, budget)?;
        budget.spend(MARK_STEPS * selected.len())?;
        let mut marks: Vec<_> =
            selected.into_iter().map(|value| ptr::from_ref(value).addr()).zip(0..).collect();
        marks.sort_unstable();
        Ok(Marks(marks))
    }

    /// Changes each selected value, given its depth. Returns the results in the order of the selection.
    pub(in crate::command::json) fn change_each<T>(
        &self,
        root: &mut Value,
        budget: &mut Budget,
        mut change: impl FnMut(&mut Value, usize, &mut Budget) -> Outcome<T>,
    ) -> Outcome<Vec<T>> {
        if self.is_singular() {
            let found = descend(root, &self.segments);
            return found
                .into_iter()
                .map(|value| change(value, self.depth + self.segments.len(), budget))
                .collect();
        }
        let marks = self.marks(root, budget)?;
        let mut results: Vec<Option<T>> = marks.0.iter().map(|_| None).collect();
        inside_out(root, self.depth, budget, &mut |value, depth, budget| {
            for place in marks.of(value) {
                results[place] = Some(change(value, depth, budget)?);
            }
            Ok(())
        })?;
        Ok(results.into_iter().flatten().collect())
    }

    /// Changes each selected value that has no selected ancestor, once. Returns their count.
    pub(in crate::command::json) fn change_outermost(
        &self,
        root: &mut Value,
        budget: &mut Budget,
        mut change: impl FnMut(&mut Value, usize, &mut Budget) -> Outcome<()>,
    ) -> Outcome<usize> {
        if self.is_singular() {
            return Ok(self.change_each(root, budget, change)?.len());
        }
        let mut count = 0;
        outermost(&self.marks(root, budget)?, root, self.depth, budget, &mut |value, depth, budget| {
            count += 1;
            change(value, depth, budget)
        })?;
        Ok(count)
    }

    /// Removes the selected values, which must not include the root. Returns the number of outermost ones.
    pub(in crate::command::json) fn remove(&self, root: &mut Value, budget: &mut Budget) -> Outcome<usize> {
        remove_inside(&self.marks(root, budget)?, root, budget)
    }

    /// Adds the member that the path names, if its parent object exists and lacks it. Returns whether it was added.
    pub(in crate::command::json) fn add(
        &self,
        root: &mut Value,
        value: impl FnOnce(usize) -> Outcome<Value>,
    ) -> Outcome<bool> {
        if !self.is_singular() {
            return Err(Stop::text("ERR wrong static path"));
        }
        let Some((Segment::Selector(Selector::Name(name)), parent)) = self.segments.split_last() else {
            let exists = descend(root, &self.segments).is_some();
            return if exists { Ok(false) } else { Err(Stop::text("ERR array index out of range")) };
        };
        match descend(root, parent) {
            Some(Value::Object(members)) if !members.contains_key(name) => {
                members.insert(name.clone(), value(self.depth + self.segments.len())?);
                Ok(true)
            }
            _ => Ok(false),
        }
    }
}
