//! A function library: its source and its registered functions.

use std::sync::Arc;

use bytes::Bytes;

use crate::script::{check_source, sha1_hex, split_words};
use crate::{Flags, Reply};

/// A function of a library.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Function {
    /// The name that `FCALL` uses.
    pub name: Bytes,
    /// The declared flags.
    pub flags: Flags,
    /// The description shown by `FUNCTION LIST`.
    pub description: Option<Bytes>,
}

/// A library of FUNCTION LOAD. [`Interpreter::load`](crate::Interpreter::load) makes one.
#[derive(Clone, Debug)]
pub struct Library {
    pub(crate) name: Bytes,
    pub(crate) source: Bytes,
    pub(crate) code_at: usize,
    pub(crate) sha: [u8; 40],
    pub(crate) functions: Arc<[Function]>,
}

impl Library {
    /// Reads the first line: `#!lua name=mylib`. The error is the reply for the client.
    pub(crate) fn parse(source: Bytes) -> Result<Self, Reply> {
        check_source(&source)?;
        if !source.starts_with(b"#!") {
            return Err(Reply::error("ERR Missing library metadata"));
        }
        let invalid = Reply::error("ERR Invalid library metadata");
        let code_at = memchr::memchr(b'\n', &source).ok_or(invalid.clone())?;
        let words = split_words(&source[..code_at]).filter(|words| !words.is_empty()).ok_or(invalid)?;
        let name = name(&words[1..])?;
        if !is_name(&name) {
            return Err(Reply::error(BAD_NAME));
        }
        let engine = &words[0][2..];
        if !engine.eq_ignore_ascii_case(b"lua") {
            let text = format!("ERR Engine '{}' not found", String::from_utf8_lossy(engine));
            return Err(Reply::Error(text.into()));
        }
        let sha = sha1_hex(&source);
        Ok(Self { name: name.into(), source, code_at, sha, functions: Arc::default() })
    }

    /// The SHA-1 of a source, in lowercase hex.
    pub fn hash(source: &[u8]) -> [u8; 40] {
        sha1_hex(source)
    }

    /// The name of the library.
    pub fn name(&self) -> &Bytes {
        &self.name
    }

    /// The whole source.
    pub fn source(&self) -> &Bytes {
        &self.source
    }

    /// The functions, in order of registration.
    pub fn functions(&self) -> &[Function] {
        &self.functions
    }

    pub(crate) fn code(&self) -> &[u8] {
        &self.source[self.code_at..]
    }
}

/// Redis uses this message for invalid function names too.
pub(crate) const BAD_NAME: &str = "ERR Library names can only contain letters, numbers, or underscores(_) and must \
                                   be at least one character long";

pub(crate) fn is_name(name: &[u8]) -> bool {
    !name.is_empty() && name.iter().all(|b| b.is_ascii_alphanumeric() || *b == b'_')
}

fn name(options: &[Vec<u8>]) -> Result<Vec<u8>, Reply> {
    let mut name = None;
    for option in options {
        let is_name = option.get(..5).is_some_and(|key| key.eq_ignore_ascii_case(b"name="));
        if !is_name {
            let text = format!("ERR Invalid metadata value given: {}", String::from_utf8_lossy(option));
            return Err(Reply::Error(text.into()));
        }
        if name.is_some() {
            return Err(Reply::error("ERR Invalid metadata value, name argument was given multiple times"));
        }
        name = Some(option[5..].to_vec());
    }
    name.ok_or(Reply::error("ERR Library name was not given"))
}
