//! The cluster that receives the data: its limits, and whether it is empty.

use adapter::command::arg::MAX_STRING;
use adapter::keyspace::MAX_DATABASES;
use indicatif::HumanBytes;

use super::super::failure::Failure;
use super::connection::{ask, unexpected};
use crate::resp::client::{Client, Endpoints, Value};

/// What a cluster accepts. The default is what any cluster could be configured to accept.
#[derive(Clone, Copy, Debug)]
pub(super) struct Limits {
    pub(super) databases: u8,
    pub(super) argument_bytes: u64,
}

impl Default for Limits {
    fn default() -> Self {
        Self { databases: MAX_DATABASES, argument_bytes: MAX_STRING }
    }
}

/// A cluster that was empty when it was inspected.
pub(super) struct Target {
    pub(super) cluster: Endpoints,
    pub(super) limits: Limits,
    /// `maxmemory`, if it is set.
    data_bytes: Option<u64>,
}

impl Target {
    /// Reads the cluster's limits. Those that the user lacks permission to read are assumed to be at their maximum.
    pub(super) fn inspect(cluster: Endpoints) -> Result<Self, Failure> {
        let mut client = Client::new(cluster.clone());
        let mut limits = Limits { databases: 1, ..Limits::default() };
        // Unlike CONFIG GET, this needs no administrative permission.
        while limits.databases < MAX_DATABASES {
            match &client.call(&["SELECT", &limits.databases.to_string()])? {
                Value::Error(text) if text.contains("out of range") => break,
                error @ Value::Error(_) => return Err(unexpected(error)),
                _ => limits.databases += 1,
            }
        }
        let mut config = |name| {
            client.call(&["CONFIG", "GET", name]).map(|reply| reply.items().get(1)?.text().parse().ok())
        };
        let data_bytes = config("maxmemory")?.filter(|bytes| *bytes > 0);
        limits.argument_bytes = config("proto-max-bulk-len")?.unwrap_or(MAX_STRING);
        Ok(Self { cluster, limits, data_bytes })
    }

    /// The number of keys in each database.
    pub(super) fn sizes(&self) -> Result<Vec<u64>, Failure> {
        let size = |database: u8| [vec!["SELECT".into(), database.to_string().into()], vec!["DBSIZE".into()]];
        let calls: Vec<_> = (0..self.limits.databases).flat_map(size).collect();
        let replies = ask(&mut Client::new(self.cluster.clone()), &calls)?;
        let number = |reply: &Value| reply.integer().map(i64::unsigned_abs).ok_or_else(|| unexpected(reply));
        replies.iter().skip(1).step_by(2).map(number).collect()
    }

    pub(super) fn check_empty(&self) -> Result<(), Failure> {
        let not_empty = |what: String, command: &str| {
            Err(Failure::Failed(format!("the cluster is not empty: {what}; {command} removes them")))
        };
        if let Some((database, size)) = self.sizes()?.into_iter().enumerate().find(|(_, size)| *size > 0) {
            return not_empty(format!("database {database} has {size} keys"), "FLUSHALL");
        }
        match &ask(&mut Client::new(self.cluster.clone()), &[vec!["FUNCTION".into(), "LIST".into()]])?[0] {
            Value::Array(libraries) if libraries.is_empty() => Ok(()),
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
