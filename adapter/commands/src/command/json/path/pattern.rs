//! Regular expressions in filters. The worst-case cost of compiling and matching is charged to the budget in advance.

use std::collections::HashMap;

use adapter_api::error::{Outcome, Stop};
use regex::{Regex, RegexBuilder};
use regex_syntax::hir::{Hir, HirKind};

use crate::command::json::budget::Budget;

/// The maximum length of a pattern in bytes.
pub(super) const MAX_LEN: usize = 512;
/// The maximum number of characters and classes in a pattern, with repetitions expanded.
pub(super) const MAX_POSITIONS: usize = 1024;
/// The maximum nesting depth of groups and repetitions.
pub(super) const MAX_NESTING: u32 = 32;
/// The maximum size of a compiled pattern in bytes.
const MAX_COMPILED: usize = 8 << 20;
/// Steps for each byte and each position that is compiled. One Unicode class has thousands of states.
const COMPILE_STEPS: usize = 5000;
/// Pairs of a position and a byte of text that count as one step.
const PAIRS_PER_STEP: usize = 8;

const TOO_LARGE: Stop = Stop::text("ERR the regular expression in the JSON path is too large");

/// The patterns that one evaluation has compiled, with their positions; none for a malformed one.
#[derive(Default)]
pub(super) struct Patterns([HashMap<String, Option<(Regex, usize)>>; 2]);

impl Patterns {
    /// Whether a pattern matches the whole text, or any part of it. A malformed pattern matches nothing.
    pub(super) fn is_match(
        &mut self,
        pattern: &str,
        is_whole: bool,
        text: &str,
        budget: &mut Budget,
    ) -> Outcome<bool> {
        if pattern.len() > MAX_LEN {
            return Err(TOO_LARGE);
        }
        budget.spend_bytes(pattern.len())?;
        let known = &mut self.0[usize::from(is_whole)];
        if !known.contains_key(pattern) {
            known.insert(pattern.to_owned(), compile(pattern, is_whole, budget)?);
        }
        let Some(Some((regex, positions))) = known.get(pattern) else { return Ok(false) };
        budget.spend(1 + positions * (text.len() + 1) / PAIRS_PER_STEP)?;
        Ok(regex.is_match(text))
    }
}

fn compile(pattern: &str, is_whole: bool, budget: &mut Budget) -> Outcome<Option<(Regex, usize)>> {
    budget.spend(COMPILE_STEPS * pattern.len())?;
    let positions = match regex_syntax::ParserBuilder::new().nest_limit(MAX_NESTING).build().parse(pattern) {
        Ok(tree) => positions(&tree),
        Err(regex_syntax::Error::Parse(error))
            if matches!(error.kind(), regex_syntax::ast::ErrorKind::NestLimitExceeded(_)) =>
        {
            return Err(TOO_LARGE);
        }
        Err(_) => return Ok(None),
    };
    if positions > MAX_POSITIONS {
        return Err(TOO_LARGE);
    }
    budget.spend(COMPILE_STEPS * positions)?;
    let pattern = if is_whole { format!("^(?:{pattern})$") } else { pattern.to_owned() };
    match RegexBuilder::new(&pattern).size_limit(MAX_COMPILED).build() {
        Ok(regex) => Ok(Some((regex, positions))),
        Err(regex::Error::CompiledTooBig(_)) => Err(TOO_LARGE),
        Err(_) => Ok(None),
    }
}

/// An upper bound of the states that a search can be in at once.
fn positions(tree: &Hir) -> usize {
    match tree.kind() {
        HirKind::Empty | HirKind::Look(_) | HirKind::Class(_) => 1,
        HirKind::Literal(literal) => literal.0.len(),
        HirKind::Capture(group) => positions(&group.sub).saturating_add(1),
        HirKind::Repetition(repetition) => positions(&repetition.sub)
            .saturating_mul(repetition.max.unwrap_or(repetition.min).max(1) as usize),
        HirKind::Concat(parts) | HirKind::Alternation(parts) => {
            parts.iter().map(positions).fold(0, usize::saturating_add)
        }
    }
}
