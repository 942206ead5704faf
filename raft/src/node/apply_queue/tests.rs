//! The apply queue, driven in openraft's order of calls.

use std::collections::BTreeSet;
use std::ops::Range;

use adapter::memory::MemoryAdapter;
use adapter::{Adapter, CommandBuffer, Reply};
use openraft::storage::{RaftLogStorage, RaftLogStorageExt, RaftStateMachine};
use openraft::{CommittedLeaderId, Membership, RaftLogReader, RaftSnapshotBuilder};

use super::machine::MIN_AHEAD;
use super::*;
use crate::apply::awaited::Awaited;
use crate::log_store::Options;
use crate::state_machine::KiwiStateMachine;

const ENTRIES: u64 = 40;
const MEMBERSHIP: u64 = 17;

/// Terms have 1, 3, 5, ... entries.
fn id(index: u64) -> LogId {
    LogId::new(CommittedLeaderId::new(index.isqrt(), 2), index)
}

fn entry(index: u64) -> Entry {
    let mut commands = CommandBuffer::default();
    commands.push(&[b"APPEND", b"key", &[index as u8]]);
    let payload = match index {
        0 | MEMBERSHIP => EntryPayload::Membership(Membership::new(vec![BTreeSet::from([1, 2])], ())),
        _ => EntryPayload::Normal(Batch::new(1, index, [&commands])),
    };
    Entry { log_id: id(index), payload }
}

struct Queue {
    log: DeferringLog,
    machine: LoadingMachine<KiwiStateMachine>,
    adapter: Arc<dyn Adapter>,
    awaited: Arc<Awaited>,
    _directory: tempfile::TempDir,
}

impl Queue {
    /// A queue with `room` bytes left, on a log that is partly cached and returns one entry per read.
    async fn new(room: usize) -> Self {
        Self::reading(room, 1, 500).await
    }

    /// The same, with reads and a cache of these sizes.
    async fn reading(room: usize, max_append_bytes: usize, entry_cache_bytes: usize) -> Self {
        let directory = tempfile::tempdir().unwrap();
        let config = conf::Raft { max_append_bytes, entry_cache_bytes, ..conf::Raft::default() };
        let log = LogStore::open(directory.path(), Options::new(1, &config)).unwrap();
        let adapter: Arc<dyn Adapter> = Arc::new(MemoryAdapter::new());
        let machine = KiwiStateMachine::open(Arc::clone(&adapter), directory.path(), "cluster", log.reader());
        let queued = Arc::new(Queued { bytes: (MAX_QUEUED_BYTES - room).into(), ..Queued::default() });
        let machine = machine.await.unwrap();
        let awaited = Arc::clone(&machine.machine().awaited);
        let machine = LoadingMachine::new(machine, log.reader(), Arc::clone(&queued));
        let mut log = DeferringLog::new(log, queued);
        log.blocking_append((0..ENTRIES).map(entry)).await.unwrap();
        Self { log, machine, adapter, awaited, _directory: directory }
    }

    async fn commit(&mut self, indexes: Range<u64>) -> Vec<Entry> {
        self.log.save_committed(Some(id(indexes.end - 1))).await.unwrap();
        let entries = self.log.try_get_log_entries(indexes.clone()).await.unwrap();
        assert!(entries.iter().map(|entry| entry.log_id).eq(indexes.map(id)));
        entries
    }

    async fn apply(&mut self, entries: Vec<Entry>) {
        let count = entries.len();
        assert_eq!(self.machine.apply(entries).await.unwrap().len(), count);
    }

    async fn assert_applied_before(&self, end: u64) {
        let expected: Vec<u8> =
            (1..end).filter(|index| *index != MEMBERSHIP).map(|index| index as u8).collect();
        let read = self.adapter.read(0, vec!["get".into(), "key".into()], 1).await;
        assert_eq!(read.reply, Reply::Bulk(expected.into()));
    }
}

fn loaded(entries: &[Entry]) -> Vec<u64> {
    entries.iter().filter(|entry| !is_placeholder(entry)).map(|entry| entry.log_id.index).collect()
}

