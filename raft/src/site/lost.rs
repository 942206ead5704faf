//! The file in which a fenced node saves the entries that its successor lacks.
//!
//! ```text
//! file := "KIWILOST" | clock offset i64 | purged entries u64 | (length u64 | frame*)*
//! ```
//! The frames are those of [`crate::codec`]. An entry's time less the offset is Unix time. Numbers are little-endian.

use std::fs::{self, File};
use std::io::{self, BufRead, BufReader, Read, Write};
use std::path::Path;

use adapter::durable_file;
use bytes::{Bytes, BytesMut};
use openraft::RaftLogReader;
use serde::{Deserialize, Serialize};

use crate::codec::{decode_entry, encode_entry};
use crate::generation::is_beyond;
use crate::host::blocking_io;
use crate::log_store::LogReader;
use crate::state_machine::replay::commands_in;
use crate::types::{Entry, LogId};

const MAGIC: &[u8; 8] = b"KIWILOST";

/// A file of lost writes.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Saved {
    /// Its path on its node.
    pub path: String,
    /// The log entries with commands in it. The last ones may not have been acknowledged.
    pub entries: u64,
    /// The lost entries before those, which the log no longer had.
    pub purged: u64,
}

/// Writes the entries up to `last` that a history with this fork lacks. Returns `None` if no commands are lost.
pub(super) async fn save(
    mut log: LogReader,
    (fork, last): (LogId, LogId),
    offset_ms: i64,
    data_dir: &Path,
) -> io::Result<Option<Saved>> {
    // The entries of a later leader may begin before the fork's index.
    let mut next = last.index.min(fork.index) + 1;
    while next > 0
        && log.log_id(next - 1).await.map_err(io::Error::other)?.is_some_and(|id| is_beyond(id, fork))
    {
        next -= 1;
    }
    let (path, purged) = (data_dir.join(format!("lost-{next}.log")), log.first_index().saturating_sub(next));
    let (unfinished, mut entries) = (durable_file::unfinished(&path), 0);
    let mut file = File::create(&unfinished)?;
    file.write_all(&[*MAGIC, offset_ms.to_le_bytes(), purged.to_le_bytes()].concat())?;
    next += purged;
    while next <= last.index {
        let part = log.limited_get_log_entries(next, last.index + 1).await.map_err(io::Error::other)?;
        next =
            part.last().ok_or_else(|| io::Error::other(format!("entry {next} is purged")))?.log_id.index + 1;
        entries += part.iter().filter(|entry| commands_in(entry) > 0).count() as u64;
        let mut frames = BytesMut::new();
        part.iter().for_each(|entry| encode_entry(entry, &mut frames));
        let length = (frames.len() as u64).to_le_bytes();
        file = blocking_io(move || {
            file.write_all(&length).and_then(|()| file.write_all(&frames)).map(|()| file)
        })
        .await?;
    }
    blocking_io(move || {
        if entries + purged == 0 {
            return fs::remove_file(unfinished).map(|()| None);
        }
        // After a restart, the log may have less than the file of an earlier run.
        if LostWrites::open(&path).is_ok_and(|earlier| earlier.purged < purged) {
            fs::remove_file(unfinished)?;
        } else {
            file.sync_all().and_then(|()| durable_file::rename(&unfinished, &path))?;
        }
        let purged = LostWrites::open(&path)?.purged;
        Ok(Some(Saved { path: std::path::absolute(path)?.display().to_string(), entries, purged }))
    })
    .await
}

/// Reads a file of lost writes.
pub struct LostWrites {
    input: BufReader<File>,
    frames: Bytes,
    /// How far the entries' times are ahead of Unix time, in milliseconds.
    pub offset_ms: i64,
    /// As in [`Saved`].
    pub purged: u64,
}

impl LostWrites {
    /// Opens the file, and checks its kind.
    pub fn open(path: &Path) -> io::Result<Self> {
        let mut input = BufReader::new(File::open(path)?);
        if !input.fill_buf()?.starts_with(MAGIC) {
            return Err(io::Error::other("it is not a file of lost writes"));
        }
        let [_, offset, purged] = [word(&mut input)?, word(&mut input)?, word(&mut input)?];
        Ok(Self { input, frames: Bytes::new(), offset_ms: offset.cast_signed(), purged })
    }

    /// The next entry, or `None` at the end.
    pub fn read(&mut self) -> io::Result<Option<Entry>> {
        if self.frames.is_empty() {
            if self.input.fill_buf()?.is_empty() {
                return Ok(None);
            }
            let (length, mut frames) = (word(&mut self.input)?, Vec::new());
            if self.input.by_ref().take(length).read_to_end(&mut frames)? as u64 != length {
                return Err(io::Error::other("the file is truncated"));
            }
            self.frames = frames.into();
        }
        decode_entry(&mut self.frames).map(Some).map_err(io::Error::other)
    }
}

fn word(input: &mut impl Read) -> io::Result<u64> {
    let mut bytes = [0; 8];
    input.read_exact(&mut bytes).map(|()| u64::from_le_bytes(bytes))
}
