//! Atomically commits or abandons the effects of a run.

use adapter_api::error::StorageError;

use super::{Overlay, Spill};
use crate::embedded::db::commit::Commit;
use crate::embedded::db::effects::Effects;
use crate::embedded::db::names::split_name;
use crate::embedded::db::schema::{Family, split_point};
use crate::embedded::offload::dirty_log::{DirtySet, moved_marker};

/// The keys that these records create or remove, each with the id of its database and whether it exists afterwards.
fn created_or_removed(records: &Effects) -> impl Iterator<Item = (u64, &[u8], bool)> {
    let changed = records.unordered().filter(|(_, effect)| effect.is_new || effect.value.is_none());
    changed.filter_map(|(place, effect)| {
        let (id, key) = split_name(split_point(place.bytes())?.1);
        Some((id.into(), key, effect.value.is_some()))
    })
}

impl Overlay<'_> {
    /// Whether the run may be committed to memory only. Reads of the buffer ignore range deletions inside live content
    /// (holes), and eviction must see renamed content immediately.
    fn may_be_buffered(&self) -> bool {
        self.store.may_buffer(self.bytes)
            && self.spill == Spill::NewVersions
            && !self.has_spilled
            && !self.cleared
            && self.holes.is_empty()
            && self.moved.is_empty()
            && self.pending[Family::State as usize].is_empty()
    }

    pub(super) fn commit(mut self) -> Result<(), StorageError> {
        let (is_buffered, dirty) = (self.may_be_buffered(), self.take_dirty_parts());
        let Self { store, layers, loading, following, spill, cleared, ranges, pending, state, .. } = self;
        drop(layers);
        let before = (store.is_loading(), store.following());
        // Set before the commit, so that no client reads data that is still loading.
        if loading {
            store.set_loading(true);
        }
        store.set_following(following.max(store.following()));
        store.chores.note_deletes(&pending);
        store.name_index.begin_commit(created_or_removed(&pending[Family::Meta as usize]));
        let commit = Commit { is_cleared: cleared, ranges, effects: pending, dirty, state };
        let committed = if is_buffered {
            store.buffer(commit)
        } else {
            // A snapshot load needs no dirty log entry, because a full refill follows it.
            store.commit(commit, spill != Spill::Everything)
        };
        store.name_index.end_commit(committed.is_ok() && !cleared);
        let (loading, following) = if committed.is_ok() { (loading, following) } else { before };
        store.set_loading(loading);
        store.set_following(following);
        committed
    }

    /// Abandons the run; nothing has changed.
    pub(super) fn abandon(self) -> Result<(), StorageError> {
        if self.unspilled_from > self.new_from {
            self.store.drop_unfinished(self.new_from)?;
        }
        Ok(())
    }

    /// The parts of content that the run changes. The store adds the keys of the records.
    fn take_dirty_parts(&mut self) -> DirtySet {
        let mut dirty = DirtySet::default();
        for key in &self.moved {
            dirty.keys.entry(key.clone()).or_default().insert(moved_marker());
        }
        for (family, place) in self.touched.drain(..) {
            if let Some(key) = family.version_of(&place).and_then(|version| self.owners.get(&version)) {
                dirty.keys.entry(key.clone()).or_default().insert((family, place));
            }
        }
        dirty
    }
}
