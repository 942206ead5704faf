//! Client-side caching: sends invalidation messages for `CLIENT TRACKING`.
//!
//! | Module | Contents |
//! |---|---|
//! | [`table`] | the connections that have read each key |
//! | [`prefixes`] | the prefixes registered in `BCAST` mode |
//! | [`invalidation`] | invalidation messages, in RESP2 and RESP3 |
//! | [`tracker`] | a connection's own tracking state |
//!
//! Each node notifies its own clients while it applies the log ([`adapter::events`]).
//!
//! **Every tracked value that changes is invalidated.** A value is read in one of two ways:
//!
//! * From this node's storage, at any consistency level. The key enters the table before the read. A write that the
//!   read missed is applied later, and finds the key in the table.
//! * In a log entry: between pipelined writes, in `EXEC`, or in a script. The command is attributed to the connection
//!   ([`adapter::command::attribution`]), and the key enters the table when this node applies it, in log order. The leader's
//!   reply may safely arrive earlier. If this node installs a snapshot instead, all keys are invalidated.
//!
//! Invalidations are sent after the replies of concurrent commands, so one never precedes the value that it
//! invalidates. With `REDIRECT`, the client must handle that race between its two connections, as in Redis.

mod invalidation;
mod prefixes;
mod table;
mod tracker;

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicUsize, Ordering, fence};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError, RwLock, RwLockReadGuard, RwLockWriteGuard};

use adapter::RESERVED;
use adapter::events::{Event, EventInterest, Listener, Writer};
use adapter::keyspace::MAX_DATABASES;
use bytes::Bytes;
use conf::Live;
use dashmap::DashMap;
use metrics::Gauge;

use crate::clients::{Client, Clients, Directive, TrackingInfo};
use crate::resp::Protocol;
use invalidation::Invalidation;
pub(crate) use invalidation::is_for;
use prefixes::Prefixes;
use table::{Evicted, Table};
pub(crate) use tracker::{Options, Tracker, reads};

/// The number of keys per step of the sweep that removes closed connections from the table.
const SWEPT_AT_ONCE: usize = 1000;

/// The changed keys under one prefix, each with the connection that changed it last.
type Changed = BTreeMap<Bytes, Option<u64>>;

/// The server's client-side caching state.
pub(crate) struct Tracking {
    clients: Arc<Clients>,
    config: Live,
    /// Connections that track keys, or have done so, by their numbers in the log.
    trackers: DashMap<u64, Arc<Client>>,
    /// The size of `trackers`. Change events are needed while it is nonzero, so that changed keys leave the table even
    /// while a client has tracking off.
    known: AtomicUsize,
    /// The number of connections with tracking on.
    count: AtomicUsize,
    table: Mutex<Table>,
    prefixes: RwLock<Prefixes>,
    levels: [Gauge; 4],
}

/// Tracking statistics for `INFO` and the metrics.
pub(crate) struct Totals {
    /// Connections that track keys.
    pub(crate) clients: usize,
    /// Keys in the table.
    pub(crate) keys: usize,
    /// The (key, connection) pairs in the table.
    pub(crate) items: usize,
    /// Distinct `BCAST` prefixes.
    pub(crate) prefixes: usize,
}

impl Tracking {
    pub(crate) fn new(clients: Arc<Clients>, config: Live) -> Self {
        Self {
            clients,
            config,
            trackers: DashMap::new(),
            known: AtomicUsize::new(0),
            count: AtomicUsize::new(0),
            table: Mutex::default(),
            prefixes: RwLock::default(),
            levels: [
                metrics::gauge!("raft_proxy_tracking_clients"),
                metrics::gauge!("raft_proxy_tracking_keys"),
                metrics::gauge!("raft_proxy_tracking_items"),
                metrics::gauge!("raft_proxy_tracking_prefixes"),
            ],
        }
    }

    /// Turns tracking on for a connection.
    pub(crate) fn start(
        &self,
        client: &Client,
        tracker: &mut Tracker,
        options: Options,
        prefixes: Vec<Bytes>,
    ) {
        let Some(known) = self.clients.get(client.id) else { return };
        if self.trackers.insert(client.number, known).is_none() {
            self.known.fetch_add(1, Ordering::SeqCst);
            // Before the connection reads anything: see `Listeners::deliver`.
            fence(Ordering::SeqCst);
        }
        let tracks = TrackingInfo {
            redirect: options.redirect,
            broadcasts: options.broadcasts,
            no_loop: options.no_loop,
            is_broken: false,
        };
        if client.shown().tracks.replace(tracks).is_none() {
            self.count.fetch_add(1, Ordering::Relaxed);
        }
        let mut all = self.prefixes_mut();
        for prefix in prefixes {
            if tracker.prefixes.insert(prefix.clone()) {
                all.add(prefix, client.number);
            }
        }
        drop(all);
        tracker.options = Some(options);
    }

