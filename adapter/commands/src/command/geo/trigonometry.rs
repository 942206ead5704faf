//! Deterministic sine, cosine and arcsine.
//!
//! The C library's results vary in the last bit between releases. Searches can store distances, so replicas would
//! diverge. These functions use only operations that IEEE 754 specifies exactly. Their error is at most slightly over
//! half an ULP, like that of glibc, so nearly all results equal those of Redis on glibc.
//!
//! Intermediate values use double-double arithmetic.

use std::f64::consts::{FRAC_PI_2, PI};
use std::sync::LazyLock;

use rustc_apfloat::ieee::{Double, Quad};
use rustc_apfloat::{Float, FloatConvert};

/// A double-double: the unevaluated sum of a double and a much smaller correction.
type DoubleDouble = (f64, f64);

const HALF_TURN: DoubleDouble = (PI, 1.224_646_799_147_353_2e-16);
const QUARTER_TURN: DoubleDouble = (FRAC_PI_2, 6.123_233_995_736_766e-17);

/// From this angle on, the sine is derived from the nearest table entry.
const TABLE_FROM: f64 = 0.25;
/// Table entries per radian.
const DENSITY: f64 = 64.0;

/// The sine of an angle between -π and π.
pub(super) fn sin(angle: f64) -> f64 {
    let size = angle.abs().min(PI);
    // The subtraction is exact, because the operands are within a factor of two.
    let (high, low) = if size <= FRAC_PI_2 { (size, 0.0) } else { (HALF_TURN.0 - size, HALF_TURN.1) };
    sine((high, low)).0.copysign(angle)
}

/// The cosine of an angle between -π and π.
pub(super) fn cos(angle: f64) -> f64 {
    let size = angle.abs().min(PI);
    let high = QUARTER_TURN.0 - size;
    let low = QUARTER_TURN.0 - high - size + QUARTER_TURN.1;
    if high < 0.0 { -sine((-high, -low)).0 } else { sine((high, low)).0 }
}

/// The arcsine of a number between 0 and 1.
pub(super) fn asin(sine: f64) -> f64 {
    let sine = sine.min(1.0);
    if sine <= 0.5 {
        let (high, low) = arcsine((sine, 0.0));
        return high + low;
    }
    // asin(x) = π/2 - 2 asin(sqrt((1 - x) / 2))
    let square = (1.0 - sine) / 2.0;
    let root = square.sqrt();
    let rest = if root > 0.0 { (-root).mul_add(root, square) / (2.0 * root) } else { 0.0 };
    let (high, low) = arcsine((root, rest));
    let angle = QUARTER_TURN.0 - 2.0 * high;
    angle + (QUARTER_TURN.0 - angle - 2.0 * high + QUARTER_TURN.1 - 2.0 * low)
}

/// Fast2Sum: the exact sum as a double-double. `small` must have the smaller magnitude.
fn sum(great: f64, small: f64) -> DoubleDouble {
    let sum = great + small;
    (sum, small - (sum - great))
}

/// A table entry: the sine as a double-double, and the cosine.
struct TableEntry {
    sine: DoubleDouble,
    cosine: f64,
}

static TABLE: LazyLock<Vec<TableEntry>> = LazyLock::new(|| {
    let last = (FRAC_PI_2 * DENSITY).round() as u32;
    (0..=last).map(|index| TableEntry::new(f64::from(index) / DENSITY)).collect()
});

impl TableEntry {
    fn new(angle: f64) -> Self {
        let quad =
            |number: f64| -> Quad { Double::from_bits(number.to_bits().into()).convert(&mut false).value };
        let double = |number: Quad| {
            let number: Double = number.convert(&mut false).value;
            f64::from_bits(number.to_bits() as u64)
        };
        // Sum the Taylor series until the terms are negligible.
        let square = -(quad(angle) * quad(angle)).value;
        let series = |first: Quad, mut number: f64| {
            let (mut term, mut sum) = (first, first);
            for _ in 0..16 {
                term = (term * square).value;
                term = (term / quad((number + 1.0) * (number + 2.0))).value;
                sum = (sum + term).value;
                number += 2.0;
            }
            sum
        };
        let sine = series(quad(angle), 1.0);
        let high = double(sine);
        let low = double((sine - quad(high)).value);
        Self { sine: (high, low), cosine: double(series(quad(1.0), 0.0)) }
    }
}

/// The sine of an angle between 0 and π/2.
fn sine((high, low): DoubleDouble) -> DoubleDouble {
    if high < TABLE_FROM {
        let square = high * high;
        let series = [
            -1.0 / 6.0,
            1.0 / 120.0,
            -1.0 / 5040.0,
            1.0 / 362_880.0,
            -1.0 / 39_916_800.0,
            1.0 / 6_227_020_800.0,
        ];
        let series = series.iter().rev().fold(0.0, |sum, factor| sum * square + factor);
        return sum(high, high * square * series + low * (1.0 - square / 2.0));
    }
    let index = (high * DENSITY).round();
    let Some(known) = TABLE.get(index as usize) else { return (1.0, 0.0) };
    // sin(a + b) = sin a + cos a sin b - sin a (1 - cos b)
    let rest = high - index / DENSITY + low;
    let square = rest * rest;
    let sine = rest * (1.0 - square / 6.0 * (1.0 - square / 20.0 * (1.0 - square / 42.0)));
    let versine = square / 2.0 * (1.0 - square / 12.0 * (1.0 - square / 30.0));
    sum(known.sine.0, known.cosine * sine - known.sine.0 * versine + known.sine.1)
}

/// The arcsine of a number between 0 and 1/2: a series estimate refined by Newton's method.
fn arcsine((high, low): DoubleDouble) -> DoubleDouble {
    let square = high * high;
    let series = [1.0 / 6.0, 3.0 / 40.0, 5.0 / 112.0, 35.0 / 1152.0, 63.0 / 2816.0, 231.0 / 13_312.0];
    let series = series.iter().rev().fold(0.0, |sum, factor| sum * square + factor);
    let cosine = (1.0 - square).sqrt();
    let missing = |angle: f64| {
        let (sine, rest) = sine((angle, 0.0));
        (high - sine - rest + low) / cosine
    };
    let mut angle = high + high * square * series;
    // Each iteration roughly squares the error: 10^-6, then 10^-13.
    for _ in 0..2 {
        angle += missing(angle);
    }
    (angle, missing(angle))
}
