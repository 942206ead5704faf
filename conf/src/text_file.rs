//! Reads the text files that operators write: configurations, secrets, ACL files and PEM files.

use std::fs::File;
use std::io::{self, ErrorKind, Read};
use std::path::Path;

use crate::value::write_size;

/// The byte order mark, which editors on Windows put at the start of a file.
pub const BOM: &str = "\u{feff}";

/// The content of a file of at most `limit` bytes, without a byte order mark. UTF-16 is converted to UTF-8.
/// Anything else is returned as it is, because the names and patterns in an ACL file are bytes.
pub fn read(path: &Path, limit: u64) -> io::Result<Vec<u8>> {
    let mut bytes = Vec::new();
    File::open(path)?.take(limit + 1).read_to_end(&mut bytes)?;
    if bytes.len() as u64 > limit {
        let reason = format!("the file is larger than {}; is it the right file?", write_size(limit));
        return Err(io::Error::new(ErrorKind::FileTooLarge, reason));
    }
    let (text, _, is_malformed) = encoding_rs::UTF_8.decode(&bytes);
    Ok(if is_malformed { bytes } else { text.into_owned().into_bytes() })
}

/// Like `read`, for a file that must be valid Unicode.
pub fn read_to_string(path: &Path, limit: u64) -> io::Result<String> {
    String::from_utf8(read(path, limit)?).map_err(|error| {
        let valid = &error.as_bytes()[..error.utf8_error().valid_up_to()];
        let line = valid.split(|byte| *byte == b'\n').count();
        io::Error::new(ErrorKind::InvalidData, format!("line {line} is not UTF-8; save the file as UTF-8"))
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn unicode_becomes_utf8_and_other_bytes_stay() -> io::Result<()> {
        let (file, text) = (tempfile::NamedTempFile::new()?, "Müller 🥝\r\n");
        let marked = format!("{BOM}{text}");
        let utf16 = |bytes: fn(u16) -> [u8; 2]| marked.encode_utf16().flat_map(bytes).collect::<Vec<u8>>();
        for saved in [text.into(), marked.clone().into(), utf16(u16::to_le_bytes), utf16(u16::to_be_bytes)] {
            std::fs::write(&file, saved)?;
            assert_eq!(read_to_string(file.path(), 100)?, text);
        }
        for malformed in [&b"M\xfcller"[..], b"\xff\xfeM"] {
            std::fs::write(&file, malformed)?;
            assert_eq!(read(file.path(), 100)?, malformed);
            assert!(read_to_string(file.path(), 100).is_err());
        }
        Ok(())
    }

    #[test]
    fn file_sizes_around_the_limit() -> io::Result<()> {
        let path = Path::new("Cargo.toml");
        let size = path.metadata()?.len();
        let length = |limit| read(path, limit).map(|bytes| bytes.len() as u64).map_err(|error| error.kind());
        assert_eq!(
            [size - 1, size, size + 1].map(length),
            [Err(ErrorKind::FileTooLarge), Ok(size), Ok(size)]
        );
        Ok(())
    }
}
