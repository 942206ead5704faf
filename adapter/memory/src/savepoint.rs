//! What a rollback restores.

use std::collections::BTreeMap;
use std::sync::Arc;

use super::content::{Content, StoredValue};

pub(super) type Databases = BTreeMap<u8, Arc<Content>>;

/// Copies of whatever has changed since the savepoint.
#[derive(Debug, Default)]
pub(super) struct Savepoint {
    keys: BTreeMap<(u8, Vec<u8>), Option<StoredValue>>,
    /// The databases before the first flush or swap. They cover all later changes.
    databases: Option<Databases>,
}

impl Savepoint {
    pub(super) fn save_key(&mut self, databases: &Databases, database: u8, key: &[u8]) {
        if self.databases.is_none() {
            self.keys
                .entry((database, key.to_vec()))
                .or_insert_with(|| databases.get(&database)?.get(key).cloned());
        }
    }

    pub(super) fn save_all(&mut self, databases: &Databases) {
        self.databases.get_or_insert_with(|| databases.clone());
    }

    pub(super) fn restore(self, databases: &mut Databases) {
        if let Some(saved) = self.databases {
            *databases = saved;
        }
        for ((database, key), stored) in self.keys {
            let content = Arc::make_mut(databases.entry(database).or_default());
            match stored {
                Some(stored) => content.put(&key, stored),
                None => drop(content.take(&key)),
            }
        }
    }
}
