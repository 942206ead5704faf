//! A hash of the logical effects of each applied batch, to compare replicas by.
//!
//! It covers the write primitives that the commands call, with their arguments and results. So it is the same on every
//! storage, whatever its caches and layout. The hashes of a command's primitives are summed: only the order of list
//! elements counts. Content that is renamed, moved or copied counts by its name, and is not read.
//!
//! The hashes are never stored. Only nodes with the same [`SCHEME`] compare them.

mod keyspace;

use xxhash_rust::xxh3::xxh3_64_with_seed;

pub use self::keyspace::Hashed;
use crate::keyspace::Meta;

/// Identifies how effects are hashed. Raise the last number when a command starts to call other primitives.
pub const SCHEME: &str = concat!(env!("CARGO_PKG_VERSION"), "/3");

/// The effects of one batch.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct BatchHash {
    /// The hash of all effects. It is 0 if there are none.
    pub hash: u64,
    /// A short hash for each command that may write.
    pub commands: Vec<u16>,
    /// For each of those commands, the position of its name in `names`.
    called: Vec<u16>,
    /// The distinct names.
    names: Vec<&'static str>,
}

impl BatchHash {
    /// The name of the first command whose effects differ from those on another replica.
    pub fn first_difference(&self, commands: &[u16]) -> Option<&'static str> {
        let position = self.commands.iter().zip(commands).position(|(own, other)| own != other)?;
        self.names.get(usize::from(*self.called.get(position)?)).copied()
    }

    /// The memory that it takes.
    pub fn bytes(&self) -> usize {
        size_of::<Self>()
            + (self.commands.capacity() + self.called.capacity()) * size_of::<u16>()
            + self.names.capacity() * size_of::<&str>()
    }

    /// Adds the next command.
    pub fn push(&mut self, name: &'static str, effects: CommandHash) {
        let known = self.names.iter().position(|known| std::ptr::eq(*known, name));
        self.called.push(known.unwrap_or(self.names.len()) as u16);
        self.names.extend(known.is_none().then_some(name));
        self.commands.push(effects.sum as u16);
        self.hash = mix(self.hash, effects.sum);
    }
}

/// The effects of the running command so far.
#[derive(Clone, Copy, Debug, Default)]
pub struct CommandHash {
    sum: u64,
    /// The list elements that the innermost command has pushed.
    pushes: u64,
}

impl CommandHash {
    /// A write begins, which may be one of several in a script or a transaction.
    pub(crate) fn begin_write(&mut self) {
        self.pushes = 0;
    }

    /// Adds the effects of a write that was executed ahead of its turn.
    pub(crate) fn append(&mut self, other: Self) {
        *self = Self { sum: self.sum.wrapping_add(other.sum), pushes: other.pushes };
    }

    /// Adds a copy as one effect, because storages copy with different primitives.
    pub fn with_copy(mut self, from: (u8, &[u8]), to: (u8, &[u8]), meta: &Meta) -> Self {
        let numbers =
            [to.0.into(), meta.kind.code().into(), meta.len, meta.deadline.unwrap_or(0), meta.revision];
        self.add(0, from.0, numbers, [from.1, to.1]);
        self
    }

    #[inline]
    fn add<const N: usize, const M: usize>(
        &mut self,
        tag: u8,
        database: u8,
        numbers: [u64; N],
        strings: [&[u8]; M],
    ) {
        let seed = numbers.into_iter().fold(mix(1 << 16, u16::from_le_bytes([tag, database]).into()), mix);
        let hash = strings.into_iter().fold(seed, |seed, bytes| xxh3_64_with_seed(bytes, seed));
        self.sum = self.sum.wrapping_add(hash);
    }
}

/// Folds a number into a hash. It is a bijection in each argument.
#[inline]
fn mix(hash: u64, number: u64) -> u64 {
    (hash ^ number).wrapping_mul(0x9e37_79b9_7f4a_7c15).rotate_left(32)
}
