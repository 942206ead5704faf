//! The log as append-only segment files: each entry is written once.
//!
//! | Module | Purpose |
//! |---|---|
//! | this one | writing: records, starting the next segment, reusing files |
//! | [`mod@format`] | the file format |
//! | [`index`] | where the entries are, and reading them |
//! | [`mod@load`] | opening, and telling a torn write from corruption |
//!
//! A segment holds entries with consecutive indexes. An index belongs to the newest segment that begins at or before
//! it, so a truncation is just a new segment that begins at the truncated index. Every header and record carries the
//! whole state (vote, committed and purged log id), so the newest segment alone determines the log's state.
//!
//! A new segment also begins when the last one is full, and whenever the log is opened, so nothing is ever appended
//! after a torn record. The steps are: sync the old segment; durably write the new header, which holds the length and
//! the index of the old one; mark the old one as having a successor. A crash leaves the old or the new one the newest.
//!
//! After a purge is durable, files without live entries are kept for reuse, up to a bound. The name of a file means
//! nothing: its header says which segment it holds.

mod format;
mod index;
mod load;

use std::fs::{self, File};
use std::io;
use std::os::unix::fs::FileExt;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use adapter::{durable_file, failpoint};
use bytes::BytesMut;

pub(crate) use self::format::State;
use self::format::{HEAD_BYTES, Header, Layout, Record};
pub(crate) use self::index::Index;
use self::index::Segment;
pub(crate) use self::load::{Loaded, load};
use super::append_file::AppendFile;
use super::blocks::BLOCK;
use super::device::Change;
use super::options::Options;
use crate::codec::encode_entry;
use crate::data_id::DataId;
use crate::disk_space;
use conf::Durability;

pub(crate) const PREFIX: &str = "segment-";
/// A larger buffer for frames is not kept between writes.
pub(super) const KEEP_BYTES: usize = 4 * 1024 * 1024;

/// The segment files in a directory.
fn list(directory: &Path) -> io::Result<Vec<PathBuf>> {
    let mut paths = Vec::new();
    for entry in fs::read_dir(directory)? {
        let entry = entry?;
        if entry.file_name().as_encoded_bytes().starts_with(PREFIX.as_bytes()) {
            paths.push(entry.path());
        }
    }
    Ok(paths)
}

/// The files of a log, and how they are written.
struct Files {
    directory: PathBuf,
    /// The bytes at which a segment is full.
    size: usize,
    /// Whether every record is durable when it is written.
    syncs: bool,
    /// Files to be reused.
    spare: Vec<PathBuf>,
    most_spare: usize,
}

/// The segment that is written to.
struct Active {
    path: Arc<Path>,
    header: Header,
    file: AppendFile,
    /// The file is durable up to here.
    synced: u64,
}

impl Files {
    fn new(directory: &Path, spare: Vec<PathBuf>, options: &Options) -> Self {
        let (size, syncs) = (options.write_buffer_bytes.max(BLOCK), options.durability == Durability::Fsync);
        let most_spare = usize::try_from(options.spare_bytes / size as u64).unwrap_or(usize::MAX).max(1);
        Self { directory: directory.to_owned(), size, syncs, spare, most_spare }
    }

    /// Durably starts a segment, and adds it to the index.
    fn start(&mut self, index: &Index, data: DataId, sequence: u64, state: State) -> io::Result<Active> {
        let previous = index.lock().segments.back().map(|last| last.layout.clone()).unwrap_or_default();
        // Never zero, which is what preallocated blocks hold.
        let salt = rand::random::<u64>() | 1;
        let header = Header { data, sequence, salt, state, previous, has_successor: false };
        // A file is created under the sequence of its first segment. A file with this name is spare if it exists.
        let created = || self.directory.join(format!("{PREFIX}{sequence:08}"));
        let path: Arc<Path> = self.spare.pop().unwrap_or_else(created).into();
        let file = AppendFile::start(&path, header.encode()?, self.size, self.syncs)?;
        if file.is_bare() {
            durable_file::sync_directory(&self.directory)?;
        }
        failpoint::reached("log-segment-started");
        let segment = Segment { path: Arc::clone(&path), salt, first: state.end, layout: Layout::default() };
        let mut content = index.lock();
        content.segments.push_back(segment);
        content.start = state.start();
        Ok(Active { path, header, file, synced: BLOCK as u64 })
    }

    /// Starts the segment after one that is durable.
    fn start_after(&mut self, index: &Index, path: &Path, old: &Header, state: State) -> io::Result<Active> {
        let active = self.start(index, old.data, old.sequence + 1, state)?;
        // Neither needs a sync: the mark only helps to notice a deleted file, and the rest is unused space.
        let file = File::options().write(true).open(path)?;
        disk_space::retry(|| {
            file.write_all_at(Header { has_successor: true, ..old.clone() }.encode()?.whole(), 0)
        })?;
        let used = active.header.previous.bytes.max(1).next_multiple_of(BLOCK as u64);
        if used < self.size as u64 / 2 {
            file.set_len(used)?;
        }
        Ok(active)
    }
}

