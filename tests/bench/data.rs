//! The keys and values of a measurement.

use std::sync::LazyLock;

/// The size of the data set.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Data {
    /// Distinct keys.
    pub keys: u64,
    /// Bytes of a value.
    pub value: usize,
}

impl Default for Data {
    fn default() -> Self {
        Self { keys: 100_000, value: 100 }
    }
}

/// Bytes of [`TEXT`].
const TEXT_BYTES: usize = 4 << 20;

/// Values are slices of this text. It consists of random hexadecimal digits, so it compresses to half at best.
static TEXT: LazyLock<String> = LazyLock::new(|| {
    let mut chance = Chance(1);
    (0..TEXT_BYTES).map(|_| char::from(b"0123456789abcdef"[chance.next() as usize % 16])).collect()
});

/// A value of this length, chosen by a random number.
pub(crate) fn text(bytes: usize, random: u64) -> &'static str {
    let from = random as usize % (TEXT_BYTES - bytes);
    &TEXT[from..from + bytes]
}

/// A pseudorandom number generator chosen for speed, not quality.
struct Chance(u64);

impl Chance {
    fn next(&mut self) -> u64 {
        self.0 = self.0.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1_442_695_040_888_963_407);
        self.0 >> 33
    }
}

/// Generates one client's keys and values.
pub(crate) struct Keys {
    data: Data,
    chance: Chance,
}

impl Keys {
    pub(crate) fn new(client: usize, data: Data) -> Self {
        Self { data, chance: Chance(client as u64 * 7919 + 1) }
    }

    /// The number of the next key.
    pub(crate) fn next(&mut self) -> u64 {
        self.chance.next() % self.data.keys
    }

    pub(crate) fn value(&mut self) -> &'static [u8] {
        text(self.data.value, self.chance.next()).as_bytes()
    }
}
