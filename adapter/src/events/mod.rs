//! Events that a storage emits while it applies the log: key changes, keyspace notifications and published messages.
//!
//! Each listener declares [which events it needs](EventInterest), so that no others are collected. The events of a run of log
//! entries are delivered after its effects become visible and before its replies are sent. A run that is rolled back
//! emits nothing.

mod listeners;

use std::collections::BTreeSet;
use std::sync::Arc;

use bytes::Bytes;

pub use self::listeners::Listeners;
use crate::activity::ActivityCounts;
use crate::effect_hash::{BatchHash, CommandHash};
use crate::effects::{Effects, Encoded, Gap};
use crate::keyspace::{DatabaseKey, MAX_DATABASES};
use crate::reserved::RESERVED;

/// An event emitted while log entries are applied.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Event {
    /// A key was created or deleted, or its value, an element or its TTL changed.
    Changed(DatabaseKey),
    /// Any key of a database may have changed, after a flush or swap. `None` means all databases.
    ChangedAll(Option<u8>),
    /// A message was published by a transaction or a script.
    Published {
        /// The channel.
        channel: Bytes,
        /// The message.
        message: Bytes,
        /// By `SPUBLISH`.
        sharded: bool,
    },
    /// A keyspace notification.
    Notified {
        /// The event's class in `notify-keyspace-events`.
        class: Class,
        /// The event name: `set`, `expired`.
        name: &'static str,
        /// The affected key.
        key: DatabaseKey,
    },
    /// Attributes the following events, up to the next `By`, to a writer.
    By(Writer),
    /// ACL users or their permissions have changed. Always delivered.
    Users,
    /// A connection with client tracking has read keys.
    Read {
        /// The connection ID.
        connection: u64,
        /// The key names.
        keys: Arc<[Bytes]>,
    },
}

/// The origin of a change.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Writer {
    /// An unidentified connection, or the server itself.
    Others,
    /// The connection with this ID.
    Connection(u64),
    /// A script called by the connection with this ID.
    Script(u64),
}

/// The classes of notifications that `notify-keyspace-events` chooses from.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Class {
    /// `g`: commands for keys of any type.
    Generic,
    /// `$`
    String,
    /// `l`
    List,
    /// `s`
    Set,
    /// `h`
    Hash,
    /// `z`
    SortedSet,
    /// `t`
    Stream,
    /// `x`: a key has expired.
    Expired,
    /// `n`: a key is new.
    New,
    /// `d`: the types of Redis modules, which is JSON here.
    Module,
    /// `e`: a key was evicted.
    Evicted,
}

/// The optional events that a listener needs. Published messages and ACL changes are always delivered.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct EventInterest {
    /// [`Event::Changed`], [`Event::ChangedAll`], [`Event::By`] and [`Event::Read`].
    pub changes: bool,
    /// [`Event::Notified`].
    pub notifications: bool,
}

/// A receiver of storage events.
pub trait Listener: Send + Sync {
    /// The events currently needed. Checked before each run.
    fn wants(&self) -> EventInterest;
    /// Receives the events of a run, in order. Must return quickly, because it holds up applying the log.
    fn hear(&self, events: &[Event]);

    /// The maximum size of one run's [effects](crate::effects); `None` if they are not needed. Checked before each run.
    fn effects_limit(&self) -> Option<usize> {
        None
    }

    /// Receives the effects of the run that ends at this log index. Holds up applying the log.
    fn hear_effects(&self, _index: u64, _effects: &Result<Encoded, Gap>) {}
}

/// The state of a key before a change.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Before {
    /// No key.
    Nothing,
    /// An expired key.
    Due,
    /// A hash whose fields have all expired.
    DueFields,
    /// A value.
    Value,
}

/// The kind of a command's most recent change to a key.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
enum LastChange {
    #[default]
    Nothing,
    Changed,
    Removed,
}

