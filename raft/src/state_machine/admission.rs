//! Drops duplicate groups from a batch and routes the replies of the rest. See [`crate::dedup`].

use adapter::{Batch, Reply};

use crate::applied_metadata::MarkError;
use crate::committed::Committed;
use crate::dedup::{Outstanding, Part, Table, Ticket, decode_label};

/// The groups of one batch, each with whether it is applied. A batch without tickets has none.
#[derive(Default)]
pub(super) struct Admission {
    index: u64,
    parts: Vec<(Part, bool)>,
}

impl Admission {
    /// Checks the tickets of the entry at `index`, and removes duplicate groups from its batch.
    pub(super) fn new(
        label: &[u8],
        batch: &mut Batch,
        index: u64,
        table: &mut Table,
    ) -> Result<Self, MarkError> {
        let parts = decode_label(label).ok_or(MarkError::Tickets)?;
        if parts.iter().map(|part| u64::from(part.commands)).sum::<u64>() != u64::from(batch.count()) {
            return Err(MarkError::Tickets);
        }
        let admit = |part: Part| (part, part.ticket.is_none_or(|ticket| table.admit(ticket, index)));
        let parts: Vec<(Part, bool)> = parts.into_iter().map(admit).collect();
        if parts.iter().any(|(_, is_applied)| !is_applied) {
            let keep = parts.iter().flat_map(|(part, is_applied)| (0..part.commands).map(|_| *is_applied));
            *batch = batch.retain(keep).map_err(|_| MarkError::Tickets)?;
        }
        Ok(Self { index, parts })
    }

    /// The tickets of the batch.
    pub(super) fn tickets(&self) -> impl Iterator<Item = Ticket> {
        self.parts.iter().filter_map(|(part, _)| part.ticket)
    }

    /// How many of the entry's first `commands` are left in its batch.
    pub(super) fn applied_among_first(&self, commands: u32) -> usize {
        let each = self.parts.iter().flat_map(|(part, is_applied)| (0..part.commands).map(|_| *is_applied));
        commands as usize - each.take(commands as usize).filter(|is_applied| !is_applied).count()
    }

    /// The number in the entry, from 1, of each command that is left in its batch.
    pub(super) fn numbers(&self, batch: &Batch) -> Vec<u32> {
        let each = self.parts.iter().flat_map(|(part, is_applied)| (0..part.commands).map(|_| *is_applied));
        let numbered = each.chain(std::iter::repeat(true)).zip(1..);
        numbered
            .filter_map(|(is_applied, number)| is_applied.then_some(number))
            .take(batch.count() as usize)
            .collect()
    }

    /// Delivers the replies for this node's own tickets, and returns the entry's response. With tickets, that has one
    /// item per group: an array of its replies, or null if the group was skipped or delivered here.
    pub(super) fn distribute(self, replies: Vec<Reply>, outstanding: &Outstanding) -> Vec<Reply> {
        if self.parts.is_empty() {
            return replies;
        }
        let mut replies = replies.into_iter();
        let share = |(part, is_applied): (Part, bool)| {
            if !is_applied {
                return Reply::Null;
            }
            let replies = replies.by_ref().take(part.commands as usize).collect();
            match part.ticket.filter(|ticket| outstanding.is_own(*ticket)) {
                Some(ticket) => {
                    outstanding.deliver(ticket, Committed { index: self.index, replies });
                    Reply::Null
                }
                None => Reply::Array(replies),
            }
        };
        self.parts.into_iter().map(share).collect()
    }
}
