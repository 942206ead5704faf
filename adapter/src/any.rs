//! The way in which release a43e7de opens a storage. It forwards to [`open`](crate::open).

use std::ops::Deref;
use std::sync::Arc;

use adapter_api::{Adapter, OpenError};

/// The configured storage.
pub struct AnyAdapter(Arc<dyn Adapter>);

impl AnyAdapter {
    /// Opens the configured storage. Must be called on a tokio runtime.
    pub fn open(config: &conf::ClusterConfig) -> Result<Self, OpenError> {
        crate::open(config).map(Self)
    }
}

impl Deref for AnyAdapter {
    type Target = dyn Adapter;

    fn deref(&self) -> &Self::Target {
        &*self.0
    }
}
