//! Which parts deserve a copy, and the rows and the memory of those that have one. Costs are in scanned rows.

use std::collections::{HashMap, VecDeque};
use std::sync::Arc;
use std::time::{Duration, Instant};

use adapter_api::bytes_hash::BytesHash;
use adapter_api::name_index::CommitCount;
use rocksdb::Cache;
use smallvec::SmallVec;

use super::part::Part;
use super::rows::SortedRows;
use crate::embedded::db::effects::{Effect, Effects};
use crate::embedded::db::row::RowKey;
use crate::embedded::db::schema::{Family, version_start};

/// What a scan earns beyond its rows.
pub(super) const SEEK: u64 = 16;
/// What a written row takes away. A queue, which writes about as often as it seeks, gets no copy.
pub(super) const WRITE: u64 = 24;
/// The least credit that a copy needs.
pub(super) const MIN_PRICE: u64 = 4096;
/// A copy is dropped after this many written rows for which there was no credit.
pub(super) const MAX_UNPAID_WRITES: u64 = 8192;
/// A copy is abandoned if the changes while it is read exceed this, bytes.
pub(super) const MAX_CHANGED_BYTES: usize = 8 << 20;
/// A copy reserves its size again for growth, up to this, bytes.
pub(super) const MAX_HEADROOM: usize = 1 << 20;
/// After this many new accounts, those that have neither a copy nor a request for one are closed.
pub(super) const MAX_NEW_ACCOUNTS: usize = 1024;
/// A part must earn its price in this time to get or keep a copy.
pub(super) const PERIOD: Duration = Duration::from_secs(60);

pub(super) struct Accounts {
    pub(super) commits: CommitCount,
    by_version: HashMap<(Family, u64), SmallVec<Account, 1>, BytesHash>,
    /// The accounts that were opened since the last purge.
    opened: usize,
    requests: VecDeque<Part>,
    period_ends: Instant,
    memory: Memory,
}

struct Account {
    part: Part,
    credit: u64,
    /// The cost of the last copy, or a guess.
    price: u64,
    is_requested: bool,
    copy: Option<Box<Copy>>,
}

struct Copy {
    content: Content,
    unpaid_writes: u64,
    /// The commit at which the copy began, or the last one that wrote to the part.
    valid_from: CommitCount,
    /// Taken from the block cache, bytes.
    reserved: usize,
}

enum Content {
    /// The rows are being read. These are the writes since the copy began, and their size.
    Changes(Effects, usize),
    Rows(Arc<SortedRows>),
}

/// The memory that the block cache, the copies and the name index share, in bytes.
struct Memory {
    block_cache: Cache,
    capacity: usize,
    reserved: usize,
    name_index: usize,
}

impl Memory {
    fn set_reserved(&mut self, bytes: usize) {
        if std::mem::replace(&mut self.reserved, bytes) != bytes {
            self.resize();
        }
    }

    fn resize(&mut self) {
        self.block_cache.set_capacity((self.capacity - self.reserved).saturating_sub(self.name_index));
    }

    fn room(&self) -> usize {
        self.capacity / 2 - self.reserved
    }

    /// Sets the reservation of a copy for rows of this size. Returns false if there is no room.
    fn reserve(&mut self, copy: &mut Copy, bytes: usize) -> bool {
        let reserved = with_headroom(bytes);
        let fits = reserved <= self.room() + copy.reserved;
        if fits {
            self.set_reserved(self.reserved - copy.reserved + reserved);
            copy.reserved = reserved;
        }
        fits
    }

    fn release(&mut self, account: &mut Account) {
        if let Some(copy) = account.copy.take() {
            account.credit = 0;
            self.set_reserved(self.reserved - copy.reserved);
        }
    }

    /// Changes an account's copy, if it has one. Drops it if `change` returns false, or if it has outgrown the room.
    fn update(&mut self, account: &mut Account, change: impl FnOnce(&mut Copy) -> bool) {
        let Some(copy) = &mut account.copy else { return };
        let is_kept = change(copy)
            && match &copy.content {
                // Resizing the block cache takes all of its locks, so small changes keep their reservation.
                Content::Rows(rows) => {
                    let bytes = rows.size();
                    (bytes..=2 * with_headroom(bytes)).contains(&copy.reserved) || self.reserve(copy, bytes)
                }
                Content::Changes(_, bytes) => *bytes <= MAX_CHANGED_BYTES,
            };
        if !is_kept {
            self.release(account);
        }
    }
}

