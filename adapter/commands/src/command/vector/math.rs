//! Vector arithmetic. The order of all operations is fixed, so every processor computes the same bits.

use super::{MAX_DIMENSION, Quantization};

/// Independent partial sums, which the compiler keeps in vector registers.
const LANES: usize = 32;

/// The components of a blob of little-endian floats.
pub(crate) fn components(blob: &[u8]) -> impl Iterator<Item = f32> {
    blob.as_chunks().0.iter().map(|bytes| f32::from_le_bytes(*bytes))
}

/// A vector as a blob of little-endian floats.
pub fn blob(vector: &[f32]) -> Vec<u8> {
    vector.iter().flat_map(|component| component.to_le_bytes()).collect()
}

/// The Euclidean norm, or 1 for the zero vector.
pub fn norm(vector: &[f32]) -> f32 {
    let norm = vector.iter().map(|x| f64::from(*x) * f64::from(*x)).sum::<f64>().sqrt() as f32;
    if norm == 0.0 { 1.0 } else { norm }
}

/// Whether a vector may be stored: its dimension is within the limit, and its norm is finite.
pub fn is_valid(vector: &[f32]) -> bool {
    (1..=MAX_DIMENSION as usize).contains(&vector.len()) && norm(vector).is_finite()
}

/// The vector scaled to length 1.
pub(crate) fn unit(vector: &[f32]) -> Vec<f32> {
    let norm = norm(vector);
    vector.iter().map(|component| component / norm).collect()
}

/// The dot product of a vector and a blob of the same dimension.
pub(crate) fn dot(vector: &[f32], blob: &[u8]) -> f32 {
    let (ours, our_rest) = vector.as_chunks::<LANES>();
    let (theirs, their_rest) = blob.as_chunks::<4>().0.as_chunks::<LANES>();
    let mut sums = [0.0; LANES];
    for (ours, theirs) in ours.iter().zip(theirs) {
        for lane in 0..LANES {
            sums[lane] += ours[lane] * f32::from_le_bytes(theirs[lane]);
        }
    }
    let rest = our_rest.iter().zip(their_rest).map(|(ours, theirs)| ours * f32::from_le_bytes(*theirs));
    sums.into_iter().chain(rest).sum()
}

/// An entry of the matrix of `REDUCE`, which is a scaled part of a Hadamard matrix, as in Redis.
pub(crate) fn projection_entry(row: u32, column: u32, input_dimension: u32) -> f32 {
    let scale = 1.0 / (input_dimension as f32).sqrt();
    if (row & column).count_ones().is_multiple_of(2) { scale } else { -scale }
}

/// Multiplies a vector by the first `dimension` rows of that matrix.
pub(super) fn project(vector: &[f32], dimension: u32) -> Vec<f32> {
    let scale = 1.0 / (vector.len() as f64).sqrt();
    hadamard(vector).into_iter().take(dimension as usize).map(|sum| (sum * scale) as f32).collect()
}

/// An input that is projected onto `vector`. `None` if no power of two lies between the two dimensions.
pub(in crate::command) fn unproject(vector: &[f32], input_dimension: u32) -> Option<Vec<f32>> {
    let sums = Some(hadamard(vector)).filter(|sums| sums.len() <= input_dimension as usize)?;
    let scale = f64::from(input_dimension).sqrt() / sums.len() as f64;
    let mut input: Vec<f32> = sums.into_iter().map(|sum| (sum * scale) as f32).collect();
    input.resize(input_dimension as usize, 0.0);
    Some(input)
}

/// The fast Walsh-Hadamard transform of a vector, padded with zeros to a power of two.
fn hadamard(vector: &[f32]) -> Vec<f64> {
    let mut values: Vec<f64> = vector.iter().copied().map(f64::from).collect();
    values.resize(vector.len().next_power_of_two(), 0.0);
    for half in (0..values.len().ilog2()).map(|level| 1 << level) {
        for block in values.chunks_exact_mut(2 * half) {
            let (low, high) = block.split_at_mut(half);
            low.iter_mut().zip(high).for_each(|(low, high)| (*low, *high) = (*low + *high, *low - *high));
        }
    }
    values
}

/// A vector as Redis stores it.
#[derive(Debug)]
pub(in crate::command) struct Quantized {
    /// The unit vector as floats, signed bytes, or sign bits in 64-bit words.
    pub(in crate::command) bytes: Vec<u8>,
    pub(in crate::command) norm: f32,
    /// What the byte 127 stands for.
    pub(in crate::command) range: f32,
}

impl Quantized {
    pub(in crate::command) fn of(vector: &[f32], quantization: Quantization) -> Self {
        let (unit, mut range) = (unit(vector), 0.0_f32);
        let bytes = match quantization {
            Quantization::None => blob(&unit),
            Quantization::Int8 => {
                range = unit.iter().fold(range, |range, component| range.max(component.abs()));
                unit.iter()
                    .map(|component| ((component * (127.0 / range)).round() as i8).cast_unsigned())
                    .collect()
            }
            Quantization::Binary => {
                let word = |part: &[f32]| {
                    part.iter().rfold(0, |word, component| word << 1 | u64::from(*component > 0.0))
                };
                unit.chunks(64).flat_map(|part| word(part).to_le_bytes()).collect()
            }
        };
        Self { bytes, norm: norm(vector), range }
    }

    /// The vector, or `None` if it is invalid or has another dimension.
    pub(in crate::command) fn to_vector(
        &self,
        quantization: Quantization,
        dimension: usize,
    ) -> Option<Vec<f32>> {
        let Self { bytes, norm, range } = self;
        let vector: Vec<f32> = match quantization {
            Quantization::None if bytes.len() == dimension * 4 => {
                components(bytes).map(|component| component * norm).collect()
            }
            Quantization::Int8 if bytes.len() == dimension => {
                bytes.iter().map(|byte| f32::from(byte.cast_signed()) * range / 127.0 * norm).collect()
            }
            Quantization::Binary if bytes.len() == dimension.div_ceil(64) * 8 => (0..dimension)
                .map(|bit| if bytes[bit / 8] >> (bit % 8) & 1 == 1 { 1.0 } else { -1.0 })
                .collect(),
            _ => return None,
        };
        is_valid(&vector).then_some(vector)
    }
}
