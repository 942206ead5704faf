//! Fills a stock server with every type in every encoding that it has.

use rand::RngExt;
use tests::raw::Client;
use tests::seed::{noise, rng};
use tests::stock::{Flavor, Stock};

use super::run;

/// A deadline in the year 2100.
pub(super) const LATER: u64 = 4_102_444_800_000;
const LIBRARY: &[u8] = b"#!lua name=greetings\nredis.register_function('hello', function() return 'hi' end)";

/// The largest collections have `size` elements.
pub(super) fn fill(server: &Stock, size: usize) {
    let client = &mut server.client();
    client.call_ok(&[b"FUNCTION", b"LOAD", LIBRARY]);
    strings(client);
    for count in [1, 100, size] {
        collections(client, server.flavor, count);
    }
    streams(client, server.flavor);
    run(client, &format!("SELECT 3; SET int8 other; RPUSH list a; PEXPIREAT list {LATER}"));
    run(client, "SELECT 15; PFADD visitors a b c; GEOADD places 13.36 38.11 palermo; SETBIT bits 9000 1");
}

fn strings(client: &mut Client) {
    run(client, "SET int8 -128; SET int16 -32768; SET int32 2147483647; SET int64 9223372036854775807");
    run(client, &format!("SET padded 007; SET timed v PXAT {LATER}; SET distant v PXAT 9999999999999"));
    client.call_ok(&[b"SET", b"", b""]);
    client.call_ok(&[b"SET", b"\0\r\n\xff", b"\xff\r\n\0"]);
    client.call_ok(&[b"SET", b"short:compressed", &b"abc".repeat(900)]);
    // These are read in chunks. References in the compressed one reach across them.
    client.call_ok(&[b"SET", b"long:plain", &noise(600_000)]);
    client.call_ok(&[
        b"SET",
        b"long:compressed",
        &noise(7001).repeat(90),
        b"PXAT",
        LATER.to_string().as_bytes(),
    ]);
    // Versions differ in how they frame a listpack entry of this size.
    let boundary = noise(16_378);
    run(client, "CONFIG SET hash-max-listpack-value 20000");
    client.call_ok(&[b"HSET", b"boundary:hash", b"f", &boundary, b"g", b"after"]);
    client.call_ok(&[b"XADD", b"boundary:stream", b"1-1", b"f", &boundary, b"g", b"after"]);
    run(client, "CONFIG SET hash-max-listpack-value 64");
}

fn collections(client: &mut Client, flavor: Flavor, count: usize) {
    let mut rng = rng();
    let integers: Vec<String> = (0..count).map(|at| (rng.random::<i64>() >> (at % 64)).to_string()).collect();
    let texts: Vec<String> =
        (0..count).map(|at| format!("{at}:{}", "x".repeat(rng.random_range(0..50)))).collect();
    let scores: Vec<String> = (0..count)
        .map(|at| match at % 4 {
            0 => rng.random::<f64>().to_string(),
            1 => "inf".to_owned(),
            2 => "-1e300".to_owned(),
            _ => at.to_string(),
        })
        .collect();
    let mut add = |command: &str, name: &str, columns: &[&[String]]| {
        let key = format!("{name}:{count}");
        let mut args = vec![command.as_bytes(), key.as_bytes()];
        args.extend((0..count).flat_map(|at| columns.iter().map(move |column| column[at].as_bytes())));
        client.call_ok(&args);
    };
    add("RPUSH", "list", &[&integers, &texts]);
    add("SADD", "intset", &[&integers]);
    add("SADD", "set", &[&texts]);
    add("ZADD", "zset", &[&scores, &texts]);
    add("HSET", "hash", &[&texts, &integers]);
    add("HSET", "timed-hash", &[&texts, &scores]);
    run(client, &format!("PEXPIREAT zset:{count} {LATER}; PEXPIREAT timed-hash:{count} {LATER}"));
    if flavor != Flavor::Redis7 {
        for (at, field) in texts.iter().enumerate().step_by(count / 40 + 2) {
            run(client, &format!("HPEXPIREAT timed-hash:{count} {} FIELDS 1 {field}", LATER - at as u64 % 7));
        }
    }
}

fn streams(client: &mut Client, flavor: Flavor) {
    for at in 1..=250 {
        let field = if at % 9 == 0 { "other" } else { "field" };
        run(client, &format!("XADD stream {at}-{} {field} {at} text t{at}", at % 3));
    }
    run(
        client,
        "XGROUP CREATE stream readers 0; XGROUP CREATE stream unused $; XGROUP CREATECONSUMER stream readers idle;
         XREADGROUP GROUP readers one COUNT 5 STREAMS stream >; XREADGROUP GROUP readers two COUNT 5 STREAMS stream >;
         XCLAIM stream readers two 0 2-2; XACK stream readers 3-0;
         XGROUP CREATE never-filled group 0 MKSTREAM; XADD emptied 5-5 f v; XDEL emptied 5-5",
    );
    // The entries 1-1 and 7-1 stay pending.
    run(client, &format!("XDEL stream 1-1 7-1 250-1; PEXPIREAT stream {LATER}"));
    if flavor == Flavor::Redis8 {
        run(client, "XNACK stream readers FAIL IDS 1 9-0; XNACK stream readers FATAL IDS 1 4-1");
        run(client, "XADD orders 1-1 f v; XCFGSET orders IDMP-DURATION 86400 IDMP-MAXSIZE 50");
        // The second is a duplicate, and the entry of the third is deleted.
        run(client, "XADD orders IDMP shop 17 * f v; XADD orders IDMP shop 17 * f v");
        let deleted = client.call_ok(&[b"XADD", b"orders", b"IDMP", b"shop", b"18", b"*", b"f", b"v"]);
        client.call_ok(&[b"XDEL", b"orders", deleted.bytes().unwrap()]);
    }
}

/// Checks that two servers filled as Redis 8 agree on the stream state that a content comparison cannot see.
pub(super) fn assert_same_stream_state(mut servers: [&mut Client; 2]) {
    for line in [
        "SELECT 0",
        "XADD orders IDMP shop 17 * f v",
        "XADD orders IDMP shop 18 * f v",
        "XLEN orders",
        // Claims the entry that was released first.
        "XREADGROUP GROUP readers three COUNT 1 CLAIM 86400000 STREAMS stream >",
    ] {
        // A claimed entry has its id before its fields, and its idle time after them.
        let replies = servers.each_mut().map(|client| client.ask(line));
        let [theirs, ours] = replies.each_ref().map(|reply| reply.split("text").next().unwrap());
        assert!(!theirs.starts_with('-'), "{line}: {theirs}");
        assert_eq!(theirs, ours, "{line}");
    }
}
