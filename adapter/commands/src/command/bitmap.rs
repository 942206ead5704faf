//! The bitmap commands: strings as bit arrays, most significant bit first.
//!
//! | module | what it holds |
//! |---|---|
//! | [`bit`] | SETBIT and GETBIT |
//! | [`count`] | BITCOUNT and BITPOS |
//! | [`op`] | BITOP |
//! | [`field`] | BITFIELD: integers of any width at any offset |
//! | [`chunks`] | reading a string range in chunks |

mod bit;
mod chunks;
mod count;
mod field;
mod integer;
mod op;

use crate::command::{Flags, Group, Keys, Spec};

const WRITE: Flags = Flags::DENYOOM;

/// The commands of this group.
pub(crate) static COMMANDS: &[Spec] = &[
    Spec::write("setbit", 4, Group::Bitmap, bit::setbit)
        .tells("setbit")
        .with(
            WRITE,
            "2.2.0",
            "O(1)",
            "Sets or clears the bit at offset of the string value. Creates the key if it doesn't \
             exist.",
        )
        .syntax("key offset value:integer"),
    Spec::read("getbit", 3, Group::Bitmap, bit::getbit)
        .with(Flags::FAST, "2.2.0", "O(1)", "Returns a bit value by offset.")
        .syntax("key offset"),
    Spec::read("bitcount", -2, Group::Bitmap, count::bitcount)
        .with(
            Flags::SLOW,
            "2.6.0",
            "O(N)",
            "Counts the number of set bits (population counting) in a string.",
        )
        .syntax("key [range(start [end-unit-block(end [unit(BYTE | BIT)@7.0.0])])]")
        .history(&[("7.0.0", "Added the `BYTE|BIT` option.")]),
    Spec::read("bitpos", -3, Group::Bitmap, count::bitpos)
        .with(Flags::SLOW, "2.8.7", "O(N)", "Finds the first set (1) or clear (0) bit in a string.")
        .syntax("key bit:integer [range(start [end-unit-block(end [unit(BYTE | BIT)@7.0.0])])]")
        .history(&[("7.0.0", "Added the `BYTE|BIT` option.")]),
    Spec::write("bitop", -4, Group::Bitmap, op::bitop)
        .keys(Keys::Range { first: 2, last: -1, step: 1 })
        .with(
            WRITE.or(Flags::SLOW),
            "2.6.0",
            "O(N)",
            "Performs bitwise operations on multiple strings, and stores the result.",
        )
        .syntax("operation(AND | OR | XOR | NOT | DIFF@8.2.0 | DIFF1@8.2.0 | ANDOR@8.2.0 | ONE@8.2.0) destkey key...")
        .key("OW update")
        .key("RO access"),
    Spec::write("bitfield", -2, Group::Bitmap, field::bitfield)
        .with(
            WRITE,
            "3.2.0",
            "O(1) for each subcommand specified",
            "Performs arbitrary bitfield integer operations on strings.",
        )
        .syntax(
            "key [operation(GET get-block(encoding offset) | write([OVERFLOW overflow-block(WRAP | \
             SAT | FAIL)] write-operation(SET set-block(encoding offset value:integer) | INCRBY \
             incrby-block(encoding offset increment))))...]",
        )
        .key("RW access update variable_flags")
        .note("This command allows both access and modification of the key"),
    Spec::read("bitfield_ro", -2, Group::Bitmap, field::bitfield_ro)
        .with(
            Flags::FAST,
            "6.0.0",
            "O(1) for each subcommand specified",
            "Performs arbitrary read-only bitfield integer operations on strings.",
        )
        .syntax("key [GET get-block(encoding offset)]..."),
];

#[cfg(test)]
mod tests;
