//! Encrypts many small files with one run of scrypt.
//!
//! The files share a header, and so a file key. Each has its own payload key, derived from a random nonce. The `age`
//! crate cannot reuse a file key, so the payload is written here. Reusing only the salt is not an alternative: that
//! would wrap different file keys with the same key and nonce.

use std::cell::Cell;
use std::collections::HashSet;
use std::io;

use age::secrecy::ExposeSecret;
use age::{EncryptError, Recipient};
use age_core::format::{FILE_KEY_BYTES, FileKey, Stanza};
use age_core::primitives::hkdf;
use aws_lc_rs::aead::{Aad, CHACHA20_POLY1305, LessSafeKey, Nonce, UnboundKey};
use aws_lc_rs::error::Unspecified;

use super::{CHUNK, Passphrase, encryptor};

/// The length of the nonce between the header and the payload.
const NONCE_BYTES: usize = 16;

/// An age header and its file key, reused for many files.
pub(crate) struct SharedKey {
    header: Vec<u8>,
    file_key: [u8; FILE_KEY_BYTES],
}

/// A recipient that keeps the file key that it wraps.
struct Recording<'a>(&'a Passphrase, Cell<Option<[u8; FILE_KEY_BYTES]>>);

impl Recipient for Recording<'_> {
    fn wrap_file_key(&self, file_key: &FileKey) -> Result<(Vec<Stanza>, HashSet<String>), EncryptError> {
        self.1.set(Some(*file_key.expose_secret()));
        self.0.wrap_file_key(file_key)
    }
}

impl SharedKey {
    pub(crate) fn new(passphrase: &Passphrase) -> io::Result<Self> {
        let (recipient, mut header) = (Recording(passphrase, Cell::new(None)), Vec::new());
        encryptor(&recipient)?.wrap_output(&mut header)?;
        header.truncate(header.len() - NONCE_BYTES);
        let file_key = recipient.1.get().ok_or_else(|| io::Error::other("no file key was generated"))?;
        Ok(Self { header, file_key })
    }

    /// An age file with this content.
    pub(crate) fn seal(&self, content: &[u8]) -> Result<Vec<u8>, Unspecified> {
        let nonce: [u8; NONCE_BYTES] = rand::random();
        let key = UnboundKey::new(&CHACHA20_POLY1305, &hkdf(&nonce, b"payload", &self.file_key))?;
        let (key, mut file) = (LessSafeKey::new(key), [&self.header[..], &nonce].concat());
        // Empty content is one empty chunk.
        let last = content.len().saturating_sub(1) / CHUNK;
        for number in 0..=last {
            let mut chunk = content[number * CHUNK..content.len().min((number + 1) * CHUNK)].to_vec();
            let mut position = [0; 12];
            position[3..11].copy_from_slice(&(number as u64).to_be_bytes());
            position[11] = u8::from(number == last);
            key.seal_in_place_append_tag(Nonce::assume_unique_for_key(position), Aad::empty(), &mut chunk)?;
            file.append(&mut chunk);
        }
        Ok(file)
    }
}