    /// Turns tracking off. As in Redis, the client's keys stay in the table, and are invalidated if it turns it on
    /// again.
    pub(crate) fn stop(&self, client: &Client, tracker: &mut Tracker) {
        if client.shown().tracks.take().is_some() {
            self.count.fetch_sub(1, Ordering::Relaxed);
        }
        let mut all = self.prefixes_mut();
        for prefix in std::mem::take(&mut tracker.prefixes) {
            all.remove(&prefix, client.number);
        }
        *tracker = Tracker::default();
    }

    /// Removes a closed connection, and starts a sweep of the table if one is due.
    pub(crate) fn leave(self: &Arc<Self>, client: &Client, tracker: &mut Tracker) {
        if self.trackers.remove(&client.number).is_none() {
            return;
        }
        self.known.fetch_sub(1, Ordering::SeqCst);
        self.stop(client, tracker);
        if !self.table().leave(client.number) {
            return;
        }
        let tracking = Arc::clone(self);
        let sweep = async move {
            let mut from = usize::MAX;
            while let Some(next) = { tracking.table().sweep(from, SWEPT_AT_ONCE) } {
                from = next;
                tokio::task::yield_now().await;
            }
        };
        if let Ok(runtime) = tokio::runtime::Handle::try_current() {
            runtime.spawn(sweep);
        }
    }

