//! Looks up the remote values of the keys and rows that the [planner] names.

use std::collections::{BTreeMap, HashMap};
use std::ops::Range;

use adapter_api::Batch;
use adapter_api::batch::Commands;
use adapter_api::error::StorageError;
use adapter_api::keyspace::Kind;
use adapter_api::usage::Usage;
use adapter_commands::command::meter::disk;
use parking_lot::Mutex;

use crate::embedded::db::names::{name_of, split_name};
use crate::embedded::db::schema::place_key;
use crate::embedded::db::store::Store;
use crate::embedded::keyspace::view::View;
use crate::embedded::offload::remote::{ContentId, Part, RemoteValue};
use crate::kiwi::client::{SAFE_ARGS, SAFE_BYTES};
use crate::planner::{self, FIRST_WINDOW, KeySeries, MAX_KEY, MissedRows, Window};

/// What has been read ahead for one command or run, by the version of the content.
#[derive(Default)]
pub(crate) struct ReadAhead {
    /// Each with the last row key covered, if it is a hash.
    contents: HashMap<u64, (MissedRows, Option<Vec<u8>>)>,
    series: Mutex<KeySeries>,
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
        let (keys, mut ahead) = (missed.len(), in_series(store, needs, &self.series, Window::SERIES)?);
        for (content, span, value_len) in missed.into_values() {
            let limit = Window::ROUND.share(keys, value_len);
            let (missed, last_row) = self.contents.entry(content.version).or_default();
            if !span.is_empty() {
                let windows = missed.in_list(span, limit);
                for places in windows.iter().filter(|places| places.start > 0 && !places.is_empty()) {
                    let mut after = Some(place_key(content.version, places.start - 1).to_vec());
                    let window = limit.at_most(places.end - places.start);
                    ahead.extend(store.remote_values_near(&content, &mut after, window)?);
                }
            } else if let Some(window) = missed.in_hash(limit) {
                ahead.extend(store.remote_values_near(&content, last_row, window)?);
            }
        }
        Ok(ahead)
    }
}

/// The first values of the keys that are likely to follow, if an attempt has stopped at one key.
pub(crate) fn in_series(
    store: &Store,
    needs: &[RemoteValue],
    series: &Mutex<KeySeries>,
    window: Window,
) -> Result<Vec<RemoteValue>, StorageError> {
    let only = needs.first().filter(|(first, _)| needs.iter().all(|(id, _)| id.key == first.key));
    let only = only.map(|(id, _)| split_name(&id.key)).filter(|(_, key)| key.len() <= MAX_KEY);
    let Some((database, key)) = only.filter(|_| !window.is_spent()) else { return Ok(Vec::new()) };
    let keys = series.lock().predict(key, window.count);
    let names: Vec<_> = keys.iter().map(|key| name_of(database, key).to_vec()).collect();
    if names.is_empty() {
        return Ok(Vec::new());
    }
    store.first_remote_values(&names, window.at_most(FIRST_WINDOW))
}

/// The first values of every key that the batches may name. A script that fails at a missing value reveals only one key
/// per attempt.
pub(crate) fn first_values(store: &Store, batches: &[Batch]) -> Result<Vec<RemoteValue>, StorageError> {
    let (databases, mut names) = (store.state().databases, Vec::new());
    for batch in batches {
        planner::visit_calls(batch.commands(), |call, _| {
            let keys = call.possible_keys().take(Window::ROUND.count as usize - names.len());
            names.extend(keys.map(|key| name_of(databases.id(call.database), key).to_vec()));
        });
    }
    names.sort_unstable();
    names.dedup();
    store.first_remote_values(&names, Window::ROUND.at_most(FIRST_WINDOW))
}

/// The contents that the commands need whole, and that take more than one request to fetch. Such a command is proposed
/// as an upload, so that each node fetches the values before the command's turn in the log.
pub(crate) fn large_sources(store: &Store, commands: Commands<'_>) -> Vec<ContentId> {
    let mut sources = Vec::new();
    planner::visit_calls(commands, |call, limits| {
        let Some(key) = call.whole_key() else { return };
        let name = name_of(store.database_id(call.database), key);
        if let Ok(Some((content, len))) = store.content_of(&name)
            && len > if content.kind == Kind::String { SAFE_BYTES } else { SAFE_ARGS } as u64
            && !(call.spec.name == "copy" && exceeds_disk(store, &name, limits))
        {
            sources.push(content);
        }
    });
    sources
}

