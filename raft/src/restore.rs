//! Creates the data directory of a new cluster's node from a backup.
//!
//! Every member is restored from the same backup, with the same `cluster.members`. The backup becomes the node's
//! snapshot, which any kind of storage loads at the first start. The snapshot keeps its index, so that digests can be
//! compared, but gets term 0, so elections start at term 1. The old cluster's log IDs no longer apply, and the new
//! cluster has a different ID, so that old nodes are never accepted as members.
//!
//! The [`RESTORING`] marker file is created first and removed last, so an incomplete restore is detected.

use std::collections::BTreeSet;
use std::fs::{self, File};
use std::io::{self, Read};
use std::path::{Path, PathBuf};

use adapter::snapshot::{self, Digest, Header, with_header};
use adapter::{StorageError, durable_file};
use conf::ClusterConfig;
use openraft::{CommittedLeaderId, Membership};

use crate::applied_metadata::AppliedMetadata;
use crate::enrollment::members;
use crate::identity::{self, IdentityError, RESTORING, STANDALONE};
use crate::snapshot::files::{self, Files};
use crate::start_error::StartError;
use crate::types::{LogId, Members, StoredMembership};
use crate::version;

/// Present at the root of an otherwise empty file system.
const LOST_AND_FOUND: &str = "lost+found";

