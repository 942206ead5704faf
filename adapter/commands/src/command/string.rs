//! The string commands.
//!
//! | module | what it holds |
//! |---|---|
//! | [`get_set`] | whole values of one key |
//! | [`expiry`] | the options that give a value a deadline |
//! | [`options`] | the options of SET and MSETEX |
//! | [`compare`] | conditions on the current value |
//! | [`multi`] | whole values of several keys |
//! | [`range`] | parts of a value |
//! | [`counter`] | values that are numbers |
//! | [`increx`] | increments with bounds |
//! | [`lcs`] | the longest common subsequence |

mod compare;
mod counter;
mod expiry;
mod get_set;
mod increx;
mod lcs;
mod multi;
mod options;
pub(crate) mod range;

pub(super) use compare::is_comparison;

use adapter_api::version::WITH_REDIS_8;

use crate::command::{Flags, Group, Keys, Spec};

const G: Group = Group::String;
const READ_FAST: Flags = Flags::FAST;
const WRITE: Flags = Flags::DENYOOM;
const WRITE_FAST: Flags = Flags::DENYOOM.or(Flags::FAST);

/// Alternating keys and values.
const KEYS_AND_VALUES: Keys = Keys::Range { first: 1, last: -1, step: 2 };

const RANGE_COST: &str = "O(N) where N is the length of the returned string. The complexity is ultimately \
    determined by the returned length, but because creating a substring from an existing string is very \
    cheap, it can be considered O(1) for small strings.";
const DIGEST_COST: &str = "O(N) where N is the length of the value.";
const SETRANGE_COST: &str = "O(1), not counting the time taken to copy the new string in place. Usually, this \
    string is very small so the amortized complexity is O(1). Otherwise, complexity is O(M) with M being the \
    length of the value argument.";

