//! Two shards. The clients' keys share one slot, which moves back and forth while the faults strike one of the shards.

use std::sync::Arc;
use std::thread::{JoinHandle, sleep};
use std::time::Duration;

use adapter::command::slot;
use adapter::shard::Slots;
use serde_json::Value;

use super::client::{Shared, TAG};
use super::deployment::{Deployment, ask};
use super::failure::{Failure, Result};
use crate::differential::resp::Frame;

/// The pause between two looks at the shards, in which the clients find their slot.
const PAUSE: Duration = Duration::from_millis(250);
const REPLY_TIMEOUT: Duration = Duration::from_secs(1);

/// What a shard says about itself.
struct Shard {
    id: String,
    other: String,
    slots: Slots,
    is_idle: bool,
    /// Why its last move was cancelled.
    reason: String,
}

impl Shard {
    fn of(reply: &Frame) -> Option<Self> {
        let status: Value = serde_json::from_slice(reply.bytes()?).ok()?;
        let entry = |is_own| {
            status["shards"].as_array()?.iter().find(|shard| (shard["id"] == status["id"]) == is_own)
        };
        let text = |value: &Value| value.as_str().unwrap_or_default().to_owned();
        Some(Self {
            id: text(&status["id"]),
            other: text(&entry(false)?["id"]),
            slots: text(&entry(true)?["slots"]).parse().unwrap_or_default(),
            is_idle: status["state"] == "idle",
            reason: text(&status["last_move"]["reason"]),
        })
    }
}

/// Makes the second cluster a shard beside the first.
pub(super) fn join(deployment: &mut Deployment) -> Result<()> {
    deployment.focus_on(1);
    let address = deployment.slots[deployment.members()[0]].raft_address();
    deployment.focus_on(0);
    deployment.operate("RAFT.SHARD ENABLE", None)?;
    deployment.operate(&format!("RAFT.SHARD ADD {address}"), None).map(drop)
}

/// Gives all slots to a shard, and leaves the focus on it.
pub(super) fn gather(deployment: &mut Deployment, shard: usize) -> Result<()> {
    deployment.until("one shard to have all slots", |deployment| {
        let [target, source] = [shard, 1 - shard].map(|group| {
            deployment.focus_on(group);
            Shard::of(&deployment.operate("RAFT.SHARD STATUS", None).ok()?).filter(|shard| shard.is_idle)
        });
        let Some((target, source)) = target.zip(source) else { return false };
        if !source.slots.is_empty() {
            // The next look shows whether it has worked.
            let _ = deployment
                .ask(deployment.members()[0], &format!("RAFT.SHARD MOVE {} {}", source.slots, target.id));
        }
        target.slots == Slots::all()
    })?;
    deployment.focus_on(shard);
    // The status waits until the node has applied the move.
    for slot in deployment.members() {
        deployment.until("a node to know its slots", |deployment| {
            deployment.ask(slot, "RAFT.SHARD STATUS").is_ok()
        })?;
    }
    Ok(())
}

/// Moves the clients' slot until they stop. The thread returns how often it has changed owner.
pub(super) fn keep_moving(shared: &Arc<Shared>) -> JoinHandle<Result<usize>> {
    let (shared, slot) = (Arc::clone(shared), slot::of(TAG.as_bytes()));
    std::thread::spawn(move || {
        let (mut owner, mut moves) = (None, 0);
        for turn in (0..).take_while(|_| shared.goes_on()) {
            let members = shared.members.read().map(|members| members.clone()).unwrap_or_default();
            let Some((_, address)) = members.get(turn % members.len().max(1)) else { continue };
            let status = ask(*address, "RAFT.SHARD STATUS", REPLY_TIMEOUT).ok();
            let Some(shard) = status.as_ref().and_then(Shard::of).filter(|shard| shard.is_idle) else {
                sleep(PAUSE / 10);
                continue;
            };
            if shard.reason.contains("differs") {
                return Err(Failure::Broken(format!("a move is cancelled: {}", shard.reason)));
            }
            if shard.slots.contains(slot) {
                moves += usize::from(owner.replace(shard.id.clone()).is_some_and(|last| last != shard.id));
                sleep(PAUSE);
                // A fault may refuse it.
                let _ = ask(*address, &format!("RAFT.SHARD MOVE {slot} {}", shard.other), REPLY_TIMEOUT);
            }
        }
        Ok(moves)
    })
}
