//! Which parts deserve a copy, and the changes and the memory of those that have one. Costs are in scanned rows.

use std::collections::{HashMap, VecDeque};
use std::sync::Arc;
use std::time::{Duration, Instant};

use adapter_api::bytes_hash::BytesHash;
use rocksdb::Cache;
use smallvec::SmallVec;

use super::CommitCount;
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
/// A copy is dropped when its changes exceed its own size, or this, bytes. A commit clones them if a reader is using them.
pub(super) const MAX_CHANGED_BYTES: usize = 1 << 20;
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
    /// The rows as of the commit at which the copy began; none while they are read.
    rows: Option<Arc<SortedRows>>,
    /// All writes since then.
    changes: Arc<Effects>,
    changed_bytes: usize,
    max_changed_bytes: usize,
    /// That commit, or the last one that wrote to the part.
    valid_from: CommitCount,
    /// Taken from the block cache, bytes.
    reserved: usize,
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

    fn release(&mut self, account: &mut Account) {
        if let Some(copy) = account.copy.take() {
            account.credit = 0;
            self.set_reserved(self.reserved - copy.reserved);
        }
    }
}

/// The memory to reserve for rows of this size and their changes.
pub(super) fn with_changes(bytes: usize) -> usize {
    bytes + bytes.min(MAX_CHANGED_BYTES)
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

    fn get(&mut self, part: Part) -> Option<&mut Account> {
        self.by_version.get_mut(&(part.family, part.version))?.iter_mut().find(|account| account.part == part)
    }

    /// The rows and the changes of a copy, if they suit a view of `commits`.
    pub(super) fn find(
        &mut self,
        part: Part,
        commits: CommitCount,
    ) -> Option<(Arc<SortedRows>, Arc<Effects>)> {
        let copy = self.get(part)?.copy.as_ref().filter(|copy| copy.valid_from <= commits)?;
        Some((copy.rows.clone()?, Arc::clone(&copy.changes)))
    }

    /// Counts a scan. Returns whether that has requested a copy.
    pub(super) fn earn(&mut self, part: Part, rows: u64) -> bool {
        let Some(account) = self.get(part) else {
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

    /// Drops the copies of the versions that a range deletion touches.
    pub(super) fn delete(&mut self, family: Family, from: &[u8], to: &[u8]) {
        match family.version_of(from).filter(|version| to <= &version_start(version + 1)[..]) {
            Some(version) => {
                let accounts = self.by_version.get_mut(&(family, version)).into_iter().flatten();
                accounts.for_each(|account| self.memory.release(account));
            }
            None => self.retain(|account| account.part.family != family),
        }
    }

    /// Adds the rows of a commit.
    pub(super) fn commit<'r>(&mut self, rows: impl Iterator<Item = (Family, &'r [u8], Option<&'r [u8]>)>) {
        self.commits.0 += 1;
        if self.by_version.is_empty() {
            return;
        }
        for (family, key, value) in rows {
            let Some(version) = family.version_of(key) else { continue };
            let accounts = self.by_version.get_mut(&(family, version)).into_iter().flatten();
            for account in accounts.filter(|account| account.part.has(key)) {
                account.credit = account.credit.saturating_sub(WRITE);
                if account.copy.as_mut().is_some_and(|copy| !copy.change(self.commits, key, value)) {
                    self.memory.release(account);
                }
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
        let account = self.get(part).filter(|account| account.is_requested)?;
        account.is_requested = false;
        account.copy = Some(Box::new(Copy {
            rows: None,
            changes: Arc::default(),
            changed_bytes: 0,
            max_changed_bytes: MAX_CHANGED_BYTES,
            valid_from,
            reserved: 0,
        }));
        Some((part, account.credit))
    }

    pub(super) fn set_name_index_bytes(&mut self, bytes: usize) {
        if std::mem::replace(&mut self.memory.name_index, bytes) != bytes {
            self.memory.resize();
        }
    }

    /// The memory that is left for copies. None is evicted for another, because alternating scans would then only copy.
    pub(super) fn room(&self) -> usize {
        self.memory.capacity / 2 - self.memory.reserved
    }

    /// Takes the memory for a copy that fits the [`Self::room`]. Returns false if it has been dropped since it began.
    pub(super) fn reserve(&mut self, part: Part, bytes: usize) -> bool {
        let Some(copy) = self.get(part).and_then(|account| account.copy.as_mut()) else { return false };
        let reserved = with_changes(bytes);
        (copy.reserved, copy.max_changed_bytes) = (reserved, reserved - bytes);
        self.memory.set_reserved(self.memory.reserved + reserved);
        true
    }

    /// Ends a copy with its rows and their cost, unless it has been dropped since it began.
    pub(super) fn finish(&mut self, part: Part, rows: SortedRows, cost: u64) {
        if let Some(Account { price, copy: Some(copy), .. }) = self.get(part) {
            (*price, copy.rows) = (cost.max(MIN_PRICE), Some(Arc::new(rows)));
        }
    }

    /// Ends a copy without rows. The next attempt needs twice the credit, so all attempts cost at most twice the scans.
    pub(super) fn give_up(&mut self, part: Part) {
        let accounts = self.by_version.get_mut(&(part.family, part.version)).into_iter().flatten();
        for account in accounts.filter(|account| account.part == part) {
            let credit = account.credit;
            self.memory.release(account);
            (account.credit, account.price) = (credit, account.price.max(2 * credit));
        }
    }
}

impl Copy {
    /// Returns whether the changes are still within their limit.
    fn change(&mut self, commit: CommitCount, key: &[u8], value: Option<&[u8]>) -> bool {
        let effect = Effect { value: value.map(|value| value.to_vec().into()), is_new: false, mark: 0 };
        self.changed_bytes += effect.size(key);
        let before = Arc::make_mut(&mut self.changes).insert(RowKey::of(key), effect);
        self.changed_bytes -= before.map_or(0, |before| before.size(key));
        self.valid_from = commit;
        self.changed_bytes <= self.max_changed_bytes
    }
}
