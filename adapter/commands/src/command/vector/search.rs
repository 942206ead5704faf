//! VSIM and VLINKS: exact search by one scan of the set, or of its sketches.
//! Ties are broken by the order of the names.

use std::collections::BinaryHeap;

use adapter_api::Reply;
use adapter_api::error::{Outcome, Stop};
use adapter_api::keyspace::{Flow, Keyspace, Point};
use adapter_api::usage::Charge;

use super::filter::Filter;
use super::read::{attributes_reply, with_element};
use super::records::corrupt;
use super::{
    Element, MAX_EFFORT, VectorSet, dimension_mismatch, in_range, input_mismatch, math, parse_vector, sketch,
    visit_all,
};
use crate::command::arg::{self, is, parse_i64};
use crate::command::{Call, meter, text};

/// About how many elements a scan reads in the time of one look-up.
const LOOKUP_COST: u64 = 4;

const SYNTAX: Stop = Stop::text("ERR syntax error in VSIM command");

/// A result, ordered from best to worst.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
struct Hit {
    /// The bits of the distance, which is not negative.
    distance: u32,
    name: Vec<u8>,
    attributes: Vec<u8>,
}

struct Search {
    count: usize,
    max_distance: f64,
    filter: Option<Filter>,
    with_scores: bool,
    with_attributes: bool,
}

impl Search {
    const DEFAULT: Self =
        Self { count: 10, max_distance: 2.0, filter: None, with_scores: false, with_attributes: false };

    fn parse(options: &[&[u8]]) -> Outcome<Self> {
        let (mut words, mut search) = (options.iter().copied(), Self::DEFAULT);
        let positive = |text: &[u8]| usize::try_from(parse_i64(text)?).ok().filter(|number| *number > 0);
        while let Some(word) = words.next() {
            let mut value = || words.next().ok_or(SYNTAX);
            if is(word, "withscores") {
                search.with_scores = true;
            } else if is(word, "withattribs") {
                search.with_attributes = true;
            } else if is(word, "count") {
                search.count = positive(value()?).ok_or(Stop::text("ERR invalid COUNT"))?;
            } else if is(word, "epsilon") {
                let epsilon = arg::float(value()?).ok().filter(|epsilon| *epsilon > 0.0);
                search.max_distance = 2.0 * epsilon.ok_or(Stop::text("ERR invalid EPSILON"))?;
            } else if is(word, "filter") {
                search.filter = Some(Filter::parse(value()?)?);
            } else if is(word, "ef") {
                in_range(value()?, 1..=MAX_EFFORT).ok_or(Stop::text("ERR invalid EF"))?;
            } else if is(word, "filter-ef") {
                positive(value()?).ok_or(Stop::text("ERR invalid FILTER-EF"))?;
            } else if !is(word, "truth") && !is(word, "nothread") {
                return Err(SYNTAX);
            }
        }
        Ok(search)
    }

