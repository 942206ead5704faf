//! INFO: the state of the server in sections, with Redis's names where Redis has them.
//!
//! | module | sections |
//! |---|---|
//! | [`server`] | server, clients, replication, cpu, modules, cluster |
//! | [`memory`] | memory |
//! | [`persistence`] | persistence |
//! | [`stats`] | stats, commandstats, errorstats, latencystats |
//! | [`sources`] | the part of replication that is about `REPLICAOF` |
//! | [`raft`] | raft |
//! | this one | replicas, storage, backup, keyspace |

mod memory;
mod persistence;
mod raft;
mod server;
mod sources;
mod stats;

use std::fmt::{Display, Write as _};

use ::raft::status::Role;
use adapter::Reply;
use adapter::command::arg;
use adapter::keyspace::{MAX_DATABASES, SCRIPTS};
use bytes::Bytes;

use super::context::Context;
use super::sentinel;
use crate::cluster::adoption::gate::Route;
use crate::shared::Shared;

pub(super) use memory::{Memory, human, percent};

/// The command that reads the numbers of keys.
pub(crate) const KEY_COUNTS: &[u8] = b"raft.keyspace";

/// The sections in output order, and whether each is shown by default.
const SECTIONS: [(&str, bool); 17] = [
    ("server", true),
    ("clients", true),
    ("memory", true),
    ("persistence", true),
    ("stats", true),
    ("replication", true),
    ("replicas", true),
    ("cpu", true),
    ("modules", true),
    ("commandstats", false),
    ("errorstats", true),
    ("latencystats", false),
    ("cluster", true),
    ("raft", true),
    ("storage", true),
    ("backup", true),
    ("keyspace", true),
];

/// The sections for clients of `listen.sentinel`.
const SENTINEL_SECTIONS: [(&str, bool); 5] =
    [("server", true), ("clients", true), ("stats", true), ("cpu", true), ("sentinel", true)];

/// Writes `name:value` lines.
fn lines(text: &mut String, fields: &[(&str, &dyn Display)]) {
    for (name, value) in fields {
        // Writing to a string cannot fail.
        let _ = write!(text, "{name}:{value}\r\n");
    }
}

/// `INFO [section [section ...]]`
pub(super) async fn info(context: &Context<'_>, asked: &[&[u8]]) -> Reply {
    let names = |name: &str| asked.iter().any(|asked| arg::is(asked, name));
    let (all, default) = (names("all") || names("everything"), asked.is_empty() || names("default"));
    let mut text = String::with_capacity(8 * 1024);
    let sections: &[_] = if context.session.is_sentinel { &SENTINEL_SECTIONS } else { &SECTIONS };
    for &(section, is_default) in sections {
        let is_relevant = match section {
            "backup" => context.shared.backups.is_enabled(),
            "replicas" => !context.shared.replicas.all().is_empty(),
            _ => true,
        };
        if !(is_relevant && (all || default && is_default) || names(section)) {
            continue;
        }
        if !text.is_empty() {
            text.push_str("\r\n");
        }
        title(&mut text, section);
        write_section(context, section, &mut text).await;
    }
    Reply::Verbatim(text.into())
}

fn title(text: &mut String, section: &str) {
    let section = if section == "cpu" { "CPU" } else { section };
    text.push_str("# ");
    text.push_str(&section[..1].to_ascii_uppercase());
    text.push_str(&section[1..]);
    text.push_str("\r\n");
}

async fn write_section(context: &Context<'_>, section: &str, text: &mut String) {
    let shared = context.shared;
    match section {
        "server" => server::server(shared, context.mode(), text),
        "sentinel" => lines(
            text,
            &[("sentinel_masters", &1), ("sentinel_tilt", &0), ("master0", &sentinel::summary(context))],
        ),
        "keyspace" if let Some(counts) = &context.session.key_counts => keyspace(counts, text),
        _ => write_node_section(shared, section, text).await,
    }
}

/// Writes a section that is the same for every client.
pub(crate) async fn write_node_section(shared: &Shared, section: &str, text: &mut String) {
    match section {
        "clients" => {
            // A client that is counted as blocked is served by the next push, on any node.
            shared.blocked.registered().await;
            server::clients(shared, text);
        }
        "memory" => memory::write(shared, scripts(shared).await, text),
        "persistence" => {
            let is_loading =
                is_starting(shared) || is_loading(shared).await || sources::is_loading(shared).await;
            persistence::write(shared, is_loading, text);
        }
        "stats" => stats::write(shared, text),
        "replicas" => replicas(shared, text),
        "replication" => server::replication(shared, text).await,
        "cpu" => server::cpu(text),
        "modules" => {
            for (name, version, _) in super::modules::MODULES {
                let module =
                    format!("name={name},ver={version},api=1,filters=0,usedby=[],using=[],options=[]");
                lines(text, &[("module", &module)]);
            }
        }
        "commandstats" => stats::commands(shared, text),
        "errorstats" => stats::errors(shared, text),
        "latencystats" => stats::latencies(shared, text),
        "cluster" => lines(text, &[("cluster_enabled", &u8::from(shared.shows_cluster()))]),
        "raft" => raft::write(shared, text).await,
        "storage" => storage(shared, text),
        "backup" => backup(shared, text),
        "keyspace" => keyspace(&all_databases(&shared.handle).await, text),
        // There are no modules.
        _ => {}
    }
}