/// Whether a copy of the key is likely to be refused. Fetching its values would then only fill the disk.
fn exceeds_disk(store: &Store, name: &[u8], logged: Usage) -> bool {
    let read = View::pinned(store, store.now_ms(), |view| (view.record(name), disk::total(&view)));
    let (Ok(Some(record)), Ok(total)) = read else { return false };
    record.weight(name) > disk::limits_at(total, logged).disk
}

#[cfg(test)]
mod tests {
    use std::collections::HashSet;

    use adapter_api::batch::CommandBuffer;

    use super::*;
    use crate::embedded::offload::remote::ValueId;
    use crate::embedded::offload::value_ref::ValuePointer;
    use crate::embedded::tests::{around, commit, new_store, put_list, put_remote_list};
    use crate::kiwi::fetcher::mock::put_remote_strings;
    use crate::planner::{CACHE_PARTS, HASH_ROUNDS};

    #[test]
    fn arguments_count_as_keys_up_to_the_length_limit() {
        let (_dir, store) = new_store();
        for key in around(MAX_KEY).map(|len| vec![1; len]) {
            put_remote_strings(&store, [&key], ValuePointer::of(b"v"));
            let mut commands = CommandBuffer::default();
            commands.push(&[b"GET", &key]);
            let batches = [Batch::new(0, 0, [&commands])];
            assert_eq!(first_values(&store, &batches).unwrap().len(), usize::from(key.len() <= MAX_KEY));
        }
    }

    #[test]
    fn a_source_is_prefetched_beyond_the_size_of_one_request() {
        let ((_dir, store), mut rename) = (new_store(), CommandBuffer::default());
        rename.push(&[b"RENAME", b"k", b"to"]);
        for len in around(SAFE_BYTES) {
            commit(&store, |txn| txn.put_string(b"k", &vec![0; len], None));
            assert_eq!(large_sources(&store, rename.commands()).len(), usize::from(len > SAFE_BYTES));
        }
        for count in around(SAFE_ARGS) {
            put_list(&store, count, 1);
            assert_eq!(large_sources(&store, rename.commands()).len(), usize::from(count > SAFE_ARGS));
        }
    }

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
        assert_eq!(around(Window::ROUND.bytes).map(|len| ahead(2, len)), [1, 1, 0]);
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
        let most = Window::SERIES.count;
        assert_eq!(around(most).map(largest), [most - 1, most, most]);
    }

    #[test]
    fn reading_ahead_across_commands_is_limited_by_count_bytes_and_cache_size() {
        let (_dir, store) = new_store();
        let largest = |len: u64, cache_bytes| {
            let (series, window) = (Mutex::default(), Window::client_series(cache_bytes));
            let ahead = |needs: &[RemoteValue]| in_series(&store, needs, &series, window).unwrap();
            largest_window(&store, 2 * Window::CLIENT_SERIES.count, len, ahead)
        };
        assert_eq!(largest(1, u64::MAX), Window::CLIENT_SERIES.count);
        assert_eq!(around(Window::CLIENT_SERIES.bytes).map(|len| largest(len, u64::MAX)), [2, 1, 1]);
        assert_eq!(around(CACHE_PARTS).map(|cache_bytes| largest(1, cache_bytes)), [0, 1, 1]);
    }

    #[test]
    fn reading_ahead_by_rows_stops_after_its_last_round() {
        let ((_dir, store), mut missed, mut after) = (new_store(), MissedRows::default(), None);
        let content = put_remote_list(&store, 100, 1);
        store.lock_and_drain().unwrap();
        for round in 0..=HASH_ROUNDS + 1 {
            let window = missed.in_hash(Window::ROUND.at_most(4));
            let found = window.map(|rows| store.remote_values_near(&content, &mut after, rows).unwrap());
            assert_eq!(
                found.is_none_or(|found| found.is_empty()),
                round == 0 || round > HASH_ROUNDS,
                "{round}"
            );
        }
    }
}
