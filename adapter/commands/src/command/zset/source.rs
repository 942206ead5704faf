//! The inputs of a union, intersection or difference: sorted sets, and plain sets with an implied score of 1.

use adapter_api::error::Outcome;
use adapter_api::keyspace::{Flow, Keyspace, Kind, Meta, Point};
use bytes::Bytes;

use super::Scored;
use crate::command::set::join::Other;
use crate::command::set::pages;
use crate::command::text;

/// An input key. A missing key is an empty set.
#[derive(Clone, Copy, Debug)]
pub(super) struct Source<'a> {
    pub(super) key: &'a [u8],
    /// How many members it has.
    pub(super) len: u64,
    /// What its scores are multiplied by.
    pub(super) weight: f64,
    kind: Kind,
}

impl<'a> Source<'a> {
    /// Fails with `WRONGTYPE` unless the key is a set, a sorted set or missing.
    pub(super) fn new(key: &'a [u8], meta: Option<Meta>) -> Outcome<Self> {
        let (kind, len) = match meta {
            None => (Kind::SortedSet, 0),
            Some(Meta { kind: kind @ (Kind::Set | Kind::SortedSet), len, .. }) => (kind, len),
            Some(_) => return Err(text::WRONG_TYPE),
        };
        Ok(Self { key, len, weight: 1.0, kind })
    }

    /// Applies the weight to a score. NaN becomes 0.
    pub(super) fn weighted(&self, score: f64) -> f64 {
        number(self.weight * score)
    }

    /// The score of each of the given members, unweighted.
    pub(super) fn scores(&self, keyspace: &dyn Keyspace, members: &[Scored]) -> Outcome<Vec<Option<f64>>> {
        if self.len == 0 {
            return Ok(vec![None; members.len()]);
        }
        let names: Vec<&[u8]> = members.iter().map(|(member, _)| &member[..]).collect();
        Other { key: self.key, kind: self.kind, len: self.len }.scores(keyspace, &names)
    }

    /// Passes the members and their unweighted scores to `page`, one page at a time, until it breaks.
    pub(super) fn visit(
        &self,
        keyspace: &dyn Keyspace,
        mut page: impl FnMut(Vec<Scored>) -> Outcome<Flow>,
    ) -> Outcome<()> {
        match self.kind {
            _ if self.len == 0 => Ok(()),
            Kind::Set => pages::visit(keyspace, self.key, |members| {
                page(members.into_iter().map(|member| (member, 1.0)).collect())
            }),
            _ => visit_sorted_set(keyspace, self.key, page),
        }
    }
}

/// Maps NaN (from `inf * 0` or `inf - inf`) to 0.
pub(super) fn number(score: f64) -> f64 {
    if score.is_nan() { 0.0 } else { score }
}

fn visit_sorted_set(
    keyspace: &dyn Keyspace,
    key: &[u8],
    mut page: impl FnMut(Vec<Scored>) -> Outcome<Flow>,
) -> Outcome<()> {
    let mut next = Some(Point::default());
    while let Some(from) = next.take() {
        let (mut members, mut last) = (Vec::new(), from);
        keyspace.zset_visit(key, from, &mut |point, member, score| {
            if members.len() >= pages::PAGE && point != last {
                next = Some(point);
                return Flow::Break(());
            }
            last = point;
            members.push((Bytes::copy_from_slice(member), score));
            Flow::Continue(())
        })?;
        if page(members)?.is_break() {
            break;
        }
    }
    Ok(())
}
