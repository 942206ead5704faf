//! More data than the caches hold: reads from a slow disk, catching up, and the space of deleted data.

mod catch_up;
mod reads;
mod space;

use rand::RngCore;
use tests::cluster::Cluster;

fn metric(cluster: &Cluster, node: usize, name: &str) -> f64 {
    let (scrape, prefix) =
        (tests::http::get(cluster.http(node), "/metrics").body, format!("raft_proxy_{name} "));
    scrape.lines().find_map(|line| line.strip_prefix(&prefix)).unwrap().parse().unwrap()
}

/// Sets the keys with these numbers to values that do not compress.
fn fill(connection: &mut redis::Connection, keys: std::ops::Range<usize>, value_bytes: usize) {
    let (mut rng, mut noise) = (tests::seed::rng(), vec![0; 256 << 10]);
    for keys in Vec::from_iter(keys).chunks(noise.len() / value_bytes) {
        rng.fill_bytes(&mut noise);
        let pairs = Vec::from_iter(keys.iter().zip(noise.chunks(value_bytes)));
        redis::cmd("MSET").arg(pairs).exec(connection).unwrap();
    }
}
