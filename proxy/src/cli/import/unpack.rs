//! Makes any input readable twice: decompresses it on each pass, and copies what cannot be reread to temporary files.

use std::cell::Cell;
use std::fs::{self, File};
use std::io::{self, Read};
use std::os::unix::fs::FileExt;
use std::path::{Component, Path, PathBuf};
use std::rc::Rc;

use flate2::read::MultiGzDecoder;
use indicatif::ProgressBar;

/// Compressed input may always expand to this size.
const FREE_BYTES: u64 = 256 << 20;
/// The most files in a tar archive.
const MAX_MEMBERS: usize = 10_000;

/// An open file. Every pass reads the same bytes, even if a running server replaces it or appends to it.
#[derive(Debug)]
pub(super) struct Packed {
    file: File,
    pub(super) len: u64,
    max_expansion: u64,
}

impl Packed {
    /// Opens a file, a pipe, `-` or an `s3://` URL.
    pub(super) fn open(path: &Path, max_expansion: u64) -> io::Result<Self> {
        let file = match path.to_str() {
            Some("-") => spool(io::stdin().lock())?,
            Some(url) if url.starts_with("s3://") => {
                spool(crate::backup::download(url).map_err(io::Error::other)?)?
            }
            _ => match fs::metadata(path)?.file_type() {
                kind if kind.is_file() => File::open(path)?,
                kind if std::os::unix::fs::FileTypeExt::is_fifo(&kind) => spool(File::open(path)?)?,
                _ => return Err(io::Error::other("it is neither a file nor a pipe")),
            },
        };
        Ok(Self { len: file.metadata()?.len(), file, max_expansion })
    }

    /// The uncompressed content from its start. The bar counts the bytes of the file.
    pub(super) fn read(&self, bar: &ProgressBar) -> io::Result<Box<dyn Read + '_>> {
        let (mut magic, consumed) = ([0; 4], Rc::new(Cell::new(0)));
        self.file.read_exact_at(&mut magic[..self.len.min(4) as usize], 0)?;
        let raw = bar.wrap_read(Raw { packed: self, position: Rc::clone(&consumed) });
        let decoder: Box<dyn Read> = match magic {
            [0x1f, 0x8b, ..] => Box::new(MultiGzDecoder::new(raw)),
            // pzstd begins with a skippable frame.
            [0x28, 0xb5, 0x2f, 0xfd] | [0x50..=0x5f, 0x2a, 0x4d, 0x18] => Box::new(zstd::Decoder::new(raw)?),
            _ => return Ok(Box::new(raw)),
        };
        Ok(Box::new(Expanding { decoder, consumed, produced: 0, max_expansion: self.max_expansion }))
    }

    /// Extracts the regular files of a tar archive, and returns their relative paths.
    pub(super) fn extract(&self, directory: &Path) -> io::Result<Vec<PathBuf>> {
        let (mut archive, mut paths) = (tar::Archive::new(self.read(&ProgressBar::hidden())?), Vec::new());
        for entry in archive.entries()? {
            let mut entry = entry?;
            let path: PathBuf =
                entry.path()?.components().filter(|part| matches!(part, Component::Normal(_))).collect();
            // macOS stores extended attributes under such names.
            let is_metadata = path.file_name().is_none_or(|name| name.as_encoded_bytes().starts_with(b"._"));
            if is_metadata
                || entry.header().entry_type().is_dir()
                || entry.header().entry_type().is_pax_global_extensions()
            {
                continue;
            } else if !entry.header().entry_type().is_file() {
                return Err(io::Error::other(format!(
                    "{path:?} in the archive is not a regular file; extract the archive first"
                )));
            } else if paths.len() == MAX_MEMBERS {
                return Err(io::Error::other(format!("the archive has more than {MAX_MEMBERS} files")));
            }
            let target = directory.join(&path);
            fs::create_dir_all(target.parent().unwrap_or(directory))?;
            if io::copy(&mut entry, &mut File::create(target)?)? < entry.size() {
                return Err(io::Error::other(format!("the archive is truncated: it ends in {path:?}")));
            }
            paths.push(path);
        }
        // The checksum of a compressed archive comes last, and any archive ends with a second empty block.
        if io::copy(&mut archive.into_inner(), &mut io::sink())? == 0 {
            return Err(io::Error::other("the archive is truncated: it has no end mark"));
        }
        Ok(paths)
    }
}

fn spool(mut input: impl Read) -> io::Result<File> {
    let copied = tempfile::tempfile().and_then(|mut file| io::copy(&mut input, &mut file).map(|_| file));
    copied.map_err(|error| io::Error::other(format!("cannot copy it to a file in TMPDIR: {error}")))
}

/// The bytes that a file had when it was opened.
struct Raw<'p> {
    packed: &'p Packed,
    position: Rc<Cell<u64>>,
}

impl Read for Raw<'_> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        let wanted = (self.packed.len - self.position.get()).min(buffer.len() as u64) as usize;
        let read = self.packed.file.read_at(&mut buffer[..wanted], self.position.get())?;
        self.position.update(|position| position + read as u64);
        if read == 0 && wanted > 0 {
            Err(io::Error::other("the file has shrunk while it was read"))
        } else {
            Ok(read)
        }
    }
}

/// A decoder whose output is limited in proportion to the input that it has consumed.
struct Expanding<R> {
    decoder: R,
    consumed: Rc<Cell<u64>>,
    produced: u64,
    max_expansion: u64,
}

impl<R: Read> Read for Expanding<R> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        let read = self
            .decoder
            .read(buffer)
            .map_err(|error| io::Error::other(format!("cannot decompress it: {error}")))?;
        self.produced += read as u64;
        let limit = self.max_expansion;
        if self.produced > self.consumed.get().saturating_mul(limit).max(FREE_BYTES) {
            return Err(io::Error::other(format!(
                "it expands to more than {limit} times its size; raise --max-expansion"
            )));
        }
        Ok(read)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn expansion_is_refused_only_above_both_limits() {
        for (consumed, limit) in [(1, FREE_BYTES), (FREE_BYTES, 3 * FREE_BYTES)] {
            let consumed = Rc::new(Cell::new(consumed));
            let mut reader =
                Expanding { decoder: io::repeat(0), consumed, produced: limit - 2, max_expansion: 3 };
            assert_eq!([(); 3].map(|()| reader.read_exact(&mut [0]).is_ok()), [true, true, false]);
        }
    }

    #[test]
    fn an_archive_is_limited_in_files_and_stays_in_its_directory() {
        let directory = tempfile::tempdir().unwrap();
        let mut header = tar::Header::new_gnu();
        header.as_old_mut().name[..7].copy_from_slice(b"/../a/b");
        header.set_size(0);
        header.set_cksum();
        for count in [MAX_MEMBERS, MAX_MEMBERS + 1] {
            let bytes = [header.as_bytes().repeat(count), vec![0; 1024]].concat();
            let packed =
                Packed { file: spool(&bytes[..]).unwrap(), len: bytes.len() as u64, max_expansion: 1 };
            assert_eq!(packed.extract(directory.path()).is_ok(), count == MAX_MEMBERS);
            assert!(directory.path().join("a/b").is_file());
        }
    }
}
