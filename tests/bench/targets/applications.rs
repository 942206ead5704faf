//! Rounds of mixed commands, in the shapes that client libraries send, beside a Redis with the same guarantee: two
//! replicas, `appendfsync always`, and a `WAITAOF` at the end of each round or pipeline.
//!
//! Every command finds its data, so an empty reply fails the row as an error does.

use crate::others::ExternalLoad;
use crate::report::median;
use crate::systems::Systems;

use super::Plan;
use super::rates::{
    CLIENTS, ELEMENTS, PEER_COLUMNS, Request, Row, SORTED_SET, Setup, compare_with_peer, unpipelined,
};
use super::table::{Bound, Measured, Table};

/// The numbers of rounds in one pipeline.
const PIPELINES: [usize; 2] = [1, 8];
const MEDIAN_TARGET: f64 = 1.5;
const WORST_TARGET: f64 = 1.0;

/// Replies with null unless the caller holds the lock.
const RELEASE: &str = "if redis.call('GET', KEYS[1]) == ARGV[1] then return redis.call('DEL', KEYS[1]) end";
const MOVING_WINDOW: &str = "\
local now, limit, window = tonumber(ARGV[1]), tonumber(ARGV[2]), tonumber(ARGV[3])
local oldest = redis.call('LINDEX', KEYS[1], limit - 1)
if oldest and tonumber(oldest) > now - window then return 0 end
redis.call('LPUSH', KEYS[1], ARGV[1])
redis.call('LTRIM', KEYS[1], 0, limit - 1)
redis.call('PEXPIRE', KEYS[1], window)
return 1";

const CACHED: Setup = Setup::Fill("<<SET entry:{e} {500 bytes} EX 86400;>>", ELEMENTS);

const ROUNDS: &[(&str, Setup, &str)] = &[
    // express-session and Flask-Session.
    ("session in a string", CACHED, "GET entry:{r} | SET entry:{r} {500 bytes} EX 86400"),
    (
        "session in a hash",
        Setup::Fill(
            "<<HSET session:{e} user {e} seen {e} data {100 bytes}; EXPIRE session:{e} 86400;>>",
            ELEMENTS,
        ),
        "HGETALL session:{r} | HSET session:{r} seen {now}; EXPIRE session:{r} 86400",
    ),
    // Django's `get_many` and `set`.
    (
        "cache of mostly hits",
        CACHED,
        "MGET entry:{other} entry:{other} entry:{other} entry:{other} | GET entry:{other} | \
         SET entry:{r} {500 bytes} EX 86400",
    ),
    // Django's `set_many`.
    (
        "cache of expiring keys",
        Setup::Empty,
        "MULTI; MSET head:{id} {100 bytes} body:{id} {500 bytes}; EXPIRE head:{id} 1; EXPIRE body:{id} 1; EXEC",
    ),
    ("counter in a transaction", Setup::Empty, "MULTI; INCR hits:{r}; EXPIRE hits:{r} 60; EXEC"),
    (
        "counters of a page view",
        Setup::Empty,
        "INCR views; HINCRBY page:{few} views 1; PFADD visitors:{client} user:{r}",
    ),
    // redis-py and Redlock.
    (
        "lock",
        Setup::Script(RELEASE),
        "SET lock:{id} {32 bytes} NX PX 30000 | \
         EVALSHA 6e45b3eed6fc00eec2c2341158db37ab6811a349 1 lock:{id} {32 bytes}",
    ),
    (
        "limiter in a sorted set",
        Setup::Empty,
        "MULTI; ZREMRANGEBYSCORE calls:{few} 0 {now-1s}; ZADD calls:{few} {now} {id}; ZCARD calls:{few}; \
         EXPIRE calls:{few} 60; EXEC",
    ),
    // Flask-Limiter's moving window.
    (
        "limiter in a script",
        Setup::Script(MOVING_WINDOW),
        "EVALSHA 39a6e35ea4da750ad04b5779d478b463329e63a1 1 calls:{few} {now} 100 1000",
    ),
    // Celery.
    ("queue of messages", Setup::Empty, "LPUSH queue {500 bytes} | BRPOP queue 1"),
    // RQ.
    (
        "queue of jobs",
        Setup::Empty,
        "MULTI; HSET job:{id} status queued data {500 bytes}; RPUSH queue:{client} {id}; EXEC | \
         LMOVE queue:{client} active:{client} LEFT RIGHT | HGETALL job:{id} | \
         MULTI; LREM active:{client} 1 {id}; DEL job:{id}; EXEC",
    ),
    (
        "stream with a group",
        Setup::Fill("<<XGROUP CREATE events:{e} workers $ MKSTREAM;>>", CLIENTS as u64),
        "XADD events:{client} MAXLEN ~ 1000 {id}-0 data {100 bytes} | \
         XREADGROUP GROUP workers worker COUNT 1 STREAMS events:{client} > | XACK events:{client} workers {id}-0",
    ),
    (
        "ranking",
        SORTED_SET,
        "ZINCRBY zset {index} member:{r}; ZREVRANK zset member:{r}; ZREVRANGE zset 0 9 WITHSCORES",
    ),
    ("feed", Setup::Empty, "LPUSH feed:{few} {100 bytes}; LTRIM feed:{few} 0 99; LRANGE feed:{few} 0 19"),
];

/// Every round with every pipeline, as rows without `WAITAOF`.
pub(super) fn rows() -> impl Iterator<Item = Row> {
    PIPELINES.into_iter().flat_map(|pipeline| {
        ROUNDS.iter().map(move |&(name, setup, text)| {
            let name = format!("{name} x{pipeline}").leak();
            let mut row = unpipelined(name, WORST_TARGET, setup, Request::Text(text));
            row.pipeline = pipeline;
            row
        })
    })
}

pub(super) fn measure(plan: &Plan, table: &mut Table, others: &mut ExternalLoad) {
    table.start(
        &format!("Applications: three nodes beside three of Redis with WAITAOF, {CLIENTS} clients"),
        PEER_COLUMNS,
    );
    let mut ratios = Vec::new();
    for mut row in rows().filter(|row| plan.includes(row.name)) {
        row.waits = true;
        let systems = Systems::beside(&plan.settings(), Systems::start_replicated);
        let measured = compare_with_peer(plan, &row, systems.all(), others);
        ratios.push(measured.as_ref().ok().map(|measured| measured.value));
        table.row(row.name, Bound::AtLeast(row.target), measured);
    }
    if ratios.is_empty() {
        return;
    }
    let ratios = ratios.into_iter().collect::<Option<Vec<f64>>>();
    let summary = |of: fn(Vec<f64>) -> f64| {
        let value = of(ratios.clone().ok_or("a round failed")?);
        Ok(Measured { details: vec![String::new(); PEER_COLUMNS.len() - 1], value })
    };
    table.row("median round", Bound::AtLeast(MEDIAN_TARGET), summary(median));
    let worst = |ratios: Vec<f64>| ratios.into_iter().fold(f64::INFINITY, f64::min);
    table.row("worst round", Bound::AtLeast(WORST_TARGET), summary(worst));
}
