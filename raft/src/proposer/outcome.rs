//! The result of one attempt to propose commands.

use adapter::{CommandBuffer, Reply};

use crate::committed::Committed;
use crate::dedup::Ticket;

/// The outcome for a batch, or for one of its groups.
#[derive(Clone, Debug, PartialEq)]
pub(crate) enum Outcome {
    /// Applied.
    Done(Committed),
    /// This attempt will never take effect.
    NotDone,
    /// It may have taken effect, or may do so later.
    Unknown,
    /// The entry at this index returned no replies for the group: its ticket was rejected, or the replies went to
    /// [`Outstanding`](crate::dedup::Outstanding).
    Skipped(u64),
}

impl Outcome {
    /// Splits the outcome of a batch into one for each group.
    pub(super) fn fan_out(self, groups: &[CommandBuffer], tickets: &[Option<Ticket>]) -> Vec<Self> {
        let Self::Done(Committed { index, replies }) = self else { return vec![self; groups.len()] };
        let is_grouped = tickets.iter().any(Option::is_some);
        let expected =
            if is_grouped { groups.len() } else { groups.iter().map(|group| group.count() as usize).sum() };
        if replies.len() != expected {
            tracing::error!(
                expected,
                replies = replies.len(),
                "the storage returned the wrong number of replies"
            );
            return vec![Self::Unknown; groups.len()];
        }
        let done = |replies| Self::Done(Committed { index, replies });
        let mut replies = replies.into_iter();
        if is_grouped {
            let of_group =
                |reply| if let Reply::Array(replies) = reply { done(replies) } else { Self::Skipped(index) };
            return replies.map(of_group).collect();
        }
        groups.iter().map(|group| done(replies.by_ref().take(group.count() as usize).collect())).collect()
    }
}
