//! The table of the stream commands.

use adapter_api::version::{FIRST, WITH_REDIS_8};

use super::{add, claim, delete, groups, idempotence, idle, info, pending, range, read, release};
use crate::command::{Flags, Group, Handler, Keys, Spec};

const G: Group = Group::Stream;
const NONE: Flags = Flags::NONE;
const FAST: Flags = Flags::FAST;
/// The key of a subcommand.
const SUB_KEY: Keys = Keys::Range { first: 2, last: 2, step: 1 };
const WAITS: Flags = Flags::BLOCKING.or(Flags::MOVABLE_KEYS);

const PER_ID_AND_GROUP: &str = "O(1) for each ID; with DELREF or ACKED, for each ID and consumer group.";
const RANGE_COST: &str = "O(N) with N being the number of elements returned. If N is constant (e.g. always asking for the first 10 \
     elements with COUNT), you can consider it O(1).";
const READ_GROUP_COST: &str = "For each stream mentioned: O(M) with M being the number of elements returned. If M is constant (e.g. always \
     asking for the first 10 elements with COUNT), you can consider it O(1). On the other side when XREADGROUP blocks, \
     XADD will pay the O(N) time in order to serve the N clients blocked on the stream getting new data.";

/// The commands of this group.
pub(crate) static COMMANDS: &[Spec] = &[
    super::restore::COMMAND,
    Spec::write("xack", -4, G, pending::xack)
        .with(
            FAST,
            "5.0.0",
            "O(1) for each message ID processed.",
            "Returns the number of messages that were successfully acknowledged by the consumer \
             group member of a stream.",
        )
        .syntax("key group id...")
        .key("RW update"),
    Spec::write("xackdel", -6, G, delete::xackdel)
        .brought_by(WITH_REDIS_8)
        .with(
            FAST,
            "8.2.0",
            PER_ID_AND_GROUP,
            "Acknowledges pending messages and deletes them from the stream.",
        )
        .syntax("key group [condition(KEEPREF | DELREF | ACKED)] IDS(numids:integer id...)")
        .key("RW update delete"),
    Spec::write("xadd", -5, G, add::xadd)
        .with(
            FAST.or(Flags::DENYOOM),
            "5.0.0",
            "O(1) when adding a new entry, O(N) when trimming where N being the number of entries \
             evicted.",
            "Appends a new message to a stream. Creates the key if it doesn't exist.",
        )
        .syntax(
            "key [NOMKSTREAM@6.2.0] [condition(KEEPREF | DELREF | ACKED)@8.2.0] [idmp(IDMPAUTO pid | \
             IDMP(pid iid))@8.6.0] [trim(strategy(MAXLEN | MINID@6.2.0) [operator(equal== | \
             approximately=~)] threshold [LIMIT count@6.2.0])] id-selector(auto-id=* | id) \
             data(field value)...",
        )
        .key("RW update")
        .note("UPDATE instead of INSERT because of the optional trimming feature")
        .tips("nondeterministic_output")
        .history(&[
            ("6.2.0", "Added the `NOMKSTREAM` option, `MINID` trimming strategy and the `LIMIT` option."),
            ("7.0.0", "Added support for the `<ms>-*` explicit ID form."),
            ("8.2.0", "Added the `KEEPREF`, `DELREF` and `ACKED` options."),
            ("8.6.0", "Added the `IDMP` and `IDMPAUTO` options."),
        ]),
    Spec::write("xautoclaim", -6, G, claim::xautoclaim)
        .with(
            FAST,
            "6.2.0",
            "O(1) if COUNT is small.",
            "Changes, or acquires, ownership of messages in a consumer group, as if the messages \
             were delivered to as consumer group member.",
        )
        .syntax("key group consumer min-idle-time start:string [COUNT count] [JUSTID]")
        .key("RW delete")
        .tips("nondeterministic_output")
        .history(&[(
            "7.0.0",
            "Added an element to the reply array, containing deleted entries the command cleared \
             from the PEL",
        )]),
    Spec::write("xcfgset", -2, G, idempotence::xcfgset)
        .brought_by(WITH_REDIS_8)
        .with(FAST, "8.6.0", "O(1)", "Sets how long and how many idempotent messages a stream remembers.")
        .syntax("key [IDMP-DURATION idmp-duration:integer] [IDMP-MAXSIZE idmp-maxsize:integer]")
        .key("RW update"),
    Spec::write("xclaim", -6, G, claim::xclaim)
        .with(
            FAST,
            "5.0.0",
            "O(log N) with N being the number of messages in the PEL of the consumer group.",
            "Changes, or acquires, ownership of a message in a consumer group, as if the message was \
             delivered a consumer group member.",
        )
        .syntax(
            "key group consumer min-idle-time id... [IDLE ms:integer] [TIME unix-time-milliseconds] \
             [RETRYCOUNT count] [FORCE] [JUSTID] [LASTID lastid]",
        )
        .key("RW update")
        .tips("nondeterministic_output"),
    Spec::write("xdel", -3, G, delete::xdel)
        .with(
            FAST,
            "5.0.0",
            "O(1) for each single item to delete in the stream, regardless of the stream size.",
            "Returns the number of messages after removing them from a stream.",
        )
        .syntax("key id...")
        .key("RW delete"),
    Spec::write("xdelex", -5, G, delete::xdelex)
        .brought_by(WITH_REDIS_8)
        .with(
            FAST,
            "8.2.0",
            PER_ID_AND_GROUP,
            "Deletes messages, with control over their pending references.",
        )
        .syntax("key [condition(KEEPREF | DELREF | ACKED)] IDS(numids:integer id...)")
        .key("RW delete"),
    Spec::write("xidmprecord", 5, G, idempotence::xidmprecord)
        .brought_by(WITH_REDIS_8)
        .with(FAST.or(Flags::DENYOOM), "8.6.2", "O(1)", "Records the idempotent ID of an existing message.")
        .syntax("key pid iid stream-id")
        .key("RW update"),
    Spec::write("xnack", -7, G, release::xnack)
        .brought_by(WITH_REDIS_8)
        .with(
            FAST,
            "8.8.0",
            "O(1) for each ID.",
            "Releases pending messages, so that any consumer can claim them.",
        )
        .syntax("key group mode(SILENT | FAIL | FATAL) IDS(numids:integer id...) [RETRYCOUNT count] [FORCE]")
        .key("RW update"),
    Spec::read(CLAIMABLE, 4, G, idle::claimable).brought_by(WITH_REDIS_8).with(
        Flags::INTERNAL.or(Flags::SLOW),
        "7.4.0",
        "O(N) with N being the number of pending entries.",
        "The time until a pending entry of a group can be claimed",
    ),
    Spec::container("xgroup", G, XGROUP)
        .doc("5.0.0", "A container for consumer groups commands.")
        .brought_by(FIRST),
    Spec::container("xinfo", G, XINFO)
        .doc("5.0.0", "A container for stream introspection commands.")
        .brought_by(FIRST),
    Spec::read("xlen", 2, G, range::xlen)
        .with(FAST, "5.0.0", "O(1)", "Return the number of messages in a stream.")
        .syntax("key")
        .key("RO"),
    Spec::read(UNREAD, 2, G, read::unread).with(
        Flags::INTERNAL,
        "7.2.0",
        "O(N) with N being the number of groups.",
        "For each group of a stream, about how many entries it has not read",
    ),
    Spec::read("xpending", -3, G, pending::xpending)
        .with(
            Flags::SLOW,
            "5.0.0",
            "O(N) with N being the number of elements returned, so asking for a small fixed number \
             of entries per call is O(1). O(M), where M is the total number of entries scanned when \
             used with the IDLE filter. When the command returns just the summary and the list of \
             consumers is small, it runs in O(1) time; otherwise, an additional O(N) time for \
             iterating every consumer.",
            "Returns the information and entries from a stream consumer group's pending entries list.",
        )
        .syntax(
            "key group [filters([IDLE min-idle-time:integer@6.2.0] start:string end:string count \
             [consumer])]",
        )
        .tips("nondeterministic_output")
        .history(&[("6.2.0", "Added the `IDLE` option and exclusive range intervals.")]),
    Spec::read("xrange", -4, G, range::xrange)
        .doc("5.0.0", "Returns the messages from a stream within a range of IDs.")
        .costs(
            "O(N) with N being the number of elements being returned. If N is constant (e.g. always \
             asking for the first 10 elements with COUNT), you can consider it O(1).",
        )
        .syntax("key start:string end:string [COUNT count]")
        .history(&[("6.2.0", "Added exclusive ranges.")]),
    Spec::read("xread", -4, G, read::xread)
        .keys(Keys::Found(read::keys))
        .with(
            WAITS,
            "5.0.0",
            "",
            "Returns messages from multiple streams with IDs greater than the ones requested. Blocks \
             until a message is available otherwise.",
        )
        .syntax("[COUNT count] [BLOCK milliseconds] STREAMS(key... id...)")
        .keys_behind("STREAMS", 1, "RO access"),
    Spec::write("xreadgroup", -7, G, read::xreadgroup)
        .keys(Keys::Found(read::keys))
        .with(
            WAITS,
            "5.0.0",
            READ_GROUP_COST,
            "Returns new or historical messages from a stream for a consumer in a group. Blocks \
             until a message is available otherwise.",
        )
        .syntax(
            "GROUP group-block(group consumer) [COUNT count] [BLOCK milliseconds] \
             [CLAIM min-idle-time:integer@8.4.0] [NOACK] STREAMS(key... id...)",
        )
        .keys_behind("STREAMS", 4, "RO access"),
    Spec::read("xrevrange", -4, G, range::xrevrange)
        .with(
            NONE,
            "5.0.0",
            RANGE_COST,
            "Returns the messages from a stream within a range of IDs in reverse order.",
        )
        .syntax("key end:string start:string [COUNT count]")
        .history(&[("6.2.0", "Added exclusive ranges.")]),
    Spec::write("xsetid", -3, G, range::xsetid)
        .with(FAST.or(Flags::DENYOOM), "5.0.0", "O(1)", "An internal command for replicating stream values.")
        .syntax(
            "key last-id [ENTRIESADDED entries-added:integer@7.0.0] [MAXDELETEDID \
             max-deleted-id@7.0.0]",
        )
        .key("RW update")
        .history(&[("7.0.0", "Added the `entries_added` and `max_deleted_entry_id` arguments.")]),
    Spec::write("xtrim", -4, G, add::xtrim)
        .doc("5.0.0", "Deletes messages from the beginning of a stream.")
        .costs(
            "O(N), with N being the number of evicted entries. Constant times are very small \
             however, since entries are organized in macro nodes containing multiple entries that \
             can be released with a single deallocation.",
        )
        .syntax(
            "key trim(strategy(MAXLEN | MINID@6.2.0) [operator(equal== | approximately=~)] threshold \
             [LIMIT count@6.2.0] [condition(KEEPREF | DELREF | ACKED)@8.2.0])",
        )
        .key("RW delete")
        .tips("nondeterministic_output")
        .history(&[("6.2.0", "Added the `MINID` trimming strategy and the `LIMIT` option.")]),
];

