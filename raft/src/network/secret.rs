//! Keys derived from `cluster.secret`, and proofs of their possession.
//!
//! The secret is hashed once into a root key and not used again. Every other key and every proof is an HMAC-SHA256 over
//! a label and a list of parts. Each is length-prefixed, so different inputs never have the same encoding.

use hmac::{Hmac, KeyInit, Mac};
use sha2::{Digest, Sha256};

/// Bytes of a key, and of a proof.
pub(crate) const TAG_BYTES: usize = 32;
/// The SHA-256 block size, which is HMAC's native key size.
const BLOCK_BYTES: usize = 64;

/// A MAC, which proves possession of a key and authenticates a message.
pub(crate) type Tag = [u8; TAG_BYTES];

/// A secret key. Its `Debug` output is redacted.
#[derive(Clone, PartialEq, Eq)]
pub(crate) struct Key([u8; 32]);

impl std::fmt::Debug for Key {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("a key")
    }
}

impl Key {
    /// Derives a cluster's root key. An empty secret yields a random key, which no peer can match.
    pub(crate) fn of_secret(secret: &str) -> Self {
        if secret.is_empty() {
            return Self(rand::random());
        }
        let hash = Sha256::new().chain_update(b"raft-proxy cluster.secret\n").chain_update(secret);
        Self(hash.finalize().into())
    }

    /// Derives a key for the purpose named by `label`.
    pub(crate) fn derive(&self, label: &str, parts: &[&[u8]]) -> Self {
        Self(self.tag(label, parts))
    }

    /// The proof for these parts.
    pub(crate) fn tag(&self, label: &str, parts: &[&[u8]]) -> Tag {
        self.mac(label, parts).finalize().into_bytes().into()
    }

    /// Checks in constant time whether `tag`, which may be truncated, is the MAC of these parts.
    pub(crate) fn verifies(&self, label: &str, parts: &[&[u8]], tag: &[u8]) -> bool {
        self.mac(label, parts).verify_truncated_left(tag).is_ok()
    }

    fn mac(&self, label: &str, parts: &[&[u8]]) -> Hmac<Sha256> {
        // HMAC zero-pads short keys anyway. Padding here allows the infallible constructor.
        let mut block = [0; BLOCK_BYTES];
        block[..self.0.len()].copy_from_slice(&self.0);
        let mut mac = Hmac::<Sha256>::new(&block.into());
        for part in [label.as_bytes()].iter().chain(parts) {
            mac.update(&(part.len() as u64).to_le_bytes());
            mac.update(part);
        }
        mac
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_construction_is_hmac_sha256() {
        // RFC 4231, test case 2, with the key zero-padded and without length prefixes.
        let mut block = [0; BLOCK_BYTES];
        block[..4].copy_from_slice(b"Jefe");
        let mut mac = Hmac::<Sha256>::new(&block.into());
        mac.update(b"what do ya want for nothing?");
        let tag: Tag = mac.finalize().into_bytes().into();
        assert_eq!(tag[..4], [0x5b, 0xdc, 0xc1, 0x46]);
        assert_eq!(tag[28..], [0x64, 0xec, 0x38, 0x43]);
    }

    #[test]
    fn a_proof_is_bound_to_its_key_label_and_part_boundaries() {
        let key = Key::of_secret("a secret of the tests");
        let tag = key.tag("label", &[b"ab", b"c"]);
        assert!(key.verifies("label", &[b"ab", b"c"], &tag));
        assert!(key.verifies("label", &[b"ab", b"c"], &tag[..16]));
        assert!(!key.verifies("label", &[b"a", b"bc"], &tag));
        assert!(!key.verifies("label", &[b"abc"], &tag));
        assert!(!key.verifies("labe", &[b"lab", b"c"], &tag));
        assert!(!key.verifies("label", &[b"ab", b"c"], &[]));
        assert!(!key.verifies("label", &[b"ab", b"c"], &[&tag[..], &[0]].concat()));
        assert!(!Key::of_secret("A secret of the tests").verifies("label", &[b"ab", b"c"], &tag));
    }

    #[test]
    fn an_empty_secret_yields_a_random_key() {
        let (one, other) = (Key::of_secret(""), Key::of_secret(""));
        assert!(!other.verifies("label", &[], &one.tag("label", &[])));
    }
}