/// Lists stock replicas. In the `replication` section, Sentinels and clients would take them for failover targets.
fn replicas(shared: &Shared, text: &mut String) {
    let replicas = shared.replicas.all();
    lines(text, &[("connected_replicas", &replicas.len())]);
    for (number, replica) in replicas.iter().enumerate() {
        lines(text, &[(&format!("replica{number}"), &replica.line())]);
    }
}

fn storage(shared: &Shared, text: &mut String) {
    lines(text, &[("storage_kind", &shared.handle.status().storage_kind)]);
    for fact in shared.handle.adapter().facts() {
        // Writing to a string cannot fail.
        let _ = write!(text, "storage_{}:{}\r\n", fact.name, fact.value);
    }
}

fn backup(shared: &Shared, text: &mut String) {
    let (config, report) = (shared.config.load(), shared.backups.report());
    lines(
        text,
        &[
            ("backup_enabled", &u8::from(shared.backups.is_enabled())),
            ("backup_destination", &config.backup.destination),
            ("backup_timeline", &report.timeline),
            ("backup_last_success_time", &(report.last_success_ms / 1000)),
            ("backup_last_index", &report.last_index),
            ("backup_last_bytes", &report.last_bytes),
            ("backup_last_error", &report.error()),
            ("backup_archived_index", &report.archived_index),
            ("backup_log_lag_seconds", &report.log_lag_seconds(&config)),
            ("backup_log_gaps", &report.gaps),
        ],
    );
}

/// Whether this node cannot serve yet. Clients with a ready check wait while `INFO` reports loading.
fn is_starting(shared: &Shared) -> bool {
    shared.handle.status().role == Role::Starting
}

/// Whether data that is not adopted yet keeps clients from being served.
pub(crate) async fn is_loading(shared: &Shared) -> bool {
    matches!(shared.adoption.gate.route(&shared.handle).await, Some(Route::Blocked(_)))
}

/// The keys of all client databases.
pub(crate) async fn key_count(handle: &::raft::Handle) -> u64 {
    let of_clients =
        all_databases(handle).await.into_iter().filter(|[number, ..]| *number < i64::from(MAX_DATABASES));
    of_clients.map(|[_, keys, _]| keys.unsigned_abs()).sum()
}

/// The number, key count and expiring key count of each non-empty client database.
pub(crate) async fn databases(shared: &Shared) -> Vec<[i64; 3]> {
    let mut databases = all_databases(&shared.handle).await;
    databases.retain(is_of_clients);
    databases
}

fn is_of_clients([number, ..]: &[i64; 3]) -> bool {
    *number < i64::from(MAX_DATABASES)
}

/// The number of cached scripts. Their bodies are not read, because an external storage may be unresponsive.
async fn scripts(shared: &Shared) -> i64 {
    let own =
        all_databases(&shared.handle).await.into_iter().find(|[number, ..]| *number == i64::from(SCRIPTS));
    own.map_or(0, |[_, keys, _]| keys)
}

/// Like `databases`, but includes internal ones. There is no read barrier, so that `INFO` works without a leader.
async fn all_databases(handle: &::raft::Handle) -> Vec<[i64; 3]> {
    let read = handle.adapter().read(0, vec![Bytes::from_static(KEY_COUNTS)], 0).await;
    key_counts(read.reply).unwrap_or_default().into()
}

/// Parses the reply to [`KEY_COUNTS`]. Returns `None` for an error.
pub(crate) fn key_counts(reply: Reply) -> Option<Box<[[i64; 3]]>> {
    let Reply::Array(databases) = reply else { return None };
    let counts = |database: Reply| match database {
        Reply::Array(counts) => match counts[..] {
            [Reply::Integer(number), Reply::Integer(keys), Reply::Integer(deadlines)] => {
                Some([number, keys, deadlines])
            }
            _ => None,
        },
        _ => None,
    };
    databases.into_iter().map(counts).collect()
}

fn keyspace(counts: &[[i64; 3]], text: &mut String) {
    for [number, keys, deadlines] in counts.iter().copied().filter(is_of_clients) {
        let _ = write!(text, "db{number}:keys={keys},expires={deadlines},avg_ttl=0\r\n");
    }
}
