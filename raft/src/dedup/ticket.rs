//! Tickets, and the label that carries them in log entries and forwarded requests.

use adapter::CommandBuffer;
use serde::{Deserialize, Serialize};

/// Identifies one group of commands across retries.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Ticket {
    /// A random number for the process that issued it.
    pub(crate) origin: u64,
    /// Counts the tickets of that process.
    pub(crate) sequence: u64,
    /// The process no longer retries any ticket below this sequence number.
    pub(crate) floor: u64,
    /// A log index that was committed before the ticket was issued.
    pub(crate) since: u64,
}

impl Ticket {
    fn next(self) -> Self {
        Self { sequence: self.sequence.wrapping_add(1), ..self }
    }
}

/// One group of a batch.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Part {
    pub(crate) commands: u32,
    pub(crate) ticket: Option<Ticket>,
}

/// A label is a postcard list of (number of commands, tag).
#[derive(Serialize, Deserialize)]
enum Tag {
    None,
    /// The previous group's ticket with the next sequence number.
    Next,
    Ticket(Ticket),
}

/// The label for these groups, unless none of them has a ticket.
pub(crate) fn encode_label(groups: &[CommandBuffer], tickets: &[Option<Ticket>]) -> Option<Vec<u8>> {
    tickets.iter().flatten().next()?;
    let mut next = None;
    let tag = |(group, ticket): (&CommandBuffer, &Option<Ticket>)| {
        let is_next = std::mem::replace(&mut next, ticket.map(Ticket::next)) == *ticket;
        (
            group.count(),
            ticket.map_or(Tag::None, |ticket| if is_next { Tag::Next } else { Tag::Ticket(ticket) }),
        )
    };
    let tags: Vec<(u32, Tag)> = groups.iter().zip(tickets).map(tag).collect();
    let mut label = Vec::with_capacity(size_of::<Ticket>() + 2 * tags.len());
    // Writing to memory does not fail.
    postcard::to_extend(&tags, &mut label).ok()?;
    Some(label)
}

/// The groups that a label describes, unless it is malformed.
pub(crate) fn decode_label(label: &[u8]) -> Option<Vec<Part>> {
    let tags: Vec<(u32, Tag)> = postcard::from_bytes(label).ok()?;
    let mut ticket: Option<Ticket> = None;
    let part = |(commands, tag)| {
        ticket = match tag {
            Tag::None => None,
            Tag::Next => Some(ticket?.next()),
            Tag::Ticket(ticket) => Some(ticket),
        };
        Some(Part { commands, ticket })
    };
    tags.into_iter().map(part).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_label_has_a_fixed_format_and_two_bytes_for_each_consecutive_ticket() {
        let mut group = CommandBuffer::default();
        group.push(&[b"PING"]);
        let first = Ticket { origin: 9, sequence: 5, floor: 4, since: 3 };
        let tickets = [Some(first), Some(first.next()), None];
        let label = encode_label(&vec![group.clone(); 3], &tickets).unwrap();
        assert_eq!(label, [3, 1, 2, 9, 5, 4, 3, 1, 1, 1, 0]);
        assert_eq!(decode_label(&label).unwrap(), tickets.map(|ticket| Part { commands: 1, ticket }));
        assert_eq!(encode_label(&[group], &[None]), None);
        assert_eq!(decode_label(&[1, 1, 1]), None, "no ticket precedes it");
    }
}
