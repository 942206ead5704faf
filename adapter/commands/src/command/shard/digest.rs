//! Compares the copy with its source, a range of keys at a time, while the source still accepts writes.
//!
//! Both sides read a snapshot at the same offset of the tail. The digest is that of snapshot streams, so it shares no
//! code with the copy.

use adapter_api::effects::is_visible;
use adapter_api::error::{Outcome, StorageError};
use adapter_api::keyspace::{Flow, Keyspace, Kind, MAX_DATABASES, Point};
use adapter_api::shard::{Slots, Verified};
use adapter_api::snapshot::{ContentSink, Digest, DigestBuilder, Item, KeyHead, SliceStart, walk_key};
use serde::{Deserialize, Serialize};

use super::sender::KEY_BYTES;
use super::shift::Shift;
use crate::command::slot;

/// The keys of some slots within a range.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Comparison {
    /// The slots.
    pub slots: Slots,
    /// The first position.
    pub from: SliceStart,
    /// The end of the range.
    pub until: Verified,
}

impl Comparison {
    /// The digest of the source's keys, as the target should have them. Ends the range once it has about `max_bytes`.
    pub fn of_source(&mut self, view: &dyn Keyspace, shift_ms: i64, max_bytes: usize) -> Outcome<Digest> {
        let (digest, end) = self.read(view, Shift(shift_ms), max_bytes as u64)?;
        self.until = end;
        Ok(digest)
    }

    /// The digest of the target's keys.
    pub fn of_target(&self, view: &dyn Keyspace) -> Outcome<Digest> {
        self.read(view, Shift(0), u64::MAX).map(|(digest, _)| digest)
    }

    fn read(&self, view: &dyn Keyspace, shift: Shift, max_bytes: u64) -> Outcome<(Digest, Verified)> {
        let mut sink = Shifted { digest: DigestBuilder::default(), shift, is_stream: false };
        let (mut visited, mut last, mut end) = (0, None, None);
        let databases = view.database_sizes()?.into_iter().map(|size| size.database);
        for database in databases.filter(|database| (self.from.database..MAX_DATABASES).contains(database)) {
            view.select(database);
            sink.put(Item::Database(database))?;
            let (first, mut walked) =
                (if database == self.from.database { self.from.point } else { 0 }, Ok(()));
            view.visit_keys(Point(first), &mut |Point(point), key, meta| {
                let at = SliceStart { database, point };
                let is_full =
                    visited + sink.digest.weight() >= max_bytes && last.is_some_and(|last| last != at);
                if is_full || Verified::Before(at) >= self.until {
                    end = Some(self.until.min(Verified::Before(at)));
                    return Flow::Break(());
                }
                (visited, last) = (visited + KEY_BYTES as u64, Some(at));
                if is_visible(database, key) && self.slots.contains(slot::of(key)) {
                    walked = walk_key(view, key, meta, &mut sink);
                }
                if walked.is_ok() { Flow::Continue(()) } else { Flow::Break(()) }
            })?;
            walked?;
            if end.is_some() {
                break;
            }
        }
        Ok((sink.digest.digest(), end.unwrap_or(self.until)))
    }
}

/// A digest of content with converted times.
struct Shifted {
    digest: DigestBuilder,
    shift: Shift,
    is_stream: bool,
}

impl ContentSink for Shifted {
    fn put(&mut self, item: Item<'_>) -> Result<(), StorageError> {
        let Self { digest, shift, is_stream } = self;
        match item {
            Item::Key { head, key } => {
                *is_stream = head.kind == Kind::Stream;
                digest.begin_key(&KeyHead { deadline: shift.deadline(head.deadline), ..head }, key)
            }
            Item::TimedField(field, value, deadline) => {
                digest.put(Item::TimedField(field, value, shift.time(deadline)))
            }
            Item::Record(name, record) if *is_stream => {
                digest.put(Item::Record(name, &shift.stream_record(name, record)?))
            }
            item => digest.put(item),
        }
    }
}
