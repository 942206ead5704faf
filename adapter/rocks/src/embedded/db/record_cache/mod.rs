//! The write buffer and read cache for key records. A *place* is a record's key in the meta column family.
//!
//! A memtable look-up costs more than the rest of a `GET`, and every write reads the key's record first to keep counts
//! and deadlines exact. A memtable insert costs more than the rest of a `SET`, because keys are in hash order and so
//! land at random positions. Records are therefore kept in [`Page`]s with a hash index:
//!
//! - The records of a run are only *buffered*, like its [rows](super::rows), and reach RocksDB later in one sorted
//!   batch, which is much cheaper. A key that is overwritten is written once, and one that is created and deleted is
//!   never written.
//! - The buffered pages are *sealed* when they reach [`SEAL_BYTES`] or when another write must be ordered after them.
//!   Sealed pages stay readable, and are written while later runs fill new pages.
//! - Written pages, and records read from RocksDB, stay cached until the cache is full. Then the oldest page is
//!   evicted, and its entries that were read meanwhile move to the newest page.
//!
//! A crash loses the buffered records just as it loses RocksDB's memtable: neither is durable before a flush, and the
//! Raft log replays both.
//!
//! **The cache is never staler than RocksDB.** An unbuffered run invalidates the records that it changes, writes them
//! to RocksDB, and caches the new values ([`RecordCache::begin_change`]). A reader caches a record from RocksDB only if
//! no run has committed since its look-up started ([`RecordCache::changes`]).

mod page;
#[cfg(test)]
mod tests;

use std::collections::VecDeque;
use std::hash::BuildHasher;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use adapter_api::bytes_hash::BytesHash;
use adapter_api::keyspace::PREFETCH_KEYS;
use hashbrown::HashTable;
use smallvec::SmallVec;

use self::page::Page;
use crate::embedded::db::state::State;

/// The size in bytes at which buffered records are sealed, capped at a quarter of the cache. Larger batches coalesce
/// more overwrites and cost less per record, but delay writes that must be ordered after them.
const SEAL_BYTES: usize = 16 * 1024 * 1024;
/// The store is flushed once this multiple of the seal size has been buffered, counting overwrites. This bounds log
/// replay after a crash, even if a few hot keys never fill the buffer.
const FLUSH_AFTER: usize = 8;
/// The size of a page, bytes. A longer entry has one of its own.
const PAGE: usize = 256 * 1024;
/// The longest entry that is cached on a read, in bytes. The largest packed hash is shorter.
const MAX_CACHED_ENTRY_BYTES: usize = 80 * 1024;
/// The approximate index overhead per entry, in bytes.
const SLOT: usize = 24;
/// The typical size of a record with its key in bytes, used to preallocate the index. Growing the index blocks all
/// readers and writers for milliseconds.
const TYPICAL_ENTRY_BYTES: usize = 128;
/// The maximum number of preallocated index slots.
const MAX_INITIAL_SLOTS: usize = 4 * 1024 * 1024;

/// Up to this many records stay in the CPU caches without prefetching.
const MAX_HOT_RECORDS: usize = 2048;

/// The hashes of the keys that are prefetched together.
pub(crate) type Hashes = SmallVec<u32, PREFETCH_KEYS>;

/// Hashes keys for the index.
#[derive(Clone, Default)]
pub(crate) struct PlaceHasher(BytesHash);

impl PlaceHasher {
    pub(crate) fn hash(&self, place: &[u8]) -> u32 {
        (self.0.hash_one(place) >> 32) as u32
    }
}

/// Buffered and cached records, with their index.
pub(crate) struct RecordCache {
    index: HashTable<Slot>,
    hasher: PlaceHasher,
    pages: Pages,
    /// The pages that are being written to RocksDB.
    sealed: Option<Arc<Sealed>>,
    /// Whether a run was buffered since the last seal, perhaps one without records.
    has_run: bool,
    /// The size at which the buffered records should be sealed, bytes.
    seal_at: usize,
    /// Bytes buffered since the last seal that triggered a flush, counting overwrites.
    unflushed: usize,
    /// The memory budget in bytes. Only unwritten records can exceed it.
    most: usize,
    /// How many runs have become visible.
    changes: u64,
    /// Whether an unbuffered run is being written to RocksDB.
    is_changing: bool,
}