/// The commands of this group.
pub(crate) static COMMANDS: &[Spec] = &[
    Spec::read("get", 2, G, get_set::get)
        .with(READ_FAST, "1.0.0", "O(1)", "Returns the string value of a key.")
        .syntax("key"),
    Spec::write("set", -3, G, get_set::set)
        .with(
            WRITE,
            "1.0.0",
            "O(1)",
            "Sets the string value of a key, ignoring its type. The key is created if it doesn't \
             exist.",
        )
        .syntax(
            "key value [condition(NX | XX | IFEQ ifeq-value@8.4.0 | IFNE ifne-value@8.4.0 | IFDEQ \
             ifdeq-digest@8.4.0 | IFDNE ifdne-digest@8.4.0)@2.6.12] \
             [GET@6.2.0] [expiration(EX seconds@2.6.12 | PX \
             milliseconds@2.6.12 | EXAT unix-time-seconds@6.2.0 | PXAT unix-time-milliseconds@6.2.0 \
             | KEEPTTL@6.0.0)]",
        )
        .key("RW access update variable_flags")
        .note("RW and ACCESS due to the optional `GET` argument")
        .history(&[
            ("2.6.12", "Added the `EX`, `PX`, `NX` and `XX` options."),
            ("6.0.0", "Added the `KEEPTTL` option."),
            ("6.2.0", "Added the `GET`, `EXAT` and `PXAT` option."),
            ("7.0.0", "Allowed the `NX` and `GET` options to be used together."),
            ("8.4.0", "Added the `IFEQ`, `IFNE`, `IFDEQ` and `IFDNE` options."),
        ]),
    Spec::write("setnx", 3, G, get_set::setnx)
        .with(WRITE_FAST, "1.0.0", "O(1)", "Set the string value of a key only when the key doesn't exist.")
        .syntax("key value")
        .key("OW insert")
        .deprecated("2.6.12", "`SET` with the `NX` argument"),
    Spec::write("setex", 4, G, get_set::setex)
        .with(
            WRITE,
            "2.0.0",
            "O(1)",
            "Sets the string value and expiration time of a key. Creates the key if it doesn't exist.",
        )
        .syntax("key seconds value")
        .key("OW update")
        .deprecated("2.6.12", "`SET` with the `EX` argument"),
    Spec::write("psetex", 4, G, get_set::psetex)
        .with(
            WRITE,
            "2.6.0",
            "O(1)",
            "Sets both string value and expiration time in milliseconds of a key. The key is created \
             if it doesn't exist.",
        )
        .syntax("key milliseconds value")
        .key("OW update")
        .deprecated("2.6.12", "`SET` with the `PX` argument"),
    Spec::write("getset", 3, G, get_set::getset)
        .with(
            WRITE_FAST,
            "1.0.0",
            "O(1)",
            "Returns the previous string value of a key after setting it to a new value.",
        )
        .syntax("key value")
        .deprecated("6.2.0", "`SET` with the `!GET` argument"),
    Spec::write("getdel", 2, G, get_set::getdel)
        .with(Flags::FAST, "6.2.0", "O(1)", "Returns the string value of a key after deleting the key.")
        .syntax("key")
        .key("RW access delete"),
    Spec::write("getex", -2, G, get_set::getex)
        .with(
            Flags::FAST,
            "6.2.0",
            "O(1)",
            "Returns the string value of a key after setting its expiration time.",
        )
        .syntax(
            "key [expiration(EX seconds | PX milliseconds | EXAT unix-time-seconds | PXAT \
             unix-time-milliseconds | PERSIST)]",
        )
        .key("RW access update")
        .note("RW and UPDATE because it changes the TTL"),
    Spec::write("delex", -2, G, compare::delex)
        .brought_by(WITH_REDIS_8)
        .with(
            Flags::FAST,
            "8.4.0",
            DIGEST_COST,
            "Deletes a key if its value or its digest meets a condition.",
        )
        .syntax(
            "key [condition(IFEQ ifeq-value | IFNE ifne-value | IFDEQ ifdeq-digest | IFDNE ifdne-digest)]",
        )
        .key("RW delete variable_flags"),
    Spec::write("delifeq", 3, G, compare::delifeq)
        .brought_by(WITH_REDIS_8)
        .with(Flags::FAST, "9.0.0", DIGEST_COST, "Deletes a key if it holds the given string.")
        .syntax("key value")
        .key("RM delete"),
    Spec::read("digest", 2, G, compare::digest)
        .brought_by(WITH_REDIS_8)
        .with(READ_FAST, "8.4.0", DIGEST_COST, "Returns the 64-bit XXH3 hash of a string in hexadecimal.")
        .syntax("key"),
    Spec::read("getrange", 4, G, range::getrange)
        .with(Flags::NONE, "2.4.0", RANGE_COST, "Returns a substring of the string stored at a key.")
        .syntax("key start end"),
    Spec::read("substr", 4, G, range::getrange)
        .with(Flags::NONE, "1.0.0", RANGE_COST, "Returns a substring from a string value.")
        .syntax("key start end")
        .deprecated("2.0.0", "`GETRANGE`"),
    Spec::write("setrange", 4, G, range::setrange)
        .tells("setrange")
        .with(
            WRITE,
            "2.2.0",
            SETRANGE_COST,
            "Overwrites a part of a string value with another by an offset. Creates the key if it \
             doesn't exist.",
        )
        .syntax("key offset value")
        .key("RW update"),
    Spec::read("strlen", 2, G, range::strlen)
        .with(READ_FAST, "2.2.0", "O(1)", "Returns the length of a string value.")
        .syntax("key")
        .key("RO"),
    Spec::write("append", 3, G, range::append)
        .tells("append")
        .with(
            WRITE_FAST,
            "2.0.0",
            "O(1). The amortized time complexity is O(1) assuming the appended value is small and \
             the already present value is of any size, since the dynamic string library used by \
             Redis will double the free space available on every reallocation.",
            "Appends a string to the value of a key. Creates the key if it doesn't exist.",
        )
        .syntax("key value")
        .key("RW insert"),
    Spec::read("mget", -2, G, multi::mget)
        .keys(Keys::ALL)
        .with(
            READ_FAST,
            "1.0.0",
            "O(N) where N is the number of keys to retrieve.",
            "Atomically returns the string values of one or more keys.",
        )
        .syntax("key...")
        .tips("request_policy:multi_shard"),
    Spec::write("mset", -3, G, multi::mset)
        .keys(KEYS_AND_VALUES)
        .with(
            WRITE,
            "1.0.1",
            "O(N) where N is the number of keys to set.",
            "Atomically creates or modifies the string values of one or more keys.",
        )
        .syntax("data(key value)...")
        .key("OW update")
        .tips("request_policy:multi_shard response_policy:all_succeeded"),
    Spec::write("msetnx", -3, G, multi::msetnx)
        .keys(KEYS_AND_VALUES)
        .with(
            WRITE,
            "1.0.1",
            "O(N) where N is the number of keys to set.",
            "Atomically modifies the string values of one or more keys only when all keys don't \
             exist.",
        )
        .syntax("data(key value)...")
        .key("OW insert"),
    Spec::write("msetex", -4, G, multi::msetex)
        .brought_by(WITH_REDIS_8)
        .keys(Keys::CountedPairs)
        .with(
            WRITE.or(Flags::MOVABLE_KEYS),
            "8.4.0",
            "O(N) where N is the number of keys to set.",
            "Sets several strings atomically, with one condition and one expiration time.",
        )
        .syntax(
            "numkeys data(key value)... [condition(NX | XX)] [expiration(EX seconds | PX milliseconds | \
             EXAT unix-time-seconds | PXAT unix-time-milliseconds | KEEPTTL)]",
        )
        .key("OW update")
        .tips("request_policy:multi_shard response_policy:all_succeeded"),
    increment(Spec::write("incr", 2, G, counter::incr))
        .doc(
            "1.0.0",
            "Increments the integer value of a key by one. Uses 0 as initial value if the key \
             doesn't exist.",
        )
        .syntax("key"),
    increment(Spec::write("decr", 2, G, counter::decr))
        .doc(
            "1.0.0",
            "Decrements the integer value of a key by one. Uses 0 as initial value if the key \
             doesn't exist.",
        )
        .syntax("key"),
    increment(Spec::write("incrby", 3, G, counter::incrby))
        .doc(
            "1.0.0",
            "Increments the integer value of a key by a number. Uses 0 as initial value if the key \
             doesn't exist.",
        )
        .syntax("key increment"),
    increment(Spec::write("decrby", 3, G, counter::decrby))
        .doc(
            "1.0.0",
            "Decrements a number from the integer value of a key. Uses 0 as initial value if the key \
             doesn't exist.",
        )
        .syntax("key decrement:integer"),
    Spec::write("incrbyfloat", 3, G, counter::incrbyfloat)
        .tells("incrbyfloat")
        .with(
            WRITE_FAST,
            "2.6.0",
            "O(1)",
            "Increment the floating point value of a key by a number. Uses 0 as initial value if the \
             key doesn't exist.",
        )
        .syntax("key increment:double"),
    Spec::write("increx", -2, G, increx::increx)
        .brought_by(WITH_REDIS_8)
        .with(WRITE_FAST, "8.8.0", "O(1)", "Adds to a number within bounds, and sets its expiration time.")
        .syntax(
            "key [increment(BYFLOAT float:double | BYINT integer:integer)] [SATURATE] [LBOUND lowerbound] \
             [UBOUND upperbound] [expiration(EX seconds | PX milliseconds | EXAT unix-time-seconds | PXAT \
             unix-time-milliseconds | PERSIST)] [ENX]",
        ),
    Spec::read("lcs", -3, G, lcs::lcs)
        .keys(Keys::TWO)
        .with(
            Flags::SLOW,
            "7.0.0",
            "O(N*M) where N and M are the lengths of s1 and s2, respectively",
            "Finds the longest common substring.",
        )
        .syntax("key1 key2 [LEN] [IDX] [MINMATCHLEN min-match-len:integer] [WITHMATCHLEN]"),
];

/// `INCR` and its variants for integers.
const fn increment(spec: Spec) -> Spec {
    spec.tells("incrby").flags(WRITE_FAST)
}

#[cfg(test)]
mod tests;
