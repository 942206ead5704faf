//! A *sketch* is an element's unit vector in 8-bit integers, with the length of its rounding error.
//!
//! It bounds the element's distance from any query. A search therefore reads a quarter of the bytes, and then only the
//! few elements that the bounds cannot rule out. The result is still exact.
//!
//! Stored as `step f32 | error f32 | component i8…`. An empty sketch bounds nothing.

use std::ops::RangeInclusive;

use wide::{i8x16, i16x16, i32x8};

use super::math;

/// Outside these norms, the exact distance is itself too imprecise for a bound.
const NORMS: RangeInclusive<f32> = 1e-20..=1e20;
/// Exceeds the rounding error of the exact distance at the highest dimension.
const MARGIN: f32 = 5e-4;
/// The step of a query's components. The dot product with a sketch fits into 32 bits.
const QUERY_STEP: f32 = 1.0 / 32_767.0;

/// The sketch of a vector.
pub(super) fn of(vector: &[f32]) -> Vec<u8> {
    if !NORMS.contains(&math::norm(vector)) {
        return Vec::new();
    }
    let unit = math::unit(vector);
    let step = unit.iter().fold(QUERY_STEP, |largest, component| largest.max(component.abs())) / 127.0;
    let (components, error) = round(&unit, step);
    let head = [step, error].into_iter().flat_map(f32::to_le_bytes);
    head.chain(components.into_iter().map(|component| component as u8)).collect()
}

/// The components as multiples of `step`, and the length of the difference.
fn round(unit: &[f32], step: f32) -> (Vec<i16>, f32) {
    let rounded: Vec<i16> = unit.iter().map(|component| (component / step).round() as i16).collect();
    let differences =
        unit.iter().zip(&rounded).map(|(exact, rounded)| f64::from(exact - f32::from(*rounded) * step));
    let error = differences.map(|difference| difference * difference).sum::<f64>().sqrt();
    (rounded, error as f32)
}

/// A query in 16-bit integers.
pub(super) struct Query {
    components: Vec<i16>,
    error: f32,
}

impl Query {
    /// `None` if sketches give no bound for this query.
    pub(super) fn new(query: &[f32]) -> Option<Self> {
        let (components, error) = round(&math::unit(query), QUERY_STEP);
        NORMS.contains(&math::norm(query)).then_some(Self { components, error })
    }

    /// The lowest and the highest possible cosine distance of a sketch's element.
    pub(super) fn bounds(&self, sketch: &[u8]) -> (f32, f32) {
        let bounds = || {
            let (step, rest) = sketch.split_first_chunk()?;
            let (error, components) = rest.split_first_chunk()?;
            let (step, error) = (f32::from_le_bytes(*step), f32::from_le_bytes(*error));
            let distance = 1.0 - dot(&self.components, components) as f32 * step * QUERY_STEP;
            // By the Cauchy-Schwarz inequality, for the rounding of either side.
            let radius = error + self.error * (1.0 + error) + MARGIN;
            Some(((distance - radius).max(0.0), (distance + radius).clamp(0.0, 2.0)))
        };
        bounds().unwrap_or((0.0, 2.0))
    }
}

/// Uses the processor's 16-bit multiply-add, which the compiler does not choose for a plain loop.
fn dot(query: &[i16], sketch: &[u8]) -> i32 {
    let ((ours, our_rest), (theirs, their_rest)) = (query.as_chunks(), sketch.as_chunks());
    let products = |(ours, theirs): (&[i16; 16], &[u8; 16])| {
        i16x16::from_array(*ours).dot(i16x16::from_i8x16(i8x16::from_array(theirs.map(u8::cast_signed))))
    };
    let sums = ours.iter().zip(theirs).map(products).fold(i32x8::ZERO, |sums, products| sums + products);
    let rest = our_rest
        .iter()
        .zip(their_rest)
        .map(|(ours, theirs)| i32::from(*ours) * i32::from(theirs.cast_signed()));
    rest.fold(sums.reduce_add(), i32::wrapping_add)
}
