//! Writes the bytes of a snapshot transfer to one file, or to the files of a checkpoint in turn.

use std::collections::VecDeque;
use std::fs::File;
use std::io;
use std::ops::Range;
use std::os::unix::fs::FileExt;
use std::path::PathBuf;
use std::sync::Arc;

use adapter::durable_file::WriteBack;
use bytes::Bytes;

use super::protocol::OfferedFile;
use crate::host::blocking_io;
use crate::snapshot::incoming_files::IncomingFiles;
use crate::snapshot::reserve::Reserve;
use crate::types::SnapshotFile;

enum Target {
    Stream(Box<SnapshotFile>),
    Files(IncomingFiles),
}

pub(super) struct Spool {
    target: Target,
    /// The missing part of each incomplete file.
    missing: VecDeque<(PathBuf, Range<u64>)>,
    /// The first of them, once it is open.
    open: Option<(Arc<File>, WriteBack)>,
    reserve: Reserve,
    /// The bytes that are in the files.
    pub(super) have: u64,
}

impl Spool {
    pub(super) fn of_stream(file: Box<SnapshotFile>) -> Self {
        let (missing, reserve) = ([(file.path.clone(), 0..u64::MAX)].into(), Reserve::beside(&file.path));
        Self { target: Target::Stream(file), missing, open: None, reserve, have: 0 }
    }

    pub(super) fn of_files(incoming: IncomingFiles, files: &[OfferedFile], arrived: &[u64]) -> Self {
        let parts = files.iter().zip(arrived).map(|(file, have)| (incoming.path(file), *have..file.bytes));
        let missing = parts.filter(|(_, range)| !range.is_empty()).collect();
        let (reserve, have) = (Reserve::beside(&incoming.directory), arrived.iter().sum());
        Self { target: Target::Files(incoming), missing, open: None, reserve, have }
    }

    pub(super) const fn has_files(&self) -> bool {
        matches!(self.target, Target::Files(_))
    }

    /// What has been written is kept if this fails or is cancelled.
    pub(super) async fn write(&mut self, mut data: Bytes) -> io::Result<()> {
        self.reserve.admit(data.len())?;
        while !data.is_empty() {
            let (path, range) = self.missing.front_mut().ok_or(io::ErrorKind::FileTooLarge)?;
            let (file, write_back) = match &mut self.open {
                Some(open) => open,
                closed => {
                    let path = path.clone();
                    let file = blocking_io(move || File::options().write(true).open(path)).await?;
                    closed.insert((Arc::new(file), WriteBack::behind(range.start)))
                }
            };
            let length = (range.end - range.start).min(data.len() as u64);
            // A write in flight when its transfer was interrupted may have gone further. It wrote the same bytes.
            let (part, offset, shared) = (data.split_to(length as usize), range.start, Arc::clone(file));
            blocking_io(move || shared.write_all_at(&part, offset)).await?;
            (range.start, self.have) = (range.start + length, self.have + length);
            write_back.reached(&*file, range.start);
            if range.is_empty() {
                self.open = None;
                self.missing.pop_front();
            }
        }
        Ok(())
    }

    /// Returns the complete snapshot. Files are synced later, because so many syncs would look like a stalled transfer.
    pub(super) async fn finish(self) -> io::Result<Box<SnapshotFile>> {
        blocking_io(move || match self.target {
            Target::Stream(file) => File::open(&file.path)?.sync_all().map(|()| file),
            Target::Files(incoming) => incoming.finish().map(Box::new),
        })
        .await
    }
}
