//! Whole long strings, and hashes, sets and sorted sets: all of the content, or only the dirty parts.

use std::ops::ControlFlow;

use adapter_api::error::StorageError;
use adapter_api::keyspace::Kind;
use adapter_commands::command::number::format_f64;

use super::pipeline::Pipeline;
use super::{Content, Planner};
use crate::embedded::db::schema::{CHUNK, Family, decode_score, split_member_key, split_place_key};
use crate::embedded::offload::dirty_log::DirtyParts;
use crate::embedded::offload::placement::Placement;
use crate::embedded::offload::remote::Part;
use crate::embedded::offload::value_ref::StoredValue;
use crate::kiwi::client::Request;

/// Bytes of one key's new content per batch.
const NEW_CONTENT_BYTES: usize = 4 << 20;
/// What infinite scores are clamped to: Kiwi refuses them.
const INFINITE_SCORE: f64 = f64::MAX;

impl Planner<'_, '_> {
    /// Plans the transfer of a key's content, from the start or resuming after the row key `upto`.
    pub(super) fn add_content(
        &mut self,
        content: &Content<'_>,
        upto: Option<&[u8]>,
    ) -> Result<(), StorageError> {
        let mut pipeline = Pipeline::new(content);
        if upto.is_none() {
            pipeline.requests.push(Request::new(&[b"DEL", content.key]));
        }
        // A string is written in one go: Kiwi would rewrite all of it for every part.
        let max_bytes = if content.kind == Kind::String { usize::MAX } else { NEW_CONTENT_BYTES };
        let mut last: Option<Vec<u8>> = None;
        let mut items = Vec::new();
        let mut bytes = 0;
        content.scan(self.batch, upto, &mut |place, stored| {
            if bytes >= max_bytes {
                return Ok(ControlFlow::Break(()));
            }
            bytes += place.len() + stored.len();
            items.push((place.to_vec(), stored.to_vec()));
            last = Some(place.to_vec());
            Ok(ControlFlow::Continue(()))
        })?;
        let complete = bytes < max_bytes;
        for (place, stored) in items {
            if !matches!(content.kind, Kind::Set | Kind::SortedSet)
                && StoredValue::decode(&stored)? == StoredValue::Remote
            {
                return Err(StorageError::Corrupt(
                    "a value is missing from both Kiwi and the index".to_owned(),
                ));
            }
            self.put(&mut pipeline, place, Some(&stored))?;
        }
        self.plan.bytes += bytes;
        self.plan.jobs.extend(pipeline.finish());
        let upto = if complete { None } else { last };
        if upto.is_some() {
            self.defer(content.key, DirtyParts::new());
        }
        let placement = Placement {
            version: content.version,
            kind: content.kind,
            head: 0,
            len: 0,
            upto,
            pending_op: None,
        };
        self.plan.placements.push((content.key.to_vec(), Some(placement)));
        Ok(())
    }

    /// Plans the dirty parts of content that is already on Kiwi.
    pub(super) fn add_parts(
        &mut self,
        content: &Content<'_>,
        placement: &Placement,
        parts: DirtyParts,
    ) -> Result<(), StorageError> {
        let family = content.family();
        let is_there = |place: &[u8]| placement.upto.as_ref().is_none_or(|upto| place <= upto.as_slice());
        let mut pipeline = Pipeline::new(content);
        let mut remaining = DirtyParts::new();
        for (changed, place) in parts {
            if self.is_full() {
                remaining.insert((changed, place));
            } else if changed == family && family.version_of(&place) == Some(content.version) {
                let stored = content.row(self.batch, &place)?;
                // A removal is always sent: an adopted Kiwi has content beyond what was flushed.
                if stored.is_some() && !is_there(&place) {
                    continue;
                }
                self.plan.names += 1;
                self.plan.bytes += place.len() + stored.as_ref().map_or(0, Vec::len);
                self.put(&mut pipeline, place, stored.as_deref())?;
            }
        }
        self.plan.jobs.extend(pipeline.finish());
        if !remaining.is_empty() {
            self.defer(content.key, remaining);
        }
        match &placement.upto {
            Some(upto) => self.add_content(content, Some(upto)),
            None => Ok(()),
        }
    }

    /// Plans the write of one row, or its deletion if `stored` is `None`.
    fn put(
        &mut self,
        pipeline: &mut Pipeline<'_>,
        place: Vec<u8>,
        stored: Option<&[u8]>,
    ) -> Result<(), StorageError> {
        let content = pipeline.content;
        match content.kind {
            Kind::String => {
                let Some(StoredValue::Inline(value)) = stored.map(StoredValue::decode).transpose()? else {
                    return Ok(());
                };
                let number = split_place_key(&place)?;
                pipeline.write_piece(number * CHUNK, &value);
                self.mark_piece_flushed(content, number, place, value);
            }
            Kind::Hash => {
                let field = split_member_key(&place)?.1.to_vec();
                match stored.map(StoredValue::decode).transpose()? {
                    None => pipeline.removes.push(&[&field]),
                    Some(StoredValue::Remote) => {}
                    Some(StoredValue::Inline(value)) => {
                        pipeline.puts.push(&[&field, &value]);
                        // Kiwi truncates long values and corrupts non-UTF-8 values in its replies, so those stay
                        // inline.
                        if value.len() <= self.inline.reply && std::str::from_utf8(&value).is_ok() {
                            let part = Part::Field(content.version, field.into());
                            self.mark_flushed(content.key, part, Family::Fields, place, value);
                        }
                    }
                }
            }
            Kind::Set => {
                let member = split_member_key(&place)?.1;
                match stored {
                    None => pipeline.removes.push(&[member]),
                    Some(_) => pipeline.add_to_set(member),
                }
            }
            Kind::SortedSet => {
                let member = split_member_key(&place)?.1;
                match stored {
                    None => pipeline.removes.push(&[member]),
                    Some(stored) => {
                        let score = decode_score(stored)?;
                        let score = format_f64(score.clamp(-INFINITE_SCORE, INFINITE_SCORE));
                        pipeline.puts.push(&[score.as_bytes(), member]);
                    }
                }
            }
            Kind::List
            | Kind::Stream
            | Kind::Json
            | Kind::VectorSet
            | Kind::RedisBloom
            | Kind::ValkeyBloom => {}
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use adapter_api::keyspace::KeyspaceMut;

    use super::super::tests::plans;
    use super::*;
    use crate::embedded::db::schema::member_key;
    use crate::embedded::tests::{around, commit, new_store};

    #[test]
    fn new_content_around_the_batch_limit_is_sent_once_and_completed() {
        let (_dir, store) = new_store();
        for bytes in around(NEW_CONTENT_BYTES) {
            let value = vec![0; bytes - member_key(0, b"f").len() - 1];
            commit(&store, |txn| txn.hash_put(b"k", b"f", &value));
            let plans = plans(&store, None, DirtyParts::new());
            let sent: Vec<_> = plans.iter().map(|plan| plan.bytes).collect();
            assert_eq!(sent, if bytes < NEW_CONTENT_BYTES { vec![bytes] } else { vec![bytes, 0] });
            assert!(matches!(plans.last().unwrap().placements[0].1, Some(Placement { upto: None, .. })));
        }
    }
}
