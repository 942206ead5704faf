//! The contents of a timeline, derived from file names alone.
//!
//! ```text
//! TIMELINE/backups/INDEX-TIME-HASH.backup
//! TIMELINE/log/FIRST-LAST-TIME-HASH.log
//! TIMELINE/log/INDEX-COMMAND-SEED-BACKUP.void
//! ```
//! `HASH` is the running hash of the log after the file's last entry, and no entry in the file is later than `TIME`.
//! Files with any other name are neither read nor deleted.

use std::time::Duration;

use raft::backup::{Point, Void};

use crate::telemetry::utc;

pub(super) const BACKUPS: &str = "backups";
pub(super) const LOG: &str = "log";

/// A full backup.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct BackupFile {
    pub(crate) point: Point,
    pub(crate) time_ms: u64,
}

/// Consecutive log entries.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct LogFile {
    pub(crate) first: u64,
    pub(crate) last: Point,
    pub(crate) time_ms: u64,
}

fn stem(point: Point, time_ms: u64) -> String {
    format!("{:020}-{}-{:016x}", point.index, utc::compact(time_ms), point.hash)
}

fn parse_stem(stem: &str) -> Option<(Point, u64)> {
    let (index, rest) = stem.split_once('-')?;
    let (time, hash) = rest.split_once('-')?;
    let point = Point { index: index.parse().ok()?, hash: u64::from_str_radix(hash, 16).ok()? };
    (point.index < u64::MAX).then_some((point, utc::parse_compact(time)?))
}

impl BackupFile {
    fn name(&self) -> String {
        format!("{}.backup", stem(self.point, self.time_ms))
    }

    pub(super) fn parse(name: &str) -> Option<Self> {
        let (point, time_ms) = parse_stem(name.strip_suffix(".backup")?)?;
        Some(Self { point, time_ms }).filter(|file| file.name() == name)
    }

    pub(crate) fn path(&self, timeline: &str) -> String {
        format!("{timeline}/{BACKUPS}/{}", self.name())
    }
}

impl LogFile {
    fn name(&self) -> String {
        format!("{:020}-{}.log", self.first, stem(self.last, self.time_ms))
    }

    pub(super) fn parse(name: &str) -> Option<Self> {
        let (first, rest) = name.strip_suffix(".log")?.split_once('-')?;
        let (last, time_ms) = parse_stem(rest)?;
        let file = Self { first: first.parse().ok()?, last, time_ms };
        Some(file).filter(|file| file.name() == name && (1..=last.index).contains(&file.first))
    }

    pub(super) fn path(&self, timeline: &str) -> String {
        format!("{timeline}/{LOG}/{}", self.name())
    }
}

/// A backup, and how far the log continues from it without a gap.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Span {
    pub(crate) from: BackupFile,
    pub(crate) end: Point,
    pub(crate) end_ms: u64,
}

/// The files of a timeline, each kind in log order.
#[derive(Clone, Debug, Default)]
pub(crate) struct Catalog {
    pub(crate) timeline: String,
    /// The backups, with their sizes in bytes.
    pub(crate) backups: Vec<(BackupFile, u64)>,
    pub(crate) log: Vec<LogFile>,
    /// The commands that a replay skips.
    pub(crate) voids: Vec<Void>,
}

impl Catalog {
    pub(super) fn newest(&self) -> Option<BackupFile> {
        self.backups.last().map(|(file, _)| *file)
    }

    /// The restorable ranges, oldest first. There is a gap between any two spans.
    pub(crate) fn spans(&self) -> Vec<Span> {
        let (mut spans, mut log) = (Vec::<Span>::new(), self.log.iter().peekable());
        for (from, _) in &self.backups {
            if spans.last().is_some_and(|span| from.point.index <= span.end.index) {
                continue;
            }
            let mut span = Span { from: *from, end: from.point, end_ms: from.time_ms };
            while let Some(file) = log.next_if(|file| file.first <= span.end.index + 1) {
                if file.last.index > span.end.index {
                    (span.end, span.end_ms) = (file.last, file.time_ms);
                }
            }
            spans.push(span);
        }
        spans
    }

