//! Speculative execution of a long command must have the same result as execution in log order.

use std::sync::{Arc, Mutex};

use adapter_api::batch::{Assembly, Batch, CommandBuffer};
use adapter_api::events::{Event, EventInterest, Listener};
use adapter_api::{Adapter, Reply, Run, version};
use tempfile::TempDir;

use super::{copy_of, open, position, stored_rows, wait};
use crate::embedded::EmbeddedAdapter;
use crate::embedded::db::schema::Family;
use crate::embedded::keyspace::txn::speculative::ADOPTED;

const MANY: usize = 1 << 16;
const UPLOAD: u64 = 7;

/// Commands separated by `;`. A last word with `#` is repeated for many numbers, and `,` separates words within it.
/// A command with `%` is repeated as a whole.
fn commands(text: &str) -> CommandBuffer {
    let mut commands = CommandBuffer::default();
    let repeat = |line: &str| match line.contains('%') {
        true => (1..=MANY).map(|n| line.replace('%', &n.to_string())).collect(),
        false => vec![line.to_owned()],
    };
    for line in text.split(';').flat_map(repeat) {
        let expand = |word: &str| match word.contains('#') {
            true => (0..MANY).map(|n| word.replace('#', &n.to_string())).collect::<Vec<_>>().join(","),
            false => word.to_owned(),
        };
        let line = line.split_whitespace().map(expand).collect::<Vec<_>>().join(",");
        commands.push_in(Some(0), &line.split(',').map(str::as_bytes).collect::<Vec<_>>());
    }
    commands
}

#[derive(Default)]
struct EventLog(Mutex<Vec<Event>>);

impl Listener for EventLog {
    fn wants(&self) -> EventInterest {
        EventInterest { changes: true, notifications: true }
    }

    fn hear(&self, events: &[Event]) {
        self.0.lock().unwrap().extend_from_slice(events);
    }
}

struct Node {
    adapter: EmbeddedAdapter,
    dir: TempDir,
    heard: Arc<EventLog>,
    index: u64,
}

impl Node {
    fn open(dir: TempDir) -> Self {
        let adapter = open(dir.path());
        adapter.store().keep_files();
        let heard = Arc::<EventLog>::default();
        adapter.listeners().add(heard.clone());
        Self { index: adapter.applied().position.index, adapter, dir, heard }
    }

    fn new(content: &str) -> Self {
        let mut node = Self::open(tempfile::tempdir().unwrap());
        node.run(content);
        node
    }

    /// Each entry takes a second.
    fn now_ms(&self) -> u64 {
        self.index * 1000
    }

    fn apply(&mut self, batch: Batch) -> Vec<Reply> {
        self.index += 1;
        let batch = batch.at_revision(self.index).at_version(version::CURRENT);
        wait(self.adapter.apply(Run { batches: vec![batch], position: position(self.index) }))
            .unwrap()
            .concat()
    }

    fn run(&mut self, text: &str) -> Vec<Reply> {
        self.apply(Batch::new(self.now_ms(), 0, [&commands(text)]))
    }

    /// Uploads the commands and waits for their speculative execution.
    fn prepare(&self, commands: &CommandBuffer) -> Assembly {
        let mut assembly = Assembly::new(UPLOAD, commands.bytes().len() as u64);
        assert!(assembly.add(0, commands.bytes()));
        let whole = assembly.take_whole(version::CURRENT).unwrap();
        wait(wait(self.adapter.speculate(whole)).unwrap().unwrap());
        assembly
    }

    /// The number of rows in RocksDB, after everything is written.
    fn rows(&self) -> usize {
        let store = self.adapter.store();
        store.lock_and_drain().unwrap();
        Family::VERSIONED.into_iter().map(|family| stored_rows(&store, family)).sum()
    }
}

/// Runs `long` with and without speculation, and `meanwhile` before its turn. Returns how many results were adopted.
fn adopted(content: &str, long: &str, meanwhile: &str) -> usize {
    let (mut plain, mut ahead) = (Node::new(content), Node::new(content));
    let commands = commands(long);
    assert!(ahead.adapter.is_long(&commands), "{long}");
    let assembly = ahead.prepare(&commands);
    assert_eq!(ahead.run(meanwhile), plain.run(meanwhile), "nothing shows before its turn");
    ADOPTED.set(0);
    let last = Batch::last(ahead.now_ms(), 0, commands.count(), UPLOAD, commands.bytes().len() as u64);
    assert_eq!(ahead.apply(assembly.finish(&last).unwrap()), plain.run(long), "{long}");
    let after = "RAFT.REVISION k; RAFT.REVISION to; PTTL k; PTTL to; DBSIZE";
    assert_eq!(ahead.run(after), plain.run(after), "{long}");
    assert_eq!(*ahead.heard.0.lock().unwrap(), *plain.heard.0.lock().unwrap(), "{long}");
    assert_eq!(
        ahead.adapter.listeners().activity().changes(),
        plain.adapter.listeners().activity().changes()
    );
    assert_eq!(ahead.adapter.store().state().live_bytes, plain.adapter.store().state().live_bytes);
    wait(ahead.adapter.flush()).unwrap();
    let restarted = Node::open(copy_of(ahead.dir.path()));
    assert_eq!(wait(restarted.adapter.digest()).unwrap(), wait(plain.adapter.digest()).unwrap(), "{long}");
    assert_eq!(restarted.rows(), plain.rows(), "{long}");
    ADOPTED.get()
}

