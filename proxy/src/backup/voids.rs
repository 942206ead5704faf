//! Voided commands in the archive.
//!
//! Archived entries are never rewritten. Each decision is an empty file beside them, which a member stores before any
//! backup or entry of its own. A backup that is there by then, and includes the entry, can only come from a member that
//! had applied the command. It is ignored from then on, and is not deleted.

use std::num::NonZeroU32;

use raft::backup::Void;

use super::catalog::{BackupFile, LOG};

/// The record of one decision.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct VoidFile {
    pub(super) void: Void,
    /// The index of the newest backup when the record was stored.
    pub(super) newest_backup: u64,
}

impl VoidFile {
    fn name(&self) -> String {
        let Void { index, seed, command, .. } = self.void;
        format!("{index:020}-{}-{seed:016x}-{}.void", command.map_or(0, NonZeroU32::get), self.newest_backup)
    }

    pub(super) fn parse(name: &str) -> Option<Self> {
        let parts: Vec<&str> = name.strip_suffix(".void")?.split('-').collect();
        let [index, command, seed, newest_backup] = parts[..] else { return None };
        let void = Void::new(index.parse().ok()?, u64::from_str_radix(seed, 16).ok()?, command.parse().ok()?);
        Some(Self { void, newest_backup: newest_backup.parse().ok()? }).filter(|file| file.name() == name)
    }

    pub(super) fn path(&self, timeline: &str) -> String {
        format!("{timeline}/{LOG}/{}", self.name())
    }

    /// Whether a backup holds the effects of the voided command.
    pub(super) fn invalidates(&self, backup: &BackupFile) -> bool {
        (self.void.index..=self.newest_backup).contains(&backup.point.index)
    }
}

#[cfg(test)]
mod tests {
    use raft::backup::Point;

    use super::*;

    #[test]
    fn a_record_invalidates_the_earlier_backups_that_include_its_entry() {
        let file = VoidFile { void: Void::new(5, u64::MAX, 2), newest_backup: 8 };
        assert_eq!(VoidFile::parse(&file.name()), Some(file));
        let is_invalid =
            |index| file.invalidates(&BackupFile { point: Point { index, hash: 0 }, time_ms: 0 });
        assert_eq!([4, 5, 8, 9].map(is_invalid), [false, true, true, false]);
    }
}
