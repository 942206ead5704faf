//! Reads ahead in a walk over all content. Records lie in hash order, but rows in order of creation, so each key with
//! rows costs a random read.

use adapter_api::error::Outcome;
use adapter_api::keyspace::{Direction, Flow, Kind};
use rocksdb::Snapshot;

use super::Load;
use super::readers::FOR_READS;
use crate::embedded::db::key_range::KeyRange;
use crate::embedded::db::scan::{Scan, ScanBase, Visitor};
use crate::embedded::db::schema::{Family, KeyBuf, Record, place_key, version_range};
use crate::embedded::db::store::Store;

/// The keys whose rows are loaded at once.
const WINDOW: usize = 128;
/// The records among which they are looked for.
const MAX_RECORDS: usize = 4096;
/// About this much of each key is loaded. The rest is read sequentially.
const BYTES_PER_KEY: u64 = 8 * 1024;

/// Visits records in ascending order, and loads their first rows before.
pub(crate) fn scan_records(
    store: &Store,
    snapshot: Option<&Snapshot<'_>>,
    range: &KeyRange,
    visit: &mut Visitor<'_>,
) -> Outcome<Flow> {
    let scan = |range: &KeyRange, visit: &mut Visitor<'_>| {
        let scan = Scan { family: Family::Meta, range, direction: Direction::Forward };
        store.scan(&scan, std::iter::empty(), ScanBase::Stored(snapshot), visit)
    };
    let mut ahead = 0;
    scan(range, &mut |place, record| {
        if ahead == 0 && store.disk.is_slow() && first_rows(record).is_some() {
            let (rest, mut loads) = (KeyRange { lower: KeyBuf::from(place), ..range.clone() }, Vec::new());
            let _ = scan(&rest, &mut |_, record| {
                ahead += 1;
                loads.extend(first_rows(record));
                Ok(if loads.len() < WINDOW && ahead < MAX_RECORDS {
                    Flow::Continue(())
                } else {
                    Flow::Break(())
                })
            })?;
            FOR_READS.load_now(store, loads);
        }
        ahead = ahead.saturating_sub(1);
        visit(place, record)
    })
}

fn first_rows(record: &[u8]) -> Option<Load> {
    let (record, _) = Record::decode(record).ok()?;
    // A sorted set is walked by score.
    let family = *record.families().get(usize::from(record.kind == Kind::SortedSet))?;
    let mut range = version_range(record.version?);
    if record.kind == Kind::List {
        range.lower = place_key(record.version?, record.head);
    }
    let rows = if family == Family::Chunks { 2 } else { 1 + BYTES_PER_KEY / record.average_bytes(1).max(1) };
    Some(Load::first_rows(family, range, rows))
}
