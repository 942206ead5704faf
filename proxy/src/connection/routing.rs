//! Decides whether a follower forwards a command to the leader or redirects the client with `MOVED`.
//!
//! Redirects are for cluster-aware clients. They name the slot of the first key, and are sent only while the leader is
//! known. During an election, the command waits and is forwarded to the new leader, so the client sees latency instead
//! of a dead address. Commands without keys have no slot and are never redirected.
//!
//! A shard redirects every client for the slots of other shards, and holds the commands for a slot that is changing owner.
//! That only saves work: the storage checks each command again.

use std::sync::Arc;

use adapter::command::shard::slot_of;
use adapter::command::{Group, Handler, once, slot};
use adapter::error::Outcome;
use adapter::shard::{Gate, MOVING, Ownership, Stage, State, is_moving};
use adapter::{Reply, Spec};
use conf::{Consistency, Routing};
use raft::handle::Lead;
use tokio::time::{Instant, timeout_at};

use super::caller::Caller;
use crate::sharding;

const UNCLAIMED: Reply = Reply::error(
    "CLUSTERDOWN this shard was restored or replaced, and serves no slots until `raft-proxy ctl shard claim`",
);

impl Caller {
    pub(super) fn refresh_routing(&mut self) {
        self.ownership = sharding::ownership(&self.shared);
        self.routing = self.shared.config.load().cluster.routing;
    }

    /// Until when this pipeline may wait for moves.
    pub(super) fn hold_deadline(&mut self) -> Instant {
        *self
            .held_until
            .get_or_insert_with(|| Instant::now() + self.shared.config.load().raft.request_timeout)
    }
}

/// The slot by which a command is routed. `RAFT.ONCE` must reach the log, which may have its reply.
fn routed_slot(spec: &Spec, args: &[&[u8]]) -> Outcome<Option<u16>> {
    match slot_of(spec, args) {
        _ if spec.name == once::ONCE => Ok(None),
        // The storage refuses the other commands, unless they belong to an import.
        Err(_) if spec.group != Group::PubSub => Ok(None),
        slot => slot,
    }
}

/// What the gate would say now.
fn enter(record: &Arc<Ownership>, spec: &Spec, args: &[&[u8]]) -> Outcome<()> {
    let writes = spec.handler.may_write() && spec.group != Group::PubSub;
    routed_slot(spec, args)?
        .map_or(Ok(()), |slot| Gate::new(Arc::clone(record), 0, false).enter(slot, writes))
}

/// Whether a command's slot may be about to change owner.
pub(super) fn may_be_held(caller: &Caller, spec: &Spec, args: &[&[u8]]) -> bool {
    caller.ownership.as_ref().is_some_and(|record| match &record.state {
        // The source may have redirected the client before this node has applied the seal.
        State::Receiving(terms, _) => {
            matches!(routed_slot(spec, args), Ok(Some(slot)) if terms.slots.contains(slot))
        }
        State::Sending(_, Stage::Frozen(_)) => enter(record, spec, args).is_err_and(|stop| is_moving(&stop)),
        _ => false,
    })
}

/// Waits until the move of a command's slot is decided.
pub(super) async fn hold(caller: &mut Caller, spec: &Spec, args: &[&[u8]]) -> Outcome<()> {
    let deadline = caller.hold_deadline();
    if caller.ownership.as_ref().is_some_and(|record| matches!(record.state, State::Receiving(..))) {
        // Without a leader, the record here decides.
        let _ = timeout_at(deadline, caller.shared.handle.read_barrier(Consistency::Linearizable, 0)).await;
    }
    loop {
        caller.refresh_routing();
        let entered = caller.ownership.as_ref().map_or(Ok(()), |record| enter(record, spec, args));
        if !entered.is_err_and(|stop| is_moving(&stop)) || !may_be_held(caller, spec, args) {
            return Ok(());
        }
        if !sharding::watch::await_decision(&caller.shared, deadline).await {
            return Err(MOVING);
        }
    }
}

/// Why a shard does not run a command.
fn refusal(caller: &Caller, record: &Arc<Ownership>, spec: &Spec, args: &[&[u8]]) -> Option<Reply> {
    let uses_slots =
        || spec.handler.may_write() || spec.has_keys() || matches!(routed_slot(spec, args), Ok(Some(_)));
    if !caller.shared.handle.has_claimed(record) && uses_slots() {
        return Some(UNCLAIMED);
    }
    enter(record, spec, args).err().filter(|stop| !is_moving(stop)).map(Reply::from)
}

/// The reply that sends the client elsewhere, if it should go.
pub(super) fn redirect(caller: &Caller, spec: &Spec, args: &[&[u8]]) -> Option<Reply> {
    if let Some(refusal) = caller.ownership.as_ref().and_then(|record| refusal(caller, record, spec, args)) {
        return Some(refusal);
    }
    let applies = match caller.routing {
        Routing::Forward => false,
        Routing::Redirect => !caller.session.is_in_process,
        Routing::Auto => caller.session.cluster_aware,
    };
    let is_routed = match spec.handler {
        Handler::Write(_) | Handler::Nested(_) => true,
        Handler::Read(_) => !caller.session.reads_here(),
        Handler::Front => spec.name == "watch" && !caller.session.reads_here(),
    };
    if !applies || !is_routed {
        return None;
    }
    let Lead::At(leader) = caller.shared.handle.lead() else { return None };
    let key = args[*spec.key_indices(args).first()?];
    tracing::debug!(client = caller.client.id, command = spec.name, leader, "a client is redirected");
    Some(moved(slot::of(key), &leader))
}

/// `MOVED slot host:port`. Redis writes IPv6 addresses without brackets; clients split at the last colon.
fn moved(slot: u16, leader: &str) -> Reply {
    Reply::Error(format!("MOVED {slot} {}", leader.replace(['[', ']'], "")).into())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn redirect_has_the_redis_format() {
        assert_eq!(moved(7, "node1.example:6400"), Reply::error("MOVED 7 node1.example:6400"));
        assert_eq!(moved(16383, "[::1]:6400"), Reply::error("MOVED 16383 ::1:6400"));
    }
}
