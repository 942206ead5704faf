//! Writing sets and sorted sets.

use adapter_api::error::Outcome;
use adapter_api::keyspace::{Direction, Flow, Kind, ScoreStart};
use bytes::Bytes;

use crate::embedded::db::schema::{Family, MIDDLE, Record, decode_score, meta_key, record_key, score_entry};
use crate::embedded::keyspace::members::Collection;
use crate::embedded::keyspace::packing::{PackLimit, Put};
use crate::embedded::keyspace::tree::TreeMut;
use crate::embedded::keyspace::txn::{MAX_POINT_DELETES, Txn};
use crate::embedded::offload::value_ref::{NO_VALUE, Value};

/// The length of a stored score.
const SCORE: u64 = size_of::<f64>() as u64;

/// A member and its score.
type Scored = (Bytes, f64);

impl<'s> Txn<'s> {
    /// Puts a member of a set. Returns whether it is new.
    pub(crate) fn put_member(&mut self, key: &[u8], member: &[u8]) -> Outcome<bool> {
        let (old, mut set) = self.open(key, Kind::Set)?;
        if self.member(&set, member, |_| ())?.is_some() {
            return Ok(false);
        }
        let put = Put { name: member, given: Some(b""), stored: Vec::new(), replaces: None };
        self.admit(&mut set, &put)?;
        self.put_element(&mut set, put)?;
        self.close(key, old, set)?;
        Ok(true)
    }

    /// Removes a member of a set. Returns whether it existed.
    pub(crate) fn remove_member(&mut self, key: &[u8], member: &[u8]) -> Outcome<bool> {
        let Some(mut set) = self.open_existing(key)? else { return Ok(false) };
        if self.member(&set, member, |_| ())?.is_none() {
            return Ok(false);
        }
        let old = set.record;
        self.remove_element(&mut set, member, 0)?;
        self.close(key, Some(old), set)?;
        Ok(true)
    }

    /// Removes existing members of a set.
    pub(crate) fn remove_members(&mut self, key: &[u8], members: &[Bytes]) -> Outcome<()> {
        let Some(mut set) = self.open_existing(key)?.filter(|_| !members.is_empty()) else { return Ok(()) };
        self.source.gathered.count_changes(self.database.get(), members.len() - 1);
        let old = set.record;
        members.iter().try_for_each(|member| self.remove_element(&mut set, member, 0))?;
        self.close(key, Some(old), set)
    }

    /// Puts a member of a sorted set. Returns its previous score.
    pub(crate) fn put_score(&mut self, key: &[u8], member: &[u8], score: f64) -> Outcome<Option<f64>> {
        debug_assert!(!score.is_nan(), "a score must be a number");
        // Adding zero turns -0.0 into 0.0.
        let score = score + 0.0;
        let (old, mut set) = self.open(key, Kind::SortedSet)?;
        let before = self.member(&set, member, decode_score)?.transpose()?;
        if before == Some(score) {
            return Ok(before);
        }
        self.set_score(&mut set, member, before, score)?;
        self.close(key, old, set)?;
        Ok(before)
    }

    fn set_score(
        &mut self,
        set: &mut Collection,
        member: &[u8],
        before: Option<f64>,
        score: f64,
    ) -> Outcome<()> {
        // Decided first: the counts of the record do not add up while the member is moved.
        let has_rows = set.record.has_score_rows() || !self.source.state.is_extended;
        let bytes = score.to_be_bytes();
        let put = Put {
            name: member,
            given: Some(&bytes),
            stored: bytes.to_vec(),
            replaces: before.map(|_| SCORE),
        };
        self.admit(set, &put)?;
        self.put_element(set, put)?;
        if set.packed.is_none() {
            if let Some(before) = before {
                self.unindex_score(set, &score_entry(before, member), has_rows)?;
            }
            self.index_score(set, &score_entry(score, member), has_rows)?;
        }
        Ok(())
    }

    /// Removes a member of a sorted set. Returns its score.
    pub(crate) fn remove_score(&mut self, key: &[u8], member: &[u8]) -> Outcome<Option<f64>> {
        let Some(mut set) = self.open_existing(key)? else { return Ok(None) };
        let Some(score) = self.member(&set, member, decode_score)?.transpose()? else { return Ok(None) };
        let old = set.record;
        self.unset_score(&mut set, member, score)?;
        self.close(key, Some(old), set)?;
        Ok(Some(score))
    }

    fn unset_score(&mut self, set: &mut Collection, member: &[u8], score: f64) -> Outcome<()> {
        let has_rows = set.record.has_score_rows();
        self.remove_element(set, member, SCORE)?;
        if set.packed.is_none() {
            self.unindex_score(set, &score_entry(score, member), has_rows)
        } else {
            Ok(())
        }
    }

