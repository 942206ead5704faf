//! A passphrase as an age recipient and identity.
//!
//! The types in `age::scrypt` take only UTF-8, and run scrypt for every file. A passphrase here is any bytes, and the
//! last derived key is kept, because many files of the log archive have the same header.

use std::collections::HashSet;
use std::io::{self, Read};
use std::path::Path;
use std::sync::{Arc, Mutex, PoisonError};

use age::secrecy::ExposeSecret;
use age::{DecryptError, EncryptError, Identity, Recipient};
use age_core::format::{FILE_KEY_BYTES, FileKey, Stanza};
use age_core::primitives::{aead_decrypt, aead_encrypt};
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD_NO_PAD;

use super::AgeError;

/// The longest passphrase, in bytes.
pub(super) const MAX_BYTES: u64 = 4096;
/// The scrypt work factor of new files: 128 MiB of memory, and less than a second.
const WORK: u8 = 17;
/// The highest work factor that is accepted: 1 GiB of memory. The `age` tool writes 18.
pub(super) const MAX_WORK: u8 = 20;

const TAG: &str = "scrypt";
const SALT_LABEL: &[u8] = b"age-encryption.org/v1/scrypt";

type Salt = [u8; 16];

/// A passphrase, with a cache of the last derived key.
#[derive(Clone)]
pub(crate) struct Passphrase {
    bytes: Vec<u8>,
    last: Arc<Mutex<Option<Derived>>>,
}

struct Derived {
    salt: Salt,
    work: u8,
    key: [u8; 32],
}

impl Passphrase {
    pub(super) fn new(bytes: Vec<u8>) -> Self {
        Self { bytes, last: Arc::default() }
    }

    /// Reads a passphrase file, without its trailing line breaks.
    pub(crate) fn read(path: &Path) -> Result<Self, AgeError> {
        let mut bytes = Vec::new();
        std::fs::File::open(path)?.take(MAX_BYTES + 1).read_to_end(&mut bytes)?;
        if bytes.len() as u64 > MAX_BYTES {
            return Err(AgeError::LongPassphrase);
        }
        let last = bytes.iter().rposition(|byte| !matches!(byte, b'\r' | b'\n'));
        bytes.truncate(last.ok_or(AgeError::NoPassphrase)? + 1);
        Ok(Self::new(bytes))
    }

    /// Whether it starts with a byte order mark. The mark is kept, since existing backups are encrypted with it.
    pub(crate) fn has_byte_order_mark(&self) -> bool {
        matches!(self.bytes[..], [0xef, 0xbb, 0xbf, ..] | [0xff, 0xfe, ..] | [0xfe, 0xff, ..])
    }

    /// The key that wraps a file key.
    fn derive(&self, salt: Salt, work: u8) -> io::Result<[u8; 32]> {
        // The lock is held throughout, so that only one run of scrypt needs memory at a time.
        let mut last = self.last.lock().unwrap_or_else(PoisonError::into_inner);
        if let Some(last) = last.as_ref().filter(|last| (last.salt, last.work) == (salt, work)) {
            return Ok(last.key);
        }
        let params = scrypt::Params::new(work, 8, 1).map_err(io::Error::other)?;
        let mut key = [0; 32];
        scrypt::scrypt(&self.bytes, &[SALT_LABEL, &salt].concat(), &params, &mut key)
            .map_err(io::Error::other)?;
        *last = Some(Derived { salt, work, key });
        Ok(key)
    }

    fn unwrap_key(&self, stanza: &Stanza) -> Result<FileKey, DecryptError> {
        let (salt, work) = parse(&stanza.args).ok_or(DecryptError::InvalidHeader)?;
        if work > MAX_WORK {
            return Err(DecryptError::ExcessiveWork { required: work, target: MAX_WORK });
        }
        let key = aead_decrypt(&self.derive(salt, work)?, FILE_KEY_BYTES, &stanza.body)?;
        Ok(FileKey::init_with_mut(|file_key| file_key.copy_from_slice(key.expose_secret())))
    }
}

/// The salt and the work factor of a stanza.
fn parse(args: &[String]) -> Option<(Salt, u8)> {
    let [salt, work] = args else { return None };
    let salt = STANDARD_NO_PAD.decode(salt).ok()?.try_into().ok()?;
    Some((salt, work.parse().ok().filter(|work| *work > 0)?))
}

impl Recipient for Passphrase {
    fn wrap_file_key(&self, file_key: &FileKey) -> Result<(Vec<Stanza>, HashSet<String>), EncryptError> {
        // The nonce is fixed, so each file key needs a new salt.
        let salt: Salt = rand::random();
        let body = aead_encrypt(&self.derive(salt, WORK)?, file_key.expose_secret());
        let args = vec![STANDARD_NO_PAD.encode(salt), WORK.to_string()];
        Ok((vec![Stanza { tag: TAG.to_owned(), args, body }], HashSet::new()))
    }
}

impl Identity for Passphrase {
    fn unwrap_stanza(&self, stanza: &Stanza) -> Option<Result<FileKey, DecryptError>> {
        (stanza.tag == TAG).then(|| self.unwrap_key(stanza))
    }
}
