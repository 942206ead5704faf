//! The records in memory: those that are committed and not yet written to RocksDB, and those that were written or read
//! last.
//!
//! To find a record in RocksDB's memory costs more than the rest of a `GET` together, and every write reads the key's
//! record first, to keep counts and deadlines exact. To put one there costs more than the rest of a `SET`: keys are in
//! hash order, so each goes to another spot among some hundred thousand others. So records stand here, in [`Page`]s, and
//! an index says where:
//!
//! * The records of a run are only *buffered*, like its [rows](super::rows): written to pages that RocksDB does not have
//!   yet. Many at once, sorted, cost RocksDB a fraction. A key that is set again is written once, and one that is created
//!   and removed is never written. When something comes that must be written after them, or when they are [`SEAL_BYTES`], these pages
//!   are *sealed*: still visible to every reader, and written while further runs fill the next ones.
//! * Once written they stay, as what was read does, until there is too much of it. Then the oldest page goes, and what of it
//!   was read meanwhile comes into the newest one.
//!
//! A crash loses the buffered records just as it loses RocksDB's memtable: neither is durable before a flush, and the log
//! replays both.
//!
//! **What is here is never older than what RocksDB has.** A run that is not buffered takes the records that it changes out
//! of here, writes them to RocksDB, and puts the new ones here ([`RecordCache::begin_change`]). What a reader has found in
//! RocksDB it puts here only if no run has become visible since it began to look ([`RecordCache::changes`]).

mod page;
#[cfg(test)]
mod tests;

use std::collections::VecDeque;
use std::hash::BuildHasher;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use hashbrown::HashTable;

use self::page::Page;
use crate::bytes_hash::BytesHash;
use crate::embedded::db::schema::KeyBuf;
use crate::embedded::db::state::State;

/// The size at which buffered records are sealed, bytes, if there is four times as much room. What is set again meanwhile
/// is written once, and larger batches are cheaper for each record. But what must come after them waits.
const SEAL_BYTES: usize = 16 * 1024 * 1024;
/// So many times as much is buffered at most before all is flushed: that much of the log is replayed at most behind a crash,
/// also where the same few records change all the time and never are enough to be sealed.
const FLUSH_AFTER: usize = 8;
/// The size of a page, bytes. A longer entry has one of its own.
const PAGE: usize = 256 * 1024;
/// Longer entries are not kept because they were read, bytes. The largest packed hash is shorter.
const LONGEST_KEPT: usize = 80 * 1024;
/// About what the index takes for an entry, bytes.
const SLOT: usize = 24;
/// What many records take with their keys, bytes: the index has room for so many from the beginning. To make room later
/// takes milliseconds in which everybody waits.
const USUAL: usize = 128;
/// For no more than so many.
const MOST_AT_FIRST: usize = 4 * 1024 * 1024;

/// See the module.
pub(crate) struct RecordCache {
    index: HashTable<Slot>,
    hash: BytesHash,
    pages: Pages,
    /// What is being written to the database.
    sealed: Option<Arc<Sealed>>,
    /// Whether a run was buffered since the last seal, perhaps one without records.
    has_run: bool,
    /// The size at which the buffered records should be sealed, bytes.
    seal_at: usize,
    /// The bytes of all that was buffered since the last seal that was due for a flush.
    unflushed: usize,
    /// What all of this may take, bytes. Only what is not written yet can make it more.
    most: usize,
    /// How many runs have become visible.
    changes: u64,
    /// Whether one is becoming visible in RocksDB right now.
    is_changing: bool,
}

/// Where the newest entry of a place is.
struct Slot {
    hash: u32,
    page: u32,
    at: u32,
    /// Whether it was read since it was written to its page.
    seen: AtomicBool,
    /// Of a buffered entry: neither RocksDB nor a sealed page knows the place, so removing it needs no tombstone.
    is_new: bool,
}

/// The pages, by number.
#[derive(Default)]
struct Pages {
    all: Vec<(Standing, Arc<Page>)>,
    /// The numbers that are nobody's.
    vacant: Vec<u32>,
    /// Those that RocksDB does not have; the last one takes more.
    buffered: Vec<u32>,
    /// Those that it has, the oldest first; the last one takes more.
    written: VecDeque<u32>,
    /// The bytes of all, used or not.
    size: usize,
    /// The bytes in use of those that are not sealed yet.
    fill: usize,
    /// The number of entries in those.
    entries: usize,
}

