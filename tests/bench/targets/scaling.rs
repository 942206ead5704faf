//! Ten times the elements may cost at most three times the CPU, for commands that are O(1) or O(log N) in Redis.

use crate::report::median;

use super::Plan;
use super::probe::Probe;
use super::table::{Bound, Measured, Table, figure};

const TARGET: Bound = Bound::AtMost(3.0);

/// A data set and the steps that are measured on it. Steps keep its size, and either only read or only write. Steps
/// that change which elements exist come last.
struct Family {
    name: &'static str,
    setup: &'static str,
    add: &'static str,
    steps: &'static [(&'static str, &'static str)],
}

const FAMILIES: &[Family] = &[
    Family {
        name: "keys",
        setup: "",
        add: "<<SET k{e} 1 EX 100000;>>",
        steps: &[
            ("GET", "GET k{r}"),
            ("EXISTS, TYPE, TTL", "EXISTS k{r}; TYPE k{r}; TTL k{r}"),
            ("DBSIZE", "DBSIZE"),
            ("RANDOMKEY", "RANDOMKEY"),
            ("SCAN page", "SCAN {cursor} COUNT 10"),
            ("SET", "SET k{r} 1 KEEPTTL"),
            ("INCR", "INCR k{r}"),
            ("PERSIST, EXPIRE", "PERSIST k{r}; EXPIRE k{r} 100000"),
            ("DEL, SET EX", "DEL k{r}; SET k{r} 1 EX 100000"),
            ("RENAME", "RENAME k{r} other; RENAME other k{r}"),
            ("SWAPDB", "SWAPDB 0 1; SWAPDB 0 1"),
        ],
    },
    Family {
        name: "string",
        setup: "",
        add: "<<APPEND s {e};>>",
        steps: &[
            ("STRLEN, GETRANGE", "STRLEN s; GETRANGE s {half} {half+9}"),
            ("GETBIT, BITFIELD_RO", "GETBIT s {index}; BITFIELD_RO s GET u8 {index}"),
            ("SETRANGE", "SETRANGE s {index} {r}"),
            ("SETBIT, BITFIELD", "SETBIT s {index} 1; BITFIELD s INCRBY u8 {index} 1"),
            ("APPEND", "APPEND s x"),
        ],
    },
    Family {
        name: "HyperLogLog",
        setup: "",
        add: "PFADD p <<{e}>>",
        steps: &[("PFADD", "PFADD p {r}"), ("PFCOUNT", "PFCOUNT p")],
    },
    Family {
        name: "hash",
        setup: "",
        add: "HSET h <<f{e} 1>>",
        steps: &[
            ("HGET, HMGET", "HGET h f{r}; HMGET h f{r} f{mid}"),
            ("HEXISTS, HSTRLEN, HLEN", "HEXISTS h f{r}; HSTRLEN h f{r}; HLEN h"),
            ("HRANDFIELD", "HRANDFIELD h"),
            ("HRANDFIELD of ten", "HRANDFIELD h 10"),
            ("HSCAN page", "HSCAN h {cursor} COUNT 10"),
            ("HSET", "HSET h f{r} {index}"),
            ("HINCRBY", "HINCRBY h f{r} 1"),
            ("HDEL, HSETNX", "HDEL h f{r}; HSETNX h f{r} 1"),
            ("EXPIRE, PERSIST", "EXPIRE h 100000; PERSIST h"),
            ("RENAME", "RENAME h other; RENAME other h"),
            ("MOVE", "MOVE h 1; SWAPDB 0 1"),
        ],
    },
    Family {
        name: "field TTLs",
        setup: "",
        add: "HSETEX h EX 100000 FIELDS {count} <<f{e} 1>>",
        steps: &[
            ("HGET, HTTL", "HGET h f{r}; HTTL h FIELDS 1 f{r}"),
            ("HLEN", "HLEN h"),
            ("HRANDFIELD", "HRANDFIELD h"),
            ("HSCAN page", "HSCAN h {cursor} COUNT 10"),
            ("HPERSIST, HEXPIRE", "HPERSIST h FIELDS 1 f{r}; HEXPIRE h 100000 FIELDS 1 f{r}"),
            ("HGETEX", "HGETEX h EX 100000 FIELDS 1 f{r}"),
            ("HGETDEL, HSETEX", "HGETDEL h FIELDS 1 f{r}; HSETEX h EX 100000 FIELDS 1 f{r} 1"),
        ],
    },
    Family {
        name: "list",
        setup: "",
        add: "RPUSH l <<{e}>>",
        steps: &[
            ("LLEN, LINDEX at the ends", "LLEN l; LINDEX l 0; LINDEX l -1"),
            ("LRANGE at the ends", "LRANGE l 0 9; LRANGE l -10 -1"),
            ("LSET at the ends", "LSET l 0 {r}; LSET l -1 {r}"),
            ("LPUSH, RPOP", "LPUSH l {r}; RPOP l"),
            ("RPUSH, LPOP", "RPUSH l {r}; LPOP l"),
            ("RPUSH, LMPOP", "RPUSH l {r}; LMPOP 1 l LEFT"),
            ("RPUSH, BLPOP", "RPUSH l {r}; BLPOP l 1"),
            ("LMOVE", "LMOVE l l LEFT RIGHT"),
            ("RPUSH, LTRIM", "RPUSH l {r}; LTRIM l 1 -1"),
            ("LINSERT, LREM at the head", "LPUSH l a; LINSERT l AFTER a b; LREM l 1 b; LPOP l"),
        ],
    },
    Family {
        name: "set",
        setup: "",
        add: "SADD s <<m{e}>>",
        steps: &[
            ("SISMEMBER, SMISMEMBER, SCARD", "SISMEMBER s m{r}; SMISMEMBER s m{r} m{mid}; SCARD s"),
            ("SRANDMEMBER", "SRANDMEMBER s"),
            ("SRANDMEMBER of ten", "SRANDMEMBER s 10"),
            ("SSCAN page", "SSCAN s {cursor} COUNT 10"),
            ("SREM, SADD", "SREM s m{r}; SADD s m{r}"),
            ("SMOVE", "SMOVE s other m{r}; SMOVE other s m{r}"),
            ("SPOP, SADD", "SPOP s; SADD s added{old}"),
        ],
    },
    Family {
        name: "sorted set",
        setup: "",
        add: "ZADD z <<{e} m{e}>>",
        steps: &[
            ("ZSCORE, ZMSCORE, ZCARD", "ZSCORE z m{r}; ZMSCORE z m{r} m{mid}; ZCARD z"),
            ("ZRANK", "ZRANK z m{r}"),
            ("ZREVRANK", "ZREVRANK z m{r}"),
            ("ZCOUNT", "ZCOUNT z {first} {mid}"),
            ("ZRANGE at the ends", "ZRANGE z 0 9; ZRANGE z -10 -1"),
            ("ZRANGE at a middle index", "ZRANGE z {half} {half+9}"),
            ("ZREVRANGE at a middle index", "ZREVRANGE z {half} {half+9}"),
            ("ZRANGEBYSCORE LIMIT", "ZRANGEBYSCORE z {r} +inf LIMIT 0 10"),
            ("ZREVRANGEBYSCORE LIMIT", "ZREVRANGEBYSCORE z {r+9} -inf LIMIT 0 10"),
            ("ZRANDMEMBER", "ZRANDMEMBER z"),
            ("ZRANDMEMBER of ten", "ZRANDMEMBER z 10"),
            ("ZSCAN page", "ZSCAN z {cursor} COUNT 10"),
            ("GEOPOS, GEODIST, GEOHASH", "GEOPOS z m{r}; GEODIST z m{r} m{mid}; GEOHASH z m{r}"),
            (
                "GEOADD, GEOSEARCHSTORE",
                "GEOADD z 13 52 g; GEOSEARCHSTORE near z FROMMEMBER g BYRADIUS 1 km; ZREM z g",
            ),
            ("ZREM, ZADD", "ZREM z m{r}; ZADD z {r} m{r}"),
            ("ZINCRBY", "ZINCRBY z {half} m{r}; ZINCRBY z -{half} m{r}"),
            ("ZRANGESTORE at a middle index", "ZRANGESTORE other z {half} {half+9}"),
            ("ZREMRANGEBYRANK at a middle index", "ZREMRANGEBYRANK z {half} {half}; ZADD z {mid} m{mid}"),
            ("ZREMRANGEBYSCORE", "ZREMRANGEBYSCORE z {r} {r}; ZADD z {r} m{r}"),
            ("ZPOPMAX", "ZPOPMAX z; ZADD z {last} m{last}"),
            ("ZMPOP", "ZMPOP 1 z MIN; ZADD z {first} m{first}"),
            ("BZPOPMIN", "BZPOPMIN z 1; ZADD z {first} m{first}"),
            ("ZPOPMIN", "ZPOPMIN z; ZADD z {new} added{old}"),
        ],
    },
    Family {
        name: "equal scores",
        setup: "",
        add: "ZADD z <<0 m{e}>>",
        steps: &[
            ("ZRANK", "ZRANK z m{r}"),
            ("ZLEXCOUNT", "ZLEXCOUNT z - [m{mid}"),
            ("ZRANGEBYLEX LIMIT", "ZRANGEBYLEX z [m{r} + LIMIT 0 10"),
            ("ZREMRANGEBYLEX", "ZREMRANGEBYLEX z [m{r} [m{r}; ZADD z 0 m{r}"),
        ],
    },
    Family {
        name: "stream",
        setup: "",
        add: "<<XADD x {e}-1 f v;>>",
        steps: &[
            ("XLEN", "XLEN x"),
            ("XINFO STREAM", "XINFO STREAM x"),
            ("XRANGE COUNT", "XRANGE x {r} + COUNT 10"),
            ("XREVRANGE COUNT", "XREVRANGE x {r+9} - COUNT 10"),
            ("XREAD COUNT", "XREAD COUNT 10 STREAMS x {r}-0"),
            ("XADD, XDEL", "XADD x {new}-1 f v; XDEL x {old}-1"),
            ("XADD MAXLEN", "XADD x MAXLEN {n} {new}-1 f {old}"),
            ("XADD, XTRIM MINID", "XADD x {new}-1 f v; XTRIM x MINID {old}-2"),
        ],
    },
    Family {
        name: "pending entries",
        setup: "XGROUP CREATE x g 0 MKSTREAM",
        add: "<<XADD x {e}-1 f v;>> XREADGROUP GROUP g c COUNT {count} STREAMS x >",
        steps: &[
            ("XPENDING summary", "XPENDING x g"),
            ("XPENDING range", "XPENDING x g {r} + 10"),
            ("XPENDING of a consumer", "XPENDING x g {r} + 10 c"),
            ("XINFO GROUPS, XINFO CONSUMERS", "XINFO GROUPS x; XINFO CONSUMERS x g"),
            ("XREADGROUP history", "XREADGROUP GROUP g c COUNT 10 STREAMS x {r}-0"),
            ("XCLAIM", "XCLAIM x g c 0 {r}-1"),
            ("XAUTOCLAIM", "XAUTOCLAIM x g c 0 {r}-0 COUNT 10"),
            (
                "XREADGROUP, XACK",
                "XADD x MAXLEN {n} {new}-1 f v; XREADGROUP GROUP g c COUNT 1 STREAMS x >; XACK x g {old}-1",
            ),
        ],
    },
];

