//! The HyperLogLog string format: a 16-byte header, then the registers.
//!
//! | bytes | |
//! |---|---|
//! | 0 to 3 | `HYLL` |
//! | 4 | the encoding: 0 dense, 1 sparse |
//! | 5 to 7 | unused |
//! | 8 to 15 | the cached cardinality, little-endian; the highest bit marks it as stale |

use adapter_api::error::{Outcome, Stop};

use super::estimate::{self, Histogram};
use super::sparse::{self, Raised};
use super::{REGISTERS, dense, hash};

const NOT_A_SKETCH: Stop = Stop::text("WRONGTYPE Key is not a valid HyperLogLog string value.");
const CORRUPTED: Stop = Stop::text("INVALIDOBJ Corrupted HLL object detected");

const MAGIC: &[u8] = b"HYLL";
/// Bytes of the header.
const HEADER: usize = 16;
/// The offset of the encoding byte.
const ENCODING_OFFSET: usize = 4;
const DENSE: u8 = 0;
const SPARSE: u8 = 1;
/// The offset of the cached cardinality.
const COUNT: usize = 8;
/// The stale flag, in the last byte of the cached cardinality.
const OUTDATED: u8 = 0x80;

/// A sparse sketch that would exceed this size is converted to dense (`hll-sparse-max-bytes`).
pub(super) const MAX_SPARSE_BYTES: usize = 3000;
/// The maximum size of a valid sketch: a two-byte opcode per register.
pub(super) const MAX_BYTES: usize = HEADER + 2 * REGISTERS;

/// All registers, a byte for each.
pub(super) type Registers = [u8; REGISTERS];

/// A HyperLogLog in the Redis string format, either sparse or dense.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Sketch {
    header: [u8; HEADER],
    body: Vec<u8>,
}

impl Sketch {
    /// An empty sparse sketch.
    pub(super) fn new() -> Self {
        let mut header = [0; HEADER];
        header[..ENCODING_OFFSET].copy_from_slice(MAGIC);
        header[ENCODING_OFFSET] = SPARSE;
        Self { header, body: sparse::zeros(REGISTERS) }
    }

    /// Parses a string value. Sparse opcodes are validated only when the registers are read.
    pub(super) fn parse(value: &[u8]) -> Outcome<Self> {
        let (header, body) = value.split_first_chunk::<HEADER>().ok_or(NOT_A_SKETCH)?;
        let is_whole = match header[ENCODING_OFFSET] {
            DENSE => body.len() == dense::SIZE,
            form => form == SPARSE,
        };
        if !header.starts_with(MAGIC) || !is_whole {
            return Err(NOT_A_SKETCH);
        }
        if value.len() > MAX_BYTES {
            return Err(CORRUPTED);
        }
        Ok(Self { header: *header, body: body.to_vec() })
    }

    /// Serializes the sketch as a string value.
    pub(super) fn to_bytes(&self) -> Vec<u8> {
        [&self.header[..], &self.body].concat()
    }

    pub(super) fn is_dense(&self) -> bool {
        self.header[ENCODING_OFFSET] == DENSE
    }

    /// The runs of a sparse sketch.
    pub(super) fn runs(&self) -> impl Iterator<Item = Option<sparse::Run>> + '_ {
        sparse::runs(&self.body)
    }

    /// The cardinality cached in the header, unless it is stale.
    pub(super) fn cached_count(&self) -> Option<u64> {
        let (_, count) = self.header.split_last_chunk::<{ HEADER - COUNT }>()?;
        (count[7] & OUTDATED == 0).then_some(u64::from_le_bytes(*count))
    }

    /// Marks the cached cardinality as stale.
    pub(super) fn invalidate_count(&mut self) {
        self.header[HEADER - 1] |= OUTDATED;
    }

    /// Adds an element. Returns whether a register changed.
    pub(super) fn add(&mut self, element: &[u8]) -> Outcome<bool> {
        let (register, value) = hash::register_of(element);
        self.raise(register, value)
    }

    /// Raises a register to a non-zero value. Returns whether it changed.
    pub(super) fn raise(&mut self, register: usize, value: u8) -> Outcome<bool> {
        if !self.is_dense() {
            match sparse::raise(&mut self.body, register, value, MAX_SPARSE_BYTES - HEADER)
                .ok_or(CORRUPTED)?
            {
                Raised::No => return Ok(false),
                Raised::Yes => {
                    self.invalidate_count();
                    return Ok(true);
                }
                Raised::TooMuch => self.make_dense()?,
            }
        }
        Ok(dense::raise(&mut self.body, register, value))
    }

    /// Converts to the dense encoding, keeping the cached cardinality.
    pub(super) fn make_dense(&mut self) -> Outcome<()> {
        if !self.is_dense() {
            self.set_dense(&self.registers()?);
        }
        Ok(())
    }

    /// Replaces all registers, in the dense encoding.
    pub(super) fn set_dense(&mut self, registers: &Registers) {
        self.body = dense::pack(registers);
        self.header[ENCODING_OFFSET] = DENSE;
    }

    /// Decodes all registers.
    pub(super) fn registers(&self) -> Outcome<Registers> {
        let mut registers = [0; REGISTERS];
        self.merge_into(&mut registers)?;
        Ok(registers)
    }

    /// Merges this sketch into `registers` by taking the maximum of each.
    pub(super) fn merge_into(&self, registers: &mut Registers) -> Outcome<()> {
        if self.is_dense() {
            dense::merge_into(&self.body, registers);
            return Ok(());
        }
        let mut rest = &mut registers[..];
        for run in self.runs() {
            let run = run.ok_or(CORRUPTED)?;
            let (these, others) = rest.split_at_mut_checked(run.len).ok_or(CORRUPTED)?;
            these.iter_mut().for_each(|register| *register = run.value.max(*register));
            rest = others;
        }
        if rest.is_empty() { Ok(()) } else { Err(CORRUPTED) }
    }

    /// Estimates the cardinality, ignoring the cached value.
    pub(super) fn count(&self) -> Outcome<u64> {
        Ok(count(&self.registers()?))
    }
}

/// Estimates the cardinality from decoded registers.
pub(super) fn count(registers: &Registers) -> u64 {
    let mut histogram: Histogram = [0; 64];
    for value in registers {
        histogram[usize::from(*value % 64)] += 1;
    }
    estimate::elements(&histogram)
}
