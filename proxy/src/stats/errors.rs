//! Counts error replies by error code, which is their first word.

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};
use std::sync::{Mutex, PoisonError};

use metrics::Counter;

/// The codes with their own metric label. The last one covers all others.
const KINDS: &[&str] = &[
    "ASK",
    "BUSY",
    "BUSYGROUP",
    "BUSYKEY",
    "CLUSTERDOWN",
    "CROSSSLOT",
    "DENIED",
    "ERR",
    "EXECABORT",
    "INDEX",
    "LOADING",
    "MISCONF",
    "MOVED",
    "NOAUTH",
    "NOCLUSTER",
    "NOGROUP",
    "NOPERM",
    "NOPROTO",
    "NOSCRIPT",
    "NOSESSION",
    "OOM",
    "READONLY",
    "STALE",
    "TIMEOUT",
    "TRYAGAIN",
    "UNBLOCKED",
    "UNKILLABLE",
    "WRONGPASS",
    "WRONGTYPE",
    "OTHER",
];

/// The maximum number of other codes that `INFO errorstats` lists. Scripts can return arbitrary codes.
const MAX_CUSTOM_CODES: usize = 128;

/// Error reply counters by error code.
pub(crate) struct ErrorStats {
    known: Vec<(AtomicU64, Counter)>,
    others: Mutex<BTreeMap<String, u64>>,
}

impl ErrorStats {
    pub(super) fn new() -> Self {
        let counter = |kind: &&'static str| {
            (AtomicU64::new(0), metrics::counter!("raft_proxy_error_replies_total", "kind" => *kind))
        };
        Self { known: KINDS.iter().map(counter).collect(), others: Mutex::default() }
    }

    /// Counts an error reply.
    pub(crate) fn add(&self, text: &str) {
        // A single word is a message without a code.
        self.add_many(text.split_once(' ').map_or("ERR", |(word, _)| word), 1);
    }

    /// Counts error replies of one kind.
    pub(crate) fn add_many(&self, word: &str, times: u64) {
        let place = KINDS.iter().position(|kind| *kind == word);
        if place.is_none() {
            let mut others = self.others.lock().unwrap_or_else(PoisonError::into_inner);
            if let Some(count) = others.get_mut(word) {
                *count += times;
            } else if others.len() < MAX_CUSTOM_CODES {
                others.insert(word.to_owned(), times);
            }
        }
        if let Some((count, counter)) = self.known.get(place.unwrap_or(KINDS.len() - 1)) {
            count.fetch_add(times, Relaxed);
            counter.increment(times);
        }
    }

    /// The nonzero counts, sorted by error code.
    pub(crate) fn seen(&self) -> BTreeMap<String, u64> {
        let mut all = self.others.lock().unwrap_or_else(PoisonError::into_inner).clone();
        let known = KINDS.iter().zip(&self.known).filter(|(kind, _)| **kind != "OTHER");
        all.extend(known.map(|(kind, (count, _))| ((*kind).to_owned(), count.load(Relaxed))));
        all.retain(|_, count| *count > 0);
        all
    }

    pub(super) fn reset(&self) {
        self.known.iter().for_each(|(count, _)| count.store(0, Relaxed));
        self.others.lock().unwrap_or_else(PoisonError::into_inner).clear();
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn errors_are_counted_by_their_first_word() {
        let errors = ErrorStats::new();
        for text in ["ERR no", "WRONGTYPE no", "ERR", "MINE and only mine", "MINE again"] {
            errors.add(text);
        }
        let seen: Vec<_> = errors.seen().into_iter().collect();
        assert_eq!(seen, [("ERR", 2), ("MINE", 2), ("WRONGTYPE", 1)].map(|(word, n)| (word.to_owned(), n)));
        errors.reset();
        assert!(errors.seen().is_empty());
    }

    #[test]
    fn number_of_custom_codes_is_limited() {
        for n in MAX_CUSTOM_CODES - 1..=MAX_CUSTOM_CODES + 1 {
            let errors = ErrorStats::new();
            (0..n).chain([0]).for_each(|code| errors.add(&format!("E{code} text")));
            assert_eq!((errors.seen().len(), errors.seen()["E0"]), (n.min(MAX_CUSTOM_CODES), 2));
        }
    }
}