/// The location of a key's newest entry.
struct Slot {
    hash: u32,
    page: u32,
    at: u32,
    /// Whether it was read since it was written to its page.
    seen: AtomicBool,
    /// For a buffered entry: the key is neither in RocksDB nor in a sealed page, so deleting it needs no tombstone.
    is_new: bool,
}

/// The pages, by number.
#[derive(Default)]
struct Pages {
    all: Vec<(PageState, Arc<Page>)>,
    /// Unused page numbers.
    vacant: Vec<u32>,
    /// Unsealed pages. Buffered entries are appended to the last one.
    buffered: Vec<u32>,
    /// Pages whose records are in RocksDB, oldest first. Cached entries are appended to the last one.
    written: VecDeque<u32>,
    /// The total capacity of the pages in use, in bytes.
    size: usize,
    /// The bytes used in unsealed pages.
    fill: usize,
    /// The number of entries in unsealed pages.
    entries: usize,
}

/// The lifecycle state of a page.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum PageState {
    Vacant,
    Buffered,
    Sealed,
    Written,
}

/// Sealed records, with the state after the last of their runs.
pub(crate) struct Sealed {
    pages: Vec<Arc<Page>>,
    numbers: Vec<u32>,
    pub(crate) state: State,
    /// Whether RocksDB must flush its memtables after these records are written.
    pub(crate) is_flush_due: bool,
}

impl RecordCache {
    /// Creates an empty cache with a budget of `most` bytes.
    pub(crate) fn new(most: usize) -> Self {
        Self {
            index: HashTable::with_capacity((most / (SLOT + TYPICAL_ENTRY_BYTES)).min(MAX_INITIAL_SLOTS)),
            hasher: PlaceHasher::default(),
            pages: Pages::default(),
            sealed: None,
            has_run: false,
            seal_at: SEAL_BYTES.min(most / 4),
            unflushed: 0,
            most,
            changes: 0,
            is_changing: false,
        }
    }

    /// Finds the index slot of a key.
    fn find(&self, hash: u32, place: &[u8]) -> Option<&Slot> {
        self.index.find(spread(hash), |slot| self.pages.is_at(slot, hash, place))
    }

    /// Looks up a record. `None` is a cache miss, and `Some(None)` means that the key is known not to exist.
    pub(crate) fn get(&self, place: &[u8]) -> Option<Option<&[u8]>> {
        let slot = self.find(self.hasher.hash(place), place)?;
        if !slot.seen.load(Ordering::Relaxed) {
            slot.seen.store(true, Ordering::Relaxed);
        }
        Some(self.pages.page(slot.page).record(slot.at))
    }

    /// The hasher for [`Self::prefetch`], if the cache is large enough to gain by it.
    pub(crate) fn prefetch_hasher(&self) -> Option<PlaceHasher> {
        (self.index.len() > MAX_HOT_RECORDS).then(|| self.hasher.clone())
    }

    /// Loads entries into the CPU caches. A single look-up stalls on memory several times, whereas the stalls of these
    /// overlap.
    pub(crate) fn prefetch(&self, hashes: &[u32]) {
        let slots = hashes.iter().filter_map(|hash| self.index.iter_hash(spread(*hash)).next());
        let slots: SmallVec<&Slot, PREFETCH_KEYS> = slots.collect();
        let entries: SmallVec<_, PREFETCH_KEYS> = slots.iter().map(|slot| (slot.page, slot.at)).collect();
        let touched = entries.iter().map(|(page, at)| u32::from(self.pages.page(*page).touch(*at)));
        std::hint::black_box(touched.sum::<u32>());
    }

