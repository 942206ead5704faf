//! The tracking table: which connections have read each key.
//!
//! As in Redis, keys are tracked by name across databases, and an invalidated key is dropped until it is read again.
//! Entries of closed connections are swept once they exceed half of the table, so the amortized cost of closing a
//! connection is proportional to its own entries.

use std::collections::HashMap;

use indexmap::IndexMap;
use smallvec::SmallVec;

/// The maximum number of keys evicted per call, because the limit may have been lowered sharply.
const MAX_EVICTED: usize = 100;

/// Sorted connection numbers.
pub(super) type Connections = SmallVec<u64, 2>;
type Keys = IndexMap<Box<[u8]>, Connections>;

/// A key evicted from the table, and the connections that must invalidate it.
pub(super) struct Evicted {
    pub(super) key: Box<[u8]>,
    pub(super) connections: Connections,
}

/// Maps each tracked key to the connections that have read it.
#[derive(Default)]
pub(super) struct Table {
    keys: Keys,
    /// The number of keys of each open connection.
    present: HashMap<u64, usize>,
    /// The number of (key, connection) pairs.
    items: usize,
    /// The number of pairs whose connection has closed.
    gone: usize,
    is_swept: bool,
}

impl Table {
    /// The number of keys, and of (key, connection) pairs.
    pub(super) fn size(&self) -> (usize, usize) {
        (self.keys.len(), self.items)
    }

    /// Tracks a key for a connection. Evicts random keys to stay within `most`; 0 means unlimited.
    pub(super) fn add(&mut self, key: &[u8], connection: u64, most: usize, evicted: &mut Vec<Evicted>) {
        if let Some(connections) = self.keys.get_mut(key) {
            let Err(at) = connections.binary_search(&connection) else { return };
            connections.insert(at, connection);
        } else {
            if most > 0 {
                self.evict(most - 1, evicted);
            }
            self.keys.insert(key.into(), SmallVec::from(&[connection]));
        }
        *self.present.entry(connection).or_default() += 1;
        self.items += 1;
    }

    /// Evicts one batch of random keys, down to `most`. Returns whether the table is still too large.
    pub(super) fn evict(&mut self, most: usize, evicted: &mut Vec<Evicted>) -> bool {
        for _ in 0..MAX_EVICTED {
            if self.keys.len() <= most {
                break;
            }
            let chosen = rand::random_range(0..self.keys.len());
            let Some((key, connections)) = self.keys.swap_remove_index(chosen) else { break };
            self.forget(&connections);
            evicted.push(Evicted { key, connections });
        }
        self.keys.len() > most
    }

    /// Removes and returns the connections that track a changed key. `quiet` is the writer, if it has `NOLOOP`: it
    /// stays registered for the next change by another client.
    pub(super) fn take(&mut self, key: &[u8], quiet: Option<u64>) -> Connections {
        let Some(connections) = self.keys.get_mut(key) else { return Connections::new() };
        let kept = quiet.filter(|quiet| connections.binary_search(quiet).is_ok());
        let mut taken = std::mem::take(connections);
        match kept {
            Some(kept) => {
                taken.retain(|connection| *connection != kept);
                connections.push(kept);
            }
            None => {
                self.keys.swap_remove(key);
            }
        }
        self.forget(&taken);
        taken
    }

    /// Empties the table and returns its contents.
    pub(super) fn clear(&mut self) -> Keys {
        self.present.values_mut().for_each(|count| *count = 0);
        (self.items, self.gone) = (0, 0);
        std::mem::take(&mut self.keys)
    }

    /// Marks a connection as closed. Returns whether the caller should start a sweep.
    pub(super) fn leave(&mut self, connection: u64) -> bool {
        self.gone += self.present.remove(&connection).unwrap_or(0);
        let begins = !self.is_swept && self.gone * 2 > self.items;
        self.is_swept |= begins;
        begins
    }

