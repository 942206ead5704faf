//! The key prefixes that clients track in `BCAST` mode.

use std::collections::{BTreeMap, BTreeSet, HashMap};

use bytes::Bytes;

/// Prefixes grouped by length. Matching a key takes one lookup per distinct length, regardless of the number of
/// prefixes and connections.
#[derive(Default)]
pub(super) struct Prefixes(BTreeMap<usize, HashMap<Bytes, BTreeSet<u64>>>);

impl Prefixes {
    /// The number of distinct prefixes.
    pub(super) fn len(&self) -> usize {
        self.0.values().map(HashMap::len).sum()
    }

    /// Registers a connection for a prefix.
    pub(super) fn add(&mut self, prefix: Bytes, connection: u64) {
        self.0.entry(prefix.len()).or_default().entry(prefix).or_default().insert(connection);
    }

    /// Unregisters a connection from a prefix.
    pub(super) fn remove(&mut self, prefix: &Bytes, connection: u64) {
        let Some(equally_long) = self.0.get_mut(&prefix.len()) else { return };
        let Some(connections) = equally_long.get_mut(prefix) else { return };
        connections.remove(&connection);
        if connections.is_empty() {
            equally_long.remove(prefix);
        }
        if equally_long.is_empty() {
            self.0.remove(&prefix.len());
        }
    }

    /// The registered prefixes that match `key`.
    pub(super) fn of<'a>(&'a self, key: &'a [u8]) -> impl Iterator<Item = &'a Bytes> {
        let begins = |(length, prefixes): (&usize, &'a HashMap<Bytes, _>)| {
            prefixes.get_key_value(&key[..*length]).map(|(prefix, _)| prefix)
        };
        self.0.range(..=key.len()).filter_map(begins)
    }

    /// The connections registered for `prefix`.
    pub(super) fn connections(&self, prefix: &Bytes) -> impl Iterator<Item = u64> {
        self.0.get(&prefix.len()).and_then(|prefixes| prefixes.get(prefix)).into_iter().flatten().copied()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn key_matches_all_of_its_registered_prefixes() {
        let mut prefixes = Prefixes::default();
        for (prefix, connection) in [("", 1), ("user:", 2), ("user:", 3), ("user:1", 4), ("users", 5)] {
            prefixes.add(Bytes::from_static(prefix.as_bytes()), connection);
        }
        assert_eq!(prefixes.len(), 4);
        let of = |key: &str| prefixes.of(key.as_bytes()).cloned().collect::<Vec<_>>();
        assert_eq!(of("user:12"), ["", "user:", "user:1"]);
        assert_eq!(of("user"), [""]);
        let connections: Vec<u64> = prefixes.connections(&Bytes::from_static(b"user:")).collect();
        assert_eq!(connections, [2, 3]);
        for (prefix, connection) in [("user:", 2), ("user:", 3), ("", 1), ("none", 1)] {
            prefixes.remove(&Bytes::from_static(prefix.as_bytes()), connection);
        }
        assert_eq!(prefixes.of(b"user:12").collect::<Vec<_>>(), ["user:1"]);
    }
}
