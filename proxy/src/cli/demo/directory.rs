//! The demo's directory. One demo uses it at a time, and resumes any cluster that an earlier run left in it.

use std::fs::{self, File, TryLockError};
use std::net::TcpListener;
use std::path::{Path, PathBuf};

use conf::ClusterConfig;

use crate::cli::failure::Failure;

/// The default number of nodes.
const NODES: u16 = 3;

/// The name of each site, if there are two.
pub(super) const SITES: [&str; 2] = ["a", "b"];

/// What a demo consists of.
pub(super) struct Shape {
    /// The nodes of one shard in one site.
    pub(super) nodes: u16,
    pub(super) sites: u16,
    pub(super) shards: u16,
    pub(super) backend: String,
}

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

    /// The shape of the existing cluster, or else the requested one.
    pub(super) fn shape(
        &self,
        nodes: Option<u16>,
        sites: Option<u16>,
        shards: Option<u16>,
        backend: Option<&str>,
    ) -> Result<Shape, Failure> {
        let earlier = self.earlier()?;
        let Some(first) = earlier.first() else {
            let backend = backend.unwrap_or_else(|| conf::Storage::default().kind.name());
            let (nodes, sites, shards) = (nodes.unwrap_or(NODES), sites.unwrap_or(1), shards.unwrap_or(1));
            return Ok(Shape { nodes, sites, shards, backend: backend.to_owned() });
        };
        let dir = self.path.display();
        let size = |len: usize| u16::try_from(len).unwrap_or(u16::MAX).max(1);
        let count = size(first.cluster.members.len().min(earlier.len()));
        let places = if first.node.site.is_empty() { 1 } else { 2 };
        let groups = size(earlier.len()) / count / places;
        for (name, wanted, found) in [("shards", shards, groups), ("sites", sites, places)] {
            if let Some(wanted) = wanted.filter(|wanted| *wanted != found) {
                return Err(Failure::Usage(format!(
                    "{dir} holds {found} {name}, which --{name} {wanted} does not change: leave it out, or give \
                     another directory with --dir"
                )));
            }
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
        Ok(Shape { nodes: count, sites: places, shards: groups, backend: kind.to_owned() })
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
