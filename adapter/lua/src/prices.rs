//! What a script's work costs, in instructions.

/// The prices that depend on the [cost model](crate::CostModel).
#[derive(Clone, Copy)]
pub(crate) struct Prices {
    /// A call of a library function.
    pub(crate) call: u64,
    /// A step of a pattern match.
    pub(crate) pattern_step: u64,
    /// The bytes of a pattern that cost one step.
    pub(crate) pattern_bytes: usize,
    /// The bytes of Lua's memory that cost one instruction, for allocating and freeing them.
    pub(crate) allocated_bytes: u64,
    /// The bytes that cost one instruction when they are read and not kept.
    pub(crate) scanned_bytes: u64,
    /// The maximum preallocated capacity of a list, which saves the cost of growing it.
    pub(crate) reserved_elements: usize,
}

impl Prices {
    pub(crate) const CURRENT: Self = Self {
        call: 30,
        pattern_step: 3,
        pattern_bytes: 16,
        allocated_bytes: 3,
        scanned_bytes: 16,
        reserved_elements: 1 << 14,
    };
}

impl Default for Prices {
    fn default() -> Self {
        Self::CURRENT
    }
}
