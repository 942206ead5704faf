//! The generic commands, which work on keys of any type and on whole databases.
//!
//! | module | commands |
//! |---|---|
//! | [`keys`] | DEL, EXISTS, TYPE, RENAME … |
//! | [`databases`] | MOVE, SWAPDB, FLUSHDB, FLUSHALL |
//! | [`names`] | KEYS, SCAN, RANDOMKEY |
//! | [`expire`] | EXPIRE, TTL … |
//! | [`copy`], [`object`], [`sort`] | COPY; OBJECT; SORT |
//! | [`dump`], [`rdb`] | DUMP and RESTORE; the format of their payloads |
//! | [`migrate`] | the keys of MIGRATE |

mod copy;
mod databases;
mod dump;
mod expire;
mod keys;
mod migrate;
mod names;
mod object;
pub mod rdb;
mod sort;
#[cfg(test)]
mod tests;

use adapter_api::version::WITH_OWN_KEYS;

use crate::command::server::WITH_MIGRATE;
use crate::command::{Flags, Group, Keys, Spec, WriteFn};

pub use databases::number_of_database;
pub(crate) use databases::{check_databases, clear_client_databases};
pub(crate) use expire::Condition;
pub(super) use migrate::keys as keys_of_migrate;
pub(in crate::command) use names::find_own;
pub use names::{OWN, shows_foreign_keys};
pub use object::NO_LFU;
pub(crate) use rdb::functions as function_payload;
pub(in crate::command) use sort::{sort_for_script, sort_prefixes, sort_ro_for_script};

pub(in crate::command) use rdb::json::payload as json_payload;

const G: Group = Group::Generic;
/// The name of the internal command that removes expired keys.
pub(super) const EXPIRE_DUE: &str = "raft.expire";
const FAST: Flags = Flags::FAST;
const SLOW: Flags = Flags::SLOW;
const NONE: Flags = Flags::NONE;

const PER_KEY: &str = "O(N) where N is the number of keys to check.";
const DEL_COST: &str = "O(N) where N is the number of keys that will be removed.";
const SORT_COST: &str = "O(N+M*log(M)) where N is the number of elements in the list or set to sort, and M the number of \
     returned elements. When the elements are not sorted, complexity is O(N).";
const SCAN_COST: &str = "O(1) for every call. O(N) for a complete iteration, including enough command calls for the cursor to \
     return back to 0. N is the number of elements inside the collection.";