    /// The elements nearest to `query`, other than `except`.
    fn run(
        &self,
        keyspace: &dyn Keyspace,
        set: &VectorSet<'_>,
        query: &[f32],
        except: Option<&[u8]>,
    ) -> Outcome<Reply> {
        let (unit, mut best, mut work) = (math::unit(query), BinaryHeap::<Hit>::new(), 0);
        meter::stream(keyspace)?;
        let mut consider = |element: Element<'_>| {
            let work_before = work;
            let distance = element.distance(&unit);
            let is_better = best.len() < self.count
                || best.peek().is_some_and(|worst| distance.to_bits() < worst.distance);
            // The filter costs more than the distance, so it runs only for an element that would be kept.
            if is_better
                && f64::from(distance) <= self.max_distance
                && except != Some(element.name)
                && self.filter.as_ref().is_none_or(|filter| {
                    filter.matches(element.attributes, keyspace.cluster_version(), &mut work)
                })
            {
                if best.len() == self.count
                    && let Some(worst) = best.pop()
                {
                    meter::release(keyspace, worst.name.len() + worst.attributes.len());
                }
                let attributes = if self.with_attributes { element.attributes.to_vec() } else { Vec::new() };
                meter::hold(keyspace, element.name.len() + attributes.len());
                best.push(Hit { distance: distance.to_bits(), name: element.name.to_vec(), attributes });
            }
            // The meter remembers a failure, and ends the visit.
            let _ = keyspace.charge(Charge::Work(work - work_before));
        };
        match self.candidates(keyspace, set, query)? {
            Some(names) => {
                for name in names {
                    let stored = set.get(keyspace, &name)?.ok_or_else(corrupt)?;
                    meter::release(keyspace, stored.len());
                    consider(Element::decode(&name, &stored)?);
                }
            }
            None => visit_all(keyspace, set.key, &mut |element| {
                consider(element);
                Flow::Continue(())
            })?,
        }
        keyspace.count_work(work);
        Ok(self.reply(&best.into_sorted_vec()))
    }

    /// The sorted names of all elements that may be among the nearest. `None` if a full scan is cheaper.
    fn candidates(
        &self,
        keyspace: &dyn Keyspace,
        set: &VectorSet<'_>,
        query: &[f32],
    ) -> Outcome<Option<Vec<Vec<u8>>>> {
        // One more than asked for, because `VLINKS` leaves one out.
        let (count, limit) = (self.count + 1, (set.len / LOOKUP_COST) as usize);
        let Some(query) = sketch::Query::new(query).filter(|_| self.filter.is_none() && count < limit) else {
            return Ok(None);
        };
        // The bits of the lowest upper bounds. No result is farther than the highest of them.
        let (mut nearest, mut cutoff, mut candidates) = (BinaryHeap::new(), f32::MAX, Vec::new());
        set.visit_sketches(keyspace, Point(0), &mut |name, sketch| {
            let (lowest, highest) = query.bounds(sketch);
            if lowest <= cutoff {
                meter::hold(keyspace, name.len());
                candidates.push((lowest, name.to_vec()));
                nearest.push(highest.to_bits());
                if nearest.len() > count {
                    cutoff = nearest.pop().map_or(cutoff, f32::from_bits).min(cutoff);
                }
            }
            if candidates.len() > limit { Flow::Break(()) } else { Flow::Continue(()) }
        })?;
        if candidates.len() > limit {
            return Ok(None);
        }
        let mut names: Vec<_> =
            candidates.into_iter().filter(|(lowest, _)| *lowest <= cutoff).map(|(_, name)| name).collect();
        names.sort_unstable();
        Ok(Some(names))
    }

    fn reply(&self, hits: &[Hit]) -> Reply {
        let name = |hit: &Hit| Reply::bulk(&hit.name);
        let score = |hit: &Hit| Reply::Double(1.0 - f64::from(f32::from_bits(hit.distance)) / 2.0);
        let attributes = |hit: &Hit| attributes_reply(&hit.attributes);
        let map = |value: &dyn Fn(&Hit) -> Reply| {
            Reply::Map(hits.iter().map(|hit| (name(hit), value(hit))).collect())
        };
        match (self.with_scores, self.with_attributes) {
            (false, false) => Reply::Array(hits.iter().map(name).collect()),
            (true, false) => map(&score),
            (false, true) => map(&attributes),
            (true, true) => {
                let flat = hits.iter().flat_map(|hit| [name(hit), score(hit), attributes(hit)]).collect();
                let nested = map(&|hit| Reply::Array(vec![score(hit), attributes(hit)]));
                Reply::ByProtocol(Box::new((Reply::Array(flat), nested)))
            }
        }
    }
}

/// `VSIM key (ELE element | FP32 blob | VALUES n v…) [option …]`
pub(super) fn vsim(keyspace: &dyn Keyspace, call: &Call<'_>) -> Outcome<Reply> {
    let Some(set) = VectorSet::find(keyspace, call.key())? else { return Ok(Reply::Array(Vec::new())) };
    let (layout, mut rest) = (&set.layout, call.from(2));
    let mut query = if is(call.arg(2), "ele") {
        rest = call.from(4);
        let stored = set.get(keyspace, call.arg(3))?.ok_or(Stop::text("ERR element not found in set"))?;
        Element::decode(call.arg(3), &stored)?.vector()
    } else {
        match parse_vector(&mut rest)? {
            // Scaled first, so that the projection cannot overflow.
            given if given.len() == layout.input_dimension as usize => {
                math::project(&math::unit(&given), layout.dimension)
            }
            given if given.len() == layout.dimension as usize => given,
            given if layout.input_dimension > 0 => return Err(input_mismatch(given.len(), layout)),
            given => return Err(dimension_mismatch(given.len(), layout)),
        }
    };
    layout.quantize(&mut query);
    Search::parse(rest)?.run(keyspace, &set, &query, None)
}

/// `VLINKS key element [WITHSCORES]`: one layer with the `M` nearest neighbors.
pub(super) fn vlinks(keyspace: &dyn Keyspace, call: &Call<'_>) -> Outcome<Reply> {
    let with_scores = match call.from(3) {
        [] => false,
        [option] if is(option, "withscores") => true,
        _ => return Err(text::wrong_arity("vlinks")),
    };
    let layer = with_element(keyspace, call, |set, element| {
        let search = Search { count: set.layout.links as usize, with_scores, ..Search::DEFAULT };
        search.run(keyspace, set, &element.vector(), Some(element.name))
    })?;
    Ok(layer.transpose()?.map_or(Reply::Null, |layer| Reply::Array(vec![layer])))
}
