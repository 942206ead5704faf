//! Tests of the geo commands: a Redis transcript, and properties that it cannot show. `tests/tests/commands/exact`
//! compares many more positions with Redis.

use std::f64::consts::PI;

use super::grid::{Coordinates, FINEST, SCORES};
use super::query::keys_of_radius;
use super::trigonometry::{asin, cos, sin};
use crate::transcript::replay;

#[test]
fn geo_commands_match_redis_7_2() {
    replay(include_str!("transcript.txt"));
}

#[test]
fn a_score_decodes_to_the_center_of_its_cell() {
    for number in 0..1000 {
        let place = Coordinates {
            longitude: f64::from(number) * 0.359 - 179.0,
            latitude: f64::from(number) * 0.17 - 85.0,
        };
        let middle = Coordinates::of_score(place.score() as f64);
        assert_eq!(middle.score(), place.score());
        assert!((middle.longitude - place.longitude).abs() < 360.0 / f64::from(1 << FINEST));
        let borders = SCORES.borders(SCORES.cell(place, 3));
        assert!(borders.west <= place.longitude && place.longitude < borders.east);
        assert!(borders.south <= place.latitude && place.latitude < borders.north);
    }
}

/// Asserts that two functions differ by at most one ULP, and returns the fraction of identical results.
fn agreement(ours: fn(f64) -> f64, theirs: fn(f64) -> f64, from: f64, to: f64) -> f64 {
    const ANGLES: u32 = 100_000;
    let mut same = 0;
    for number in 0..=ANGLES {
        let angle = from + f64::from(number) / f64::from(ANGLES) * (to - from);
        let (one, other) = (ours(angle), theirs(angle));
        assert!(one.to_bits().abs_diff(other.to_bits()) <= 1, "{angle}: {one} and {other}");
        same += u32::from(one == other);
    }
    f64::from(same) / f64::from(ANGLES + 1)
}

#[test]
fn trigonometric_functions_are_within_one_ulp_of_libm() {
    let agreements = [
        agreement(sin, f64::sin, -PI, PI),
        agreement(cos, f64::cos, -PI, PI),
        agreement(asin, f64::asin, 0.0, 1.0),
    ];
    assert!(agreements.iter().all(|share| *share > 0.98), "{agreements:?}");
    println!("{agreements:?}");
}

#[test]
fn the_keys_of_georadius_are_found_as_redis_finds_them() {
    for (call, expected) in [
        ("georadius a 1 2 3 m", &[1][..]),
        ("georadius a 1 2 3 m store b", &[1, 7]),
        ("georadius a 1 2 3 m store b storedist c", &[1, 9]),
        ("georadius a 1 2 3 m store", &[1]),
        ("georadiusbymember a b 3 m store store storedist", &[1, 6]),
        ("georadius", &[]),
    ] {
        let args: Vec<_> = call.split(' ').map(str::as_bytes).collect();
        assert_eq!(keys_of_radius(&args), expected, "{call}");
    }
}
