//! The geo commands against a transcript of a real Redis, and where a transcript cannot show it. `tests/tests/commands/exact`
//! compares them with one for many more places.

use std::f64::consts::PI;

use super::grid::{FINEST, Place, SCORES};
use super::query::keys_of_radius;
use super::trigonometry::{asin, cos, sin};
use crate::memory::transcript::replay;

#[test]
fn every_command_answers_as_redis_7_2_does() {
    replay(include_str!("transcript.txt"));
}

#[test]
fn a_score_gives_the_middle_of_the_cell_that_has_it() {
    for number in 0..1000 {
        let place =
            Place { longitude: f64::from(number) * 0.359 - 179.0, latitude: f64::from(number) * 0.17 - 85.0 };
        let middle = Place::of_score(place.score() as f64);
        assert_eq!(middle.score(), place.score());
        assert!((middle.longitude - place.longitude).abs() < 360.0 / f64::from(1 << FINEST));
        let borders = SCORES.borders(SCORES.cell(place, 3));
        assert!(borders.west <= place.longitude && place.longitude < borders.east);
        assert!(borders.south <= place.latitude && place.latitude < borders.north);
    }
}

/// How often the last digits of two functions are the same, and that they never differ by more than one there.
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
fn sines_are_those_of_the_c_library_but_for_few_last_digits() {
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
