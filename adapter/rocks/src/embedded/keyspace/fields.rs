//! Writing hashes: fields, their deadlines, and the deadline index.
//!
//! A field's deadline is stored with its value, so that a read needs one look-up. An unpacked hash also indexes its
//! fields by deadline, for active expiry. The hash's record holds the number of fields with a deadline, and the
//! earliest and latest deadline. A hash without deadlines stores none of this.

use adapter_api::error::{Outcome, Stop};
use adapter_api::keyspace::{Direction, Flow, Kind};

use crate::embedded::db::key_range::KeyRange;
use crate::embedded::db::names::split_name;
use crate::embedded::db::schema::{
    Family, TimedFields, after_field_deadline, field_deadline_key, split_field_deadline_key,
};
use crate::embedded::error::damaged;
use crate::embedded::keyspace::members::{Collection, timed_fields};
use crate::embedded::keyspace::packing::Put;
use crate::embedded::keyspace::reader::Reader;
use crate::embedded::keyspace::txn::Txn;
use crate::embedded::offload::value_ref::Value;

/// Whether overwriting a field preserves its deadline.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum OldDeadline {
    Drop,
    Keep,
}

impl Txn<'_> {
    /// Puts a field. Returns whether it is new.
    pub(crate) fn put_field(
        &mut self,
        key: &[u8],
        field: &[u8],
        value: &[u8],
        old_deadline: OldDeadline,
    ) -> Outcome<bool> {
        let (old, mut hash) = self.open(key, Kind::Hash)?;
        let before = self.stored_field(&hash, field)?;
        let deadline = before.and_then(|(deadline, _)| deadline);
        let has_expired = deadline.is_some_and(|deadline| deadline <= self.now_ms);
        if has_expired {
            self.notify_field_expired(key);
        }
        let kept = deadline.filter(|_| old_deadline == OldDeadline::Keep && !has_expired);
        let stored = Value::Inline(value).encode_until(kept);
        let put = Put { name: field, given: Some(value), stored, replaces: before.map(|(_, length)| length) };
        self.admit(&mut hash, &put)?;
        self.put_element(&mut hash, put)?;
        if let Some(deadline) = deadline.filter(|_| kept.is_none()) {
            self.unindex_field(&mut hash, deadline, field)?;
        }
        self.close(key, old, hash)?;
        Ok(before.is_none() || has_expired)
    }

    /// Removes a field. Returns whether it existed.
    pub(crate) fn remove_field(&mut self, key: &[u8], field: &[u8]) -> Outcome<bool> {
        let Some(mut hash) = self.open_existing(key)? else { return Ok(false) };
        let Some((deadline, length)) = self.stored_field(&hash, field)? else { return Ok(false) };
        if deadline.is_some_and(|deadline| deadline <= self.now_ms) {
            return Ok(false);
        }
        let old = hash.record;
        self.remove_element(&mut hash, field, length)?;
        if let Some(deadline) = deadline {
            self.unindex_field(&mut hash, deadline, field)?;
        }
        self.close(key, Some(old), hash)?;
        Ok(true)
    }

    /// Sets or clears the deadline of a field that exists.
    pub(crate) fn set_field_deadline(
        &mut self,
        key: &[u8],
        field: &[u8],
        deadline: Option<u64>,
    ) -> Outcome<()> {
        let Some(mut hash) = self.open_existing(key)? else { return Ok(()) };
        let decode = |bytes: &[u8]| {
            let (before, value) = Value::decode_timed(bytes)?;
            Ok::<_, Stop>((before, value.len(), value.encode_until(deadline)))
        };
        let Some((before, length, stored)) = self.member(&hash, field, decode)?.transpose()? else {
            return Ok(());
        };
        if before.is_some_and(|before| before <= self.now_ms) {
            return Ok(());
        }
        let old = hash.record;
        self.put_element(&mut hash, Put { name: field, given: None, stored, replaces: Some(length) })?;
        if let Some(before) = before {
            self.unindex_field(&mut hash, before, field)?;
        }
        if let Some(deadline) = deadline {
            self.index_field(&mut hash, deadline, field)?;
        }
        self.close(key, Some(old), hash)
    }

    /// Removes up to `limit` expired fields from a hash that still has live ones. Returns the number removed.
    pub(crate) fn reap_fields(&mut self, key: &[u8], limit: u64) -> Outcome<u64> {
        let Some(mut hash) = self.open_existing(key)? else { return Ok(0) };
        let old = hash.record;
        if !old.has_due_fields(self.now_ms) || limit == 0 {
            return Ok(0);
        }
        let mut due = Vec::new();
        self.scan_due_fields(&hash, &mut |deadline, field| {
            due.push((deadline, field.to_vec()));
            Ok(if (due.len() as u64) < limit { Flow::Continue(()) } else { Flow::Break(()) })
        })?;
        for (deadline, field) in &due {
            let length = self.stored_field(&hash, field)?.map_or(0, |(_, length)| length);
            self.remove_element(&mut hash, field, length)?;
            self.forget_deadline(&mut hash, *deadline, field)?;
            self.source.gathered.field_reaped(self.database.get(), split_name(key).1, field);
        }
        self.find_ends(&mut hash)?;
        self.close(key, Some(old), hash)?;
        Ok(due.len() as u64)
    }

    /// Adds a field's deadline to the index and to the record's summary.
    fn index_field(&mut self, hash: &mut Collection, deadline: u64, field: &[u8]) -> Outcome<()> {
        if hash.packed.is_none() {
            self.source.insert(
                Family::Scores,
                field_deadline_key(hash.version, deadline, field),
                Vec::new(),
            )?;
        }
        let TimedFields { count, first, last } = hash.record.timed;
        hash.record.timed = match count {
            0 => TimedFields { count: 1, first: deadline, last: deadline },
            _ => TimedFields { count: count + 1, first: first.min(deadline), last: last.max(deadline) },
        };
        Ok(())
    }

    /// Removes a field's deadline from the index and the summary. Call it after changing the field.
    fn unindex_field(&mut self, hash: &mut Collection, deadline: u64, field: &[u8]) -> Outcome<()> {
        self.forget_deadline(hash, deadline, field)?;
        let TimedFields { first, last, .. } = hash.record.timed;
        if deadline != first && deadline != last {
            return Ok(());
        }
        // Fields often share a deadline. Seeking from this field avoids the tombstones of those removed before it.
        if hash.packed.is_none() {
            let after = field_deadline_key(hash.version, deadline, field);
            let same = KeyRange::new(after, after_field_deadline(hash.version, deadline));
            if self.end_of(&same, Direction::Forward)?.is_some() {
                return Ok(());
            }
        }
        self.find_ends(hash)
    }

    fn forget_deadline(&mut self, hash: &mut Collection, deadline: u64, field: &[u8]) -> Outcome<()> {
        hash.record.timed.count = hash.record.timed.count.saturating_sub(1);
        if hash.packed.is_some() {
            return Ok(());
        }
        self.source.delete(Family::Scores, field_deadline_key(hash.version, deadline, field))
    }

    /// Recomputes the earliest and latest deadline, which lie within the previous bounds.
    fn find_ends(&self, hash: &mut Collection) -> Outcome<()> {
        let (version, timed) = (hash.version, &mut hash.record.timed);
        if timed.count == 0 {
            *timed = TimedFields::default();
            return Ok(());
        }
        let ends = match &hash.packed {
            Some(body) => {
                let deadlines = timed_fields(body)?.into_iter().map(|(deadline, _)| deadline);
                deadlines.clone().min().zip(deadlines.max())
            }
            None => {
                // Scan only within the previous bounds. Outside them there are only tombstones.
                let start = field_deadline_key(version, timed.first, b"");
                let range = KeyRange::new(start, after_field_deadline(version, timed.last));
                self.end_of(&range, Direction::Forward)?.zip(self.end_of(&range, Direction::Backward)?)
            }
        };
        (timed.first, timed.last) = ends.ok_or_else(|| damaged("the index of a hash's deadlines"))?;
        Ok(())
    }

    /// The first deadline in a range of the index, in the given direction.
    fn end_of(&self, range: &KeyRange, direction: Direction) -> Outcome<Option<u64>> {
        let mut found = None;
        let _ = self.source.scan(Family::Scores, range, direction, &mut |place, _| {
            found = Some(split_field_deadline_key(place)?.0);
            Ok(Flow::Break(()))
        })?;
        Ok(found)
    }
}
