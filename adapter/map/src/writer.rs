//! The only writer of a map: it commits transactions, and sweeps away the rows of removed keys.

use std::sync::Arc;
use std::time::{Duration, Instant};

use adapter_api::byte_map::{ByteMap, Changes, Direction, Flow};
use adapter_api::name_index::NameIndex;

use crate::Result;
use crate::keyspace::MapKeyspace;
use crate::overlay::Overlay;
use crate::schema::{SYSTEM, Table, decode, owned_by, split, split_key_row};

/// The rows that one batch of the sweeper deletes.
pub(crate) const SWEEP_ROWS: usize = 1024;
/// A write is synced if the last sync is this old, which bounds the replay after a crash.
const SYNC_INTERVAL: Duration = Duration::from_secs(2);

pub(crate) struct Writer {
    map: Arc<dyn ByteMap>,
    name_index: Arc<NameIndex>,
    synced: Instant,
    pub(crate) has_garbage: bool,
    /// Whether a snapshot install may have left rows that the catalog does not know.
    pub(crate) has_orphans: bool,
}

impl Writer {
    pub(crate) fn new(map: Arc<dyn ByteMap>, name_index: Arc<NameIndex>) -> Self {
        Self { map, name_index, synced: Instant::now(), has_garbage: true, has_orphans: true }
    }

    /// Begins a transaction. First deletes the rows of an unfinished install or run, because new values will get their ids.
    pub(crate) fn begin<'m>(&mut self) -> Result<MapKeyspace<'m>> {
        loop {
            let keyspace = MapKeyspace::of(&*self.map)?;
            if !self.has_orphans {
                return Ok(keyspace);
            }
            let unused = keyspace.catalog.last_id + 1;
            let mut changes = Changes::new();
            for range in [owned_by(unused..u64::MAX), Table::Garbage.starting_at(SYSTEM, unused)] {
                changes.extend(
                    keyspace
                        .rows
                        .keys(range, Direction::Forward, SWEEP_ROWS)?
                        .into_iter()
                        .map(|row| (row, None)),
                );
            }
            self.has_orphans = !changes.is_empty();
            if self.has_orphans {
                self.write(&changes, false)?;
            }
        }
    }

    pub(crate) fn commit(&mut self, keyspace: MapKeyspace<'_>, sync: bool) -> Result<()> {
        self.has_garbage |= keyspace.has_garbage;
        self.name_index.begin_commit(keyspace.rows.created_or_removed());
        // This drops the view, so that the map need not preserve the old rows for it.
        let changes = { keyspace }.rows.changes;
        let written = self.write(&changes, sync);
        self.name_index.end_commit(written.is_ok());
        written
    }

    fn write(&mut self, changes: &Changes, sync: bool) -> Result<()> {
        let sync = sync || self.synced.elapsed() >= SYNC_INTERVAL;
        self.map.write(changes, sync)?;
        if sync {
            self.synced = Instant::now();
        }
        Ok(())
    }

    /// Deletes one batch of garbage, with more rows than the caller has `written`, so that garbage cannot pile up.
    /// After a failure, the garbage stays until more is added.
    pub(crate) fn sweep(&mut self, written: usize) {
        if std::mem::take(&mut self.has_garbage)
            && let Err(error) = self.sweep_rows(SWEEP_ROWS + written)
        {
            self.has_garbage = false;
            tracing::warn!(%error, "cannot delete the rows of removed keys");
        }
    }

    fn sweep_rows(&mut self, limit: usize) -> Result<()> {
        let (mut txn, stored) = (self.begin()?, Overlay::new(self.map.view()?));
        let mut flow = Flow::Continue(());
        let check = |txn: &MapKeyspace<'_>| {
            if txn.rows.changes.len() < limit { Flow::Continue(()) } else { Flow::Break(()) }
        };
        stored.scan(Table::Garbage.starting_at(SYSTEM, 0), Direction::Forward, &mut |marker, end| {
            let owners = split(marker)?.0..decode(end)?;
            // A longer range already includes the values of its databases.
            let is_single = owners.start + 1 == owners.end;
            stored.scan(owned_by(owners), Direction::Forward, &mut |row, value| {
                if is_single
                    && split_key_row(row).is_some()
                    && let Ok(record) = decode(value)
                {
                    txn.discard_value(&record)?;
                }
                txn.rows.set(row.to_vec(), None);
                flow = check(&txn);
                Ok(flow)
            })?;
            if flow.is_continue() {
                txn.rows.set(marker.to_vec(), None);
                flow = check(&txn);
            }
            Ok(flow)
        })?;
        drop(stored);
        txn.has_garbage |= flow.is_break();
        if txn.rows.changes.is_empty() { Ok(()) } else { self.commit(txn, false) }
    }
}
