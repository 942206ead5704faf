//! Changing a tree: one descent that adjusts the counts, then splits and merges on the way back.

use adapter_api::error::Outcome;
use smallvec::SmallVec;

use super::{Child, HEADER, MAX_LEVELS, ROOT, Step, Tree, child_for, entries, is_leaf};
use crate::embedded::db::entries::{self as codec, Entries, Entry, Malformed};
use crate::embedded::db::row::compare;
use crate::embedded::db::schema::{Family, KeyBuf, Record, place_key};
use crate::embedded::error::damaged;
use crate::embedded::keyspace::txn::Overlay;

/// A leaf is split beyond this size, bytes. Leaves are small because a write to a cold one rewrites all of it.
const LEAF_BYTES: usize = 1024;
/// An inner page is split beyond this size, bytes.
const INNER_BYTES: usize = 1536;

/// Whether a page needs a split or a merge.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Fill {
    Under,
    Fine,
    Over,
}

/// The minimum number of entries in a non-root page.
fn fewest(page: &[u8]) -> usize {
    if is_leaf(page) { 1 } else { 2 }
}

/// Long keys make long pages: a page is split only if both halves get enough entries.
fn fill(page: &[u8]) -> Fill {
    let most = if is_leaf(page) { LEAF_BYTES } else { INNER_BYTES };
    let has = |count: usize| entries(page).nth(count - 1).is_some();
    if page.len() < most / 4 || !has(fewest(page)) {
        Fill::Under
    } else if page.len() > most && has(2 * fewest(page)) {
        Fill::Over
    } else {
        Fill::Fine
    }
}

/// The number of keys under a page.
fn count(page: &[u8]) -> Result<u64, Malformed> {
    let of =
        |entry: Entry<'_>| if is_leaf(page) { Ok(1) } else { Child::of(&entry).map(|child| child.count) };
    entries(page).map(|entry| of(entry?)).sum()
}

/// The entry of a key that must be in a leaf.
fn find<'p>(leaf: &'p [u8], key: &[u8]) -> Outcome<Entry<'p>> {
    entries(leaf).with_key(key)?.ok_or_else(|| damaged("the tree of a sorted set"))
}

/// Moves the upper half of a page to a new one. Returns the separator and that page.
fn split(page: &mut Vec<u8>) -> Result<(Vec<u8>, Vec<u8>), Malformed> {
    let all = entries(page).collect::<Result<Vec<_>, _>>()?;
    let middle = all.partition_point(|entry| entry.start < page.len() / 2);
    let at = middle.clamp(fewest(page), all.len() - fewest(page));
    let (last, first) = (all[at - 1].key, all[at].key);
    // Between leaves, the shortest prefix that tells the two keys apart is enough.
    let common = last.iter().zip(first).take_while(|(one, other)| one == other).count();
    let separator = if is_leaf(page) { first.get(..=common).ok_or(Malformed)? } else { first }.to_vec();
    let start = all[at].start;
    let right = [&page[..HEADER], &page[start..]].concat();
    page.truncate(start);
    Ok((separator, right))
}

/// The tree of a sorted set that is being changed.
pub(crate) struct TreeMut<'t, 's> {
    pub(in crate::embedded::keyspace) overlay: &'t mut Overlay<'s>,
    pub(in crate::embedded::keyspace) version: u64,
    /// Holds the tree's key count and its next page id.
    pub(in crate::embedded::keyspace) record: &'t mut Record,
}

/// An inner page on the way to a leaf, and the offset of the entry that was followed.
type Followed = (u64, usize);

impl TreeMut<'_, '_> {
    /// Adds a key that is not in the tree.
    pub(crate) fn insert(&mut self, key: &[u8]) -> Outcome<()> {
        if self.record.ranked == 0 {
            self.overlay.insert(Family::Chunks, place_key(self.version, ROOT), vec![0])?;
        }
        self.change(key, 1, |leaf| {
            let next = entries(leaf).first_where(|entry| compare(entry.key, key).is_gt())?;
            let at = next.map_or(leaf.len(), |entry| entry.start);
            codec::splice(leaf, at..at, key, &[]);
            Ok(())
        })
    }

    /// Removes a key that is in the tree.
    pub(in crate::embedded::keyspace) fn remove(&mut self, key: &[u8]) -> Outcome<()> {
        self.remove_from_leaf(key, 1)
    }

