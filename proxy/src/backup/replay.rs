//! Rebuilds the data as of a point in the log: a backup goes into a scratch engine, and the log is applied to it.

use std::io::Write;
use std::path::Path;
use std::sync::Arc;

use adapter::Adapter;
use adapter::snapshot::{read_header, with_header};
use conf::ClusterConfig;
use raft::replay::{Replay, commands_in};
use tokio::runtime::Runtime;

use super::archive::Archive;
use super::catalog::{BackupFile, Catalog};
use super::reader::{LogReader, Next, Segment, unix_ms};
use super::{Error, Result};
use crate::telemetry::utc;

/// Where a replay stops.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Target {
    /// At the end of the archive.
    End,
    /// After the entry with this index.
    Index(u64),
    /// After the first `commands` of the entry with this index.
    Within { index: u64, commands: u32 },
    /// Before the first entry that is later than this Unix time in milliseconds.
    Time(u64),
}

impl Target {
    fn can_start_from(self, file: &BackupFile) -> bool {
        match self {
            Self::End => true,
            Self::Index(index) => file.point.index <= index,
            Self::Within { index, .. } => file.point.index < index,
            Self::Time(time_ms) => file.time_ms <= time_ms,
        }
    }
}

/// Returns the newest backup at or before the target or, if `index` is given, the backup at that index.
pub(crate) fn base(catalog: &Catalog, target: Target, index: Option<u64>) -> Result<BackupFile> {
    let wanted = |file: &BackupFile| index.is_none_or(|index| file.point.index == index);
    let mut files = catalog.backups.iter().map(|(file, _)| *file).filter(wanted);
    let Some(oldest) = files.clone().next() else {
        return Err(Error(format!("the timeline {} has no such backup", catalog.timeline)));
    };
    files.rfind(|file| target.can_start_from(file)).ok_or_else(|| {
        let (index, time) = (oldest.point.index, utc::rfc3339(oldest.time_ms));
        Error(format!("that is before the oldest backup, which is of index {index} at {time}"))
    })
}

/// Writes the data as of `target` as a backup. `scratch` is an empty directory.
pub(crate) fn export(
    (archive, catalog): (&Archive, &Catalog),
    (base, target): (BackupFile, Target),
    scratch: &Path,
    out: &mut (dyn Write + Send),
) -> Result<()> {
    let path = base.path(&catalog.timeline);
    if target == Target::Index(base.point.index) || target == Target::End && is_last(catalog, &base) {
        return std::io::copy(&mut archive.read(&path)?, out).map(drop).map_err(Error::because(path));
    }
    let runtime = Runtime::new().map_err(Error::of)?;
    let _inside = runtime.enter();
    let mut config = ClusterConfig::default();
    scratch.clone_into(&mut config.node.data_dir);
    let header = read_header(&mut archive.read(&path)?).map_err(Error::because(&path))?;
    if header.applied.position.mark.is_empty() {
        return Err(Error::of("a standalone node has no log: give --to-index with the index of a backup"));
    }
    let stream = with_header(archive.read(&path)?, &header).map_err(Error::because(&path))?;
    let storage = adapter::open(&config).map_err(Error::because("cannot open the scratch storage"))?;
    let replayed =
        runtime.block_on(storage.install(Box::new(stream))).map_err(Error::because(&path)).and_then(|_| {
            let mut replay = Replay::new(Arc::<dyn Adapter>::clone(&storage))
                .map_err(Error::of)?
                .without(catalog.voids.clone());
            apply_log(&runtime, &mut replay, LogReader::after(archive, catalog, base.point.index), target)?;
            let snapshot = storage.snapshot().map_err(Error::of)?;
            snapshot.write(replay.origin(header.cluster_id), out).map(drop).map_err(Error::of)
        });
    runtime.block_on(storage.close());
    replayed
}

/// Whether the archive has nothing after a backup.
fn is_last(catalog: &Catalog, base: &BackupFile) -> bool {
    catalog.newest() == Some(*base) && catalog.log.iter().all(|file| file.last.index <= base.point.index)
}

fn apply_log(runtime: &Runtime, replay: &mut Replay, mut log: LogReader<'_>, target: Target) -> Result<()> {
    while target != Target::Index(replay.point().index) {
        let reached = replay.point();
        let Segment { before, offset_ms, mut entries } = match log.read()? {
            Next::Entries(segment) => segment,
            Next::End if target == Target::End => break,
            Next::End => {
                return Err(Error(format!(
                    "the archive ends at index {0}, before that point. Wait for more log, or give --to-index {0}",
                    reached.index
                )));
            }
            Next::Gap { first, last } => {
                return Err(Error(format!(
                    "the archive has a gap: log entries {first} to {last} are missing. Give --to-index {} to stop \
                     before it, or a point after a later backup",
                    reached.index
                )));
            }
        };
        if before != reached {
            return Err(Error(format!("the log after index {} belongs to another history", reached.index)));
        }
        let stop = entries.iter().position(|entry| match target {
            Target::End => false,
            Target::Index(index) => entry.log_id.index > index,
            Target::Within { index, .. } => entry.log_id.index >= index,
            Target::Time(time_ms) => unix_ms(entry, offset_ms) > time_ms,
        });
        let stopped_at = stop.and_then(|stop| entries.drain(stop..).next());
        runtime.block_on(replay.apply(entries)).map_err(Error::of)?;
        match (stopped_at, target) {
            (None, _) => {}
            (Some(entry), Target::Within { index, commands }) => {
                if commands >= commands_in(&entry) {
                    return Err(Error(format!("entry {index} has only {} commands", commands_in(&entry))));
                }
                return runtime.block_on(replay.apply_part(entry, commands)).map_err(Error::of);
            }
            (Some(_), _) => break,
        }
    }
    Ok(())
}