/// The writing side of the segments. After an error it must not be used again.
pub(crate) struct Segments {
    files: Files,
    index: Arc<Index>,
    active: Active,
    /// The log state as of the last written record or header.
    state: State,
    /// The frames of the next record.
    frames: BytesMut,
}

impl Segments {
    /// Durably creates the first segment of a log that is in this state, and adds it to the empty `index`.
    pub(crate) fn create(
        directory: &Path,
        index: Arc<Index>,
        data: DataId,
        state: State,
        options: &Options,
    ) -> io::Result<Self> {
        // An earlier attempt may have left one.
        list(directory)?.iter().try_for_each(fs::remove_file)?;
        let mut files = Files::new(directory, Vec::new(), options);
        let active = files.start(&index, data, 1, state)?;
        Ok(Self { files, index, active, state, frames: BytesMut::new() })
    }

    /// Syncs the loaded segments and starts a new segment after them.
    pub(super) fn resume(directory: &Path, loaded: Loaded, options: &Options) -> io::Result<Self> {
        let Loaded { index, state, newest: (path, header), spare } = loaded;
        File::open(&path)?.sync_all()?;
        durable_file::sync_directory(directory)?;
        let mut files = Files::new(directory, spare, options);
        let active = files.start_after(&index, &path, &header, state)?;
        Ok(Self { files, index, active, state, frames: BytesMut::new() })
    }

    /// Writes changes. A crash keeps a prefix of them. With `sync`, all are durable when this returns.
    pub(crate) fn write(&mut self, changes: &[Change<'_>], sync: bool) -> io::Result<()> {
        let mut next = self.state;
        for change in changes {
            match change {
                Change::Append(entries) => {
                    for entry in *entries {
                        // An empty log may begin at any index.
                        if entry.log_id.index != next.end {
                            next = self.jump(next, State { end: entry.log_id.index, ..next })?;
                        }
                        encode_entry(entry, &mut self.frames);
                        next.end += 1;
                    }
                }
                Change::Vote(vote) => next.vote = Some(*vote),
                Change::Committed(committed) => next.committed = Some(*committed),
                Change::Truncate(since) if *since < next.end => {
                    next = self.jump(next, State { end: *since, ..next })?;
                }
                Change::Truncate(_) => {}
                Change::Purge(upto) if upto.index >= next.end => {
                    next = self.jump(next, State { purged: Some(*upto), end: upto.index + 1, ..next })?;
                }
                Change::Purge(upto) => next.purged = Some(*upto),
            }
        }
        self.write_record(next)?;
        if sync { self.sync() } else { Ok(()) }
    }

    /// Makes everything written durable.
    pub(crate) fn sync(&mut self) -> io::Result<()> {
        let Active { file, synced, .. } = &mut self.active;
        if *synced < file.end() {
            file.sync()?;
            *synced = file.end();
        }
        Ok(())
    }

    /// Reclaims the files without live entries after a durable purge. Returns the ones to delete instead of reusing.
    pub(super) fn release(&mut self, keeps_spare: bool) -> Vec<PathBuf> {
        let Files { spare, most_spare, .. } = &mut self.files;
        spare.extend(self.index.release());
        spare.drain(..spare.len().saturating_sub(if keeps_spare { *most_spare } else { 0 })).collect()
    }

    /// Writes what is pending up to the state `from`, then moves the end of the log by starting a segment.
    fn jump(&mut self, from: State, to: State) -> io::Result<State> {
        self.write_record(from)?;
        self.start_segment(to)?;
        Ok(to)
    }

    fn start_segment(&mut self, state: State) -> io::Result<()> {
        self.sync()?;
        let old = &self.active;
        let new = self.files.start_after(&self.index, &old.path, &old.header, state)?;
        self.active = Active { file: new.file.after(&old.file), ..new };
        self.state = state;
        Ok(())
    }

    /// Writes the pending frames with the state after them, if anything has changed.
    fn write_record(&mut self, next: State) -> io::Result<()> {
        if next == self.state {
            return Ok(());
        }
        let state = postcard::to_vec(&next).map_err(io::Error::other)?;
        if !self.active.file.has_room(HEAD_BYTES + state.len() + self.frames.len(), self.files.size) {
            self.start_segment(self.state)?;
        }
        let Active { header, file, synced, .. } = &mut self.active;
        let offset = file.end();
        let head = Record::head(header.salt, offset, *synced, &[&state, &self.frames])?;
        file.append(&[&head, &state, &self.frames])?;
        if self.files.syncs {
            *synced = file.end();
        }
        failpoint::reached("log-appended");
        let mut content = self.index.lock();
        if let Some(segment) = content.segments.back_mut() {
            segment.layout.add(offset, file.end(), self.state.end - segment.first, self.files.size as u64);
        }
        content.start = next.start();
        drop(content);
        self.state = next;
        self.frames.clear();
        if self.frames.capacity() > KEEP_BYTES {
            self.frames = BytesMut::new();
        }
        Ok(())
    }
}