    /// Removes `count` consecutive keys, one leaf at a time. `key` gives each of them, counted from the lowest.
    pub(in crate::embedded::keyspace) fn remove_range(
        &mut self,
        count: usize,
        key: impl Fn(usize) -> KeyBuf,
    ) -> Outcome<()> {
        let mut done = 0;
        while done < count {
            let first = key(done);
            let rest = if done + 1 < count { self.rest_of_leaf(&first)? } else { 1 };
            let step = rest.min(count - done);
            self.remove_from_leaf(&first, step)?;
            done += step;
        }
        Ok(())
    }

    /// The number of keys from one that is in the tree to the end of its leaf.
    fn rest_of_leaf(&self, key: &[u8]) -> Outcome<usize> {
        Tree { source: &*self.overlay, version: self.version }.descend(|page| {
            Ok(if is_leaf(page) {
                Step::Found(Entries::from(page, find(page, key)?.start).count())
            } else {
                Step::Down(Child::of(&child_for(page, key, |_| Ok(()))?)?.id)
            })
        })
    }

    fn remove_from_leaf(&mut self, first: &[u8], count: usize) -> Outcome<()> {
        self.change(first, -(count as i64), |leaf| {
            let start = find(leaf, first)?.start;
            let end = Entries::from(leaf, start).nth(count - 1).ok_or(Malformed)??.end;
            leaf.drain(start..end);
            Ok(())
        })?;
        if self.record.ranked == 0 { self.free(ROOT) } else { Ok(()) }
    }

    fn change(
        &mut self,
        key: &[u8],
        delta: i64,
        change: impl Fn(&mut Vec<u8>) -> Outcome<()>,
    ) -> Outcome<()> {
        self.record.ranked = self.record.ranked.saturating_add_signed(delta);
        let (mut path, mut id) = (SmallVec::<Followed, 8>::new(), ROOT);
        while path.len() < MAX_LEVELS {
            let step = self.edit(id, |page| {
                if is_leaf(page) {
                    change(page)?;
                    return Ok(Err(fill(page)));
                }
                let entry = child_for(page, key, |_| Ok(()))?;
                let (child, span) = (Child::of(&entry)?, entry.span());
                let counted = Child { count: child.count.saturating_add_signed(delta), ..child }.encode();
                page[span.end - counted.len()..span.end].copy_from_slice(&counted);
                Ok(Ok((span.start, child.id)))
            })?;
            match step {
                Ok((offset, child)) => path.push((std::mem::replace(&mut id, child), offset)),
                // A leaf that an insertion leaves small is about to grow.
                Err(Fill::Under) if delta > 0 => return Ok(()),
                Err(fill) => return self.rebalance(&path, fill),
            }
        }
        Err(Malformed.into())
    }

    /// Restores the fill of the page at the end of a path, and then that of its parents.
    fn rebalance(&mut self, path: &[Followed], mut page_fill: Fill) -> Outcome<()> {
        for &(parent, offset) in path.iter().rev() {
            if page_fill == Fill::Fine {
                return Ok(());
            }
            let mut page = self.copy(parent)?;
            self.rebalance_child(&mut page, offset, page_fill)?;
            page_fill = fill(&page);
            self.put(parent, page)?;
        }
        match page_fill {
            Fill::Over => self.grow(),
            Fill::Under if !path.is_empty() => self.shrink(),
            Fill::Under | Fill::Fine => Ok(()),
        }
    }

    /// Splits the child at an offset of `parent`, or merges it with a sibling and splits the result if that is too full.
    fn rebalance_child(&mut self, parent: &mut Vec<u8>, offset: usize, child_fill: Fill) -> Outcome<()> {
        let entry = Entries::from(parent, offset).next().ok_or(Malformed)??;
        let (first, second) = match (child_fill, entries(parent).first_where(|other| other.end == offset)?) {
            (Fill::Over, _) => (entry, None),
            (_, Some(previous)) => (previous, Some(entry)),
            (_, None) => (entry, Entries::from(parent, entry.end).next().transpose()?),
        };
        let id = Child::of(&first)?.id;
        let mut page = self.copy(id)?;
        if let Some(second) = second {
            let second = Child::of(&second)?.id;
            page.extend_from_slice(self.copy(second)?.get(HEADER..).ok_or(Malformed)?);
            self.free(second)?;
        }
        let mut replacement = Vec::new();
        let upper = if fill(&page) == Fill::Over { Some(split(&mut page)?) } else { None };
        codec::push(&mut replacement, first.key, &Child { id, count: count(&page)? }.encode());
        self.put(id, page)?;
        if let Some((separator, page)) = upper {
            codec::push(&mut replacement, &separator, &self.allocate(page)?.encode());
        }
        let span = first.start..second.unwrap_or(first).end;
        parent.splice(span, replacement);
        Ok(())
    }

