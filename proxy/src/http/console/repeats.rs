//! Recognizes a request that arrives twice. A browser resends even a `POST` if its connection breaks before the reply.

use std::collections::VecDeque;
use std::sync::{Mutex, PoisonError};

/// A browser resends at once, so only the latest requests matter.
const KEPT: usize = 1024;

/// The ids of the latest requests.
#[derive(Default)]
pub(in crate::http) struct Repeats(Mutex<VecDeque<u64>>);

impl Repeats {
    /// Notes a request, and returns whether it has arrived before.
    pub(super) fn note(&self, id: u64) -> bool {
        let mut ids = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        let is_repeat = ids.contains(&id);
        ids.push_front(id);
        ids.truncate(KEPT);
        is_repeat
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_latest_ids_are_kept() {
        for count in [KEPT, KEPT + 1] {
            let repeats = Repeats::default();
            assert!(!(0..count as u64).any(|id| repeats.note(id)));
            assert_eq!(repeats.note(0), count == KEPT);
        }
    }
}
