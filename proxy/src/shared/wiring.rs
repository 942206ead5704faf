//! Connects the subsystems to the sources of their events: the storage, other proxies, and scripts.

use std::sync::Arc;

use adapter::command::meter;
use adapter::command::scripting;
use raft::Handle;

use super::Shared;
use crate::cluster::respondent::Responder;
use crate::local_commands::sentinel;
use crate::pubsub::storage_events::StorageEvents;
use crate::replicas::Replicas;
use crate::stats::script_calls::ScriptCalls;
use crate::tracking::Tracking;

/// Subscribes the subsystems that notify clients to the events of applied entries. Listeners are called in the order
/// in which they were added.
pub(super) fn listen_to_storage(
    handle: &Handle,
    tracking: &Arc<Tracking>,
    replicas: &Arc<Replicas>,
    events: StorageEvents,
) {
    let listeners = handle.adapter().listeners();
    listeners.add(Arc::<Tracking>::clone(tracking));
    listeners.add(Arc::<Replicas>::clone(replicas));
    listeners.add(Arc::new(events));
}

/// Answers the requests of other members' proxies.
pub(super) fn respond_to_proxies(shared: &Shared) {
    shared.handle.proxies().respond_with(Arc::new(Responder {
        handle: Arc::downgrade(&shared.cluster.handle),
        config: shared.config.clone(),
        adoption: Arc::clone(&shared.adoption),
        eviction: Arc::downgrade(&shared.eviction),
        backups: Arc::clone(&shared.backups),
        subscriptions: Arc::clone(&shared.pubsub.here),
        replicas: Arc::clone(&shared.replicas),
        heard: Arc::default(),
        slow_log: Arc::clone(&shared.slow_log),
        pause: Arc::clone(&shared.pause),
        in_log: Arc::downgrade(&shared.pubsub.in_log),
        settings: Arc::downgrade(&shared.settings),
        sentinel_address: sentinel::listener_address(&shared.config.load()).into(),
        blocked: Arc::downgrade(&shared.blocked),
    }));
}

/// Limits reads and read-only scripts, and observes the commands that scripts call.
pub(super) fn observe_scripts(shared: &Shared) {
    let config = shared.config.load();
    let limits = &config.limits;
    meter::limit_reads(limits.command_memory, limits.command_work);
    scripting::limit_reads(limits.script_instructions, limits.script_memory as u64);
    scripting::calls::observe(Arc::new(ScriptCalls {
        stats: Arc::clone(&shared.stats),
        monitors: Arc::clone(&shared.monitors),
        shard_checks: Arc::clone(&shared.shard_checks),
        clients: Arc::clone(&shared.clients),
        denials: Arc::clone(&shared.users.denials),
    }));
}
