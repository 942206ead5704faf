//! Changes of long strings. Kiwi rewrites the whole string for every `SETRANGE`.

use std::collections::{BTreeSet, HashMap};
use std::ops::RangeInclusive;

use adapter_api::error::StorageError;
use bytes::Bytes;

use super::{Content, Planner};
use crate::embedded::db::schema::{CHUNK, Family, place_key, split_place_key};
use crate::embedded::offload::dirty_log::DirtyParts;
use crate::embedded::offload::remote::{Part, ValueId};
use crate::embedded::offload::value_ref::Value;
use crate::kiwi::client::Request;
use crate::kiwi::write_behind::send::Job;

/// Strings longer than this stay inline: Kiwi reads a whole string to answer any range of it.
const LONG_STRING: u64 = 16 << 20;

impl Planner<'_, '_> {
    /// Plans the dirty chunks of a string that is already on Kiwi.
    pub(super) fn add_pieces(
        &mut self,
        content: &Content<'_>,
        parts: DirtyParts,
    ) -> Result<(), StorageError> {
        let mut changed = BTreeSet::new();
        for (family, place) in &parts {
            if *family == Family::Chunks && family.version_of(place) == Some(content.version) {
                changed.insert(split_place_key(place)?);
            }
        }
        // This precedes reading the chunks, which a waiting key would repeat at every flush.
        let rewrites = ranges_to_write(&changed, content.len).len() as u64;
        if rewrites > 0 && !self.may_rewrite(content.key, content.len * rewrites) {
            self.defer(content.key, parts);
            return Ok(());
        }
        let mut dirty = BTreeSet::new();
        for number in changed {
            if let Some(stored) = content.row(self.batch, &place_key(content.version, number))?
                && let Value::Inline(_) = Value::decode(&stored)?
            {
                dirty.insert(number);
            }
        }
        let mut requests = Vec::new();
        for pieces in ranges_to_write(&dirty, content.len) {
            let offset = (pieces.start() * CHUNK).to_string();
            let bytes = self.join_pieces(content, pieces)?;
            self.plan.bytes += bytes.len();
            requests.push(Request::new(&[b"SETRANGE", content.key, offset.as_bytes(), &bytes]));
        }
        if !requests.is_empty() {
            self.plan.jobs.push(Job::ordered(requests));
        }
        Ok(())
    }

    /// The bytes of consecutive chunks. Remote ones are fetched, and gaps are zeros.
    fn join_pieces(
        &mut self,
        content: &Content<'_>,
        pieces: RangeInclusive<u64>,
    ) -> Result<Vec<u8>, StorageError> {
        let key = Bytes::copy_from_slice(content.key);
        let id = |number| ValueId { key: key.clone(), part: Part::Piece(content.version, number) };
        let (mut values, mut needs) = (HashMap::new(), Vec::new());
        for number in pieces.clone() {
            let place = place_key(content.version, number).into_vec();
            let Some(stored) = content.row(self.batch, &place)? else { continue };
            match Value::decode(&stored)? {
                Value::Remote(pointer) => needs.push((id(number), pointer)),
                Value::Inline(value) => {
                    values.insert(id(number), Bytes::copy_from_slice(value));
                    self.mark_piece_flushed(content, number, place, value.to_vec());
                }
            }
        }
        if !needs.is_empty() {
            values.extend((self.fetch)(needs)?);
        }
        let mut bytes = Vec::new();
        for (count, number) in (0..).zip(pieces) {
            bytes.resize(count * CHUNK as usize, 0);
            bytes.extend_from_slice(&values.remove(&id(number)).unwrap_or_default());
        }
        Ok(bytes)
    }

    pub(super) fn mark_piece_flushed(
        &mut self,
        content: &Content<'_>,
        number: u64,
        place: Vec<u8>,
        value: Vec<u8>,
    ) {
        if content.len <= LONG_STRING {
            self.mark_flushed(
                content.key,
                Part::Piece(content.version, number),
                Family::Chunks,
                place,
                value,
            );
        }
    }
}

/// The runs of dirty chunks, or one range over all of them if sending it costs less than the rewrites that it saves.
fn ranges_to_write(dirty: &BTreeSet<u64>, string_len: u64) -> Vec<RangeInclusive<u64>> {
    let mut runs: Vec<RangeInclusive<u64>> = Vec::new();
    for &number in dirty {
        match runs.last_mut() {
            Some(run) if run.end() + 1 == number => *run = *run.start()..=number,
            _ => runs.push(number..=number),
        }
    }
    match dirty.first().zip(dirty.last()) {
        Some((&first, &last)) if (runs.len() as u64 - 1) * string_len > 2 * (last - first) * CHUNK => {
            std::iter::once(first..=last).collect()
        }
        _ => runs,
    }
}

#[cfg(test)]
mod tests {
    use super::super::tests::plans;
    use super::*;
    use crate::embedded::tests::{around, commit, new_store};

    #[test]
    fn strings_are_evicted_up_to_the_length_limit() {
        let (_dir, store) = new_store();
        for len in around(LONG_STRING) {
            commit(&store, |txn| txn.write_string(b"k", len - 1, b"x"));
            assert_eq!(plans(&store, None, DirtyParts::new())[0].flushed.is_empty(), len > LONG_STRING);
        }
    }
}
