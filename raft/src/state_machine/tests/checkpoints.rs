//! Snapshots of the embedded engine.

use adapter::embedded::EmbeddedAdapter;
use adapter::memory::MemoryAdapter;
use adapter::snapshot::survey;
use rand::{Rng, SeedableRng};

use super::*;
use crate::network::{mock, wire};
use crate::snapshot::checkpoints::{set_cluster_id, stream};
use crate::snapshot::transfer::protocol::{DONE, Head, UNKNOWN_LENGTH};
use crate::snapshot::transfer::{PART_BYTES, send};
use crate::types::Vote;

async fn embedded(directory: &Path) -> (Arc<dyn Adapter>, KiwiStateMachine) {
    let engine = EmbeddedAdapter::open(&directory.join("data"), &conf::Storage::default(), false);
    let adapter: Arc<dyn Adapter> = Arc::new(engine.unwrap());
    let machine = KiwiStateMachine::open(Arc::clone(&adapter), directory, "ours", empty_log()).await;
    (adapter, machine.unwrap())
}

fn normal(index: u64, batch: Batch) -> Entry {
    Entry { log_id: id(index), payload: EntryPayload::Normal(batch) }
}

/// Changes a key of each type.
fn mixed(index: u64) -> Entry {
    let (mut commands, number) = (CommandBuffer::default(), index.to_string());
    let number = number.as_bytes();
    commands.push(&[b"SET", number, number, b"EX", b"1000"]);
    commands.push(&[b"HSET", b"hash", number, number]);
    commands.push(&[b"ZADD", b"zset", number, number]);
    commands.push(&[b"SADD", b"set", number]);
    commands.push(&[b"RPUSH", b"list", number]);
    commands.push(&[b"XADD", b"stream", number, b"field", number]);
    normal(index, Batch::new(index, 0, [&commands]))
}

/// An engine at the checkpoint version with entries up to 300.
async fn finalized(directory: &Path) -> (Arc<dyn Adapter>, KiwiStateMachine) {
    let (adapter, mut machine) = embedded(directory).await;
    machine.apply([members(1, [1]), normal(2, Batch::raise(version::PREVIOUS))]).await.unwrap();
    machine.apply((3..=300).map(mixed)).await.unwrap();
    (adapter, machine)
}

async fn build(machine: &mut KiwiStateMachine) -> PathBuf {
    machine.get_snapshot_builder().await.build_snapshot().await.unwrap().snapshot.path.clone()
}

fn corrupt_tables(checkpoint: &Path) {
    let tables = files::list(checkpoint).unwrap().into_iter();
    for table in tables.filter(|path| path.extension().is_some_and(|extension| extension == "sst")) {
        let mut bytes = std::fs::read(&table).unwrap();
        bytes[10] ^= 1;
        std::fs::write(table, bytes).unwrap();
    }
}

fn read_all(mut stream: impl Read) -> Vec<u8> {
    let mut bytes = Vec::new();
    stream.read_to_end(&mut bytes).unwrap();
    bytes
}

#[tokio::test]
async fn snapshots_are_dumps_while_older_data_is_loading() {
    let directory = tempfile::tempdir().unwrap();
    let (_, mut machine) = embedded(directory.path()).await;
    let raise = normal(2, Batch::raise(version::PREVIOUS - 1));
    machine.apply([members(1, [1]), raise, mixed(3)]).await.unwrap();
    build(&mut machine).await;
    assert_eq!(files(directory.path()), ["3-3.meta", "3-3.snap"]);
    machine.apply([normal(4, Batch::raise(version::PREVIOUS))]).await.unwrap();
    let checkpoint = build(&mut machine).await;
    assert!(files::is_checkpoint(&checkpoint));
    assert_eq!(files(directory.path()).len(), 1);
}

