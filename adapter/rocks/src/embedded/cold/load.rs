//! One piece of data to bring into the caches.

use adapter_api::error::Outcome;
use adapter_api::keyspace::{Direction, Flow};

use super::STOP;
use crate::embedded::db::key_range::KeyRange;
use crate::embedded::db::scan::{Scan, ScanBase};
use crate::embedded::db::schema::{Family, KeyBuf};
use crate::embedded::db::store::Store;
use crate::embedded::keyspace::tree;
use crate::embedded::keyspace::view::View;
use crate::planner::Window;

pub(crate) enum Load {
    /// A record or a row.
    Row(Family, KeyBuf),
    /// The first `rows` of a range. A brief load ends at a long run of tombstones.
    Range { family: Family, range: KeyRange, direction: Direction, rows: u64, is_brief: bool },
    /// A member of a sorted set, and the pages that hold it now and with a new score.
    Ranked { version: u64, member: Vec<u8>, score: Option<f64> },
}

impl Load {
    pub(super) fn first_rows(family: Family, range: KeyRange, rows: u64) -> Self {
        Self::Range { family, range, direction: Direction::Forward, rows, is_brief: true }
    }

    /// Whether the data is known to be in memory. Does not wait for a slow disk.
    pub(super) fn is_cached(&self, store: &Store) -> bool {
        let Self::Row(family, key) = self else { return false };
        store.is_buffered(*family, key) || store.newest(*family, key, STOP, |_| ()).is_ok()
    }

    /// Reads the data and discards it. May overlap commits. Blocking.
    pub(super) fn run(&self, store: &Store) -> Outcome<()> {
        match self {
            Self::Row(family, key) => store.newest(*family, key, None, |_| ()).map(drop),
            &Self::Range { family, ref range, direction, rows, is_brief } => {
                let below = if is_brief { ScanBase::StoredBriefly } else { ScanBase::Stored(None) };
                let mut left = Window::RANGE.at_most(rows);
                let mut count = |key: &[u8], value: &[u8]| {
                    left.spend((key.len() + value.len()) as u64);
                    Ok(if left.is_spent() { Flow::Break(()) } else { Flow::Continue(()) })
                };
                store
                    .scan(&Scan { family, range, direction }, std::iter::empty(), below, &mut count)
                    .map(drop)
            }
            Self::Ranked { version, member, score } => {
                tree::read_paths(&View::without_buffer(store).source, *version, member, *score)
            }
        }
    }
}
