//! A file or directory with its unsynced changes, and what a power cut leaves of them.

use std::collections::{BTreeMap, HashSet, VecDeque};
use std::ffi::OsString;

use bytes::Bytes;
use rand::RngExt;

/// The unit that a disk writes atomically.
const SECTOR: usize = 512;

pub(super) enum Change {
    Write(usize, Bytes),
    Truncate(usize),
    /// Sets or removes a directory entry.
    Entry(OsString, Option<usize>),
}

#[derive(Default)]
pub(super) struct Inode {
    pub(super) is_directory: bool,
    /// The durable content of a file.
    pub(super) data: Vec<u8>,
    /// The durable content of a directory.
    pub(super) entries: BTreeMap<OsString, usize>,
    /// The unsynced changes, with their journal positions.
    pub(super) pending: VecDeque<(usize, Change)>,
}

impl Inode {
    /// Makes the changes before a position durable.
    pub(super) fn sync(&mut self, covered: usize) {
        while let Some((_, change)) = self.pending.pop_front_if(|(position, _)| *position < covered) {
            match change {
                Change::Write(offset, bytes) => self.write(offset, &bytes),
                Change::Truncate(length) => self.data.resize(length, 0),
                Change::Entry(name, Some(inode)) => _ = self.entries.insert(name, inode),
                Change::Entry(name, None) => _ = self.entries.remove(&name),
            }
        }
    }

    /// The entries that the process sees.
    pub(super) fn visible_entries(&self) -> BTreeMap<&OsString, usize> {
        let mut entries: BTreeMap<_, _> = self.entries.iter().map(|(name, inode)| (name, *inode)).collect();
        for (_, change) in &self.pending {
            match change {
                Change::Entry(name, Some(inode)) => _ = entries.insert(name, *inode),
                Change::Entry(name, None) => _ = entries.remove(name),
                Change::Write(..) | Change::Truncate(_) => {}
            }
        }
        entries
    }

    /// The length that the process sees.
    pub(super) fn visible_length(&self) -> usize {
        self.pending.iter().fold(self.data.len(), |length, (_, change)| match change {
            Change::Write(offset, bytes) => length.max(offset + bytes.len()),
            Change::Truncate(length) => *length,
            Change::Entry(..) => length,
        })
    }

    /// Makes a random part of the changes durable. A directory keeps a prefix of them. A file keeps a prefix of the
    /// appended bytes, and each overwritten sector keeps any of its versions.
    pub(super) fn tear(&mut self, rng: &mut impl RngExt) {
        let first_lost = self.pending.get(rng.random_range(0..=self.pending.len()));
        let covered = first_lost.map_or(usize::MAX, |(position, _)| *position);
        let (durable, mut stale_sectors) = (self.data.len(), HashSet::new());
        while let Some((position, change)) = self.pending.front() {
            let Change::Write(offset, bytes) = change else {
                if *position >= covered {
                    break;
                }
                self.sync(position + 1);
                continue;
            };
            let (mut offset, mut bytes) = (*offset, bytes.clone());
            while !bytes.is_empty() {
                let (sector, part) =
                    (offset / SECTOR, bytes.split_to(bytes.len().min(SECTOR - offset % SECTOR)));
                if offset < durable && (stale_sectors.contains(&sector) || rng.random_ratio(1, 3)) {
                    stale_sectors.insert(sector);
                } else {
                    self.write(offset, &part);
                }
                offset += part.len();
            }
            self.pending.pop_front();
        }
        self.data.truncate(rng.random_range(durable..=self.data.len().max(durable)));
    }

    fn write(&mut self, offset: usize, bytes: &[u8]) {
        let end = offset + bytes.len();
        self.data.resize(self.data.len().max(end), 0);
        self.data[offset..end].copy_from_slice(bytes);
    }
}
