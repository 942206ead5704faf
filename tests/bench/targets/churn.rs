//! After many elements have passed through a collection, a step may cost at most four times what it costs fresh.

use std::time::Duration;

use crate::report::median;

use super::Plan;
use super::probe::Probe;
use super::table::{Bound, Measured, Table, figure};
use super::template::for_elements;

const TARGET: Bound = Bound::AtMost(4.0);
/// The numbers of live elements: one that fits a packed collection, and one that does not.
const LIVE: [u64; 2] = [100, 1000];
/// Elements that enter and leave a sliding window at once.
const SLIDE: u64 = 20;
/// Steps per sample. Few, so that a fresh collection is still fresh when the sample ends.
const STEPS: u64 = 256;
/// A node looks idle for up to this long, until it notices that a burst of deletes has ended.
const UNTIL_COMPACTION: Duration = Duration::from_millis(750);

/// How the elements pass through.
#[derive(Clone, Copy)]
enum Pattern {
    /// Old elements are removed as new ones are added.
    Window,
    /// All elements are added, and then all but the newest are removed.
    Bulk,
}

/// A type of collection and the steps that are measured on it. Reads come first, before writes can tidy up.
struct Family {
    name: &'static str,
    setup: &'static str,
    add: &'static str,
    remove: &'static str,
    steps: &'static [(&'static str, &'static str)],
}

const FAMILIES: &[Family] = &[
    Family {
        name: "sorted set",
        setup: "",
        add: "ZADD z <<{e} m{e}>>",
        remove: "ZREM z <<m{e}>>",
        steps: &[
            ("ZRANGE, ZRANK", "ZRANGE z 0 9; ZRANK z m{r}"),
            ("ZSCAN, ZRANDMEMBER", "ZSCAN z 0 COUNT 10; ZRANDMEMBER z"),
            ("ZADD, ZPOPMIN", "ZADD z {new} added{old}; ZPOPMIN z"),
            ("sliding-window limiter", "ZREMRANGEBYSCORE z 0 {old}; ZADD z {new} m{new}"),
        ],
    },
    Family {
        name: "hash",
        setup: "",
        add: "HSET h <<f{e} 1>>",
        remove: "HDEL h <<f{e}>>",
        steps: &[
            ("HVALS", "HVALS h"),
            ("HSCAN, HRANDFIELD", "HSCAN h 0 COUNT 10; HRANDFIELD h"),
            ("HSET, HDEL", "HSET h f{new} 1; HDEL h f{old}"),
        ],
    },
    Family {
        name: "field TTLs",
        setup: "",
        add: "HSETEX h EX 100000 FIELDS {count} <<f{e} 1>>",
        remove: "HDEL h <<f{e}>>",
        steps: &[
            ("HVALS", "HVALS h"),
            ("HSETEX, HDEL", "HSETEX h EX 100000 FIELDS 1 f{new} 1; HDEL h f{old}"),
        ],
    },
    Family {
        name: "set",
        setup: "",
        add: "SADD s <<m{e}>>",
        remove: "SREM s <<m{e}>>",
        steps: &[
            ("SMEMBERS", "SMEMBERS s"),
            ("SSCAN, SRANDMEMBER", "SSCAN s 0 COUNT 10; SRANDMEMBER s"),
            ("SADD, SPOP", "SADD s added{old}; SPOP s"),
        ],
    },
    Family {
        name: "list",
        setup: "",
        add: "RPUSH l <<{e}>>",
        remove: "LPOP l {count}",
        steps: &[("LRANGE", "LRANGE l 0 9"), ("RPUSH, LPOP", "RPUSH l {r}; LPOP l")],
    },
    Family {
        name: "stream",
        setup: "",
        add: "<<XADD x {e}-1 f v;>>",
        remove: "XDEL x <<{e}-1>>",
        steps: &[("XRANGE", "XRANGE x - + COUNT 10"), ("XADD MAXLEN", "XADD x MAXLEN {n} {new}-1 f {old}")],
    },
    // The first entry is never acknowledged, so every removed entry lies between two live ones.
    Family {
        name: "consumer group",
        setup: "XGROUP CREATE x g 0 MKSTREAM; XADD x 1-1 f v; XREADGROUP GROUP g c STREAMS x >",
        add: "<<XADD x {e}-1 f v;>> XREADGROUP GROUP g c COUNT {count} STREAMS x >",
        remove: "XACK x g <<{e}-1>>; XDEL x <<{e}-1>>",
        steps: &[
            ("XPENDING", "XPENDING x g; XPENDING x g - + 10"),
            ("XRANGE", "XRANGE x - + COUNT 10"),
            ("XAUTOCLAIM", "XAUTOCLAIM x g c 0 0-0 COUNT 10"),
            (
                "XREADGROUP, XACK",
                "XADD x {new}-1 f v; XREADGROUP GROUP g c COUNT 1 STREAMS x >; XACK x g {old}-1; XDEL x {old}-1",
            ),
        ],
    },
    Family {
        name: "keys",
        setup: "",
        add: "MSET <<k{e} 1>>",
        remove: "DEL <<k{e}>>",
        steps: &[
            ("SCAN", "SCAN 0 COUNT 10"),
            ("KEYS", "KEYS *"),
            ("RANDOMKEY", "RANDOMKEY"),
            ("SET EX, DEL", "SET k{new} 1 EX 100000; DEL k{old}"),
        ],
    },
];

