//! What a storage tells while it applies the log: which keys have changed, and what was published.
//!
//! Whoever waits for something listens, and says [what for](Wants), so that nothing is gathered in vain. The events of
//! a run are told once its effects can be read, and before its commands are answered. A run that is undone tells
//! nothing.

mod listeners;

use std::collections::BTreeSet;
use std::sync::Arc;

use bytes::Bytes;

pub use self::listeners::Listeners;
use crate::activity::Sum;
use crate::effect_hash::{BatchHash, CommandHash};
use crate::effects::{Effects, Encoded, Gap};
use crate::keyspace::{DatabaseKey, MOST_DATABASES};
use crate::reserved::RESERVED;

/// Something that a run has done.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Event {
    /// A key has changed: its value, an element, its deadline; or it has come or gone.
    Changed(DatabaseKey),
    /// Any key of a database may have changed, since it was emptied or exchanged; without a number, any of all databases.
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
    /// What Redis calls a keyspace notification.
    Notified {
        /// What `notify-keyspace-events` chooses it by.
        class: Class,
        /// What has happened: `set`, `expired`.
        name: &'static str,
        /// To which key.
        key: DatabaseKey,
    },
    /// What follows is done by somebody, up to the next of these.
    By(Writer),
    /// The users have changed, or their rights. Always told.
    Users,
    /// A connection has read keys of these names.
    Read {
        /// Its number.
        connection: u64,
        /// The names.
        keys: Arc<[Bytes]>,
    },
}

/// Who changes keys.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Writer {
    /// A connection that is not known, or none.
    Others,
    /// The connection of this number.
    Connection(u64),
    /// A script that the connection of this number has called.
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

/// What a listener waits for. Published messages, and that users have changed, are always told.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Wants {
    /// [`Event::Changed`], [`Event::ChangedAll`], [`Event::By`] and [`Event::Read`].
    pub changes: bool,
    /// [`Event::Notified`].
    pub notifications: bool,
}

/// Somebody who waits for events.
pub trait Listener: Send + Sync {
    /// What it waits for now. Asked before each run.
    fn wants(&self) -> Wants;
    /// The events of a run, in their order. The log waits meanwhile: this must only take note of them.
    fn hear(&self, events: &[Event]);

    /// How many bytes of [effects](crate::effects) it accepts of one run, or none if it wants none. Asked before each run.
    fn effects_limit(&self) -> Option<usize> {
        None
    }

    /// The effects of a run that ends at this log index. The log waits meanwhile.
    fn hear_effects(&self, _index: u64, _effects: &Result<Encoded, Gap>) {}
}

/// What a storage had under a key before a change.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Before {
    /// No key.
    Nothing,
    /// One whose deadline has passed.
    Due,
    /// A hash, of whose fields all have expired.
    DueFields,
    /// A value.
    Value,
}

/// What a command has done to the key that it has changed last.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
enum Done {
    #[default]
    Nothing,
    Changed,
    Removed,
}

/// The events of a run that is not committed yet.
#[derive(Clone, Debug, Default)]
pub struct Gathered {
    changes: bool,
    notifications: bool,
    events: Vec<Event>,
    /// By the present command.
    done: Done,
    /// The next key that is made takes the place of one that was removed for it.
    replaces: bool,
    /// How many there were at the mark.
    marked: usize,
    /// Something has changed, and nobody waited for that when the run began.
    has_missed: bool,
    reader: Option<Reader>,
    /// What was done so far, and up to the mark.
    sum: Sum,
    marked_sum: Sum,
    /// What scripts of this node's clients have called.
    calls: Vec<Arc<dyn Report>>,
    /// The changes as commands, while a replica is attached.
    pub(crate) effects: Option<Box<Effects>>,
    /// The hash of the running command's effects, and its value at the mark.
    pub(crate) hash: CommandHash,
    marked_hash: CommandHash,
    /// The hashes of the finished batches, if effects are hashed.
    pub(crate) hashes: Option<Vec<BatchHash>>,
}

