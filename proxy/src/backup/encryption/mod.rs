//! Files that are encrypted with a passphrase, in the [age](https://age-encryption.org/v1) format. `age --decrypt` opens
//! them, and the output of `age --passphrase` can be opened here.
//!
//! The content is authenticated in chunks of 64 KiB. A reader gets the intact chunks before the first corrupt or missing
//! one, and then an error.

mod passphrase;
mod shared_key;
#[cfg(test)]
mod tests;

use std::io::{self, BufRead, BufReader, Cursor, ErrorKind, Read, Write};
use std::iter::once;

use age::stream::{StreamReader, StreamWriter};
use age::{DecryptError, Decryptor, Encryptor, Identity, Recipient};
use memchr::memmem;

pub(crate) use passphrase::Passphrase;
pub(crate) use shared_key::SharedKey;

/// The first line of an encrypted file.
const VERSION: &[u8] = b"age-encryption.org/v1\n";
/// The start of the header's last line.
const HEADER_END: &[u8] = b"\n---";
/// The maximum header length. The `age` crate's parser has no limit.
const MAX_HEADER: u64 = 16 * 1024;
/// Bytes of content in a full chunk.
const CHUNK: usize = 64 * 1024;
/// The size of the read buffer.
const BUFFER: usize = 256 * 1024;

/// Why a file cannot be decrypted.
#[derive(Debug, thiserror::Error)]
pub(crate) enum AgeError {
    #[error("the passphrase file is empty")]
    NoPassphrase,
    #[error("the passphrase file is longer than {} bytes", passphrase::MAX_BYTES)]
    LongPassphrase,
    #[error("it is not encrypted, though a passphrase is given: it may not be the expected file")]
    NotEncrypted,
    #[error("it is encrypted: give --passphrase-file")]
    Encrypted,
    #[error("it is encrypted with a key, not with a passphrase; decrypt it with `age --decrypt`")]
    OtherKey,
    #[error("the header of the encrypted file is corrupt or truncated")]
    Header,
    #[error("decrypting it needs 2^{0} rounds of scrypt; the limit is 2^{MAX}", MAX = passphrase::MAX_WORK)]
    Work(u8),
    #[error("the passphrase is wrong")]
    Passphrase,
    #[error("the encrypted file is corrupt or truncated at chunk {0}")]
    Corrupt(u64),
    #[error("the encrypted file is truncated after chunk {0}")]
    Truncated(u64),
    #[error(transparent)]
    Io(#[from] io::Error),
}

impl From<DecryptError> for AgeError {
    fn from(error: DecryptError) -> Self {
        match error {
            DecryptError::DecryptionFailed => Self::Passphrase,
            DecryptError::NoMatchingKeys => Self::OtherKey,
            DecryptError::ExcessiveWork { required, .. } => Self::Work(required),
            DecryptError::Io(error) if is_from_source(&error) => Self::Io(error),
            _ => Self::Header,
        }
    }
}

/// A writer that may encrypt.
pub(crate) enum Output<W> {
    Plain(W),
    Sealed(StreamWriter<W>),
}

impl<W: Write> Output<W> {
    /// Must be called at the end. Without it, an encrypted file is truncated.
    pub(crate) fn finish(self) -> io::Result<()> {
        match self {
            Self::Plain(mut output) => output.flush(),
            Self::Sealed(output) => output.finish()?.flush(),
        }
    }
}

impl<W: Write> Write for Output<W> {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        match self {
            Self::Plain(output) => output.write(bytes),
            Self::Sealed(output) => output.write(bytes),
        }
    }

    fn flush(&mut self) -> io::Result<()> {
        match self {
            Self::Plain(output) => output.flush(),
            Self::Sealed(output) => output.flush(),
        }
    }
}

/// Encrypts what is written to the result, if a passphrase is given.
pub(crate) fn seal<W: Write>(output: W, passphrase: Option<&Passphrase>) -> io::Result<Output<W>> {
    match passphrase {
        Some(passphrase) => encryptor(passphrase)?.wrap_output(output).map(Output::Sealed),
        None => Ok(Output::Plain(output)),
    }
}

fn encryptor(recipient: &dyn Recipient) -> io::Result<Encryptor> {
    Encryptor::with_recipients(once(recipient)).map_err(io::Error::other)
}

/// The content of a file. A passphrase must be given if the file is encrypted, and only then.
pub(crate) fn open<R: Read + Send + 'static>(
    input: R,
    passphrase: Option<&Passphrase>,
) -> Result<Box<dyn Read + Send>, AgeError> {
    let mut input = BufReader::with_capacity(BUFFER, input);
    let is_encrypted = input.fill_buf()?.starts_with(VERSION);
    let identity: &dyn Identity = match passphrase {
        Some(passphrase) if is_encrypted => passphrase,
        None if !is_encrypted => return Ok(Box::new(input)),
        Some(_) => return Err(AgeError::NotEncrypted),
        None => return Err(AgeError::Encrypted),
    };
    let mut start = Vec::new();
    input.by_ref().take(MAX_HEADER).read_to_end(&mut start)?;
    memmem::find(&start, HEADER_END).ok_or(AgeError::Header)?;
    let stream = Decryptor::new(Cursor::new(start).chain(Source(input)))?.decrypt(once(identity))?;
    Ok(Box::new(Content { stream, position: 0 }))
}

/// Marks the errors of the encrypted input, to tell them from those of decryption.
struct Source<R>(R);

impl<R: Read> Read for Source<R> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        self.0.read(buffer).map_err(|error| io::Error::new(error.kind(), AgeError::Io(error)))
    }
}

fn is_from_source(error: &io::Error) -> bool {
    error.get_ref().is_some_and(|inner| inner.is::<AgeError>())
}

/// The decrypted content. Its errors say where decryption failed.
struct Content<R> {
    stream: StreamReader<R>,
    position: u64,
}

impl<R: Read> Read for Content<R> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        let chunks = self.position / CHUNK as u64;
        let length = self.stream.read(buffer).map_err(|error| match error.kind() {
            _ if is_from_source(&error) => error,
            ErrorKind::UnexpectedEof => io::Error::new(ErrorKind::InvalidData, AgeError::Truncated(chunks)),
            _ => io::Error::new(ErrorKind::InvalidData, AgeError::Corrupt(chunks + 1)),
        })?;
        self.position += length as u64;
        Ok(length)
    }
}
