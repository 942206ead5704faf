//! Reads the text files that operators write: configurations, ACL files and PEM files.

use std::fs::File;
use std::io::{self, ErrorKind, Read};
use std::path::Path;

use crate::value::write_size;

/// The byte order mark, which editors on Windows put at the start of a file.
pub const BOM: &str = "\u{feff}";

/// The content of a file of at most `limit` bytes, without a byte order mark. UTF-16 is converted to UTF-8.
pub fn read(path: &Path, limit: u64) -> io::Result<Vec<u8>> {
    let mut bytes = Vec::new();
    File::open(path)?.take(limit + 1).read_to_end(&mut bytes)?;
    if bytes.len() as u64 > limit {
        let reason = format!("the file is larger than {}; is it the right file?", write_size(limit));
        return Err(io::Error::new(ErrorKind::FileTooLarge, reason));
    }
    match &bytes[..] {
        [0xef, 0xbb, 0xbf, rest @ ..] => Ok(rest.to_vec()),
        [0xff, 0xfe, rest @ ..] => from_utf16(rest, u16::from_le_bytes),
        [0xfe, 0xff, rest @ ..] => from_utf16(rest, u16::from_be_bytes),
        _ => Ok(bytes),
    }
}

/// Like `read`, for a file that must be valid Unicode.
pub fn read_to_string(path: &Path, limit: u64) -> io::Result<String> {
    String::from_utf8(read(path, limit)?).map_err(|error| {
        let valid = &error.as_bytes()[..error.utf8_error().valid_up_to()];
        let line = valid.split(|byte| *byte == b'\n').count();
        io::Error::new(ErrorKind::InvalidData, format!("line {line} is not UTF-8; save the file as UTF-8"))
    })
}

fn from_utf16(bytes: &[u8], unit: fn([u8; 2]) -> u16) -> io::Result<Vec<u8>> {
    let (pairs, rest) = bytes.as_chunks::<2>();
    let text: Result<String, _> = char::decode_utf16(pairs.iter().copied().map(unit)).collect();
    text.ok().filter(|_| rest.is_empty()).map(String::into_bytes).ok_or_else(|| {
        io::Error::new(ErrorKind::InvalidData, "the file is not valid UTF-16; save it as UTF-8")
    })
}

#[cfg(test)]
mod tests {
    use super::*;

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
