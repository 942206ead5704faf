//! Reads the archived log in order. Yields each entry once, even where files overlap, and reports gaps.

use std::collections::VecDeque;

use super::Result;
use super::archive::Archive;
use super::catalog::{Catalog, LogFile};
pub(crate) use super::segment::{Segment, unix_ms};

/// The next item in the archived log.
pub(crate) enum Next {
    Entries(Segment),
    /// The archive lacks these entries, and has later ones or a later backup.
    Gap {
        first: u64,
        last: u64,
    },
    End,
}

/// A cursor over the archived log of one timeline.
pub(crate) struct LogReader<'a> {
    archive: &'a Archive,
    catalog: &'a Catalog,
    unread: VecDeque<LogFile>,
    /// The files that hold the next entry.
    candidates: Vec<LogFile>,
    next: u64,
}

impl<'a> LogReader<'a> {
    pub(crate) fn after(archive: &'a Archive, catalog: &'a Catalog, index: u64) -> Self {
        let unread = catalog.log.iter().copied().collect();
        Self { archive, catalog, unread, candidates: Vec::new(), next: index + 1 }
    }

    pub(crate) fn read(&mut self) -> Result<Next> {
        let next = self.next;
        let begun = self.unread.partition_point(|file| file.first <= next);
        self.candidates.extend(self.unread.drain(..begun));
        self.candidates.retain(|file| file.last.index >= next);
        self.candidates.sort_by_key(|file| file.last.index);
        while let Some(file) = self.candidates.pop() {
            match self.archive.segment(&self.catalog.timeline, &file) {
                Ok(mut segment) => {
                    segment.skip_to(next - 1);
                    self.next = file.last.index + 1;
                    return Ok(Next::Entries(segment));
                }
                Err(error) if self.candidates.is_empty() => return Err(error),
                // Another file has the entry too.
                Err(_) => {}
            }
        }
        let after_backups = self.catalog.newest().map(|file| file.point.index + 1).filter(|end| *end > next);
        let Some(resumed) = self.unread.front().map(|file| file.first).or(after_backups) else {
            return Ok(Next::End);
        };
        self.next = resumed;
        Ok(Next::Gap { first: next, last: resumed - 1 })
    }
}
