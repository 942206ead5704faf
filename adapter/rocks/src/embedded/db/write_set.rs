//! The content that commits have written since some moment, for validating work that was done on a snapshot.
//!
//! It is derived from the rows and ranges of each commit, so no command can change content without entering it.

use std::collections::HashSet;
use std::sync::{Arc, Weak};

use parking_lot::Mutex;

use crate::embedded::db::rows::{AllEffects, RangeDeletion};
use crate::embedded::db::schema::{Family, version_range};
use crate::embedded::db::store::Store;

/// Beyond this many versions and ranges, all content counts as written.
const MAX_ENTRIES: usize = 1 << 19;

/// Collects the writes of every commit while it is alive.
#[derive(Debug, Default)]
pub(crate) struct WriteSet(Mutex<Written>);

#[derive(Debug, Default)]
struct Written {
    versions: HashSet<u64>,
    ranges: Vec<RangeDeletion>,
    is_everything: bool,
}

impl WriteSet {
    /// Whether a row of this version may have been written or deleted.
    pub(crate) fn contains(&self, version: u64) -> bool {
        let written = self.0.lock();
        written.is_everything || written.versions.contains(&version) || overlaps(&written.ranges, version)
    }

    fn add(&self, is_cleared: bool, ranges: &[RangeDeletion], effects: &AllEffects) {
        let mut written = self.0.lock();
        if written.is_everything {
            return;
        }
        written.ranges.extend_from_slice(ranges);
        for family in Family::VERSIONED {
            let rows = effects[family as usize].unordered();
            written.versions.extend(rows.filter_map(|(row, _)| family.version_of(row.bytes())));
        }
        if is_cleared || written.versions.len() + written.ranges.len() > MAX_ENTRIES {
            *written = Written { is_everything: true, ..Written::default() };
        }
    }
}

/// Whether uncommitted effects write or delete a row of this version.
pub(crate) fn writes_to(ranges: &[RangeDeletion], effects: &AllEffects, version: u64) -> bool {
    let rows = version_range(version);
    let has_row = |family: Family| effects[family as usize].range(&rows).next().is_some();
    Family::VERSIONED.into_iter().any(has_row) || overlaps(ranges, version)
}

fn overlaps(ranges: &[RangeDeletion], version: u64) -> bool {
    let rows = version_range(version);
    ranges.iter().any(|(_, from, to)| rows.overlaps(from, to))
}

/// The write sets of a store that are still in use.
#[derive(Default)]
pub(super) struct WriteSets(Mutex<Vec<Weak<WriteSet>>>);

impl WriteSets {
    /// Adds a commit to every live write set.
    pub(super) fn add(&self, is_cleared: bool, ranges: &[RangeDeletion], effects: &AllEffects) {
        let add = |set: &Arc<WriteSet>| set.add(is_cleared, ranges, effects);
        self.0.lock().retain(|set| set.upgrade().inspect(add).is_some());
    }
}

impl Store {
    /// Starts a write set. Every commit is in it, or in each snapshot that is taken afterwards.
    pub(crate) fn track_writes(&self) -> Arc<WriteSet> {
        let set = Arc::default();
        self.write_sets.0.lock().push(Arc::downgrade(&set));
        set
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::embedded::db::schema::{place_key, version_start};

    #[test]
    fn a_range_deletion_writes_exactly_the_versions_that_it_overlaps() {
        let whole = (Family::Members, version_start(2), version_start(4));
        let part = (Family::Elements, place_key(6, 10), place_key(6, 20));
        let set = WriteSet::default();
        set.add(false, &[whole, part], &AllEffects::default());
        assert_eq!((0..9).filter(|version| set.contains(*version)).collect::<Vec<_>>(), [2, 3, 6]);
    }

    #[test]
    fn everything_counts_as_written_beyond_the_bound() {
        for count in [MAX_ENTRIES - 1, MAX_ENTRIES, MAX_ENTRIES + 1] {
            let versions = (1..=count as u64).collect();
            let set = WriteSet(Mutex::new(Written { versions, ..Written::default() }));
            set.add(false, &[], &AllEffects::default());
            assert_eq!((set.contains(0), set.contains(1)), (count > MAX_ENTRIES, true));
        }
    }
}
