//! The demo's directory. One demo uses it at a time, and resumes any cluster that an earlier run left in it.

use std::fs::{self, File, TryLockError};
use std::net::TcpListener;
use std::path::{Path, PathBuf};

use conf::ClusterConfig;

use crate::cli::failure::Failure;

/// The default number of nodes.
const NODES: u16 = 3;

/// A locked demo directory. Dropping it releases the lock, and deletes the directory if it is temporary.
pub(super) struct Directory {
    path: PathBuf,
    _lock: File,
    _temporary: Option<tempfile::TempDir>,
}

impl Directory {
    /// Creates the directory if needed, and locks it.
    pub(super) fn open(wanted: Option<PathBuf>) -> Result<Self, Failure> {
        let (path, temporary) = match wanted {
            Some(path) => {
                // An existing directory may have other uses, so only the files created in it are made private.
                fs::create_dir_all(&path).map_err(Failure::because(path.display()))?;
                (path.canonicalize().map_err(Failure::because(path.display()))?, None)
            }
            None => {
                let made = tempfile::Builder::new().prefix("raft-proxy-demo-").tempdir();
                let made = made.map_err(Failure::because("cannot create a temporary directory"))?;
                (made.path().to_path_buf(), Some(made))
            }
        };
        let name = path.join("lock");
        let lock = File::options().create(true).truncate(false).write(true).open(&name);
        let lock = lock.map_err(Failure::because(name.display()))?;
        match lock.try_lock() {
            Ok(()) => Ok(Self { path, _lock: lock, _temporary: temporary }),
            Err(TryLockError::WouldBlock) => Err(Failure::Usage(format!(
                "another demo runs in {}: stop it, or give another directory with --dir",
                path.display()
            ))),
            Err(TryLockError::Error(error)) => Err(Failure::because(name.display())(error)),
        }
    }

    pub(super) fn path(&self) -> &Path {
        &self.path
    }

    /// Returns the nodes per shard, the shards and the backend: those of the existing cluster, or else the requested ones.
    pub(super) fn shape(
        &self,
        nodes: Option<u16>,
        shards: Option<u16>,
        backend: Option<&str>,
    ) -> Result<(u16, u16, String), Failure> {
        let earlier = self.earlier()?;
        let Some(first) = earlier.first() else {
            let backend = backend.unwrap_or_else(|| conf::Storage::default().kind.name());
            return Ok((nodes.unwrap_or(NODES), shards.unwrap_or(1), backend.to_owned()));
        };
        let dir = self.path.display();
        let size = |len: usize| u16::try_from(len).unwrap_or(u16::MAX).max(1);
        let count = size(first.cluster.members.len().min(earlier.len()));
        let groups = size(earlier.len()) / count;
        if let Some(shards) = shards.filter(|shards| *shards != groups) {
            return Err(Failure::Usage(format!(
                "{dir} holds {groups} shards, which --shards {shards} does not change: leave it out, or give another \
                 directory with --dir"
            )));
        }
        if let Some(nodes) = nodes.filter(|nodes| *nodes != count) {
            return Err(Failure::Usage(format!(
                "{dir} holds a cluster of {count}, which --nodes {nodes} does not change: leave it out, \
                 give another directory with --dir, or add and remove nodes as described in \
                 docs/membership.md"
            )));
        }
        let kind = first.storage.kind.name();
        if let Some(backend) = backend.filter(|backend| *backend != kind) {
            return Err(Failure::Usage(format!(
                "{dir} holds a cluster whose storage is {kind}, not {backend}: leave --backend out, or give another \
                 directory with --dir"
            )));
        }
        for config in &earlier {
            let (id, raft) = (config.node.id, config.listen.raft);
            if let Err(error) = TcpListener::bind(raft) {
                return Err(Failure::Usage(format!(
                    "node {id} of {dir} seems to be still running ({raft}: {error}): stop it first"
                )));
            }
        }
        Ok((count, groups, kind.to_owned()))
    }

    /// The configurations that an earlier demo has written.
    fn earlier(&self) -> Result<Vec<ClusterConfig>, Failure> {
        let paths = (1..).map(|id| node_dir(&self.path, id).join("cluster.conf"));
        let mut found = Vec::new();
        for path in paths.take_while(|path| path.exists()) {
            let text = fs::read_to_string(&path).map_err(Failure::because(path.display()))?;
            found.push(conf::load(Some((&path, &text)), |_| None, &[])?.config);
        }
        Ok(found)
    }
}

/// A node's subdirectory.
pub(super) fn node_dir(dir: &Path, id: u16) -> PathBuf {
    dir.join(format!("node{id}"))
}