/// The memory to reserve for rows of this size.
pub(super) fn with_headroom(bytes: usize) -> usize {
    bytes + bytes.min(MAX_HEADROOM)
}

impl Accounts {
    pub(super) fn new(block_cache: Cache, capacity: usize) -> Self {
        Self {
            commits: CommitCount::default(),
            by_version: HashMap::default(),
            opened: 0,
            requests: VecDeque::new(),
            period_ends: Instant::now() + PERIOD,
            memory: Memory { block_cache, capacity, reserved: 0, name_index: 0 },
        }
    }

    fn get(&mut self, part: Part) -> Option<(&mut Account, &mut Memory)> {
        let accounts = self.by_version.get_mut(&(part.family, part.version))?;
        Some((accounts.iter_mut().find(|account| account.part == part)?, &mut self.memory))
    }

    /// The rows of a copy, if they suit a view of `commits`.
    pub(super) fn find(&mut self, part: Part, commits: CommitCount) -> Option<Arc<SortedRows>> {
        let (account, _) = self.get(part)?;
        match &account.copy.as_ref().filter(|copy| copy.valid_from <= commits)?.content {
            Content::Rows(rows) => Some(Arc::clone(rows)),
            Content::Changes(..) => None,
        }
    }

    /// Counts a scan. Returns whether that has requested a copy.
    pub(super) fn earn(&mut self, part: Part, rows: u64) -> bool {
        let Some((account, _)) = self.get(part) else {
            self.open(part);
            return self.earn(part, rows);
        };
        account.credit += SEEK + rows;
        let is_due = account.credit >= account.price && account.copy.is_none() && !account.is_requested;
        if is_due {
            account.is_requested = true;
            self.requests.push_back(part);
        }
        is_due
    }

    fn open(&mut self, part: Part) {
        if self.opened == MAX_NEW_ACCOUNTS {
            // The upkeep thread may be busy for long.
            let is_backlogged = self.requests.len() >= MAX_NEW_ACCOUNTS;
            if is_backlogged {
                self.requests.clear();
            }
            self.retain(|account| {
                account.is_requested &= !is_backlogged;
                account.is_requested || account.copy.is_some()
            });
        }
        self.opened += 1;
        let account = Account { part, credit: 0, price: MIN_PRICE, is_requested: false, copy: None };
        self.by_version.entry((part.family, part.version)).or_default().push(account);
    }

    fn retain(&mut self, mut keep: impl FnMut(&mut Account) -> bool) {
        self.opened = 0;
        self.by_version.retain(|_, accounts| {
            accounts.retain_mut(|account| {
                let is_kept = keep(account);
                if !is_kept {
                    self.memory.release(account);
                }
                is_kept
            });
            !accounts.is_empty()
        });
    }

    pub(super) fn expire(&mut self, now: Instant) {
        if now >= self.period_ends {
            self.period_ends = now + PERIOD;
            self.retain(|account| {
                account.is_requested || std::mem::take(&mut account.credit) >= account.price
            });
        }
    }

    pub(super) fn clear(&mut self) {
        self.retain(|_| false);
    }

    /// Adds a range deletion of the next commit. It drops the copies that it empties or that are still being read, and
    /// those of the whole family if it crosses versions.
    pub(super) fn delete(&mut self, family: Family, from: &[u8], to: &[u8]) {
        match family.version_of(from).filter(|version| to <= &version_start(version + 1)[..]) {
            Some(version) => {
                for account in self.by_version.get_mut(&(family, version)).into_iter().flatten() {
                    self.memory.update(account, |copy| copy.delete(self.commits.next(), from, to));
                }
            }
            None => self.retain(|account| account.part.family != family),
        }
    }