/// The commands of this group.
pub(crate) static COMMANDS: &[Spec] = &[
    per_key(Spec::write("del", -2, G, keys::del))
        .doc("1.0.0", "Deletes one or more keys.")
        .costs(
            "O(N) where N is the number of keys that will be removed. When a key to remove holds a \
             value other than a string, the individual complexity for this key is O(M) where M is \
             the number of elements in the list, set, sorted set or hash. Removing a single key that \
             holds a string value is O(1).",
        )
        .key("RM delete"),
    per_key(Spec::write("unlink", -2, G, keys::del))
        .with(
            FAST,
            "4.0.0",
            "O(1) for each key removed regardless of its size. Then the command does O(N) work in a \
             different thread in order to reclaim memory, where N is the number of allocations the \
             deleted objects where composed of.",
            "Asynchronously deletes one or more keys.",
        )
        .key("RM delete"),
    per_key(Spec::read("exists", -2, G, keys::exists))
        .with(FAST, "1.0.0", PER_KEY, "Determines whether one or more keys exist.")
        .key("RO")
        .history(&[("3.0.3", "Accepts multiple `key` arguments.")]),
    per_key(Spec::read("touch", -2, G, keys::exists))
        .with(
            FAST,
            "3.2.1",
            "O(N) where N is the number of keys that will be touched.",
            "Returns the number of existing keys out of those specified after updating the time they \
             were last accessed.",
        )
        .key("RO"),
    Spec::read("type", 2, G, keys::type_of)
        .with(FAST, "1.0.0", "O(1)", "Determines the type of value stored at a key.")
        .syntax("key")
        .key("RO"),
    Spec::write("rename", 3, G, keys::rename)
        .keys(Keys::TWO)
        .doc("1.0.0", "Renames a key and overwrites the destination.")
        .syntax("key newkey")
        .key("RW access delete")
        .key("OW update"),
    Spec::write("renamenx", 3, G, keys::renamenx)
        .keys(Keys::TWO)
        .with(FAST, "1.0.0", "O(1)", "Renames a key only when the target key name doesn't exist.")
        .syntax("key newkey")
        .key("RW access delete")
        .key("OW insert")
        .history(&[(
            "3.2.0",
            "The command no longer returns an error when source and destination names are the same.",
        )]),
    Spec::write("move", 3, G, databases::move_key)
        .with(FAST, "1.0.0", "O(1)", "Moves a key to another database.")
        .syntax("key db:integer"),
    Spec::write("copy", -3, G, copy::copy)
        .keys(Keys::TWO)
        .with(
            Flags::DENYOOM,
            "6.2.0",
            "O(N) worst case for collections, where N is the number of nested items. O(1) for string \
             values.",
            "Copies the value of a key to a new key.",
        )
        .syntax("source destination [DB destination-db] [REPLACE]")
        .key("RO access")
        .key("OW update"),
    Spec::write("swapdb", 3, Group::Server, databases::swapdb)
        .keys(Keys::None)
        .with(
            FAST.or(Flags::DANGEROUS),
            "4.0.0",
            "O(N) where N is the count of clients watching or blocking on keys from both databases.",
            "Swaps two Redis databases.",
        )
        .syntax("index1:integer index2:integer")
        .in_categories("@keyspace"),
    flush("flushdb", databases::flushdb)
        .doc("1.0.0", "Remove all keys from the current database.")
        .costs("O(N) where N is the number of keys in the selected database"),
    flush("flushall", databases::flushall)
        .doc("1.0.0", "Removes all keys from all databases.")
        .costs("O(N) where N is the total number of keys in all databases"),
    Spec::write(EXPIRE_DUE, -2, G, keys::expire_due).keys(Keys::ALL).with(
        Flags::INTERNAL,
        "1.0.0",
        DEL_COST,
        "Remove those of the keys whose deadline has passed",
    ),
    Spec::read("keys", 2, G, names::keys)
        .keys(Keys::None)
        .with(
            SLOW.or(Flags::DANGEROUS),
            "1.0.0",
            "O(N) with N being the number of keys in the database, under the assumption that the key \
             names in the database and the given pattern have limited length.",
            "Returns all key names that match a pattern.",
        )
        .syntax("pattern")
        .tips("request_policy:all_shards nondeterministic_output_order"),
    Spec::read("scan", -2, G, names::scan)
        .keys(Keys::None)
        .with(SLOW, "2.8.0", SCAN_COST, "Iterates over the key names in the database.")
        .syntax("cursor [MATCH pattern] [COUNT count] [TYPE type@6.0.0]")
        .tips("nondeterministic_output request_policy:special response_policy:special")
        .history(&[("6.0.0", "Added the `TYPE` subcommand.")]),
    Spec::read("randomkey", 1, G, names::randomkey)
        .keys(Keys::None)
        .doc("1.0.0", "Returns a random key name from the database.")
        .tips("request_policy:all_shards response_policy:special nondeterministic_output"),
    Spec::read(OWN, -3, G, names::own).keys(Keys::None).brought_by(WITH_OWN_KEYS).with(
        SLOW.or(Flags::INTERNAL),
        "7.2.0",
        "That of the command",
        "Finds only the keys of a user.",
    ),
    Spec::write("expire", -3, G, expire::expire)
        .with(FAST, "1.0.0", "O(1)", "Sets the expiration time of a key in seconds.")
        .syntax("key seconds [condition(NX | XX | GT | LT)@7.0.0]")
        .key("RW update")
        .history(&[("7.0.0", "Added options: `NX`, `XX`, `GT` and `LT`.")]),
    Spec::write("pexpire", -3, G, expire::pexpire)
        .with(FAST, "2.6.0", "O(1)", "Sets the expiration time of a key in milliseconds.")
        .syntax("key milliseconds [condition(NX | XX | GT | LT)@7.0.0]")
        .key("RW update")
        .history(&[("7.0.0", "Added options: `NX`, `XX`, `GT` and `LT`.")]),
    Spec::write("expireat", -3, G, expire::expireat)
        .with(FAST, "1.2.0", "O(1)", "Sets the expiration time of a key to a Unix timestamp.")
        .syntax("key unix-time-seconds [condition(NX | XX | GT | LT)@7.0.0]")
        .key("RW update")
        .history(&[("7.0.0", "Added options: `NX`, `XX`, `GT` and `LT`.")]),
    Spec::write("pexpireat", -3, G, expire::pexpireat)
        .with(FAST, "2.6.0", "O(1)", "Sets the expiration time of a key to a Unix milliseconds timestamp.")
        .syntax("key unix-time-milliseconds [condition(NX | XX | GT | LT)@7.0.0]")
        .key("RW update")
        .history(&[("7.0.0", "Added options: `NX`, `XX`, `GT` and `LT`.")]),
    Spec::write("persist", 2, G, expire::persist)
        .tells("persist")
        .with(FAST, "2.2.0", "O(1)", "Removes the expiration time of a key.")
        .syntax("key")
        .key("RW update"),
    Spec::read("ttl", 2, G, expire::ttl)
        .with(FAST, "1.0.0", "O(1)", "Returns the expiration time in seconds of a key.")
        .syntax("key")
        .tips("nondeterministic_output")
        .history(&[("2.8.0", "Added the -2 reply.")]),
    Spec::read("pttl", 2, G, expire::pttl)
        .with(FAST, "2.6.0", "O(1)", "Returns the expiration time in milliseconds of a key.")
        .syntax("key")
        .tips("nondeterministic_output")
        .history(&[("2.8.0", "Added the -2 reply.")]),
    Spec::read("expiretime", 2, G, expire::expiretime)
        .with(FAST, "7.0.0", "O(1)", "Returns the expiration time of a key as a Unix timestamp.")
        .syntax("key"),
    Spec::read("pexpiretime", 2, G, expire::pexpiretime)
        .with(FAST, "7.0.0", "O(1)", "Returns the expiration time of a key as a Unix milliseconds timestamp.")
        .syntax("key"),
    Spec { subcommands: OBJECT, ..Spec::front("object", -2, G, NONE) }.with(
        NONE,
        "2.2.3",
        "Depends on subcommand.",
        "A container for object introspection commands.",
    ),
    Spec::read("dump", 2, G, dump::dump)
        .with(
            SLOW,
            "2.6.0",
            "O(1) to access the key and additional O(N*M) to serialize it, where N is the number of \
             Redis objects composing the value and M their average size. For small string values the \
             time complexity is thus O(1)+O(1*M) where M is small, so simply O(1).",
            "Returns a serialized representation of the value stored at a key.",
        )
        .syntax("key")
        .tips("nondeterministic_output"),
    restore(Spec::write("restore", -4, G, dump::restore))
        .flags(Flags::DENYOOM.or(Flags::DANGEROUS))
        .doc("2.6.0", "Creates a key from the serialized representation of a value."),
    // Sent by Redis Cluster nodes during slot migration.
    restore(Spec::write("restore-asking", -4, Group::Server, dump::restore))
        .brought_by(WITH_MIGRATE)
        .flags(Flags::DENYOOM.or(Flags::DANGEROUS).or(Flags::ASKING))
        .doc("3.0.0", "An internal command for migrating keys in a cluster.")
        .for_servers()
        .in_categories("@keyspace"),
    sorts(Spec::write("sort", -2, G, sort::sort))
        .keys(Keys::Found(sort::find_keys))
        .flags(Flags::DENYOOM.or(Flags::MOVABLE_KEYS).or(Flags::DANGEROUS))
        .doc("1.0.0", "Sorts the elements in a list, a set, or a sorted set, optionally storing the result.")
        .syntax(
            "key [BY by-pattern/pattern#1] [LIMIT(offset count)] [GET get-pattern/pattern#1]... \
             [order(ASC | DESC)] [sorting=ALPHA] [STORE destination#2]",
        )
        .key_somewhere("OW update")
        .note(
            "For the optional STORE keyword. It is marked 'unknown' because the keyword can appear \
             anywhere in the argument array",
        ),
    sorts(Spec::read("sort_ro", -2, G, sort::sort_ro))
        .flags(SLOW.or(Flags::MOVABLE_KEYS).or(Flags::DANGEROUS))
        .doc("7.0.0", "Returns the sorted elements of a list, a set, or a sorted set.")
        .syntax(
            "key [BY by-pattern/pattern#1] [LIMIT(offset count)] [GET get-pattern/pattern#1]... \
             [order(ASC | DESC)] [sorting=ALPHA]",
        ),
];

