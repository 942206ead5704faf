//! The part of a tree that a path needs.
//!
//! A path's leading names and indexes lead through nodes. The *window* is the last of these nodes, reduced to the one item
//! that the path enters, or to none. A command runs on the window as it would on a small document, with the rest of its path.

use std::ops::Range;

use adapter_api::error::Outcome;
use bytes::Bytes;

use super::{Header, Node, encode, references, remove_nodes, split};
use crate::command::json::budget::Budget;
use crate::command::json::format::compact;
use crate::command::json::path::{Path, Step, position};
use crate::command::json::records::{Records, id_name};

/// The steps of comparing a member's name, which takes the search of a leaf.
const CANDIDATE_STEPS: usize = 32;

/// What a command needs of a selected array or object.
#[derive(Clone, Copy)]
pub(in crate::command::json) enum Part<'f> {
    Whole,
    /// Its length, and at most one element. The function chooses them by the length of an array.
    Elements(&'f dyn Fn(usize) -> Range<usize>),
}

impl Part<'_> {
    /// Only the type and the length.
    pub(in crate::command::json) const LENGTH: Part<'static> = Part::Elements(&|_| 0..0);
}

/// The numbers of elements or members of a value that were not loaded.
#[derive(Clone, Copy, Default)]
pub(in crate::command::json) struct Omitted {
    /// Those before the loaded ones.
    pub(in crate::command::json) before: usize,
    pub(in crate::command::json) total: usize,
}

/// A node, and at most one of its items.
pub(in crate::command::json) struct Window {
    id: u64,
    node: Node,
    /// The number of the path's segments that lead to the node.
    pub(in crate::command::json) depth: usize,
    position: usize,
    item: Option<Bytes>,
}

impl Window {
    /// Returns `None` if the path needs the whole document.
    pub(in crate::command::json) fn find(
        records: &mut Records<'_>,
        header: &Header,
        path: &Path<'_>,
        part: Part<'_>,
        budget: &mut Budget,
    ) -> Outcome<Option<Self>> {
        let (mut window, mut parent) = (Self::empty(records, header.root, 0)?, None);
        for step in path.leading_steps() {
            window.enter(records, step, budget)?;
            let Some(id) = window.item.as_deref().and_then(|item| references(item).next()) else {
                return Ok(Some(window));
            };
            let child = Self::empty(records, id, window.depth + 1)?;
            parent = Some(std::mem::replace(&mut window, child));
        }
        let (Part::Elements(choose), true) = (part, path.is_singular()) else { return Ok(parent) };
        if window.node.names.is_none() {
            window.select(records, choose(window.node.items.len()))?;
        }
        Ok(Some(window))
    }

    /// The window at the end of a node.
    fn empty(records: &mut Records<'_>, id: u64, depth: usize) -> Outcome<Self> {
        let node = Node::read(records, id)?;
        Ok(Self { id, position: node.items.len(), node, depth, item: None })
    }

    /// Moves to a range of at most one item, unless that is past the end.
    fn select(&mut self, records: &mut Records<'_>, range: Range<usize>) -> Outcome<()> {
        if range.end <= self.node.items.len() {
            self.position = range.start;
            self.item = (!range.is_empty()).then(|| self.node.items.get(records, range.start)).transpose()?;
        }
        Ok(())
    }

    /// Moves to the item that a step selects, if there is one.
    fn enter(&mut self, records: &mut Records<'_>, step: Step<'_>, budget: &mut Budget) -> Outcome<()> {
        match (step, self.node.names) {
            (Step::Index(index), None) => {
                let position = position(index, self.node.items.len());
                self.select(records, position..position + 1)?;
            }
            (Step::Name(name), Some(names)) => {
                let name = compact(&name.into(), budget)?;
                for position in names.candidates(records, self.id, &name)? {
                    budget.spend(CANDIDATE_STEPS)?;
                    let item = self.node.items.get(records, position)?;
                    if item.starts_with(&name) {
                        (self.position, self.item) = (position, Some(item));
                        break;
                    }
                }
            }
            _ => {}
        }
        Ok(())
    }

    /// The items of the node that are outside the window.
    pub(in crate::command::json) fn omitted(&self) -> Omitted {
        Omitted { before: self.position, total: self.node.items.len() - usize::from(self.item.is_some()) }
    }

    pub(in crate::command::json) fn text(&self, records: &mut Records<'_>) -> Outcome<Vec<u8>> {
        let mut text = Vec::new();
        self.node.write_text(records, self.item.as_slice(), self.depth, &mut text)?;
        Ok(text)
    }

    /// Replaces the window, whose text had `bytes` and `values`, with a new text. An object must have no other member than
    /// the one that the path names.
    pub(in crate::command::json) fn replace(
        mut self,
        records: &mut Records<'_>,
        header: &mut Header,
        (bytes, values): (usize, usize),
        text: &[u8],
    ) -> Outcome<()> {
        remove_nodes(records, self.item.as_deref().unwrap_or_default(), self.depth)?;
        let (items, new_values) = split::items(records, text)?;
        let comma = |has_items: bool| usize::from(has_items && self.omitted().total > 0);
        let (old, new) = (bytes + comma(self.item.is_some()), text.len() + comma(!items.is_empty()));
        header.bytes = (header.bytes + new).saturating_sub(old);
        header.values = (header.values + new_values).saturating_sub(values);
        self.splice(records, &items)?;
        records.put(id_name(self.id), encode(&self.node));
        header.write(records);
        Ok(())
    }

    fn splice(&mut self, records: &mut Records<'_>, new: &[u8]) -> Outcome<()> {
        let Self { id, position, node: Node { items, names }, item, .. } = self;
        match (names, &item) {
            (_, None) if new.is_empty() => return Ok(()),
            (Some(names), None) => names.update(records, *id, new, (None, Some(*position)))?,
            // As in RedisJSON, the last member takes the place of a removed one.
            (Some(names), Some(old)) if new.is_empty() => {
                names.update(records, *id, old, (Some(*position), None))?;
                let last = items.len() - 1;
                if *position < last {
                    let moved = items.get(records, last)?;
                    names.update(records, *id, &moved, (Some(last), Some(*position)))?;
                    items.splice(records, last, true, &[])?;
                    return items.splice(records, *position, true, &moved);
                }
            }
            _ => {}
        }
        items.splice(records, *position, item.is_some(), new)
    }
}