pub(super) fn measure(plan: &Plan, table: &mut Table) {
    let aged = format!("µs after {}", plan.options.passed);
    table.start("Churn: CPU time per step, one node", &["µs fresh", &aged, "ratio"]);
    for family in FAMILIES {
        for live in LIVE {
            for (pattern, label) in [(Pattern::Window, "window"), (Pattern::Bulk, "bulk")] {
                let row = |&(name, step)| (format!("{}: {name} ({live} live, {label})", family.name), step);
                let rows: Vec<_> =
                    family.steps.iter().map(row).filter(|(name, _)| plan.includes(name)).collect();
                if !rows.is_empty() {
                    measure_rows(plan, table, family, live, pattern, &rows);
                }
            }
        }
    }
}

/// Samples each step on a new and on an aged collection in turn, so that the machine's speed affects both alike.
fn measure_rows(
    plan: &Plan,
    table: &mut Table,
    family: &Family,
    live: u64,
    pattern: Pattern,
    rows: &[(String, &str)],
) {
    let [mut fresh, mut aged] = [(); 2].map(|()| Probe::start(live, &plan.settings()));
    let aging = age(&mut aged, family, pattern, plan.options.passed);
    let mut compare = |step: &str| {
        let mut samples = [Vec::new(), Vec::new()];
        for _ in 0..plan.rounds(9, 3) {
            fresh.reset(family.setup, family.add)?;
            for (probe, samples) in [&mut fresh, &mut aged].into_iter().zip(&mut samples) {
                samples.push(probe.sample(step, plan.sample_time(0.3, 0.1), STEPS)?);
            }
        }
        let [fresh, aged] = samples.map(median);
        Ok(Measured { details: vec![figure(fresh), figure(aged)], value: aged / fresh })
    };
    for (name, step) in rows {
        table.row(name, TARGET, aging.clone().and_then(|()| compare(step)));
    }
}

/// Passes elements through a new collection.
fn age(probe: &mut Probe, family: &Family, pattern: Pattern, passed: u64) -> Result<(), String> {
    probe.reset(family.setup, family.add)?;
    let (leaving, live) = (probe.first..probe.first + passed, probe.size);
    match pattern {
        Pattern::Window => probe.connection.for_chunks(leaving, SLIDE, |chunk, commands| {
            for_elements(family.add, chunk.start + live..chunk.end + live, commands);
            for_elements(family.remove, chunk, commands);
        })?,
        Pattern::Bulk => {
            probe.connection.fill(family.add, leaving.start + live..leaving.end + live)?;
            probe.connection.fill(family.remove, leaving)?;
        }
    }
    probe.first += passed;
    std::thread::sleep(UNTIL_COMPACTION);
    probe.settle();
    Ok(())
}
