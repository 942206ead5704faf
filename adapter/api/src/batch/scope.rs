//! The limits that precede a client's commands in a batch.

use bytes::{Buf, BufMut};

use super::{CommandBuffer, Commands, malformed};
use crate::error::StorageError;
use crate::usage::Usage;

/// A scope starts with the head of a command without arguments, which is otherwise invalid.
const MARKER: [u8; 4] = [0; 4];
/// The size of an encoded scope.
pub(super) const BYTES: usize = FLAGS_OFFSET + 1 + 3 * 8;
const FLAGS_OFFSET: usize = MARKER.len() + 4;
const TRANSACTION: u8 = 1;
const DEFERRABLE: u8 = 2;
/// Only proposers read this flag.
const KEEPS_PLACE: u8 = 4;
/// The remaining bits are 0, or the reply limit as a power of two, counted from half of the lowest.
const REPLY_LIMIT_SHIFT: u32 = 3;
/// The flags have no bit left, so this one is part of the number of commands.
const CHAINED: u32 = 1 << 31;

/// The limits of consecutive commands of one client.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Scope {
    /// The limits of each command. That of the disk is a ceiling for the running total of large writes.
    pub limits: Usage,
    /// The commands share the limits, and are deferred together or not at all.
    pub is_transaction: bool,
    /// The commands may be skipped if their entry is full, because the client's node then proposes them again.
    pub is_deferrable: bool,
    /// The memory that the client's node has reserved for the replies, as [`Scope::reply_limit_for`] gives it. The
    /// command that exceeds it is rolled back, and deferred with the rest of the scope. Needs
    /// [`WITH_RESERVED_REPLIES`](crate::version::WITH_RESERVED_REPLIES).
    pub reply_limit: Option<u64>,
    /// The scope continues the pipeline of the one before it. It shares that one's reply limit, and is deferred if any
    /// of that one is. Needs [`WITH_RESERVED_REPLIES`](crate::version::WITH_RESERVED_REPLIES).
    pub is_chained: bool,
}

impl Scope {
    /// The lowest reply limit.
    pub const MIN_REPLY_LIMIT: u64 = 64 << 10;

    /// A scope of independent commands that are never deferred.
    pub const fn new(limits: Usage) -> Self {
        Self { limits, is_transaction: false, is_deferrable: false, reply_limit: None, is_chained: false }
    }

    /// The lowest reply limit that can be encoded and admits `bytes`.
    pub fn reply_limit_for(bytes: u64) -> u64 {
        bytes.clamp(Self::MIN_REPLY_LIMIT, Self::MIN_REPLY_LIMIT << 30).next_power_of_two()
    }
}

/// The scope that a reader of commands is in.
#[derive(Clone, Default)]
pub(super) struct Current {
    scope: Option<Scope>,
    count: u32,
    read: u32,
}

impl Current {
    /// Advances to the next command, and consumes the scope that precedes it, if any.
    #[inline]
    pub(super) fn advance(&mut self, rest: &mut &[u8], commands_left: u32) -> Result<(), StorageError> {
        if self.read < self.count {
            self.read += 1;
        } else if rest.starts_with(&MARKER) {
            *self = Self::decode(rest, commands_left).ok_or_else(|| malformed("invalid limits"))?;
        } else {
            self.scope = None;
        }
        Ok(())
    }

    fn decode(rest: &mut &[u8], commands_left: u32) -> Option<Self> {
        let mut fields = &rest.split_off(..BYTES)?[MARKER.len()..];
        let (count, flags) = (fields.get_u32_le(), fields.get_u8());
        let scope = Scope {
            limits: Usage::new(fields.get_u64_le(), fields.get_u64_le(), fields.get_u64_le()),
            is_transaction: flags & TRANSACTION != 0,
            is_deferrable: flags & DEFERRABLE != 0,
            reply_limit: (flags >> REPLY_LIMIT_SHIFT)
                .checked_sub(1)
                .map(|power| Scope::MIN_REPLY_LIMIT << power),
            is_chained: count & CHAINED != 0,
        };
        let count = count & !CHAINED;
        (1..=commands_left).contains(&count).then_some(Self { scope: Some(scope), count, read: 1 })
    }
}

impl<'a> Commands<'a> {
    /// The scope of the last command read.
    pub fn scope(&self) -> Option<Scope> {
        self.current.scope
    }

    /// The limits of the last command read.
    pub fn limits(&self) -> Usage {
        self.scope().map_or(Usage::IMPLIED_LIMITS, |scope| scope.limits)
    }

    /// Whether the last command read is in the same scope as the one before it.
    pub fn continues_scope(&self) -> bool {
        self.current.scope.is_some() && self.current.read > 1
    }

    /// Whether the last command read is in the same scope as the one before it, or in one that is chained to that.
    pub fn continues_pipeline(&self) -> bool {
        self.continues_scope() || self.scope().is_some_and(|scope| scope.is_chained)
    }

    /// If the last command read is in a transaction, the number of that transaction's commands before it.
    pub fn earlier_in_transaction(&self) -> Option<u32> {
        self.scope().filter(|scope| scope.is_transaction).map(|_| self.current.read - 1)
    }

