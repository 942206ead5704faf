//! The `MEMORY` subcommands, except `MEMORY USAGE`, which the storage runs.

use adapter::Reply;
use adapter::error::Outcome;

use super::help;
use crate::local_commands::context::Context;
use crate::local_commands::help::reply;
use crate::local_commands::info::{Memory, databases, human, percent};

pub(super) async fn run(context: &Context<'_>, name: &str) -> Outcome<Reply> {
    Ok(match name {
        "help" => reply(help::MEMORY),
        "stats" => stats(context).await,
        "doctor" => Reply::Verbatim(report(&Memory::now(context.shared)).into()),
        "malloc-stats" => Reply::bulk(b"Stats not supported for the current allocator"),
        // `MEMORY PURGE`
        _ => {
            crate::allocator::purge(true).await;
            Reply::OK
        }
    })
}

async fn stats(context: &Context<'_>) -> Reply {
    let memory = Memory::now(context.shared);
    let keys: i64 = databases(context.shared).await.iter().map(|[_, keys, _]| keys).sum();
    let keys = u64::try_from(keys).unwrap_or(0);
    let numbers: &[(&str, Reply)] = &[
        ("peak.allocated", Reply::count(memory.peak)),
        ("total.allocated", Reply::count(memory.used)),
        ("startup.allocated", Reply::count(memory.startup)),
        ("replication.backlog", Reply::Integer(0)),
        ("clients.slaves", Reply::Integer(0)),
        ("clients.normal", Reply::count(memory.clients)),
        ("cluster.links", Reply::Integer(0)),
        ("aof.buffer", Reply::Integer(0)),
        ("lua.caches", Reply::Integer(0)),
        ("functions.caches", Reply::Integer(0)),
        ("overhead.total", Reply::count(memory.overhead())),
        ("keys.count", Reply::count(keys)),
        ("keys.bytes-per-key", Reply::count(memory.dataset().checked_div(keys).unwrap_or(0))),
        ("dataset.bytes", Reply::count(memory.dataset())),
        ("dataset.percentage", Reply::Double(memory.dataset_percent())),
        ("peak.percentage", Reply::Double(percent(memory.used, memory.peak))),
        // The allocator has no statistics, so all three fields report the kernel's figure.
        ("allocator.allocated", Reply::count(memory.used)),
        ("allocator.active", Reply::count(memory.used)),
        ("allocator.resident", Reply::count(memory.used)),
        ("allocator-fragmentation.ratio", Reply::Double(1.0)),
        ("allocator-fragmentation.bytes", Reply::Integer(0)),
        ("allocator-rss.ratio", Reply::Double(1.0)),
        ("allocator-rss.bytes", Reply::Integer(0)),
        ("rss-overhead.ratio", Reply::Double(1.0)),
        ("rss-overhead.bytes", Reply::Integer(0)),
        ("fragmentation", Reply::Double(1.0)),
        ("fragmentation.bytes", Reply::Integer(0)),
    ];
    Reply::Map(numbers.iter().map(|(name, value)| (Reply::bulk(name.as_bytes()), value.clone())).collect())
}

/// The text of `MEMORY DOCTOR`.
fn report(memory: &Memory) -> String {
    format!(
        "This process uses {}, with a peak of {}. Clients hold {}. The rest is buffers and caches of the storage and \
         of the log: the option node.cache_memory limits their total. Data is on disk.\n",
        human(memory.used),
        human(memory.peak),
        human(memory.clients)
    )
}
