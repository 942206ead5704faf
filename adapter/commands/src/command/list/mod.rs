//! The list commands.
//!
//! | module | commands |
//! |---|---|
//! | [`push`] | LPUSH, RPUSH, LPUSHX, RPUSHX |
//! | [`pop`] | LPOP, RPOP, LMPOP |
//! | [`read`] | LLEN, LINDEX, LRANGE, LPOS |
//! | [`edit`] | LSET, LTRIM, LREM, LINSERT |
//! | [`moving`] | LMOVE, RPOPLPUSH |

mod edit;
mod moving;
mod pop;
mod push;
mod read;
#[cfg(test)]
mod tests;

pub(super) use moving::{ends_of_move, lmove, rpoplpush};
pub(super) use pop::{lmpop, pop_event};

use adapter_api::error::Outcome;
use adapter_api::keyspace::{Direction, End, Flow, Keyspace};
use bytes::Bytes;

use crate::command::arg::is;
use crate::command::{Flags, Group, Keys, Spec, WriteFn};

/// Parses `LEFT` or `RIGHT`.
pub(super) fn parse_end(word: &[u8]) -> Option<End> {
    match word {
        word if is(word, "left") => Some(End::Head),
        word if is(word, "right") => Some(End::Tail),
        _ => None,
    }
}

/// Resolves a possibly negative index in a list of `len` elements. Returns `None` if it is out of range.
fn element_index(index: i64, len: u64) -> Option<u64> {
    let place = match u64::try_from(index) {
        Ok(index) => index,
        Err(_) => len.checked_sub(index.unsigned_abs())?,
    };
    (place < len).then_some(place)
}

/// A reply starts with room for up to this many elements.
const RESERVED_ELEMENTS: u64 = 128;

/// Copies up to `count` elements, starting at index `from`.
fn collect(
    keyspace: &dyn Keyspace,
    key: &[u8],
    from: u64,
    direction: Direction,
    count: u64,
) -> Outcome<Vec<Bytes>> {
    let mut elements = Vec::with_capacity(count.min(RESERVED_ELEMENTS) as usize);
    keyspace.list_visit(key, from, direction, &mut |_, element| {
        elements.push(Bytes::copy_from_slice(element));
        if elements.len() as u64 == count { Flow::Break(()) } else { Flow::Continue(()) }
    })?;
    Ok(elements)
}

