//! Deterministic randomness, identical on every replica and storage.
//!
//! Each command derives its seed from the seed of its batch. Random members are picked by position (*point*) in hash
//! order rather than by rank, so a pick costs a seek instead of a scan.

use std::collections::HashSet;

use adapter_api::error::{Outcome, Stop};
use adapter_api::keyspace::{Flow, Keyspace, Point, gather};
use adapter_api::usage::Charge;
use bytes::Bytes;

/// The seeded random number generator of one command. Its output is part of the log format: changing the generator
/// would change how existing logs replay.
#[derive(Debug)]
pub struct SeededRng(SplitMix);

#[derive(Debug)]
struct SplitMix(u64);

impl SplitMix {
    /// SplitMix64 (Steele, Lea, Flood, "Fast splittable pseudorandom number generators", 2014).
    fn next(&mut self) -> u64 {
        self.0 = self.0.wrapping_add(0x9e37_79b9_7f4a_7c15);
        let mut z = self.0;
        z = (z ^ (z >> 30)).wrapping_mul(0xbf58_476d_1ce4_e5b9);
        z = (z ^ (z >> 27)).wrapping_mul(0x94d0_49bb_1331_11eb);
        z ^ (z >> 31)
    }
}

impl SeededRng {
    /// Creates a generator from a seed.
    pub fn new(seed: u64) -> Self {
        Self(SplitMix(seed))
    }

    /// The seed of the call at `index` in a batch with this seed.
    pub fn call_seed(batch_seed: u64, index: u32) -> u64 {
        SplitMix(batch_seed ^ (u64::from(index) << 32 | u64::from(index))).next()
    }

    /// A number below `bound`, which is not 0 (Lemire's multiplication; its bias is below 2^-32 for any
    /// collection that fits a disk).
    pub fn below(&mut self, bound: u64) -> u64 {
        ((u128::from(self.0.next()) * u128::from(bound)) >> 64) as u64
    }

    /// Derives an independent generator for one part of a command. A part that stops early to wait for remote data then
    /// does not shift the numbers that later parts draw.
    pub fn fork(&mut self) -> Self {
        Self::new(self.0.next())
    }

    /// A random position in hash order.
    pub fn point(&mut self) -> Point {
        Point(self.0.next() >> (64 - Point::BITS))
    }
}

/// An unpredictable seed for a new batch or a read.
pub fn fresh_seed() -> u64 {
    rand::random()
}

/// The number of consecutive elements that a single pick chooses among. Always taking the first would favour elements
/// that follow wide gaps in hash order.
pub(crate) const WINDOW: u64 = 32;

/// The maximum count of a pick with repeats. It bounds the reply, which the collection's size does not.
pub(crate) const MAX_PICKS: u64 = 1 << 20;

/// A request for at least `1/WALK_RATIO` of a collection scans all of it, which is cheaper than that many seeks.
const WALK_RATIO: u64 = 3;

/// The average seeks per requested element after which a distinct pick falls back to a full scan.
const MAX_SEEKS_PER_PICK: u64 = 4;

/// A callback that receives each name (key, field or member) and its position in hash order.
pub type NameVisitor<'v> = dyn FnMut(Point, &[u8]) -> Flow + 'v;

/// Visits the names of a collection in hash order, starting at a position:
/// `&mut |from, each| keyspace.hash_visit(key, from, &mut |point, field, _| each(point, field))`.
pub type Visit<'v> = dyn FnMut(Point, &mut NameVisitor<'_>) -> Outcome<()> + 'v;

/// Picks one element, or `None` if the collection is empty. The choice is uniform up to [`WINDOW`] elements, and nearly
/// uniform beyond.
pub(crate) fn pick_one(chance: &mut SeededRng, visit: &mut Visit<'_>) -> Outcome<Option<Bytes>> {
    let mut chance = chance.fork();
    let start = chance.point();
    let mut window = Window { chance, seen: 0, chosen: None };
    visit(start, &mut |_, name| window.offer(name))?;
    if window.seen < WINDOW {
        visit(Point(0), &mut |point, name| if point < start { window.offer(name) } else { Flow::Break(()) })?;
    }
    Ok(window.chosen)
}

/// Reservoir sampling (Vitter) of one element from up to [`WINDOW`].
struct Window {
    chance: SeededRng,
    seen: u64,
    chosen: Option<Bytes>,
}

