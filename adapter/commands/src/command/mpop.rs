//! The argument syntax shared by LMPOP and ZMPOP: `numkeys key [key …] <end> [COUNT count]`.

use adapter_api::error::Outcome;
use adapter_api::keyspace::{Kind, Meta};

use crate::command::arg::{int_at_least, is};
use crate::command::text;

/// The arguments of a pop from the first non-empty key.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct MultiPop<'a, E> {
    /// The keys, in the order in which they are tried.
    pub(super) keys: &'a [&'a [u8]],
    /// The end that is popped from.
    pub(super) end: E,
    /// The maximum number of elements to pop; at least 1.
    pub(super) count: u64,
}

/// Parses the arguments starting at `numkeys`. `end` parses the direction keyword, such as `LEFT` or `MIN`.
pub(super) fn parse<'a, E>(
    args: &'a [&'a [u8]],
    end: impl FnOnce(&[u8]) -> Option<E>,
) -> Outcome<MultiPop<'a, E>> {
    let (numkeys, rest) = args.split_first().ok_or(text::SYNTAX)?;
    let numkeys = int_at_least(numkeys, 1, "ERR numkeys should be greater than 0")?;
    let (keys, rest) =
        usize::try_from(numkeys).ok().and_then(|at| rest.split_at_checked(at)).ok_or(text::SYNTAX)?;
    let (word, options) = rest.split_first().ok_or(text::SYNTAX)?;
    let end = end(word).ok_or(text::SYNTAX)?;
    let count = match options {
        [] => 1,
        [option, count, rest @ ..] if is(option, "count") => {
            let count = int_at_least(count, 1, "ERR count should be greater than 0")?;
            if !rest.is_empty() {
                return Err(text::SYNTAX);
            }
            count as u64
        }
        _ => return Err(text::SYNTAX),
    };
    Ok(MultiPop { keys, end, count })
}

/// The first key that exists. As in Redis, the types of later keys are not checked.
pub(super) fn first_present<'a>(
    keys: &[&'a [u8]],
    metas: &[Option<Meta>],
    kind: Kind,
) -> Outcome<Option<(&'a [u8], Meta)>> {
    match keys.iter().zip(metas).find_map(|(key, meta)| meta.map(|meta| (*key, meta))) {
        Some((_, meta)) if meta.kind != kind => Err(text::WRONG_TYPE),
        found => Ok(found),
    }
}
