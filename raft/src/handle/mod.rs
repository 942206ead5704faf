//! The interface that the proxy uses: writes, read barriers, status and administration.

mod admin;
mod backup;
mod data;

use std::sync::Arc;

pub use self::admin::AdminService;
pub use self::backup::BackupService;
pub use self::data::DataService;
use crate::applied_metadata::AppliedMetadata;
pub use crate::membership::change::{Change, ChangeError};
use crate::types::NodeId;
pub use crate::voided::decision::{VoidTarget, Voided};

/// Where a client's command for the leader goes.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Lead {
    /// This node leads.
    Here,
    /// Another node is the leader and serves clients at this `host:port`.
    At(String),
    /// The leader is unknown or in doubt, so the command waits here for one.
    Unsure,
}

/// The three services of a node as one trait object.
pub trait Service: DataService + AdminService + BackupService {}

impl<T: DataService + AdminService + BackupService> Service for T {}

/// Access to the storage of a cluster member or a standalone node. Cheap to clone.
pub struct Handle(Arc<dyn Service>);

impl Clone for Handle {
    fn clone(&self) -> Self {
        Self(Arc::clone(&self.0))
    }
}

impl Handle {
    /// Wraps a service.
    pub fn new(service: Arc<dyn Service>) -> Self {
        Self(service)
    }

    /// The ids of all nodes that were ever members, as far as this node has applied the log.
    pub fn used_ids(&self) -> Vec<NodeId> {
        let mark = AppliedMetadata::of(&self.adapter().applied().position);
        mark.map_or_else(|_| Vec::new(), |mark| mark.used.into_iter().collect())
    }
}

impl std::ops::Deref for Handle {
    type Target = dyn Service;

    fn deref(&self) -> &Self::Target {
        &*self.0
    }
}
