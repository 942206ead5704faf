//! SAVE, BGSAVE, BGREWRITEAOF and LASTSAVE. What is on disk is on disk before a write is answered; what these make is a
//! snapshot of all data, behind which the log can be given up. Stand-alone there is no log, and the storage is flushed.

use adapter::clock::unix_time;
use adapter::command::{arg, text};
use adapter::error::Outcome;
use adapter::{Reply, Stop};

use crate::front::context::Context;
use crate::metrics;
use crate::shared::Shared;

const IN_PROGRESS: Stop = Stop::text("ERR Background save already in progress");
const NOT_SAVED: Stop =
    Stop::text("ERR no snapshot was created: the node is not in a cluster, or see its log for the cause");

/// What is known of snapshots.
pub(in crate::front) struct Saves {
    /// When the newest one was made or came, Unix seconds; if there is none, when the server was started.
    pub(in crate::front) at: u64,
    /// How many this process has made.
    pub(in crate::front) made: u64,
    /// How long the last of them took, if there is one.
    pub(in crate::front) last_seconds: Option<u64>,
    /// The index of the one that is being made.
    pub(in crate::front) making: Option<u64>,
    /// Changes of keys since the newest one.
    pub(in crate::front) unsaved: u64,
}

impl Saves {
    pub(in crate::front) fn now(shared: &Shared) -> Self {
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

/// `SAVE`: answers when it is done.
pub(in crate::front) async fn save(context: &Context<'_>) -> Outcome<Reply> {
    if context.shared.handle.save().await { Ok(Reply::OK) } else { Err(NOT_SAVED) }
}

/// `BGSAVE [SCHEDULE]`
pub(super) fn save_beside(context: &Context<'_>, args: &[&[u8]]) -> Outcome<Reply> {
    match args {
        [_] => {}
        [_, schedule] if arg::is(schedule, "schedule") => {}
        _ => return Err(text::SYNTAX),
    }
    begin(context)?;
    Ok(Reply::status("Background saving started"))
}

/// `BGREWRITEAOF`
pub(super) fn rewrite_log(context: &Context<'_>) -> Outcome<Reply> {
    begin(context)?;
    Ok(Reply::status("Background append only file rewriting started"))
}

fn begin(context: &Context<'_>) -> Outcome<()> {
    if Saves::now(context.shared).making.is_some() {
        return Err(IN_PROGRESS);
    }
    let handle = context.shared.handle.clone();
    tokio::spawn(async move {
        if !handle.save().await {
            tracing::warn!("the snapshot that a client requested was not created");
        }
    });
    Ok(())
}
