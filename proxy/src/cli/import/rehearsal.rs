//! Finds what only running the commands shows, without changing the cluster.
//!
//! The cluster queues each batch and discards it, which checks permissions and sizes. A scratch storage then applies it
//! within the cluster's limits.

use std::sync::Arc;

use adapter::batch::{Batch as Entry, Scope};
use adapter::command::{arg, refusal};
use adapter::usage::Usage;
use adapter::{Adapter, CommandBuffer, Position, Reply, Run, aof, version};
use bytes::Bytes;
use conf::ClusterConfig;
use indicatif::HumanBytes;
use tempfile::TempDir;
use tokio::runtime::Runtime;

use super::super::failure::Failure;
use super::super::stop;
use super::batch::{Batch, Builder};
use super::connection::unexpected;
use super::source::borrowed;
use super::target::Target;
use crate::resp::client::{Client, Pipeline, Value};

const SCRATCH: &str = "cannot use a scratch storage in TMPDIR";

pub(super) struct Rehearsal {
    builder: Builder,
    cluster: Option<Client>,
    limits: Usage,
    capacity: Option<u64>,
    storage: Arc<dyn Adapter>,
    runtime: Runtime,
    _directory: TempDir,
}

impl Rehearsal {
    pub(super) fn new(target: Option<&Target>) -> Result<Self, Failure> {
        let directory = tempfile::tempdir().map_err(Failure::because(SCRATCH))?;
        let (mut config, interrupted) = (ClusterConfig::default(), directory.path().to_owned());
        config.node.data_dir.clone_from(&interrupted);
        stop::exit_after(move || drop(std::fs::remove_dir_all(interrupted)))?;
        let runtime = Runtime::new().map_err(Failure::because(SCRATCH))?;
        let storage =
            runtime.block_on(async { adapter::open(&config) }).map_err(Failure::because(SCRATCH))?;
        Ok(Self {
            builder: Builder::default(),
            cluster: target.map(|target| Client::new(target.cluster.clone())),
            limits: target.map(|target| target.limits).unwrap_or_default().command,
            capacity: target.map(Target::capacity).transpose()?.flatten(),
            storage,
            runtime,
            _directory: directory,
        })
    }

    /// Adds commands that one batch must hold.
    pub(super) fn push_whole(&mut self, database: u8, commands: &[Vec<Bytes>]) -> Result<(), Failure> {
        self.builder.push_whole(database, commands).map_or(Ok(()), |(batch, _)| self.run(&batch))
    }

    pub(super) fn finish(mut self) -> Result<(), Failure> {
        self.builder.finish().map_or(Ok(()), |(batch, _)| self.run(&batch))?;
        let bytes = self.storage.data_bytes();
        match self.capacity.filter(|capacity| bytes > *capacity).map(HumanBytes) {
            Some(most) => {
                Err(Failure::Failed(format!("the data takes {}, but maxmemory is {most}", HumanBytes(bytes))))
            }
            None => Ok(()),
        }
    }

    /// Fails if the cluster would refuse one of these commands on sight. Their words are separated by spaces.
    pub(super) fn check_permissions(&mut self, lines: &[&str]) -> Result<(), Failure> {
        let lines = ["MULTI"].iter().chain(lines).map(|line| line.split(' ').collect::<Vec<_>>());
        self.queue(&Batch { pipeline: Pipeline::of_all(&lines.collect::<Vec<_>>()) })
    }

    fn queue(&mut self, batch: &Batch) -> Result<(), Failure> {
        let Some(cluster) = &mut self.cluster else { return Ok(()) };
        let replies = cluster.exchange(batch.pipeline.count + 1, |connection| {
            connection.send_encoded(&batch.pipeline.bytes)?;
            connection.send(&[["DISCARD"]])
        })?;
        match replies.iter().position(|reply| matches!(reply, Value::Error(_))) {
            Some(index) => Err(Failure::because(batch.describe(index))(unexpected(&replies[index]))),
            None => Ok(()),
        }
    }

    fn run(&mut self, batch: &Batch) -> Result<(), Failure> {
        self.queue(batch)?;
        let (mut commands, mut indices, mut database) = (CommandBuffer::default(), Vec::new(), 0);
        for (index, args) in aof::Commands::new(&batch.pipeline.bytes[..]).flatten().enumerate().skip(1) {
            if arg::is(&args[0], "select") {
                database = arg::parse_i64(&args[1]).unwrap_or_default() as u8;
            } else {
                commands.push_in(Some(database), &borrowed(&args));
                indices.push(index);
            }
        }
        let commands = commands.in_scope(Scope { is_transaction: true, ..Scope::new(self.limits) });
        let applied = self.storage.applied();
        let entry = Entry::new(adapter::clock::unix_ms().max(applied.now_ms), rand::random(), [&commands]);
        let position = Position { index: applied.position.index + 1, ..Position::default() };
        let run = Run { batches: vec![entry.at_version(version::CURRENT)], position };
        let replies =
            self.runtime.block_on(self.storage.apply(run)).map_err(Failure::because(SCRATCH))?.concat();
        if let Some(Reply::Error(error)) = refusal(&replies) {
            return Err(Failure::because(batch.describe(batch.pipeline.count))(error));
        }
        replies.iter().zip(indices).try_for_each(|(reply, index)| match reply {
            Reply::Error(error) => Err(Failure::because(batch.describe(index))(error)),
            _ => Ok(()),
        })
    }
}

impl Drop for Rehearsal {
    fn drop(&mut self) {
        self.runtime.block_on(self.storage.close());
    }
}
