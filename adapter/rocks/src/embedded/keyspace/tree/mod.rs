//! A counted B+tree of keys: the members of a sorted set in the order of scores.
//!
//! ```text
//! page  := level u8 | entry*
//! entry := leaf (level 0): the key, no value
//!          inner page:     the separator, then child id u64 | keys under the child u64
//! ```
//! A page is a row of the chunks family under (version, page id), and [`ROOT`] is always the root. Pages are found by
//! point look-ups, so no operation steps over a tombstone, and the counts make ranks logarithmic. An inner page's first
//! separator equals the page's own in its parent, and is never compared. The shape of a tree is local to a node.

mod write;

use adapter_api::error::Outcome;
use adapter_api::keyspace::{Direction, Flow};

use crate::embedded::db::entries::{Entries, Entry, Malformed};
use crate::embedded::db::row::compare;
use crate::embedded::db::schema::{Family, decode_score, member_key, place_key, score_entry};
use crate::embedded::error::damaged;
use crate::embedded::keyspace::reader::Reader;

pub(super) use write::TreeMut;

/// The id of the root page.
const ROOT: u64 = 0;
/// Bytes of a page before its entries.
const HEADER: usize = 1;
/// No tree is this deep, unless it is corrupt.
const MAX_LEVELS: usize = 64;

/// The callback of a scan, given a key.
pub(super) type KeyVisitor<'v> = dyn FnMut(&[u8]) -> Outcome<Flow> + 'v;

/// The value of an inner page's entry.
#[derive(Clone, Copy, Debug)]
struct Child {
    id: u64,
    count: u64,
}

impl Child {
    fn of(entry: &Entry<'_>) -> Result<Self, Malformed> {
        let both = u128::from_be_bytes(entry.value.try_into().map_err(|_| Malformed)?);
        Ok(Self { id: (both >> 64) as u64, count: both as u64 })
    }

    fn encode(self) -> [u8; 16] {
        (u128::from(self.id) << 64 | u128::from(self.count)).to_be_bytes()
    }
}

fn is_leaf(page: &[u8]) -> bool {
    page.first() == Some(&0)
}

fn entries(page: &[u8]) -> Entries<'_> {
    Entries::from(page, HEADER)
}

/// The first eight bytes of a separator, padded with zeros. The child follows it in the page, so one load reads them
/// whatever the separator's length.
#[inline]
fn leading_word(page: &[u8], entry: &Entry<'_>) -> Result<u64, Malformed> {
    let start = entry.end - entry.value.len() - entry.key.len();
    let word = u64::from_be_bytes(*page[start..].first_chunk().ok_or(Malformed)?);
    Ok(word & !u64::MAX.unbounded_shr(8 * entry.key.len().min(8) as u32))
}

/// The entry of an inner page under which a key belongs. `skipped` is called for each entry before it.
fn child_for<'p>(
    page: &'p [u8],
    key: &[u8],
    mut skipped: impl FnMut(&Entry<'p>) -> Result<(), Malformed>,
) -> Result<Entry<'p>, Malformed> {
    let wanted = u64::from_be_bytes(std::array::from_fn(|at| key.get(at).copied().unwrap_or(0)));
    let mut rest = entries(page);
    let mut found = rest.next().ok_or(Malformed)??;
    for entry in rest {
        let entry = entry?;
        let word = leading_word(page, &entry)?;
        if word > wanted || word == wanted && compare(entry.key, key).is_gt() {
            break;
        }
        skipped(&found)?;
        found = entry;
    }
    Ok(found)
}

/// Reads a member, and the pages on the way to its score and to `new_score`.
pub(crate) fn read_paths(
    source: &impl Reader,
    version: u64,
    member: &[u8],
    new_score: Option<f64>,
) -> Outcome<()> {
    let score = source.get(Family::Members, &member_key(version, member), decode_score)?.transpose()?;
    let tree = Tree { source, version };
    score.into_iter().chain(new_score).try_for_each(|score| tree.rank(&score_entry(score, member)).map(drop))
}

/// A step of a descent.
enum Step<T> {
    Down(u64),
    Found(T),
}

/// Read access to a non-empty tree.
pub(crate) struct Tree<'r, R> {
    pub(super) source: &'r R,
    pub(super) version: u64,
}

