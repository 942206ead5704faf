//! Every node may have to log in to the source, so the password is replicated. It is encrypted with a key derived from
//! `cluster.secret`, which is in no log, snapshot or backup.

use aws_lc_rs::aead::{Aad, CHACHA20_POLY1305, LessSafeKey, NONCE_LEN, Nonce, UnboundKey};
use aws_lc_rs::hkdf::{HKDF_SHA256, Salt};
use conf::Cluster;

/// The nonce and the ciphertext; empty for an empty password.
pub(crate) fn seal(cluster: &Cluster, password: &str) -> Option<Vec<u8>> {
    if password.is_empty() {
        return Some(Vec::new());
    }
    let (nonce, mut text) = (rand::random::<[u8; NONCE_LEN]>(), password.as_bytes().to_vec());
    let key = key(&cluster.secret)?;
    key.seal_in_place_append_tag(Nonce::assume_unique_for_key(nonce), Aad::empty(), &mut text).ok()?;
    Some([&nonce[..], &text].concat())
}

/// The password; none if it was sealed under a secret that this node does not have.
pub(super) fn open(cluster: &Cluster, sealed: &[u8]) -> Option<String> {
    let Some((nonce, text)) = sealed.split_first_chunk() else { return Some(String::new()) };
    [&cluster.secret, &cluster.other_secret].into_iter().find_map(|secret| {
        let (nonce, mut text) = (Nonce::assume_unique_for_key(*nonce), text.to_vec());
        let password = key(secret)?.open_in_place(nonce, Aad::empty(), &mut text).ok()?;
        String::from_utf8(password.to_vec()).ok()
    })
}

fn key(secret: &str) -> Option<LessSafeKey> {
    let secret = Salt::new(HKDF_SHA256, b"kiwi-raft source password").extract(secret.as_bytes());
    Some(LessSafeKey::new(UnboundKey::from(secret.expand(&[], &CHACHA20_POLY1305).ok()?)))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_password_opens_under_either_secret_and_under_no_other() {
        let cluster = |secret: &str, other: &str| Cluster {
            secret: secret.to_owned(),
            other_secret: other.to_owned(),
            ..conf::ClusterConfig::default().cluster
        };
        let sealed = seal(&cluster("old", ""), "hunter2").unwrap();
        assert_eq!(open(&cluster("new", "old"), &sealed).as_deref(), Some("hunter2"));
        assert_eq!(open(&cluster("new", ""), &sealed), None);
    }
}
