//! Sentinel's events. Each node publishes them to its own subscribers.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

use bytes::Bytes;
use futures_util::future::{join, join_all};
use raft::types::NodeId;
use tokio::time::{sleep, timeout};

use super::topology::Topology;
use crate::clients::Client;
use crate::cluster::respondent::{self, Topic};
use crate::local_commands::redis_cluster::map::{ClusterNode, HostPort};
use crate::shared::Shared;

/// How often members are checked for changes other than a new leader.
const INTERVAL: Duration = Duration::from_secs(1);
/// The same until a master is known. The first leader's address is recorded shortly after its election.
const INITIAL_INTERVAL: Duration = Duration::from_millis(100);

/// How long events are held back. Clients whose query waited for the election reconnect meanwhile: ioredis gives up for
/// good if a switch is announced while it asks for the master.
const DELAY: Duration = Duration::from_millis(500);

struct Event {
    /// Clients that connect after this time skip the event, because they already have the new state.
    at: Instant,
    of_listener: bool,
    channel: Bytes,
    message: Bytes,
}

/// The topology last announced to Sentinel clients, and the events still to publish.
#[derive(Default)]
pub(crate) struct Sentinel(Mutex<State>);

#[derive(Default)]
struct State {
    /// The last topology that had a leader.
    announced: Option<Topology>,
    pending: Vec<Event>,
    /// The Sentinel listeners of the other members.
    listeners: BTreeMap<NodeId, HostPort>,
}

impl Sentinel {
    /// Where a peer answers `SENTINEL`, for a client of `listen.sentinel` or of `listen.resp`.
    pub(super) fn address(&self, peer: &ClusterNode, of_listener: bool) -> Option<HostPort> {
        self.lock().address(peer, of_listener)
    }

    fn lock(&self) -> MutexGuard<'_, State> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl State {
    fn next_check(&self) -> Duration {
        let interval = if self.announced.is_some() { INTERVAL } else { INITIAL_INTERVAL };
        self.pending.first().map_or(interval, |event| DELAY.saturating_sub(event.at.elapsed()))
    }

    fn address(&self, peer: &ClusterNode, of_listener: bool) -> Option<HostPort> {
        if !of_listener {
            return Some(peer.place.clone());
        }
        let HostPort { host, port } = self.listeners.get(&peer.id).filter(|place| place.port != 0)?.clone();
        Some(HostPort { host: if host.is_empty() { peer.place.host.clone() } else { host }, port })
    }
}

/// Publishes events as the cluster changes. Never returns.
pub(crate) async fn watch(shared: Arc<Shared>) {
    let mut leader = shared.handle.proxies().leader();
    let announcing = async {
        loop {
            collect(&shared);
            publish(&shared, DELAY);
            let wait = shared.sentinel.lock().next_check();
            let _ = timeout(wait, leader.changed()).await;
        }
    };
    let discovering = async {
        while shared.config.load().listen.sentinel.is_some() {
            join_all(shared.handle.others().into_iter().map(|peer| discover(&shared, peer))).await;
            sleep(INTERVAL).await;
        }
    };
    join(announcing, discovering).await;
}

async fn discover(shared: &Shared, peer: NodeId) {
    if let Ok(address) = shared.handle.ask(peer, respondent::question(Topic::Sentinel, &[]), INTERVAL).await {
        shared.sentinel.lock().listeners.insert(peer, HostPort::read(&String::from_utf8_lossy(&address)));
    }
}

/// Publishes all changes without delay, before the node shuts down.
pub(crate) fn announce(shared: &Shared) {
    collect(shared);
    publish(shared, Duration::ZERO);
}

/// Queues events for what has changed since the last call.
pub(super) fn collect(shared: &Shared) {
    let listen = &shared.config.load().listen;
    let mut state = shared.sentinel.lock();
    let (now, at) = (Topology::now(shared, listen.resp), Instant::now());
    if let Some(before) = now.master().and_then(|_| state.announced.replace(now.clone())) {
        for of_listener in [false, true] {
            let events =
                changes(&listen.sentinel_service, &before, &now, |peer| state.address(peer, of_listener));
            for (channel, message) in events {
                state.pending.push(Event {
                    at,
                    of_listener,
                    channel: channel.into(),
                    message: message.into(),
                });
            }
        }
    }
}

/// Publishes the events that are at least `min_age` old.
fn publish(shared: &Shared, min_age: Duration) {
    let pending = &mut shared.sentinel.lock().pending;
    let due = pending.iter().take_while(|event| event.at.elapsed() >= min_age).count();
    for Event { at, of_listener, channel, message } in pending.drain(..due) {
        let table = if of_listener { &shared.pubsub.of_sentinel } else { &shared.pubsub.here };
        // An application that subscribes to everything on the RESP port does not expect these.
        let is_for = |client: &Client, pattern: Option<&Bytes>| {
            client.connected() <= at && (of_listener || pattern.is_none_or(|pattern| pattern != "*"))
        };
        table.publish_to(is_for, &channel, &message, false);
    }
}

/// The events that lead from one topology to the next, as channel and message.
fn changes(
    service: &str,
    before: &Topology,
    now: &Topology,
    sentinel_address: impl Fn(&ClusterNode) -> Option<HostPort>,
) -> Vec<(&'static str, String)> {
    let words = |place: &HostPort| format!("{} {}", place.host, place.port);
    let [old, new] = [before, now]
        .map(|topology| topology.master().map(|master| words(&master.place)).unwrap_or_default());
    let mut events = Vec::new();
    if old != new {
        // node-redis reacts to these two, and not to the switch.
        events.push(("+sdown", format!("master {service} {old}")));
        events.push(("+odown", format!("master {service} {old} #quorum {0}/{0}", now.quorum)));
        events.push(("+new-epoch", now.term.to_string()));
        events.push(("+switch-master", format!("{service} {old} {new}")));
    }
    for node in now.replicas() {
        let HostPort { host, port } = &node.place;
        let (replica, known) =
            (format!("slave {host}:{port} {host} {port} @ {service} {new}"), before.node(node.id));
        if old != new || known.is_none() {
            events.push(("+slave", replica.clone()));
        }
        if known.is_none_or(|known| known.is_up) != node.is_up {
            events.push((if node.is_up { "-sdown" } else { "+sdown" }, replica));
        }
        if let (None, Some(place)) = (known, sentinel_address(node)) {
            events.push(("+sentinel", format!("sentinel {} {} @ {service} {new}", node.name, words(&place))));
        }
    }
    events
}