/// The internal command that reports which groups have unread entries.
pub(super) const UNREAD: &str = "raft.unread";
/// The internal command that tells a blocked `XREADGROUP … CLAIM` when to try again.
pub(in crate::command) const CLAIMABLE: &str = "raft.claimable";

static XGROUP: &[Spec] = &[
    Spec::write("create", -5, G, groups::create)
        .keys(SUB_KEY)
        .with(Flags::DENYOOM, "5.0.0", "O(1)", "Creates a consumer group.")
        .syntax("key group id-selector(id | new-id=$) [MKSTREAM] [ENTRIESREAD entries-read:integer]")
        .key("RW insert")
        .history(&[("7.0.0", "Added the `entries_read` named argument.")]),
    Spec::write("createconsumer", 5, G, groups::create_consumer)
        .keys(SUB_KEY)
        .with(Flags::DENYOOM, "6.2.0", "O(1)", "Creates a consumer in a consumer group.")
        .syntax("key group consumer")
        .key("RW insert"),
    Spec::write("delconsumer", 5, G, groups::delete_consumer)
        .keys(SUB_KEY)
        .doc("5.0.0", "Deletes a consumer from a consumer group.")
        .syntax("key group consumer")
        .key("RW delete"),
    Spec::write("destroy", 4, G, groups::destroy)
        .keys(SUB_KEY)
        .doc("5.0.0", "Destroys a consumer group.")
        .costs("O(N) where N is the number of entries in the group's pending entries list (PEL).")
        .syntax("key group")
        .key("RW delete"),
    Spec { handler: Handler::Read(groups::help), ..Spec::help(G, "5.0.0") }.brought_by(FIRST),
    Spec::write("setid", -5, G, groups::setid)
        .keys(SUB_KEY)
        .doc("5.0.0", "Sets the last-delivered ID of a consumer group.")
        .syntax("key group id-selector(id | new-id=$) [ENTRIESREAD entriesread:integer/entries-read]")
        .key("RW update")
        .history(&[("7.0.0", "Added the optional `entries_read` argument.")]),
];

