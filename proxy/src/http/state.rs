//! State shared by the HTTP handlers.

use std::sync::{Arc, OnceLock};

use conf::Live;

use super::console::repeats::Repeats;
use super::timeline::Timeline;
use crate::metrics::Registry;
use crate::shared::Shared;

pub(super) struct State {
    /// The current configuration.
    pub(super) config: Live,
    pub(super) registry: Arc<Registry>,
    /// The node, once it has started.
    pub(super) node: OnceLock<Arc<Shared>>,
    /// The cluster events that the node has observed.
    pub(super) timeline: Timeline,
    /// The console's latest changes.
    pub(super) repeats: Repeats,
}
