//! Opening the segments: reads every header and the newest segment, and changes nothing.

use std::collections::BTreeMap;
use std::fs::{self, File};
use std::io::{self, Read};
use std::path::{Path, PathBuf};
use std::sync::Arc;

use super::format::{Header, Layout, Record, SECTOR, State};
use super::index::{Index, Segment};
use super::list;
use crate::data_id::DataId;
use crate::log_store::append_file::ALIGNMENT;
use crate::log_store::blocks::BLOCK;
use crate::log_store::error::OpenError;

/// The segments as they were found.
pub(crate) struct Loaded {
    pub(crate) index: Arc<Index>,
    pub(crate) state: State,
    /// The newest segment.
    pub(super) newest: (Arc<Path>, Header),
    /// Files that the log does not need.
    pub(super) spare: Vec<PathBuf>,
}

impl Loaded {
    pub(crate) fn data(&self) -> DataId {
        self.newest.1.data
    }
}

/// Finds the segments, which must belong to the log `data` if that is known. Returns `None` for a new log. With
/// `accepts_losses`, the newest ones may be missing, and the newest ends at its first corrupt record.
pub(crate) fn load(
    directory: &Path,
    mut data: Option<DataId>,
    accepts_losses: bool,
) -> Result<Option<Loaded>, OpenError> {
    let unreadable = |error: io::Error| match adapter::error::is_bad_block(&error) {
        true => OpenError::damaged(directory, error),
        false => OpenError::from_io(directory, &error),
    };
    let damaged = |reason: String| OpenError::damaged(directory, reason);
    let (mut found, mut spare) = (BTreeMap::new(), Vec::new());
    for path in list(directory).map_err(unreadable)? {
        let mut sector = Vec::new();
        File::open(&path)
            .and_then(|file| file.take(SECTOR as u64).read_to_end(&mut sector))
            .map_err(unreadable)?;
        let header = Header::decode(&sector);
        // A power cut may leave a new file without its header, or with a part of it. If the log needs this segment, it
        // is found missing below.
        if header.is_none() && (sector.len() < SECTOR || sector.iter().all(|byte| *byte == 0)) {
            spare.push(path);
            continue;
        }
        let header = header.ok_or_else(|| damaged(format!("the header of {} is damaged", path.display())))?;
        let expected = *data.get_or_insert(header.data);
        if header.data != expected {
            return Err(OpenError::Foreign {
                path: directory.to_owned(),
                found: Some(header.data),
                expected,
            });
        }
        if let Some((other, _)) = found.insert(header.sequence, (Arc::<Path>::from(path), header)) {
            return Err(damaged(format!("another file holds the same segment as {}", other.display())));
        }
    }
    if data.is_none() {
        return Ok(None);
    }
    let (_, newest) = found.pop_last().ok_or_else(|| damaged("its segments are missing".to_owned()))?;
    let (mut path, mut header) = newest.clone();
    if header.has_successor && !accepts_losses {
        return Err(damaged(format!("segment {} is missing", header.sequence + 1)));
    }
    let (state, mut layout, corrupt) = scan(&header, &fs::read(&path).map_err(unreadable)?);
    if let Some(offset) = corrupt.filter(|_| !accepts_losses) {
        return Err(damaged(format!("{} is damaged at byte {offset}", path.display())));
    }

    let index = Arc::<Index>::default();
    index.lock().start = state.start();
    loop {
        let first = header.state.end;
        index.lock().segments.push_front(Segment { path, salt: header.salt, first, layout });
        if first <= state.start() || header.sequence <= 1 {
            break;
        }
        let sequence = header.sequence - 1;
        layout = header.previous;
        (path, header) =
            found.remove(&sequence).ok_or_else(|| damaged(format!("segment {sequence} is missing")))?;
        if fs::metadata(&path).map_err(unreadable)?.len() < layout.bytes {
            return Err(damaged(format!("{} is truncated", path.display())));
        }
    }
    spare.extend(found.into_values().map(|(path, _)| path.to_path_buf()));
    Ok(Some(Loaded { index, state, newest, spare }))
}

/// Reads the newest segment up to its first invalid record. That is a torn write unless a later record says that it was
/// durable; then its offset is returned too.
fn scan(header: &Header, file: &[u8]) -> (State, Layout, Option<usize>) {
    let record_at = |at: usize| Record::decode(header.salt, at as u64, file.get(at..)?);
    let (mut state, mut layout, mut at) = (header.state, Layout::default(), BLOCK);
    while let Some(record) = record_at(at) {
        let entries_before = state.end.saturating_sub(header.state.end);
        layout.add(at as u64, (at + record.room) as u64, entries_before, file.len() as u64);
        (state, at) = (record.state, at + record.room);
    }
    let mut later = (at..file.len()).step_by(ALIGNMENT).filter_map(record_at);
    (state, layout, later.any(|record| record.synced > at as u64).then_some(at))
}
