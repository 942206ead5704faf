//! Caches the scripts of `EVAL_RO`. The command runs outside the log, but the cache is replicated.

use std::time::Duration;

use adapter::Reply;
use adapter::batch::CommandBuffer;
use adapter::command::{arg, scripting};
use bytes::Bytes;
use conf::Consistency;

use crate::shared::Shared;

/// The longest delay of a read. It must not depend on the log, so a script that cannot be cached still runs.
const TIMEOUT: Duration = Duration::from_secs(1);

/// Caches the new scripts of those calls that are `EVAL_RO`, and waits until this node has them.
pub(super) async fn add(shared: &Shared, calls: Vec<Vec<Bytes>>) {
    let handle = &shared.handle;
    if !handle.proxies().has_majority() || handle.room() != raft::Room::Enough {
        return;
    }
    let mut commands = CommandBuffer::default();
    for call in calls {
        if let [name, source, ..] = &call[..]
            && arg::is(name, "eval_ro")
            && is_missing(shared, source).await
        {
            commands.push_in(Some(0), &[scripting::CACHE.as_bytes(), source]);
        }
    }
    if commands.is_empty() {
        return;
    }
    let cached = async {
        handle.read_barrier(Consistency::Session, handle.propose(commands).await.ok()?.index).await.ok()
    };
    if tokio::time::timeout(TIMEOUT, cached).await != Ok(Some(())) {
        tracing::debug!("the script of an EVAL_RO was not cached");
    }
}

async fn is_missing(shared: &Shared, source: &Bytes) -> bool {
    let Some(sha) = scripting::sha_of(source.clone()) else { return false };
    let exists = shared.handle.adapter().read(0, vec!["SCRIPT".into(), "EXISTS".into(), sha], 0).await;
    exists.reply == Reply::Array(vec![Reply::Integer(0)])
}
