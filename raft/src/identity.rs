//! The node, cluster and log that a data directory belongs to.
//!
//! A node started on the data of another node or cluster could vote twice in one term or introduce foreign log entries.
//! The `identity` file therefore records the owner, and other nodes refuse the directory. It also records the
//! [`DataId`] of the Raft log, so that a missing or replaced log is detected.
//!
//! | Version | Fields |
//! |---|---|
//! | 1 | node ID, cluster ID, creation time |
//! | 2 | also the log's data ID, once assigned, and the fingerprint of the restored backup |
//!
//! A version 1 file is upgraded to version 2 when the log is assigned its ID.

use std::io;
use std::path::{Path, PathBuf};
use std::time::{SystemTime, UNIX_EPOCH};

use serde::{Deserialize, Serialize};

use crate::data_id::{DataId, NoDataId};
use crate::types::NodeId;
use adapter::durable_file;

/// The placeholder cluster ID of a standalone node. The space makes it invalid as a real cluster ID.
pub(crate) const STANDALONE: &str = "(stand alone)";

const FILE: &str = "identity";
/// Records how far the Raft log is known to have reached; see [`crate::log_store`].
pub(crate) const EXTENT_FILE: &str = "log-extent";
/// A marker file that exists while a backup is being restored into the directory.
pub(crate) const RESTORING: &str = "restoring";
/// A marker file that exists while the directory is being recovered into a single-node cluster.
pub(crate) const RECOVERING: &str = "recovering";
const VERSION: u32 = 2;

/// The owner of a data directory.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Identity {
    /// The node's id.
    pub node_id: NodeId,
    /// The cluster's id.
    pub cluster_id: String,
    /// When the directory was first used, Unix seconds.
    pub created: u64,
    /// The ID of the directory's log. `None` until one is assigned.
    pub data: Option<DataId>,
    /// The fingerprint of the backup that the data was restored from, shared by all members of the new cluster. Empty
    /// if the data was not restored.
    pub origin: String,
    /// The file format version. Version 1 has no data ID even if the directory has a log.
    pub version: u32,
}

/// What is wrong with an identity file.
#[derive(Debug, thiserror::Error)]
pub enum Damage {
    /// The file is not UTF-8.
    #[error("it is not text")]
    NotText,
    /// The file does not match the schema of its version.
    #[error("{}", .0.message())]
    Form(#[from] toml::de::Error),
    /// The version is 0, which is invalid.
    #[error("it has the version 0")]
    NoVersion,
    /// The data ID is malformed.
    #[error(transparent)]
    DataId(#[from] NoDataId),
    /// The checksum does not match.
    #[error("its checksum does not match")]
    Checksum,
}

/// The directory cannot be used. Nothing in it was changed.
#[derive(Debug, thiserror::Error)]
pub enum IdentityError {
    /// The directory belongs to another node or cluster.
    #[error(
        "data directory {} belongs to node {} of cluster {}; this is node {node_id} of cluster {cluster_id}",
        directory.display(), found.node_id, found.cluster_id
    )]
    Other {
        /// The data directory.
        directory: PathBuf,
        /// The identity stored in the directory.
        found: Box<Identity>,
        /// This node's ID.
        node_id: NodeId,
        /// This node's cluster ID.
        cluster_id: String,
    },
    /// The identity file is corrupt.
    #[error("{} is damaged: {reason}; restore it, or restart this node with an empty data directory and a new id", path.display())]
    Damaged {
        /// The identity file.
        path: PathBuf,
        /// The kind of corruption.
        reason: Damage,
    },
    /// The file was written by a newer binary.
    #[error("{} has format version {found}; this binary supports versions up to {VERSION}", path.display())]
    Version {
        /// The identity file.
        path: PathBuf,
        /// The file's format version.
        found: u32,
    },
    /// The directory has a log but no identity file, so the log's owner is unknown.
    #[error("data directory {} holds a Raft log and no identity file: it is damaged, or does not belong to \
         raft-proxy", directory.display())]
    Missing {
        /// The data directory.
        directory: PathBuf,
    },
    /// A restore into the directory did not finish.
    #[error("data directory {} is half restored from a backup: run raft-proxy restore again to start over", directory.display())]
    HalfRestored {
        /// The data directory.
        directory: PathBuf,
    },
    /// A recovery of the directory did not finish.
    #[error("data directory {} is half recovered: run raft-proxy recover again to resume", directory.display())]
    HalfRecovered {
        /// The data directory.
        directory: PathBuf,
    },
    /// A file system operation failed.
    #[error("{} cannot be {what}: {source}", path.display())]
    Io {
        /// The operation: `read`, `created` or `written`.
        what: &'static str,
        /// The affected path.
        path: PathBuf,
        /// The underlying error.
        source: io::Error,
    },
}

