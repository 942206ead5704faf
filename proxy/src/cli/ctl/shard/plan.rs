//! Chooses the slots whose moves even out the data of the shards.

use std::cmp::Reverse;
use std::collections::BTreeMap;

use adapter::command::shard::Sizes;
use adapter::shard::Slots;

/// What a slot counts besides its data, so that empty ones are spread evenly too.
const SLOT_BYTES: i64 = 64;
/// Nothing moves if each shard is within this many percent of its share.
const TOLERANCE: i64 = 2;

/// A shard's slots, and the sizes of those that have keys.
pub(super) struct Load {
    pub(super) slots: Slots,
    pub(super) sizes: Sizes,
}

/// The slots to move, by the indexes of their source and their target. The shard that is `leaving` gives all away.
pub(super) fn even_out(loads: &[Load], leaving: Option<usize>) -> BTreeMap<(usize, usize), Slots> {
    let weight =
        |at: usize, slot| SLOT_BYTES + loads[at].sizes.get(&slot).map_or(0, |size| size.bytes.cast_signed());
    let totals = Vec::from_iter(
        (0..loads.len()).map(|at| loads[at].slots.iter().map(|slot| weight(at, slot)).sum::<i64>()),
    );
    let mut staying = Vec::from_iter((0..loads.len()).filter(|at| Some(*at) != leaving));
    let share = totals.iter().sum::<i64>() / staying.len().max(1) as i64;
    let mut excess = Vec::from_iter(
        totals.iter().zip(0..).map(|(total, at)| total - if Some(at) == leaving { 0 } else { share }),
    );
    let mut sources = leaving.map_or_else(|| staying.clone(), |leaving| vec![leaving]);
    if leaving.is_none() && excess.iter().all(|excess| excess.abs() * 100 <= share * TOLERANCE) {
        sources.clear();
    }
    sources.retain(|at| excess[*at] > 0);
    sources.sort_by_key(|at| Reverse(excess[*at]));
    staying.sort_by_key(|at| excess[*at]);
    let mut moves = BTreeMap::<_, Vec<u16>>::new();
    for source in sources {
        for slot in Vec::from_iter(loads[source].slots.iter()).into_iter().rev() {
            let weight = weight(source, slot);
            // Filling one target after the other keeps the ranges long.
            let helps = |target: &usize| weight < 2 * excess[source].min(-excess[*target]);
            let lightest =
                || staying.iter().copied().min_by_key(|at| excess[*at]).filter(|_| leaving.is_some());
            if let Some(target) = staying.iter().copied().find(helps).or_else(lightest) {
                (excess[source], excess[target]) = (excess[source] - weight, excess[target] + weight);
                moves.entry((source, target)).or_default().push(slot);
            }
        }
    }
    moves.into_iter().map(|(shards, slots)| (shards, slots.into_iter().collect())).collect()
}

#[cfg(test)]
mod tests {
    use adapter::command::shard::Size;

    use super::*;

    /// The slots of each shard, and the megabytes of some slots.
    fn planned(shards: &[&str], data: &[(u16, u64)], leaving: Option<usize>) -> Vec<String> {
        let load = |slots: &&str| Load {
            slots: slots.parse().unwrap_or_default(),
            sizes: data.iter().map(|(slot, mb)| (*slot, Size { keys: 1, bytes: mb << 20 })).collect(),
        };
        let moves = even_out(&Vec::from_iter(shards.iter().map(load)), leaving);
        moves.iter().map(|((source, target), slots)| format!("{source}>{target} {slots}")).collect()
    }

    #[test]
    fn empty_slots_are_spread_in_long_ranges() {
        assert_eq!(
            planned(&["0-16383", "", "", ""], &[], None),
            ["0>1 12288-16383", "0>2 8192-12287", "0>3 4096-8191"]
        );
        assert_eq!(
            planned(&["0-4095", "4096-8191", "8192-16383"], &[], Some(2)),
            ["2>0 12288-16383", "2>1 8192-12287"]
        );
    }

    #[test]
    fn the_data_counts_and_not_the_slots() {
        let data = Vec::from_iter((0..100).map(|slot| (slot, 100)));
        assert_eq!(planned(&["0-99", "100-16383"], &data, None), ["0>1 50-99"]);
    }

    #[test]
    fn nothing_moves_within_the_tolerance() {
        assert_eq!(planned(&["0-8354", "8355-16383"], &[], None), [""; 0]);
        assert_eq!(planned(&["0-8355", "8356-16383"], &[], None), ["0>1 8192-8355"]);
    }

    #[test]
    fn a_slot_with_most_of_the_data_stays_unless_its_shard_leaves() {
        assert_eq!(planned(&["9", "0-8,10-16383"], &[(9, 500)], None), [""; 0]);
        assert_eq!(planned(&["9", "0-8", "10-16383"], &[(9, 500)], Some(0)), ["0>1 9"]);
    }
}
