//! The picks of `SPOP` with a count at cluster version 7: several neighbors in hash order from each seek.

use std::collections::HashSet;

use adapter_api::error::Outcome;
use adapter_api::keyspace::{Flow, Keyspace, Point};
use adapter_api::usage::Charge;
use adapter_api::version::{WITH_CLUSTERED_POPS, WITH_INDEPENDENT_POPS};
use bytes::Bytes;

use crate::command::random::{SeededRng, Visit, WINDOW, pick_distinct};

/// The most picks from one window.
const CLUSTER: u64 = WINDOW / 2;
/// Fewer picks are independent of each other.
const MIN_COUNT: u64 = 4;

/// Whether this entry picks `count` of `len` members in clusters.
pub(in crate::command) fn applies(keyspace: &dyn Keyspace, len: u64, count: u64) -> bool {
    (WITH_CLUSTERED_POPS..WITH_INDEPENDENT_POPS).contains(&keyspace.cluster_version()) && suit(len, count)
}

/// Charges the picks, and makes them.
pub(in crate::command) fn pop(
    keyspace: &dyn Keyspace,
    rng: &mut SeededRng,
    len: u64,
    count: u64,
    visit: &mut Visit<'_>,
) -> Outcome<Vec<Bytes>> {
    keyspace.charge(Charge::KeepOneIn(WINDOW / CLUSTER.min(count)))?;
    pick(rng, len, count, visit)
}

/// With more picks or fewer members, the windows would overlap too often.
fn suit(len: u64, count: u64) -> bool {
    count >= MIN_COUNT && count.max(WINDOW) < len / 3
}

/// Picks `count` different members of a set of `len`, in random order.
fn pick(rng: &mut SeededRng, len: u64, count: u64, visit: &mut Visit<'_>) -> Outcome<Vec<Bytes>> {
    let (mut seen, mut picked) = (HashSet::new(), Vec::new());
    for _ in 0..count {
        let start = rng.point();
        let (mut wanted, mut left) = (CLUSTER.min(count - picked.len() as u64), WINDOW);
        for from in [start, Point(0)] {
            // Selection sampling (Knuth's algorithm S).
            visit(from, &mut |point, name| {
                if rng.below(left) < wanted {
                    wanted -= 1;
                    picked.extend(seen.insert(point).then(|| Bytes::copy_from_slice(name)));
                }
                left -= 1;
                if wanted > 0 { Flow::Continue(()) } else { Flow::Break(()) }
            })?;
            if wanted == 0 {
                break;
            }
        }
        if picked.len() as u64 == count {
            (1..count).for_each(|at| picked.swap(at as usize, rng.below(at + 1) as usize));
            return Ok(picked);
        }
    }
    // The members crowd into a small part of the hash order.
    pick_distinct(rng, len, count, visit)
}

#[cfg(test)]
mod tests {
    use std::collections::HashMap;

    use super::*;

    /// The picks among members at these points, and the number of seeks.
    fn picks(seed: u64, points: &[Point], count: u64) -> (HashSet<Bytes>, u64) {
        let mut seeks = 0;
        let picked = pick(&mut SeededRng::new(seed), points.len() as u64, count, &mut |from, each| {
            seeks += 1;
            let later = &points[points.partition_point(|point| *point < from)..];
            let _ = later.iter().try_for_each(|point| each(*point, &point.0.to_le_bytes()));
            Ok(())
        });
        (picked.unwrap().into_iter().collect(), seeks)
    }

    #[test]
    fn picks_are_distinct_and_fair_and_share_their_seeks() {
        let mut points: Vec<_> = (0..1000_u32).map(|number| Point::of(&number.to_le_bytes())).collect();
        points.sort();
        let mut times = HashMap::new();
        for seed in 0..2000 {
            let (picked, seeks) = picks(seed, &points, 100);
            assert!(picked.len() == 100 && seeks < 20, "{seeks}");
            picked.into_iter().for_each(|name| *times.entry(name).or_insert(0) += 1);
        }
        assert!(times.len() == 1000 && times.values().all(|times| (80..400).contains(times)), "{times:?}");
    }

    #[test]
    fn crowded_members_are_still_picked() {
        assert_eq!(picks(1, &(0..1000).map(Point).collect::<Vec<_>>(), 100).0.len(), 100);
    }

    #[test]
    fn clusters_need_several_picks_from_a_much_larger_set() {
        for (unsuited, suited) in
            [((1000, MIN_COUNT - 1), (1000, MIN_COUNT)), ((98, 10), (99, 10)), ((900, 300), (900, 299))]
        {
            assert!(!suit(unsuited.0, unsuited.1) && suit(suited.0, suited.1));
        }
    }
}
