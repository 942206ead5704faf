//! The resources that a command uses, in logical units that are equal on every storage.

use crate::Stop;

/// The error of a command that needs too much memory.
pub const MEMORY_EXCEEDED: &str =
    "ERR command needs more memory than limits.command_memory; it changed nothing";
/// The error of a command that needs too much work.
pub const WORK_EXCEEDED: &str = "ERR command needs more work than limits.command_work; it changed nothing";
/// The error of a command that needs too much disk space.
pub const DISK_EXCEEDED: &str = "OOM command needs more disk space than is available; it changed nothing";
/// Rolls back a command whose reply exceeds the [limit of its scope](crate::batch::Scope::reply_limit). No client sees it.
pub const REPLY_EXCEEDED: &str = "ERR the reply needs more memory than is reserved";

/// An edit of up to this many elements of a list is charged for shifting at most [`MAX_SHIFT_BYTES`] of the others. A
/// storage that would move more must write the list anew, so that it can spill it.
pub const FEW_EDITS: usize = 16;
/// The sum of [`shift_bytes`] that such an edit may keep in memory.
pub const MAX_SHIFT_BYTES: u64 = 16 << 20;

/// What a list element of this length takes while it is shifted.
pub const fn shift_bytes(len: u64) -> u64 {
    len + 112
}

/// Whether a command has exceeded one of its limits.
pub fn is_exceeded(stop: &Stop) -> bool {
    matches!(stop, Stop::Error(text) if [MEMORY_EXCEEDED, WORK_EXCEEDED, DISK_EXCEEDED, REPLY_EXCEEDED].contains(&&**text))
}

/// Amounts of resources: what a command has used, or may use.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Usage {
    /// Bytes of memory, for values that were read, uncommitted writes and replies.
    pub memory: u64,
    /// Steps of work. One step visits an element, or processes 256 bytes.
    pub work: u64,
    /// Bytes that are added to the storage.
    pub disk: u64,
}

impl Usage {
    /// The limits of a logged command that carries none. Changing them needs a new cluster version.
    pub const IMPLIED_LIMITS: Self = Self::new(640 << 20, 100_000_000, u64::MAX);

    /// Creates amounts.
    pub const fn new(memory: u64, work: u64, disk: u64) -> Self {
        Self { memory, work, disk }
    }

    /// Adds each amount.
    pub fn saturating_add(self, other: Self) -> Self {
        self.zip(other, u64::saturating_add)
    }

    /// Subtracts each amount.
    pub fn saturating_sub(self, other: Self) -> Self {
        self.zip(other, u64::saturating_sub)
    }

    /// Whether no amount exceeds its limit.
    pub const fn is_within(self, limits: Self) -> bool {
        self.memory <= limits.memory && self.work <= limits.work && self.disk <= limits.disk
    }

    fn zip(self, other: Self, combine: impl Fn(u64, u64) -> u64) -> Self {
        Self::new(
            combine(self.memory, other.memory),
            combine(self.work, other.work),
            combine(self.disk, other.disk),
        )
    }
}

/// What a finished command has used.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Measured {
    /// The totals. Memory counts only if it stays in use until the commit.
    pub kept: Usage,
    /// The most memory that was in use at once.
    pub peak_memory: u64,
    /// What its reply counts for the [limit of its scope](crate::batch::Scope::reply_limit).
    pub reply: u64,
}

/// A use of resources that the keyspace cannot derive from the primitives that a command calls.
#[derive(Clone, Copy, Debug)]
pub enum Charge<'a> {
    /// The command is about to allocate this many bytes.
    Hold(u64),
    /// The command has dropped this many of the bytes that it has read or allocated.
    Release(u64),
    /// The command is about to process this many bytes.
    Work(u64),
    /// From now on, the command keeps only one in this many of the elements that it visits.
    KeepOneIn(u64),
    /// What the command reads from now on is dropped at the next [`Charge::EndTransient`].
    BeginTransient,
    /// See [`Charge::BeginTransient`].
    EndTransient,
    /// The rest of the command copies this key. It pays in advance, because storages copy in different ways.
    Copy(&'a [u8]),
}
