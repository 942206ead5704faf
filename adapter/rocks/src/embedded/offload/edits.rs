//! Replaces inline values with pointers in RocksDB, and vice versa. Commands see no difference.

use std::collections::BTreeMap;

use adapter_api::error::{Outcome, StorageError};

use crate::embedded::db::commit::CommitGuard;
use crate::embedded::db::entries::{self, Entries};
use crate::embedded::db::schema::{Family, Record, meta_key, split_member_key};
use crate::embedded::db::store::Store;
use crate::embedded::offload::value_ref::Value;

/// A batch of replacements. The commit lock must be held for its lifetime.
pub(super) struct ValueEdits<'s> {
    store: &'s Store,
    /// The new records and rows. Several fields of a packed hash change one record.
    changed: BTreeMap<(Family, Vec<u8>), Vec<u8>>,
}

impl<'s> ValueEdits<'s> {
    pub(super) fn new(store: &'s Store) -> Self {
        Self { store, changed: BTreeMap::new() }
    }

    /// Replaces the value at row key `place` with `new` if `is_wanted` accepts it. Buffered records and rows are
    /// skipped.
    pub(super) fn replace(
        &mut self,
        key: &[u8],
        family: Family,
        place: &[u8],
        mut is_wanted: impl FnMut(Value<'_>) -> bool,
        new: Value<'_>,
    ) -> Outcome<()> {
        let record_place = meta_key(key);
        let Some(stored) = self.get(Family::Meta, &record_place)? else { return Ok(()) };
        let (record, value) = Record::decode(&stored)?;
        if record.version != family.version_of(place) {
            return Ok(());
        }
        let mut exchange = |stored: &[u8]| {
            let (deadline, value) = Value::decode_timed(stored)?;
            Outcome::Ok(is_wanted(value).then(|| new.encode_until(deadline)))
        };
        match value {
            _ if record.version.is_none() => {
                self.set(Family::Meta, &record_place, is_wanted(value).then(|| record.encode(new)));
            }
            Value::Inline(body) if record.is_packed => {
                let Some(entry) = Entries::of(body).with_key(split_member_key(place)?.1)? else {
                    return Ok(());
                };
                let changed = exchange(entry.value)?.map(|value| {
                    let mut body = body.to_vec();
                    entries::splice(&mut body, entry.span(), entry.key, &value);
                    record.encode(Value::Inline(&body))
                });
                self.set(Family::Meta, &record_place, changed);
            }
            _ => {
                let changed = self.get(family, place)?.as_deref().map(exchange).transpose()?;
                self.set(family, place, changed.flatten());
            }
        }
        Ok(())
    }

    fn get(&self, family: Family, place: &[u8]) -> Outcome<Option<Vec<u8>>> {
        match self.changed.get(&(family, place.to_vec())) {
            Some(changed) => Ok(Some(changed.clone())),
            None => self.store.get(None, family, place, <[u8]>::to_vec),
        }
    }

    fn set(&mut self, family: Family, place: &[u8], changed: Option<Vec<u8>>) {
        if let Some(changed) = changed.filter(|_| !self.store.is_buffered(family, place)) {
            self.changed.insert((family, place.to_vec()), changed);
        }
    }

    pub(super) fn write(self, commits: &CommitGuard<'_>) -> Result<(), StorageError> {
        let rows: Vec<_> =
            self.changed.into_iter().map(|((family, place), value)| (family, place, value)).collect();
        self.store.rewrite(commits, &rows)
    }
}
