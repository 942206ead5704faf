//! The active configuration. All components share it and read it on each use.

use std::sync::Arc;

use arc_swap::{ArcSwap, Guard};

use crate::config::ClusterConfig;

/// A shared handle to the active configuration. Cheap to clone.
#[derive(Clone, Debug)]
pub struct Live(Arc<ArcSwap<ClusterConfig>>);

impl Live {
    /// Wraps a validated configuration.
    pub fn new(config: ClusterConfig) -> Self {
        Self(Arc::new(ArcSwap::from_pointee(config)))
    }

    /// Returns the active configuration in a few nanoseconds. Hold the guard only briefly.
    pub fn load(&self) -> Guard<Arc<ClusterConfig>> {
        self.0.load()
    }

    /// Returns the active configuration as an `Arc` that may be held for longer.
    pub fn load_full(&self) -> Arc<ClusterConfig> {
        self.0.load_full()
    }

    /// Replaces the configuration. Only options that are [live](crate::options::ConfigOption::live) may differ.
    pub fn store(&self, config: ClusterConfig) {
        self.0.store(Arc::new(config));
    }
}

impl From<&ClusterConfig> for Live {
    fn from(config: &ClusterConfig) -> Self {
        Self::new(config.clone())
    }
}
