//! Tells a value that has just changed from one that Kiwi has lost.

use crate::embedded::offload::remote::RemoteValue;

/// Repeated misses after which a value is reported to the worker.
const REPORT_ROUNDS: u32 = 2;
/// Repeated misses after which a read stops waiting for the repair.
const MAX_MISSING_ROUNDS: u32 = 60;

/// How persistent a miss is.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Miss {
    First,
    Repeated,
    Lost,
    Unrepaired,
}

/// Counts consecutive rounds in which the same value was missing.
#[derive(Default)]
pub(super) struct MissCounter {
    missing: Option<RemoteValue>,
    rounds: u32,
}

impl MissCounter {
    pub(super) fn count(&mut self, missing: &RemoteValue) -> Miss {
        if self.missing.as_ref() != Some(missing) {
            *self = Self { missing: Some(missing.clone()), rounds: 0 };
            return Miss::First;
        }
        self.rounds += 1;
        match self.rounds {
            ..REPORT_ROUNDS => Miss::Repeated,
            REPORT_ROUNDS..MAX_MISSING_ROUNDS => Miss::Lost,
            MAX_MISSING_ROUNDS.. => Miss::Unrepaired,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::embedded::offload::remote::{Part, ValueId};
    use crate::embedded::offload::value_ref::ValuePointer;
    use crate::embedded::tests::around;

    #[test]
    fn misses_escalate_at_their_thresholds_until_the_value_changes() {
        let value = |bytes| (ValueId { key: "k".into(), part: Part::String }, ValuePointer::of(bytes));
        let mut counter = MissCounter::default();
        let misses: Vec<Miss> = (0..MAX_MISSING_ROUNDS + 2).map(|_| counter.count(&value(b"a"))).collect();
        let at = |threshold| around::<u32>(threshold).map(|round| misses[round as usize]);
        assert_eq!(at(REPORT_ROUNDS), [Miss::Repeated, Miss::Lost, Miss::Lost]);
        assert_eq!(at(MAX_MISSING_ROUNDS), [Miss::Lost, Miss::Unrepaired, Miss::Unrepaired]);
        assert_eq!([b"b"; 2].map(|bytes| counter.count(&value(bytes))), [Miss::First, Miss::Repeated]);
    }
}
