//! The dense encoding: six bits per register, packed from the least significant bit of the first byte.

use super::REGISTERS;

/// Bits of a register.
const BITS: usize = 6;
/// The greatest value of a register.
const MAX_VALUE: u8 = (1 << BITS) - 1;
/// Bytes of all registers.
pub(super) const SIZE: usize = REGISTERS * BITS / 8;

/// The registers in their order. Three bytes hold four.
pub(super) fn registers(body: &[u8]) -> impl Iterator<Item = u8> + '_ {
    body.as_chunks::<3>().0.iter().flat_map(|[one, two, three]| {
        let bits = u32::from_le_bytes([*one, *two, *three, 0]);
        [0, 1, 2, 3].map(|place| (bits >> (place * BITS)) as u8 & MAX_VALUE)
    })
}

/// Raises a register to `value`, and returns whether it changed. `body` has [`SIZE`] bytes.
pub(super) fn raise(body: &mut [u8], register: usize, value: u8) -> bool {
    let (byte, shift) = (register * BITS / 8, register * BITS % 8);
    // The last register does not extend into a following byte.
    let next = body.get(byte + 1).copied().unwrap_or(0);
    let pair = u16::from_le_bytes([body[byte], next]);
    if (pair >> shift) as u8 & MAX_VALUE >= value {
        return false;
    }
    let pair = pair & !(u16::from(MAX_VALUE) << shift) | u16::from(value) << shift;
    let [low, high] = pair.to_le_bytes();
    body[byte] = low;
    if let Some(next) = body.get_mut(byte + 1) {
        *next = high;
    }
    true
}
