//! GEOSEARCH, GEORADIUS and their variants.

use std::cmp::Ordering;

use adapter_api::Reply;
use adapter_api::error::Outcome;
use adapter_api::keyspace::{Direction, Flow, Keyspace, KeyspaceMut, ScoreStart};
use bytes::Bytes;

use super::grid::{Cell, Coordinates};
use super::query::{self, Order, Query, Syntax, With};
use super::read;
use super::shape::Area;
use crate::command::{Call, meter, zset};

/// The work charged for one distance computation, in equivalent bytes processed.
const DISTANCE_WORK: u64 = 512;
/// The work charged for testing one polygon edge, in equivalent bytes processed.
const EDGE_WORK: u64 = 16;

/// `GEOSEARCH key (FROMMEMBER member | FROMLONLAT longitude latitude) (BYRADIUS radius unit | BYBOX width height unit)
/// [ASC | DESC] [COUNT count [ANY]] [WITHCOORD] [WITHDIST] [WITHHASH]`, or with `BYPOLYGON count longitude latitude …`
/// for the center and the shape.
pub(super) fn geosearch(keyspace: &dyn Keyspace, call: &Call<'_>) -> Outcome<Reply> {
    answer(keyspace, &query::parse(keyspace, call, Syntax::Search, false)?)
}

/// `GEORADIUS_RO key longitude latitude radius unit …`
pub(super) fn georadius_ro(keyspace: &dyn Keyspace, call: &Call<'_>) -> Outcome<Reply> {
    answer(keyspace, &query::parse(keyspace, call, Syntax::Radius, false)?)
}

/// `GEORADIUSBYMEMBER_RO key member radius unit …`
pub(super) fn georadiusbymember_ro(keyspace: &dyn Keyspace, call: &Call<'_>) -> Outcome<Reply> {
    answer(keyspace, &query::parse(keyspace, call, Syntax::RadiusByMember, false)?)
}

/// `GEOSEARCHSTORE destination source … [STOREDIST]`
pub(super) fn geosearchstore(keyspace: &mut dyn KeyspaceMut, call: &Call<'_>) -> Outcome<Reply> {
    let query = query::parse(keyspace, call, Syntax::SearchStore, false)?;
    store(keyspace, &query, "geosearchstore")
}

/// `GEORADIUS key longitude latitude radius unit … [STORE key | STOREDIST key]`
pub(super) fn georadius(keyspace: &mut dyn KeyspaceMut, call: &Call<'_>) -> Outcome<Reply> {
    let query = query::parse(keyspace, call, Syntax::Radius, true)?;
    store(keyspace, &query, "georadiusstore")
}

/// `GEORADIUSBYMEMBER key member radius unit … [STORE key | STOREDIST key]`
pub(super) fn georadiusbymember(keyspace: &mut dyn KeyspaceMut, call: &Call<'_>) -> Outcome<Reply> {
    let query = query::parse(keyspace, call, Syntax::RadiusByMember, true)?;
    store(keyspace, &query, "georadiusstore")
}

/// A member that was found.
struct Found {
    member: Bytes,
    score: f64,
    place: Coordinates,
    /// In the unit of the shape.
    distance: f64,
}

fn answer(keyspace: &dyn Keyspace, query: &Query<'_>) -> Outcome<Reply> {
    Ok(Reply::Array(find(keyspace, query)?.into_iter().map(|found| found.reply(query.with)).collect()))
}

/// Stores the results, or returns them if the query has no destination.
fn store(keyspace: &mut dyn KeyspaceMut, query: &Query<'_>, event: &'static str) -> Outcome<Reply> {
    let Some(destination) = query.destination else { return answer(keyspace, query) };
    let score = |found: &Found| if destination.distances { found.distance } else { found.score };
    let members: Vec<_> =
        find(keyspace, query)?.into_iter().map(|found| (found.member.clone(), score(&found))).collect();
    zset::store(keyspace, destination.key, event, &members)
}

impl Found {
    fn reply(self, with: With) -> Reply {
        if with == With::default() {
            return Reply::Bulk(self.member);
        }
        let details = [
            with.distance.then(|| read::distance(self.distance)),
            with.hash.then_some(Reply::Integer(self.score as i64)),
            with.coordinates.then(|| read::coordinates(self.place)),
        ];
        Reply::Array([Reply::Bulk(self.member)].into_iter().chain(details.into_iter().flatten()).collect())
    }
}

/// Runs a search and returns the matches in reply order.
fn find(keyspace: &dyn Keyspace, query: &Query<'_>) -> Outcome<Vec<Found>> {
    let Some(area) = &query.area else { return Ok(Vec::new()) };
    let limit = if query.any { query.count } else { usize::MAX };
    let mut found = Vec::new();
    for cell in area.cells() {
        visit(keyspace, query.key, cell, area, limit, &mut found)?;
    }
    // `COUNT` without `ANY` implies ascending order.
    let order = query.order.or((query.count > 0 && !query.any).then_some(Order::Nearest));
    let compare =
        |one: &Found, other: &Found| one.distance.partial_cmp(&other.distance).unwrap_or(Ordering::Equal);
    match order {
        Some(Order::Nearest) => found.sort_by(compare),
        Some(Order::Farthest) => found.sort_by(|one, other| compare(other, one)),
        None => {}
    }
    if query.count > 0 {
        found.truncate(query.count);
    }
    for found in &mut found {
        found.distance /= area.unit();
    }
    Ok(found)
}

/// Appends the cell's members that lie in the area, until `found` has `limit` entries. Distances are in metres.
fn visit(
    keyspace: &dyn Keyspace,
    key: &[u8],
    cell: Cell,
    area: &Area,
    limit: usize,
    found: &mut Vec<Found>,
) -> Outcome<()> {
    if found.len() >= limit {
        return Ok(());
    }
    let (from, to) = cell.scores();
    keyspace.zset_visit_by_score(key, ScoreStart::Score(from), Direction::Forward, &mut |member, score| {
        if score >= to {
            return Flow::Break(());
        }
        keyspace.count_work(DISTANCE_WORK + area.edges() * EDGE_WORK);
        let place = Coordinates::of_score(score);
        if let Some(distance) = area.distance(place) {
            // A reply may add a distance, a hash and two coordinates.
            meter::hold(keyspace, 2 * meter::VALUE_OVERHEAD as usize);
            found.push(Found { member: Bytes::copy_from_slice(member), score, place, distance });
        } else {
            meter::release(keyspace, member.len());
        }
        if found.len() < limit { Flow::Continue(()) } else { Flow::Break(()) }
    })
}
