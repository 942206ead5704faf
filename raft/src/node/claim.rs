//! Which node a process is, by its configuration and its data directory.
//!
//! | `cluster.members` | data directory | the node |
//! |---|---|---|
//! | not empty | any | is or was a founder |
//! | empty | has an identity | is a member of that cluster |
//! | empty | has none | is unclustered: it waits for `RAFT.CLUSTER INIT` or `JOIN`, or uses `cluster.join` |
//!
//! A [replacement] uses its stored identity, regardless of the configured id and members.

use conf::ClusterConfig;

use super::bootstrap;
use crate::enrollment::{Enrollment, EnrollmentKind, members, read, standalone_id};
use crate::identity::{Identity, IdentityError, STANDALONE};
use crate::repair::{corruption, refusal, replacement};
use crate::start_error::StartError;
use crate::types::Members;

/// Reads the node's enrollment from its configuration and data directory; `None` for an unclustered node.
pub(super) fn find(config: &ClusterConfig) -> Result<Option<Enrollment>, StartError> {
    let is_replacement = replacement::is_in(config)?;
    if !config.cluster.members.is_empty() && !is_replacement {
        let members = members(config)?;
        let identity = identity(config, &members)?;
        let (id, cluster_id) = (identity.node_id, identity.cluster_id);
        return Ok(Some(Enrollment { id, cluster_id, how: EnrollmentKind::Configured(members) }));
    }
    let Some(found) = Identity::load(&config.node.data_dir)? else { return Ok(None) };
    let id = if config.node.id == 0 || is_replacement { found.node_id } else { config.node.id };
    let wanted = if config.cluster.id.is_empty() { &found.cluster_id } else { &config.cluster.id };
    if id != found.node_id || *wanted != found.cluster_id || found.cluster_id == STANDALONE {
        return Err(IdentityError::Other {
            directory: config.node.data_dir.clone(),
            node_id: id,
            cluster_id: if found.cluster_id == STANDALONE { "(any)".to_owned() } else { wanted.clone() },
            found: Box::new(found),
        }
        .into());
    }
    let how = read(&config.node.data_dir, found.node_id, &config.advertised_raft())?;
    Ok(Some(Enrollment { id, cluster_id: found.cluster_id, how }))
}

/// Checks that the data directory belongs to the configured node, before anything in it is opened. An empty directory
/// is claimed, unless the node must first be admitted to a cluster. Standalone data and cluster data are never
/// interchangeable.
pub fn claim_data_dir(config: &ClusterConfig) -> Result<(), StartError> {
    if config.cluster.enabled {
        find(config).inspect_err(|error| corruption::note_failed_start(config, error))?;
        refusal::check(&config.node.data_dir)?;
    } else {
        Identity::load_or_create(&config.node.data_dir, standalone_id(config), STANDALONE)?;
    }
    Ok(())
}

/// The identity of the data directory. A cluster without a configured id keeps the one that it was given at its
/// first start, even if its members change.
fn identity(config: &ClusterConfig, members: &Members) -> Result<Identity, StartError> {
    let (data_dir, id) = (&config.node.data_dir, config.own_id());
    if !config.cluster.id.is_empty() {
        return Ok(Identity::load_or_create(data_dir, id, &config.cluster.id)?);
    }
    match Identity::load_or_create(data_dir, id, &bootstrap::cluster_id(members)) {
        Err(IdentityError::Other { found, .. }) if found.node_id == id && found.cluster_id != STANDALONE => {
            Ok(*found)
        }
        other => Ok(other?),
    }
}