    /// Copies the commands with their scopes. `edit` may change a command's arguments, and returns whether to keep it.
    pub fn rewrite(
        mut self,
        mut edit: impl FnMut(&mut Vec<&'a [u8]>) -> bool,
    ) -> Result<CommandBuffer, StorageError> {
        let (mut all, mut scoped, mut args) =
            (CommandBuffer::default(), CommandBuffer::default(), Vec::new());
        while self.next_into(&mut args)? {
            if edit(&mut args) {
                let target = if self.scope().is_some() { &mut scoped } else { &mut all };
                target.push_in(self.database(), &args);
            }
            if let Some(scope) = self.scope().filter(|_| self.current.read == self.current.count) {
                all.append(&std::mem::take(&mut scoped).in_scope(scope));
            }
        }
        Ok(all)
    }
}

impl CommandBuffer {
    /// Puts the commands, which must have no scope yet, into one. Needs [`WITH_METER`](crate::version::WITH_METER).
    pub fn in_scope(mut self, scope: Scope) -> Self {
        if self.is_empty() {
            return self;
        }
        let (len, Usage { memory, work, disk }) = (self.bytes.len(), scope.limits);
        self.bytes.put_bytes(0, BYTES);
        self.bytes.copy_within(..len, BYTES);
        let mut fields = &mut self.bytes[..BYTES];
        fields.put_slice(&MARKER);
        fields.put_u32_le(self.count + u32::from(scope.is_chained) * CHAINED);
        let power = |limit| 1 + (Scope::reply_limit_for(limit) / Scope::MIN_REPLY_LIMIT).ilog2() as u8;
        fields.put_u8(
            u8::from(scope.is_transaction) * TRANSACTION
                + u8::from(scope.is_deferrable) * DEFERRABLE
                + (scope.reply_limit.map_or(0, power) << REPLY_LIMIT_SHIFT),
        );
        for limit in [memory, work, disk] {
            fields.put_u64_le(limit);
        }
        self
    }

    /// Marks commands in a scope that were all deferred. They go before newer ones and begin an entry, so that the first
    /// of them runs. Needs [`WITH_KEPT_PLACES`](crate::version::WITH_KEPT_PLACES).
    pub fn keep_place(&mut self) {
        if self.bytes.starts_with(&MARKER) {
            self.bytes[FLAGS_OFFSET] |= KEEPS_PLACE;
        }
    }

    /// Whether the commands are [marked](Self::keep_place) as deferred before.
    pub fn keeps_place(&self) -> bool {
        self.bytes.starts_with(&MARKER) && self.bytes[FLAGS_OFFSET] & KEEPS_PLACE != 0
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::batch::{Assembly, Batch};

    const SCOPE: Scope = Scope {
        is_transaction: true,
        reply_limit: Some(1 << 20),
        is_chained: true,
        ..Scope::new(Usage::new(1, 2, 3))
    };

    /// Two scopes of two commands each, and one command without a scope.
    fn sample() -> CommandBuffer {
        let mut two = CommandBuffer::default();
        two.push(&[b"GET", b""]);
        two.push_in(Some(1), &[b"PING"]);
        let mut all = two.in_scope(SCOPE);
        all.append(&all.clone());
        all.push(&[b"PING"]);
        all
    }

    /// For each command in a scope, whether it continues the scope.
    fn shape(mut commands: Commands<'_>) -> Vec<Option<bool>> {
        let mut shape = Vec::new();
        while commands.next_into(&mut Vec::new()).unwrap() {
            assert!(commands.scope().is_none_or(|scope| scope == SCOPE));
            shape.push(commands.scope().map(|_| commands.continues_scope()));
        }
        shape
    }

    #[test]
    fn scopes_survive_forwarding_chunking_and_the_removal_of_commands() {
        let (all, expected) = (sample(), [Some(false), Some(true), Some(false), Some(true), None]);
        assert_eq!(shape(CommandBuffer::decode(all.bytes(), 5).unwrap().commands()), expected);
        let mut assembly = Assembly::new(1, all.bytes().len() as u64);
        assert!((0..).zip(all.bytes()).all(|(at, byte)| assembly.add(at, &[*byte])));
        assert_eq!(shape(assembly.take_whole(7).unwrap().commands()), expected);
        let kept = Batch::new(0, 0, [&all]).retain([false, false, false, true, true].into_iter()).unwrap();
        assert_eq!(shape(kept.commands()), [Some(false), None]);
    }

    #[test]
    fn a_kept_place_survives_forwarding() {
        let mut all = sample();
        assert!(!all.keeps_place());
        all.keep_place();
        let forwarded = CommandBuffer::decode(all.bytes(), 5).unwrap();
        assert!(forwarded.keeps_place());
        assert_eq!(shape(forwarded.commands()), shape(sample().commands()));
    }

    #[test]
    fn a_reply_limit_is_rounded_up_to_a_power_of_two() {
        const MIN: u64 = Scope::MIN_REPLY_LIMIT;
        for (asked, logged) in [(0, MIN), (MIN, MIN), (MIN + 1, 2 * MIN), (u64::MAX, 1 << 46)] {
            let mut one = CommandBuffer::default();
            one.push(&[b"PING"]);
            let one = one.in_scope(Scope { reply_limit: Some(asked), ..SCOPE });
            let mut commands = one.commands();
            assert!(commands.next_into(&mut Vec::new()).unwrap());
            assert_eq!(commands.scope(), Some(Scope { reply_limit: Some(logged), ..SCOPE }));
        }
    }

    #[test]
    fn a_malformed_scope_is_rejected() {
        let all = sample();
        assert!((0..all.bytes().len()).all(|len| CommandBuffer::decode(&all.bytes()[..len], 5).is_err()));
        // No commands, a scope in a scope, and more commands than follow.
        for (at, byte) in [(4, 0), (4, 3), (4, 6)] {
            let mut bytes = all.bytes().to_vec();
            bytes[at] = byte;
            assert!(CommandBuffer::decode(&bytes, 5).is_err(), "{at} {byte}");
        }
    }
}
