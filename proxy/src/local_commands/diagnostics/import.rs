//! `RAFT.IMPORT`: the steps of a copy that no client sees until it is complete.

use adapter::Reply;
use adapter::command::follow::{ImportStep, Op, Steps};
use adapter::command::{arg, text};
use adapter::error::Outcome;
use adapter::version::WITH_KEPT_COPY;

use super::replicaof::propose;
use crate::cluster::version;
use crate::shared::Shared;

/// `RAFT.IMPORT (CHECK [REPLACE] | BEGIN [REPLACE] SESSIONS id [id ...] | FINISH id | DISCARD)`
pub(super) async fn run(shared: &Shared, args: &[&[u8]]) -> Outcome<Reply> {
    let is = |word| arg::is(args[1], word);
    let replaces = args.get(2).is_some_and(|word| arg::is(word, "replace"));
    let step = match &args[2 + usize::from(replaces)..] {
        [] if is("check") => ImportStep::Check { replaces },
        [word, ids @ ..] if is("begin") && arg::is(word, "sessions") && !ids.is_empty() => {
            ImportStep::Begin { replaces, sessions: ids.iter().map(|id| id.to_vec()).collect() }
        }
        [id] if is("finish") && !replaces => ImportStep::Finish(id.to_vec()),
        [] if is("discard") && !replaces => ImportStep::Discard,
        _ => return Err(text::SYNTAX),
    };
    version::require(&shared.handle, WITH_KEPT_COPY).await?;
    propose(shared, Op::Import(step).command(&Steps::default())).await.map(|()| Reply::OK)
}
