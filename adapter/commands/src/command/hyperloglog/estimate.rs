//! Cardinality estimation with Otmar Ertl's improved raw estimator, "New cardinality estimation algorithms for
//! HyperLogLog sketches" (arXiv:1702.01284), Algorithm 6. Operations are in the same order as in Redis, so results are
//! identical.

use super::REGISTERS;

/// How many registers hold each value.
pub(super) type Histogram = [u32; 64];

/// The hash bits that remain after the register index. A register's value is at most one more.
const BITS: usize = 50;
/// 1 / (2 ln 2)
const ALPHA: f64 = 0.721_347_520_444_481_7;

/// The estimate for registers with these values.
pub(super) fn elements(histogram: &Histogram) -> u64 {
    let all = REGISTERS as f64;
    let mut sum = all * tau((all - f64::from(histogram[BITS + 1])) / all);
    for count in histogram[1..=BITS].iter().rev() {
        sum = (sum + f64::from(*count)) * 0.5;
    }
    sum += all * sigma(f64::from(histogram[0]) / all);
    (ALPHA * all * all / sum).round() as u64
}

/// The correction for empty registers: `x` plus the sum of `x^(2^k) 2^(k-1)` over all `k` from 1.
fn sigma(mut x: f64) -> f64 {
    if x >= 1.0 {
        return f64::INFINITY;
    }
    let (mut weight, mut sum) = (1.0, x);
    loop {
        x *= x;
        let before = sum;
        sum += x * weight;
        weight += weight;
        if sum == before {
            return sum;
        }
    }
}

/// The correction for saturated registers.
fn tau(mut x: f64) -> f64 {
    if x <= 0.0 || x >= 1.0 {
        return 0.0;
    }
    let (mut weight, mut sum) = (1.0, 1.0 - x);
    loop {
        x = x.sqrt();
        let before = sum;
        weight *= 0.5;
        sum -= (1.0 - x) * (1.0 - x) * weight;
        if sum == before {
            return sum / 3.0;
        }
    }
}
