//! Evaluating the segments of a path.

use adapter_api::error::Outcome;
use jsonpath_rust::parser::model::{Segment, Selector};
use serde_json::Value;

use super::pattern::Patterns;
use super::position;
use crate::command::json::budget::{Budget, MAX_VALUES, TOO_MUCH_WORK};

/// One evaluation of a path. It recurses only into filters, whose nesting is limited.
pub(super) struct Search<'v, 'a> {
    pub(super) root: &'v Value,
    pub(super) numbers: &'a [Value],
    pub(super) budget: &'a mut Budget,
    pub(super) patterns: Patterns,
}

/// The elements of an array, or the values of an object.
fn children(value: &Value) -> impl DoubleEndedIterator<Item = &Value> {
    let members = value.as_object().into_iter().flat_map(|members| members.values());
    value.as_array().into_iter().flatten().chain(members)
}

impl<'v, 'a> Search<'v, 'a> {
    pub(super) fn new(root: &'v Value, numbers: &'a [Value], budget: &'a mut Budget) -> Self {
        Self { root, numbers, budget, patterns: Patterns::default() }
    }

    /// The values that the segments select from a value, in order.
    pub(super) fn follow(&mut self, segments: &[Segment], start: &'v Value) -> Outcome<Vec<&'v Value>> {
        let mut current = vec![start];
        for segment in segments {
            self.budget.spend(1)?;
            let mut found = Vec::new();
            for value in current {
                self.segment(segment, value, &mut found)?;
            }
            current = found;
        }
        Ok(current)
    }

    fn segment(&mut self, segment: &Segment, value: &'v Value, found: &mut Vec<&'v Value>) -> Outcome<()> {
        match segment {
            Segment::Selector(selector) => self.selector(selector, value, found),
            Segment::Selectors(all) => {
                all.iter().try_for_each(|selector| self.selector(selector, value, found))
            }
            Segment::Descendant(segment) => {
                let mut waiting = vec![value];
                while let Some(value) = waiting.pop() {
                    self.segment(segment, value, found)?;
                    waiting.extend(children(value).rev());
                }
                Ok(())
            }
        }
    }

    fn selector(&mut self, selector: &Selector, value: &'v Value, found: &mut Vec<&'v Value>) -> Outcome<()> {
        let before = found.len();
        match selector {
            Selector::Name(name) => found.extend(self.member(value, name)?),
            Selector::Index(index) => found.extend(element(value, *index)),
            Selector::Wildcard => found.extend(children(value)),
            Selector::Slice(start, end, step) => {
                slice(value.as_array().map_or(&[], Vec::as_slice), *start, *end, step.unwrap_or(1), found);
            }
            Selector::Filter(filter) => {
                for child in children(value) {
                    if self.holds(filter, child)? {
                        found.push(child);
                    }
                }
            }
        }
        if found.len() > MAX_VALUES {
            return Err(TOO_MUCH_WORK);
        }
        self.budget.spend(1 + found.len() - before)
    }

    pub(super) fn member(&mut self, value: &'v Value, name: &str) -> Outcome<Option<&'v Value>> {
        let Value::Object(members) = value else { return Ok(None) };
        self.budget.spend_bytes(name.len())?;
        Ok(members.get(name))
    }
}

pub(super) fn element(value: &Value, index: i64) -> Option<&Value> {
    let items = value.as_array()?;
    items.get(position(index, items.len()))
}

fn slice<'v>(
    items: &'v [Value],
    start: Option<i64>,
    end: Option<i64>,
    step: i64,
    found: &mut Vec<&'v Value>,
) {
    let len = items.len() as i64;
    // Backwards, the start is the last element of the range and the end is the one before its first.
    let bound = |index: i64| {
        let index = if index < 0 { index + len } else { index };
        (index + i64::from(step < 0)).clamp(0, len) as usize
    };
    let (from, to) = if step < 0 { (end, start) } else { (start, end) };
    let range = items.get(from.map_or(0, bound)..to.map_or(items.len(), bound)).unwrap_or_default();
    let distance = step.unsigned_abs() as usize;
    match step {
        0 => {}
        1.. => found.extend(range.iter().step_by(distance)),
        _ => found.extend(range.iter().rev().step_by(distance)),
    }
}
