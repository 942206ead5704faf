//! Labels the header of a backup that was taken without a quorum.
//!
//! The label follows the position's mark. Every version ignores bytes there, and a restore writes a new mark.

use std::io::{self, Write};

use adapter::snapshot::{Digest, Header, Origin, read_header, with_header};
use adapter::{Applied, Position, Snapshot, StorageError};

use crate::applied_metadata::AppliedMetadata;
use crate::version;

const LABEL: &[u8] = b"\0taken without a quorum";

/// Whether a backup's position has the label.
pub(super) fn is_labelled(position: &Position) -> bool {
    position.mark.ends_with(LABEL)
}

/// A snapshot whose stream gets the label.
pub(super) struct Unconfirmed(pub(super) Box<dyn Snapshot>);

impl Snapshot for Unconfirmed {
    fn applied(&self) -> &Applied {
        self.0.applied()
    }

    fn write(self: Box<Self>, origin: Origin, out: &mut (dyn Write + Send)) -> Result<Digest, StorageError> {
        let mut header = origin.clone().header(self.applied().clone());
        header.applied.position = labelled(&header.applied.position)?;
        self.0.write(origin, &mut Relabelled { out, pending: Some((header, Vec::new())) })
    }
}

fn labelled(position: &Position) -> Result<Position, StorageError> {
    let mark = AppliedMetadata::of(position).map_err(StorageError::engine("label a backup"))?;
    let full = mark.position().map_err(StorageError::engine("label a backup"))?.mark;
    // The first version omits its number and the upload, and the label must not be read as those.
    let omitted: &[u8] = if mark.version == version::FIRST && mark.upload.is_none() { &[1, 0] } else { &[] };
    Ok(Position { index: position.index, mark: [&full, omitted, LABEL].concat().into() })
}

/// Replaces the header of the stream that is written to it.
struct Relabelled<'a> {
    out: &'a mut (dyn Write + Send),
    /// The new header, and what has arrived of the old one.
    pending: Option<(Header, Vec<u8>)>,
}

impl Write for Relabelled<'_> {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        let Some((header, start)) = &mut self.pending else { return self.out.write(bytes) };
        start.extend_from_slice(bytes);
        if read_header(&mut &start[..]).is_ok() {
            io::copy(&mut with_header(&start[..], header).map_err(io::Error::other)?, self.out)?;
            self.pending = None;
        }
        Ok(bytes.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        self.out.flush()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::types::LogId;

    #[test]
    fn the_label_leaves_the_mark_of_every_version_readable() {
        for version in version::FIRST..=version::newest() {
            let mut mark = AppliedMetadata {
                applied: Some(LogId { index: 7, ..LogId::default() }),
                ..AppliedMetadata::default()
            };
            mark.raise_version(version).unwrap();
            let plain = mark.position().unwrap();
            let position = labelled(&plain).unwrap();
            assert_eq!((is_labelled(&plain), is_labelled(&position)), (false, true));
            assert_eq!(AppliedMetadata::of(&position).unwrap(), mark);
        }
    }
}
