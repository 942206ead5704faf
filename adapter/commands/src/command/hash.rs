//! The hash commands.
//!
//! | module | what it holds |
//! |---|---|
//! | [`field`] | commands on individual fields |
//! | [`counter`] | HINCRBY and HINCRBYFLOAT |
//! | [`expire`] | field expiry |
//! | [`combined`] | HGETEX, HSETEX and HGETDEL |
//! | [`named`] | the parser of the `FIELDS` clause |
//! | [`whole`] | whole-hash reads, HSCAN and HRANDFIELD |

mod combined;
mod counter;
mod expire;
mod field;
mod named;
mod whole;

pub use expire::MAX_FIELD_DEADLINE;

use adapter_api::version::WITH_FIELD_EXPIRY;

use crate::command::{Flags, Group, ReadFn, Spec, WriteFn};

const FAST: Flags = Flags::FAST;
const SLOW: Flags = Flags::SLOW;
const WRITE_FAST: Flags = Flags::DENYOOM.or(Flags::FAST);

const HSET_COST: &str = "O(1) for each field/value pair added, so O(N) to add N field/value pairs when the \
    command is called with multiple field/value pairs.";
const WHOLE_COST: &str = "O(N) where N is the size of the hash.";
const SCAN_COST: &str = "O(1) for every call. O(N) for a complete iteration, including enough command calls \
    for the cursor to return back to 0. N is the number of elements inside the collection.";

const PER_FIELD: &str = "O(N) where N is the number of specified fields";