/// Whether RocksDB has what is in a page.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Standing {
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
    /// Whether the database is to put on disk what it has, once it has this.
    pub(crate) is_flush_due: bool,
}

impl RecordCache {
    /// None yet. `most`: the bytes that they may take.
    pub(crate) fn new(most: usize) -> Self {
        Self {
            index: HashTable::with_capacity((most / (SLOT + USUAL)).min(MOST_AT_FIRST)),
            hash: BytesHash::default(),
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

    fn hash(&self, place: &[u8]) -> u32 {
        (self.hash.hash_one(place) >> 32) as u32
    }

    /// Where the newest entry of a place with this hash is.
    fn find(&self, hash: u32, place: &[u8]) -> Option<&Slot> {
        self.index.find(spread(hash), |slot| self.pages.is_at(slot, hash, place))
    }

    /// The record of a place, or that it has none; none if nothing is known of it here.
    pub(crate) fn get(&self, place: &[u8]) -> Option<Option<&[u8]>> {
        let slot = self.find(self.hash(place), place)?;
        if !slot.seen.load(Ordering::Relaxed) {
            slot.seen.store(true, Ordering::Relaxed);
        }
        Some(self.pages.page(slot.page).record(slot.at))
    }

    /// Has the processor's caches take what is known of these places, which are about to be looked up one by one. One look-up
    /// waits for memory several times; many beside each other wait hardly longer.
    pub(crate) fn fetch_ahead(&self, places: impl Iterator<Item = KeyBuf>) {
        let hashes: Vec<u32> = places.map(|place| self.hash(&place)).collect();
        let slots =
            hashes.iter().filter_map(|hash| self.index.find(spread(*hash), |slot| slot.hash == *hash));
        let slots: Vec<(u32, u32)> = slots.map(|slot| (slot.page, slot.at)).collect();
        let touched = slots.iter().map(|(page, at)| u32::from(self.pages.page(*page).touch(*at)));
        std::hint::black_box(touched.sum::<u32>());
    }

    /// Buffers the record of a place, or that it has none any more. `is_new`: the place had none before.
    pub(crate) fn buffer(&mut self, place: &[u8], record: Option<&[u8]>, is_new: bool) {
        let hash = self.hash(place);
        self.unflushed += Page::room(place, record);
        let Self { index, pages, .. } = self;
        let Ok(mut found) = index.find_entry(spread(hash), |slot| pages.is_at(slot, hash, place)) else {
            let slot = Slot { is_new, ..pages.add(Standing::Buffered, hash, place, record) };
            index.insert_unique(spread(hash), slot, |slot| spread(slot.hash));
            return;
        };
        if pages.write_over(found.get(), record) {
            return;
        }
        let is_new = match pages.standing(found.get().page) {
            Standing::Buffered => found.get().is_new,
            Standing::Written => is_new,
            Standing::Sealed | Standing::Vacant => false,
        };
        if is_new && record.is_none() {
            found.remove();
        } else {
            *found.get_mut() = Slot { is_new, ..pages.add(Standing::Buffered, hash, place, record) };
        }
    }

    /// Has the next seal followed by a flush.
    pub(crate) fn request_flush(&mut self) {
        self.unflushed = self.unflushed.max(self.seal_at * FLUSH_AFTER);
    }

    /// A run is buffered as a whole.
    pub(crate) fn end_run(&mut self) {
        self.has_run = true;
        self.changes += 1;
    }

    /// The size of what is buffered and not sealed, in multiples of that at which it should be.
    pub(crate) fn fill(&self) -> usize {
        self.pages.fill / self.seal_at
    }

    /// Whether they should be sealed and written.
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

    /// Whether the record of a place is buffered.
    pub(crate) fn is_buffered(&self, place: &[u8]) -> bool {
        let slot = self.find(self.hash(place), place);
        slot.is_some_and(|slot| self.pages.standing(slot.page) != Standing::Written)
    }

    /// Whether any is.
    pub(crate) fn has_buffered(&self) -> bool {
        self.pages.fill > 0 || self.sealed.is_some()
    }

    /// About how many records are buffered and not sealed. One that has changed its length counts again.
    pub(crate) fn unsealed(&self) -> usize {
        self.pages.entries
    }

    /// About how many bytes the buffered ones are.
    pub(crate) fn buffered_bytes(&self) -> usize {
        let sealed = self.sealed.iter().flat_map(|sealed| &sealed.pages);
        self.pages.fill + sealed.map(|page| page.len()).sum::<usize>()
    }

    /// Seals what is buffered, with the state that it leads to. What was sealed before must have been written.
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

    /// What is sealed and not written yet.
    pub(crate) fn sealed(&self) -> Option<Arc<Sealed>> {
        self.sealed.clone()
    }

    /// What was sealed is in the database.
    pub(crate) fn set_written(&mut self) {
        let Some(numbers) = self.sealed.take().map(|sealed| sealed.numbers.clone()) else { return };
        for number in numbers {
            if !self.pages.set_written(number) {
                self.give_up(number, |_| true);
            }
        }
    }

    /// How many runs have become visible; none if one is becoming so in the database.
    pub(crate) fn changes(&self) -> Option<u64> {
        (!self.is_changing).then_some(self.changes)
    }

    /// Keeps a record that the database has, and that nobody has put here.
    pub(crate) fn keep(&mut self, place: &[u8], record: Option<&[u8]>) {
        if Page::room(place, record) > LONGEST_KEPT {
            return;
        }
        let hash = self.hash(place);
        if self.find(hash, place).is_none() {
            let slot = self.pages.add(Standing::Written, hash, place, record);
            self.index.insert_unique(spread(hash), slot, |slot| spread(slot.hash));
        }
        self.shrink();
    }

    /// The records of these places change in the database now, or all do. Nothing of them is buffered.
    pub(crate) fn begin_change<'p>(&mut self, all: bool, places: impl Iterator<Item = &'p [u8]>) {
        self.is_changing = true;
        if all {
            return self.clear();
        }
        for place in places {
            let hash = self.hash(place);
            let Self { index, pages, .. } = self;
            if let Ok(found) = index.find_entry(spread(hash), |slot| pages.is_at(slot, hash, place)) {
                debug_assert_eq!(pages.standing(found.get().page), Standing::Written);
                found.remove();
            }
        }
    }

    /// They have changed.
    pub(crate) fn end_change(&mut self) {
        self.is_changing = false;
        self.changes += 1;
    }

    /// Forgets everything. Nothing is buffered.
    pub(crate) fn clear(&mut self) {
        debug_assert!(!self.has_buffered(), "what is buffered is nowhere else");
        self.index.clear();
        self.pages.clear();
        self.changes += 1;
    }

    /// Gives up the oldest page, if there is too much. Answers whether there was.
    pub(crate) fn shrink(&mut self) -> bool {
        if self.pages.size + self.index.len() * SLOT <= self.most {
            return false;
        }
        let Some(oldest) = self.pages.written.pop_front() else { return false };
        let mut spared = 0;
        self.give_up(oldest, |entry| {
            let stays = entry.seen && spared + entry.room <= PAGE / 2;
            spared += if stays { entry.room } else { 0 };
            stays
        });
        true
    }

    /// Empties a page; what is to stay goes behind the last one that is written.
    fn give_up(&mut self, number: u32, mut stays: impl FnMut(&Leaving) -> bool) {
        let page = self.pages.take(number);
        for (at, entry) in page.entries() {
            let is_it = |slot: &Slot| slot.page == number && slot.at == at;
            // It may not be the newest any more.
            let Ok(mut found) = self.index.find_entry(spread(entry.hash), is_it) else { continue };
            let seen = found.get().seen.load(Ordering::Relaxed);
            if stays(&Leaving { seen, room: Page::room(entry.place, entry.record) }) {
                *found.get_mut() = self.pages.add(Standing::Written, entry.hash, entry.place, entry.record);
            } else {
                found.remove();
            }
        }
        self.pages.vacate(number, page);
    }
}

/// An entry of a page that is given up.
struct Leaving {
    /// Whether it was read since it came there.
    seen: bool,
    /// Its bytes.
    room: usize,
}

/// What the index distributes entries by.
fn spread(hash: u32) -> u64 {
    u64::from(hash) << 32 | u64::from(hash)
}

impl Pages {
    fn page(&self, number: u32) -> &Page {
        &self.all[number as usize].1
    }

