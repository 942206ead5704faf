//! Finds a part of a running node by the node's data directory. Tests run several nodes in one process.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex, PoisonError, Weak};

/// One value for each data directory, for as long as its owner keeps it.
pub(crate) struct ByDirectory<T>(Mutex<BTreeMap<PathBuf, Weak<T>>>);

impl<T> ByDirectory<T> {
    pub(crate) const fn new() -> Self {
        Self(Mutex::new(BTreeMap::new()))
    }

    pub(crate) fn insert(&self, data_dir: &Path, value: T) -> Arc<T> {
        let value = Arc::new(value);
        let mut all = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        all.retain(|_, other| other.strong_count() > 0);
        all.insert(data_dir.to_owned(), Arc::downgrade(&value));
        value
    }

    pub(crate) fn get(&self, data_dir: &Path) -> Option<Arc<T>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner).get(data_dir)?.upgrade()
    }
}