/// The events of a run that is not committed yet.
#[derive(Clone, Debug, Default)]
pub struct EventBuffer {
    changes: bool,
    notifications: bool,
    events: Vec<Event>,
    /// The most recent change by the current command.
    done: LastChange,
    /// The next key created overwrites one that was just removed, so it emits no `new` event.
    replaces: bool,
    /// The number of events at the savepoint.
    marked: usize,
    /// A change was not recorded, because no listener wanted changes when the run started.
    has_missed: bool,
    reader: Option<Reader>,
    /// The activity counts so far, and at the savepoint.
    sum: ActivityCounts,
    marked_sum: ActivityCounts,
    /// The calls made by scripts of this node's clients.
    calls: Vec<Arc<dyn Report>>,
    /// The changes as commands, while a replica is attached.
    pub(crate) effects: Option<Box<Effects>>,
    /// The hash of the running command's effects, and its value at the savepoint.
    pub(crate) hash: CommandHash,
    marked_hash: CommandHash,
    /// The hashes of the finished batches, if effects are hashed.
    pub(crate) hashes: Option<Vec<BatchHash>>,
}

/// A report that is deferred until the run is committed.
pub(crate) trait Report: std::fmt::Debug + Send + Sync + 'static {
    fn deliver(&self);
}

/// A connection that tracks the keys read by its command.
#[derive(Clone, Debug)]
struct Reader {
    connection: u64,
    /// The command's keys; `None` for a script, whose keys are known only as it calls commands.
    keys: Option<Arc<[Bytes]>>,
    /// The keys already reported as read since the last change.
    told: BTreeSet<Bytes>,
}

impl EventBuffer {
    /// Whether any listener wants key changes or notifications.
    pub(crate) fn is_awaited(&self) -> bool {
        self.changes || self.notifications
    }

    /// Resets the per-command state.
    pub(crate) fn begin_command(&mut self) {
        self.done = LastChange::Nothing;
        self.replaces = false;
        self.hash.begin_write();
    }

    /// Queues the report of a local client's script that was not rolled back.
    pub(crate) fn called(&mut self, calls: impl Report) {
        self.calls.push(Arc::new(calls));
    }

    /// Records a write or removal of a key. Client keys are counted even without listeners.
    pub(crate) fn written(&mut self, database: u8, key: &[u8], before: Before, is_there: bool) {
        if database < MAX_DATABASES {
            self.sum.changes += 1;
            self.sum.expired += u64::from(before == Before::Due);
        }
        if let Some(effects) = &mut self.effects
            && matches!(before, Before::Due | Before::DueFields)
        {
            effects.push(database, &[b"DEL", key]);
        }
        if !self.is_awaited() {
            return self.miss();
        }
        match before {
            Before::Due => self.notified(Class::Expired, "expired", database, key),
            Before::DueFields => {
                self.notified(Class::Hash, "hexpired", database, key);
                self.notified(Class::Generic, "del", database, key);
            }
            Before::Nothing | Before::Value => {}
        }
        if is_there {
            if before != Before::Value && !std::mem::take(&mut self.replaces) {
                self.notified(Class::New, "new", database, key);
            }
            self.done = LastChange::Changed;
        } else if before == Before::Value {
            self.done = LastChange::Removed;
        }
        self.changed(database, key);
    }

    /// Records the removal of an expired hash field.
    pub(crate) fn field_reaped(&mut self, database: u8, key: &[u8], field: &[u8]) {
        if let Some(effects) = &mut self.effects {
            effects.extend(database, "HDEL", key, &[field]);
        }
    }

    /// Counts the key that was just removed as evicted.
    pub(crate) fn evicted(&mut self) {
        self.sum.evicted += 1;
    }

    /// Counts an eviction from the `EVAL` script cache.
    pub(crate) fn script_evicted(&mut self) {
        self.sum.evicted_scripts += 1;
    }

    /// Counts deleted keys whose data is freed lazily.
    pub(crate) fn frees_later(&mut self, keys: u64) {
        self.sum.freed_later += keys;
    }

    /// Suppresses the `new` event for the next key created, which overwrites one that was just removed.
    pub(crate) fn replace_next(&mut self) {
        self.replaces = true;
    }

    /// Emits the notification if the current command changed a key, followed by `del` if that removed the key.
    pub(crate) fn notified_of_change(&mut self, class: Class, name: &'static str, database: u8, key: &[u8]) {
        let done = std::mem::take(&mut self.done);
        if done != LastChange::Nothing {
            self.notified(class, name, database, key);
        }
        if done == LastChange::Removed {
            self.notified(Class::Generic, "del", database, key);
        }
    }

    /// Attributes the following events to `writer`.
    pub(crate) fn by(&mut self, writer: Writer) {
        if self.changes {
            self.events.push(Event::By(writer));
        }
    }

