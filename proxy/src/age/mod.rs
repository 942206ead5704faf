//! Files that are encrypted with a passphrase, in the format of [age](https://age-encryption.org/v1): `age --decrypt`
//! opens them too, and what `age --passphrase` has written is opened here.
//!
//! | module | what it says |
//! |---|---|
//! | [`header`] | the key of a file, wrapped with a key that is made from the passphrase |
//! | [`payload`] | the content: pieces of 64 KiB, each of which says where it belongs |
//!
//! ```text
//! age-encryption.org/v1
//! -> scrypt SALT WORK
//! the file's key, encrypted with scrypt(passphrase, "age-encryption.org/v1/scrypt" | salt, N = 2^WORK, r = 8, p = 1)
//! --- the HMAC of all lines up to here
//! nonce (16 bytes) | pieces (ChaCha20-Poly1305, STREAM)
//! ```
//! A file that was cut off, changed, or put together in another order is found out at the piece where that begins:
//! nothing of it is passed on, and what comes before it is as it was written.
//!
//! Of age's kinds of keys only the passphrase is here. The crate `age` has all of them, with 70 crates below it.

mod header;
mod payload;

use std::io::{self, BufRead, BufReader, ErrorKind, Read, Write};
use std::path::Path;
use std::sync::{Arc, Mutex};

use aws_lc_rs::aead::{CHACHA20_POLY1305, LessSafeKey, UnboundKey};
use aws_lc_rs::hkdf::{HKDF_SHA256, Salt};

use payload::{Opened, Sealed};

/// The longest passphrase, bytes.
const MAX_PASSPHRASE: u64 = 4096;
/// Bytes that are read at once.
const BUFFER: usize = 256 * 1024;

/// Why a file cannot be opened, or not be written.
#[derive(Debug, thiserror::Error)]
pub(crate) enum AgeError {
    #[error("the file of the passphrase is empty")]
    NoPassphrase,
    #[error("the file of the passphrase is longer than {MAX_PASSPHRASE} bytes")]
    LongPassphrase,
    #[error("it is not encrypted, though a passphrase is given: it may be somebody else's")]
    NotEncrypted,
    #[error("it is encrypted: give --passphrase-file")]
    Encrypted,
    #[error("it is encrypted with a key, not with a passphrase; `age --decrypt` opens it")]
    OtherKey,
    #[error("the head of the encrypted file is damaged")]
    Head,
    #[error("opening it takes 2^{0} rounds of scrypt; the most that are made here are 2^{MOST}", MOST = header::MOST_WORK)]
    Work(u32),
    #[error("the passphrase is wrong")]
    Passphrase,
    #[error("the encrypted file is damaged at piece {0}")]
    Damaged(u64),
    #[error("the encrypted file ends too early: it was cut off behind piece {0}")]
    CutOff(u64),
    #[error("no key can be made")]
    Key,
    #[error(transparent)]
    Io(#[from] io::Error),
}

impl From<AgeError> for io::Error {
    fn from(error: AgeError) -> Self {
        match error {
            AgeError::Io(error) => error,
            error => Self::new(ErrorKind::InvalidData, error),
        }
    }
}

/// What somebody has to know who opens a file.
#[derive(Clone)]
pub(crate) struct Passphrase(Vec<u8>, Arc<Mutex<Option<header::Stretched>>>);

impl Passphrase {
    /// Reads it from a file: everything but the end of the last line.
    pub(crate) fn read(path: &Path) -> Result<Self, AgeError> {
        let mut text = Vec::new();
        std::fs::File::open(path)?.take(MAX_PASSPHRASE + 1).read_to_end(&mut text)?;
        if text.len() as u64 > MAX_PASSPHRASE {
            return Err(AgeError::LongPassphrase);
        }
        let end = text.iter().rposition(|byte| !matches!(byte, b'\r' | b'\n')).map_or(0, |last| last + 1);
        text.truncate(end);
        if text.is_empty() { Err(AgeError::NoPassphrase) } else { Ok(Self(text, Arc::default())) }
    }

