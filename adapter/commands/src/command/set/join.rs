//! Finds a page of members in another set or sorted set with one scan, where that costs less than a look-up for each.

use adapter_api::error::Outcome;
use adapter_api::keyspace::{Flow, Keyspace, Kind, Point, gather};

use crate::command::{legacy, meter};

/// Fewer members are looked up.
pub(super) const MIN_MEMBERS: usize = 8;
/// A scan may pass about this many elements for each member.
pub(super) const MAX_PASSED: u64 = 4;

/// An existing set or sorted set.
#[derive(Clone, Copy)]
pub(in crate::command) struct Other<'a> {
    pub(in crate::command) key: &'a [u8],
    pub(in crate::command) kind: Kind,
    pub(in crate::command) len: u64,
}

impl Other<'_> {
    /// The score of each of these distinct members. That of a set's member is 1.
    pub(in crate::command) fn scores(
        self,
        keyspace: &dyn Keyspace,
        members: &[&[u8]],
    ) -> Outcome<Vec<Option<f64>>> {
        let points = (!legacy::searches_in_full(keyspace))
            .then(|| Vec::from_iter(members.iter().map(|member| Point::of(member))));
        let Some(points) = points.filter(|points| suits_scan(points, self.len)) else {
            return gather(members.iter().map(|member| match self.kind {
                Kind::Set => keyspace.set_has(self.key, member).map(|is_there| is_there.then_some(1.0)),
                _ => keyspace.zset_score(self.key, member),
            }));
        };
        let (mut scores, mut next) = (vec![None; members.len()], 0);
        let mut offer = |point: Point, element: &[u8], score: f64| {
            meter::release(keyspace, element.len());
            next += points[next..].iter().take_while(|wanted| **wanted < point).count();
            let mut alike = (next..points.len()).take_while(|at| points[*at] == point);
            if let Some(at) = alike.find(|at| members[*at] == element) {
                scores[at] = Some(score);
            }
            if next < points.len() { Flow::Continue(()) } else { Flow::Break(()) }
        };
        match self.kind {
            Kind::Set => {
                keyspace.set_visit(self.key, points[0], &mut |point, member| offer(point, member, 1.0))?
            }
            _ => keyspace.zset_visit(self.key, points[0], &mut offer)?,
        }
        Ok(scores)
    }
}

/// Whether the points ascend, and few of `len` evenly spread elements lie between them.
pub(super) fn suits_scan(points: &[Point], len: u64) -> bool {
    let [first, .., last] = points else { return false };
    points.len() >= MIN_MEMBERS
        && points.is_sorted()
        && (u128::from(last.0 - first.0) * u128::from(len)) >> Point::BITS
            <= u128::from(MAX_PASSED * points.len() as u64)
}
