//! The table of the sorted-set commands.

use super::{add, algebra, pop, range, rank, read, remove};
use crate::command::{Flags, Group, Keys, ReadFn, Spec, WriteFn};

const REMOVAL_COST: &str = "O(log(N)+M) with N being the number of elements in the sorted set and M the number \
    of elements removed by the operation.";

/// The commands of this group.
pub(crate) static COMMANDS: &[Spec] = &[
    Spec::write("zadd", -4, Group::SortedSet, add::zadd)
        .with(
            Flags::DENYOOM.or(Flags::FAST),
            "1.2.0",
            "O(log(N)) for each item added, where N is the number of elements in the sorted set.",
            "Adds one or more members to a sorted set, or updates their scores. Creates the key if \
             it doesn't exist.",
        )
        .syntax(
            "key [condition(NX | XX)@3.0.2] [comparison(GT | LT)@6.2.0] [change=CH@3.0.2] \
             [increment=INCR@3.0.2] data(score:double member)...",
        )
        .key("RW update")
        .history(&[
            ("2.4.0", "Accepts multiple elements."),
            ("3.0.2", "Added the `XX`, `NX`, `CH` and `INCR` options."),
            ("6.2.0", "Added the `GT` and `LT` options."),
        ]),
    Spec::write("zincrby", 4, Group::SortedSet, add::zincrby)
        .with(
            Flags::DENYOOM.or(Flags::FAST),
            "1.2.0",
            "O(log(N)) where N is the number of elements in the sorted set.",
            "Increments the score of a member in a sorted set.",
        )
        .syntax("key increment member"),
    Spec::read("zcard", 2, Group::SortedSet, read::zcard)
        .with(Flags::FAST, "1.2.0", "O(1)", "Returns the number of members in a sorted set.")
        .syntax("key")
        .key("RO"),
    Spec::read("zscore", 3, Group::SortedSet, read::zscore)
        .with(Flags::FAST, "1.2.0", "O(1)", "Returns the score of a member in a sorted set.")
        .syntax("key member"),
    Spec::read("zmscore", -3, Group::SortedSet, read::zmscore)
        .with(
            Flags::FAST,
            "6.2.0",
            "O(N) where N is the number of members being requested.",
            "Returns the score of one or more members in a sorted set.",
        )
        .syntax("key member..."),
    Spec::read("zcount", 4, Group::SortedSet, read::zcount)
        .with(
            Flags::FAST.or(Flags::SLOW),
            "2.0.0",
            "O(log(N)) with N being the number of elements in the sorted set.",
            "Returns the count of members in a sorted set that have scores within a range.",
        )
        .syntax("key min:double max:double"),
    Spec::read("zlexcount", 4, Group::SortedSet, read::zlexcount)
        .with(
            Flags::FAST.or(Flags::SLOW),
            "2.8.9",
            "O(log(N)) with N being the number of elements in the sorted set.",
            "Returns the number of members in a sorted set within a lexicographical range.",
        )
        .syntax("key min max"),
    Spec::read("zscan", -3, Group::SortedSet, read::zscan)
        .doc("2.8.0", "Iterates over members and scores of a sorted set.")
        .costs(
            "O(1) for every call. O(N) for a complete iteration, including enough command calls for \
             the cursor to return back to 0. N is the number of elements inside the collection.",
        )
        .syntax("key cursor [MATCH pattern] [COUNT count] [NOSCORES]")
        .tips("nondeterministic_output"),
    Spec::read("zrandmember", -2, Group::SortedSet, read::zrandmember)
        .with(
            Flags::SLOW,
            "6.2.0",
            "O(N) where N is the number of members returned",
            "Returns one or more random members from a sorted set.",
        )
        .syntax("key [options(count [WITHSCORES])]")
        .tips("nondeterministic_output"),
    rank_of("zrank", rank::zrank)
        .doc("2.0.0", "Returns the index of a member in a sorted set ordered by ascending scores."),
    rank_of("zrevrank", rank::zrevrank)
        .doc("2.0.0", "Returns the index of a member in a sorted set ordered by descending scores."),
    range_by_rank("zrange", range::zrange)
        .doc("1.2.0", "Returns members in a sorted set within a range of indexes.")
        .syntax(
            "key start:string stop:string [sortby(BYSCORE | BYLEX)@6.2.0] [REV@6.2.0] [LIMIT(offset \
             count)@6.2.0] [WITHSCORES]",
        )
        .history(&[("6.2.0", "Added the `REV`, `BYSCORE`, `BYLEX` and `LIMIT` options.")]),
    range_by_rank("zrevrange", range::zrevrange)
        .doc("1.2.0", "Returns members in a sorted set within a range of indexes in reverse order.")
        .syntax("key start stop [WITHSCORES]")
        .deprecated("6.2.0", "`ZRANGE` with the `REV` argument"),
    range_by_value("zrangebyscore", range::zrangebyscore)
        .doc("1.0.5", "Returns members in a sorted set within a range of scores.")
        .syntax("key min:double max:double [WITHSCORES@2.0.0] [LIMIT(offset count)]")
        .history(&[("2.0.0", "Added the `WITHSCORES` modifier.")])
        .deprecated("6.2.0", "`ZRANGE` with the `BYSCORE` argument"),
    range_by_value("zrevrangebyscore", range::zrevrangebyscore)
        .doc("2.2.0", "Returns members in a sorted set within a range of scores in reverse order.")
        .syntax("key max:double min:double [WITHSCORES] [LIMIT(offset count)]")
        .history(&[("2.1.6", "`min` and `max` can be exclusive.")])
        .deprecated("6.2.0", "`ZRANGE` with the `REV` and `BYSCORE` arguments"),
    range_by_value("zrangebylex", range::zrangebylex)
        .doc("2.8.9", "Returns members in a sorted set within a lexicographical range.")
        .syntax("key min max [LIMIT(offset count)]")
        .deprecated("6.2.0", "`ZRANGE` with the `BYLEX` argument"),
    range_by_value("zrevrangebylex", range::zrevrangebylex)
        .doc("2.8.9", "Returns members in a sorted set within a lexicographical range in reverse order.")
        .syntax("key max min [LIMIT(offset count)]")
        .deprecated("6.2.0", "`ZRANGE` with the `REV` and `BYLEX` arguments"),
    Spec::write("zrangestore", -5, Group::SortedSet, range::zrangestore)
        .keys(Keys::TWO)
        .with(
            Flags::DENYOOM.or(Flags::SLOW),
            "6.2.0",
            "O(log(N)+M) with N being the number of elements in the sorted set and M the number of \
             elements stored into the destination key.",
            "Stores a range of members from sorted set in a key.",
        )
        .syntax("dst src min max [sortby(BYSCORE | BYLEX)] [REV] [LIMIT(offset count)]")
        .key("OW update")
        .key("RO access"),
    Spec::write("zrem", -3, Group::SortedSet, remove::zrem)
        .tells("zrem")
        .with(
            Flags::FAST,
            "1.2.0",
            "O(M*log(N)) with N being the number of elements in the sorted set and M the number of \
             elements to be removed.",
            "Removes one or more members from a sorted set. Deletes the sorted set if all members \
             were removed.",
        )
        .syntax("key member...")
        .key("RW delete")
        .history(&[("2.4.0", "Accepts multiple elements.")]),
    Spec::write("zremrangebyrank", 4, Group::SortedSet, remove::zremrangebyrank)
        .tells("zremrangebyrank")
        .with(
            Flags::SLOW,
            "2.0.0",
            REMOVAL_COST,
            "Removes members in a sorted set within a range of indexes. Deletes the sorted set if \
             all members were removed.",
        )
        .syntax("key start stop")
        .key("RW delete"),
    Spec::write("zremrangebyscore", 4, Group::SortedSet, remove::zremrangebyscore)
        .tells("zremrangebyscore")
        .with(
            Flags::SLOW,
            "1.2.0",
            REMOVAL_COST,
            "Removes members in a sorted set within a range of scores. Deletes the sorted set if all \
             members were removed.",
        )
        .syntax("key min:double max:double")
        .key("RW delete"),
    Spec::write("zremrangebylex", 4, Group::SortedSet, remove::zremrangebylex)
        .tells("zremrangebylex")
        .with(
            Flags::SLOW,
            "2.8.9",
            REMOVAL_COST,
            "Removes members in a sorted set within a lexicographical range. Deletes the sorted set \
             if all members were removed.",
        )
        .syntax("key min max")
        .key("RW delete"),
    Spec::write("zpopmin", -2, Group::SortedSet, pop::zpopmin)
        .tells("zpopmin")
        .with(
            Flags::FAST,
            "5.0.0",
            "O(log(N)*M) with N being the number of elements in the sorted set, and M being the \
             number of elements popped.",
            "Returns the lowest-scoring members from a sorted set after removing them. Deletes the \
             sorted set if the last member was popped.",
        )
        .syntax("key [count]")
        .key("RW access delete"),
    Spec::write("zpopmax", -2, Group::SortedSet, pop::zpopmax)
        .tells("zpopmax")
        .with(
            Flags::FAST,
            "5.0.0",
            "O(log(N)*M) with N being the number of elements in the sorted set, and M being the \
             number of elements popped.",
            "Returns the highest-scoring members from a sorted set after removing them. Deletes the \
             sorted set if the last member was popped.",
        )
        .syntax("key [count]")
        .key("RW access delete"),
    Spec::write("zmpop", -4, Group::SortedSet, pop::zmpop)
        .keys(Keys::Counted { count: 1, extra: 0 })
        .with(
            Flags::MOVABLE_KEYS,
            "7.0.0",
            "O(K) + O(M*log(N)) where K is the number of provided keys, N being the number of \
             elements in the sorted set, and M being the number of elements popped.",
            "Returns the highest- or lowest-scoring members from one or more sorted sets after \
             removing them. Deletes the sorted set if the last member was popped.",
        )
        .syntax("numkeys key... where(MIN | MAX) [COUNT count]")
        .key("RW access delete"),
    combine("zunion", algebra::zunion)
        .doc("6.2.0", "Returns the union of multiple sorted sets.")
        .costs(
            "O(N)+O(M*log(M)) with N being the sum of the sizes of the input sorted sets, and M \
             being the number of elements in the resulting sorted set.",
        )
        .syntax("numkeys key... [WEIGHTS weight...] [AGGREGATE(SUM | MIN | MAX | COUNT@8.8.0)] [WITHSCORES]"),
    combine("zinter", algebra::zinter)
        .doc("6.2.0", "Returns the intersect of multiple sorted sets.")
        .costs(
            "O(N*K)+O(M*log(M)) worst case with N being the smallest input sorted set, K being the \
             number of input sorted sets and M being the number of elements in the resulting sorted \
             set.",
        )
        .syntax("numkeys key... [WEIGHTS weight...] [AGGREGATE(SUM | MIN | MAX | COUNT@8.8.0)] [WITHSCORES]"),
    combine("zdiff", algebra::zdiff)
        .doc("6.2.0", "Returns the difference between multiple sorted sets.")
        .costs(
            "O(L + (N-K)log(N)) worst case where L is the total number of elements in all the sets, \
             N is the size of the first set, and K is the size of the result set.",
        )
        .syntax("numkeys key... [WITHSCORES]"),
    combine("zintercard", algebra::zintercard)
        .doc("7.0.0", "Returns the number of members of the intersect of multiple sorted sets.")
        .costs(
            "O(N*K) worst case with N being the smallest input sorted set, K being the number of \
             input sorted sets.",
        )
        .syntax("numkeys key... [LIMIT limit]"),
    combine_and_store("zunionstore", algebra::zunionstore)
        .doc("2.0.0", "Stores the union of multiple sorted sets in a key.")
        .costs(
            "O(N)+O(M log(M)) with N being the sum of the sizes of the input sorted sets, and M \
             being the number of elements in the resulting sorted set.",
        )
        .syntax("destination numkeys key... [WEIGHTS weight...] [AGGREGATE(SUM | MIN | MAX | COUNT@8.8.0)]"),
    combine_and_store("zinterstore", algebra::zinterstore)
        .doc("2.0.0", "Stores the intersect of multiple sorted sets in a key.")
        .costs(
            "O(N*K)+O(M*log(M)) worst case with N being the smallest input sorted set, K being the \
             number of input sorted sets and M being the number of elements in the resulting sorted \
             set.",
        )
        .syntax("destination numkeys key... [WEIGHTS weight...] [AGGREGATE(SUM | MIN | MAX | COUNT@8.8.0)]"),
    combine_and_store("zdiffstore", algebra::zdiffstore)
        .doc("6.2.0", "Stores the difference of multiple sorted sets in a key.")
        .costs(
            "O(L + (N-K)log(N)) worst case where L is the total number of elements in all the sets, \
             N is the size of the first set, and K is the size of the result set.",
        )
        .syntax("destination numkeys key..."),
];