    /// Registers keys for invalidation. Must be called before they are read.
    pub(crate) fn remember<'k>(&self, connection: u64, keys: impl IntoIterator<Item = &'k [u8]>) {
        let most = self.config.load().limits.tracking_table_max_keys;
        let mut evicted = Vec::new();
        let mut table = self.table();
        // A connection that has already closed would never be removed from the table.
        if self.trackers.contains_key(&connection) {
            for key in keys {
                table.add(key, connection, most, &mut evicted);
            }
        }
        drop(table);
        self.invalidate_evicted(evicted);
    }

    /// Evicts keys until the table is within its limit, which may have been lowered.
    pub(crate) async fn shrink(&self) {
        loop {
            let most = self.config.load().limits.tracking_table_max_keys;
            let mut evicted = Vec::new();
            let is_more = most > 0 && self.table().evict(most, &mut evicted);
            self.invalidate_evicted(evicted);
            if !is_more {
                return;
            }
            tokio::task::yield_now().await;
        }
    }

    fn invalidate_evicted(&self, evicted: Vec<Evicted>) {
        for Evicted { key, connections } in evicted {
            self.invalidate_key(&key, &connections);
        }
    }

    /// Invalidates a client's whole cache.
    pub(crate) fn invalidate_all(&self, client: &Client) {
        self.tell(client, &Invalidation::of_all());
    }

    /// The numbers for `INFO`.
    pub(crate) fn totals(&self) -> Totals {
        let (keys, items) = self.table().size();
        let prefixes = self.prefixes().len();
        Totals { clients: self.count.load(Ordering::Relaxed), keys, items, prefixes }
    }

    /// Sets the metrics.
    pub(crate) fn publish(&self) {
        let Totals { clients, keys, items, prefixes } = self.totals();
        for (gauge, value) in self.levels.iter().zip([clients, keys, items, prefixes]) {
            gauge.set(value as f64);
        }
    }

    fn invalidate_key(&self, key: &[u8], connections: &[u64]) {
        if connections.is_empty() {
            return;
        }
        let notice = Invalidation::of_keys([Bytes::copy_from_slice(key)]);
        for connection in connections {
            if let Some(client) = self.tracker(*connection, |tracks| !tracks.broadcasts) {
                self.tell(&client, &notice);
            }
        }
    }

    /// Clears the table and invalidates the caches of all tracking clients.
    fn changed_all(&self) {
        let keys = self.table().clear();
        // Free a large table on another thread, so that applying the log is not delayed. If spawning fails, it is freed
        // here.
        if keys.len() > SWEPT_AT_ONCE {
            let _ = std::thread::Builder::new().name("tracking".to_owned()).spawn(move || drop(keys));
        }
        let notice = Invalidation::of_all();
        let all: Vec<_> = self.trackers.iter().map(|entry| Arc::clone(entry.value())).collect();
        for client in all {
            if client.shown().tracks.is_some() {
                self.tell(&client, &notice);
            }
        }
    }

    /// Sends `BCAST` clients one invalidation per prefix, with the keys that their users see.
    fn broadcast(&self, prefixes: &Prefixes, changed: BTreeMap<Bytes, Changed>) {
        for (prefix, keys) in changed {
            let whole = Invalidation::of_keys(keys.keys().cloned());
            for connection in prefixes.connections(&prefix) {
                let Some(client) = self.tracker(connection, |tracks| tracks.broadcasts) else { continue };
                let is_own = |by: &Option<u64>| *by == Some(connection);
                let is_quiet = keys.values().any(is_own) && self.is_quiet(connection);
                let limited = client.shown().user.clone().filter(|user| !user.sees_all_keys());
                if !is_quiet && limited.is_none() {
                    self.tell(&client, &whole);
                    continue;
                }
                let others = keys.iter().filter(|(_, by)| !is_quiet || !is_own(by)).map(|(key, _)| key);
                let others: Vec<Bytes> = others
                    .filter(|key| limited.as_ref().is_none_or(|user| user.sees(key)))
                    .cloned()
                    .collect();
                if !others.is_empty() {
                    self.tell(&client, &Invalidation::of_keys(others));
                }
            }
        }
    }

    /// The client, if it has tracking on and its options satisfy `way`.
    fn tracker(&self, connection: u64, way: impl Fn(&TrackingInfo) -> bool) -> Option<Arc<Client>> {
        let client = Arc::clone(self.trackers.get(&connection)?.value());
        let tracks = client.shown().tracks;
        tracks.is_some_and(|tracks| way(&tracks)).then_some(client)
    }

    /// Whether a connection has `NOLOOP` set.
    fn is_quiet(&self, connection: u64) -> bool {
        self.tracker(connection, |tracks| tracks.no_loop).is_some()
    }

    /// Sends an invalidation to a client, or to its redirect target.
    fn tell(&self, client: &Client, notice: &Invalidation) {
        let (tracks, protocol) = {
            let shown = client.shown();
            (shown.tracks, shown.protocol)
        };
        let redirect = match tracks {
            Some(tracks) => tracks.redirect,
            None => return,
        };
        if redirect == 0 {
            // RESP2 has no push messages.
            if protocol == Protocol::Resp3 {
                client.push(notice.push());
            }
            return;
        }
        let stays = |target: &Arc<Client>| target.directive() == Directive::Serve;
        let Some(target) = self.clients.get(redirect).filter(stays) else {
            if let Some(tracks) = &mut client.shown().tracks {
                tracks.is_broken = true;
            }
            if protocol == Protocol::Resp3 {
                client.push(invalidation::broken(redirect));
            }
            return;
        };
        let protocol = target.shown().protocol;
        if protocol == Protocol::Resp3 {
            target.push(notice.push());
        } else if target.is_subscriber() {
            target.push(notice.message());
        }
    }

    fn table(&self) -> MutexGuard<'_, Table> {
        self.table.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn prefixes(&self) -> RwLockReadGuard<'_, Prefixes> {
        self.prefixes.read().unwrap_or_else(PoisonError::into_inner)
    }

    fn prefixes_mut(&self) -> RwLockWriteGuard<'_, Prefixes> {
        self.prefixes.write().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Listener for Tracking {
    fn wants(&self) -> EventInterest {
        EventInterest { changes: self.known.load(Ordering::SeqCst) > 0, ..EventInterest::default() }
    }

    fn hear(&self, events: &[Event]) {
        if self.known.load(Ordering::SeqCst) == 0 {
            return;
        }
        let prefixes = self.prefixes();
        let (mut by, mut broadcasts) = (Writer::Others, BTreeMap::<Bytes, Changed>::new());
        let mut emptied = None;
        for event in events {
            match event {
                Event::By(writer) => by = *writer,
                Event::Read { connection, keys } => {
                    if self.tracker(*connection, |tracks| !tracks.broadcasts).is_some() {
                        self.remember(*connection, keys.iter().map(|key| &key[..]));
                    }
                }
                Event::Changed(key) if key.database >= MAX_DATABASES || key.key.starts_with(RESERVED) => {}
                Event::Changed(key) => {
                    let (own, called) = match by {
                        Writer::Others => (None, None),
                        Writer::Connection(connection) => (Some(connection), None),
                        Writer::Script(connection) => (None, Some(connection)),
                    };
                    let quiet = own.or(called).filter(|connection| self.is_quiet(*connection));
                    let connections = self.table().take(&key.key, quiet);
                    self.invalidate_key(&key.key, &connections);
                    // As in Redis, `NOLOOP` does not hide the writes of a `BCAST` client's own scripts.
                    for prefix in prefixes.of(&key.key) {
                        broadcasts.entry(prefix.clone()).or_default().insert(key.key.clone(), own);
                    }
                }
                // `SWAPDB` emits this for both databases in a row. Invalidate only once.
                Event::ChangedAll(database) if emptied.is_none_or(|last| last == *database) => {
                    self.changed_all();
                    emptied = Some(*database);
                    continue;
                }
                _ => continue,
            }
            emptied = None;
        }
        self.broadcast(&prefixes, broadcasts);
    }
}

#[cfg(test)]
mod tests;
