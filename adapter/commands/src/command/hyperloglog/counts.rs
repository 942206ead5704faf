//! Recent results of PFCOUNT.
//!
//! Redis caches the count in the value. Here PFCOUNT is a read and cannot write, so each process remembers counts by a
//! hash of the values. A changed value has another hash, so nothing needs to be invalidated.

use std::sync::LazyLock;

use adapter_api::error::Outcome;
use quick_cache::sync::Cache;
use xxhash_rust::xxh3::xxh3_128_with_secret;

/// About 250 KiB.
const CAPACITY: usize = 4096;

static COUNTS: LazyLock<Cache<u128, u64>> = LazyLock::new(|| Cache::new(CAPACITY));
/// Random, so that a client cannot construct two values with one hash.
static SECRET: LazyLock<[u8; 192]> = LazyLock::new(rand::random);

/// The cardinality of the union of these values. `count` computes it if it is not remembered.
pub(super) fn cached<'a>(
    values: impl Iterator<Item = &'a [u8]>,
    count: impl FnOnce() -> Outcome<u64>,
) -> Outcome<u64> {
    let hash = |bytes: &[u8]| xxh3_128_with_secret(bytes, &*SECRET);
    let key = values.fold(0, |chain, value| hash([chain, hash(value)].map(u128::to_le_bytes).as_flattened()));
    if let Some(count) = COUNTS.get(&key) {
        return Ok(count);
    }
    count().inspect(|count| COUNTS.insert(key, *count))
}
