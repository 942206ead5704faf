//! The cluster that receives the data, and its limits.

use std::time::Duration;

use adapter::command::arg::MAX_STRING;
use adapter::command::slot;
use adapter::keyspace::MAX_DATABASES;
use adapter::shard::Slots;
use adapter::usage::Usage;
use conf::{ClusterConfig, options};
use indicatif::HumanBytes;

use super::super::failure::Failure;
use super::connection::discover;
use super::connection::{ask, unexpected};
use crate::cli::client::Login;
use crate::cli::target_shards::{self, TargetShard};
use crate::resp::client::{Client, Endpoints, Value};

/// The options that are read from the cluster.
const OPTIONS: [&str; 5] = [
    "limits.max_data_bytes",
    "limits.max_bulk_bytes",
    "limits.query_buffer_bytes",
    "limits.command_memory",
    "limits.command_work",
];

/// What a cluster accepts. The default is that of a cluster with default options and all databases.
#[derive(Clone, Copy, Debug)]
pub(super) struct Limits {
    pub(super) databases: u8,
    pub(super) argument_bytes: u64,
    pub(super) transaction_bytes: u64,
    /// The limits of one command or transaction.
    pub(super) command: Usage,
}

impl Default for Limits {
    fn default() -> Self {
        Self {
            databases: MAX_DATABASES,
            argument_bytes: MAX_STRING,
            transaction_bytes: ClusterConfig::default().limits.query_buffer_bytes as u64,
            command: Usage::IMPLIED_LIMITS,
        }
    }
}

pub(super) struct Target {
    pub(super) cluster: Endpoints,
    pub(super) limits: Limits,
    /// Whether it is a shard, whose transactions keep to one slot.
    pub(super) is_shard: bool,
    /// Its slots, if other shards have the rest.
    pub(super) slots: Option<Slots>,
    /// `maxmemory`, if it is set.
    data_bytes: Option<u64>,
}

impl Target {
    /// The cluster that has a node at this address, or each of its shards.
    pub(super) fn all(address: &str, login: &Login, timeout: Duration) -> Result<Vec<Self>, Failure> {
        let cluster = discover(address, login.clone(), timeout)?;
        let shards = target_shards::of(&mut Client::new(cluster.clone()))?;
        if shards.is_empty() {
            return Ok(vec![Self::inspect(cluster)?]);
        }
        let inspect = |TargetShard { nodes, slots }| {
            let mut found = Err(Failure::Failed("a shard has no address".to_owned()));
            for node in nodes {
                found = found.or_else(|_| discover(&node, login.clone(), timeout));
            }
            Ok(Self { is_shard: true, slots, ..Self::inspect(found?)? })
        };
        shards.into_iter().map(inspect).collect()
    }

    /// Reads the cluster's limits. Those that the user lacks permission to read are assumed to have their defaults.
    fn inspect(cluster: Endpoints) -> Result<Self, Failure> {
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
        let mut config = ClusterConfig::default();
        for name in OPTIONS {
            let reply = client.call(&["CONFIG", "GET", name])?;
            if let Some((option, value)) = options::by_name(name).zip(reply.items().get(1)) {
                (option.set)(&mut config, &value.text()).map_err(Failure::because(name))?;
            }
        }
        let theirs = config.limits;
        limits.argument_bytes = theirs.max_bulk_bytes as u64;
        limits.transaction_bytes = theirs.query_buffer_bytes as u64;
        limits.command = Usage::new(theirs.command_memory, theirs.command_work, u64::MAX);
        Ok(Self {
            cluster,
            limits,
            is_shard: false,
            slots: None,
            data_bytes: Some(theirs.max_data_bytes).filter(|bytes| *bytes > 0),
        })
    }

    /// The number of keys in all databases.
    pub(super) fn keys(&self) -> Result<u64, Failure> {
        let size = |database: u8| [vec!["SELECT".into(), database.to_string().into()], vec!["DBSIZE".into()]];
        let calls: Vec<_> = (0..self.limits.databases).flat_map(size).collect();
        let replies = ask(&mut Client::new(self.cluster.clone()), &calls)?;
        let number = |reply: &Value| reply.integer().map(i64::unsigned_abs).ok_or_else(|| unexpected(reply));
        replies.iter().skip(1).step_by(2).map(number).sum()
    }

    /// Fails if the cluster refuses writes, by deleting a key that does not exist.
    pub(super) fn check_writable(&self) -> Result<(), Failure> {
        let is_own =
            |key: &String| self.slots.as_ref().is_none_or(|slots| slots.contains(slot::of(key.as_bytes())));
        let mut keys = std::iter::repeat_with(|| format!("import:{:032x}", rand::random::<u128>()));
        let missing = keys.find(is_own).unwrap_or_default();
        ask(&mut Client::new(self.cluster.clone()), &[vec!["DEL".into(), missing.into()]]).map(drop)
    }

    /// The size of an embedded storage above which the cluster refuses writes. Another storage has another size.
    pub(super) fn capacity(&self) -> Result<Option<u64>, Failure> {
        let mut client = Client::new(self.cluster.clone());
        let mut is = |name, value: &str| {
            client.call(&["CONFIG", "GET", name]).map(|reply| reply.field(name).text() == value)
        };
        let is_known = is("storage.kind", "embedded")? && is("maxmemory-policy", "noeviction")?;
        Ok(self.data_bytes.filter(|_| is_known))
    }

    /// Only a warning, because the stored size cannot be known beforehand.
    pub(super) fn size_warning(&self, bytes: u64) -> Option<String> {
        let (most, bytes) = (HumanBytes(self.data_bytes.filter(|most| *most < bytes)?), HumanBytes(bytes));
        Some(format!(
            "about {bytes} will be written, but maxmemory is {most}, so the import may fail or evict keys"
        ))
    }
}
