//! `SAVE`, `BGSAVE`, `BGREWRITEAOF` and `LASTSAVE`. Durability does not depend on them: they create a snapshot, which
//! lets the log be purged. A standalone node has no log, and flushes its storage instead.

use adapter::clock::unix_time;
use adapter::command::{arg, text};
use adapter::error::Outcome;
use adapter::{Reply, Stop};

use crate::local_commands::context::Context;
use crate::metrics;
use crate::shared::Shared;

const IN_PROGRESS: Stop = Stop::text("ERR Background save already in progress");
const NOT_SAVED: Stop =
    Stop::text("ERR no snapshot was created: the node is not in a cluster, or see its log for the cause");

/// Snapshot statistics.
pub(in crate::local_commands) struct Saves {
    /// When the latest snapshot was created or received, in Unix seconds. Defaults to the server's start time.
    pub(in crate::local_commands) at: u64,
    /// The number of snapshots that this process has created.
    pub(in crate::local_commands) made: u64,
    /// How long the last snapshot took.
    pub(in crate::local_commands) last_seconds: Option<u64>,
    /// The log index of the snapshot in progress.
    pub(in crate::local_commands) making: Option<u64>,
    /// The number of key changes since the latest snapshot.
    pub(in crate::local_commands) unsaved: u64,
}

impl Saves {
    pub(in crate::local_commands) fn now(shared: &Shared) -> Self {
        let registry = metrics::registry();
        let number = |name| Some(registry.value(name) as u64).filter(|number| *number > 0);
        let started = unix_time().as_secs().saturating_sub(shared.started.elapsed().as_secs());
        let made = registry.counts("raft_proxy_snapshot_make_duration_seconds").count();
        let last = registry.value("raft_proxy_snapshot_last_duration_seconds").round() as u64;
        Self {
            at: number("raft_proxy_snapshot_time_seconds").unwrap_or(started),
            made,
            last_seconds: (made > 0).then_some(last),
            making: number("raft_proxy_snapshot_making_index"),
            unsaved: shared.handle.adapter().listeners().activity().unsaved(),
        }
    }
}

/// `SAVE`: replies when the snapshot is complete.
pub(in crate::local_commands) async fn save(context: &Context<'_>) -> Outcome<Reply> {
    if context.shared.handle.save().await { Ok(Reply::OK) } else { Err(NOT_SAVED) }
}

/// `BGSAVE [SCHEDULE]`
pub(super) fn background_save(context: &Context<'_>, args: &[&[u8]]) -> Outcome<Reply> {
    let is_saving = Saves::now(context.shared).making.is_some();
    match args {
        [_] if is_saving => return Err(IN_PROGRESS),
        [_] => {}
        [_, schedule] if arg::is(schedule, "schedule") => {}
        _ => return Err(text::SYNTAX),
    }
    context.shared.save_queue.request(context.shared.handle.clone());
    Ok(Reply::status(if is_saving { "Background saving scheduled" } else { "Background saving started" }))
}

/// `BGREWRITEAOF`
pub(super) fn rewrite_log(context: &Context<'_>) -> Reply {
    let is_saving = Saves::now(context.shared).making.is_some();
    context.shared.save_queue.request(context.shared.handle.clone());
    Reply::status(if is_saving {
        "Background append only file rewriting scheduled"
    } else {
        "Background append only file rewriting started"
    })
}
