//! The events that storages emit.

use std::sync::Mutex;

use adapter::DatabaseKey;
use adapter::Position;
use adapter::batch::{Batch, CommandBuffer};
use adapter::embedded::EmbeddedAdapter;
use adapter::events::*;
use adapter::memory::MemoryAdapter;
use adapter::{Adapter, Run};

use std::sync::Arc;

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
        let events = heard(adapter, EventInterest { changes: true, ..EventInterest::default() }, calls).await;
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
