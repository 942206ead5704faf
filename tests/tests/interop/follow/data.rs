//! Data of every type for a source, and writes that change it.

use rand::rngs::StdRng;
use rand::{RngExt, SeedableRng};
use tests::differential::resp::Frame;
use tests::raw::Client;
use tests::stock::{Flavor, Stock};

pub(super) const LIBRARY: &str =
    "#!lua name=shop\nredis.register_function('bump', function(keys) return redis.call('INCR', keys[1]) end)";
const DATABASES: [u8; 3] = [0, 1, 9];
/// Longer than any test.
const DAY: &str = "86400";

/// Pipelines commands, which must all succeed.
pub(super) fn run(client: &mut Client, lines: &[String]) {
    for (line, reply) in lines.iter().zip(client.pipeline(lines)) {
        assert!(!matches!(reply, Frame::Error(_)), "{line:.100}: {reply:?}");
    }
}

/// Adds about `bytes` of values.
pub(super) fn fill(source: &Stock, bytes: usize) {
    let (mut client, mut random) = (source.client(), StdRng::seed_from_u64(33));
    assert_eq!(client.call(&[b"FUNCTION", b"LOAD", LIBRARY.as_bytes()]), Frame::Bulk(b"shop".to_vec()));
    let mut text =
        |words: usize| (0..words).map(|_| format!("{:016x}", random.random::<u64>())).collect::<String>();
    let (mut written, mut n) = (0, 0);
    while written < bytes {
        let mut lines = vec![format!("SELECT {}", DATABASES[n % DATABASES.len()])];
        lines.extend((0..20).map(|i| format!("SET s:{n}:{i} {}", text(1 + 3 * i))));
        lines.extend([
            format!("SET timed:{n} {n} EX {DAY}"),
            format!("HSET h:{n} a {} b {} c 3", text(1), text(8)),
            format!("RPUSH l:{n} 1 {} {}", text(1), text(20)),
            format!("SADD ints:{n} 1 2 {n}"),
            format!("SADD set:{n} {} {}", text(1), text(6)),
            format!("ZADD z:{n} 0.1 a -inf b {n} {}", text(2)),
            format!("EXPIRE z:{n} {DAY}"),
            format!("PFADD hll:{n} a b {n}"),
            format!("SETBIT bits:{n} 4000 1"),
            format!("GEOADD geo:{n} 13.361389 38.115556 palermo"),
            format!("XADD x:{n} * f {}", text(2)),
            format!("XADD x:{n} * f 2"),
            format!("XGROUP CREATE x:{n} g 0"),
            format!("XREADGROUP GROUP g reader COUNT 1 STREAMS x:{n} >"),
        ]);
        for i in 0..8 {
            lines.extend([
                format!("HSET big:hash {n}:{i} {}", text(6)),
                format!("RPUSH big:list {}", text(6)),
                format!("SADD big:set {}", text(2)),
                format!("ZADD big:zset {n}.{i} {}", text(2)),
                format!("XADD big:stream * f {}", text(4)),
            ]);
        }
        if source.flavor != Flavor::Redis7 {
            lines.push(format!("HEXPIRE h:{n} {DAY} FIELDS 1 a"));
            lines.push(format!("HEXPIRE big:hash {DAY} FIELDS 1 {n}:0"));
        }
        written += lines.iter().map(String::len).sum::<usize>();
        run(&mut client, &lines);
        n += 1;
    }
}

/// Round `n` of a load, which begins with `INCR rounds` in database 0. Redis rewrites most of it for its replicas.
pub(super) fn round(flavor: Flavor, n: u64) -> Vec<String> {
    let k = n % 7;
    let mut lines = vec![
        "INCR rounds".to_owned(),
        "FCALL bump 1 w:calls".to_owned(),
        format!("SELECT {}", DATABASES[n as usize % DATABASES.len()]),
        format!("SETEX w:timed:{k} {DAY} {n}"),
        format!("GETEX w:timed:{} PERSIST", (k + 1) % 7),
        format!("APPEND w:text:{k} {n},"),
        "INCRBYFLOAT w:float 0.1".to_owned(),
        format!("RPUSH w:list {n} a b"),
        "BLMOVE w:list w:moved LEFT RIGHT 1".to_owned(),
        "LTRIM w:list -50 -1".to_owned(),
        "SORT w:list ALPHA LIMIT 0 5 STORE w:sorted".to_owned(),
        format!("SADD w:set {n} a{n} b{n}"),
        "SPOP w:set 2".to_owned(),
        format!("ZINCRBY w:zset 1.5 m{}", n % 100),
        "ZUNIONSTORE w:union 1 w:zset WEIGHTS 2".to_owned(),
        "BZPOPMIN w:union 1".to_owned(),
        format!("HINCRBYFLOAT w:hash f{k} 0.25"),
        format!("PFADD w:hll {n}"),
        format!("BITFIELD w:bits INCRBY u8 #{k} 1"),
        format!("XADD w:stream MAXLEN ~ 200 * n {n}"),
        format!("XGROUP DESTROY w:stream g{k}"),
        format!("XGROUP CREATE w:stream g{k} 0"),
        format!("XREADGROUP GROUP g{k} one COUNT 3 STREAMS w:stream >"),
        format!("XAUTOCLAIM w:stream g{k} two 0 0 COUNT 1"),
        format!("COPY w:hash w:copy:{k} DB 1 REPLACE"),
        format!("UNLINK s:{}:{k}", n / 7),
        format!("PUBLISH news {n}"),
    ];
    if flavor == Flavor::Redis7 {
        // Redis 7.0 does not replicate a group's `entries-read` counter.
        lines.push(format!("XGROUP SETID w:stream g{k} 0 ENTRIESREAD 0"));
    } else {
        lines.push(format!("HEXPIRE w:hash {DAY} FIELDS 1 f{k}"));
        lines.push(format!("HSETEX w:fields EX {DAY} FIELDS 2 a {n} b{k} {n}"));
        lines.push("HGETEX w:fields PERSIST FIELDS 1 a".to_owned());
        lines.push(format!("MSETEX 2 w:one {n} w:two {k} EX {DAY}"));
        lines.push(format!("SET w:one x IFEQ {n} KEEPTTL"));
    }
    match flavor {
        Flavor::Redis7 => {}
        Flavor::Redis8 => lines.extend([
            "DELEX w:two IFEQ 3".to_owned(),
            format!("INCREX w:limited BYINT 2 EX {DAY}"),
            // Most of them are duplicates, which Redis replicates all the same.
            format!("XADD w:once IDMP producer {k} * n {n}"),
        ]),
        Flavor::Valkey9 => lines.push("DELIFEQ w:two 3".to_owned()),
    }
    lines.extend(["MULTI", "INCR w:debit", "SELECT 0", "DECR w:credit", "EXEC"].map(str::to_owned));
    lines
}
