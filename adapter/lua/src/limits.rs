//! Resource limits of scripts.

/// The resource limits of a run. They must be the same on every node, or replicas diverge.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Limits {
    /// Instructions of the virtual machine, and the work of library functions in the same unit: about 5 ns.
    pub instructions: u64,
    /// Bytes of Lua's memory in a fresh state.
    pub memory: usize,
    /// Bytes by which Lua's memory may grow in the warm state.
    pub room: usize,
    /// The size of the largest source that is compiled in the warm state. Lua interns strings, so cached constants
    /// reduce what other scripts allocate, and must stay small relative to `memory`.
    pub source: usize,
    /// The cost model.
    pub prices: CostModel,
}

/// The cost model. A log entry must be replayed with the one under which it was proposed.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum CostModel {
    /// Every instruction costs more in proportion to the longest string or list seen so far.
    ///
    /// The count includes the size of Lua's heap, so this sandbox must keep allocating exactly what it does now.
    Legacy,
    /// Lua itself counts the work whose time depends on its operands.
    #[default]
    Current,
    /// Scripts are instrumented to pay for long strings and lists. They cannot iterate over objects as keys, and are
    /// charged for allocation earlier.
    WithoutObjectKeys,
    /// Like the former, and `cjson` has no array metatable.
    WithoutArrayMetatable,
}

impl Limits {
    /// For loading a library or a script. The log does not record these limits, so only their cost model ever changes.
    pub const LOAD: Self = Self {
        instructions: 50_000_000,
        memory: 64 << 20,
        room: 2 << 20,
        source: 64 << 10,
        prices: CostModel::Legacy,
    };

    /// The bytes that a run allocates before it pays for allocation or collects garbage.
    pub(crate) fn uncharged(&self) -> usize {
        match self.prices {
            CostModel::Current => (self.memory / 4).clamp(5 * self.room / 2, 16 * self.room),
            _ => 2 * self.room,
        }
    }

    /// The largest heap with which the warm state may begin a run.
    ///
    /// A run there reuses interned strings and grown stacks. A fresh state must be able to allocate all of them
    /// [uncharged](Self::uncharged), or nodes would count differently. Its stacks can be twice as large.
    pub(crate) fn warm_heap(&self) -> usize {
        match self.prices {
            CostModel::Current => self.uncharged() / 2 - self.room,
            _ => usize::MAX,
        }
    }
}

impl Default for Limits {
    /// Enough for about a second of Redis's time.
    fn default() -> Self {
        Self { instructions: 400_000_000, prices: CostModel::Current, ..Self::LOAD }
    }
}

/// A limit that a script has exceeded.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Limit {
    /// Too many instructions, or too much work in library functions.
    #[error("ERR script ran for too long and was stopped; nothing of it was kept")]
    Instructions,
    /// Too much memory.
    #[error("ERR script used too much memory and was stopped; nothing of it was kept")]
    Memory,
}

impl Limit {
    /// The option that sets this limit.
    pub fn option(self) -> &'static str {
        match self {
            Self::Instructions => "limits.script_instructions",
            Self::Memory => "limits.script_memory",
        }
    }
}
