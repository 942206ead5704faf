//! The manifest of an AOF directory: a line of `key value` pairs for each file.
//!
//! ```text
//! file appendonly.aof.2.base.rdb seq 2 type b
//! file appendonly.aof.2.incr.aof seq 2 type i
//! ```

/// Why a manifest cannot be used.
#[derive(Debug, PartialEq, Eq, thiserror::Error)]
pub enum ManifestError {
    /// A line is invalid.
    #[error("line {0} of the manifest {1}")]
    Line(usize, &'static str),
    /// There is nothing to load.
    #[error("the manifest lists no files")]
    Empty,
}

/// The files of a multi-part AOF.
#[derive(Debug, PartialEq, Eq)]
pub struct Manifest {
    /// File names without a directory, in load order: the base file, then the incremental files.
    pub files: Vec<Vec<u8>>,
}

impl Manifest {
    /// Parses the text of a manifest. History files, which await deletion, are left out.
    pub fn parse(text: &[u8]) -> Result<Self, ManifestError> {
        let (mut base, mut increments, mut last) = (None, Vec::new(), 0);
        for (index, line) in text.split(|byte| *byte == b'\n').enumerate() {
            let wrong = |why| ManifestError::Line(index + 1, why);
            if matches!(line.trim_ascii(), [] | [b'#', ..]) {
                continue;
            }
            let words = words(line).ok_or(wrong("has an unclosed quote"))?;
            let value = |key: &[u8]| {
                let pair = words.as_chunks::<2>().0.iter().find(|[name, _]| name.eq_ignore_ascii_case(key));
                pair.map(|[_, value]| &value[..]).ok_or(wrong("lacks file, seq or type"))
            };
            let (name, sequence, kind) = (value(b"file")?, value(b"seq")?, value(b"type")?);
            if matches!(name, b"" | b"." | b"..") || name.contains(&b'/') {
                return Err(wrong("names a path instead of a file"));
            }
            let sequence = std::str::from_utf8(sequence).ok().and_then(|text| text.parse::<u64>().ok());
            let sequence = sequence.ok_or(wrong("has a seq that is not a number"))?;
            match kind {
                b"b" if base.is_some() => return Err(wrong("names a second base file")),
                b"b" => base = Some(name.to_vec()),
                b"i" if sequence <= last => return Err(wrong("is out of sequence")),
                b"i" => {
                    last = sequence;
                    increments.push(name.to_vec());
                }
                b"h" => {}
                _ => return Err(wrong("has an unknown type")),
            }
        }
        let files: Vec<_> = base.into_iter().chain(increments).collect();
        if files.is_empty() { Err(ManifestError::Empty) } else { Ok(Self { files }) }
    }
}

/// Splits a line at white space. A word in double quotes may have the escapes of C.
fn words(line: &[u8]) -> Option<Vec<Vec<u8>>> {
    let (mut words, mut bytes) = (Vec::new(), line.iter().copied());
    while let Some(first) = bytes.find(|byte| !byte.is_ascii_whitespace()) {
        words.push(if first == b'"' {
            quoted(&mut bytes)?
        } else {
            std::iter::once(first)
                .chain(bytes.by_ref().take_while(|byte| !byte.is_ascii_whitespace()))
                .collect()
        });
    }
    Some(words)
}

/// Reads up to and including the closing quote.
fn quoted(bytes: &mut impl Iterator<Item = u8>) -> Option<Vec<u8>> {
    let mut word = Vec::new();
    loop {
        word.push(match bytes.next()? {
            b'"' => return Some(word),
            b'\\' => match bytes.next()? {
                b'n' => b'\n',
                b'r' => b'\r',
                b't' => b'\t',
                b'a' => 7,
                b'b' => 8,
                b'x' => {
                    u8::from_str_radix(std::str::from_utf8(&[bytes.next()?, bytes.next()?]).ok()?, 16).ok()?
                }
                other => other,
            },
            other => other,
        });
    }
}
