//! The remote values available to a command while it runs, and a record of those it was missing.
//!
//! An attempt collects its missing values, and the command runs again once they are fetched. A script may reveal only
//! one value per attempt, which would take quadratic time. So after attempts that reveal little, the next may wait for
//! values in place, four times as often each time. The total work of all attempts then stays linear.
//!
//! A command that streams can read more than fits in memory. It then waits for all further values, and keeps few.

use std::cell::{Cell, RefCell};
use std::collections::HashMap;
use std::sync::Arc;

use adapter_api::error::{Outcome, Stop};
use adapter_api::read_memory;
use bytes::Bytes;

use super::fetcher::{FetchError, Fetcher, Found};
use super::read_ahead::named::ReadAhead;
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

/// The memory of fetched values that are kept across attempts.
const MAX_KEPT_BYTES: u64 = 544 << 20;
/// The memory of a fetched value beyond its bytes.
const VALUE_OVERHEAD: u64 = 192;

/// The source of remote values for a command or run, kept across its attempts.
pub(super) struct ReadContext {
    cache: Arc<ValueCache>,
    cache_hits: Cell<usize>,
    fetched: RefCell<HashMap<ValueId, (ValuePointer, Bytes)>>,
    /// The memory that `fetched` may still take.
    room: Cell<u64>,
    /// The values of the last wait, once there is no room.
    recent: RefCell<HashMap<ValueId, (ValuePointer, Bytes)>>,
    needs: RefCell<Vec<RemoteValue>>,
    contents: RefCell<Vec<ContentId>>,
    needed_bytes: Cell<u64>,
    steps: Cell<usize>,
    max_needs: usize,
    read_ahead: RefCell<ReadAhead>,
    /// Whether it reads ahead from the first attempt on.
    expects_many: bool,
    /// The attempts that have revealed few values, compared with those before them.
    poor_attempts: u32,
    /// How often the current attempt may still wait for a value, and the fetcher for that.
    waits: Option<(Cell<u32>, Fetcher)>,
}

impl ReadContext {
    pub(super) fn of(fetcher: &Fetcher) -> Self {
        Self::new(Arc::clone(fetcher.cache()))
    }

    fn new(cache: Arc<ValueCache>) -> Self {
        Self {
            cache,
            cache_hits: Cell::new(0),
            fetched: RefCell::default(),
            room: Cell::new(MAX_KEPT_BYTES),
            recent: RefCell::default(),
            needs: RefCell::default(),
            contents: RefCell::default(),
            needed_bytes: Cell::new(0),
            steps: Cell::new(0),
            max_needs: FIRST_MAX_NEEDS,
            read_ahead: RefCell::default(),
            expects_many: false,
            poor_attempts: 0,
            waits: None,
        }
    }

    /// Takes what the attempt was missing, and raises the limit for the next.
    fn take_needs(&mut self) -> Vec<RemoteValue> {
        self.max_needs = (self.max_needs * 4).min(MAX_NEEDS);
        self.needed_bytes.set(0);
        self.steps.set(0);
        let mut needs = self.needs.take();
        needs.dedup();
        needs
    }

    /// Starts at the highest limit, because a run of many commands can miss many values at once.
    pub(super) fn expect_many(&mut self) {
        (self.max_needs, self.expects_many) = (MAX_NEEDS, true);
    }

    /// Whether the next attempt may block its thread.
    pub(super) fn may_wait(&self) -> bool {
        self.waits.is_some()
    }

    pub(super) fn cache_hits(&self) -> usize {
        self.cache_hits.get()
    }

    /// Keeps the fetched values for the run that will apply the same commands.
    pub(super) fn pin_fetched(self) {
        self.cache.pin(self.fetched.into_inner());
    }

    /// Fetches what an attempt was missing, what the next is likely to miss, and `extra`. Returns a missing value that
    /// was not found, if any.
    pub(super) async fn fetch_missing(
        &mut self,
        fetcher: &Fetcher,
        mut extra: Vec<RemoteValue>,
    ) -> Result<Option<RemoteValue>, FetchError> {
        let (was_cut_short, contents) = (!self.keep_looking(), self.contents.take());
        let (needs, known) = (self.take_needs(), self.fetched.get_mut().len());
        let is_poor = !was_cut_short && needs.len() * 2 <= known;
        self.waits = None;
        // A plain read collects all of its missing values by itself.
        if self.expects_many || known > 0 && needs.len() == 1 {
            extra.extend(self.read_ahead.get_mut().around(&fetcher.store(), &needs)?);
        }
        self.reserve(needs.iter().chain(&extra))?;
        // These few are for later commands, so a small read does not wait for their memory.
        if known == 0 {
            extra.extend(fetcher.next_in_series(&needs)?);
        }
        let wanted = self.wanted(&needs, extra);
        let found = fetcher.fetch_uncached(wanted).await?;
        self.add(found);
        let missing = needs.into_iter().find(|(id, pointer)| self.known(id, *pointer).is_none());
        let missing = missing.or(fetcher.fetch_all(contents).await?);
        let is_full = self.room.get() == 0;
        if (is_poor || is_full) && missing.is_none() && fetcher.can_block() {
            self.poor_attempts += 1;
            let waits = if is_full { u32::MAX } else { 4_u32.saturating_pow(self.poor_attempts) };
            self.waits = Some((Cell::new(waits), fetcher.clone()));
        }
        Ok(missing)
    }

