//! Decides whether a follower forwards a command to the leader or redirects the client with `MOVED`.
//!
//! Redirects are for cluster-aware clients. They name the slot of the first key, and are sent only while the leader is
//! known. During an election, the command waits and is forwarded to the new leader, so the client sees latency instead
//! of a dead address. Commands without keys have no slot and are never redirected.

use adapter::command::{Handler, slot};
use adapter::{Reply, Spec};
use conf::Routing;
use raft::handle::Lead;

use super::caller::Caller;

/// The `MOVED` reply for a command, if the client should be redirected.
pub(super) fn redirect(caller: &Caller, spec: &Spec, args: &[&[u8]]) -> Option<Reply> {
    let applies = match caller.shared.config.load().cluster.routing {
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
