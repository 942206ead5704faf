//! The HyperLogLog commands: cardinality estimates in at most 12 KB.
//!
//! The values are strings, byte for byte those of Redis, so that they can be copied, dumped and restored both ways.
//! One thing differs: PFCOUNT is a read here, and does not cache its result in the value.
//!
//! | module | what it holds |
//! |---|---|
//! | [`hash`] | the register and rank of an element |
//! | [`sketch`] | the value: a header, and the registers in one of two encodings |
//! | [`sparse`], [`dense`] | the two encodings |
//! | [`estimate`] | the cardinality estimator |
//! | [`counts`] | recent results of PFCOUNT |
//! | [`stored`] | sketches in a keyspace |
//! | [`commands`], [`debug`] | the commands |

mod commands;
mod counts;
mod debug;
mod dense;
mod estimate;
mod hash;
mod sketch;
mod sparse;
mod stored;
#[cfg(test)]
mod tests;

use crate::command::{Flags, Group, Keys, Spec};

const G: Group = Group::HyperLogLog;

/// The number of registers; the lower 14 bits of a hash choose one.
const REGISTERS: usize = 1 << 14;

/// The commands of this group.
pub(crate) static COMMANDS: &[Spec] = &[
    Spec::write("pfadd", -2, G, commands::pfadd)
        .tells("pfadd")
        .with(
            Flags::DENYOOM.or(Flags::FAST),
            "2.8.9",
            "O(1) to add every element.",
            "Adds elements to a HyperLogLog key. Creates the key if it doesn't exist.",
        )
        .syntax("key [element...]")
        .key("RW insert"),
    Spec::read("pfcount", -2, G, commands::pfcount)
        .keys(Keys::ALL)
        .with(
            Flags::SLOW,
            "2.8.9",
            "O(1) with a very small average constant time when called with a single key. O(N) with N \
             being the number of keys, and much bigger constant times, when called with multiple \
             keys.",
            "Returns the approximated cardinality of the set(s) observed by the HyperLogLog key(s).",
        )
        .syntax("key...")
        .key("RW access")
        .note(
            "RW because it may change the internal representation of the key, and propagate to \
             replicas",
        ),
    Spec::write("pfmerge", -2, G, commands::pfmerge)
        .keys(Keys::ALL)
        .with(
            Flags::DENYOOM,
            "2.8.9",
            "O(N) to merge N HyperLogLogs, but with high constant times.",
            "Merges one or more HyperLogLog values into a single key.",
        )
        .syntax("destkey [sourcekey...]")
        .key("RW access insert")
        .key("RO access"),
    Spec::write("pfdebug", 3, G, debug::pfdebug)
        .keys(Keys::Range { first: 2, last: 2, step: 1 })
        .with(
            Flags::DENYOOM.or(Flags::ADMIN),
            "2.8.9",
            "N/A",
            "Internal commands for debugging HyperLogLog values.",
        )
        .syntax("subcommand key")
        .key("RW access")
        .for_servers(),
    Spec {
        flags: Flags::ADMIN.or(Flags::SLOW),
        ..Spec::read("pfselftest", 1, G, debug::pfselftest).keys(Keys::None)
    }
    .doc("2.8.9", "An internal command for testing HyperLogLog values.")
    .costs("N/A")
    .for_servers(),
];