    /// Moves the halves of the root into two new pages under it.
    fn grow(&mut self) -> Outcome<()> {
        let mut left = self.copy(ROOT)?;
        let (separator, right) = split(&mut left)?;
        let mut root = vec![left[0].saturating_add(1)];
        codec::push(&mut root, &[], &self.allocate(left)?.encode());
        codec::push(&mut root, &separator, &self.allocate(right)?.encode());
        self.put(ROOT, root)
    }

    /// Replaces the root by its child if it has only one.
    fn shrink(&mut self) -> Outcome<()> {
        let root = self.copy(ROOT)?;
        let first = entries(&root).next().ok_or(Malformed)??;
        if first.end < root.len() {
            return Ok(());
        }
        let only = Child::of(&first)?.id;
        let page = self.copy(only)?;
        self.free(only)?;
        self.put(ROOT, page)
    }

    fn edit<T>(&mut self, id: u64, change: impl FnOnce(&mut Vec<u8>) -> Outcome<T>) -> Outcome<T> {
        self.overlay.edit(Family::Chunks, &place_key(self.version, id), change)
    }

    fn copy(&self, id: u64) -> Outcome<Vec<u8>> {
        Tree { source: &*self.overlay, version: self.version }.page(id, |page| Ok(page.to_vec()))
    }

    fn put(&mut self, id: u64, page: Vec<u8>) -> Outcome<()> {
        self.overlay.put(Family::Chunks, place_key(self.version, id), page)
    }

    fn allocate(&mut self, page: Vec<u8>) -> Outcome<Child> {
        let child = Child { id: self.record.head, count: count(&page)? };
        self.record.head += 1;
        self.overlay.insert(Family::Chunks, place_key(self.version, child.id), page)?;
        Ok(child)
    }

    fn free(&mut self, id: u64) -> Outcome<()> {
        self.overlay.delete(Family::Chunks, place_key(self.version, id))
    }
}

#[cfg(test)]
mod tests {
    use adapter_api::keyspace::{Direction, Flow, Kind};

    use super::*;
    use crate::embedded::keyspace::txn::Txn;
    use crate::embedded::tests::{around, new_store};

    #[test]
    fn pages_need_a_merge_or_split_beyond_their_size_limits() {
        for (level, limit) in [(0, LEAF_BYTES), (1, INNER_BYTES)] {
            let fill_at = |bytes: usize| {
                let mut page = vec![level];
                (0..3).for_each(|key| codec::push(&mut page, &[key], &[]));
                let last = vec![9; bytes - page.len() - 3];
                codec::push(&mut page, &last, &[]);
                assert_eq!(page.len(), bytes);
                fill(&page)
            };
            assert_eq!(around(limit / 4).map(fill_at), [Fill::Under, Fill::Fine, Fill::Fine]);
            assert_eq!(around(limit).map(fill_at), [Fill::Fine, Fill::Fine, Fill::Over]);
        }
    }

    #[test]
    fn all_operations_share_one_depth_limit() {
        let (_dir, store) = new_store();
        for levels in around(MAX_LEVELS) {
            let mut txn = Txn::begin(&store, None);
            let mut record = Record { ranked: 1, ..Record::stored(Kind::SortedSet, 1) };
            let mut tree = TreeMut { overlay: &mut txn.source, version: 1, record: &mut record };
            for (id, level) in (ROOT..).zip((0..levels as u8).rev()) {
                let mut page = vec![level];
                codec::push(&mut page, b"a", &Child { id: id + 1, count: 1 }.encode());
                tree.put(id, page).unwrap();
            }
            let inserts = tree.insert(b"b").is_ok();
            let tree = Tree { source: &txn.source, version: 1 };
            let scans = tree.scan(None, Direction::Forward, &mut |_| Ok(Flow::Continue(()))).is_ok();
            assert_eq!([inserts, scans, tree.select(0).is_ok()], [levels <= MAX_LEVELS; 3]);
        }
    }
}
