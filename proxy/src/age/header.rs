//! The head of an encrypted file: its key, wrapped with a key that is made from the passphrase.

use std::io::{BufRead, Read};
use std::sync::PoisonError;

use aws_lc_rs::aead::{Aad, Nonce};
use aws_lc_rs::hmac;
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD_NO_PAD;
use scrypt::{Params, scrypt};

use super::{AgeError, Passphrase, cipher, derive};

/// What a file begins with.
pub(super) const VERSION: &[u8] = b"age-encryption.org/v1\n";
/// Rounds of scrypt, as the logarithm: 128 MiB of memory, and less than a second.
const WORK: u32 = 17;
/// The most that a file may ask for: 1 GiB. age itself writes 18.
pub(super) const MOST_WORK: u32 = 20;
/// The longest line that is read.
const MAX_LINE: u64 = 256;

/// The key of a file.
pub(super) type FileKey = [u8; 16];

/// The salt, the work and the result of the last run of scrypt.
pub(super) type Stretched = (Vec<u8>, u32, [u8; 32]);

/// A new key, and the head that holds it.
pub(super) fn make(passphrase: &Passphrase) -> Result<(Vec<u8>, FileKey), AgeError> {
    let (salt, key): ([u8; 16], FileKey) = (rand::random(), rand::random());
    let mut wrapped = key.to_vec();
    let sealed = cipher(&stretch(passphrase, &salt, WORK)?)?.seal_in_place_append_tag(
        Nonce::assume_unique_for_key([0; 12]),
        Aad::empty(),
        &mut wrapped,
    );
    sealed.map_err(|_| AgeError::Key)?;
    let mut head = VERSION.to_vec();
    let lines = format!("-> scrypt {} {WORK}\n{}\n---", encode(&salt), encode(&wrapped));
    head.extend_from_slice(lines.as_bytes());
    let mac = hmac::sign(&mac_key(&key)?, &head);
    head.extend_from_slice(format!(" {}\n", encode(mac.as_ref())).as_bytes());
    Ok((head, key))
}

/// Reads a head to its end, and answers the key in it.
pub(super) fn open(input: &mut impl BufRead, passphrase: &Passphrase) -> Result<FileKey, AgeError> {
    let mut head = line(input)?;
    let recipient = line(input)?;
    let Some(words) = recipient.strip_prefix(b"-> ") else { return Err(AgeError::Head) };
    let words = std::str::from_utf8(words).map_err(|_| AgeError::Head)?;
    let mut words = words.trim_end_matches('\n').split(' ');
    if words.next() != Some("scrypt") {
        return Err(AgeError::OtherKey);
    }
    let (Some(salt), Some(work), None) = (words.next(), words.next(), words.next()) else {
        return Err(AgeError::Head);
    };
    let (salt, work) = (decode(salt.as_bytes())?, work.parse::<u32>().map_err(|_| AgeError::Head)?);
    if work == 0 || work > MOST_WORK {
        return Err(AgeError::Work(work));
    }
    let body = line(input)?;
    let mut wrapped = decode(body.trim_ascii_end())?;
    let last = line(input)?;
    let mac = last.strip_prefix(b"--- ").ok_or(AgeError::Head)?;
    let opened = cipher(&stretch(passphrase, &salt, work)?)?
        .open_in_place(Nonce::assume_unique_for_key([0; 12]), Aad::empty(), &mut wrapped)
        .map_err(|_| AgeError::Passphrase)?;
    let key = FileKey::try_from(&*opened).map_err(|_| AgeError::Head)?;
    for part in [&recipient[..], &body, b"---"] {
        head.extend_from_slice(part);
    }
    hmac::verify(&mac_key(&key)?, &head, &decode(mac.trim_ascii_end())?).map_err(|_| AgeError::Head)?;
    Ok(key)
}

fn mac_key(key: &FileKey) -> Result<hmac::Key, AgeError> {
    Ok(hmac::Key::new(hmac::HMAC_SHA256, &derive(key, b"", b"header")?))
}

/// Makes a key from a passphrase, at a cost.
fn stretch(Passphrase(text, last): &Passphrase, salt: &[u8], work: u32) -> Result<[u8; 32], AgeError> {
    let salt = [b"age-encryption.org/v1/scrypt", salt].concat();
    // Held meanwhile, so that the memory of scrypt is needed only once.
    let mut last = last.lock().unwrap_or_else(PoisonError::into_inner);
    if let Some((_, _, key)) = last.as_ref().filter(|last| last.0 == salt && last.1 == work) {
        return Ok(*key);
    }
    let params =
        u8::try_from(work).ok().and_then(|work| Params::new(work, 8, 1).ok()).ok_or(AgeError::Key)?;
    let mut key = [0; 32];
    scrypt(text, &salt, &params, &mut key).map_err(|_| AgeError::Key)?;
    *last = Some((salt, work, key));
    Ok(key)
}

fn line(input: &mut impl BufRead) -> Result<Vec<u8>, AgeError> {
    let mut line = Vec::new();
    input.take(MAX_LINE).read_until(b'\n', &mut line)?;
    if line.ends_with(b"\n") { Ok(line) } else { Err(AgeError::Head) }
}

fn encode(bytes: &[u8]) -> String {
    STANDARD_NO_PAD.encode(bytes)
}

fn decode(text: &[u8]) -> Result<Vec<u8>, AgeError> {
    STANDARD_NO_PAD.decode(text).map_err(|_| AgeError::Head)
}