#[tokio::test]
async fn a_stream_is_repeatable_and_outlives_its_checkpoint() {
    let directory = tempfile::tempdir().unwrap();
    let (adapter, mut machine) = finalized(directory.path()).await;
    let (position, digest) = adapter.digest().await.unwrap();
    let checkpoint = build(&mut machine).await;
    let usage = files::usage(&checkpoint);
    assert!(usage.exclusive < usage.bytes, "no file is shared: {usage:?}");
    let first = read_all(stream(&checkpoint).unwrap());
    let second = stream(&checkpoint).unwrap();
    machine.apply((301..=400).map(mixed)).await.unwrap();
    build(&mut machine).await;
    assert!(!checkpoint.exists());
    assert!(read_all(second) == first);
    let found = survey(first.as_slice()).unwrap();
    assert_eq!((found.header.applied.position, found.trailer.digest), (position, digest));
    assert_eq!(found.header.cluster_id, "ours");
    assert_eq!(files(directory.path()).len(), 1);
}

#[tokio::test]
async fn a_lost_storage_of_any_kind_is_restored_from_the_checkpoint_of_its_own_cluster() {
    let directory = tempfile::tempdir().unwrap();
    let (adapter, mut machine) = finalized(directory.path()).await;
    let expected = adapter.digest().await.unwrap();
    build(&mut machine).await;
    let checkpoint = build(&mut machine).await;
    drop((adapter, machine));
    std::fs::remove_dir_all(directory.path().join("data")).unwrap();
    for leftover in ["1.tmp", "1.tmp.tmp", "999-3-0.checkpoint"] {
        std::fs::create_dir_all(directory.path().join("snapshots").join(leftover).join("inner")).unwrap();
    }
    assert_eq!(embedded(directory.path()).await.0.digest().await.unwrap(), expected);
    assert_eq!(files(directory.path()).len(), 1);

    let memory: Arc<dyn Adapter> = Arc::new(MemoryAdapter::default());
    let open = || KiwiStateMachine::open(Arc::clone(&memory), directory.path(), "new", empty_log());
    let refused = open().await.err().unwrap().to_string();
    assert!(refused.contains("it belongs to cluster ours"), "{refused}");
    set_cluster_id(&checkpoint, b"new").unwrap();
    open().await.unwrap();
    assert_eq!(memory.digest().await.unwrap(), expected);
}

