//! The element order of small hashes and sets, up to the size at which Redis switches to a hash table.

use rand::rngs::SmallRng;
use rand::{RngExt, SeedableRng};
use tests::cluster::Cluster;
use tests::differential::split;
use tests::engine::Engine;

use super::Bench;

#[test]
#[ignore = "make test-all: slow"]
fn small_hashes_and_integer_sets_come_in_the_order_of_redis() {
    let mut bench = Bench::new();
    let mut chance = SmallRng::seed_from_u64(tests::seed::seed());
    for step in 0..1500 {
        // They grow to the limit of 512 elements at most.
        let name = chance.random_range(0..=step.min(511)) - 100;
        let value = "v".repeat(chance.random_range(1..=64));
        let calls = match chance.random_range(0..8) {
            0 => [format!("HDEL h f{name}"), format!("SREM s {name}")],
            1 => [format!("HSETNX h f{name} {value}"), format!("SMOVE s t {name}")],
            _ => [format!("HSET h f{name} {value}"), format!("SADD s {name}")],
        };
        calls.iter().for_each(|call| bench.same(&split(call)));
        if step % 50 == 49 {
            let reads = [
                "HKEYS h",
                "HVALS h",
                "HSCAN h 0 COUNT 2",
                "COPY h copy REPLACE",
                "HKEYS copy",
                "SSCAN s 0 COUNT 2",
                "SORT s BY nosort",
                "SUNIONSTORE u s t",
                "SSCAN u 0",
            ];
            reads.iter().for_each(|call| bench.same(&split(call)));
        }
    }
}

/// Redis 7.2 keeps small sets of any strings in order; the Redis that the tests start may be older.
#[test]
fn every_node_keeps_the_order_through_a_restart() {
    let mut cluster = Cluster::start(&[Engine::Embedded, Engine::StandIn, Engine::Embedded]);
    cluster.client(0).check(&[
        ("HSET b tokens 5 last_refill 1 a 2", ":3"),
        ("HSET b last_refill 7", ":0"),
        ("SADD s 30 -4 200 x 1", ":5"),
    ]);
    for index in 0..3 {
        cluster.restart(index);
        cluster.leader();
        let mut connection = cluster.connect(index);
        let mut list = |call: &str| tests::ask::ask::<Vec<String>>(&mut connection, call).unwrap().join(" ");
        assert_eq!(list("HGETALL b"), "tokens 5 last_refill 7 a 2");
        assert_eq!(list("EVAL return(redis.call('SMEMBERS','s')) 0"), "-4 30 200 x 1");
    }
    cluster.assert_equal_when_settled();
}
