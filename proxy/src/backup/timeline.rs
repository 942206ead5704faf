//! A timeline is the directory of one history of one cluster, named `CLUSTER_ID-RANDOM`.
//!
//! The cluster id alone is not unique: it is derived from the members' addresses, so a re-created cluster has the same
//! one. A standalone node keeps the random part in its data directory. A cluster keeps it in a replicated sorted set,
//! as the score of the cluster id or of the previous timeline's name. If two leaders start a timeline, the first wins.
//! A restored cluster has another id, and so finds none.

use std::io::ErrorKind;
use std::path::PathBuf;

use adapter::keyspace::SHARED_STATE;
use adapter::{CommandBuffer, Reply, durable_file};
use bytes::Bytes;
use conf::{ClusterConfig, Consistency};
use raft::Handle;

use super::{Error, Result};

const KEY: &[u8] = b"backup timelines";
const FILE: &str = "backup-timeline";
/// The number of hex digits in the random part: few enough for a score to represent it exactly.
const RANDOM_DIGITS: usize = 12;

fn is_allowed(letter: char) -> bool {
    letter.is_ascii_alphanumeric() || matches!(letter, '-' | '_')
}

pub(super) fn is_name(name: &str) -> bool {
    let is_random =
        |part: &str| part.len() == RANDOM_DIGITS && part.bytes().all(|byte| byte.is_ascii_hexdigit());
    name.chars().all(is_allowed) && name.rsplit_once('-').is_some_and(|(_, part)| is_random(part))
}

fn name(owner: &str, random: u64) -> String {
    format!("{}-{random:0RANDOM_DIGITS$x}", owner.replace(|letter| !is_allowed(letter), "_"))
}

/// Persists the name of the current timeline.
pub(super) struct Timelines {
    handle: Handle,
    /// For a standalone node.
    file: Option<PathBuf>,
}

impl Timelines {
    pub(super) fn new(handle: Handle, config: &ClusterConfig) -> Self {
        Self { handle, file: (!config.cluster.enabled).then(|| config.node.data_dir.join(FILE)) }
    }

    /// The timeline that is written to.
    pub(super) async fn current(&self) -> Result<Option<String>> {
        if let Some(file) = &self.file {
            return match tokio::fs::read(file).await {
                Ok(bytes) => Ok(String::from_utf8(bytes).ok().filter(|name| is_name(name))),
                Err(error) if error.kind() == ErrorKind::NotFound => Ok(None),
                Err(error) => Err(Error::because(file.display())(error)),
            };
        }
        self.handle.read_barrier(Consistency::Linearizable, 0).await.map_err(Error::of)?;
        let (cluster_id, mut current) = (self.handle.status().cluster_id, None::<String>);
        loop {
            let before = current.as_ref().unwrap_or(&cluster_id);
            let call = [b"ZSCORE", KEY, before.as_bytes()].map(Bytes::copy_from_slice).to_vec();
            match self.handle.adapter().read(SHARED_STATE, call, 0).await.reply {
                Reply::Double(random) => current = Some(name(&cluster_id, random as u64)),
                Reply::Null => return Ok(current),
                _ => return Err(Error::of("the storage cannot be read")),
            }
        }
    }

    /// Begins the timeline after `before`, unless another node has done so, and returns it.
    pub(super) async fn begin(&self, before: Option<String>) -> Result<String> {
        let random = rand::random::<u64>() >> (64 - 4 * RANDOM_DIGITS);
        if let Some(file) = self.file.clone() {
            let write = move || durable_file::write(&file, name("standalone", random).as_bytes());
            tokio::task::spawn_blocking(write).await.map_err(Error::of)?.map_err(Error::because(FILE))?;
        } else {
            let (before, score) =
                (before.unwrap_or_else(|| self.handle.status().cluster_id), random.to_string());
            let mut commands = CommandBuffer::default();
            commands.push_in(Some(SHARED_STATE), &[b"ZADD", KEY, b"NX", score.as_bytes(), before.as_bytes()]);
            self.handle.propose(commands).await.map_err(Error::of)?;
        }
        let timeline = self.current().await?.ok_or_else(|| Error::of("the timeline cannot be recorded"))?;
        tracing::info!(timeline, "backups begin a new timeline");
        Ok(timeline)
    }
}
