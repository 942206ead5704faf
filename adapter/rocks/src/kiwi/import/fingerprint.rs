//! Fingerprints of content, computed alike from Kiwi and from the index, to verify that both have the same.

use std::path::Path;
use std::sync::Arc;

use adapter_api::ImportError;
use adapter_api::keyspace::Kind;
use adapter_commands::command::adoption::Op;
use bytes::Bytes;
use tokio::sync::mpsc;
use xxhash_rust::xxh3::{Xxh3, xxh3_128};

use super::scan::Scanner;
use super::{KEYS_AT_ONCE, KINDS};
use crate::kiwi::client::Client;
use crate::kiwi::progress::Progress;

/// Paging through a set takes Kiwi quadratic time, so the members of larger ones are looked up instead.
const MAX_LISTED_MEMBERS: u64 = 10_000;

/// The fingerprint of a set of keys, in any order.
#[derive(Debug, Default, PartialEq, Eq)]
pub(crate) struct Fingerprint {
    pub(crate) keys: u64,
    sum: u128,
}

impl Fingerprint {
    pub(crate) fn add(&mut self, kind: Kind, key: &[u8], content: &KeyContent) {
        let parts = content.digest().map(u128::to_be_bytes);
        self.keys += 1;
        self.sum = self.sum.wrapping_add(xxh3_128(&[&[kind.code()], parts.as_flattened(), key].concat()));
    }
}

/// The hashed content of one key.
#[derive(Default)]
pub(crate) struct KeyContent {
    ordered: Xxh3,
    unordered: u128,
}

impl KeyContent {
    /// What stands for a set or sorted set that is too large to list: only its size.
    pub(crate) fn of_large_set(members: u64) -> Option<Self> {
        (members > MAX_LISTED_MEMBERS).then(|| Self { unordered: members.into(), ..Self::default() })
    }

    /// The next bytes of a string.
    pub(crate) fn bytes(&mut self, bytes: &[u8]) {
        self.ordered.update(bytes);
    }

    /// The next element of a list.
    pub(crate) fn element(&mut self, element: &[u8]) {
        self.ordered.update(&xxh3_128(element).to_be_bytes());
    }

    /// A hash field with its value, or a set member with an empty value.
    pub(crate) fn entry(&mut self, name: &[u8], value: &[u8]) {
        let hashes = [xxh3_128(name).to_be_bytes(), xxh3_128(value).to_be_bytes()];
        self.unordered = self.unordered.wrapping_add(xxh3_128(hashes.as_flattened()));
    }

    /// A member of a sorted set.
    pub(crate) fn scored(&mut self, member: &[u8], score: f64) {
        self.entry(member, &comparable_score(score));
    }

    pub(super) fn digest(&self) -> [u128; 2] {
        [self.ordered.digest128(), self.unordered]
    }

    pub(super) fn add(&mut self, piece: Op) {
        match piece {
            Op::New(_) => *self = Self::default(),
            Op::Piece(_, _, bytes) => self.bytes(&bytes),
            Op::Fields(_, pairs) | Op::Vectors(_, pairs) => {
                pairs.as_chunks::<2>().0.iter().for_each(|pair| self.entry(&pair[0], &pair[1]))
            }
            Op::Members(_, members) => members.iter().for_each(|member| self.entry(member, b"")),
            Op::Scores(_, members) => members.iter().for_each(|(member, score)| self.scored(member, *score)),
            Op::Elements(_, elements) => elements.iter().for_each(|element| self.element(element)),
            Op::Deadline(..) => {}
        }
    }
}

/// Below this, two scores can be less than 2.2e-16 apart.
pub(crate) const SMALL_SCORE: f64 = 2.0;

/// A score as far as Kiwi keeps it: it has no infinite scores, and ignores changes below 2.2e-16.
pub(crate) fn comparable_score(score: f64) -> [u8; 8] {
    let score =
        if score.abs() < SMALL_SCORE { (score * 1e9).round() / 1e9 } else { score.clamp(f64::MIN, f64::MAX) };
    // Adding zero turns -0.0 into 0.0.
    (score + 0.0).to_be_bytes()
}

/// Reads all of Kiwi. Returns the fingerprint of the clients' keys, and the reserved keys.
pub(crate) async fn of_kiwi(
    client: &Arc<Client>,
    progress: &Arc<Progress>,
    directory: Arc<Path>,
) -> Result<(Fingerprint, Vec<Bytes>), ImportError> {
    let (scanner, mut fingerprint) =
        (Scanner::new(Arc::clone(client), Arc::clone(progress), directory), Fingerprint::default());
    let add = |read: KeyRead| {
        read.map(|found| found.iter().for_each(|(kind, key, content)| fingerprint.add(*kind, key, content)))
    };
    let reserved = scanner.for_each_key(&KINDS, KEYS_AT_ONCE, read_key, add).await?;
    Ok((fingerprint, reserved))
}

type KeyRead = Result<Option<(Kind, Bytes, KeyContent)>, ImportError>;

async fn read_key(scanner: Scanner, kind: Kind, key: Bytes) -> KeyRead {
    if matches!(kind, Kind::Set | Kind::SortedSet) {
        let members = scanner.number(if kind == Kind::Set { "SCARD" } else { "ZCARD" }, &key).await?;
        if let Some(content) = KeyContent::of_large_set(members.unsigned_abs()) {
            return Ok(Some((kind, key, content)));
        }
    }
    let (sender, mut pieces) = mpsc::channel(1);
    let mut content = KeyContent::default();
    let hash = async {
        while let Some(piece) = pieces.recv().await {
            content.add(piece);
        }
    };
    let (read, ()) = tokio::join!(scanner.key(kind, &key, sender), hash);
    read.map(|exists| exists.then_some((kind, key, content)))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::embedded::tests::around;

    #[test]
    fn only_sets_above_the_limit_are_verified_by_lookups() {
        assert_eq!(
            around(MAX_LISTED_MEMBERS).map(|len| KeyContent::of_large_set(len).is_some()),
            [false, false, true]
        );
    }
}
