//! The index of the segments in memory, and reading entries by it.

use std::collections::VecDeque;
use std::fs::File;
use std::io;
use std::ops::Range;
use std::os::unix::fs::FileExt;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use bytes::Bytes;
use nix::fcntl::OFlag;

use super::format::{Layout, Record};
use crate::codec::decode_entry;
use crate::log_store::append_file::with_open;
use crate::log_store::blocks::{BLOCK, Blocks};
use crate::log_store::device::{DiskError, DiskResult};
use crate::log_store::reader::budget;
use crate::types::Entry;

/// A segment that the log needs.
#[derive(Debug)]
pub(super) struct Segment {
    pub(super) path: Arc<Path>,
    pub(super) salt: u64,
    /// The index of its first entry.
    pub(super) first: u64,
    pub(super) layout: Layout,
}

#[derive(Debug, Default)]
pub(super) struct Content {
    /// Oldest first.
    pub(super) segments: VecDeque<Segment>,
    /// The first index that is not purged.
    pub(super) start: u64,
}

/// Where the entries are. Shared by the writer and the readers.
#[derive(Debug, Default)]
pub(crate) struct Index(Mutex<Content>);

/// Whole records of one segment, and the entries wanted from them.
struct Span {
    path: Arc<Path>,
    salt: u64,
    bytes: Range<u64>,
    wanted: Range<u64>,
}

impl Index {
    pub(super) fn lock(&self) -> MutexGuard<'_, Content> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// The first index that is not purged.
    pub(crate) fn start(&self) -> u64 {
        self.lock().start
    }

    /// Whether the segments hold every entry that is not purged.
    pub(crate) fn is_whole(&self) -> bool {
        let content = self.lock();
        content.segments.iter().any(|segment| segment.first <= content.start)
    }

    /// The bytes of all records.
    pub(crate) fn bytes(&self) -> u64 {
        self.lock().segments.iter().map(|segment| segment.layout.bytes).sum()
    }

    /// Reads entries in order: the first, and more while their bytes are at most `max_bytes`.
    ///
    /// `direct` must be true if the files are written with direct I/O: a buffered read could otherwise cache a block that
    /// is being overwritten.
    pub(crate) fn read(&self, indexes: Range<u64>, max_bytes: usize, direct: bool) -> DiskResult<Vec<Entry>> {
        let (mut entries, mut keep_on) = (Vec::new(), budget(max_bytes));
        for span in self.locate(indexes) {
            if !span.read(direct, &mut entries, &mut keep_on)? {
                break;
            }
        }
        Ok(entries)
    }

    /// Locates the entries of a range that are not purged.
    fn locate(&self, indexes: Range<u64>) -> Vec<Span> {
        let content = self.lock();
        let (start, mut end) = (indexes.start.max(content.start), indexes.end);
        let mut spans = Vec::new();
        for Segment { path, salt, first, layout } in content.segments.iter().rev() {
            if end <= start {
                break;
            }
            let mut to = layout.bytes;
            for (from, entries_before) in layout.points.iter().rev() {
                let wanted = start.max(first + entries_before)..end;
                if !wanted.is_empty() {
                    end = wanted.start;
                    spans.push(Span { path: Arc::clone(path), salt: *salt, bytes: *from..to, wanted });
                }
                to = *from;
            }
            end = end.min(*first);
        }
        spans.reverse();
        spans
    }

    /// Forgets the segments that hold no live entry, and returns their files.
    pub(super) fn release(&self) -> Vec<PathBuf> {
        let mut content = self.lock();
        let oldest_needed = content.segments.iter().rposition(|segment| segment.first <= content.start);
        content
            .segments
            .drain(..oldest_needed.unwrap_or(0))
            .map(|segment| segment.path.to_path_buf())
            .collect()
    }
}

impl Span {
    /// Appends the wanted entries to `entries`. Returns false if `keep_on` has refused the size of one.
    fn read(
        &self,
        direct: bool,
        entries: &mut Vec<Entry>,
        keep_on: &mut impl FnMut(usize) -> bool,
    ) -> DiskResult<bool> {
        let wrong = |reason: String| DiskError::Entry { index: self.wanted.start, reason };
        let file = self.path.display();
        let bytes = self.load(direct).map_err(|error| {
            let reason = format!("{file} cannot be read: {error}");
            match error.kind() {
                io::ErrorKind::NotFound | io::ErrorKind::UnexpectedEof => wrong(reason),
                _ if adapter::error::is_bad_block(&error) => wrong(reason),
                _ => DiskError::Unreadable(reason),
            }
        })?;
        let mut at = 0;
        while let Some(rest) = bytes.get(at..).filter(|rest| !rest.is_empty()) {
            let offset = self.bytes.start + at as u64;
            let record = Record::decode(self.salt, offset, rest);
            let record = record.ok_or_else(|| wrong(format!("{file} is damaged at byte {offset}")))?;
            at += record.room;
            if record.state.end <= self.wanted.start {
                continue;
            }
            let mut frames = bytes.slice_ref(record.frames);
            while !frames.is_empty() {
                let before = frames.len();
                let entry = decode_entry(&mut frames).map_err(|error| wrong(error.to_string()))?;
                let index = entry.log_id.index;
                if self.wanted.contains(&index) {
                    if !keep_on(before - frames.len()) {
                        return Ok(false);
                    }
                    entries.push(entry);
                }
                if index + 1 >= self.wanted.end {
                    return Ok(true);
                }
            }
        }
        Ok(true)
    }

    fn load(&self, direct: bool) -> io::Result<Bytes> {
        let skipped = (self.bytes.start % BLOCK as u64) as usize;
        let length = skipped + self.bytes.end.saturating_sub(self.bytes.start) as usize;
        let mut blocks = Blocks::zeros(length.next_multiple_of(BLOCK));
        with_open(&self.path, File::options().read(true), OFlag::empty(), direct, |file| {
            file.read_exact_at(blocks.as_mut(), self.bytes.start - skipped as u64)
        })?;
        Ok(blocks.into_bytes().slice(skipped..length))
    }
}