/// What a command has to report once its run is committed.
pub(crate) trait Report: std::fmt::Debug + Send + Sync + 'static {
    /// Makes the report.
    fn deliver(&self);
}

/// A connection that wants to hear of changes to what its command reads.
#[derive(Clone, Debug)]
struct Reader {
    connection: u64,
    /// What the command reads. Of a script that is not known before it has called something.
    keys: Option<Arc<[Bytes]>>,
    /// What it was told that was read, while nothing has changed since.
    told: BTreeSet<Bytes>,
}

impl Gathered {
    /// Whether somebody waits to hear of keys.
    pub(crate) fn is_awaited(&self) -> bool {
        self.changes || self.notifications
    }

    /// A command begins.
    pub(crate) fn begin_command(&mut self) {
        self.done = Done::Nothing;
        self.replaces = false;
        self.hash.begin_write();
    }

    /// A script of this node's clients has called these, and stays done.
    pub(crate) fn called(&mut self, calls: impl Report) {
        self.calls.push(Arc::new(calls));
    }

    /// A storage writes a key, or removes it. Those of clients are counted whether somebody listens or not.
    pub(crate) fn written(&mut self, database: u8, key: &[u8], before: Before, is_there: bool) {
        if database < MOST_DATABASES {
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
            self.done = Done::Changed;
        } else if before == Before::Value {
            self.done = Done::Removed;
        }
        self.changed(database, key);
    }

    /// A storage removes a field that has expired.
    pub(crate) fn field_reaped(&mut self, database: u8, key: &[u8], field: &[u8]) {
        if let Some(effects) = &mut self.effects {
            effects.extend(database, "HDEL", key, &[field]);
        }
    }

    /// The key that was just removed was evicted.
    pub(crate) fn evicted(&mut self) {
        self.sum.evicted += 1;
    }

    /// A script was evicted from the cache of `EVAL`.
    pub(crate) fn script_evicted(&mut self) {
        self.sum.evicted_scripts += 1;
    }

    /// So many keys are gone, and their content is removed from the disk later.
    pub(crate) fn frees_later(&mut self, keys: u64) {
        self.sum.freed_later += keys;
    }

    /// The next key that is made takes the place of one that was removed for it: it is not new.
    pub(crate) fn replace_next(&mut self) {
        self.replaces = true;
    }

    /// The present command has done this to a key, if it has done anything; and if nothing is left, the key is gone.
    pub(crate) fn notified_of_change(&mut self, class: Class, name: &'static str, database: u8, key: &[u8]) {
        let done = std::mem::take(&mut self.done);
        if done != Done::Nothing {
            self.notified(class, name, database, key);
        }
        if done == Done::Removed {
            self.notified(Class::Generic, "del", database, key);
        }
    }

    /// What follows is done by this connection, or by nobody who needs to be known.
    pub(crate) fn by(&mut self, writer: Writer) {
        if self.changes {
            self.events.push(Event::By(writer));
        }
    }

    /// Once one of these keys is read, a connection wants to hear of changes to them; without any, of changes to all
    /// that its script reads.
    pub(crate) fn await_read(&mut self, connection: u64, keys: Option<Arc<[Bytes]>>) {
        if self.changes && keys.as_ref().is_none_or(|keys| !keys.is_empty()) {
            self.reader = Some(Reader { connection, keys, told: BTreeSet::new() });
        }
    }

    /// The connection's command is over.
    pub(crate) fn end_read(&mut self) {
        self.reader = None;
    }

    /// A command has read something.
    pub(crate) fn read(&mut self) {
        let Some(Reader { connection, keys: Some(keys), told }) = &mut self.reader else { return };
        if told.is_empty() {
            told.extend(keys.iter().cloned());
            self.events.push(Event::Read { connection: *connection, keys: Arc::clone(keys) });
        }
    }

    /// A command that a script has called has read these keys.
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

    /// Something has changed that is not told key by key.
    pub(crate) fn miss(&mut self) {
        self.has_missed |= !self.changes;
    }