#[tokio::test]
async fn a_corrupt_checkpoint_is_an_error_and_not_a_short_stream() {
    let directory = tempfile::tempdir().unwrap();
    let (adapter, mut machine) = finalized(directory.path()).await;
    let checkpoint = build(&mut machine).await;
    drop((adapter, machine));
    corrupt_tables(&checkpoint);
    let error = stream(&checkpoint).unwrap().read_to_end(&mut Vec::new()).unwrap_err().to_string();
    assert!(error.contains("Corruption"), "{error}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_checkpoint_taken_during_writes_holds_exactly_one_position() {
    let directory = tempfile::tempdir().unwrap();
    let (_, mut machine) = finalized(directory.path()).await;
    let mut next = 301;
    for _ in 0..3 {
        let (mut builder, asked_at) = (machine.get_snapshot_builder().await, next - 1);
        let building = tokio::spawn(async move { builder.build_snapshot().await });
        while !building.is_finished() {
            machine.apply([mixed(next)]).await.unwrap();
            next += 1;
        }
        let built = building.await.unwrap().unwrap();
        let index = built.meta.last_log_id.unwrap().index;
        assert!(index >= asked_at);
        let found = survey(stream(&built.snapshot.path).unwrap()).unwrap();
        assert_eq!(found.header.applied.position.index, index);

        let (other, memory) = (tempfile::tempdir().unwrap(), Arc::new(MemoryAdapter::default()));
        let mut replay = KiwiStateMachine::open(memory.clone(), other.path(), "", empty_log()).await.unwrap();
        let start = [members(1, [1]), normal(2, Batch::raise(version::PREVIOUS))];
        replay.apply(start.into_iter().chain((3..=index).map(mixed))).await.unwrap();
        assert_eq!(found.trailer.digest, memory.digest().await.unwrap().1);
    }
}

/// Receives the rest of a snapshot of which `received` has already arrived.
async fn receive(requests: &mut mock::Requests, mut received: Vec<u8>) -> Vec<u8> {
    requests.recv().await.unwrap().1.send(wire::encode(&received.len())).unwrap();
    // Declines the files.
    requests.recv().await.unwrap().1.send(wire::encode(&None::<Vec<u64>>)).unwrap();
    loop {
        let (body, respond) = requests.recv().await.unwrap();
        let (head, content): (Head, _) = postcard::take_from_bytes(&body[4..]).unwrap();
        assert_eq!(head.from, received.len() as u64);
        received.extend_from_slice(content);
        respond.send(wire::encode(&(DONE, openraft::raft::SnapshotResponse::new(head.vote)))).unwrap();
        if head.bytes != UNKNOWN_LENGTH {
            assert_eq!(head.bytes, received.len() as u64);
            return received;
        }
    }
}

#[tokio::test]
async fn a_checkpoint_around_the_limit_of_one_request_is_sent_and_resumed() {
    let directory = tempfile::tempdir().unwrap();
    let (_, mut machine) = embedded(directory.path()).await;
    let raise = normal(2, Batch::raise(version::PREVIOUS));
    let mut large = CommandBuffer::default();
    let mut noise = vec![0; PART_BYTES - 8000];
    rand::rngs::StdRng::seed_from_u64(1).fill_bytes(&mut noise);
    large.push(&[b"SET", b"large", &noise]);
    machine.apply([members(1, [1]), raise, normal(3, Batch::new(3, 0, [&large]))]).await.unwrap();
    let (peers, address, mut requests) = mock::start().await;
    let (pool, checkpoint) = (peers.at(1, &address), build(&mut machine).await);
    // The header is not compressed, so the cluster ID can pad the stream to an exact size.
    let padded = |padding| {
        set_cluster_id(&checkpoint, &vec![b'c'; padding]).unwrap();
        read_all(stream(&checkpoint).unwrap())
    };
    let unpadded = padded(0).len();
    for size in PART_BYTES - 1..=PART_BYTES + 1 {
        let expected = padded(size - unpadded);
        assert_eq!(expected.len(), size);
        for offset in [0, size - 1, size] {
            let snapshot = machine.get_current_snapshot().await.unwrap().unwrap();
            let sent = async { send(&pool, Vote::default(), snapshot).await.unwrap() };
            let (_, received) = tokio::join!(sent, receive(&mut requests, expected[..offset].to_vec()));
            assert!(received == expected, "{size} bytes from {offset}");
        }
    }
}

#[tokio::test]
async fn the_scrub_reads_each_file_once_and_leaves_no_other_in_the_snapshot() {
    let directory = tempfile::tempdir().unwrap();
    let (adapter, mut machine) = finalized(directory.path()).await;
    let mut large = CommandBuffer::default();
    large.push(&[b"SET", b"large", &vec![1; 1 << 20]]);
    machine.apply([normal(301, Batch::new(301, 0, [&large]))]).await.unwrap();
    let (old, snapshots, mut read) = (build(&mut machine).await, machine.shared.snapshot_store(), 0);
    adapter.compact().await.unwrap();
    assert!(snapshots.shares_files());
    assert_eq!(snapshots.verify_shared_files(|bytes| read += bytes), None);
    assert!((1 << 20..5 << 18).contains(&read) && !old.exists(), "{read} bytes");

    let renewed = machine.get_current_snapshot().await.unwrap().unwrap().snapshot.path.clone();
    corrupt_tables(&renewed);
    assert!(snapshots.verify_shared_files(|_| {}).is_some_and(|damage| damage.contains("Corruption")));
    assert!(renewed.exists());
}
