//! A new cluster raises its version by itself, also if its founders restart before they have done so.
//!
//! A founder records the newest version that it knows. A later release ignores that record, so an upgrade is still
//! finalized only by an operator.

use std::path::Path;

use adapter::durable_file;

use crate::start_error::{StartError, failed};
use crate::version;

pub(crate) const FILE: &str = "founded";

/// Records that this node forms a new cluster.
pub(super) fn note(data_dir: &Path) -> Result<(), StartError> {
    durable_file::write(&data_dir.join(FILE), version::newest().to_string().as_bytes())
        .map_err(failed(data_dir))
}

/// Whether this release has formed the cluster, which has not reached its version yet.
pub(super) fn is_unfinished(data_dir: &Path, cluster_version: u16) -> bool {
    let newest = version::newest();
    cluster_version < newest
        && std::fs::read_to_string(data_dir.join(FILE)).is_ok_and(|text| text.parse() == Ok(newest))
}