/// The commands of this group.
pub(crate) static COMMANDS: &[Spec] = &[
    push_end("lpush", push::lpush)
        .tells("lpush")
        .doc("1.0.0", "Prepends one or more elements to a list. Creates the key if it doesn't exist.")
        .history(&[("2.4.0", "Accepts multiple `element` arguments.")]),
    push_end("rpush", push::rpush)
        .tells("rpush")
        .doc("1.0.0", "Appends one or more elements to a list. Creates the key if it doesn't exist.")
        .history(&[("2.4.0", "Accepts multiple `element` arguments.")]),
    push_end("lpushx", push::lpushx)
        .tells("lpush")
        .doc("2.2.0", "Prepends one or more elements to a list only when the list exists.")
        .history(&[("4.0.0", "Accepts multiple `element` arguments.")]),
    push_end("rpushx", push::rpushx)
        .tells("rpush")
        .doc("2.2.0", "Appends an element to a list only when the list exists.")
        .history(&[("4.0.0", "Accepts multiple `element` arguments.")]),
    pop_end("lpop", pop::lpop).tells("lpop").doc(
        "1.0.0",
        "Returns the first elements in a list after removing it. Deletes the list if the last \
         element was popped.",
    ),
    pop_end("rpop", pop::rpop).tells("rpop").doc(
        "1.0.0",
        "Returns and removes the last elements of a list. Deletes the list if the last element \
         was popped.",
    ),
    Spec::write("lmpop", -4, Group::List, pop::lmpop)
        .keys(Keys::Counted { count: 1, extra: 0 })
        .with(
            Flags::MOVABLE_KEYS,
            "7.0.0",
            "O(N+M) where N is the number of provided keys and M is the number of elements returned.",
            "Returns multiple elements from a list after removing them. Deletes the list if the last \
             element was popped.",
        )
        .syntax("numkeys key... where(LEFT | RIGHT) [COUNT count]")
        .key("RW access delete"),
    Spec::read("llen", 2, Group::List, read::llen)
        .with(Flags::FAST, "1.0.0", "O(1)", "Returns the length of a list.")
        .syntax("key")
        .key("RO"),
    Spec::read("lindex", 3, Group::List, read::lindex)
        .doc("1.0.0", "Returns an element from a list by its index.")
        .costs(
            "O(N) where N is the number of elements to traverse to get to the element at index. This \
             makes asking for the first or the last element of the list O(1).",
        )
        .syntax("key index"),
    Spec::read("lrange", 4, Group::List, read::lrange)
        .with(
            Flags::SLOW,
            "1.0.0",
            "O(S+N) where S is the distance of start offset from HEAD for small lists, from nearest \
             end (HEAD or TAIL) for large lists; and N is the number of elements in the specified \
             range.",
            "Returns a range of elements from a list.",
        )
        .syntax("key start stop"),
    Spec::read("lpos", -3, Group::List, read::lpos)
        .with(
            Flags::SLOW,
            "6.0.6",
            "O(N) where N is the number of elements in the list, for the average case. When \
             searching for elements near the head or the tail of the list, or when the MAXLEN option \
             is provided, the command may run in constant time.",
            "Returns the index of matching elements in a list.",
        )
        .syntax("key element [RANK rank:integer] [COUNT num-matches:integer] [MAXLEN len:integer]"),
    Spec::write("lset", 4, Group::List, edit::lset)
        .tells("lset")
        .with(
            Flags::DENYOOM,
            "1.0.0",
            "O(N) where N is the length of the list. Setting either the first or the last element of \
             the list is O(1).",
            "Sets the value of an element in a list by its index.",
        )
        .syntax("key index element")
        .key("RW update"),
    Spec::write("ltrim", 4, Group::List, edit::ltrim)
        .tells("ltrim")
        .doc(
            "1.0.0",
            "Removes elements from both ends a list. Deletes the list if all elements were trimmed.",
        )
        .costs("O(N) where N is the number of elements to be removed by the operation.")
        .syntax("key start stop")
        .key("RW delete"),
    Spec::write("lrem", 4, Group::List, edit::lrem)
        .tells("lrem")
        .with(
            Flags::SLOW,
            "1.0.0",
            "O(N+M) where N is the length of the list and M is the number of elements removed.",
            "Removes elements from a list. Deletes the list if the last element was removed.",
        )
        .syntax("key count element")
        .key("RW delete"),
    Spec::write("linsert", 5, Group::List, edit::linsert)
        .tells("linsert")
        .with(
            Flags::DENYOOM.or(Flags::SLOW),
            "2.2.0",
            "O(N) where N is the number of elements to traverse before seeing the value pivot. This \
             means that inserting somewhere on the left end on the list (head) can be considered \
             O(1) and inserting somewhere on the right end (tail) is O(N).",
            "Inserts an element before or after another element in a list.",
        )
        .syntax("key where(BEFORE | AFTER) pivot element")
        .key("RW insert"),
    Spec::write("lmove", 5, Group::List, moving::lmove)
        .keys(Keys::TWO)
        .with(
            Flags::DENYOOM,
            "6.2.0",
            "O(1)",
            "Returns an element after popping it from one list and pushing it to another. Deletes \
             the list if the last element was moved.",
        )
        .syntax("source destination wherefrom(LEFT | RIGHT) whereto(LEFT | RIGHT)")
        .key("RW access delete")
        .key("RW insert"),
    Spec::write("rpoplpush", 3, Group::List, moving::rpoplpush)
        .keys(Keys::TWO)
        .with(
            Flags::DENYOOM,
            "1.2.0",
            "O(1)",
            "Returns the last element of a list after removing and pushing it to another list. \
             Deletes the list if the last element was popped.",
        )
        .syntax("source destination")
        .key("RW access delete")
        .key("RW insert")
        .deprecated("6.2.0", "`LMOVE` with the `RIGHT` and `LEFT` arguments"),
];

/// `LPUSH` and its variants.
const fn push_end(name: &'static str, run: WriteFn) -> Spec {
    Spec::write(name, -3, Group::List, run)
        .flags(Flags::DENYOOM.or(Flags::FAST))
        .costs(
            "O(1) for each element added, so O(N) to add N elements when the command is called with \
             multiple arguments.",
        )
        .syntax("key element...")
        .key("RW insert")
}

/// `LPOP` and `RPOP`.
const fn pop_end(name: &'static str, run: WriteFn) -> Spec {
    Spec::write(name, -2, Group::List, run)
        .flags(Flags::FAST)
        .costs("O(N) where N is the number of elements returned")
        .syntax("key [count@6.2.0]")
        .key("RW access delete")
        .history(&[("6.2.0", "Added the `count` argument.")])
}
