//! Parses the arguments of the geo search commands.
//!
//! Checks run in the same order as in Redis, so that a command with several faults gets the same error. Members are
//! therefore looked up during parsing.

use adapter_api::error::{Outcome, Stop};
use adapter_api::keyspace::{Keyspace, Kind};

use super::grid::Coordinates;
use super::polygon::Polygon;
use super::read;
use super::shape::{Area, Extent, Shape};
use crate::command::arg::{int, is, meta_of};
use crate::command::{Call, legacy, text};

const BAD_COUNT: Stop = Stop::text("ERR COUNT must be > 0");
const BAD_ANY: Stop = Stop::text("ERR the ANY argument requires COUNT argument");
const NO_PLACE: Stop = Stop::text("ERR could not decode requested zset member");

/// The syntax of a search command.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Syntax {
    /// `GEORADIUS key longitude latitude radius unit …`
    Radius,
    /// `GEORADIUSBYMEMBER key member radius unit …`
    RadiusByMember,
    /// `GEOSEARCH key …`
    Search,
    /// `GEOSEARCHSTORE destination key …`
    SearchStore,
}

/// The sort order of the results.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Order {
    /// The nearest first.
    Nearest,
    /// The farthest first.
    Farthest,
}

/// The target of `STORE`, `STOREDIST` or GEOSEARCHSTORE.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Destination<'a> {
    pub(super) key: &'a [u8],
    /// The scores are distances, in the unit of the shape.
    pub(super) distances: bool,
}

/// The `WITH*` options, which add details to each result.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) struct With {
    /// `WITHDIST`
    pub(super) distance: bool,
    /// `WITHHASH`
    pub(super) hash: bool,
    /// `WITHCOORD`
    pub(super) coordinates: bool,
}

/// A parsed search command.
#[derive(Debug)]
pub(super) struct Query<'a> {
    /// The sorted set.
    pub(super) key: &'a [u8],
    /// The search area; `None` if the key does not exist.
    pub(super) area: Option<Area>,
    /// `ASC` or `DESC`.
    pub(super) order: Option<Order>,
    /// `COUNT`: the maximum number of results; 0 for no limit.
    pub(super) count: usize,
    /// `ANY`: stop at the first `count` matches.
    pub(super) any: bool,
    pub(super) with: With,
    /// Where to store the results; `None` returns them to the client.
    pub(super) destination: Option<Destination<'a>>,
}

/// The keys of GEORADIUS and GEORADIUSBYMEMBER.
pub(super) fn keys_of_radius(args: &[&[u8]]) -> Vec<usize> {
    let mut keys = if args.len() > 1 { vec![1] } else { Vec::new() };
    let (mut store, mut index) = (None, 5);
    while index + 1 < args.len() {
        if is(args[index], "store") || is(args[index], "storedist") {
            index += 1;
            store = Some(index);
        }
        index += 1;
    }
    keys.extend(store);
    keys
}

/// Parses a search command. `may_store` lets GEORADIUS and GEORADIUSBYMEMBER accept STORE and STOREDIST.
pub(super) fn parse<'a>(
    keyspace: &dyn Keyspace,
    call: &Call<'a>,
    form: Syntax,
    may_store: bool,
) -> Outcome<Query<'a>> {
    let key = call.arg(if form == Syntax::SearchStore { 2 } else { 1 });
    let is_there = meta_of(keyspace, key, Kind::SortedSet)?.is_some();
    let mut parser = Parser { keyspace, key, is_there, may_store, form, options: Options::default() };
    let options = match form {
        Syntax::Radius => {
            parser.options.center = Some(read::place(call.arg(2), call.arg(3))?);
            parser.options.shape = Some(circle(call.arg(4), call.arg(5))?);
            6
        }
        Syntax::RadiusByMember => {
            if is_there {
                parser.options.center = parser.place_of(call.arg(2))?;
                parser.options.shape = Some(circle(call.arg(3), call.arg(4))?);
            }
            5
        }
        Syntax::Search => 2,
        Syntax::SearchStore => {
            parser.options.store = Some(call.arg(1));
            3
        }
    };
    let mut args = call.from(options);
    while let [word, rest @ ..] = args {
        let used = parser.option(word, rest)?;
        args = rest.get(used..).unwrap_or_default();
    }
    parser.finish(call)
}

#[derive(Default)]
struct Options<'a> {
    center: Option<Coordinates>,
    shape: Option<Shape>,
    polygon: Option<Polygon>,
    from_member: bool,
    from_place: bool,
    order: Option<Order>,
    count: usize,
    any: bool,
    with: With,
    store: Option<&'a [u8]>,
    distances: bool,
}

struct Parser<'k, 'a> {
    keyspace: &'k dyn Keyspace,
    key: &'a [u8],
    is_there: bool,
    may_store: bool,
    form: Syntax,
    options: Options<'a>,
}