    /// Buffers records, or deletions where there is no record, each with whether its key is new.
    pub(crate) fn buffer<'r>(
        &mut self,
        mut records: impl Iterator<Item = (&'r [u8], Option<&'r [u8]>, bool)> + Clone,
    ) {
        loop {
            let next = records.clone().take(PREFETCH_KEYS);
            let hashes: Hashes = next.map(|(place, ..)| self.hasher.hash(place)).collect();
            if hashes.is_empty() {
                return;
            }
            self.prefetch(&hashes);
            for (hash, (place, record, is_new)) in hashes.iter().zip(&mut records) {
                self.buffer_one(*hash, place, record, is_new);
            }
        }
    }

    fn buffer_one(&mut self, hash: u32, place: &[u8], record: Option<&[u8]>, is_new: bool) {
        self.unflushed += Page::room(place, record);
        let Self { index, pages, .. } = self;
        let Ok(mut found) = index.find_entry(spread(hash), |slot| pages.is_at(slot, hash, place)) else {
            let slot = Slot { is_new, ..pages.add(PageState::Buffered, hash, place, record) };
            index.insert_unique(spread(hash), slot, |slot| spread(slot.hash));
            return;
        };
        if pages.write_over(found.get(), record) {
            return;
        }
        let is_new = match pages.standing(found.get().page) {
            PageState::Buffered => found.get().is_new,
            PageState::Written => is_new,
            PageState::Sealed | PageState::Vacant => false,
        };
        if is_new && record.is_none() {
            found.remove();
        } else {
            *found.get_mut() = Slot { is_new, ..pages.add(PageState::Buffered, hash, place, record) };
        }
    }

    /// Makes the next seal trigger a flush.
    pub(crate) fn request_flush(&mut self) {
        self.unflushed = self.unflushed.max(self.seal_at * FLUSH_AFTER);
    }

    /// Marks the end of a buffered run.
    pub(crate) fn end_run(&mut self) {
        self.has_run = true;
        self.changes += 1;
    }

    /// The size of the unsealed records, in whole multiples of the seal size.
    pub(crate) fn fill(&self) -> usize {
        self.pages.fill / self.seal_at
    }

    /// Whether the buffered records should be sealed and written.
    pub(crate) fn should_seal(&self) -> bool {
        self.fill() > 0 || self.is_flush_due()
    }

    fn is_flush_due(&self) -> bool {
        self.unflushed / self.seal_at >= FLUSH_AFTER
    }

    /// Sets the size at which buffered records should be sealed.
    #[cfg(test)]
    pub(crate) fn set_seal_at(&mut self, bytes: usize) {
        self.seal_at = bytes;
    }

    /// Whether a key's record has yet to be written to RocksDB.
    pub(crate) fn is_buffered(&self, place: &[u8]) -> bool {
        let slot = self.find(self.hasher.hash(place), place);
        slot.is_some_and(|slot| self.pages.standing(slot.page) != PageState::Written)
    }

    /// Whether any record has yet to be written to RocksDB.
    pub(crate) fn has_buffered(&self) -> bool {
        self.pages.fill > 0 || self.sealed.is_some()
    }

    /// About how many records are buffered and not sealed. One that has changed its length counts again.
    pub(crate) fn unsealed(&self) -> usize {
        self.pages.entries
    }

    /// The approximate size of the buffered and sealed records, in bytes.
    pub(crate) fn buffered_bytes(&self) -> usize {
        let sealed = self.sealed.iter().flat_map(|sealed| &sealed.pages);
        self.pages.fill + sealed.map(|page| page.len()).sum::<usize>()
    }

    /// Seals the buffered records together with the resulting state. The previous seal must have been written.
    pub(crate) fn seal(&mut self, state: State) {
        debug_assert!(self.sealed.is_none(), "what was sealed before is not written yet");
        if std::mem::take(&mut self.has_run) {
            let (numbers, pages) = self.pages.seal();
            let is_flush_due = self.is_flush_due();
            if is_flush_due {
                self.unflushed = 0;
            }
            self.sealed = Some(Arc::new(Sealed { pages, numbers, state, is_flush_due }));
        }
    }

    /// The sealed records that have not been written yet.
    pub(crate) fn sealed(&self) -> Option<Arc<Sealed>> {
        self.sealed.clone()
    }

    /// Marks the sealed records as written to RocksDB.
    pub(crate) fn set_written(&mut self) {
        let Some(numbers) = self.sealed.take().map(|sealed| sealed.numbers.clone()) else { return };
        for number in numbers {
            if !self.pages.set_written(number) {
                self.discard(number, |_| true);
            }
        }
    }

    /// The number of committed runs, or `None` while an unbuffered run is being written.
    pub(crate) fn changes(&self) -> Option<u64> {
        (!self.is_changing).then_some(self.changes)
    }

    /// Caches a record that is in RocksDB, unless the key already has an entry.
    pub(crate) fn keep(&mut self, place: &[u8], record: Option<&[u8]>) {
        if Page::room(place, record) > MAX_CACHED_ENTRY_BYTES {
            return;
        }
        let hash = self.hasher.hash(place);
        if self.find(hash, place).is_none() {
            let slot = self.pages.add(PageState::Written, hash, place, record);
            self.index.insert_unique(spread(hash), slot, |slot| spread(slot.hash));
        }
        self.shrink();
    }

    /// Invalidates the given keys, or `all` keys, before a direct write to RocksDB. None of them may be buffered.
    pub(crate) fn begin_change<'p>(&mut self, all: bool, places: impl Iterator<Item = &'p [u8]>) {
        self.is_changing = true;
        if all {
            return self.clear();
        }
        for place in places {
            let hash = self.hasher.hash(place);
            let Self { index, pages, .. } = self;
            if let Ok(found) = index.find_entry(spread(hash), |slot| pages.is_at(slot, hash, place)) {
                debug_assert_eq!(pages.standing(found.get().page), PageState::Written);
                found.remove();
            }
        }
    }

    /// Ends the direct write that `begin_change` announced.
    pub(crate) fn end_change(&mut self) {
        self.is_changing = false;
        self.changes += 1;
    }

    /// Empties the cache. No record may be buffered.
    pub(crate) fn clear(&mut self) {
        debug_assert!(!self.has_buffered(), "what is buffered is nowhere else");
        self.index.clear();
        self.pages.clear();
        self.changes += 1;
    }

    /// Evicts the oldest written page if the cache is over its budget. Returns whether it evicted one.
    pub(crate) fn shrink(&mut self) -> bool {
        if self.pages.size + self.index.len() * SLOT <= self.most {
            return false;
        }
        let Some(oldest) = self.pages.written.pop_front() else { return false };
        let mut spared = 0;
        self.discard(oldest, |entry| {
            let stays = entry.seen && spared + entry.room <= PAGE / 2;
            spared += if stays { entry.room } else { 0 };
            stays
        });
        true
    }

    /// Frees a page. Entries that `stays` accepts move to the newest written page.
    fn discard(&mut self, number: u32, mut stays: impl FnMut(&EvictionCandidate) -> bool) {
        let page = self.pages.take(number);
        for (at, entry) in page.entries() {
            let is_it = |slot: &Slot| slot.page == number && slot.at == at;
            // Skip superseded entries.
            let Ok(mut found) = self.index.find_entry(spread(entry.hash), is_it) else { continue };
            let seen = found.get().seen.load(Ordering::Relaxed);
            if stays(&EvictionCandidate { seen, room: Page::room(entry.place, entry.record) }) {
                *found.get_mut() = self.pages.add(PageState::Written, entry.hash, entry.place, entry.record);
            } else {
                found.remove();
            }
        }
        self.pages.vacate(number, page);
    }
}

