//! The remote values available to a command while it runs, and a record of those it was missing.

use std::cell::{Cell, RefCell};
use std::collections::HashMap;

use adapter_api::error::{Outcome, Stop};
use bytes::Bytes;

use super::read_ahead::ReadAhead;
use super::value_cache::ValueCache;
use crate::embedded::offload::remote::{ContentId, Readahead, RemoteValue, RemoteValues, ValueId};
use crate::embedded::offload::value_ref::ValuePointer;

/// Missing values collected in a command's first attempt; each further attempt may collect four times as many.
const FIRST_MAX_NEEDS: usize = 64;
/// Upper bounds on the values, and their bytes, that one attempt collects before they are fetched.
const MAX_NEEDS: usize = 16 * 1024;
const MAX_BYTES: u64 = 32 << 20;
/// Scan steps spent looking for further missing values.
const MAX_STEPS: usize = 64 * 1024;

/// The source of remote values for a command or run, kept across its attempts.
pub(super) struct ReadContext<'c> {
    cache: &'c ValueCache,
    fetched: HashMap<ValueId, (ValuePointer, Bytes)>,
    needs: RefCell<Vec<RemoteValue>>,
    contents: RefCell<Vec<ContentId>>,
    needed_bytes: Cell<u64>,
    steps: Cell<usize>,
    max_needs: usize,
    pub(super) read_ahead: ReadAhead,
}

impl<'c> ReadContext<'c> {
    pub(super) fn new(cache: &'c ValueCache) -> Self {
        Self {
            cache,
            fetched: HashMap::new(),
            needs: RefCell::default(),
            contents: RefCell::default(),
            needed_bytes: Cell::new(0),
            steps: Cell::new(0),
            max_needs: FIRST_MAX_NEEDS,
            read_ahead: ReadAhead::default(),
        }
    }

    /// Takes what the attempt was missing, and raises the limit for the next.
    pub(super) fn take_needs(&mut self) -> Vec<RemoteValue> {
        self.max_needs = (self.max_needs * 4).min(MAX_NEEDS);
        self.needed_bytes.set(0);
        self.steps.set(0);
        let mut needs = self.needs.take();
        needs.dedup();
        needs
    }

    /// Takes the contents that the attempt needs in the store as a whole.
    pub(super) fn take_contents(&mut self) -> Vec<ContentId> {
        self.contents.take()
    }

    /// Starts at the highest limit, because a run of many commands can miss many values at once.
    pub(super) fn expect_many(&mut self) {
        self.max_needs = MAX_NEEDS;
    }

    /// Whether a value has been fetched for this command already.
    pub(super) fn has(&self, (id, pointer): &RemoteValue) -> bool {
        self.fetched.get(id).is_some_and(|(known, _)| known == pointer)
    }

    pub(super) fn add(&mut self, (id, pointer): RemoteValue, value: Bytes) {
        self.fetched.insert(id, (pointer, value));
    }
}

impl RemoteValues for ReadContext<'_> {
    fn value(&self, id: ValueId, pointer: ValuePointer, _next: &Readahead<'_>) -> Outcome<Bytes> {
        if let Some((_, value)) = self.fetched.get(&id).filter(|(known, _)| *known == pointer) {
            return Ok(value.clone());
        }
        if let Some(value) = self.cache.get(&id, pointer) {
            return Ok(value);
        }
        self.needed_bytes.set(self.needed_bytes.get() + pointer.len);
        self.needs.borrow_mut().push((id, pointer));
        Err(Stop::Pending)
    }

    fn fetch_all(&self, content: ContentId) -> Stop {
        self.contents.borrow_mut().push(content);
        Stop::Pending
    }

    fn has_missing(&self) -> bool {
        !self.needs.borrow().is_empty() || !self.contents.borrow().is_empty()
    }

    fn keep_looking(&self) -> bool {
        self.steps.set(self.steps.get() + 1);
        self.steps.get() < MAX_STEPS
            && self.needed_bytes.get() < MAX_BYTES
            && self.needs.borrow().len() < self.max_needs
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::embedded::offload::remote::Part;
    use crate::embedded::tests::around;

    #[test]
    fn an_attempt_stops_collecting_misses_at_each_limit() {
        let cache = ValueCache::new(0);
        let continues = |attempt: usize, misses: usize, len, steps: usize| {
            let mut context = ReadContext::new(&cache);
            (1..attempt).for_each(|_| drop(context.take_needs()));
            for _ in 0..misses {
                let id = ValueId { key: Bytes::new(), part: Part::String };
                assert!(context.value(id, ValuePointer { len, hash: 0 }, &|_| Ok(Vec::new())).is_err());
            }
            (0..steps).all(|_| context.keep_looking())
        };
        assert_eq!(around(FIRST_MAX_NEEDS).map(|misses| continues(1, misses, 1, 1)), [true, false, false]);
        assert_eq!(around(MAX_NEEDS).map(|misses| continues(10, misses, 1, 1)), [true, false, false]);
        assert_eq!(around(MAX_BYTES).map(|len| continues(1, 1, len, 1)), [true, false, false]);
        assert_eq!(around(MAX_STEPS).map(|steps| continues(1, 1, 1, steps)), [true, false, false]);
    }
}
