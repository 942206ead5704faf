//! Hashes an element to a register index and a rank.

use super::REGISTERS;

/// MurmurHash64A's multiplier.
const MULTIPLIER: u64 = 0xc6a4_a793_5bd1_e995;
/// Redis's seed.
const SEED: u64 = 0xadc8_3b19;

/// Returns an element's register index and rank. The rank, 1 to 51, is the position of the lowest set bit among the
/// remaining hash bits.
pub(super) fn register_of(element: &[u8]) -> (usize, u8) {
    let hash = murmur(element);
    let rest = hash >> REGISTERS.trailing_zeros();
    // A sentinel above the hash bits guarantees a set bit.
    let guard = 1 << (u64::BITS - REGISTERS.trailing_zeros());
    (hash as usize % REGISTERS, (rest | guard).trailing_zeros() as u8 + 1)
}

/// MurmurHash64A, as Austin Appleby defined it, on little-endian words.
fn murmur(bytes: &[u8]) -> u64 {
    let mut hash = SEED ^ (bytes.len() as u64).wrapping_mul(MULTIPLIER);
    let (words, tail) = bytes.as_chunks::<8>();
    for word in words {
        let mixed = u64::from_le_bytes(*word).wrapping_mul(MULTIPLIER);
        hash = (hash ^ (mixed ^ mixed >> 47).wrapping_mul(MULTIPLIER)).wrapping_mul(MULTIPLIER);
    }
    if !tail.is_empty() {
        let word = tail.iter().rev().fold(0, |word, byte| word << 8 | u64::from(*byte));
        hash = (hash ^ word).wrapping_mul(MULTIPLIER);
    }
    hash = (hash ^ hash >> 47).wrapping_mul(MULTIPLIER);
    hash ^ hash >> 47
}