const UNRELATED: &str = "SET other 1; RPUSH more 1; EXISTS k to";

#[test]
#[ignore = "make test-all: slow"]
fn commands_with_many_arguments_are_adopted() {
    for (content, long) in [
        ("DEL k", "SADD k m#"),
        ("DEL k", "raft.by 12345678 0 RPUSH k e#"),
        ("ZADD k 5 m1 6 old; EXPIRE k 100", "ZADD k CH #,m#"),
        ("HSET k f#,old; HEXPIRE k 100 FIELDS 2 f1 f2", "HDEL k f#0"),
        ("SADD k m#", "SREM k m#"),
    ] {
        assert_eq!(adopted(content, long, UNRELATED), 1, "{long}");
    }
}

#[test]
#[ignore = "make test-all: slow"]
fn copies_and_stored_results_are_adopted() {
    for (content, long) in [
        ("ZADD k #,m#; EXPIRE k 100; RPUSH to e#", "COPY k to REPLACE"),
        ("SETRANGE k 17000000 end; SETRANGE k 5 begin", "SET first 1; COPY k to DB 3; COPY k to"),
        ("SADD k m#; SADD small a b; SET to 1 EX 100", "SUNIONSTORE to k small"),
    ] {
        assert_eq!(adopted(content, long, UNRELATED), long.matches("COPY").count().max(1), "{long}");
    }
}

#[test]
#[ignore = "make test-all: slow"]
fn a_result_is_discarded_when_anything_that_it_depends_on_has_changed() {
    for (content, long, meanwhile) in [
        ("RPUSH k e#", "COPY k to", "LSET k 7 changed"),
        ("RPUSH k e#", "COPY k to", "SET to taken"),
        ("RPUSH k e#", "LPOP k; COPY k to", UNRELATED),
        ("RPUSH k e#; PEXPIRE k 1500", "COPY k to", UNRELATED),
        ("DEL k", "RPUSH k e#", "SWAPDB 0 1"),
        ("RPUSH k old", "RPUSH k e#", "FLUSHALL"),
        ("DEL k", "FLUSHALL; RPUSH k e#", UNRELATED),
    ] {
        assert_eq!(adopted(content, long, meanwhile), 0, "{long} after {meanwhile}");
    }
}

#[test]
#[ignore = "make test-all: slow"]
fn a_result_is_discarded_when_rows_have_changed_under_an_equal_record() {
    let stream = "XADD k %-1 f v; XGROUP CREATE k g 0; XREADGROUP GROUP g c COUNT 2 STREAMS k >";
    let read = "XREADGROUP GROUP g c COUNT 1 NOACK STREAMS k >";
    assert_eq!(adopted(stream, "COPY k to", "XADD other 1-1 f v"), 1);
    for (long, meanwhile) in [
        ("COPY k to", read),
        ("COPY k to", "XCLAIM k g c 0 1-1 RETRYCOUNT 9"),
        // A run of this size bypasses the buffer.
        ("COPY k to", &format!("{read}; RPUSH a e#; RPUSH b e#; RPUSH c e#")),
        (&format!("{read}; COPY k to"), UNRELATED),
    ] {
        assert_eq!(adopted(stream, long, meanwhile), 0, "{long} after {meanwhile}");
    }
}

#[test]
fn a_result_is_deleted_after_an_abandoned_upload_or_a_crash() {
    let mut node = Node::new("SET other 1");
    node.prepare(&commands("RPUSH k e#"));
    node.run("SET other 2");
    wait(node.adapter.flush()).unwrap();
    assert_eq!(node.rows(), MANY);
    assert_eq!(Node::open(copy_of(node.dir.path())).rows(), 0);
    wait(node.adapter.unstage()).unwrap();
    assert_eq!(node.rows(), 0);
}

#[test]
fn commands_on_little_data_are_not_long() {
    let node = Node::new("SADD large m#; SADD small a");
    for short in ["COPY small to", "COPY missing large REPLACE", "SINTERSTORE to large small", "SADD large a"]
    {
        assert!(!node.adapter.is_long(&commands(short)), "{short}");
    }
}

#[test]
fn a_copy_of_a_list_has_no_rows_of_elements_that_were_just_trimmed() {
    let mut node = Node::new("RPUSH k e#");
    assert_eq!(node.rows(), MANY);
    node.run("LTRIM k 1000 3999; COPY k to; DEL k");
    assert_eq!(node.rows(), 3000);
}