/// Why a backup cannot be restored.
#[derive(Debug, thiserror::Error)]
pub enum RestoreError {
    /// A node could not start with this configuration.
    #[error(transparent)]
    Start(#[from] StartError),
    /// The configured cluster ID is that of the backup's source cluster.
    #[error(
        "cluster.id is {0}, the id of the cluster that the backup comes from, whose nodes could contact the \
         new one. Set a different id, or none"
    )]
    SameCluster(String),
    /// The data directory is not empty.
    #[error(
        "{} is not empty: a backup must be restored to an empty directory. To replace a node's data, move \
         it away first",
        .0.display()
    )]
    NotEmpty(PathBuf),
    /// Reading the backup or writing its copy failed.
    #[error(transparent)]
    Storage(#[from] StorageError),
    /// The identity file cannot be created.
    #[error(transparent)]
    Identity(#[from] IdentityError),
    /// A file system operation failed.
    #[error("{}: {source}", path.display())]
    Io {
        /// The affected path.
        path: PathBuf,
        /// The underlying error.
        source: io::Error,
    },
}

/// A restore in progress.
pub struct Restore {
    directory: PathBuf,
    node: u64,
    cluster_id: String,
    /// The fingerprint of the backup and member list, identical on all members of the new cluster.
    origin: String,
    header: Header,
}

impl Restore {
    /// Checks that the configured data directory can be restored to, and writes the marker file. Removes the files of
    /// an unfinished attempt. `from` and `digest` are the backup's header and digest.
    pub fn begin(config: &ClusterConfig, from: &Header, digest: Digest) -> Result<Self, RestoreError> {
        let (cluster_id, origin, header) = if config.cluster.enabled {
            let members = members(config)?;
            let derived = derived_id(&members, from, digest);
            let id = match config.cluster.id.as_str() {
                "" => derived.clone(),
                id => id.to_owned(),
            };
            if id.as_bytes() == from.cluster_id {
                return Err(RestoreError::SameCluster(id));
            }
            let header = new_header(&members, &id, from)?;
            (id, derived, header)
        } else {
            let mut header = Header { cluster_id: Default::default(), ..from.clone() };
            header.applied.position.mark.clear();
            (STANDALONE.to_owned(), String::new(), header)
        };
        let restore = Self {
            directory: config.node.data_dir.clone(),
            node: config.own_id().max(1),
            cluster_id,
            origin,
            header,
        };
        restore.mark_begun()?;
        Ok(restore)
    }

    /// Returns the backup stream with its header rewritten for this node.
    pub fn stream<R: Read>(&self, backup: R) -> Result<impl Read + use<R>, StorageError> {
        with_header(backup, &self.header)
    }

    /// Stores the backup as a member's snapshot.
    pub fn lay_down(&self, backup: impl Read) -> Result<(), RestoreError> {
        let mark = AppliedMetadata::of(&self.header.applied.position).map_err(malformed)?;
        let path = self.directory.join("snapshots");
        let failed = |source| RestoreError::Io { path: path.clone(), source };
        let snapshots = Files::open(path.clone()).map_err(failed)?;
        let meta = files::meta(&mark);
        let file = snapshots.unfinished(&meta);
        let mut out = File::create(&file.path).map_err(failed)?;
        io::copy(&mut self.stream(backup)?, &mut out).map_err(failed)?;
        out.sync_all().map_err(failed)?;
        snapshots.publish(&meta, file).map_err(failed)
    }

    /// Writes the identity file and removes the marker. Returns the cluster ID, which is empty for a standalone node.
    pub fn finish(self) -> Result<String, RestoreError> {
        identity::create_restored(&self.directory, self.node, &self.cluster_id, &self.origin)?;
        let marker = self.directory.join(RESTORING);
        let failed = |source| RestoreError::Io { path: marker.clone(), source };
        fs::remove_file(&marker).map_err(failed)?;
        durable_file::sync_directory(&self.directory).map_err(failed)?;
        Ok(if self.cluster_id == STANDALONE { String::new() } else { self.cluster_id })
    }

    fn mark_begun(&self) -> Result<(), RestoreError> {
        let directory = &self.directory;
        let failed = |path: &Path| {
            let path = path.to_owned();
            move |source| RestoreError::Io { path, source }
        };
        durable_file::create_directory(directory).map_err(failed(directory))?;
        let entries = fs::read_dir(directory).map_err(failed(directory))?;
        let entries: Vec<_> = entries.collect::<Result<_, _>>().map_err(failed(directory))?;
        let marker = directory.join(RESTORING);
        // The marker is only created in an empty directory, so any other files belong to the attempt that created it.
        let began = marker.exists();
        for entry in entries {
            let (name, path) = (entry.file_name(), entry.path());
            if name == RESTORING || name == LOST_AND_FOUND {
                continue;
            }
            // A crash may have left the marker under its temporary name.
            if !began && name != format!("{RESTORING}.{}", durable_file::TEMP_EXTENSION).as_str() {
                return Err(RestoreError::NotEmpty(directory.clone()));
            }
            let removed = if path.is_dir() { fs::remove_dir_all(&path) } else { fs::remove_file(&path) };
            removed.map_err(failed(&path))?;
        }
        let text = b"A backup is being restored to this directory.\n";
        durable_file::write(&marker, text).map_err(failed(&marker))
    }
}

fn malformed(reason: impl ToString) -> StorageError {
    StorageError::Malformed { what: "snapshot", reason: reason.to_string() }
}

/// Derives a cluster ID that is identical on all members and differs between backups, and between releases, which would
/// start at different cluster versions.
fn derived_id(members: &Members, from: &Header, digest: Digest) -> String {
    let listed: Vec<String> = members.iter().map(|(id, peer)| format!("{id}={}", peer.raft)).collect();
    let source = format!(
        "restored {} {} {digest} for {} at {}",
        from.cluster_id.escape_ascii(),
        from.applied.position.index,
        listed.join(","),
        version::newest()
    );
    format!("{:032x}", xxhash_rust::xxh3::xxh3_128(source.as_bytes()))
}

/// The header of the new cluster's snapshot: the same data, at the same index, with other members.
fn new_header(members: &Members, cluster_id: &str, from: &Header) -> Result<Header, StorageError> {
    let log_id = LogId::new(CommittedLeaderId::new(0, 0), from.applied.position.index);
    let voters: BTreeSet<u64> = members.keys().copied().collect();
    let membership = Membership::new(vec![voters], members.clone());
    // The data uses the formats of the cluster version that wrote it. A standalone node records no cluster version, so
    // its data may use any format that this binary supports.
    let version = match from.applied.position.mark.is_empty() {
        true if from.version >= snapshot::Version::WithRevisions => version::newest(),
        true => version::FIRST,
        false => AppliedMetadata::of(&from.applied.position).map_err(malformed)?.version,
    };
    version::check(version).map_err(|error| malformed(error.to_string()))?;
    // A new cluster starts at the newest version. With older data, its leader raises the version through the log.
    let version = if version == version::PREVIOUS { version::newest() } else { version };
    let history = (version >= version::WITH_HISTORY).then_some(0);
    let mut mark = AppliedMetadata { applied: Some(log_id), version, history, ..AppliedMetadata::default() };
    mark.set_membership(StoredMembership::new(Some(log_id), membership));
    let mut header = Header { cluster_id: cluster_id.as_bytes().to_vec().into(), ..from.clone() };
    header.applied.position = mark.position().map_err(malformed)?;
    Ok(header)
}
