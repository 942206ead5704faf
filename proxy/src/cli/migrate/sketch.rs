//! Compares vectors whose components differ between servers by rounding, through a few random projections.

use adapter::command::random::SeededRng;

use crate::resp::client::Value;

const PROJECTIONS: usize = 6;
/// The rounding error of a projection, relative to the vector's length.
const FLOAT_TOLERANCE: f64 = 1e-4;
/// How many 8-bit components may always be rounded the other way.
const INT8_TOLERANCE: f64 = 2.0;

#[derive(Clone, Debug)]
pub(super) struct Sketch {
    sums: [f64; PROJECTIONS],
    tolerance: f64,
}

impl Sketch {
    /// From the reply of `VEMB … RAW`. None for a binary vector.
    pub(super) fn of(raw: &[Value]) -> Option<Self> {
        let number = |at: usize| raw.get(at)?.text().parse::<f64>().ok().filter(|number| number.is_finite());
        let (bytes, norm) = (raw.get(1)?.bytes(), number(2)?);
        match &*raw[0].text() {
            "f32" => {
                let components =
                    bytes.as_chunks().0.iter().map(|word| f64::from(f32::from_le_bytes(*word)) * norm);
                Some(Self::new(components, FLOAT_TOLERANCE * norm))
            }
            "int8" => {
                let step = number(3)? * norm / 127.0;
                let components = bytes.iter().map(|byte| f64::from(byte.cast_signed()) * step);
                Some(Self::new(components, FLOAT_TOLERANCE * norm + INT8_TOLERANCE * step))
            }
            _ => None,
        }
    }

    fn new(components: impl Iterator<Item = f64>, tolerance: f64) -> Self {
        let (mut rng, mut sums) = (SeededRng::new(0), [0.0; PROJECTIONS]);
        for component in components {
            for (sum, weight) in sums.iter_mut().zip(rng.point().0.to_le_bytes()) {
                *sum += component * f64::from(weight.cast_signed()) / 128.0;
            }
        }
        Self { sums, tolerance }
    }

    pub(super) fn matches(&self, other: &Self) -> bool {
        self.sums.iter().zip(other.sums).all(|(one, other)| (one - other).abs() <= self.tolerance)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn rounding_is_tolerated_and_a_changed_component_is_not() {
        let sketch = |kind: &'static str, bytes: Vec<u8>| {
            Sketch::of(&[kind.into(), bytes.into(), "3".into(), "0.5".into()].map(Value::Text)).unwrap()
        };
        for at in 0..64 {
            let int8 = |change: u8| {
                sketch("int8", (0..64).map(|index| index + change * u8::from(index == at)).collect())
            };
            assert!(int8(0).matches(&int8(2)) && !int8(0).matches(&int8(10)), "{at}");
            let float = |change: f32| {
                sketch(
                    "f32",
                    (0..64)
                        .flat_map(|index| (0.125 + change * f32::from(index == at)).to_le_bytes())
                        .collect(),
                )
            };
            assert!(float(0.0).matches(&float(9e-5)) && !float(0.0).matches(&float(5e-4)), "{at}");
        }
    }
}
