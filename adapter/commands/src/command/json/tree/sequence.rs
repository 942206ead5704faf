//! The items of a node, in a B+tree with counts: finding or changing the item at a position takes one page per level.

use std::ops::Range;

use adapter_api::error::Outcome;
use bytes::Bytes;
use serde::{Deserialize, Serialize};

use super::{END, decode, encode, item_ranges};
use crate::command::json::records::{Records, corrupt};

/// The most bytes of a leaf, unless it has only one item.
pub(super) const LEAF_BYTES: usize = 4096;
/// The most links of an inner page or a root. Inner pages are split, but removed only once they are empty.
pub(super) const MAX_LINKS: usize = 64;

/// A pointer to a page.
#[derive(Clone, Copy, Serialize, Deserialize)]
struct Link {
    id: u64,
    /// The items in or below the page.
    count: usize,
    /// The length of a leaf; 0 for an inner page.
    bytes: usize,
}

/// The root of the tree.
#[derive(Default, Serialize, Deserialize)]
pub(super) struct Sequence {
    /// The levels of inner pages.
    height: u8,
    links: Vec<Link>,
}

impl Sequence {
    pub(super) fn len(&self) -> usize {
        count(&self.links)
    }

    /// The item at a position that exists.
    pub(super) fn get(&self, records: &mut Records<'_>, position: usize) -> Outcome<Bytes> {
        let mut follow = |links: &[Link], position| -> Outcome<_> {
            let (at, offset) = locate(links, position);
            Ok((records.by_id(links.get(at).ok_or_else(corrupt)?.id)?, offset))
        };
        let (mut page, mut offset) = follow(&self.links, position)?;
        for _ in 0..self.height {
            (page, offset) = follow(&decode::<Vec<Link>>(&page)?, offset)?;
        }
        Ok(page.slice(item_range(&page, offset)?))
    }

    /// Obtains every page with `read`, and returns the leaves in order.
    pub(super) fn pages<'a>(
        &self,
        records: &mut Records<'a>,
        read: fn(&mut Records<'a>, u64) -> Outcome<Bytes>,
    ) -> Outcome<Vec<Bytes>> {
        let mut links = self.links.clone();
        for _ in 0..self.height {
            for link in std::mem::take(&mut links) {
                links.extend(decode::<Vec<Link>>(&read(records, link.id)?)?);
            }
        }
        links.iter().map(|link| read(records, link.id)).collect()
    }

    /// Inserts any number of items at a position. If it `replaces`, the item that was there is removed.
    pub(super) fn splice(
        &mut self,
        records: &mut Records<'_>,
        position: usize,
        replaces: bool,
        items: &[u8],
    ) -> Outcome<()> {
        Splice { replaces, items }.below(records, &mut self.links, self.height, position)?;
        while self.links.len() > MAX_LINKS {
            (self.links, self.height) = (add_inner_pages(records, &self.links), self.height + 1);
        }
        if self.links.is_empty() {
            self.height = 0;
        }
        Ok(())
    }
}

struct Splice<'i> {
    replaces: bool,
    items: &'i [u8],
}

impl Splice<'_> {
    fn below(
        &self,
        records: &mut Records<'_>,
        links: &mut Vec<Link>,
        height: u8,
        position: usize,
    ) -> Outcome<()> {
        if height == 0 {
            return self.in_leaves(records, links, position);
        }
        // The end belongs to the last page.
        let (at, offset) = locate(links.split_last().ok_or_else(corrupt)?.1, position);
        let mut children = decode(&records.by_id(links[at].id)?)?;
        self.below(records, &mut children, height - 1, offset)?;
        records.take(links[at].id)?;
        links.splice(at..=at, add_inner_pages(records, &children));
        Ok(())
    }

    /// The changed leaves absorb their neighbors if those fit, which keeps leaves half full on average.
    fn in_leaves(&self, records: &mut Records<'_>, links: &mut Vec<Link>, position: usize) -> Outcome<()> {
        let (at, offset) = locate(links, position);
        let mut replaced = at..at;
        let mut leaves = if self.replaces || offset > 0 {
            let leaf = records.take(links.get(at).ok_or_else(corrupt)?.id)?;
            let item = item_range(&leaf, offset)?;
            let rest = if self.replaces { item.end } else { item.start };
            replaced.end += 1;
            pack(&[&leaf[..item.start], self.items, &leaf[rest..]].concat())
        } else {
            pack(self.items)
        };
        if let (Some(before), Some(first)) = (links[..at].last(), leaves.first_mut())
            && before.bytes + first.len() <= LEAF_BYTES
        {
            *first = [&records.take(before.id)?[..], first].concat();
            replaced.start -= 1;
        }
        if let (Some(after), Some(last)) = (links.get(replaced.end), leaves.last_mut())
            && after.bytes + last.len() <= LEAF_BYTES
        {
            last.extend_from_slice(&records.take(after.id)?);
            replaced.end += 1;
        }
        let link = |leaf: Vec<u8>| Link {
            count: memchr::memchr_iter(END, &leaf).count(),
            bytes: leaf.len(),
            id: records.add(leaf),
        };
        links.splice(replaced, leaves.into_iter().filter(|leaf| !leaf.is_empty()).map(link));
        Ok(())
    }
}

fn count(links: &[Link]) -> usize {
    links.iter().map(|link| link.count).sum()
}

/// The link that has a position, or the number of links if none does, and the position relative to it.
fn locate(links: &[Link], mut position: usize) -> (usize, usize) {
    for (at, link) in links.iter().enumerate() {
        if position < link.count {
            return (at, position);
        }
        position -= link.count;
    }
    (links.len(), position)
}

fn item_range(leaf: &[u8], offset: usize) -> Outcome<Range<usize>> {
    item_ranges(leaf).nth(offset).ok_or_else(corrupt)
}

/// Cuts items into full leaves and a last one. Without items, that one is empty.
fn pack(mut items: &[u8]) -> Vec<Vec<u8>> {
    let mut leaves = Vec::new();
    while items.len() > LEAF_BYTES
        && let Some(end) = memchr::memrchr(END, &items[..LEAF_BYTES]).or_else(|| memchr::memchr(END, items))
        && end + 1 < items.len()
    {
        leaves.push(items[..=end].to_vec());
        items = &items[end + 1..];
    }
    leaves.push(items.to_vec());
    leaves
}

/// Divides links evenly among the fewest inner pages, and returns the links to those.
fn add_inner_pages(records: &mut Records<'_>, links: &[Link]) -> Vec<Link> {
    let pages = links.len().div_ceil(MAX_LINKS).max(1);
    let link = |page: &[Link]| Link { id: records.add(encode(&page)), count: count(page), bytes: 0 };
    links.chunks(links.len().div_ceil(pages).max(1)).map(link).collect()
}