/// A command that counts the keys that it applies to.
const fn per_key(spec: Spec) -> Spec {
    spec.keys(Keys::ALL).syntax("key...").tips("request_policy:multi_shard response_policy:agg_sum")
}

/// `FLUSHDB` and `FLUSHALL`.
const fn flush(name: &'static str, run: WriteFn) -> Spec {
    Spec::write(name, -1, Group::Server, run)
        .keys(Keys::None)
        .flags(SLOW.or(Flags::DANGEROUS))
        .syntax("[flush-type(ASYNC@4.0.0 | SYNC@6.2.0)]")
        .tips("request_policy:all_shards response_policy:all_succeeded")
        .history(&[
            ("4.0.0", "Added the `ASYNC` flushing mode modifier."),
            ("6.2.0", "Added the `SYNC` flushing mode modifier."),
        ])
        .in_categories("@keyspace")
}

/// What `RESTORE` and `RESTORE-ASKING` share.
const fn restore(spec: Spec) -> Spec {
    spec.costs(
        "O(1) to create the new key and additional O(N*M) to reconstruct the serialized value, \
         where N is the number of Redis objects composing the value and M their average size. \
         For small string values the time complexity is thus O(1)+O(1*M) where M is small, so \
         simply O(1). However for sorted set values the complexity is O(N*M*log(N)) because \
         inserting values into sorted sets is O(log(N)).",
    )
    .syntax(
        "key ttl serialized-value [REPLACE@3.0.0] [ABSTTL@5.0.0] [IDLETIME seconds@5.0.0] [FREQ \
         frequency@5.0.0]",
    )
    .key("OW update")
    .history(&[
        ("3.0.0", "Added the `REPLACE` modifier."),
        ("5.0.0", "Added the `ABSTTL` modifier."),
        ("5.0.0", "Added the `IDLETIME` and `FREQ` options."),
    ])
}