#[tokio::test]
async fn entries_beyond_the_limit_are_loaded_when_they_are_applied() {
    let size = batch_bytes(&[entry(1)]);
    for (room, fitting) in [(size - 1, 1), (size, 1), (size + 1, 2)] {
        let mut queue = Queue::new(room).await;
        let (first, second) = (queue.commit(0..12).await, queue.commit(12..30).await);
        assert_eq!([loaded(&first), loaded(&second)], [Vec::from_iter(0..=fitting), vec![MEMBERSHIP]]);
        assert_eq!(loaded(&queue.log.try_get_log_entries(0..30).await.unwrap()).len(), 30, "another read");
        queue.apply(first).await;
        queue.apply(second).await;
        let third = queue.commit(30..ENTRIES).await;
        assert_eq!(loaded(&third), Vec::from_iter(30..30 + fitting));
        queue.apply(third).await;
        queue.assert_applied_before(ENTRIES).await;
    }
}

#[tokio::test]
async fn waiting_entries_are_applied_ahead_between_the_limits() {
    for (waiting, ahead) in [(MIN_AHEAD - 1, 0), (MIN_AHEAD, MIN_AHEAD), (28, 28), (29, 28)] {
        let mut queue = Queue::reading(MAX_QUEUED_BYTES, 1 << 20, 1 << 20).await;
        queue.machine.run_limit = 30;
        let (first, second) = (queue.commit(0..2).await, queue.commit(2..2 + waiting).await);
        queue.apply(first).await;
        queue.assert_applied_before(2 + ahead).await;
        queue.apply(second).await;
        queue.assert_applied_before(2 + waiting).await;
    }
}

#[tokio::test]
async fn each_entry_gets_its_own_reply_wherever_commits_reads_and_placeholders_end() {
    let size = batch_bytes(&[entry(1)]);
    for (step, room, read) in
        (1..6).flat_map(|step| (0..12).map(move |n| (step, n * 3 * size, n % 4 * 3 * size + 1)))
    {
        let (mut queue, mut commits, mut replies) =
            (Queue::reading(room, read, 500).await, Vec::new(), Vec::new());
        for start in (0..ENTRIES).step_by(step) {
            commits.push(queue.commit(start..ENTRIES.min(start + step as u64)).await);
        }
        let _awaited: Vec<_> =
            (0..ENTRIES).map(|seed| queue.awaited.begin(&Batch::new(1, seed, []))).collect();
        for entries in commits {
            replies.extend(queue.machine.apply(entries).await.unwrap());
        }
        let mut lengths = (1..).map(Reply::Integer);
        let expected = (0..ENTRIES).map(|index| {
            Vec::from_iter((index != 0 && index != MEMBERSHIP).then(|| lengths.next().unwrap()))
        });
        assert!(replies.into_iter().map(|replies| replies.0).eq(expected), "{step} {room} {read}");
        queue.assert_applied_before(ENTRIES).await;
    }
}

#[tokio::test]
async fn a_task_that_one_run_has_woken_does_not_wait_for_the_next() {
    let mut queue = Queue::reading(MAX_QUEUED_BYTES, 1 << 20, 1 << 20).await;
    let (first, second) = (queue.commit(0..2).await, queue.commit(2..3).await);
    queue.apply(first).await;
    let adapter = Arc::clone(&queue.adapter);
    let woken = tokio::spawn(async move { adapter.applied().position.index });
    queue.apply(second).await;
    assert_eq!(woken.await.unwrap(), 1);
}

#[tokio::test]
async fn entries_behind_a_snapshot_are_not_applied_ahead() {
    let mut queue = Queue::reading(MAX_QUEUED_BYTES, 1 << 20, 1 << 20).await;
    queue.machine.run_limit = ENTRIES as usize;
    let before = queue.commit(0..10).await;
    queue.commit(11..ENTRIES).await;
    queue.apply(before).await;
    queue.assert_applied_before(10).await;
}

#[tokio::test]
async fn purged_entries_are_skipped_until_their_snapshot_is_installed() {
    let mut leader = Queue::new(0).await;
    leader.apply((0..30).map(entry).collect()).await;
    let snapshot = leader.machine.get_snapshot_builder().await.build_snapshot().await.unwrap();

    let mut queue = Queue::new(1).await;
    let waiting = queue.commit(0..20).await;
    queue.log.purge(id(29)).await.unwrap();
    queue.apply(waiting).await;
    queue.apply((20..30).map(entry).collect()).await;
    assert!(queue.machine.apply([entry(30)]).await.is_err(), "no snapshot contains this entry");
    queue.assert_applied_before(2).await;

    let file = queue.machine.begin_receiving_snapshot().await.unwrap();
    std::fs::copy(&snapshot.snapshot.path, &file.path).unwrap();
    queue.machine.install_snapshot(&snapshot.meta, file).await.unwrap();
    let rest = queue.commit(30..ENTRIES).await;
    queue.apply(rest).await;
    queue.assert_applied_before(ENTRIES).await;
}