    /// Whether an editor has put one in front. It stays, since existing backups are encrypted with it.
    pub(crate) fn has_byte_order_mark(&self) -> bool {
        matches!(self.0[..], [0xef, 0xbb, 0xbf, ..] | [0xff, 0xfe, ..] | [0xfe, 0xff, ..])
    }
}

/// Where something goes, encrypted or not.
pub(crate) enum Output<W> {
    /// As it is.
    Plain(W),
    /// Encrypted.
    Sealed(Sealed<W>),
}

impl<W: Write> Output<W> {
    /// To be called at the end: what is encrypted and has no end counts as cut off.
    pub(crate) fn finish(self) -> io::Result<()> {
        match self {
            Self::Plain(mut output) => output.flush(),
            Self::Sealed(output) => output.finish(),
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

/// Encrypts what is written to the answer, if a passphrase is given.
pub(crate) fn seal<W: Write>(output: W, passphrase: Option<&Passphrase>) -> Result<Output<W>, AgeError> {
    let Some(passphrase) = passphrase else { return Ok(Output::Plain(output)) };
    SharedKey::new(passphrase)?.seal(output)
}

/// A file key with its head. Files that share one cost a single run of scrypt; each still has its own payload key,
/// which is derived from a random nonce.
pub(crate) struct SharedKey {
    head: Vec<u8>,
    key: header::FileKey,
}

impl SharedKey {
    pub(crate) fn new(passphrase: &Passphrase) -> Result<Self, AgeError> {
        header::make(passphrase).map(|(head, key)| Self { head, key })
    }

    /// Encrypts what is written to the result.
    pub(crate) fn seal<W: Write>(&self, mut output: W) -> Result<Output<W>, AgeError> {
        let nonce: [u8; 16] = rand::random();
        output.write_all(&self.head)?;
        output.write_all(&nonce)?;
        Ok(Output::Sealed(Sealed::new(output, payload_key(&self.key, &nonce)?)))
    }
}

/// What a file holds, decrypted if a passphrase is given. One that is encrypted needs one, and one that is not has none.
pub(crate) fn open<R: Read + Send + 'static>(
    input: R,
    passphrase: Option<&Passphrase>,
) -> Result<Box<dyn Read + Send>, AgeError> {
    let mut input = BufReader::with_capacity(BUFFER, input);
    let is_encrypted = input.fill_buf()?.starts_with(header::VERSION);
    let passphrase = match passphrase {
        Some(passphrase) if is_encrypted => passphrase,
        None if !is_encrypted => return Ok(Box::new(input)),
        Some(_) => return Err(AgeError::NotEncrypted),
        None => return Err(AgeError::Encrypted),
    };
    let key = header::open(&mut input, passphrase)?;
    let mut nonce = [0; 16];
    input.read_exact(&mut nonce).map_err(|_| AgeError::CutOff(0))?;
    Ok(Box::new(Opened::new(input, payload_key(&key, &nonce)?)))
}

fn payload_key(file_key: &[u8], nonce: &[u8]) -> Result<LessSafeKey, AgeError> {
    cipher(&derive(file_key, nonce, b"payload")?)
}

fn cipher(key: &[u8; 32]) -> Result<LessSafeKey, AgeError> {
    UnboundKey::new(&CHACHA20_POLY1305, key).map(LessSafeKey::new).map_err(|_| AgeError::Key)
}

/// HKDF-SHA256.
fn derive(key: &[u8], salt: &[u8], purpose: &[u8]) -> Result<[u8; 32], AgeError> {
    let mut derived = [0; 32];
    let extracted = Salt::new(HKDF_SHA256, salt).extract(key);
    let filled = extracted.expand(&[purpose], HKDF_SHA256).and_then(|expanded| expanded.fill(&mut derived));
    filled.map_err(|_| AgeError::Key)?;
    Ok(derived)
}

#[cfg(test)]
#[allow(clippy::unwrap_used, reason = "a test may panic")]
mod tests {
    use super::*;

    fn passphrase(text: &str) -> Passphrase {
        Passphrase(text.as_bytes().to_vec(), Arc::default())
    }

    fn sealed(content: &[u8]) -> Vec<u8> {
        let mut output = Vec::new();
        let mut sealed = seal(&mut output, Some(&passphrase("correct horse"))).unwrap();
        // In pieces of another size than those of the format.
        for part in content.chunks(50_000) {
            sealed.write_all(part).unwrap();
        }
        sealed.finish().unwrap();
        output
    }

    fn opened(file: Vec<u8>, text: &str) -> Result<Vec<u8>, String> {
        let mut content = Vec::new();
        let opened = open(io::Cursor::new(file), Some(&passphrase(text))).map_err(|error| error.to_string());
        opened?.read_to_end(&mut content).map_err(|error| error.to_string())?;
        Ok(content)
    }

    #[test]
    fn what_was_sealed_is_opened_by_its_passphrase_alone() {
        let content: Vec<u8> = (0..200_000_u32).map(|number| number as u8).collect();
        let file = sealed(&content);
        assert_eq!(opened(file.clone(), "correct horse").unwrap(), content);
        assert_eq!(opened(file.clone(), "Correct horse").unwrap_err(), "the passphrase is wrong");
        assert!(matches!(open(io::Cursor::new(file), None), Err(AgeError::Encrypted)));
        assert!(matches!(
            open(io::Cursor::new(content), Some(&passphrase("x"))),
            Err(AgeError::NotEncrypted)
        ));
    }

    /// Written by age 1.x with `--passphrase`, the passphrase `correct horse`.
    #[test]
    fn a_file_of_age_itself_is_opened() {
        let file = include_bytes!("hello.age").to_vec();
        assert_eq!(opened(file, "correct horse").unwrap(), b"hello from age\n");
    }

    #[test]
    fn a_file_that_was_cut_changed_or_put_in_another_order_is_found_out() {
        const PIECE: usize = 64 * 1024 + 16;
        let content = vec![7; 3 * 64 * 1024];
        let file = sealed(&content);
        let start = file.len() - 3 * PIECE;
        let error = |file: Vec<u8>| opened(file, "correct horse").unwrap_err();
        assert!(error(file[..start + 2 * PIECE].to_vec()).contains("cut off behind piece 2"));
        assert!(error(file[..start + PIECE + 9].to_vec()).contains("damaged at piece 2"));
        assert!(error(file[..start].to_vec()).contains("cut off behind piece 0"));
        let mut swapped = file.clone();
        swapped[start..start + 2 * PIECE].rotate_left(PIECE);
        assert!(error(swapped).contains("damaged at piece 1"));
        let mut longer = file.clone();
        longer.extend_from_slice(&file[start..start + PIECE]);
        assert!(error(longer).contains("damaged at piece 3"));
        let mut changed = file.clone();
        changed[start + 2 * PIECE + 5] ^= 1;
        assert!(error(changed).contains("damaged at piece 3"));
        // Every line of the head is under its HMAC.
        let mut head = file;
        let mac = head.windows(4).position(|bytes| bytes == b"--- ").unwrap() + 10;
        head[mac] = if head[mac] == b'A' { b'B' } else { b'A' };
        assert!(error(head).contains("the head of the encrypted file is damaged"));
    }

    #[test]
    fn nothing_is_a_content_too_and_costly_heads_are_refused_before_they_cost() {
        let file = sealed(b"");
        assert_eq!(opened(file.clone(), "correct horse").unwrap(), b"");
        let text = String::from_utf8_lossy(&file);
        let first_lines: Vec<&str> = text.lines().take(2).collect();
        let costly = first_lines.join("\n").replace(" 17", " 40") + "\n";
        assert!(opened(costly.into_bytes(), "correct horse").unwrap_err().contains("2^40 rounds"));
    }
}
