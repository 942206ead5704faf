//! Scalable Bloom filters, in the layouts of Redis and of Valkey.
//!
//! | Module | Contents |
//! |---|---|
//! | [`chain`] | sizes, growth and hashing |
//! | [`records`] | the stored layout |
//! | [`options`] | the options of a new filter |
//! | [`mod@write`], [`read`] | the commands |
//! | [`transfer`] | the commands that copy a filter |

pub(crate) mod chain;
mod options;
mod read;
pub(in crate::command) mod records;
#[cfg(test)]
mod tests;
mod transfer;
mod write;

use adapter_api::Stop;

use super::{Flags, Group, Spec};

const NOT_FOUND: Stop = Stop::text("ERR not found");
const EXISTS: Stop = Stop::text("ERR item exists");
const BAD_DATA: Stop = Stop::text("ERR received bad data");

const G: Group = Group::Bloom;
const SINCE: &str = "8.0.0";
const ADDS: Flags = Flags::FAST.or(Flags::DENYOOM);
const ONE: &str = "O(K) where K is the number of hash functions of all sub-filters";
const MANY: &str = "O(N*K) for N items and K hash functions";
const BYTES: &str = "O(N) where N is the number of bytes";

/// The commands of this group.
pub(crate) static COMMANDS: &[Spec] = &[
    Spec::write("bf.reserve", -4, G, write::reserve)
        .with(ADDS, SINCE, "O(1)", "Creates an empty Bloom filter.")
        .syntax("key error-rate:double capacity:integer [EXPANSION expansion:integer] [NONSCALING]"),
    Spec::write("bf.add", 3, G, write::add)
        .with(ADDS, SINCE, ONE, "Adds an item to a Bloom filter.")
        .syntax("key item"),
    Spec::write("bf.madd", -3, G, write::madd)
        .with(ADDS, SINCE, MANY, "Adds items to a Bloom filter.")
        .syntax("key item..."),
    Spec::write("bf.insert", -2, G, write::insert)
        .with(ADDS, SINCE, MANY, "Adds items to a Bloom filter, with options for creating it.")
        .syntax(
            "key [CAPACITY capacity:integer] [ERROR error:double] [EXPANSION expansion:integer] [SEED \
             seed] [TIGHTENING ratio:double] [VALIDATESCALETO count:integer] [NOCREATE] [NONSCALING] \
             [ITEMS item...]",
        ),
    Spec::read("bf.exists", 3, G, read::exists)
        .with(Flags::FAST, SINCE, ONE, "Determines whether an item may have been added.")
        .syntax("key item"),
    Spec::read("bf.mexists", -3, G, read::mexists)
        .with(Flags::FAST, SINCE, MANY, "Determines whether each item may have been added.")
        .syntax("key item..."),
    Spec::read("bf.card", 2, G, read::card)
        .with(Flags::FAST, SINCE, "O(1)", "Returns the number of items in a Bloom filter.")
        .syntax("key"),
    Spec::read("bf.info", -2, G, read::info)
        .with(Flags::FAST, SINCE, "O(1)", "Returns the size and the options of a Bloom filter.")
        .syntax(
            "key [field(CAPACITY | SIZE | FILTERS | ITEMS | EXPANSION | ERROR | TIGHTENING | \
             MAXSCALEDCAPACITY)]",
        ),
    Spec::read("bf.debug", 2, G, read::debug)
        .with(Flags::SLOW, SINCE, "O(N) where N is the number of sub-filters", "Describes each sub-filter.")
        .syntax("key"),
    Spec::read("bf.scandump", 3, G, transfer::scandump)
        .with(Flags::SLOW, SINCE, BYTES, "Returns the next chunk of a Bloom filter.")
        .syntax("key iterator:integer"),
    Spec::write("bf.loadchunk", 4, G, transfer::loadchunk)
        .with(Flags::DENYOOM, SINCE, BYTES, "Restores a chunk that BF.SCANDUMP has returned.")
        .syntax("key iterator:integer data"),
    Spec::write("bf.load", 3, G, transfer::load)
        .with(Flags::DENYOOM, SINCE, BYTES, "Restores a Bloom filter from an AOF of Valkey.")
        .syntax("key dump"),
    Spec::write("raft.bfrestore", -4, G, transfer::restore)
        .with(Flags::DENYOOM, SINCE, BYTES, "Restores a part of a Bloom filter during an import.")
        .syntax("key part(HEAD | BITS) arg..."),
];