impl Window {
    fn offer(&mut self, name: &[u8]) -> Flow {
        self.seen += 1;
        if self.chance.below(self.seen) == 0 {
            self.chosen = Some(Bytes::copy_from_slice(name));
        }
        if self.seen < WINDOW { Flow::Continue(()) } else { Flow::Break(()) }
    }
}

/// Tells the meter how few of the visited elements a pick of `count` among `len` keeps.
pub(super) fn declare_picks(keyspace: &dyn Keyspace, len: u64, count: u64) -> Outcome<()> {
    if count.saturating_mul(WALK_RATIO) < len {
        keyspace.charge(Charge::KeepOneIn(WINDOW.min(len)))
    } else {
        Ok(())
    }
}

/// Picks `count` different elements of a collection of `len`, in random order; all of them if it has fewer.
pub(crate) fn pick_distinct(
    chance: &mut SeededRng,
    len: u64,
    count: u64,
    visit: &mut Visit<'_>,
) -> Outcome<Vec<Bytes>> {
    if count.saturating_mul(WALK_RATIO) >= len {
        return pick_by_walk(chance, count, visit);
    }
    let (mut seen, mut picked) = (HashSet::new(), Vec::new());
    let mut patience = count.saturating_mul(MAX_SEEKS_PER_PICK);
    while (picked.len() as u64) < count {
        let missing = count - picked.len() as u64;
        let Some(left) = patience.checked_sub(missing) else { return pick_by_walk(chance, count, visit) };
        patience = left;
        for name in gather((0..missing).map(|_| pick_one(chance, visit)))?.into_iter().flatten() {
            if seen.insert(name.clone()) {
                picked.push(name);
            }
        }
    }
    Ok(picked)
}

/// Picks `count` elements with replacement from a collection of `len`.
pub(crate) fn pick_with_repeats(
    chance: &mut SeededRng,
    len: u64,
    count: u64,
    visit: &mut Visit<'_>,
) -> Outcome<Vec<Bytes>> {
    if count > MAX_PICKS {
        return Err(Stop::text("ERR value is out of range"));
    }
    if count.saturating_mul(WALK_RATIO) < len {
        let picks = gather((0..count).map(|_| pick_one(chance, visit)))?;
        return Ok(picks.into_iter().flatten().collect());
    }
    let names = collect(visit)?;
    if names.is_empty() {
        return Ok(names);
    }
    Ok((0..count).map(|_| names[chance.below(names.len() as u64) as usize].clone()).collect())
}

/// Reads the whole collection and picks `count` elements with a partial Fisher-Yates shuffle.
fn pick_by_walk(chance: &mut SeededRng, count: u64, visit: &mut Visit<'_>) -> Outcome<Vec<Bytes>> {
    let mut names = collect(visit)?;
    let count = usize::try_from(count).unwrap_or(usize::MAX).min(names.len());
    for index in 0..count {
        let other = index + chance.below((names.len() - index) as u64) as usize;
        names.swap(index, other);
    }
    names.truncate(count);
    Ok(names)
}