    /// Adds the rows of a commit.
    pub(super) fn commit<'r>(&mut self, rows: impl Iterator<Item = (Family, &'r [u8], Option<&'r [u8]>)>) {
        self.commits = self.commits.next();
        if self.by_version.is_empty() {
            return;
        }
        for (family, key, value) in rows {
            let Some(version) = family.version_of(key) else { continue };
            let accounts = self.by_version.get_mut(&(family, version)).into_iter().flatten();
            for account in accounts.filter(|account| account.part.has(key)) {
                let is_paid = account.credit >= WRITE;
                account.credit = account.credit.saturating_sub(WRITE);
                self.memory.update(account, |copy| {
                    copy.set(self.commits, key, value);
                    copy.unpaid_writes += u64::from(!is_paid);
                    copy.unpaid_writes <= MAX_UNPAID_WRITES
                });
            }
        }
    }

    #[cfg(test)]
    pub(super) fn parts(&self) -> Vec<Part> {
        self.by_version.values().flatten().map(|account| account.part).collect()
    }

    pub(super) fn has_request(&self) -> bool {
        !self.requests.is_empty()
    }

    /// Takes a request, and collects the part's changes from now on. Returns its credit too. Commits must be pinned, and the
    /// previous copy must have ended.
    pub(super) fn begin(&mut self) -> Option<(Part, u64)> {
        let (part, valid_from) = (self.requests.pop_front()?, self.commits);
        let (account, _) = self.get(part).filter(|(account, _)| account.is_requested)?;
        account.is_requested = false;
        let content = Content::Changes(Effects::default(), 0);
        account.copy = Some(Box::new(Copy { content, unpaid_writes: 0, valid_from, reserved: 0 }));
        Some((part, account.credit))
    }

    pub(super) fn set_name_index_bytes(&mut self, bytes: usize) {
        if std::mem::replace(&mut self.memory.name_index, bytes) != bytes {
            self.memory.resize();
        }
    }

    /// The memory that is left for copies. None is evicted for another, because alternating scans would then only copy.
    pub(super) fn room(&self) -> usize {
        self.memory.room()
    }

    /// Takes the memory for a copy. Returns false if there is no room, or if it has been dropped since it began.
    pub(super) fn reserve(&mut self, part: Part, bytes: usize) -> bool {
        let Some((Account { copy: Some(copy), .. }, memory)) = self.get(part) else { return false };
        memory.reserve(copy, bytes)
    }

    /// Ends a copy with its rows and their cost, unless it has been dropped since it began.
    pub(super) fn finish(&mut self, part: Part, mut rows: SortedRows, cost: u64) {
        let Some((account, memory)) = self.get(part) else { return };
        account.price = cost.max(MIN_PRICE);
        memory.update(account, |copy| {
            let Content::Changes(changes, _) = &copy.content else { return false };
            changes.unordered().for_each(|(key, effect)| rows.set(key.bytes(), effect.value.as_deref()));
            copy.content = Content::Rows(Arc::new(rows));
            true
        });
    }

    /// Ends a copy without rows. The next attempt needs twice the credit, so all attempts cost at most twice the scans.
    pub(super) fn give_up(&mut self, part: Part) {
        let Some((account, memory)) = self.get(part) else { return };
        let credit = account.credit;
        memory.release(account);
        (account.credit, account.price) = (credit, account.price.max(2 * credit));
    }
}

impl Copy {
    fn set(&mut self, commit: CommitCount, key: &[u8], value: Option<&[u8]>) {
        self.valid_from = commit;
        match &mut self.content {
            Content::Rows(rows) => Arc::make_mut(rows).set(key, value),
            Content::Changes(changes, bytes) => {
                let effect =
                    Effect { value: value.map(|value| value.to_vec().into()), is_new: false, mark: 0 };
                *bytes += effect.size(key);
                *bytes -= changes.insert(RowKey::of(key), effect).map_or(0, |before| before.size(key));
            }
        }
    }

    /// Returns whether rows are left.
    fn delete(&mut self, commit: CommitCount, from: &[u8], to: &[u8]) -> bool {
        let Content::Rows(rows) = &mut self.content else { return false };
        self.valid_from = commit;
        Arc::make_mut(rows).delete(from, to);
        rows.size() > 0
    }
}
