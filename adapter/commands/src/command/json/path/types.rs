//! The rules of RFC 9535 on function types that the parser does not check: only `match` and `search` are tests, and
//! `length` takes one value.

use jsonpath_rust::parser::model::{
    Comparable, Filter, FilterAtom, FnArg, Segment, Selector, Test, TestFunction,
};

pub(super) fn is_singular(segments: &[Segment]) -> bool {
    segments
        .iter()
        .all(|segment| matches!(segment, Segment::Selector(Selector::Name(_) | Selector::Index(_))))
}

/// The segments of a test that is a query.
pub(super) fn segments_of(test: &Test) -> &[Segment] {
    match test {
        Test::RelQuery(segments) => segments,
        Test::AbsQuery(query) => &query.segments,
        Test::Function(_) => &[],
    }
}

pub(super) fn are_valid(segments: &[Segment]) -> bool {
    let is_valid = |selector: &Selector| {
        if let Selector::Filter(filter) = selector { is_valid_filter(filter) } else { true }
    };
    segments.iter().all(|segment| match segment {
        Segment::Selector(selector) => is_valid(selector),
        Segment::Selectors(all) => all.iter().all(is_valid),
        Segment::Descendant(segment) => are_valid(std::slice::from_ref(segment)),
    })
}

fn is_valid_filter(filter: &Filter) -> bool {
    match filter {
        Filter::Or(all) | Filter::And(all) => all.iter().all(is_valid_filter),
        Filter::Atom(FilterAtom::Filter { expr, .. }) => is_valid_filter(expr),
        Filter::Atom(FilterAtom::Test { expr, .. }) => {
            let is_value = |function: &TestFunction| {
                matches!(function, TestFunction::Length(_) | TestFunction::Count(_) | TestFunction::Value(_))
            };
            !matches!(&**expr, Test::Function(function) if is_value(function)) && is_valid_test(expr)
        }
        Filter::Atom(FilterAtom::Comparison(comparison)) => {
            <[_; 2]>::from(comparison.vals()).into_iter().all(|operand| match operand {
                Comparable::Function(function) => is_valid_call(function),
                Comparable::Literal(_) | Comparable::SingularQuery(_) => true,
            })
        }
    }
}

fn is_valid_test(test: &Test) -> bool {
    if let Test::Function(function) = test { is_valid_call(function) } else { are_valid(segments_of(test)) }
}

fn is_valid_call(function: &TestFunction) -> bool {
    let is_valid = |argument: &FnArg| match argument {
        FnArg::Literal(_) => true,
        FnArg::Test(test) => is_valid_test(test),
        FnArg::Filter(filter) => is_valid_filter(filter),
    };
    match function {
        TestFunction::Length(argument) => {
            is_valid(argument) && !matches!(&**argument, FnArg::Test(test) if !is_singular(segments_of(test)))
        }
        TestFunction::Value(argument) | TestFunction::Count(argument) => is_valid(argument),
        TestFunction::Search(text, pattern) | TestFunction::Match(text, pattern) => {
            is_valid(text) && is_valid(pattern)
        }
        // Its evaluation fails with a list of the known functions.
        TestFunction::Custom(..) => true,
    }
}
