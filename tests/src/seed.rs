//! The seed of random tests. `.cargo/config.toml` sets a default, which proptest reads too.

use rand::rngs::SmallRng;
use rand::{Rng, SeedableRng};

const VARIABLE: &str = "PROPTEST_RNG_SEED";

/// Returns the seed and prints how to replay it.
pub fn seed() -> u64 {
    let given = std::env::var(VARIABLE).ok().map(|seed| seed.parse().expect("the seed is a number"));
    let seed = given.unwrap_or_else(rand::random);
    println!("replay with {VARIABLE}={seed}");
    seed
}

/// A generator that starts from [`seed`].
pub fn rng() -> SmallRng {
    SmallRng::seed_from_u64(seed())
}

/// Incompressible bytes.
pub fn noise(length: usize) -> Vec<u8> {
    let mut bytes = vec![0; length];
    rng().fill_bytes(&mut bytes);
    bytes
}