pub(super) fn measure(plan: &Plan, table: &mut Table) {
    let sizes = [plan.options.elements, 10 * plan.options.elements];
    let [small, large] = sizes.map(|size| format!("µs at {size}"));
    table.start("Scaling: CPU time per step, one node", &[&small, &large, "ratio"]);
    let mut probes = sizes.map(|size| Probe::start(size, &plan.settings()));
    for family in FAMILIES {
        let rows = family.steps.iter().map(|(name, step)| (format!("{}: {name}", family.name), step));
        let mut filled = None;
        for (name, step) in rows.filter(|(name, _)| plan.includes(name)) {
            let filled = filled.get_or_insert_with(|| fill(&mut probes, family)).clone();
            table.row(&name, TARGET, filled.and_then(|()| compare(plan, &mut probes, step)));
        }
    }
}

fn fill(probes: &mut [Probe; 2], family: &Family) -> Result<(), String> {
    probes.iter_mut().try_for_each(|probe| probe.reset(family.setup, family.add))?;
    probes.iter().for_each(Probe::settle);
    Ok(())
}

/// Samples a step on both nodes in turn.
fn compare(plan: &Plan, probes: &mut [Probe; 2], step: &str) -> Result<Measured, String> {
    let mut samples = [Vec::new(), Vec::new()];
    for _ in 0..plan.rounds(5, 3) {
        for (probe, samples) in probes.iter_mut().zip(&mut samples) {
            samples.push(probe.sample(step, plan.sample_time(0.4, 0.15), u64::MAX)?);
        }
    }
    let [small, large] = samples.map(median);
    Ok(Measured { details: vec![figure(small), figure(large)], value: large / small })
}