fn collect(visit: &mut Visit<'_>) -> Outcome<Vec<Bytes>> {
    let mut names = Vec::new();
    visit(Point(0), &mut |_, name| {
        names.push(Bytes::copy_from_slice(name));
        Flow::Continue(())
    })?;
    Ok(names)
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A collection in hash order, as every storage keeps it.
    fn collection(len: u32) -> Vec<(Point, Bytes)> {
        let mut names: Vec<_> = (0..len)
            .map(|number| Bytes::from(format!("member:{number}")))
            .map(|name| (Point::of(&name), name))
            .collect();
        names.sort();
        names
    }

    fn visiting(names: &[(Point, Bytes)]) -> impl FnMut(Point, &mut NameVisitor<'_>) -> Outcome<()> {
        move |from, each| {
            let start = names.partition_point(|(point, _)| *point < from);
            let _ = names[start..].iter().try_for_each(|(point, name)| each(*point, name));
            Ok(())
        }
    }

    #[test]
    fn an_empty_collection_yields_no_picks() {
        let (mut chance, mut visit) = (SeededRng::new(1), visiting(&[]));
        assert_eq!(pick_one(&mut chance, &mut visit).unwrap(), None);
        assert!(pick_distinct(&mut chance, 0, 3, &mut visit).unwrap().is_empty());
        assert!(pick_with_repeats(&mut chance, 0, 3, &mut visit).unwrap().is_empty());
    }

    #[test]
    fn distinct_picks_are_unique_and_capped_by_the_collection_size() {
        for len in [1, 2, 31, 32, 33, 1000] {
            let names = collection(len);
            for count in [1, 2, 10, 300, 999, 1000, 5000] {
                let mut chance = SeededRng::new(u64::from(len) * count);
                let picked = pick_distinct(&mut chance, len.into(), count, &mut visiting(&names)).unwrap();
                assert_eq!(picked.len() as u64, count.min(len.into()), "{count} of {len}");
                assert_eq!(picked.iter().collect::<HashSet<_>>().len(), picked.len());
            }
        }
    }

    #[test]
    fn picks_with_repeats_return_the_requested_count_up_to_a_limit() {
        let names = collection(100);
        for count in [1, 20, 500] {
            let picked =
                pick_with_repeats(&mut SeededRng::new(7), 100, count, &mut visiting(&names)).unwrap();
            assert_eq!(picked.len() as u64, count);
        }
        let too_many = pick_with_repeats(&mut SeededRng::new(7), 100, MAX_PICKS + 1, &mut visiting(&names));
        assert!(matches!(too_many, Err(Stop::Error(_))));
    }

    #[test]
    fn every_element_is_picked_and_none_far_too_often() {
        for len in [3, 32, 200] {
            let names = collection(len);
            let mut chance = SeededRng::new(42);
            let mut times = std::collections::HashMap::new();
            for _ in 0..len * 400 {
                let name = pick_one(&mut chance, &mut visiting(&names)).unwrap().unwrap();
                *times.entry(name).or_insert(0) += 1;
            }
            assert_eq!(times.len() as u32, len);
            assert!(times.values().all(|times| (100..1000).contains(times)), "{len}: {times:?}");
        }
    }

    #[test]
    fn the_picks_for_a_seed_never_change() {
        let names = collection(100);
        let picked = pick_distinct(&mut SeededRng::new(1), 100, 4, &mut visiting(&names)).unwrap();
        assert_eq!(picked, ["member:74", "member:64", "member:14", "member:35"].map(Bytes::from));
    }

    #[test]
    fn a_pending_pick_does_not_affect_the_others() {
        let names = collection(1000);
        let mut starts = Vec::new();
        let mut visit = visiting(&names);
        pick_distinct(&mut SeededRng::new(5), 1000, 3, &mut |from, each| {
            starts.push(from);
            visit(from, each)
        })
        .unwrap();
        starts.retain(|from| *from != Point(0));
        let mut needs = Vec::new();
        let stopped = pick_distinct(&mut SeededRng::new(5), 1000, 3, &mut |from, _| {
            needs.push(from);
            Err(Stop::Pending)
        });
        assert!(matches!(stopped, Err(Stop::Pending)));
        assert_eq!(needs, starts[..3]);
    }

    #[test]
    fn picks_seek_only_above_the_walk_ratio() {
        let (count, limit) = (20, 20 * WALK_RATIO);
        for len in limit - 1..=limit + 1 {
            let names = collection(len as u32);
            for pick in [pick_distinct, pick_with_repeats] {
                let mut visits = 0;
                let picked = pick(&mut SeededRng::new(1), len, count, &mut |from, each| {
                    visits += 1;
                    visiting(&names)(from, each)
                });
                assert_eq!((picked.unwrap().len() as u64, visits > 1), (count, len > limit));
            }
        }
    }

    #[test]
    fn distinct_picks_fall_back_to_a_scan_when_the_seeks_run_out() {
        let (names, limit) = (collection(100), 2 * MAX_SEEKS_PER_PICK);
        for needed in limit - 1..=limit + 1 {
            let (mut seeks, mut has_scanned) = (0, false);
            // Every seek before number `needed` finds the same member.
            let picked = pick_distinct(&mut SeededRng::new(1), 100, 2, &mut |from, each| {
                if from == Point(0) {
                    has_scanned = true;
                    return visiting(&names)(from, each);
                }
                seeks += 1;
                while each(from, &names[usize::from(seeks == needed)].1).is_continue() {}
                Ok(())
            });
            assert_eq!(
                (picked.unwrap().iter().collect::<HashSet<_>>().len(), has_scanned),
                (2, needed > limit)
            );
        }
    }
}
