//! HyperLogLogs, from their first element to a hundred thousand.

use rand::rngs::SmallRng;
use rand::{RngExt, SeedableRng};
use tests::differential::split;

use super::Bench;

/// HyperLogLogs that are filled side by side.
const KEYS: usize = 4;
/// Calls that add elements.
const CALLS: usize = 400;

#[test]
fn sparse_and_dense_values_and_counts_match_redis() {
    let mut bench = Bench::new();
    let seed = tests::seed::seed();
    let mut chance = SmallRng::seed_from_u64(seed);
    for number in 0..CALLS {
        let key = format!("e{}", chance.random_range(0..KEYS));
        // Batches start small, to cover the sparse encoding at each length, and then grow.
        let most = 1 << (number * 11 / CALLS);
        let mut call = split(&format!("PFADD {key}"));
        call.extend((0..chance.random_range(0..=most)).map(|_| {
            let length = chance.random_range(0..20);
            (0..length).map(|_| chance.random()).collect::<Vec<u8>>()
        }));
        bench.same(&call);
        bench.same(&split(&format!("GET {key}")));
        if chance.random_ratio(1, 4) {
            // Count a copy, because Redis caches the cardinality in the value.
            bench.same(&split(&format!("COPY {key} copy REPLACE")));
            bench.same(&split("PFCOUNT copy"));
            bench.same(&split("PFCOUNT e0 e1 e2 none"));
        }
        if chance.random_ratio(1, 10) {
            let (one, other) = (chance.random_range(0..KEYS), chance.random_range(0..KEYS));
            bench.same(&split(&format!("PFMERGE merged e{one} e{other}")));
            bench.same(&split("GET merged"));
            if chance.random() {
                bench.same(&split("DEL merged"));
            }
        }
    }
    for key in 0..KEYS {
        bench.same(&split(&format!("PFDEBUG ENCODING e{key}")));
        bench.same(&split(&format!("PFDEBUG GETREG e{key}")));
    }
}
