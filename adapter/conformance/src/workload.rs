//! Random commands that reach every storage primitive.
//!
//! In a template, `K` is a key of the group's type, `A` any key, `E` an element, `N` a small integer, `T` a duration or
//! an offset, `V` a value, `D` a database, and `*` a run of integers.

use adapter_api::ReadCall;
use bytes::Bytes;
use rand::RngExt;
use rand::rngs::StdRng;

/// The writes and the reads of each type, separated by commas.
const GROUPS: [[&str; 2]; 10] = [
    [
        "SET K V,SET K N PX T,APPEND K V,SETRANGE K T V,INCR K,SETBIT K T 1,GETDEL K",
        "GET K,GETRANGE K T T,STRLEN K",
    ],
    [
        "HSET K E V,HSET K E N E N,HSET K *,HDEL K E E,HINCRBY K E N,HPEXPIRE K T FIELDS 3 E E E,HPERSIST K FIELDS 1 E",
        "HGETALL K,HLEN K,HGET K E,HSCAN K 0,HPTTL K FIELDS 2 E E",
    ],
    [
        "LPUSH K E E,RPUSH K E V,RPUSH K *,LPOP K,RPOP K 2,LSET K N E,LINSERT K BEFORE E E,LREM K N E,LTRIM K N -2,RPOPLPUSH K K",
        "LRANGE K 0 -1,LINDEX K N,LPOS K E RANK -1",
    ],
    [
        "SADD K N N,SADD K E,SADD K *,SREM K E E,SPOP K,SMOVE K K E,SUNIONSTORE K K K",
        "SMEMBERS K,SISMEMBER K E,SSCAN K 0",
    ],
    [
        "ZADD K N E N E,ZADD K *,ZADD K -inf E inf E -0 E,ZINCRBY K 0.5 E,ZREM K E,ZPOPMAX K,ZREMRANGEBYSCORE K N N",
        "ZRANGE K 0 -1 WITHSCORES,ZRANGE K N N BYSCORE REV,ZRANGEBYSCORE K N inf,ZREVRANK K E,ZSCAN K 0",
    ],
    [
        "XADD K 1-* E V,XADD K MAXLEN 4 1-* E E,XDEL K 1-2,XGROUP CREATE K g 0 MKSTREAM,XREADGROUP GROUP g E STREAMS K >,XACK K g 1-1",
        "XRANGE K - +,XREVRANGE K + - COUNT 2,XPENDING K g",
    ],
    ["JSON.SET K $ [1],JSON.ARRAPPEND K $ *,JSON.ARRPOP K", "JSON.GET K"],
    ["BF.ADD K E,BF.MADD K *", "DUMP K"],
    [
        "VADD K VALUES 2 1 N E,VADD K VALUES 2 N 1 E SETATTR E,VSETATTR K E E,VREM K E",
        "VSIM K VALUES 2 1 2 WITHATTRIBS,VRANGE K - +,VINFO K",
    ],
    [
        "DEL A,PEXPIRE A T,PEXPIRE A T,PERSIST A,RENAME A K,COPY A K REPLACE,MOVE A D,SWAPDB D D",
        "DBSIZE,SCAN 0,TYPE A,PTTL A,DUMP A",
    ],
];

/// Runs a command twice: the script outgrows the memory of a cached interpreter, so its first attempt is rolled back.
const RERUN_SCRIPT: &str =
    "local reply = redis.call(unpack(ARGV)) local _ = string.rep('x', 2^23) return reply";

pub(crate) fn write(random: &mut StdRng) -> ReadCall {
    let mut call = draw(random, 0);
    match random.random_range(0..1000) {
        0 => call.args = vec!["FLUSHALL".into()],
        1..4 => call.args = vec!["FLUSHDB".into()],
        4..20 => drop(call.args.splice(..0, ["EVAL", RERUN_SCRIPT, "0"].map(Bytes::from))),
        _ => {}
    }
    call
}

pub(crate) fn read(random: &mut StdRng) -> ReadCall {
    draw(random, 1)
}

fn draw(random: &mut StdRng, column: usize) -> ReadCall {
    let group = random.random_range(0..GROUPS.len());
    let templates: Vec<&str> = GROUPS[group][column].split(',').collect();
    let mut args = Vec::new();
    for word in templates[random.random_range(0..templates.len())].split(' ') {
        if word == "*" {
            // On both sides of the sizes up to which sets and hashes keep their order.
            let count = [4, 10, 20, 126, 130, 510, 1020][random.random_range(0..7)];
            args.extend((0..count).rev().map(|number: u32| Bytes::from(number.to_string())));
        } else {
            args.push(expand(word, group, random).into());
        }
    }
    ReadCall { database: random.random_bool(0.2).into(), args }
}

fn expand(word: &str, group: usize, random: &mut StdRng) -> String {
    match word {
        "K" => format!("key{group}:{}", random.random_range(0..2)),
        "A" => expand("K", random.random_range(0..GROUPS.len()), random),
        "E" => ["", "a", "a\0", "1", "2", "3"][random.random_range(0..6)].to_owned(),
        "N" => random.random_range(-3..4).to_string(),
        "T" => random.random_range(1..20_000).to_string(),
        "D" => random.random_range(0..2).to_string(),
        "V" => {
            "0123456".chars().cycle().take([0, 1, 2, 3, 64, 65, 20_000][random.random_range(0..7)]).collect()
        }
        literal => literal.to_owned(),
    }
}