impl<R: Reader> Tree<'_, R> {
    fn page<T>(&self, id: u64, read: impl FnOnce(&[u8]) -> Outcome<T>) -> Outcome<T> {
        let found = self.source.get(Family::Chunks, &place_key(self.version, id), read)?;
        found.ok_or_else(|| damaged("the tree of a sorted set"))?
    }

    fn descend<T>(&self, mut step: impl FnMut(&[u8]) -> Outcome<Step<T>>) -> Outcome<T> {
        let mut id = ROOT;
        for _ in 0..MAX_LEVELS {
            match self.page(id, &mut step)? {
                Step::Down(child) => id = child,
                Step::Found(found) => return Ok(found),
            }
        }
        Err(Malformed.into())
    }

    /// The number of keys before a key, which need not exist.
    pub(super) fn rank(&self, key: &[u8]) -> Outcome<u64> {
        let mut rank = 0;
        self.descend(|page| {
            if is_leaf(page) {
                entries(page).first_where(|entry| {
                    let is_before = compare(entry.key, key).is_lt();
                    rank += u64::from(is_before);
                    !is_before
                })?;
                return Ok(Step::Found(rank));
            }
            let entry = child_for(page, key, |skipped| Child::of(skipped).map(|child| rank += child.count))?;
            Ok(Step::Down(Child::of(&entry)?.id))
        })
    }

    /// The key at a rank that exists.
    pub(crate) fn select(&self, mut rank: u64) -> Outcome<Vec<u8>> {
        self.descend(|page| {
            for entry in entries(page) {
                let entry = entry?;
                let child = if is_leaf(page) { None } else { Some(Child::of(&entry)?) };
                match (rank.checked_sub(child.map_or(1, |child| child.count)), child) {
                    (Some(rest), _) => rank = rest,
                    (None, Some(child)) => return Ok(Step::Down(child.id)),
                    (None, None) => return Ok(Step::Found(entry.key.to_vec())),
                }
            }
            Err(Malformed.into())
        })
    }

    /// Visits the keys from `bound` on, or backward those before it; all of them without a bound.
    pub(super) fn scan(
        &self,
        bound: Option<&[u8]>,
        direction: Direction,
        visit: &mut KeyVisitor<'_>,
    ) -> Outcome<Flow> {
        self.scan_page(ROOT, 0, bound, direction, visit)
    }

    fn scan_page(
        &self,
        id: u64,
        depth: usize,
        mut bound: Option<&[u8]>,
        direction: Direction,
        visit: &mut KeyVisitor<'_>,
    ) -> Outcome<Flow> {
        if depth == MAX_LEVELS {
            return Err(Malformed.into());
        }
        self.page(id, |page| {
            let is_backward = direction == Direction::Backward;
            if is_leaf(page) {
                let is_before =
                    |entry: &Entry<'_>| bound.map_or(is_backward, |bound| compare(entry.key, bound).is_lt());
                return entries(page).walk(direction, is_before, |entry| visit(entry.key));
            }
            // The child that has the bound is visited first in either direction.
            let split = match bound.map(|bound| child_for(page, bound, |_| Ok(()))).transpose()? {
                Some(entry) if is_backward => entry.end,
                Some(entry) => entry.start,
                None if is_backward => page.len(),
                None => 0,
            };
            entries(page).walk(
                direction,
                |entry| entry.start < split,
                |entry| self.scan_page(Child::of(&entry)?.id, depth + 1, bound.take(), direction, visit),
            )
        })
    }
}

#[cfg(test)]
mod tests {
    use proptest::collection::{btree_set, vec};
    use proptest::prelude::*;

    use super::*;
    use crate::embedded::db::entries::push;

    proptest! {
        #[test]
        fn a_key_belongs_under_the_last_separator_that_does_not_exceed_it(
            mut separators in btree_set(vec(0..2u8, 0..11), 1..200),
            key in vec(0..2u8, 0..11),
        ) {
            separators.insert(Vec::new());
            let (mut page, child) = (vec![1], Child { id: u64::MAX, count: 1 }.encode());
            separators.iter().for_each(|separator| push(&mut page, separator, &child));
            let expected = separators.iter().rfind(|separator| **separator <= key).unwrap();
            prop_assert_eq!(child_for(&page, &key, |_| Ok(())).unwrap().key, &expected[..]);
        }
    }
}