static XINFO: &[Spec] = &[
    Spec::read("consumers", 4, G, info::consumers)
        .keys(SUB_KEY)
        .with(Flags::SLOW, "5.0.0", "O(1)", "Returns a list of the consumers in a consumer group.")
        .syntax("key group")
        .tips("nondeterministic_output")
        .history(&[("7.2.0", "Added the `inactive` field.")]),
    Spec::read("groups", 3, G, info::groups)
        .keys(SUB_KEY)
        .with(Flags::SLOW, "5.0.0", "O(1)", "Returns a list of the consumer groups of a stream.")
        .syntax("key")
        .history(&[("7.0.0", "Added the `entries-read` and `lag` fields")]),
    Spec { handler: Handler::Read(info::help), ..Spec::help(G, "5.0.0") }.brought_by(FIRST),
    Spec::read("stream", -3, G, info::stream)
        .keys(SUB_KEY)
        .with(Flags::SLOW, "5.0.0", "O(1)", "Returns information about a stream.")
        .syntax("key [full-block(FULL [COUNT count])]")
        .history(&[
            ("6.0.0", "Added the `FULL` modifier."),
            (
                "7.0.0",
                "Added the `max-deleted-entry-id`, `entries-added`, `recorded-first-entry-id`, \
                 `entries-read` and `lag` fields",
            ),
            ("7.2.0", "Added the `active-time` field, and changed the meaning of `seen-time`."),
        ]),
];
