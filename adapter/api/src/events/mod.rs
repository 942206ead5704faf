//! Events that a storage emits while it applies the log: key changes, keyspace notifications and published messages.
//!
//! Each listener declares [which events it needs](EventInterest), so that no others are collected. The events of a run of log
//! entries are delivered after its effects become visible and before its replies are sent. A run that is rolled back
//! emits nothing.

mod created;
mod listeners;

use std::collections::BTreeSet;
use std::sync::Arc;

use bytes::Bytes;

pub use self::created::CreatedKeys;
pub use self::listeners::Listeners;
use crate::activity::ActivityCounts;
use crate::effect_hash::{BatchHash, CommandHash};
use crate::effects::{Effects, EffectsMark, Encoded, Gap};
use crate::keyspace::{DatabaseKey, MAX_DATABASES};
use crate::reserved::RESERVED;
use crate::usage::Usage;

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
    /// The [ownership record](crate::shard::Ownership) has changed. Always delivered.
    Slots,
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

    /// Learns that the storage has skipped entries, whose events never arrive.
    fn hear_gap(&self) {}

    /// The maximum size of one run's [effects](crate::effects); `None` if they are not needed. Checked before each run.
    fn effects_limit(&self) -> Option<usize> {
        None
    }

    /// Receives the effects of the run that ends at this log index. Holds up applying the log.
    fn hear_effects(&self, _index: u64, _effects: &Result<Encoded, Gap>) {}
}

/// The state of a key before a change.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Before {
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
    /// The savepoints, outermost first.
    savepoints: Vec<Savepoint>,
    /// A change was not recorded, because no listener wanted changes when the run started.
    has_missed: bool,
    reader: Option<Reader>,
    /// The activity counts so far.
    sum: ActivityCounts,
    /// The calls made by scripts of this node's clients.
    calls: Vec<Arc<dyn Report>>,
    /// The changes as commands, while a replica is attached.
    pub effects: Option<Box<Effects>>,
    /// The hash of the running command's effects.
    pub hash: CommandHash,
    /// The hashes of the finished batches, if effects are hashed.
    pub hashes: Option<Vec<BatchHash>>,
    /// The client keys that were created, while a batch runs. Unlike the events, they are collected on every node.
    pub created: Option<CreatedKeys>,
    /// What the finished batches have used.
    pub usage: Usage,
}

/// What an [`EventBuffer`] held at a savepoint.
#[derive(Clone, Copy, Debug)]
struct Savepoint {
    events: usize,
    calls: usize,
    created: usize,
    sum: ActivityCounts,
    hash: CommandHash,
    effects: Option<EffectsMark>,
}