/// An entry of a page that is being evicted.
struct EvictionCandidate {
    /// Whether the entry was read since it was added to the page.
    seen: bool,
    /// The size of the entry in bytes.
    room: usize,
}

/// Widens a stored hash to the 64 bits that the hash table needs.
fn spread(hash: u32) -> u64 {
    u64::from(hash) << 32 | u64::from(hash)
}

impl Pages {
    fn page(&self, number: u32) -> &Page {
        &self.all[number as usize].1
    }

    fn standing(&self, number: u32) -> PageState {
        self.all[number as usize].0
    }

    fn is_at(&self, slot: &Slot, hash: u32, place: &[u8]) -> bool {
        slot.hash == hash && self.page(slot.page).place(slot.at) == place
    }

    /// Overwrites a buffered record in place if the lengths match, and otherwise marks it as superseded. Returns
    /// whether it was overwritten.
    fn write_over(&mut self, slot: &Slot, record: Option<&[u8]>) -> bool {
        let (standing, page) = &mut self.all[slot.page as usize];
        if *standing != PageState::Buffered {
            return false;
        }
        let page = Arc::make_mut(page);
        let is_written = page.write_over(slot.at, record);
        if !is_written {
            page.discard(slot.at);
        }
        is_written
    }

    /// Appends an entry to the newest buffered or written page, according to `standing`.
    fn add(&mut self, standing: PageState, hash: u32, place: &[u8], record: Option<&[u8]>) -> Slot {
        let room = Page::room(place, record);
        let last = if standing == PageState::Buffered { self.buffered.last() } else { self.written.back() };
        let number = match last.copied().filter(|last| self.page(*last).has_room(room)) {
            Some(last) => last,
            None => self.open(standing, room),
        };
        if standing == PageState::Buffered {
            self.fill += room;
            self.entries += 1;
        }
        let at = Arc::make_mut(&mut self.all[number as usize].1).add(hash, place, record);
        Slot { hash, page: number, at, seen: AtomicBool::new(false), is_new: false }
    }

