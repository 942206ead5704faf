//! Hashes an element to a register index and a rank.

use super::REGISTERS;
use crate::command::murmur;

/// Redis's seed.
const SEED: u64 = 0xadc8_3b19;

/// Returns an element's register index and rank. The rank, 1 to 51, is the position of the lowest set bit among the
/// remaining hash bits.
pub(super) fn register_of(element: &[u8]) -> (usize, u8) {
    let hash = murmur::hash64(element, SEED);
    let rest = hash >> REGISTERS.trailing_zeros();
    // A sentinel above the hash bits guarantees a set bit.
    let guard = 1 << (u64::BITS - REGISTERS.trailing_zeros());
    (hash as usize % REGISTERS, (rest | guard).trailing_zeros() as u8 + 1)
}