/// File format version 2.
#[derive(Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
struct Stored {
    version: u32,
    node_id: NodeId,
    cluster_id: String,
    created: u64,
    #[serde(default, skip_serializing_if = "String::is_empty")]
    data_id: String,
    #[serde(default, skip_serializing_if = "String::is_empty")]
    origin: String,
    /// CRC-32C of the other values, see [`checksum`].
    crc: u32,
}

/// File format version 1.
#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct StoredV1 {
    #[serde(rename = "version")]
    _version: u32,
    node_id: NodeId,
    cluster_id: String,
    created: u64,
    crc: u32,
}

/// The field common to all format versions.
#[derive(Deserialize)]
struct Versioned {
    version: u32,
}

impl Identity {
    /// The identity of a directory; none if it has none.
    pub(crate) fn load(directory: &Path) -> Result<Option<Self>, IdentityError> {
        if directory.join(RESTORING).exists() {
            return Err(IdentityError::HalfRestored { directory: directory.to_owned() });
        }
        if directory.join(RECOVERING).exists() {
            return Err(IdentityError::HalfRecovered { directory: directory.to_owned() });
        }
        Self::read(directory)
    }

    /// Like `load`, but ignores an unfinished restore or recovery.
    pub(crate) fn read(directory: &Path) -> Result<Option<Self>, IdentityError> {
        let path = directory.join(FILE);
        match std::fs::read_to_string(&path) {
            Ok(text) => parse(&path, &text).map(Some),
            Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(None),
            Err(error) if error.kind() == io::ErrorKind::InvalidData => {
                Err(IdentityError::Damaged { path, reason: Damage::NotText })
            }
            Err(source) => Err(IdentityError::Io { what: "read", path, source }),
        }
    }

    /// Checks that the directory belongs to this node and cluster. Durably creates the directory and its identity if
    /// they do not exist.
    pub(crate) fn load_or_create(
        directory: &Path,
        node_id: NodeId,
        cluster_id: &str,
    ) -> Result<Self, IdentityError> {
        let Some(found) = Self::load(directory)? else { return create(directory, node_id, cluster_id) };
        if found.node_id != node_id || found.cluster_id != cluster_id {
            let (directory, cluster_id) = (directory.to_owned(), cluster_id.to_owned());
            return Err(IdentityError::Other { directory, found: Box::new(found), node_id, cluster_id });
        }
        Ok(found)
    }
}

/// Durably writes this node's identity to a directory that has none.
pub(crate) fn create(directory: &Path, node_id: NodeId, cluster_id: &str) -> Result<Identity, IdentityError> {
    create_restored(directory, node_id, cluster_id, "")
}

/// Like `create`, for a directory restored from the backup with the fingerprint `origin`.
pub(crate) fn create_restored(
    directory: &Path,
    node_id: NodeId,
    cluster_id: &str,
    origin: &str,
) -> Result<Identity, IdentityError> {
    if ["log", EXTENT_FILE].iter().any(|name| directory.join(name).exists()) {
        return Err(IdentityError::Missing { directory: directory.to_owned() });
    }
    let created = SystemTime::now().duration_since(UNIX_EPOCH).map_or(0, |since| since.as_secs());
    let (cluster_id, origin) = (cluster_id.to_owned(), origin.to_owned());
    replace(directory, Identity { node_id, cluster_id, created, data: None, origin, version: VERSION })
}

