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
use crate::planner::{WALK_KEYS, WALK_RECORDS, for_walk};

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
                let has_room = loads.len() < WALK_KEYS && ahead < WALK_RECORDS;
                Ok(if has_room { Flow::Continue(()) } else { Flow::Break(()) })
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
    Some(Load::first_rows(family, range, for_walk(family == Family::Chunks, record.average_bytes(1))))
}