/// What `SORT` and `SORT_RO` share.
const fn sorts(spec: Spec) -> Spec {
    spec.costs(SORT_COST)
        .key("RO access")
        .key_somewhere("RO access")
        .note(
            "For the optional BY/GET keyword. It is marked 'unknown' because the key names derive \
             from the content of the key we sort",
        )
        .in_categories("@set @sortedset @list")
}

/// The key follows the subcommand name.
const SUB_KEY: Keys = Keys::Range { first: 2, last: 2, step: 1 };

static OBJECT: &[Spec] = &[
    Spec::read("encoding", 3, G, object::encoding)
        .keys(SUB_KEY)
        .with(NONE, "2.2.3", "O(1)", "Returns the internal encoding of a Redis object.")
        .syntax("key")
        .key("RO")
        .tips("nondeterministic_output"),
    Spec::read("freq", 3, G, object::freq)
        .keys(SUB_KEY)
        .with(NONE, "4.0.0", "O(1)", "Returns the logarithmic access frequency counter of a Redis object.")
        .syntax("key")
        .key("RO")
        .tips("nondeterministic_output"),
    Spec {
        flags: Flags::LOADING.or(Flags::STALE),
        ..Spec::read("help", 2, G, object::help).keys(Keys::None).with(
            NONE,
            "6.2.0",
            "O(1)",
            "Returns helpful text about the different subcommands.",
        )
    },
    Spec::read("idletime", 3, G, object::idletime)
        .keys(SUB_KEY)
        .with(NONE, "2.2.3", "O(1)", "Returns the time since the last access to a Redis object.")
        .syntax("key")
        .key("RO")
        .tips("nondeterministic_output"),
    Spec::read("refcount", 3, G, object::refcount)
        .keys(SUB_KEY)
        .with(NONE, "2.2.3", "O(1)", "Returns the reference count of a value of a key.")
        .syntax("key")
        .key("RO")
        .tips("nondeterministic_output"),
];