    /// Starts tracking the reads of a connection's command: of `keys` or, with `None`, of all keys that its script
    /// reads.
    pub(crate) fn await_read(&mut self, connection: u64, keys: Option<Arc<[Bytes]>>) {
        if self.changes && keys.as_ref().is_none_or(|keys| !keys.is_empty()) {
            self.reader = Some(Reader { connection, keys, told: BTreeSet::new() });
        }
    }

    /// Stops tracking reads.
    pub(crate) fn end_read(&mut self) {
        self.reader = None;
    }

    /// Reports the tracked command's keys as read, unless they were reported since the last change.
    pub(crate) fn read(&mut self) {
        let Some(Reader { connection, keys: Some(keys), told }) = &mut self.reader else { return };
        if told.is_empty() {
            told.extend(keys.iter().cloned());
            self.events.push(Event::Read { connection: *connection, keys: Arc::clone(keys) });
        }
    }

    /// Reports the keys read by a command that a tracked script called.
    pub(crate) fn script_read<'k>(&mut self, keys: impl FnOnce() -> Vec<&'k [u8]>) {
        let Some(Reader { connection, told, keys: None }) = &mut self.reader else { return };
        let mut new = keys();
        new.retain(|key| !told.contains(*key));
        if !new.is_empty() {
            let keys: Arc<[Bytes]> = new.into_iter().map(Bytes::copy_from_slice).collect();
            told.extend(keys.iter().cloned());
            self.events.push(Event::Read { connection: *connection, keys });
        }
    }

    /// Notes a missed change, if key changes are not being recorded.
    pub(crate) fn miss(&mut self) {
        self.has_missed |= !self.changes;
    }

    /// Records that a key may have changed.
    pub(crate) fn changed(&mut self, database: u8, key: &[u8]) {
        self.before_change();
        let is_last = |last: &Event| matches!(last, Event::Changed(last) if last.database == database && last.key == key);
        if self.changes && !self.events.last().is_some_and(is_last) {
            let key = Bytes::copy_from_slice(key);
            self.events.push(Event::Changed(DatabaseKey { database, key }));
        }
    }

    /// Records that any key of a database, or of all databases, may have changed.
    pub(crate) fn changed_all(&mut self, database: Option<u8>) {
        self.sum.changes += 1;
        self.before_change();
        if self.changes {
            self.events.push(Event::ChangedAll(database));
        }
    }

    fn before_change(&mut self) {
        self.miss();
        if let Some(reader) = &mut self.reader {
            reader.told.clear();
        }
    }

    /// Records that the whole data set was replaced, including the ACL users.
    pub(crate) fn replaced(&mut self) {
        self.changed_all(None);
        self.users_changed();
        self.effects.iter_mut().for_each(|effects| effects.fail(Gap::Replaced));
    }

    /// Records a change of the ACL users.
    pub(crate) fn users_changed(&mut self) {
        self.events.push(Event::Users);
    }

    /// Records a message published by a transaction or a script.
    pub(crate) fn published(&mut self, channel: &[u8], message: &[u8], sharded: bool) {
        let [channel, message] = [channel, message].map(Bytes::copy_from_slice);
        self.events.push(Event::Published { channel, message, sharded });
    }

    /// Records a keyspace notification, unless the key is internal.
    pub(crate) fn notified(&mut self, class: Class, name: &'static str, database: u8, key: &[u8]) {
        if self.notifications && database < MAX_DATABASES && !key.starts_with(RESERVED) {
            let key = DatabaseKey { database, key: Bytes::copy_from_slice(key) };
            self.events.push(Event::Notified { class, name, key });
        }
    }

    /// Sets a savepoint.
    pub(crate) fn mark(&mut self) {
        self.marked = self.events.len();
        self.marked_sum = self.sum;
        self.marked_hash = self.hash;
        self.effects.iter_mut().for_each(|effects| effects.mark());
    }

    /// Rolls back to the savepoint.
    pub(crate) fn undo(&mut self) {
        self.events.truncate(self.marked);
        self.sum = self.marked_sum;
        self.hash = self.marked_hash;
        self.effects.iter_mut().for_each(|effects| effects.undo());
        if let Some(reader) = &mut self.reader {
            reader.told.clear();
        }
    }

    /// Merges the buffer of a command that was executed separately with [all events](Self::all) enabled.
    pub(crate) fn append(&mut self, other: Self) {
        if other.sum.changes > 0 {
            self.before_change();
        }
        self.sum.changes += other.sum.changes;
        self.sum.expired += other.sum.expired;
        self.sum.freed_later += other.sum.freed_later;
        self.done = other.done;
        self.hash.append(other.hash);
        if let (Some(effects), Some(more)) = (&mut self.effects, other.effects) {
            effects.append(*more);
        }
        self.events.extend(other.events.into_iter().filter(|event| match event {
            Event::Notified { .. } => self.notifications,
            _ => self.changes,
        }));
    }

    /// A buffer that records all events.
    pub(crate) fn all() -> Self {
        Self { changes: true, notifications: true, ..Self::default() }
    }

    #[cfg(test)]
    pub(crate) fn take(&mut self) -> Vec<Event> {
        std::mem::take(&mut self.events)
    }
}

