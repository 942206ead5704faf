//! Fingerprints of content, computed alike from Kiwi and from the index, to verify that both have the same.

use std::collections::HashSet;
use std::path::Path;
use std::sync::Arc;

use adapter_api::ImportError;
use adapter_api::keyspace::Kind;
use adapter_commands::command::adoption::Op;
use bytes::Bytes;
use xxhash_rust::xxh3::{Xxh3, xxh3_128};

use super::named::{NamedReader, short_string};
use super::scan::{Scanner, changed};
use super::{KEYS_AT_ONCE, KINDS};
use crate::kiwi::client::Client;
use crate::kiwi::progress::Progress;

/// Paging through a set takes Kiwi quadratic time, so the members of larger ones are looked up instead.
const MAX_LISTED_MEMBERS: u64 = 10_000;

/// A key as the index or Kiwi has it.
pub(super) struct Summary {
    pub(super) kind: Kind,
    pub(super) digest: [u128; 2],
    pub(super) deadline: Option<u64>,
}

/// The keys that are too large to be read like the others: long strings, and sets whose members are looked up.
pub(crate) struct LargeKeys {
    short_string: u64,
    /// The hashes of their names.
    names: HashSet<u128>,
}

impl LargeKeys {
    pub(crate) fn new(client: &Client) -> Self {
        Self { short_string: short_string(client.safe_reply()), names: HashSet::new() }
    }

    /// Adds a string of this many bytes, or a set of this many members, if that is large.
    pub(crate) fn note(&mut self, kind: Kind, key: &[u8], len: u64) {
        let is_large = match kind {
            Kind::String => len > self.short_string,
            _ => KeyContent::of_large_set(len).is_some(),
        };
        self.names.extend(is_large.then(|| xxh3_128(key)));
    }
}

/// The fingerprint of a set of keys, in any order.
#[derive(Debug, Default, PartialEq, Eq)]
pub(crate) struct Fingerprint {
    pub(crate) keys: u64,
    sum: u128,
}

impl Fingerprint {
    pub(crate) fn add(&mut self, kind: Kind, key: &[u8], digest: [u128; 2]) {
        let parts = digest.map(u128::to_be_bytes);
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

    pub(crate) fn digest(&self) -> [u128; 2] {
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
    large: &LargeKeys,
) -> Result<(Fingerprint, Vec<Bytes>), ImportError> {
    let scanner = Scanner::new(Arc::clone(client), Arc::clone(progress), directory).without_deadlines();
    let mut reader = NamedReader::new(scanner, KEYS_AT_ONCE);
    let (mut fingerprint, mut reserved) = (Fingerprint::default(), Vec::new());
    for kind in KINDS {
        let mut keys = reader.scanner.list(Some(kind)).await?;
        while let Some(page) = keys.next_page()? {
            let (mut unknown, mut known) = (Vec::new(), Vec::new());
            for key in page {
                match (kind, large.names.contains(&xxh3_128(&key))) {
                    (Kind::String, false) => unknown.push(key),
                    (Kind::Set | Kind::SortedSet, true) => {
                        let size = KeyContent::of_large_set(reader.scanner.count(kind, &key).await?);
                        fingerprint.add(kind, &key, size.unwrap_or_default().digest());
                    }
                    _ => known.push((key, kind.into())),
                }
            }
            let (summaries, findings) = reader.summarize(unknown, known).await?;
            if let Some(key) = findings.changed.first() {
                return Err(changed(key));
            }
            for (key, found) in summaries {
                fingerprint.add(found.kind, &key, found.digest);
            }
        }
        reserved.extend(keys.reserved);
    }
    Ok((fingerprint, reserved))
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