/// The commands of this group.
pub(crate) static COMMANDS: &[Spec] = &[
    Spec::write("hset", -4, Group::Hash, field::hset)
        .tells("hset")
        .with(WRITE_FAST, "2.0.0", HSET_COST, "Creates or modifies the value of a field in a hash.")
        .syntax("key data(field value)...")
        .key("RW update")
        .history(&[("4.0.0", "Accepts multiple `field` and `value` arguments.")]),
    Spec::write("hmset", -4, Group::Hash, field::hmset)
        .tells("hset")
        .with(
            WRITE_FAST,
            "2.0.0",
            "O(N) where N is the number of fields being set.",
            "Sets the values of multiple fields.",
        )
        .syntax("key data(field value)...")
        .key("RW update")
        .deprecated("4.0.0", "`HSET` with multiple field-value pairs"),
    Spec::write("hsetnx", 4, Group::Hash, field::hsetnx)
        .tells("hset")
        .with(
            WRITE_FAST,
            "2.0.0",
            "O(1)",
            "Sets the value of a field in a hash only when the field doesn't exist.",
        )
        .syntax("key field value")
        .key("RW insert"),
    Spec::read("hget", 3, Group::Hash, field::hget)
        .with(FAST, "2.0.0", "O(1)", "Returns the value of a field in a hash.")
        .syntax("key field"),
    Spec::read("hmget", -3, Group::Hash, field::hmget)
        .with(
            FAST,
            "2.0.0",
            "O(N) where N is the number of fields being requested.",
            "Returns the values of all fields in a hash.",
        )
        .syntax("key field..."),
    Spec::read("hgetall", 2, Group::Hash, whole::hgetall)
        .with(SLOW, "2.0.0", WHOLE_COST, "Returns all fields and values in a hash.")
        .syntax("key")
        .tips("nondeterministic_output_order"),
    Spec::read("hkeys", 2, Group::Hash, whole::hkeys)
        .with(SLOW, "2.0.0", WHOLE_COST, "Returns all fields in a hash.")
        .syntax("key")
        .tips("nondeterministic_output_order"),
    Spec::read("hvals", 2, Group::Hash, whole::hvals)
        .with(SLOW, "2.0.0", WHOLE_COST, "Returns all values in a hash.")
        .syntax("key")
        .tips("nondeterministic_output_order"),
    Spec::read("hlen", 2, Group::Hash, whole::hlen)
        .with(FAST, "2.0.0", "O(1)", "Returns the number of fields in a hash.")
        .syntax("key")
        .key("RO"),
    Spec::read("hexists", 3, Group::Hash, field::hexists)
        .with(FAST, "2.0.0", "O(1)", "Determines whether a field exists in a hash.")
        .syntax("key field")
        .key("RO"),
    Spec::write("hdel", -3, Group::Hash, field::hdel)
        .tells("hdel")
        .with(
            FAST,
            "2.0.0",
            "O(N) where N is the number of fields to be removed.",
            "Deletes one or more fields and their values from a hash. Deletes the hash if no fields \
             remain.",
        )
        .syntax("key field...")
        .key("RW delete")
        .history(&[("2.4.0", "Accepts multiple `field` arguments.")]),
    Spec::read("hstrlen", 3, Group::Hash, field::hstrlen)
        .with(FAST, "3.2.0", "O(1)", "Returns the length of the value of a field.")
        .syntax("key field")
        .key("RO"),
    Spec::write("hincrby", 4, Group::Hash, counter::hincrby)
        .tells("hincrby")
        .with(
            WRITE_FAST,
            "2.0.0",
            "O(1)",
            "Increments the integer value of a field in a hash by a number. Uses 0 as initial value \
             if the field doesn't exist.",
        )
        .syntax("key field increment"),
    Spec::write("hincrbyfloat", 4, Group::Hash, counter::hincrbyfloat)
        .tells("hincrbyfloat")
        .with(
            WRITE_FAST,
            "2.6.0",
            "O(1)",
            "Increments the floating point value of a field by a number. Uses 0 as initial value if \
             the field doesn't exist.",
        )
        .syntax("key field increment:double"),
    Spec::read("hscan", -3, Group::Hash, whole::hscan)
        .with(Flags::NONE, "2.8.0", SCAN_COST, "Iterates over fields and values of a hash.")
        .syntax("key cursor [MATCH pattern] [COUNT count] [NOVALUES]")
        .tips("nondeterministic_output"),
    Spec::read("hrandfield", -2, Group::Hash, whole::hrandfield)
        .with(
            SLOW,
            "6.2.0",
            "O(N) where N is the number of fields returned",
            "Returns one or more random fields from a hash.",
        )
        .syntax("key [options(count [WITHVALUES])]")
        .tips("nondeterministic_output"),
    set_expiry("hexpire", expire::hexpire)
        .doc("7.4.0", "Set expiry for hash field using relative time to expire (seconds)")
        .syntax("key seconds [condition(NX | XX | GT | LT)] FIELDS(numfields field...)"),
    set_expiry("hpexpire", expire::hpexpire)
        .doc("7.4.0", "Set expiry for hash field using relative time to expire (milliseconds)")
        .syntax("key milliseconds [condition(NX | XX | GT | LT)] FIELDS(numfields field...)"),
    set_expiry("hexpireat", expire::hexpireat)
        .doc("7.4.0", "Set expiry for hash field using an absolute Unix timestamp (seconds)")
        .syntax("key unix-time-seconds [condition(NX | XX | GT | LT)] FIELDS(numfields field...)"),
    set_expiry("hpexpireat", expire::hpexpireat)
        .doc("7.4.0", "Set expiry for hash field using an absolute Unix timestamp (milliseconds)")
        .syntax("key unix-time-milliseconds [condition(NX | XX | GT | LT)] FIELDS(numfields field...)"),
    Spec::write("hpersist", -5, Group::Hash, expire::hpersist)
        .tells("hpersist")
        .brought_by(WITH_FIELD_EXPIRY)
        .with(FAST, "7.4.0", PER_FIELD, "Removes the expiration time for each specified field")
        .syntax("key FIELDS(numfields field...)")
        .key("RW update"),
    get_expiry("httl", expire::httl).doc("7.4.0", "Returns the TTL in seconds of a hash field."),
    get_expiry("hpttl", expire::hpttl).doc("7.4.0", "Returns the TTL in milliseconds of a hash field."),
    get_expiry("hexpiretime", expire::hexpiretime)
        .doc("7.4.0", "Returns the expiration time of a hash field as a Unix timestamp, in seconds."),
    get_expiry("hpexpiretime", expire::hpexpiretime)
        .doc("7.4.0", "Returns the expiration time of a hash field as a Unix timestamp, in msec."),
    Spec::write("hgetex", -5, Group::Hash, combined::hgetex)
        .brought_by(WITH_FIELD_EXPIRY)
        .with(
            FAST,
            "8.0.0",
            PER_FIELD,
            "Get the value of one or more fields of a given hash key, and optionally set their expiration.",
        )
        .syntax(
            "key [expiration(EX seconds | PX milliseconds | EXAT unix-time-seconds | PXAT \
             unix-time-milliseconds | PERSIST)] FIELDS(numfields field...)",
        ),
    Spec::write("hsetex", -6, Group::Hash, combined::hsetex)
        .brought_by(WITH_FIELD_EXPIRY)
        .with(
            WRITE_FAST,
            "8.0.0",
            "O(N) where N is the number of fields being set.",
            "Set the value of one or more fields of a given hash key, and optionally set their expiration.",
        )
        .syntax(
            "key [key-condition(NX | XX)] [condition(FNX | FXX)] \
             [expiration(EX seconds | PX milliseconds | EXAT \
             unix-time-seconds | PXAT unix-time-milliseconds | KEEPTTL)] FIELDS(numfields data(field \
             value)...)",
        )
        .key("RW update"),
    Spec::write("hgetdel", -5, Group::Hash, combined::hgetdel)
        .brought_by(WITH_FIELD_EXPIRY)
        .with(FAST, "8.0.0", PER_FIELD, "Returns the value of a field and deletes it from the hash.")
        .syntax("key FIELDS(numfields field...)")
        .key("RW access delete"),
];

/// `HEXPIRE` and its variants.
const fn set_expiry(name: &'static str, run: WriteFn) -> Spec {
    Spec::write(name, -6, Group::Hash, run)
        .brought_by(WITH_FIELD_EXPIRY)
        .flags(WRITE_FAST)
        .costs(PER_FIELD)
        .key("RW update")
}

/// `HTTL` and its variants.
const fn get_expiry(name: &'static str, run: ReadFn) -> Spec {
    Spec::read(name, -5, Group::Hash, run)
        .brought_by(WITH_FIELD_EXPIRY)
        .flags(FAST)
        .costs(PER_FIELD)
        .syntax("key FIELDS(numfields field...)")
}

#[cfg(test)]
mod tests;
