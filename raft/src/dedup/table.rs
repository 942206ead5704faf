//! The replicated record of applied tickets. It is part of the storage's position, and so of every snapshot.
//!
//! The bounds decide which commands a log entry applies. Changing one needs a new cluster version.

use serde::{Deserialize, Serialize};

use super::ticket::Ticket;
use crate::host::{Bug, has_bug};

/// The maximum number of processes in the table.
const MAX_ORIGINS: usize = 64;
/// A process is evicted after this many entries without a write from it.
const MAX_IDLE_ENTRIES: u64 = 1 << 16;
/// The maximum number of disjoint ranges of sequence numbers per process.
const MAX_RANGES: usize = 1024;

/// The applied tickets of each recently active process.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Table {
    /// Least recently used first.
    windows: Vec<Window>,
    /// The last index at which an evicted process wrote. A ticket issued before it may have been applied.
    horizon: u64,
}

/// The tickets of one process.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
struct Window {
    origin: u64,
    last_index: u64,
    /// Every sequence number below it is rejected.
    floor: u64,
    /// Applied sequence numbers above the floor: sorted half-open ranges that do not touch.
    applied: Vec<(u64, u64)>,
}

impl Table {
    /// Records a ticket in the entry at `index`. Returns false if its commands must be skipped.
    pub(crate) fn admit(&mut self, ticket: Ticket, index: u64) -> bool {
        if ticket.since < self.horizon {
            return false;
        }
        let mut window = match self.windows.iter().rposition(|window| window.origin == ticket.origin) {
            Some(place) => self.windows.remove(place),
            None => Window { origin: ticket.origin, ..Window::default() },
        };
        window.last_index = index;
        let is_new = window.insert(ticket) || has_bug(Bug::RetryAppliedTwice);
        self.windows.push(window);
        while self.windows.len() > MAX_ORIGINS || self.windows[0].last_index + MAX_IDLE_ENTRIES < index {
            self.horizon = self.windows.remove(0).last_index;
        }
        is_new
    }
}

impl Window {
    fn insert(&mut self, Ticket { sequence, floor, .. }: Ticket) -> bool {
        let place = self.applied.partition_point(|(_, end)| *end <= sequence);
        if sequence < self.floor || self.applied.get(place).is_some_and(|(start, _)| *start <= sequence) {
            return false;
        }
        self.applied.insert(place, (sequence, sequence.saturating_add(1)));
        self.applied.dedup_by(|later, earlier| {
            let touch = earlier.1 == later.0;
            if touch {
                earlier.1 = later.1;
            }
            touch
        });
        self.floor = self.floor.max(floor);
        while let Some(&(start, end)) = self.applied.first()
            && (start <= self.floor || self.applied.len() > MAX_RANGES)
        {
            self.floor = self.floor.max(end);
            self.applied.remove(0);
        }
        true
    }
}

#[cfg(test)]
mod tests {
    use std::collections::HashSet;

    use proptest::prelude::*;

    use super::*;

    fn ticket(origin: u64, sequence: u64) -> Ticket {
        Ticket { origin, sequence, floor: 0, since: 0 }
    }

    proptest! {
        #[test]
        fn each_ticket_is_admitted_exactly_once_in_any_order(
            tickets in prop::collection::vec((0..3_u64, 0..40_u64), 0..300),
        ) {
            let (mut table, mut seen) = (Table::default(), HashSet::new());
            for ((origin, sequence), index) in tickets.into_iter().zip(1..) {
                prop_assert_eq!(table.admit(ticket(origin, sequence), index), seen.insert((origin, sequence)));
            }
        }
    }

    #[test]
    fn an_abandoned_ticket_cannot_be_applied_after_a_later_write() {
        let mut table = Table::default();
        assert!(table.admit(Ticket { floor: 8, ..ticket(1, 9) }, 1));
        assert!(!table.admit(ticket(1, 7), 2));
        assert!(table.admit(ticket(1, 8), 3));
        assert_eq!(table.windows[0].applied, []);
    }

    #[test]
    fn the_table_stays_bounded_and_rejects_what_it_has_forgotten() {
        let mut table = Table::default();
        let gaps = (1..3000).map(|n| ticket(0, 2 * n));
        assert!(gaps.clone().all(|ticket| table.admit(ticket, 1)));
        assert_eq!(table.windows[0].applied.len(), MAX_RANGES);
        assert!(gaps.clone().all(|ticket| !table.admit(ticket, 1)));

        let restarts = (1..1000).map(|n| Ticket { since: n, ..ticket(n, 0) });
        assert!(restarts.clone().all(|ticket| table.admit(ticket, ticket.since + 1)));
        assert_eq!(table.windows.len(), MAX_ORIGINS);
        assert!(
            table.admit(Ticket { since: 99_999, ..ticket(1, 1) }, 100_000),
            "an evicted process writes again"
        );
        assert_eq!(table.windows.len(), 1);
        assert!(restarts.chain(gaps).all(|ticket| !table.admit(ticket, 100_001)));
    }

    #[test]
    fn an_old_ticket_is_admitted_up_to_each_limit_and_a_duplicate_never() {
        type Fill = fn(&mut Table, u64) -> bool;
        let cases: [(u64, Fill); 3] = [
            (MAX_ORIGINS as u64, |table, origins| (1..origins).all(|n| table.admit(ticket(n, 0), 1))),
            (MAX_RANGES as u64, |table, ranges| (2..=ranges).all(|n| table.admit(ticket(0, 2 * n), 1))),
            (MAX_IDLE_ENTRIES, |table, idle| table.admit(ticket(1, 0), 1 + idle)),
        ];
        for (limit, fill) in cases {
            for count in limit - 1..=limit + 1 {
                let mut table = Table::default();
                assert!(table.admit(ticket(0, 2), 1) && fill(&mut table, count));
                assert_eq!(table.admit(ticket(0, 1), count + 2), count <= limit, "{count} of {limit}");
                assert!(!table.admit(ticket(0, 2), count + 3), "{count} of {limit}");
            }
        }
    }
}