/// Durably records the log's data ID, upgrading the file to the current version.
pub(crate) fn set_data(
    directory: &Path,
    identity: Identity,
    data: DataId,
) -> Result<Identity, IdentityError> {
    replace(directory, Identity { data: Some(data), ..identity })
}

/// Durably writes the identity file, replacing any existing one.
pub(crate) fn replace(directory: &Path, identity: Identity) -> Result<Identity, IdentityError> {
    let failed = |what, path: &Path| {
        let path = path.to_owned();
        move |source| IdentityError::Io { what, path, source }
    };
    durable_file::create_directory(directory).map_err(failed("created", directory))?;
    let identity = Identity { version: VERSION, ..identity };
    let path = directory.join(FILE);
    let text = render(&identity).map_err(io::Error::other).map_err(failed("written", &path))?;
    durable_file::write(&path, text.as_bytes()).map_err(failed("written", &path))?;
    Ok(identity)
}

fn render(identity: &Identity) -> Result<String, toml::ser::Error> {
    let crc = checksum(identity);
    let Identity { node_id, cluster_id, created, data, origin, version } = identity.clone();
    let data_id = data.map(|data| data.to_string()).unwrap_or_default();
    let stored = toml::to_string(&Stored { version, node_id, cluster_id, created, data_id, origin, crc })?;
    Ok(format!(
        "# Whose data directory this is. Not to be edited, and not to be copied to another one.\n{stored}"
    ))
}

fn parse(path: &Path, text: &str) -> Result<Identity, IdentityError> {
    let damaged = |reason: Damage| IdentityError::Damaged { path: path.to_owned(), reason };
    let Versioned { version } = toml::from_str(text).map_err(|error| damaged(error.into()))?;
    let (identity, crc) = match version {
        0 => Err(Damage::NoVersion),
        1 => toml::from_str::<StoredV1>(text).map(upgraded).map_err(Damage::from),
        VERSION => read_stored(text),
        _ => return Err(IdentityError::Version { path: path.to_owned(), found: version }),
    }
    .map_err(damaged)?;
    if checksum(&identity) != crc { Err(damaged(Damage::Checksum)) } else { Ok(identity) }
}

fn read_stored(text: &str) -> Result<(Identity, u32), Damage> {
    let stored: Stored = toml::from_str(text)?;
    let Stored { version, node_id, cluster_id, created, data_id, origin, crc } = stored;
    let data = if data_id.is_empty() { None } else { Some(data_id.parse()?) };
    Ok((Identity { node_id, cluster_id, created, data, origin, version }, crc))
}

/// Converts a version 1 file to an identity and its stored checksum.
fn upgraded(StoredV1 { node_id, cluster_id, created, crc, .. }: StoredV1) -> (Identity, u32) {
    (Identity { node_id, cluster_id, created, data: None, origin: String::new(), version: 1 }, crc)
}