    /// Allocates a page of at least `room` bytes.
    fn open(&mut self, standing: PageState, room: usize) -> u32 {
        let number = self.vacant.pop().unwrap_or_else(|| {
            self.all.push((PageState::Vacant, Arc::default()));
            self.all.len() as u32 - 1
        });
        let (was, page) = &mut self.all[number as usize];
        *was = standing;
        if page.size() < room.max(PAGE) {
            *page = Arc::new(Page::with_room(room.max(PAGE)));
        }
        self.size += page.size();
        match standing {
            PageState::Buffered => self.buffered.push(number),
            _ => self.written.push_back(number),
        }
        number
    }

    fn seal(&mut self) -> (Vec<u32>, Vec<Arc<Page>>) {
        (self.fill, self.entries) = (0, 0);
        let numbers = std::mem::take(&mut self.buffered);
        let seal = |number: &u32| {
            let (standing, page) = &mut self.all[*number as usize];
            *standing = PageState::Sealed;
            Arc::clone(page)
        };
        let pages = numbers.iter().map(seal).collect();
        (numbers, pages)
    }

    /// Marks a page as written. Returns false if it is at most half full, in which case the caller must move its
    /// entries and free it.
    fn set_written(&mut self, number: u32) -> bool {
        let (standing, page) = &mut self.all[number as usize];
        *standing = PageState::Written;
        let stays = page.len() > page.size() / 2;
        if stays {
            // The previous last page stays last, so that reads continue to fill it.
            let open = self.written.pop_back();
            self.written.extend([Some(number), open].into_iter().flatten());
        }
        stays
    }

    /// Takes the content of a page that is in no list any more.
    fn take(&mut self, number: u32) -> Arc<Page> {
        std::mem::take(&mut self.all[number as usize].1)
    }

    /// Returns a page to the free list.
    fn vacate(&mut self, number: u32, page: Arc<Page>) {
        self.size -= page.size();
        let slot = &mut self.all[number as usize];
        slot.0 = PageState::Vacant;
        // Reuse the allocation unless it is oversized.
        if let Ok(mut page) = Arc::try_unwrap(page)
            && page.size() <= PAGE
        {
            page.clear();
            slot.1 = Arc::new(page);
        }
        self.vacant.push(number);
    }

    fn clear(&mut self) {
        while let Some(number) = self.written.pop_front() {
            let page = self.take(number);
            self.vacate(number, page);
        }
    }
}

impl Sealed {
    /// All records, sorted by key.
    pub(crate) fn in_order(&self) -> Vec<(&[u8], Option<&[u8]>)> {
        // Keys start with a hash, so an inline 8-byte prefix decides most comparisons.
        let begin = |place: &[u8]| {
            let mut bytes = [0; 8];
            let length = place.len().min(8);
            bytes[..length].copy_from_slice(&place[..length]);
            u64::from_be_bytes(bytes)
        };
        let entries = self.pages.iter().flat_map(|page| page.entries());
        let mut records: Vec<_> =
            entries.map(|(_, entry)| (begin(entry.place), entry.place, entry.record)).collect();
        records.sort_unstable_by(|one, other| one.0.cmp(&other.0).then_with(|| one.1.cmp(other.1)));
        records.into_iter().map(|(_, place, record)| (place, record)).collect()
    }

    /// The approximate size of the records in bytes.
    pub(crate) fn bytes(&self) -> usize {
        self.pages.iter().map(|page| page.len()).sum()
    }
}
