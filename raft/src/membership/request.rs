//! Forwards a membership change to the leader and waits for its completion.

use std::time::Duration;

use serde::Serialize;
use serde::de::DeserializeOwned;
use tokio::time::{Instant, sleep};

use super::change::{Change, ChangeError, View};
use crate::election::leadership::{Leadership, Route, StaleLeaderTimeouts};
use crate::network::pool::CallError;
use crate::network::{path, wire};
use crate::types::NodeId;

/// How long to wait for a change to complete. The change continues after a timeout.
const CHANGE_TIMEOUT: Duration = Duration::from_secs(60);
/// The delay between retries and polls.
const PAUSE: Duration = Duration::from_millis(25);
/// The timeout of one progress request to the leader.
const VIEW_TIMEOUT: Duration = Duration::from_secs(1);

/// Sends a request to the current leader, retrying until `timeout`. Calls `here` if this node is the leader.
pub(crate) async fn at_leader<Q, T, F>(
    leadership: &Leadership,
    timeout: Duration,
    (path, question): (&'static str, &Q),
    here: impl Fn() -> F,
) -> Result<T, ChangeError>
where
    Q: Serialize,
    T: DeserializeOwned,
    F: Future<Output = Result<T, ChangeError>>,
{
    let deadline = Instant::now() + timeout;
    let mut uncertain = false;
    loop {
        let answer = match leadership.route() {
            Route::Here => here().await,
            Route::To(leader) => match leadership.deadline(leader, deadline).await {
                Some(until) => {
                    let question = (path, wire::encode(&(until, question)));
                    // The leader must start before the deadline, and then has a full timeout to finish.
                    let answer =
                        leadership.ask(leader, question, deadline + timeout, StaleLeaderTimeouts::LONG).await;
                    uncertain |= matches!(answer, Err(CallError::Lost { .. }));
                    match answer {
                        Ok(answer) => wire::decode(&answer).unwrap_or(Err(ChangeError::Unknown)),
                        Err(_) => Err(ChangeError::NoLeader),
                    }
                }
                None => Err(ChangeError::NoLeader),
            },
            Route::Nowhere => Err(ChangeError::NoLeader),
        };
        if let (Err(ChangeError::NoLeader), Route::To(leader)) = (&answer, leadership.route()) {
            leadership.forget_clock(leader);
        }
        match answer {
            Err(ChangeError::NoLeader) if Instant::now() < deadline => sleep(PAUSE).await,
            Err(ChangeError::NoLeader) if uncertain => return Err(ChangeError::Unknown),
            // An earlier attempt whose reply was lost may have removed the node.
            Err(ChangeError::NoSuchNode) if uncertain => return Err(ChangeError::Unknown),
            other => return other,
        }
    }
}

/// Waits for an accepted change to complete.
pub(crate) async fn ended(
    leadership: &Leadership,
    change: &Change,
    id: NodeId,
    here: impl Fn() -> Option<View>,
) -> Result<(), ChangeError> {
    let deadline = Instant::now() + CHANGE_TIMEOUT;
    let mut what = "there is no leader".to_owned();
    loop {
        let view = match leadership.route() {
            Route::Here => here(),
            Route::To(leader) => match leadership.peer(leader) {
                Some(pool) => {
                    let answer = pool.call(path::MEMBERSHIP, Vec::new(), Instant::now() + VIEW_TIMEOUT).await;
                    answer.ok().and_then(|answer| wire::decode::<Option<View>>(&answer).ok()).flatten()
                }
                None => None,
            },
            Route::Nowhere => None,
        };
        if let Some(view) = view {
            if is_complete(change, id, &view) {
                return Ok(());
            }
            what = view.pending.unwrap_or_else(|| "it was cancelled".to_owned());
        }
        if Instant::now() >= deadline {
            return Err(ChangeError::GoesOn(what));
        }
        sleep(PAUSE).await;
    }
}

fn is_complete(change: &Change, id: NodeId, view: &View) -> bool {
    let (member, voter) = (view.members.contains(&id), view.voters.contains(&id));
    match change {
        Change::Add { .. } => member,
        Change::Remove { .. } => !member,
        Change::Replace { old, .. } => member && !view.members.contains(old) && view.pending.is_none(),
        Change::Promote { .. } | Change::Switch { .. } => voter && view.pending.is_none(),
        Change::Demote { .. } => member && !voter,
    }
}
