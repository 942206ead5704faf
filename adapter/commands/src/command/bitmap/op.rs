//! BITOP.

use adapter_api::Reply;
use adapter_api::error::{Outcome, Stop};
use adapter_api::events::Class;
use adapter_api::keyspace::{Flow, KeyspaceMut, Kind, gather};
use adapter_api::usage::Charge;

use super::chunks;
use crate::command::arg::{is, meta_of};
use crate::command::{Call, legacy, text};

#[derive(Clone, Copy, PartialEq, Eq)]
enum Operation {
    And,
    Or,
    Xor,
    Not,
    /// The bits of the first source that are in no other.
    Diff,
    /// The bits of the other sources that are not in the first.
    Diff1,
    /// The bits of the first source that are in another too.
    AndOr,
    /// The bits that are in exactly one source.
    One,
}

impl Operation {
    const NAMES: [(&'static str, Self); 8] = [
        ("AND", Self::And),
        ("OR", Self::Or),
        ("XOR", Self::Xor),
        ("NOT", Self::Not),
        ("DIFF", Self::Diff),
        ("DIFF1", Self::Diff1),
        ("ANDOR", Self::AndOr),
        ("ONE", Self::One),
    ];

    fn find(name: &[u8]) -> Option<(&'static str, Self)> {
        Self::NAMES.into_iter().find(|(text, _)| is(name, text))
    }

    fn is_of_redis_8(self) -> bool {
        !matches!(self, Self::And | Self::Or | Self::Xor | Self::Not)
    }

    /// Whether the first source is set against the union of the others. It is then applied last.
    fn singles_out_first(self) -> bool {
        matches!(self, Self::Diff | Self::Diff1 | Self::AndOr)
    }

    /// Combines a chunk of one more source with the result so far. `seen` is the union of the earlier sources, which only
    /// `ONE` keeps.
    fn apply(self, target: &mut [u8], seen: &mut [u8], source: &[u8]) {
        let pairs = target.iter_mut().zip(source);
        match self {
            Self::And | Self::AndOr => pairs.for_each(|(target, source)| *target &= source),
            Self::Or => pairs.for_each(|(target, source)| *target |= source),
            Self::Xor => pairs.for_each(|(target, source)| *target ^= source),
            Self::Not => pairs.for_each(|(target, source)| *target = !source),
            Self::Diff => pairs.for_each(|(target, source)| *target = source & !*target),
            Self::Diff1 => pairs.for_each(|(target, source)| *target &= !source),
            Self::One => pairs.zip(seen).for_each(|((target, source), seen)| {
                *target = (*target & !source) | (source & !*seen);
                *seen |= source;
            }),
        }
    }
}

/// `BITOP operation destination key [key …]`: returns the length of the result, that of the longest
/// source. Shorter and missing sources count as followed by zeros. No source is held in memory whole.
pub(super) fn bitop(keyspace: &mut dyn KeyspaceMut, call: &Call<'_>) -> Outcome<Reply> {
    let found = Operation::find(call.arg(1));
    let found =
        found.filter(|(_, operation)| !(operation.is_of_redis_8() && legacy::predates_redis_8(keyspace)));
    let (name, operation) = found.ok_or(text::SYNTAX)?;
    let (destination, sources) = (call.arg(2), call.from(3));
    if operation == Operation::Not && sources.len() != 1 {
        return Err(Stop::text("ERR BITOP NOT must be called with a single source key."));
    }
    if operation.singles_out_first() && sources.len() < 2 {
        return Err(Stop::say(format!("ERR BITOP {name} must be called with at least two source keys.")));
    }
    let metas = gather(sources.iter().map(|key| meta_of(&*keyspace, key, Kind::String)))?;
    let lens = metas.iter().map(|meta| meta.map_or(0, |meta| meta.len));
    let longest = lens.clone().max().unwrap_or(0);
    if longest == 0 {
        if keyspace.remove(destination)? {
            keyspace.notify(Class::Generic, "del", destination);
        }
        return Ok(Reply::Integer(0));
    }
    let mut sources: Vec<_> = sources.iter().zip(lens).enumerate().collect();
    sources.rotate_left(operation.singles_out_first().into());
    keyspace.charge(Charge::Hold(longest * (1 + u64::from(operation == Operation::One))))?;
    let mut result = vec![0; longest as usize];
    let mut seen = if operation == Operation::One { result.clone() } else { Vec::new() };
    for (index, (key, len)) in sources {
        let step = match operation {
            // The result starts as zeros, so OR copies the first source.
            Operation::And if index == 0 => Operation::Or,
            _ if index > 0 && operation.singles_out_first() => Operation::Or,
            _ => operation,
        };
        let _ = chunks::visit(&*keyspace, key, 0, len, &mut |at, piece| {
            let at = at as usize;
            step.apply(&mut result[at..], seen.get_mut(at..).unwrap_or_default(), piece);
            Flow::Continue(())
        })?;
        if matches!(step, Operation::And | Operation::AndOr | Operation::Diff) {
            keyspace.charge(Charge::Work(longest - len))?;
            result[len as usize..].fill(0);
        }
    }
    keyspace.string_put(destination, &result, None)?;
    keyspace.notify(Class::String, "set", destination);
    Ok(Reply::count(longest))
}