    /// Removes closed connections from up to `some` keys before position `from`. Returns where to continue, if
    /// anywhere.
    ///
    /// It runs backwards, because a removal swaps in the last key, which must already have been visited.
    pub(super) fn sweep(&mut self, from: usize, some: usize) -> Option<usize> {
        let end = from.min(self.keys.len());
        let begin = end.saturating_sub(some);
        for index in (begin..end).rev() {
            let Some((_, connections)) = self.keys.get_index_mut(index) else { continue };
            let before = connections.len();
            connections.retain(|connection| self.present.contains_key(connection));
            let removed = before - connections.len();
            (self.items, self.gone) = (self.items - removed, self.gone.saturating_sub(removed));
            if connections.is_empty() {
                self.keys.swap_remove_index(index);
            }
        }
        self.is_swept = begin > 0;
        self.is_swept.then_some(begin)
    }

    /// Updates the counts after these connections were removed from a key.
    fn forget(&mut self, connections: &[u64]) {
        self.items -= connections.len();
        for connection in connections {
            match self.present.get_mut(connection) {
                Some(count) => *count = count.saturating_sub(1),
                None => self.gone = self.gone.saturating_sub(1),
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn table(read: &[(&str, u64)]) -> Table {
        let mut table = Table::default();
        for (key, connection) in read {
            table.add(key.as_bytes(), *connection, 0, &mut Vec::new());
        }
        table
    }

    #[test]
    fn key_is_invalidated_once_per_reader() {
        let mut table = table(&[("a", 2), ("a", 1), ("a", 2), ("b", 2)]);
        assert_eq!(table.size(), (2, 3));
        assert_eq!(table.take(b"a", None)[..], [1, 2]);
        assert!(table.take(b"a", None).is_empty() && table.take(b"none", None).is_empty());
        assert_eq!(table.size(), (1, 1));
    }

    #[test]
    fn noloop_writer_stays_registered_for_the_next_change() {
        let mut table = table(&[("a", 1), ("a", 2), ("b", 1)]);
        assert_eq!(table.take(b"a", Some(2))[..], [1]);
        assert_eq!(table.take(b"b", Some(2))[..], [1]);
        assert_eq!(table.take(b"a", None)[..], [2]);
        assert_eq!(table.size(), (0, 0));
    }

    #[test]
    fn full_table_evicts_keys_and_returns_them() {
        let (mut table, mut evicted) = (table(&[("a", 1), ("b", 1)]), Vec::new());
        table.add(b"a", 2, 2, &mut evicted);
        assert!(evicted.is_empty(), "it is there already");
        table.add(b"c", 1, 2, &mut evicted);
        assert_eq!((evicted.len(), table.size().0), (1, 2));
        table.add(b"d", 1, 1, &mut evicted);
        assert_eq!((evicted.len(), table.size()), (3, (1, 1)));
    }

    #[test]
    fn closed_connections_are_swept_once_they_exceed_half_of_the_table() {
        let keys: Vec<String> = (0..100).map(|number| number.to_string()).collect();
        let mut table = Table::default();
        for (number, key) in keys.iter().enumerate() {
            table.add(key.as_bytes(), 1 + (number % 4) as u64, 0, &mut Vec::new());
            table.add(b"shared", 1 + (number % 4) as u64, 0, &mut Vec::new());
        }
        assert!(!table.leave(1) && !table.leave(2));
        assert!(table.leave(3));
        let mut from = usize::MAX;
        while let Some(next) = table.sweep(from, 7) {
            from = next;
        }
        assert_eq!((table.size(), table.gone), ((26, 26), 0));
        assert!(table.leave(4) && table.sweep(usize::MAX, 100).is_none());
        assert_eq!(table.size(), (0, 0));
    }

    #[test]
    fn one_call_evicts_a_limited_number_of_keys() {
        for n in MAX_EVICTED - 1..=MAX_EVICTED + 1 {
            let (mut table, mut evicted) = (Table::default(), Vec::new());
            (0..=n).for_each(|key| table.add(&key.to_be_bytes(), 1, 0, &mut evicted));
            assert_eq!((table.evict(1, &mut evicted), evicted.len()), (n > MAX_EVICTED, n.min(MAX_EVICTED)));
        }
    }
}
