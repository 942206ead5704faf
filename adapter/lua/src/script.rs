//! A script's source, SHA-1 and shebang flags.

use bytes::Bytes;
use sha1::{Digest, Sha1};

use crate::Reply;

/// The flags that a script or function declares.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Flags {
    /// It writes nothing.
    pub no_writes: bool,
    /// It may run when memory is full.
    pub allow_oom: bool,
    /// It may run on a replica without its master.
    pub allow_stale: bool,
    /// It must not run in a cluster.
    pub no_cluster: bool,
    /// It may use keys of several slots.
    pub allow_cross_slot_keys: bool,
}

impl Flags {
    /// Sets a flag by name. Returns false if the name is unknown.
    pub(crate) fn set(&mut self, name: &[u8]) -> bool {
        let flag = match name {
            b"no-writes" => &mut self.no_writes,
            b"allow-oom" => &mut self.allow_oom,
            b"allow-stale" => &mut self.allow_stale,
            b"no-cluster" => &mut self.no_cluster,
            b"allow-cross-slot-keys" => &mut self.allow_cross_slot_keys,
            _ => return false,
        };
        *flag = true;
        true
    }
}

/// A script of EVAL or SCRIPT LOAD.
#[derive(Clone, Debug)]
pub struct Script {
    sha: [u8; 40],
    body: Bytes,
    code_at: usize,
    flags: Option<Flags>,
}

impl Script {
    /// Parses the shebang line. [`Interpreter::compile`](crate::Interpreter::compile) checks the rest. The error is the
    /// reply for the client.
    pub fn parse(body: Bytes) -> Result<Self, Reply> {
        check_source(&body)?;
        let sha = sha1_hex(&body);
        let (code_at, flags) = match shebang(&body)? {
            Some((end, words)) => (end, Some(flags(&words)?)),
            None => (0, None),
        };
        Ok(Self { sha, body, code_at, flags })
    }

    /// The name of a script: the SHA-1 of its source, in lowercase hex.
    pub fn sha(&self) -> &[u8; 40] {
        &self.sha
    }

    /// The whole source.
    pub fn body(&self) -> &Bytes {
        &self.body
    }

    /// The flags of the shebang line; `None` if the script has no shebang.
    pub fn flags(&self) -> Option<Flags> {
        self.flags
    }

    /// The source without the shebang. Its line feed is kept, to preserve line numbers.
    pub(crate) fn code(&self) -> &[u8] {
        &self.body[self.code_at..]
    }
}

/// The maximum size of a source, in bytes.
const MAX_SOURCE: usize = 1 << 20;
/// Keywords that compile to a jump. Lua takes quadratic time for a chain of them, and compilation is not metered.
const JUMPS: &[&[u8]] = &[b"and", b"or", b"elseif", b"break"];
pub(crate) const MAX_JUMPS: usize = 20_000;

/// Rejects a source that would take too long to compile.
pub(crate) fn check_source(source: &[u8]) -> Result<(), Reply> {
    if source.len() > MAX_SOURCE {
        return Err(Reply::error("ERR the script is longer than 1 MB"));
    }
    let words = source.split(|byte| !byte.is_ascii_alphanumeric() && *byte != b'_');
    if source.len() > MAX_JUMPS && words.filter(|word| JUMPS.contains(word)).count() > MAX_JUMPS {
        return Err(Reply::error("ERR the script has too many conditions"));
    }
    Ok(())
}

/// The SHA-1 in lowercase hex.
pub(crate) fn sha1_hex(bytes: &[u8]) -> [u8; 40] {
    const HEX: &[u8; 16] = b"0123456789abcdef";
    let mut text = [0; 40];
    for (at, byte) in Sha1::digest(bytes).iter().enumerate() {
        text[2 * at] = HEX[usize::from(byte >> 4)];
        text[2 * at + 1] = HEX[usize::from(byte & 15)];
    }
    text
}

/// Where the first line ends, and its words.
type Shebang = (usize, Vec<Vec<u8>>);

fn shebang(body: &[u8]) -> Result<Option<Shebang>, Reply> {
    if !body.starts_with(b"#!") {
        return Ok(None);
    }
    let end = memchr::memchr(b'\n', body).ok_or(Reply::error("ERR Invalid script shebang"))?;
    let words = split_words(&body[..end]).ok_or(Reply::error("ERR Invalid engine in script shebang"))?;
    Ok(Some((end, words)))
}

fn flags(words: &[Vec<u8>]) -> Result<Flags, Reply> {
    let refuse = |what: &str, word: &[u8]| {
        Err(Reply::Error(format!("ERR {what}: {}", String::from_utf8_lossy(word)).into()))
    };
    let mut flags = Flags::default();
    let (engine, options) =
        words.split_first().ok_or(Reply::error("ERR Invalid engine in script shebang"))?;
    if engine != b"#!lua" {
        return refuse("Unexpected engine in script shebang", engine);
    }
    for option in options {
        let Some(names) = option.strip_prefix(b"flags=") else {
            return refuse("Unknown lua shebang option", option);
        };
        // An empty list has no flag, not one with an empty name.
        for name in names.split(|b| *b == b',').filter(|_| !names.is_empty()) {
            if !flags.set(name) {
                return refuse("Unexpected flag in script shebang", name);
            }
        }
    }
    Ok(flags)
}

/// Splits a line into words as Redis's configuration parser does, with single and double quotes. `None` if a quote is
/// unclosed or not followed by white space.
pub(crate) fn split_words(line: &[u8]) -> Option<Vec<Vec<u8>>> {
    let mut words = Vec::new();
    let mut rest = line;
    loop {
        rest = rest.trim_ascii_start();
        if rest.is_empty() {
            return Some(words);
        }
        let mut word = Vec::new();
        while let Some((byte, after)) = rest.split_first().filter(|(byte, _)| !byte.is_ascii_whitespace()) {
            rest = after;
            if *byte == b'"' || *byte == b'\'' {
                rest = quoted(*byte, rest, &mut word)?;
                break;
            }
            word.push(*byte);
        }
        words.push(word);
    }
}

/// Reads up to the closing quote and returns the rest of the line.
fn quoted<'a>(quote: u8, mut rest: &'a [u8], word: &mut Vec<u8>) -> Option<&'a [u8]> {
    loop {
        let (byte, after) = rest.split_first()?;
        rest = after;
        if *byte == quote {
            return rest.first().is_none_or(u8::is_ascii_whitespace).then_some(rest);
        }
        if *byte != b'\\' {
            word.push(*byte);
            continue;
        }
        let (escaped, after) = rest.split_first()?;
        rest = after;
        word.push(match (quote, escaped) {
            (b'"', b'n') => b'\n',
            (b'"', b'r') => b'\r',
            (b'"', b't') => b'\t',
            (_, other) => *other,
        });
    }
}