    fn standing(&self, number: u32) -> Standing {
        self.all[number as usize].0
    }

    fn is_at(&self, slot: &Slot, hash: u32, place: &[u8]) -> bool {
        slot.hash == hash && self.page(slot.page).place(slot.at) == place
    }

    /// Writes a record over a buffered one, if it is as long. If not, that one is given up.
    fn write_over(&mut self, slot: &Slot, record: Option<&[u8]>) -> bool {
        let (standing, page) = &mut self.all[slot.page as usize];
        if *standing != Standing::Buffered {
            return false;
        }
        let page = Arc::make_mut(page);
        let is_written = page.write_over(slot.at, record);
        if !is_written {
            page.give_up(slot.at);
        }
        is_written
    }

    /// Adds an entry behind the last one that is buffered, or that is written.
    fn add(&mut self, standing: Standing, hash: u32, place: &[u8], record: Option<&[u8]>) -> Slot {
        let room = Page::room(place, record);
        let last = if standing == Standing::Buffered { self.buffered.last() } else { self.written.back() };
        let number = match last.copied().filter(|last| self.page(*last).has_room(room)) {
            Some(last) => last,
            None => self.open(standing, room),
        };
        if standing == Standing::Buffered {
            self.fill += room;
            self.entries += 1;
        }
        let at = Arc::make_mut(&mut self.all[number as usize].1).add(hash, place, record);
        Slot { hash, page: number, at, seen: AtomicBool::new(false), is_new: false }
    }

