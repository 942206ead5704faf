//! More data than the caches hold: reads from a slow disk, catching up, snapshots, and the space of deleted data.

mod catch_up;
mod kiwi_snapshots;
mod reads;
mod refill;
mod scale;
mod space;

use rand::Rng;

/// Sets the keys with these numbers to values that do not compress.
fn fill(connection: &mut redis::Connection, keys: std::ops::Range<usize>, value_bytes: usize) {
    let (mut rng, mut noise) = (tests::seed::rng(), vec![0; 256 << 10]);
    for keys in Vec::from_iter(keys).chunks(noise.len() / value_bytes) {
        rng.fill_bytes(&mut noise);
        let pairs = Vec::from_iter(keys.iter().zip(noise.chunks(value_bytes)));
        redis::cmd("MSET").arg(pairs).exec(connection).unwrap();
    }
}