/// A report that is deferred until the run is committed.
pub trait Report: std::fmt::Debug + Send + Sync + 'static {
    /// Called once the run is committed.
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
    /// Whether the run has used so much that it should [end early](crate::Batch::end_position).
    pub fn is_large(&self) -> bool {
        !self.usage.is_within(Usage::new(16 << 20, 4_000_000, 16 << 20))
    }

    /// Whether any listener wants key changes or notifications.
    pub fn is_awaited(&self) -> bool {
        self.changes || self.notifications
    }

    /// Resets the per-command state.
    pub fn begin_command(&mut self) {
        self.done = LastChange::Nothing;
        self.replaces = false;
        self.hash.begin_write();
    }

    /// Queues the report of a local client's script that was not rolled back.
    pub fn called(&mut self, calls: impl Report) {
        self.calls.push(Arc::new(calls));
    }

    /// Records a write or removal of a key. Client keys are counted even without listeners.
    pub fn written(&mut self, database: u8, key: &[u8], before: Before, is_there: bool) {
        if database < MAX_DATABASES {
            self.sum.changes += 1;
            self.sum.expired += u64::from(before == Before::Due);
            if is_there
                && before != Before::Value
                && let Some(created) = &mut self.created
            {
                created.push(database, key);
            }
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

    /// Counts further changes that one write of a key has covered.
    pub fn count_changes(&mut self, database: u8, count: usize) {
        self.sum.changes += if database < MAX_DATABASES { count as u64 } else { 0 };
    }

    /// Records the removal of an expired hash field.
    pub fn field_reaped(&mut self, database: u8, key: &[u8], field: &[u8]) {
        if let Some(effects) = &mut self.effects {
            effects.extend(database, "HDEL", key, &[field]);
        }
    }

    /// Counts the key that was just removed as evicted.
    pub fn evicted(&mut self) {
        self.sum.evicted += 1;
    }

    /// Counts an eviction from the `EVAL` script cache.
    pub fn script_evicted(&mut self) {
        self.sum.evicted_scripts += 1;
    }

    /// Counts deleted keys whose data is freed lazily.
    pub fn frees_later(&mut self, keys: u64) {
        self.sum.freed_later += keys;
    }

    /// Suppresses the `new` event for the next key created, which overwrites one that was just removed.
    pub fn replace_next(&mut self) {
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
    pub fn by(&mut self, writer: Writer) {
        if self.changes {
            self.events.push(Event::By(writer));
        }
    }

    /// Starts tracking the reads of a connection's command: of `keys` or, with `None`, of all keys that its script
    /// reads.
    pub fn await_read(&mut self, connection: u64, keys: Option<Arc<[Bytes]>>) {
        if self.changes && keys.as_ref().is_none_or(|keys| !keys.is_empty()) {
            self.reader = Some(Reader { connection, keys, told: BTreeSet::new() });
        }
    }

    /// Stops tracking reads.
    pub fn end_read(&mut self) {
        self.reader = None;
    }

    /// Reports the tracked command's keys as read, unless they were reported since the last change.
    pub fn read(&mut self) {
        let Some(Reader { connection, keys: Some(keys), told }) = &mut self.reader else { return };
        if told.is_empty() {
            told.extend(keys.iter().cloned());
            self.events.push(Event::Read { connection: *connection, keys: Arc::clone(keys) });
        }
    }

    /// Reports the keys read by a command that a tracked script called.
    pub fn script_read<'k>(&mut self, keys: impl FnOnce() -> Vec<&'k [u8]>) {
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
    pub fn miss(&mut self) {
        self.has_missed |= !self.changes;
    }

    /// Records that a key may have changed.
    pub fn changed(&mut self, database: u8, key: &[u8]) {
        self.before_change();
        let is_last = |last: &Event| matches!(last, Event::Changed(last) if last.database == database && last.key == key);
        if self.changes && !self.events.last().is_some_and(is_last) {
            let key = Bytes::copy_from_slice(key);
            self.events.push(Event::Changed(DatabaseKey { database, key }));
        }
    }

    /// Records that any key of a database, or of all databases, may have changed.
    pub fn changed_all(&mut self, database: Option<u8>) {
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
    pub fn replaced(&mut self) {
        self.changed_all(None);
        self.users_changed();
        self.effects.iter_mut().for_each(|effects| effects.fail(Gap::Replaced));
    }

    /// Records a change of the ACL users.
    pub fn users_changed(&mut self) {
        self.events.push(Event::Users);
    }

    /// Records a change of the ownership record.
    pub fn slots_changed(&mut self) {
        self.events.push(Event::Slots);
    }

    /// Records a message published by a transaction or a script.
    pub fn published(&mut self, channel: &[u8], message: &[u8], sharded: bool) {
        let [channel, message] = [channel, message].map(Bytes::copy_from_slice);
        self.events.push(Event::Published { channel, message, sharded });
    }

    /// Records a keyspace notification, unless the key is internal.
    pub fn notified(&mut self, class: Class, name: &'static str, database: u8, key: &[u8]) {
        if self.notifications && database < MAX_DATABASES && !key.starts_with(RESERVED) {
            let key = DatabaseKey { database, key: Bytes::copy_from_slice(key) };
            self.events.push(Event::Notified { class, name, key });
        }
    }

    /// Sets a savepoint.
    pub fn mark(&mut self) {
        self.savepoints.push(Savepoint {
            events: self.events.len(),
            calls: self.calls.len(),
            created: self.created.as_ref().map_or(0, CreatedKeys::count),
            sum: self.sum,
            hash: self.hash,
            effects: self.effects.as_mut().map(|effects| effects.mark()),
        });
    }

    /// Releases the innermost savepoint.
    pub fn keep(&mut self) {
        self.savepoints.pop();
    }

    /// Rolls back to the innermost savepoint, and releases it.
    pub fn undo(&mut self) {
        let Some(savepoint) = self.savepoints.pop() else { return };
        self.events.truncate(savepoint.events);
        self.calls.truncate(savepoint.calls);
        (self.sum, self.hash) = (savepoint.sum, savepoint.hash);
        self.created.iter_mut().for_each(|created| created.truncate(savepoint.created));
        if let Some((effects, mark)) = self.effects.as_mut().zip(savepoint.effects) {
            effects.undo(mark);
        }
        if let Some(reader) = &mut self.reader {
            reader.told.clear();
        }
    }

    /// Merges the buffer of a command that was executed separately with [all events](Self::all) enabled.
    pub fn append(&mut self, other: Self) {
        if other.sum.changes > 0 {
            self.before_change();
        }
        self.sum.changes += other.sum.changes;
        self.sum.expired += other.sum.expired;
        self.sum.freed_later += other.sum.freed_later;
        self.done = other.done;
        self.hash.append(other.hash);
        if let (Some(created), Some(more)) = (&mut self.created, other.created) {
            more.iter().for_each(|(database, key)| created.push(database, key));
        }
        if let (Some(effects), Some(more)) = (&mut self.effects, other.effects) {
            effects.append(*more);
        }
        self.events.extend(other.events.into_iter().filter(|event| match event {
            Event::Notified { .. } => self.notifications,
            _ => self.changes,
        }));
    }

    /// A buffer that records all events.
    pub fn all() -> Self {
        Self { changes: true, notifications: true, created: Some(CreatedKeys::default()), ..Self::default() }
    }

    /// Takes the events that are buffered so far.
    pub fn take(&mut self) -> Vec<Event> {
        std::mem::take(&mut self.events)
    }
}