    /// Begins a page that has so much room at least.
    fn open(&mut self, standing: Standing, room: usize) -> u32 {
        let number = self.vacant.pop().unwrap_or_else(|| {
            self.all.push((Standing::Vacant, Arc::default()));
            self.all.len() as u32 - 1
        });
        let (was, page) = &mut self.all[number as usize];
        *was = standing;
        if page.size() < room.max(PAGE) {
            *page = Arc::new(Page::with_room(room.max(PAGE)));
        }
        self.size += page.size();
        match standing {
            Standing::Buffered => self.buffered.push(number),
            _ => self.written.push_back(number),
        }
        number
    }

    fn seal(&mut self) -> (Vec<u32>, Vec<Arc<Page>>) {
        (self.fill, self.entries) = (0, 0);
        let numbers = std::mem::take(&mut self.buffered);
        let seal = |number: &u32| {
            let (standing, page) = &mut self.all[*number as usize];
            *standing = Standing::Sealed;
            Arc::clone(page)
        };
        let pages = numbers.iter().map(seal).collect();
        (numbers, pages)
    }

    /// The database has what is in a page. Answers whether it stays as it is: one that has little in it does not.
    fn set_written(&mut self, number: u32) -> bool {
        let (standing, page) = &mut self.all[number as usize];
        *standing = Standing::Written;
        let stays = page.len() > page.size() / 2;
        if stays {
            // What is read next goes on behind the last one of before.
            let open = self.written.pop_back();
            self.written.extend([Some(number), open].into_iter().flatten());
        }
        stays
    }

    /// Takes the content of a page that is in no list any more.
    fn take(&mut self, number: u32) -> Arc<Page> {
        std::mem::take(&mut self.all[number as usize].1)
    }

    /// Nothing of a page is needed any more.
    fn vacate(&mut self, number: u32, page: Arc<Page>) {
        self.size -= page.size();
        let slot = &mut self.all[number as usize];
        slot.0 = Standing::Vacant;
        // Its memory serves the next one. What is larger than usual goes.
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
    /// All records, sorted by place.
    pub(crate) fn in_order(&self) -> Vec<(&[u8], Option<&[u8]>)> {
        // Places begin with a hash: mostly the first bytes decide, and they are at hand.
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

    /// About how many bytes they are.
    pub(crate) fn bytes(&self) -> usize {
        self.pages.iter().map(|page| page.len()).sum()
    }
}
