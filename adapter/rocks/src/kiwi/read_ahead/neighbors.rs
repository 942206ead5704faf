//! Predicts the next misses from the last: the rows around a missing value, and the keys of its [series](KeySeries).

use std::collections::{BTreeMap, HashMap};
use std::ops::Range;

use adapter_api::error::StorageError;
use parking_lot::Mutex;

use super::{MAX_BYTES, MAX_WINDOW};
use crate::embedded::db::names::{name_of, split_name};
use crate::embedded::db::schema::place_key;
use crate::embedded::db::store::Store;
use crate::embedded::offload::remote::{ContentId, Part, RemoteValue};
use crate::planner::{FIRST_WINDOW, GROWTH, KeySeries, MAX_KEY};

/// Rounds of reading ahead in one hash. Its fields are read in any order, so more would be wasted on a large one.
const HASH_ROUNDS: u32 = 6;
/// The keys of a series that are read ahead at once within a command or run.
const SERIES_WINDOW: u64 = 4096;
/// The same across commands, and the bytes of their values. They are small because a single reply waits for them.
const CLIENT_SERIES_WINDOW: u64 = 256;
const CLIENT_SERIES_BYTES: u64 = 512 << 10;
/// Values that are read ahead across commands take at most one part in this many of the cache, which would otherwise
/// evict them before their first use.
const CACHE_PARTS: u64 = 64;

/// What has been read ahead for one command or run, by the version of the content.
#[derive(Default)]
pub(crate) struct ReadAhead {
    /// For each list, the positions last covered and the window size.
    lists: HashMap<u64, (Range<u64>, u64)>,
    /// For each hash, the number of rounds with a miss and the last row key covered.
    hashes: HashMap<u64, (u32, Option<Vec<u8>>)>,
    series: KeySeries,
}

impl ReadAhead {
    /// The values near those that an attempt was missing.
    pub(crate) fn around(
        &mut self,
        store: &Store,
        needs: &[RemoteValue],
    ) -> Result<Vec<RemoteValue>, StorageError> {
        let mut missed = BTreeMap::<u64, (ContentId, Range<u64>, u64)>::new();
        for (id, pointer) in needs {
            let places = match id.part {
                Part::Element(_, place) => place..place + 1,
                Part::Field(..) => 0..0,
                Part::String | Part::Piece(..) => continue,
            };
            let Some((content, _)) = id.in_content() else { continue };
            let (_, span, _) =
                missed.entry(content.version).or_insert((content, places.clone(), pointer.len));
            *span = span.start.min(places.start)..span.end.max(places.end);
        }
        let bytes = MAX_BYTES / missed.len().max(1) as u64;
        let mut ahead = in_series(store, needs, MAX_BYTES, |key| self.series.predict(key, SERIES_WINDOW))?;
        for (content, span, value_len) in missed.into_values() {
            let most = (bytes / value_len.max(1)).min(MAX_WINDOW);
            if span.is_empty() {
                ahead.extend(self.in_hash(store, &content, most, bytes)?);
                continue;
            }
            for places in self.list_windows(content.version, span, most) {
                let Some(before) = places.start.checked_sub(1).filter(|_| !places.is_empty()) else {
                    continue;
                };
                let after = place_key(content.version, before);
                let found =
                    store.remote_values_near(&content, Some(&after), places.end - places.start, bytes)?;
                ahead.extend(found.into_iter().map(|entry| entry.need));
            }
        }
        Ok(ahead)
    }

    /// The positions before and after the missed ones. The window grows while a list is read in one direction.
    fn list_windows(&mut self, version: u64, missed: Range<u64>, most: u64) -> [Range<u64>; 2] {
        let (before, after) = match self.lists.get(&version) {
            Some((last, window)) if missed.start >= last.end && missed.start - last.end < *window => {
                (0, window * GROWTH)
            }
            Some((last, window)) if missed.end <= last.start && last.start - missed.end < *window => {
                (window * GROWTH, 0)
            }
            // Both ends are being read.
            Some((_, window)) if missed.end - missed.start > *window => (window * GROWTH, window * GROWTH),
            _ => (FIRST_WINDOW, FIRST_WINDOW),
        };
        let (before, after) = (before.min(most), after.min(most));
        let covered = missed.start.saturating_sub(before)..missed.end.saturating_add(after);
        self.lists.insert(version, (covered.clone(), before.max(after)));
        [covered.start..missed.start, missed.end..covered.end]
    }

    /// From the second miss on, a growing part of the hash.
    fn in_hash(
        &mut self,
        store: &Store,
        content: &ContentId,
        most: u64,
        bytes: u64,
    ) -> Result<Vec<RemoteValue>, StorageError> {
        let (rounds, after) = self.hashes.entry(content.version).or_default();
        *rounds += 1;
        if !(2..=HASH_ROUNDS + 1).contains(rounds) {
            return Ok(Vec::new());
        }
        let window = (FIRST_WINDOW * GROWTH.pow(*rounds - 1)).min(most);
        let found = store.remote_values_near(content, after.as_deref(), window, bytes)?;
        if let Some(last) = found.last() {
            *after = Some(last.at.clone());
        }
        Ok(found.into_iter().map(|entry| entry.need).collect())
    }
}

/// Reads ahead for clients that count through keys with one command for each.
#[derive(Default)]
pub(crate) struct ClientSeries(Mutex<KeySeries>);

