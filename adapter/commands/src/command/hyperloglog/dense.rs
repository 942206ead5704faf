//! The dense encoding: six bits per register, packed from the least significant bit of the first byte.

use super::REGISTERS;
use super::sketch::Registers;

/// Bits of a register.
const BITS: usize = 6;
/// The greatest value of a register.
const MAX_VALUE: u8 = (1 << BITS) - 1;
/// Bytes of all registers.
pub(super) const SIZE: usize = REGISTERS * BITS / 8;

/// Raises each of `registers` to its value in `body`. Three bytes hold four.
pub(super) fn merge_into(body: &[u8], registers: &mut Registers) {
    for (four, [one, two, three]) in registers.as_chunks_mut::<4>().0.iter_mut().zip(body.as_chunks::<3>().0)
    {
        let values = [*one, one >> 6 | two << 2, two >> 4 | three << 4, three >> 2];
        *four = std::array::from_fn(|place| four[place].max(values[place] & MAX_VALUE));
    }
}

/// The body with these registers.
pub(super) fn pack(registers: &Registers) -> Vec<u8> {
    let mut body = vec![0; SIZE];
    for (bytes, [one, two, three, four]) in
        body.as_chunks_mut::<3>().0.iter_mut().zip(registers.as_chunks().0)
    {
        *bytes = [one | two << 6, two >> 2 | three << 4, three >> 4 | four << 2];
    }
    body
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