    /// Removes members with consecutive ranks. If they are most of the set, the others move to a new version instead.
    pub(crate) fn remove_scores(&mut self, key: &[u8], members: &[Scored]) -> Outcome<()> {
        let Some(mut set) = self.open_existing(key)?.filter(|_| !members.is_empty()) else { return Ok(()) };
        self.source.gathered.count_changes(self.database.get(), members.len() - 1);
        let old = set.record;
        if let Some(kept) = self.smaller_rest(&set, members)? {
            self.source.drop_content(&old)?;
            set.version = self.source.new_version();
            set.record =
                Record { version: Some(set.version), len: 0, bytes: 0, ranked: 0, head: MIDDLE, ..old };
            kept.iter().try_for_each(|(member, score)| self.set_score(&mut set, member, None, *score))?;
        } else if set.packed.is_none() && !set.record.has_score_rows() {
            members.iter().try_for_each(|(member, _)| self.remove_element(&mut set, member, SCORE))?;
            let entry = |at: usize| score_entry(members[at].1, &members[at].0);
            // The members may come in either order.
            let last = members.len() - 1;
            let is_ascending = last == 0 || entry(0) < entry(last);
            self.tree(&mut set)
                .remove_range(members.len(), |at| entry(if is_ascending { at } else { last - at }))?;
        } else {
            members.iter().try_for_each(|(member, score)| self.unset_score(&mut set, member, *score))?;
        }
        self.close(key, Some(old), set)
    }

    /// The members outside a long range, if they are fewer and take no more than twice its bytes.
    fn smaller_rest(&self, set: &Collection, range: &[Scored]) -> Outcome<Option<Vec<Scored>>> {
        if range.len() as u64 <= MAX_POINT_DELETES.max(set.record.len / 2) || set.packed.is_some() {
            return Ok(None);
        }
        let ends = [&range[0].0, &range[range.len() - 1].0];
        let (mut kept, mut bytes) = (Vec::new(), 0);
        let limit = 2 * range.iter().map(|(member, _)| member.len()).sum::<usize>();
        for direction in [Direction::Forward, Direction::Backward] {
            let _ = self.scan_scores(set, ScoreStart::Edge, direction, &mut |member, score| {
                if bytes > limit || ends.iter().any(|end| *end == member) {
                    return Flow::Break(());
                }
                bytes += member.len();
                kept.push((Bytes::copy_from_slice(member), score));
                Flow::Continue(())
            })?;
        }
        Ok((bytes <= limit).then_some(kept))
    }

    fn index_score(&mut self, set: &mut Collection, entry: &[u8], has_rows: bool) -> Outcome<()> {
        if self.is_score_row(set, entry, has_rows)? {
            return self.source.insert(Family::Scores, record_key(set.version, entry), Vec::new());
        }
        self.tree(set).insert(entry)
    }

    fn unindex_score(&mut self, set: &mut Collection, entry: &[u8], has_rows: bool) -> Outcome<()> {
        if self.is_score_row(set, entry, has_rows)? {
            return self.source.delete(Family::Scores, record_key(set.version, entry));
        }
        self.tree(set).remove(entry)
    }

    pub(crate) fn tree<'t>(&'t mut self, set: &'t mut Collection) -> TreeMut<'t, 's> {
        TreeMut { overlay: &mut self.source, version: set.version, record: &mut set.record }
    }

    /// Packs a collection that fits its record, or moves the lowest score rows of a sorted set, at most `most`, into its
    /// tree. No command can tell: the revision stays and no event is raised. Returns whether score rows are left.
    pub(crate) fn convert(&mut self, key: &[u8], most: usize) -> Outcome<bool> {
        let is_due = |record: &Record| record.has_score_rows() || record.could_be_packed();
        let set = self.open_existing(key)?.filter(|set| is_due(&set.record));
        let Some(mut set) = set.filter(|_| self.source.state.is_extended) else { return Ok(false) };
        let old = set.record;
        self.pack_within(&mut set, PackLimit::WHOLE)?;
        if set.record.has_score_rows() {
            self.move_score_rows(&mut set, most)?;
        }
        let new = Record { is_extended: true, ..set.record };
        self.forget_last();
        self.count_weight(key, Some(&old), Some(&new));
        let body = set.packed.as_ref().map_or(NO_VALUE, |body| Value::Inline(body));
        self.source.put(Family::Meta, meta_key(key), new.encode(body))?;
        Ok(new.has_score_rows())
    }
}
