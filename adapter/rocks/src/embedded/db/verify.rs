//! Reads every row of a store, so that RocksDB verifies the checksums. Each file is read once, in order.

use std::num::NonZero;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::thread;

use adapter_api::error::StorageError;
use rocksdb::ReadOptions;

use super::schema::Family;
use super::store::Store;

const MAX_THREADS: usize = 8;
/// The size of the ranges that the threads take in turn.
const RANGE_BYTES: u64 = 32 << 20;
const READAHEAD_BYTES: usize = 256 << 10;

impl Store {
    /// Passes the size of each row to `pace`.
    pub(crate) fn verify(&self, pace: &mut dyn FnMut(usize)) -> Result<(), StorageError> {
        Family::ALL.into_iter().try_for_each(|family| self.verify_range(family, None, None, &mut *pace))
    }

    /// Like [`Self::verify`], on all cores.
    pub(crate) fn verify_quickly(&self) -> Result<(), StorageError> {
        let (mut ranges, next) = (Vec::new(), AtomicUsize::new(0));
        for family in Family::ALL {
            let bounds = self.range_bounds(family, RANGE_BYTES)?;
            ranges.extend(bounds.windows(2).map(|range| (family, range[0].clone(), range[1].clone())));
        }
        let work = || {
            while let Some((family, start, end)) = ranges.get(next.fetch_add(1, Ordering::Relaxed)) {
                self.verify_range(*family, start.as_deref(), end.as_deref(), |_| {})?;
            }
            Ok(())
        };
        thread::scope(|scope| {
            let threads = thread::available_parallelism().map_or(1, NonZero::get).min(MAX_THREADS);
            let spawn = |_| thread::Builder::new().name("verify".to_owned()).spawn_scoped(scope, work).ok();
            let others: Vec<_> = (1..threads).filter_map(spawn).collect();
            others.into_iter().fold(work(), |result, other| {
                result.and(other.join().unwrap_or_else(|panic| std::panic::resume_unwind(panic)))
            })
        })
    }

    fn verify_range(
        &self,
        family: Family,
        start: Option<&[u8]>,
        end: Option<&[u8]>,
        mut pace: impl FnMut(usize),
    ) -> Result<(), StorageError> {
        let mut options = ReadOptions::default();
        options.fill_cache(false);
        options.set_readahead_size(READAHEAD_BYTES);
        if let Some(end) = end {
            options.set_iterate_upper_bound(end);
        }
        let mut rows = self.db.raw_iterator_cf_opt(self.cf(family)?, options);
        rows.seek(start.unwrap_or_default());
        while let Some((key, value)) = rows.item() {
            pace(key.len() + value.len());
            rows.next();
        }
        rows.status().map_err(self.faults.record("read"))
    }
}
