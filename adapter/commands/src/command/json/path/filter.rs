//! Evaluating filters. Unlike in RFC 9535, and as in RedisJSON, two missing values are not equal and `false < true`.

use std::borrow::Cow;
use std::cmp::Ordering;

use adapter_api::error::{Outcome, Stop};
use jsonpath_rust::parser::model::{
    Comparable, Comparison, Filter, FilterAtom, FnArg, Literal, Segment, Selector, SingularQuery,
    SingularQuerySegment, Test, TestFunction,
};
use serde_json::Value;
use smallvec::SmallVec;

use super::select::{Search, element};
use super::types::segments_of;
use crate::command::json::budget::Budget;

const UNKNOWN_FUNCTION: Stop =
    Stop::text("ERR the functions of JSON paths are length, count, value, match and search");

/// The value of an expression; `None` unless it selects exactly one.
type Operand<'v> = Option<Cow<'v, Value>>;

impl<'v> Search<'v, '_> {
    /// Whether a value passes a filter.
    pub(super) fn holds(&mut self, filter: &Filter, current: &'v Value) -> Outcome<bool> {
        self.budget.spend(1)?;
        match filter {
            Filter::Or(all) => self.any_is(true, all, current),
            Filter::And(all) => Ok(!self.any_is(false, all, current)?),
            Filter::Atom(FilterAtom::Filter { expr, not }) => Ok(self.holds(expr, current)? != *not),
            Filter::Atom(FilterAtom::Test { expr, not }) => Ok(self.passes(expr, current)? != *not),
            Filter::Atom(FilterAtom::Comparison(comparison)) => self.compare(comparison, current),
        }
    }

    fn any_is(&mut self, wanted: bool, filters: &[Filter], current: &'v Value) -> Outcome<bool> {
        for filter in filters {
            if self.holds(filter, current)? == wanted {
                return Ok(true);
            }
        }
        Ok(false)
    }

    fn passes(&mut self, test: &Test, current: &'v Value) -> Outcome<bool> {
        match test {
            Test::Function(function) => {
                Ok(self.call(function, current)?.as_deref() == Some(&Value::Bool(true)))
            }
            query => Ok(!self.nodes(query, current)?.is_empty()),
        }
    }

    fn nodes(&mut self, query: &Test, current: &'v Value) -> Outcome<Vec<&'v Value>> {
        match query {
            Test::RelQuery(segments) => self.follow(segments, current),
            Test::AbsQuery(query) => self.follow(&query.segments, self.root),
            Test::Function(_) => Ok(Vec::new()),
        }
    }

    fn compare(&mut self, comparison: &Comparison, current: &'v Value) -> Outcome<bool> {
        let (left, right, accepts): (_, _, fn(Ordering) -> bool) = match comparison {
            Comparison::Eq(left, right) | Comparison::Ne(left, right) => (left, right, Ordering::is_eq),
            Comparison::Gt(left, right) => (left, right, Ordering::is_gt),
            Comparison::Gte(left, right) => (left, right, Ordering::is_ge),
            Comparison::Lt(left, right) => (left, right, Ordering::is_lt),
            Comparison::Lte(left, right) => (left, right, Ordering::is_le),
        };
        let (left, right) = (self.operands(left, current)?, self.operands(right, current)?);
        self.budget.spend((left.len() * right.len()).saturating_sub(1))?;
        let mut holds = false;
        for (left, right) in left.iter().flat_map(|left| right.iter().map(move |right| (left, right))) {
            holds = holds || order(left, right, self.budget)?.is_some_and(accepts);
        }
        Ok(holds != matches!(comparison, Comparison::Ne(..)))
    }

    /// The values of an operand: several, if [`super::dialect`] has marked it.
    fn operands(&mut self, operand: &Comparable, current: &'v Value) -> Outcome<SmallVec<Cow<'v, Value>, 1>> {
        if let Comparable::Function(TestFunction::Value(FnArg::Test(query))) = operand
            && let [segments @ .., Segment::Selector(Selector::Slice(Some(0), Some(0), Some(0)))] =
                segments_of(query)
            && !self.budget.has_old_paths
        {
            let start = if matches!(**query, Test::AbsQuery(_)) { self.root } else { current };
            return Ok(self.follow(segments, start)?.into_iter().map(Cow::Borrowed).collect());
        }
        Ok(self.operand(operand, current)?.into_iter().collect())
    }

    fn operand(&mut self, operand: &Comparable, current: &'v Value) -> Outcome<Operand<'v>> {
        let (mut value, steps) = match operand {
            Comparable::Literal(literal) => return self.literal(literal),
            Comparable::Function(function) => return self.call(function, current),
            Comparable::SingularQuery(SingularQuery::Current(steps)) => (current, steps),
            Comparable::SingularQuery(SingularQuery::Root(steps)) => (self.root, steps),
        };
        for step in steps {
            self.budget.spend(1)?;
            let next = match step {
                SingularQuerySegment::Name(name) => self.member(value, name)?,
                SingularQuerySegment::Index(index) => element(value, *index),
            };
            let Some(next) = next else { return Ok(None) };
            value = next;
        }
        Ok(Some(Cow::Borrowed(value)))
    }

    fn literal(&mut self, literal: &Literal) -> Outcome<Operand<'v>> {
        let value = match literal {
            Literal::Int(index) => self.numbers.get(*index as usize).cloned(),
            Literal::Float(number) => Some((*number).into()),
            Literal::String(string) => {
                self.budget.spend_bytes(string.len())?;
                Some(string.as_str().into())
            }
            Literal::Bool(value) => Some((*value).into()),
            Literal::Null => Some(Value::Null),
        };
        Ok(value.map(Cow::Owned))
    }

    fn argument(&mut self, argument: &FnArg, current: &'v Value) -> Outcome<Operand<'v>> {
        match argument {
            FnArg::Literal(literal) => self.literal(literal),
            FnArg::Filter(filter) => Ok(Some(Cow::Owned(self.holds(filter, current)?.into()))),
            FnArg::Test(test) => match &**test {
                Test::Function(function) => self.call(function, current),
                query => Ok(match self.nodes(query, current)?[..] {
                    [only] => Some(Cow::Borrowed(only)),
                    _ => None,
                }),
            },
        }
    }

    fn call(&mut self, function: &TestFunction, current: &'v Value) -> Outcome<Operand<'v>> {
        self.budget.spend(1)?;
        let result: Value = match function {
            TestFunction::Value(argument) => return self.argument(argument, current),
            TestFunction::Length(argument) => match self.argument(argument, current)?.as_deref() {
                Some(Value::String(string)) => {
                    self.budget.spend_bytes(string.len())?;
                    string.chars().count().into()
                }
                Some(Value::Array(items)) => items.len().into(),
                Some(Value::Object(members)) => members.len().into(),
                _ => return Ok(None),
            },
            TestFunction::Count(FnArg::Test(query)) => self.nodes(query, current)?.len().into(),
            TestFunction::Search(text, pattern) | TestFunction::Match(text, pattern) => {
                let is_whole = matches!(function, TestFunction::Match(..));
                match (self.argument(text, current)?.as_deref(), self.argument(pattern, current)?.as_deref())
                {
                    (Some(Value::String(text)), Some(Value::String(pattern))) => {
                        self.patterns.is_match(pattern, is_whole, text, self.budget)?.into()
                    }
                    _ => false.into(),
                }
            }
            TestFunction::Count(_) | TestFunction::Custom(..) => return Err(UNKNOWN_FUNCTION),
        };
        Ok(Some(Cow::Owned(result)))
    }
}

/// How two values compare; none if they are neither equal nor ordered.
fn order(left: &Value, right: &Value, budget: &mut Budget) -> Outcome<Option<Ordering>> {
    Ok(match (left, right) {
        (Value::Number(left), Value::Number(right)) => match (left.as_i128(), right.as_i128()) {
            (Some(left), Some(right)) => Some(left.cmp(&right)),
            _ => left.as_f64().partial_cmp(&right.as_f64()),
        },
        (Value::String(left), Value::String(right)) => {
            budget.spend_bytes(left.len().min(right.len()))?;
            Some(left.cmp(right))
        }
        (Value::Bool(left), Value::Bool(right)) => Some(left.cmp(right)),
        _ => equal(left, right, budget)?.then_some(Ordering::Equal),
    })
}

/// Whether two values are the same. An integer is never the same as a float; the order of members does not matter.
pub(in crate::command::json) fn equal(left: &Value, right: &Value, budget: &mut Budget) -> Outcome<bool> {
    budget.spend_bytes(left.as_str().map_or(0, str::len))?;
    match (left, right) {
        (Value::Array(left), Value::Array(right)) if left.len() == right.len() => {
            for (left, right) in left.iter().zip(right) {
                if !equal(left, right, budget)? {
                    return Ok(false);
                }
            }
            Ok(true)
        }
        (Value::Object(left), Value::Object(right)) if left.len() == right.len() => {
            for (name, left) in left {
                budget.spend_bytes(name.len())?;
                if !right.get(name).map_or(Ok(false), |right| equal(left, right, budget))? {
                    return Ok(false);
                }
            }
            Ok(true)
        }
        (Value::Array(_) | Value::Object(_), _) => Ok(false),
        _ => Ok(left == right),
    }
}
