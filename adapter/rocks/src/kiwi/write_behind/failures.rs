//! Consecutive failures to flush. A Kiwi can pass every check of the connection, and still reject the same batch forever.

use parking_lot::Mutex;

/// From this many failures on, the storage is unhealthy. Any restart of Kiwi can cause one.
const UNHEALTHY_FROM: u64 = 2;

/// The number of failures since the last complete flush, and the last error.
#[derive(Default)]
pub(crate) struct Failures(Mutex<(u64, String)>);

impl Failures {
    pub(super) fn record(&self, error: String) {
        let mut failures = self.0.lock();
        *failures = (failures.0 + 1, error);
    }

    pub(super) fn clear(&self) {
        self.0.lock().0 = 0;
    }

    /// A sentence for operators, if flushes keep failing.
    pub(crate) fn report(&self) -> Option<String> {
        let (count, error) = &*self.0.lock();
        (*count >= UNHEALTHY_FROM).then(|| format!("the last {count} flushes have failed: {error}"))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::embedded::tests::around;

    #[test]
    fn only_repeated_failures_are_reported() {
        let failures = Failures::default();
        let is_reported = |count| {
            failures.clear();
            (0..count).for_each(|_| failures.record(String::new()));
            failures.report().is_some()
        };
        assert_eq!(around(UNHEALTHY_FROM).map(is_reported), [false, true, true]);
        assert!(!is_reported(1));
    }
}