    /// A key may have changed.
    pub(crate) fn changed(&mut self, database: u8, key: &[u8]) {
        self.before_change();
        let is_last = |last: &Event| matches!(last, Event::Changed(last) if last.database == database && last.key == key);
        if self.changes && !self.events.last().is_some_and(is_last) {
            let key = Bytes::copy_from_slice(key);
            self.events.push(Event::Changed(DatabaseKey { database, key }));
        }
    }

    /// Any key of a database may have changed, or of all.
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

    /// Everything has changed, users included: another content has taken the place of this.
    pub(crate) fn replaced(&mut self) {
        self.changed_all(None);
        self.users_changed();
        self.effects.iter_mut().for_each(|effects| effects.fail(Gap::Replaced));
    }

    /// The users have changed.
    pub(crate) fn users_changed(&mut self) {
        self.events.push(Event::Users);
    }

    /// A transaction or a script publishes a message.
    pub(crate) fn published(&mut self, channel: &[u8], message: &[u8], sharded: bool) {
        let [channel, message] = [channel, message].map(Bytes::copy_from_slice);
        self.events.push(Event::Published { channel, message, sharded });
    }

    /// Something has happened to a key. What is no client's concerns nobody.
    pub(crate) fn notified(&mut self, class: Class, name: &'static str, database: u8, key: &[u8]) {
        if self.notifications && database < MOST_DATABASES && !key.starts_with(RESERVED) {
            let key = DatabaseKey { database, key: Bytes::copy_from_slice(key) };
            self.events.push(Event::Notified { class, name, key });
        }
    }

    /// Marks what is gathered so far.
    pub(crate) fn mark(&mut self) {
        self.marked = self.events.len();
        self.marked_sum = self.sum;
        self.marked_hash = self.hash;
        self.effects.iter_mut().for_each(|effects| effects.mark());
    }

    /// Forgets what was gathered since the mark.
    pub(crate) fn undo(&mut self) {
        self.events.truncate(self.marked);
        self.sum = self.marked_sum;
        self.hash = self.marked_hash;
        self.effects.iter_mut().for_each(|effects| effects.undo());
        if let Some(reader) = &mut self.reader {
            reader.told.clear();
        }
    }

    /// Adds what a command has done elsewhere, where [everything](Self::all) was gathered.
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

    /// Everything is gathered.
    pub(crate) fn all() -> Self {
        Self { changes: true, notifications: true, ..Self::default() }
    }

    /// What is gathered so far.
    #[cfg(test)]
    pub(crate) fn take(&mut self) -> Vec<Event> {
        std::mem::take(&mut self.events)
    }
}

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

    struct Ear {
        wants: Wants,
        heard: Mutex<Vec<Event>>,
    }

    impl Listener for Ear {
        fn wants(&self) -> Wants {
            self.wants
        }

        fn hear(&self, events: &[Event]) {
            self.heard.lock().unwrap().extend_from_slice(events);
        }
    }

    fn changed(database: u8, key: &'static str) -> Event {
        Event::Changed(DatabaseKey { database, key: key.into() })
    }

    async fn heard(adapter: &dyn Adapter, wants: Wants, calls: &[(u8, &[&str])]) -> Vec<Event> {
        let ear = Arc::new(Ear { wants, heard: Mutex::default() });
        adapter.listeners().add(Arc::<Ear>::clone(&ear));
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
    async fn a_storage_tells_which_keys_have_changed_to_who_wants_to_know() {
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
            assert_eq!(heard(adapter, Wants::default(), &calls[..1]).await, []);
            let events = heard(adapter, Wants { changes: true, ..Wants::default() }, calls).await;
            let keys = [(0, "a"), (0, "s"), (0, "a"), (0, "b"), (3, "l")];
            let keys = keys.into_iter().map(|(database, key)| changed(database, key));
            let expected: Vec<Event> = keys.chain([Event::ChangedAll(Some(3))]).collect();
            assert_eq!(events, expected);
        }
    }

    #[test]
    fn what_was_undone_is_not_told() {
        let mut gathered = Gathered::all();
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