impl<'a> Parser<'_, 'a> {
    /// The position of a member; `None` if the key does not exist.
    fn place_of(&self, member: &[u8]) -> Outcome<Option<Coordinates>> {
        if !self.is_there {
            return Ok(None);
        }
        let score = self.keyspace.zset_score(self.key, member)?.ok_or(NO_PLACE)?;
        Ok(Some(Coordinates::of_score(score)))
    }

    /// Parses one option and returns the number of operands consumed.
    fn option(&mut self, word: &[u8], rest: &[&'a [u8]]) -> Outcome<usize> {
        let is_search = matches!(self.form, Syntax::Search | Syntax::SearchStore);
        let may_store = self.may_store && !is_search;
        let has_box = self.options.shape.is_some_and(|shape| matches!(shape.extent, Extent::Box { .. }));
        let options = &mut self.options;
        // A polygon stands for both the center and the shape.
        let takes_center = is_search && options.polygon.is_none();
        let has_center = options.from_member || options.from_place || options.shape.is_some();
        let takes_polygon = is_search && !has_center && !legacy::predates_redis_8(self.keyspace);
        match *rest {
            _ if is(word, "withdist") => options.with.distance = true,
            _ if is(word, "withhash") => options.with.hash = true,
            _ if is(word, "withcoord") => options.with.coordinates = true,
            _ if is(word, "any") => options.any = true,
            _ if is(word, "asc") => options.order = Some(Order::Nearest),
            _ if is(word, "desc") => options.order = Some(Order::Farthest),
            [count, ..] if is(word, "count") => {
                let count = usize::try_from(int(count)?).ok().filter(|count| *count > 0);
                options.count = count.ok_or(BAD_COUNT)?;
                return Ok(1);
            }
            [key, ..] if may_store && (is(word, "store") || is(word, "storedist")) => {
                options.store = Some(key);
                options.distances = is(word, "storedist");
                return Ok(1);
            }
            _ if self.form == Syntax::SearchStore && is(word, "storedist") => options.distances = true,
            [member, ..] if takes_center && !options.from_place && is(word, "frommember") => {
                options.from_member = true;
                self.options.center = self.place_of(member)?;
                return Ok(1);
            }
            [longitude, latitude, ..] if takes_center && !options.from_member && is(word, "fromlonlat") => {
                options.center = Some(read::place(longitude, latitude)?);
                options.from_place = true;
                return Ok(2);
            }
            [radius, unit, ..] if takes_center && !has_box && is(word, "byradius") => {
                options.shape = Some(circle(radius, unit)?);
                return Ok(2);
            }
            [width, height, unit, ..]
                if takes_center && (has_box || options.shape.is_none()) && is(word, "bybox") =>
            {
                options.shape = Some(rectangle(width, height, unit)?);
                return Ok(3);
            }
            [count, _, ..] if takes_polygon && is(word, "bypolygon") => {
                let polygon = options.polygon.insert(Polygon::parse(count, &rest[1..])?);
                return Ok(1 + 2 * polygon.size());
            }
            _ => return Err(text::SYNTAX),
        }
        Ok(0)
    }

    /// Validates the combination of options and builds the query.
    fn finish(self, call: &Call<'a>) -> Outcome<Query<'a>> {
        let Self { key, form, options, .. } = self;
        let name = || text::shown(call.arg(0));
        if options.store.is_some() && options.with != With::default() {
            let what =
                if form == Syntax::SearchStore { "GEOSEARCHSTORE" } else { "STORE option in GEORADIUS" };
            return Err(Stop::say(format!(
                "ERR {what} is not compatible with WITHDIST, WITHHASH and WITHCOORD options"
            )));
        }
        if matches!(form, Syntax::Search | Syntax::SearchStore) && options.polygon.is_none() {
            if !(options.from_member || options.from_place) {
                return Err(Stop::say(format!(
                    "ERR exactly one of FROMMEMBER or FROMLONLAT can be specified for {}",
                    name()
                )));
            }
            if options.shape.is_none() {
                return Err(Stop::say(format!(
                    "ERR exactly one of BYRADIUS and BYBOX can be specified for {}",
                    name()
                )));
            }
        }
        if options.any && options.count == 0 {
            return Err(BAD_ANY);
        }
        let around = options.center.zip(options.shape).map(|(center, shape)| Area::Around(center, shape));
        Ok(Query {
            key,
            area: options.polygon.map(Area::Inside).or(around).filter(|_| self.is_there),
            order: options.order,
            count: options.count,
            any: options.any,
            with: options.with,
            destination: options.store.map(|key| Destination { key, distances: options.distances }),
        })
    }
}

fn circle(radius: &[u8], unit: &[u8]) -> Outcome<Shape> {
    let radius = read::length(radius, "ERR need numeric radius")?;
    if radius < 0.0 {
        return Err(Stop::text("ERR radius cannot be negative"));
    }
    Ok(Shape { extent: Extent::Circle(radius), unit: read::unit(unit)? })
}

fn rectangle(width: &[u8], height: &[u8], unit: &[u8]) -> Outcome<Shape> {
    let width = read::length(width, "ERR need numeric width")?;
    let height = read::length(height, "ERR need numeric height")?;
    if width < 0.0 || height < 0.0 {
        return Err(Stop::text("ERR height or width cannot be negative"));
    }
    Ok(Shape { extent: Extent::Box { width, height }, unit: read::unit(unit)? })
}