fn checksum(identity: &Identity) -> u32 {
    let Identity { node_id, cluster_id, created, data, origin, version } = identity;
    let text = match (version, data) {
        (1, _) => format!("{node_id} {created} {cluster_id}"),
        (_, None) => format!("{node_id} {created} {cluster_id} - {origin}"),
        (_, Some(data)) => format!("{node_id} {created} {cluster_id} {data} {origin}"),
    };
    crc32c::crc32c(text.as_bytes())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_directory_stays_with_the_node_that_first_used_it() {
        let parent = tempfile::tempdir().unwrap();
        let directory = parent.path().join("new/deep");
        let first = Identity::load_or_create(&directory, 1, "ab12").unwrap();
        assert_eq!(Identity::load_or_create(&directory, 1, "ab12").unwrap(), first);
    }

    #[test]
    fn another_node_or_cluster_is_refused_with_both_names_and_nothing_is_written() {
        let directory = tempfile::tempdir().unwrap();
        Identity::load_or_create(directory.path(), 2, "ab12").unwrap();
        let before = std::fs::read(directory.path().join(FILE)).unwrap();
        for (node_id, cluster_id) in [(1, "ab12"), (2, "cd34")] {
            let error =
                Identity::load_or_create(directory.path(), node_id, cluster_id).unwrap_err().to_string();
            let expected = format!(
                "data directory {} belongs to node 2 of cluster ab12; this is node {node_id} of cluster {cluster_id}",
                directory.path().display()
            );
            assert_eq!(error, expected);
        }
        assert_eq!(std::fs::read(directory.path().join(FILE)).unwrap(), before);
        assert_eq!(std::fs::read_dir(directory.path()).unwrap().count(), 1);
    }

    #[test]
    fn a_corrupt_file_is_refused_and_left_unchanged() {
        let directory = tempfile::tempdir().unwrap();
        Identity::load_or_create(directory.path(), 2, "ab12").unwrap();
        let path = directory.path().join(FILE);
        let good = std::fs::read_to_string(&path).unwrap();
        let edited = good.replace("node_id = 2", "node_id = 3");
        let cut = good[..good.len() / 2].to_owned();
        let more = format!("{good}color = 1\n");
        for bad in [edited.into_bytes(), cut.into_bytes(), more.into_bytes(), Vec::new(), vec![0xff; 40]] {
            std::fs::write(&path, &bad).unwrap();
            let error = Identity::load_or_create(directory.path(), 2, "ab12").unwrap_err();
            assert!(matches!(error, IdentityError::Damaged { .. }), "{error}");
            assert_eq!(std::fs::read(&path).unwrap(), bad);
        }
    }

    #[test]
    fn a_newer_version_is_not_reported_as_corruption() {
        let directory = tempfile::tempdir().unwrap();
        std::fs::write(directory.path().join(FILE), "version = 3\nsomething = \"new\"\n").unwrap();
        let error = Identity::load_or_create(directory.path(), 2, "ab12").unwrap_err();
        assert!(matches!(error, IdentityError::Version { found: 3, .. }), "{error}");
    }

    #[test]
    fn a_log_or_extent_file_without_an_identity_is_refused() {
        for left in ["log", EXTENT_FILE] {
            let directory = tempfile::tempdir().unwrap();
            std::fs::create_dir(directory.path().join(left)).unwrap();
            let error = Identity::load_or_create(directory.path(), 2, "ab12").unwrap_err();
            assert!(matches!(error, IdentityError::Missing { .. }), "{error}");
            assert!(!directory.path().join(FILE).exists());
        }
    }

    /// The exact contents of a version 1 file.
    const V1: &str = "# Whose data directory this is. Written once; not to be edited.\nversion = 1\nnode_id = 2\n\
        cluster_id = \"ab12\"\ncreated = 1764196021\ncrc = 1690879156\n";

    #[test]
    fn a_version_1_file_is_read_and_upgraded_to_version_2() {
        let directory = tempfile::tempdir().unwrap();
        std::fs::write(directory.path().join(FILE), V1).unwrap();
        let old = Identity::load_or_create(directory.path(), 2, "ab12").unwrap();
        assert_eq!((old.version, old.created, old.data), (1, 1_764_196_021, None));
        let kept = std::fs::read_to_string(directory.path().join(FILE)).unwrap();
        assert_eq!(kept, V1, "reading changes nothing");
        let data = DataId(7);
        set_data(directory.path(), old, data).unwrap();
        let new = Identity::load_or_create(directory.path(), 2, "ab12").unwrap();
        assert_eq!((new.version, new.created, new.data), (2, 1_764_196_021, Some(data)));
        std::fs::write(directory.path().join(FILE), V1.replace("node_id = 2", "node_id = 3")).unwrap();
        let error = Identity::load_or_create(directory.path(), 3, "ab12").unwrap_err();
        assert!(matches!(error, IdentityError::Damaged { .. }), "{error}");
    }

    #[test]
    fn the_identity_keeps_the_backup_fingerprint() {
        let directory = tempfile::tempdir().unwrap();
        let made = create_restored(directory.path(), 2, "ab12", "f00d").unwrap();
        let made = set_data(directory.path(), made, DataId(9)).unwrap();
        assert_eq!(Identity::load(directory.path()).unwrap(), Some(made.clone()));
        assert_eq!((made.origin.as_str(), made.data), ("f00d", Some(DataId(9))));
    }
}
