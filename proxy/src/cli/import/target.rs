//! The cluster that receives the data: its limits, and whether it is empty.

use adapter::command::arg::MAX_STRING;
use adapter::keyspace::MAX_DATABASES;
use indicatif::HumanBytes;
use redis_protocol::resp2::types::BytesFrame;

use super::super::failure::Failure;
use super::connection::{Cluster, Connection, unexpected};
use crate::resp::client::Pipeline;

/// What a cluster accepts. The default is what any cluster could be configured to accept.
#[derive(Clone, Copy, Debug)]
pub(super) struct Limits {
    pub(super) databases: u8,
    pub(super) argument_bytes: u64,
    pub(super) cluster_version: u16,
}

impl Default for Limits {
    fn default() -> Self {
        Self { databases: MAX_DATABASES, argument_bytes: MAX_STRING, cluster_version: u16::MAX }
    }
}

/// A cluster that was empty when it was inspected.
#[derive(Debug)]
pub(super) struct Target {
    pub(super) cluster: Cluster,
    pub(super) limits: Limits,
    /// `maxmemory`, if it is set.
    data_bytes: Option<u64>,
}

impl Target {
    /// Reads the cluster's limits. Those that the user lacks permission to read are assumed to be at their maximum.
    pub(super) fn inspect(cluster: Cluster) -> Result<Self, Failure> {
        let mut connection = Connection::new(&cluster);
        let mut limits = Limits { databases: 1, ..Limits::default() };
        // Unlike CONFIG GET, this needs no administrative permission. It also waits for a new cluster's version.
        while limits.databases < MAX_DATABASES {
            let mut select = Pipeline::default();
            select.select(limits.databases);
            match &connection.exchange(&select)?[0] {
                BytesFrame::Error(text) if text.contains("out of range") => break,
                error @ BytesFrame::Error(_) => return Err(unexpected(error)),
                _ => limits.databases += 1,
            }
        }
        let mut ask =
            |args: &[&[u8]]| connection.exchange(&Pipeline::of(args)).map(|replies| number(&replies[0]));
        let data_bytes = ask(&[b"CONFIG", b"GET", b"maxmemory"])?.filter(|bytes| *bytes > 0);
        limits.argument_bytes = ask(&[b"CONFIG", b"GET", b"proto-max-bulk-len"])?.unwrap_or(MAX_STRING);
        // A standalone node reports 0, and accepts everything.
        let version = ask(&[b"RAFT.CLUSTER", b"VERSION"])?.filter(|version| *version > 0);
        limits.cluster_version = version.and_then(|version| version.try_into().ok()).unwrap_or(u16::MAX);
        Ok(Self { cluster, limits, data_bytes })
    }

    /// The number of keys in each database.
    pub(super) fn sizes(&self) -> Result<Vec<u64>, Failure> {
        let mut pipeline = Pipeline::default();
        for database in 0..self.limits.databases {
            pipeline.select(database);
            pipeline.push(&[b"DBSIZE"]);
        }
        let replies = Connection::new(&self.cluster).ask(&pipeline)?;
        replies
            .iter()
            .skip(1)
            .step_by(2)
            .map(|reply| number(reply).ok_or_else(|| unexpected(reply)))
            .collect()
    }

    pub(super) fn check_empty(&self) -> Result<(), Failure> {
        let not_empty = |what: String, command: &str| {
            Err(Failure::Failed(format!("the cluster is not empty: {what}; {command} removes them")))
        };
        if let Some((database, size)) = self.sizes()?.into_iter().enumerate().find(|(_, size)| *size > 0) {
            return not_empty(format!("database {database} has {size} keys"), "FLUSHALL");
        }
        match &Connection::new(&self.cluster).ask(&Pipeline::of(&[b"FUNCTION", b"LIST"]))?[0] {
            BytesFrame::Array(libraries) if libraries.is_empty() => Ok(()),
            _ => not_empty("it has function libraries".to_owned(), "FUNCTION FLUSH"),
        }
    }

    /// Only a warning, because the stored size cannot be known beforehand.
    pub(super) fn size_warning(&self, bytes: u64) -> Option<String> {
        let (most, bytes) = (HumanBytes(self.data_bytes.filter(|most| *most < bytes)?), HumanBytes(bytes));
        Some(format!(
            "about {bytes} will be written, but maxmemory is {most}, so the import may fail or evict keys"
        ))
    }
}

/// A number, or the value in a reply to `CONFIG GET`.
fn number(reply: &BytesFrame) -> Option<u64> {
    match reply {
        BytesFrame::Integer(number) => u64::try_from(*number).ok(),
        BytesFrame::BulkString(text) => std::str::from_utf8(text).ok()?.parse().ok(),
        BytesFrame::Array(pair) => number(pair.get(1)?),
        _ => None,
    }
}