/// `ZRANGE` and `ZREVRANGE`.
const fn range_by_rank(name: &'static str, run: ReadFn) -> Spec {
    Spec::read(name, -4, Group::SortedSet, run).flags(Flags::SLOW).costs(
        "O(log(N)+M) with N being the number of elements in the sorted set and M the number of \
         elements returned.",
    )
}

/// `ZRANGEBYSCORE`, `ZRANGEBYLEX` and their reverse forms.
const fn range_by_value(name: &'static str, run: ReadFn) -> Spec {
    Spec::read(name, -4, Group::SortedSet, run).flags(Flags::SLOW).costs(
        "O(log(N)+M) with N being the number of elements in the sorted set and M the number of \
         elements being returned. If M is constant (e.g. always asking for the first 10 elements \
         with LIMIT), you can consider it O(log(N)).",
    )
}

/// `ZRANK` and `ZREVRANK`.
const fn rank_of(name: &'static str, run: ReadFn) -> Spec {
    Spec::read(name, -3, Group::SortedSet, run)
        .flags(Flags::FAST.or(Flags::SLOW))
        .costs("O(log(N))")
        .syntax("key member [WITHSCORE]")
        .history(&[("7.2.0", "Added the optional `WITHSCORE` argument.")])
}

/// A read of several sorted sets.
const fn combine(name: &'static str, run: ReadFn) -> Spec {
    Spec::read(name, -3, Group::SortedSet, run)
        .keys(Keys::Counted { count: 1, extra: 0 })
        .flags(Flags::MOVABLE_KEYS.or(Flags::SLOW))
}

/// A command that stores a combination of sorted sets.
const fn combine_and_store(name: &'static str, run: WriteFn) -> Spec {
    Spec::write(name, -4, Group::SortedSet, run)
        .keys(Keys::Counted { count: 2, extra: 1 })
        .flags(Flags::DENYOOM.or(Flags::MOVABLE_KEYS).or(Flags::SLOW))
        .key("OW update")
        .key("RO access")
}