impl ClientSeries {
    /// The values to add to a cache of `cache_bytes` after a command's first misses.
    pub(crate) fn after(
        &self,
        store: &Store,
        needs: &[RemoteValue],
        cache_bytes: u64,
    ) -> Result<Vec<RemoteValue>, StorageError> {
        match CLIENT_SERIES_BYTES.min(cache_bytes / CACHE_PARTS) {
            0 => Ok(Vec::new()),
            bytes => in_series(store, needs, bytes, |key| self.0.lock().predict(key, CLIENT_SERIES_WINDOW)),
        }
    }
}

/// The first values of the keys that are likely to follow, if an attempt has stopped at one key.
fn in_series(
    store: &Store,
    needs: &[RemoteValue],
    bytes: u64,
    predict: impl FnOnce(&[u8]) -> Vec<Vec<u8>>,
) -> Result<Vec<RemoteValue>, StorageError> {
    let only = needs.first().filter(|(first, _)| needs.iter().all(|(id, _)| id.key == first.key));
    let Some((database, key)) =
        only.map(|(id, _)| split_name(&id.key)).filter(|(_, key)| key.len() <= MAX_KEY)
    else {
        return Ok(Vec::new());
    };
    let names: Vec<_> = predict(key).iter().map(|key| name_of(database, key).to_vec()).collect();
    if names.is_empty() {
        return Ok(Vec::new());
    }
    store.first_remote_values(&names, FIRST_WINDOW, bytes)
}

#[cfg(test)]
mod tests {
    use std::collections::HashSet;

    use super::*;
    use crate::embedded::offload::remote::ValueId;
    use crate::embedded::offload::value_ref::ValuePointer;
    use crate::embedded::tests::{around, new_store, put_remote_list};
    use crate::kiwi::fetcher::mock::put_remote_strings;

    #[test]
    fn the_first_window_is_limited_by_count_and_bytes() {
        let (_dir, store) = new_store();
        let ahead = |following: u64, len| {
            let content = put_remote_list(&store, 1 + following as usize, len);
            let first = store.remote_values_in(&content, None).unwrap().remove(0).need;
            let found = ReadAhead::default().around(&store, std::slice::from_ref(&first)).unwrap();
            // At a list's head the two windows overlap. The fetcher removes duplicates.
            found.iter().filter(|value| **value != first).collect::<HashSet<_>>().len() as u64
        };
        assert_eq!(
            around(FIRST_WINDOW).map(|count| ahead(count, 1)),
            [FIRST_WINDOW - 1, FIRST_WINDOW, FIRST_WINDOW]
        );
        assert_eq!(around(MAX_BYTES).map(|len| ahead(2, len)), [1, 1, 0]);
    }

    /// Stores numbered strings of `len` bytes, and returns the most values that `ahead` reads after the first misses.
    fn largest_window(
        store: &Store,
        keys: u64,
        len: u64,
        mut ahead: impl FnMut(&[RemoteValue]) -> Vec<RemoteValue>,
    ) -> u64 {
        let (pointer, key) = (ValuePointer { len, hash: 0 }, |number: u64| format!("k{number}"));
        put_remote_strings(store, (0..keys).map(key), pointer);
        let miss = |number| [(ValueId { key: key(number).into(), part: Part::String }, pointer)];
        (0..6).map(|number| ahead(&miss(number)).len() as u64).max().unwrap()
    }

    #[test]
    fn a_series_within_a_command_is_limited_by_count() {
        let largest = |following: u64| {
            let ((_dir, store), mut ahead) = (new_store(), ReadAhead::default());
            // The window is at its limit from the fifth miss on.
            largest_window(&store, 5 + following, 1, |needs| ahead.around(&store, needs).unwrap())
        };
        assert_eq!(around(SERIES_WINDOW).map(largest), [SERIES_WINDOW - 1, SERIES_WINDOW, SERIES_WINDOW]);
    }

    #[test]
    fn reading_ahead_across_commands_is_limited_by_count_bytes_and_cache_size() {
        let (_dir, store) = new_store();
        let largest = |len: u64, cache_bytes| {
            let series = ClientSeries::default();
            let ahead = |needs: &[RemoteValue]| series.after(&store, needs, cache_bytes).unwrap();
            largest_window(&store, 2 * CLIENT_SERIES_WINDOW, len, ahead)
        };
        assert_eq!(largest(1, u64::MAX), CLIENT_SERIES_WINDOW);
        assert_eq!(around(CLIENT_SERIES_BYTES).map(|len| largest(len, u64::MAX)), [2, 1, 1]);
        assert_eq!(around(CACHE_PARTS).map(|cache_bytes| largest(1, cache_bytes)), [0, 1, 1]);
    }

    #[test]
    fn reading_ahead_by_rows_stops_after_its_last_round() {
        let ((_dir, store), mut ahead) = (new_store(), ReadAhead::default());
        let content = put_remote_list(&store, 100, 1);
        store.lock_and_drain().unwrap();
        for round in 0..=HASH_ROUNDS + 1 {
            let found = ahead.in_hash(&store, &content, 4, MAX_BYTES).unwrap();
            assert_eq!(found.is_empty(), round == 0 || round > HASH_ROUNDS, "{round}");
        }
    }
}