// Paths of earlier releases.
#[doc(hidden)]
pub use self::{EventBuffer as Gathered, EventInterest as Wants};

#[cfg(test)]
#[allow(clippy::unwrap_used, reason = "a test stops at the first surprise")]
mod tests {
    use std::sync::Mutex;

    use super::*;
    use crate::adapter::{Adapter, Run};
    use crate::batch::{Batch, CommandBuffer};
    use crate::embedded::EmbeddedAdapter;
    use crate::memory::MemoryAdapter;
    use crate::position::Position;

    struct RecordingListener {
        wants: EventInterest,
        heard: Mutex<Vec<Event>>,
    }

    impl Listener for RecordingListener {
        fn wants(&self) -> EventInterest {
            self.wants
        }

        fn hear(&self, events: &[Event]) {
            self.heard.lock().unwrap().extend_from_slice(events);
        }
    }

    fn changed(database: u8, key: &'static str) -> Event {
        Event::Changed(DatabaseKey { database, key: key.into() })
    }

    async fn heard(adapter: &dyn Adapter, wants: EventInterest, calls: &[(u8, &[&str])]) -> Vec<Event> {
        let ear = Arc::new(RecordingListener { wants, heard: Mutex::default() });
        adapter.listeners().add(Arc::<RecordingListener>::clone(&ear));
        let mut commands = CommandBuffer::default();
        for (database, call) in calls {
            commands.push_in(Some(*database), &call.iter().map(|arg| arg.as_bytes()).collect::<Vec<_>>());
        }
        let position = Position { index: adapter.applied().position.index + 1, ..Position::default() };
        let run = Run { batches: vec![Batch::new(1, 7, [&commands])], position };
        adapter.apply(run).await.unwrap();
        std::mem::take(&mut *ear.heard.lock().unwrap())
    }

    #[tokio::test]
    async fn key_changes_are_delivered_to_listeners_that_want_them() {
        let dir = tempfile::tempdir().unwrap();
        let embedded = EmbeddedAdapter::open(dir.path(), &conf::Storage::default(), false).unwrap();
        let calls: &[(u8, &[&str])] = &[
            (0, &["SET", "a", "1"]),
            (0, &["GET", "a"]),
            (0, &["SADD", "s", "x"]),
            (0, &["SADD", "s", "x"]),
            (0, &["RENAME", "a", "b"]),
            (3, &["RPUSH", "l", "1", "2"]),
            (3, &["FLUSHDB"]),
        ];
        for adapter in [&MemoryAdapter::new() as &dyn Adapter, &embedded] {
            assert_eq!(heard(adapter, EventInterest::default(), &calls[..1]).await, []);
            let events =
                heard(adapter, EventInterest { changes: true, ..EventInterest::default() }, calls).await;
            let keys = [(0, "a"), (0, "s"), (0, "a"), (0, "b"), (3, "l")];
            let keys = keys.into_iter().map(|(database, key)| changed(database, key));
            let expected: Vec<Event> = keys.chain([Event::ChangedAll(Some(3))]).collect();
            assert_eq!(events, expected);
        }
    }

    #[test]
    fn rolled_back_events_are_not_delivered() {
        let mut gathered = EventBuffer::all();
        gathered.changed(0, b"before");
        gathered.mark();
        gathered.changed(0, b"undone");
        gathered.published(b"channel", b"undone", false);
        gathered.undo();
        gathered.notified(Class::Generic, "del", 0, b"after");
        let key = DatabaseKey::of_first("after");
        let after = Event::Notified { class: Class::Generic, name: "del", key };
        assert_eq!(gathered.take(), [changed(0, "before"), after]);
    }
}