    /// The paths of the files that no restore within `retention` needs, in an order in which they can be deleted. The
    /// newest `min_backups` stay, one at least, with all log after them.
    pub(super) fn expired(&self, now_ms: u64, retention: Duration, min_backups: usize) -> Vec<String> {
        let horizon = now_ms.saturating_sub(retention.as_millis() as u64);
        // A restore to the horizon needs the last backup before it.
        let old = self.backups.iter().take_while(|(file, _)| file.time_ms <= horizon).count();
        let count = old.saturating_sub(1).min(self.backups.len().saturating_sub(min_backups));
        let Some((kept, _)) = self.backups.get(count) else { return Vec::new() };
        let backups = self.backups[..count].iter().map(|(file, _)| file.path(&self.timeline));
        let log = self.log.iter().filter(|file| file.last.index <= kept.point.index);
        backups.chain(log.map(|file| file.path(&self.timeline))).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The time of an entry is its index in seconds.
    fn catalog(backups: &[u64], log: &[(u64, u64)]) -> Catalog {
        let point = |index| Point { index, hash: index };
        let backup = |index: &u64| (BackupFile { point: point(*index), time_ms: index * 1000 }, 0);
        let file =
            |(first, last): &(u64, u64)| LogFile { first: *first, last: point(*last), time_ms: last * 1000 };
        Catalog {
            voids: Vec::new(),
            timeline: "t".to_owned(),
            backups: backups.iter().map(backup).collect(),
            log: log.iter().map(file).collect(),
        }
    }

    #[test]
    fn only_our_exact_names_are_recognized() {
        let Catalog { backups, log, .. } = catalog(&[61], &[(62, 70)]);
        let name = backups[0].0.name();
        assert_eq!(name, "00000000000000000061-19700101T000101.000Z-000000000000003d.backup");
        assert_eq!(BackupFile::parse(&name), Some(backups[0].0));
        assert_eq!(LogFile::parse(&log[0].name()), Some(log[0]));
        for other in [&name[1..], &format!("{name}#1"), &format!("{name}.copy"), &name.replace('d', "D"), ""]
        {
            assert_eq!(BackupFile::parse(other), None, "{other}");
        }
        assert_eq!(LogFile::parse(&catalog(&[], &[(9, 8)]).log[0].name()), None);
    }

    #[test]
    fn overlaps_join_a_span_and_a_gap_ends_it() {
        let log = [(1, 4), (5, 12), (13, 20), (13, 25), (14, 15), (21, 30), (32, 45), (46, 50)];
        let spans = catalog(&[10, 30, 40, 60], &log).spans();
        let spans: Vec<_> = spans.iter().map(|span| (span.from.point.index, span.end.index)).collect();
        assert_eq!(spans, [(10, 30), (40, 50), (60, 60)]);
    }

    #[test]
    fn retention_keeps_what_reaches_the_horizon_and_the_newest_backups() {
        let all = catalog(&[10, 20, 30], &[(11, 15), (16, 20), (16, 22), (23, 30), (31, 35)]);
        let expired =
            |now: u64, retention, least| all.expired(now * 1000, Duration::from_secs(retention), least);
        let (backup, log) = (|at: usize| all.backups[at].0.path("t"), |at: usize| all.log[at].path("t"));
        assert!(expired(40, 21, 1).is_empty());
        assert_eq!(expired(40, 20, 1), [backup(0), log(0), log(1)]);
        assert_eq!(expired(9999, 0, 2), [backup(0), log(0), log(1)]);
        assert_eq!(expired(9999, 0, 1), [backup(0), backup(1), log(0), log(1), log(2), log(3)]);
        assert!(expired(9999, 0, 5).is_empty());
        assert!(catalog(&[], &[(1, 2)]).expired(u64::MAX, Duration::ZERO, 1).is_empty());
    }
}
