//! Reading a sorted set in the order of scores.
//!
//! An unpacked set has its members in a [tree](super::tree). One from an older store may have the higher ones in
//! [rows](crate::legacy) instead.

use adapter_api::error::Outcome;
use adapter_api::keyspace::{Direction, Flow, ScoreStart, ScoreVisitor};
use bytes::Bytes;

use crate::embedded::db::entries::{Entries, Entry};
use crate::embedded::db::schema::{KeyBuf, decode_score, score_entry, score_order, split_score_entry};
use crate::embedded::keyspace::members::Collection;
use crate::embedded::keyspace::reader::Reader;
use crate::embedded::keyspace::tree::Tree;
use crate::embedded::keyspace::typed::TypedKeyspace;

impl<S: Reader> TypedKeyspace<S> {
    /// Looks up a sorted set, and requests its conversion to a tree if it still has score rows.
    pub(super) fn sorted_set(&self, name: &[u8]) -> Outcome<Option<Collection>> {
        let set = self.members(name)?;
        let store = self.source.store();
        if set.as_ref().is_some_and(|set| set.record.has_score_rows()) && store.is_extended() {
            store.chores.request_conversion(name);
        }
        Ok(set)
    }

    pub(crate) fn tree_of(&self, set: &Collection) -> Tree<'_, S> {
        Tree { source: &self.source, version: set.version }
    }

    /// Visits the members in the order of (score, member).
    pub(super) fn scan_scores(
        &self,
        set: &Collection,
        start: ScoreStart<'_>,
        direction: Direction,
        visit: &mut ScoreVisitor<'_>,
    ) -> Outcome<Flow> {
        let bound = bound_of(start, direction);
        let bound = bound.as_deref();
        if let Some(body) = &set.packed {
            let is_before = |entry: &Entry<'_>| {
                bound.map_or(direction == Direction::Backward, |bound| is_packed_before(entry, bound))
            };
            let visit = |entry: Entry<'_>| Ok(visit(entry.key, decode_score(entry.value)?));
            return Entries::of(body).walk(direction, is_before, visit);
        }
        let visit = &mut |entry: &[u8]| split_score_entry(entry).map(|(score, member)| visit(member, score));
        let mut parts = [(true, set.record.ranked > 0), (false, set.record.has_score_rows())];
        if direction == Direction::Backward {
            parts.reverse();
        }
        for (is_tree, _) in parts.into_iter().filter(|(_, exists)| *exists) {
            let flow = if is_tree {
                self.tree_of(set).scan(bound, direction, visit)?
            } else {
                self.scan_score_rows(set, bound, direction, visit)?
            };
            if flow.is_break() {
                return Ok(flow);
            }
        }
        Ok(Flow::Continue(()))
    }

    /// The number of members before (score, member); none unless the set has a tree with all of them.
    pub(super) fn tree_rank(&self, set: &Collection, score: f64, member: &[u8]) -> Outcome<Option<u64>> {
        let is_whole = set.record.ranked == set.record.len;
        is_whole.then(|| self.tree_of(set).rank(&score_entry(score, member))).transpose()
    }

    /// The member at a rank; none unless the tree has it.
    pub(super) fn tree_select(&self, set: &Collection, rank: u64) -> Outcome<Option<(Bytes, f64)>> {
        if rank >= set.record.ranked {
            return Ok(None);
        }
        let entry = self.tree_of(set).select(rank)?;
        let (score, member) = split_score_entry(&entry)?;
        Ok(Some((Bytes::copy_from_slice(member), score)))
    }
}

/// The inclusive lower bound of a forward scan, or the exclusive upper bound of a backward scan.
fn bound_of(start: ScoreStart<'_>, direction: Direction) -> Option<KeyBuf> {
    Some(match (start, direction) {
        (ScoreStart::Edge, _) => return None,
        (ScoreStart::Score(score), Direction::Forward) => score_entry(score, b""),
        (ScoreStart::Element(score, member), Direction::Forward) => score_entry(score, member),
        // Infinity has the largest order, so adding 1 cannot overflow.
        (ScoreStart::Score(score), Direction::Backward) => {
            KeyBuf::from(&(score_order(score) + 1).to_be_bytes())
        }
        (ScoreStart::Element(score, member), Direction::Backward) => {
            let mut end = score_entry(score, member);
            end.push(0);
            end
        }
    })
}

/// Whether a packed member sorts before a bound. One with a corrupt score does not, so its visit reports it.
fn is_packed_before(entry: &Entry<'_>, bound: &[u8]) -> bool {
    let (Ok(score), Some((order, member))) = (decode_score(entry.value), bound.split_first_chunk()) else {
        return false;
    };
    (score_order(score), entry.key) < (u64::from_be_bytes(*order), member)
}
