//! Geo searches of all sizes, over both worldwide and clustered points.

use rand::rngs::SmallRng;
use rand::seq::IndexedRandom;
use rand::{RngExt, SeedableRng};
use tests::differential::compare::canonical;
use tests::differential::resp::Frame;
use tests::differential::{show, split};

use super::Bench;

/// Members of the sorted set that is searched.
const MEMBERS: usize = 500;
/// Searches.
const CALLS: usize = 3000;

impl Bench {
    /// Whether Redis is 7.2 or later. Older versions print 17 digits, and compute a few distances differently.
    fn is_redis_7_2(&mut self) -> bool {
        let info = self.redis.call(&split("INFO server"));
        let (Frame::Verbatim(text) | Frame::Bulk(text)) = info else { panic!("{info:?}") };
        let text = String::from_utf8(text).unwrap();
        let version = text.lines().find_map(|line| line.strip_prefix("redis_version:")).unwrap();
        let mut parts = version.split('.').map(|part| part.parse::<u32>().unwrap());
        (parts.next().unwrap(), parts.next().unwrap()) >= (7, 2)
    }
}

/// The first difference between two replies. Stored distances may differ in their last digits.
fn difference(ours: &Frame, theirs: &Frame) -> Option<String> {
    let number = |text: &str| text.parse::<f64>().unwrap();
    match (ours, theirs) {
        (Frame::Array(ours), Frame::Array(theirs)) if ours.len() == theirs.len() => {
            ours.iter().zip(theirs).find_map(|(ours, theirs)| difference(ours, theirs))
        }
        (Frame::Double(ours), Frame::Double(theirs))
            if (number(ours) - number(theirs)).abs() <= number(theirs).abs() * 1e-15 =>
        {
            None
        }
        _ => (ours != theirs).then(|| format!("{ours:?}, and Redis {theirs:?}")),
    }
}

/// Random coordinates. Half of them lie in one small region.
fn place(chance: &mut SmallRng) -> String {
    let (longitude, latitude) = if chance.random() {
        (chance.random_range(13.0..16.0), chance.random_range(36.0..39.0))
    } else {
        (chance.random_range(-180.0..=180.0), chance.random_range(-85.05..=85.05))
    };
    format!("{longitude} {latitude}")
}

fn search(chance: &mut SmallRng) -> String {
    let from = match chance.random_range(0..3) {
        0 => format!("FROMMEMBER m{}", chance.random_range(0..MEMBERS)),
        _ => format!("FROMLONLAT {}", place(chance)),
    };
    let length = |chance: &mut SmallRng| 10_f64.powf(chance.random_range(-1.0..7.5));
    let area = if chance.random() {
        format!("BYRADIUS {} m", length(chance))
    } else {
        format!("BYBOX {} {} ft", length(chance), length(chance))
    };
    let order = ["", " ASC", " DESC"].choose(chance).unwrap();
    let count = ["", "", " COUNT 3", " COUNT 20 ANY"].choose(chance).unwrap();
    format!("{from} {area}{order}{count}")
}

#[test]
#[ignore = "make test-all: slow"]
fn geo_searches_match_redis_in_order_and_precision() {
    let mut bench = Bench::new();
    let seed = tests::seed::seed();
    let mut chance = SmallRng::seed_from_u64(seed);
    let is_new = bench.is_redis_7_2();
    let mut calls: Vec<String> =
        (0..MEMBERS).map(|member| format!("GEOADD places {} m{member}", place(&mut chance))).collect();
    calls.push("ZRANGE places 0 -1 WITHSCORES".to_owned());
    for _ in 0..CALLS {
        let (one, other) = (chance.random_range(0..MEMBERS), chance.random_range(0..MEMBERS));
        calls.push(match chance.random_range(0..8) {
            0 => format!("GEODIST places m{one} m{other} km"),
            1 => format!("GEOPOS places m{one} m{other}"),
            2 => format!("GEOHASH places m{one} m{other}"),
            3 if is_new => format!("GEOSEARCHSTORE found places {} STOREDIST", search(&mut chance)),
            3 => format!("GEOSEARCHSTORE found places {}", search(&mut chance)),
            4 => "ZRANGE found 0 -1 WITHSCORES".to_owned(),
            5 => format!("GEOSEARCH places {}", search(&mut chance)),
            _ => format!("GEOSEARCH places {} WITHDIST WITHHASH WITHCOORD", search(&mut chance)),
        });
    }
    for line in calls {
        let call = split(&line);
        let (ours, theirs) = bench.ask(&call);
        let difference = match (is_new, line.starts_with("ZRANGE found")) {
            (true, true) => difference(&ours, &theirs),
            (true, false) => (ours != theirs).then(|| format!("{ours:?}, and Redis {theirs:?}")),
            (false, _) => difference(&canonical(&ours), &canonical(&theirs)),
        };
        assert!(difference.is_none(), "{}: {}", show(&call), difference.unwrap());
    }
}