    /// Suspends the command until a value is here, if the attempt may still wait.
    fn wait_for(&self, id: &ValueId, pointer: ValuePointer) -> Option<Bytes> {
        let (left, fetcher) = self.waits.as_ref().filter(|_| !self.has_missing())?;
        left.set(left.get().checked_sub(1)?);
        let needs = [(id.clone(), pointer)];
        let ahead = self.read_ahead.borrow_mut().around(&fetcher.store(), &needs).ok()?;
        let wanted = self.wanted(&needs, ahead);
        self.reserve(wanted.iter()).ok()?;
        self.add_awaited(fetcher.fetch_blocking(wanted)?);
        self.known(id, pointer)
    }

    /// Reserves the memory of the values that are kept, and of those that are about to be fetched.
    fn reserve<'v>(&self, wanted: impl Iterator<Item = &'v RemoteValue>) -> Result<(), FetchError> {
        let recent = self.recent.borrow();
        let lens = wanted.map(|(_, pointer)| pointer.len).chain(recent.values().map(|(at, _)| at.len));
        let bytes = MAX_KEPT_BYTES - self.room.get() + lens.map(|len| VALUE_OVERHEAD + len).sum::<u64>();
        read_memory::fetch(bytes).map_err(|_| FetchError::NoMemory)
    }

    fn add_awaited(&self, found: Vec<Found>) {
        if self.room.get() > 0 {
            self.add(found);
        } else {
            self.recent.replace(entries(found).collect());
        }
    }

    fn wanted(&self, needs: &[RemoteValue], mut ahead: Vec<RemoteValue>) -> Vec<RemoteValue> {
        ahead.retain(|(id, pointer)| self.known(id, *pointer).is_none());
        ahead.extend_from_slice(needs);
        ahead
    }

    fn known(&self, id: &ValueId, pointer: ValuePointer) -> Option<Bytes> {
        [&self.fetched, &self.recent].into_iter().find_map(|values| {
            values.borrow().get(id).filter(|(known, _)| *known == pointer).map(|(_, value)| value.clone())
        })
    }

    fn add(&self, found: Vec<Found>) {
        for (id, (pointer, value)) in entries(found) {
            if self.fetched.borrow_mut().insert(id, (pointer, value)).is_none() {
                self.room.update(|room| room.saturating_sub(VALUE_OVERHEAD + pointer.len));
            }
        }
    }
}

fn entries(found: Vec<Found>) -> impl Iterator<Item = (ValueId, (ValuePointer, Bytes))> {
    found.into_iter().filter_map(|((id, pointer), value)| Some((id, (pointer, value?))))
}

impl RemoteValues for ReadContext {
    fn value(&self, id: ValueId, pointer: ValuePointer, _next: &Readahead<'_>) -> Outcome<Bytes> {
        let cached = || self.cache.get(&id, pointer).inspect(|_| self.cache_hits.update(|hits| hits + 1));
        if let Some(value) = self.known(&id, pointer).or_else(cached).or_else(|| self.wait_for(&id, pointer))
        {
            return Ok(value);
        }
        self.needed_bytes.set(self.needed_bytes.get() + pointer.len);
        // Unlike a scan, look-ups go on after a miss, however much they have collected.
        if self.needs.borrow().is_empty() || self.needed_bytes.get() <= MAX_KEPT_BYTES {
            self.needs.borrow_mut().push((id, pointer));
        }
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
    fn without_room_only_the_values_of_the_last_wait_are_added() {
        let id = |key: &'static str| ValueId { key: key.into(), part: Part::String };
        for len in around(MAX_KEPT_BYTES - VALUE_OVERHEAD) {
            let (context, pointer) =
                (ReadContext::new(Arc::new(ValueCache::new(0))), ValuePointer { len, hash: 0 });
            for key in ["a", "b", "c"] {
                context.add_awaited(vec![((id(key), pointer), Some(Bytes::new()))]);
            }
            let known = ["a", "b", "c"].map(|key| context.known(&id(key), pointer).is_some());
            assert_eq!(known, [true, len + VALUE_OVERHEAD < MAX_KEPT_BYTES, true]);
        }
    }

    #[test]
    fn an_attempt_stops_collecting_misses_at_each_limit() {
        let continues = |attempt: usize, misses: usize, len, steps: usize| {
            let mut context = ReadContext::new(Arc::new(ValueCache::new(0)));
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
