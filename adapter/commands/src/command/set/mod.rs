//! The set commands.
//!
//! | module | commands |
//! |---|---|
//! | [`members`] | SADD, SREM, SISMEMBER, SMISMEMBER, SMEMBERS, SCARD, SMOVE |
//! | [`random`] | SPOP, SRANDMEMBER, SSCAN |
//! | [`algebra`] | SINTER, SUNION, SDIFF, their STORE variants, SINTERCARD |
//!
//! The sorted-set commands share [`join`], [`pages`] and [`picks`].

mod algebra;
pub(super) mod join;
mod members;
pub(super) mod pages;
pub(super) mod picks;
mod random;
#[cfg(test)]
#[allow(clippy::unwrap_used, clippy::panic, reason = "a test's panic is its failure")]
mod tests;

use crate::command::{Flags, Group, Keys, Spec};

/// The commands of this group.
pub(crate) static COMMANDS: &[Spec] = &[
    Spec::write("sadd", -3, Group::Set, members::sadd)
        .tells("sadd")
        .with(
            Flags::DENYOOM.or(Flags::FAST),
            "1.0.0",
            "O(1) for each element added, so O(N) to add N elements when the command is called with \
             multiple arguments.",
            "Adds one or more members to a set. Creates the key if it doesn't exist.",
        )
        .syntax("key member...")
        .key("RW insert")
        .history(&[("2.4.0", "Accepts multiple `member` arguments.")]),
    Spec::write("srem", -3, Group::Set, members::srem)
        .tells("srem")
        .with(
            Flags::FAST,
            "1.0.0",
            "O(N) where N is the number of members to be removed.",
            "Removes one or more members from a set. Deletes the set if the last member was removed.",
        )
        .syntax("key member...")
        .key("RW delete")
        .history(&[("2.4.0", "Accepts multiple `member` arguments.")]),
    Spec::read("sismember", 3, Group::Set, members::sismember)
        .with(Flags::FAST, "1.0.0", "O(1)", "Determines whether a member belongs to a set.")
        .syntax("key member")
        .key("RO"),
    Spec::read("smismember", -3, Group::Set, members::smismember)
        .with(
            Flags::FAST,
            "6.2.0",
            "O(N) where N is the number of elements being checked for membership",
            "Determines whether multiple members belong to a set.",
        )
        .syntax("key member..."),
    Spec::read("smembers", 2, Group::Set, members::smembers)
        .with(Flags::SLOW, "1.0.0", "O(N) where N is the set cardinality.", "Returns all members of a set.")
        .syntax("key")
        .tips("nondeterministic_output_order"),
    Spec::read("scard", 2, Group::Set, members::scard)
        .with(Flags::FAST, "1.0.0", "O(1)", "Returns the number of members in a set.")
        .syntax("key")
        .key("RO"),
    Spec::write("smove", 4, Group::Set, members::smove)
        .keys(Keys::TWO)
        .with(Flags::FAST, "1.0.0", "O(1)", "Moves a member from one set to another.")
        .syntax("source destination member")
        .key("RW access delete")
        .key("RW insert"),
    Spec::write("spop", -2, Group::Set, random::spop)
        .tells("spop")
        .with(
            Flags::FAST.or(Flags::SLOW),
            "1.0.0",
            "Without the count argument O(1), otherwise O(N) where N is the value of the passed \
             count.",
            "Returns one or more random members from a set after removing them. Deletes the set if \
             the last member was popped.",
        )
        .syntax("key [count@3.2.0]")
        .key("RW access delete")
        .tips("nondeterministic_output")
        .history(&[("3.2.0", "Added the `count` argument.")]),
    Spec::read("srandmember", -2, Group::Set, random::srandmember)
        .with(
            Flags::SLOW,
            "1.0.0",
            "Without the count argument O(1), otherwise O(N) where N is the absolute value of the \
             passed count.",
            "Get one or multiple random members from a set",
        )
        .syntax("key [count@2.6.0]")
        .tips("nondeterministic_output")
        .history(&[("2.6.0", "Added the optional `count` argument.")]),
    Spec::read("sscan", -3, Group::Set, random::sscan)
        .with(
            Flags::NONE,
            "2.8.0",
            "O(1) for every call. O(N) for a complete iteration, including enough command calls for \
             the cursor to return back to 0. N is the number of elements inside the collection.",
            "Iterates over members of a set.",
        )
        .syntax("key cursor [MATCH pattern] [COUNT count]")
        .tips("nondeterministic_output"),
    Spec::read("sinter", -2, Group::Set, algebra::sinter)
        .keys(Keys::ALL)
        .with(
            Flags::SLOW,
            "1.0.0",
            "O(N*M) worst case where N is the cardinality of the smallest set and M is the number of \
             sets.",
            "Returns the intersect of multiple sets.",
        )
        .syntax("key...")
        .tips("nondeterministic_output_order"),
    Spec::read("sintercard", -3, Group::Set, algebra::sintercard)
        .keys(Keys::Counted { count: 1, extra: 0 })
        .with(
            Flags::MOVABLE_KEYS.or(Flags::SLOW),
            "7.0.0",
            "O(N*M) worst case where N is the cardinality of the smallest set and M is the number of \
             sets.",
            "Returns the number of members of the intersect of multiple sets.",
        )
        .syntax("numkeys key... [LIMIT limit]"),
    Spec::write("sinterstore", -3, Group::Set, algebra::sinterstore)
        .keys(Keys::ALL)
        .with(
            Flags::DENYOOM.or(Flags::SLOW),
            "1.0.0",
            "O(N*M) worst case where N is the cardinality of the smallest set and M is the number of \
             sets.",
            "Stores the intersect of multiple sets in a key.",
        )
        .syntax("destination key...")
        .key("RW update")
        .key("RO access"),
    Spec::read("sunion", -2, Group::Set, algebra::sunion)
        .keys(Keys::ALL)
        .with(
            Flags::SLOW,
            "1.0.0",
            "O(N) where N is the total number of elements in all given sets.",
            "Returns the union of multiple sets.",
        )
        .syntax("key...")
        .tips("nondeterministic_output_order"),
    Spec::write("sunionstore", -3, Group::Set, algebra::sunionstore)
        .keys(Keys::ALL)
        .with(
            Flags::DENYOOM.or(Flags::SLOW),
            "1.0.0",
            "O(N) where N is the total number of elements in all given sets.",
            "Stores the union of multiple sets in a key.",
        )
        .syntax("destination key...")
        .key("OW update")
        .key("RO access"),
    Spec::read("sdiff", -2, Group::Set, algebra::sdiff)
        .keys(Keys::ALL)
        .with(
            Flags::SLOW,
            "1.0.0",
            "O(N) where N is the total number of elements in all given sets.",
            "Returns the difference of multiple sets.",
        )
        .syntax("key...")
        .tips("nondeterministic_output_order"),
    Spec::write("sdiffstore", -3, Group::Set, algebra::sdiffstore)
        .keys(Keys::ALL)
        .with(
            Flags::DENYOOM.or(Flags::SLOW),
            "1.0.0",
            "O(N) where N is the total number of elements in all given sets.",
            "Stores the difference of multiple sets in a key.",
        )
        .syntax("destination key...")
        .key("OW update")
        .key("RO access"),
];
