//! The rows that the adapter leaves in a map. The conformance suite tests its replies.

#![allow(clippy::unwrap_used, reason = "a test fails by panicking")]

use std::collections::BTreeMap;
use std::io::Cursor;
use std::ops::Range;
use std::sync::{Arc, Mutex};

use adapter_api::batch::Scope;
use adapter_api::byte_map::{ByteMap, Bytes, Changes, Direction, EntryVisitor, MapView};
use adapter_api::name_index::NameIndex;
use adapter_api::snapshot::Origin;
use adapter_api::usage::{DISK_EXCEEDED, MAX_SHIFT_BYTES, Usage, shift_bytes};
use adapter_api::version::CURRENT;
use adapter_api::{Adapter, Batch, CommandBuffer, OpenContext, OpenError, Position, Reply, Run};
use adapter_commands::command::refusal;
use adapter_memory::MemoryAdapter;

use crate::keyspace::SPILL_BYTES;
use crate::schema::{CHUNK_BYTES, FORMAT, SYSTEM, Table, encode};
use crate::writer::{SWEEP_ROWS, Writer};
use crate::{MapAdapter, Result};

/// The format, the catalog and the position.
const SYSTEM_ROWS: usize = 3;

#[derive(Clone, Default)]
struct Rows(Arc<BTreeMap<Vec<u8>, Bytes>>);

/// A map that keeps its content after every batch, which are all the states that a crash could leave.
struct Journal(Mutex<Vec<Rows>>);

impl Journal {
    fn starting_with(rows: Rows) -> Arc<Self> {
        Arc::new(Self(Mutex::new(vec![rows])))
    }

    fn last(&self) -> Rows {
        self.0.lock().unwrap().last().unwrap().clone()
    }

    /// The number of rows that remain when the sweeper has finished.
    fn live_rows(&self) -> usize {
        let copy = Self::starting_with(self.last());
        let mut writer = Writer::new(copy.clone(), Arc::new(NameIndex::new(&Default::default())));
        while writer.has_garbage {
            writer.sweep(0);
        }
        copy.last().0.len()
    }
}

impl ByteMap for Journal {
    fn view(&self) -> Result<Box<dyn MapView>> {
        Ok(Box::new(self.last()))
    }

    fn write(&self, changes: &Changes, _sync: bool) -> Result<()> {
        let mut rows = BTreeMap::clone(&self.last().0);
        rows.retain(|row, _| !changes.contains_key(row));
        rows.extend(changes.iter().filter_map(|(row, value)| Some((row.clone(), value.clone()?))));
        self.0.lock().unwrap().push(Rows(Arc::new(rows)));
        Ok(())
    }
}

impl MapView for Rows {
    fn get(&self, key: &[u8]) -> Result<Option<Bytes>> {
        Ok(self.0.get(key).cloned())
    }

    fn scan(&self, keys: Range<&[u8]>, direction: Direction, visit: &mut EntryVisitor<'_>) -> Result<()> {
        let rows = self.0.range(keys.start.to_vec()..keys.end.to_vec());
        let _ = direction.iterate(rows).try_for_each(|(key, value)| visit(key, value));
        Ok(())
    }
}

fn open(rows: Rows) -> Result<(Arc<Journal>, MapAdapter), OpenError> {
    let context =
        OpenContext { directory: "data".as_ref(), sync_every_run: false, options: &Default::default() };
    let map = Journal::starting_with(rows);
    Ok((map.clone(), MapAdapter::open(map, &context)?))
}

/// Applies commands that are separated by commas.
async fn apply(storage: &dyn Adapter, lines: &str) -> Vec<Reply> {
    let mut commands = CommandBuffer::default();
    for line in lines.split(',') {
        commands.push_in(Some(0), &line.split(' ').map(str::as_bytes).collect::<Vec<_>>());
    }
    let run =
        Run { batches: vec![Batch::new(1, 0, [&commands]).at_version(6)], position: Position::default() };
    let replies = storage.apply(run).await.unwrap().remove(0);
    assert!(!replies.iter().any(Reply::is_error), "{replies:?}");
    replies
}

fn stream(storage: &dyn Adapter) -> Box<Cursor<Vec<u8>>> {
    let mut stream = Vec::new();
    storage.snapshot().unwrap().write(Origin::anywhere(), &mut stream).unwrap();
    Box::new(Cursor::new(stream))
}

#[tokio::test]
async fn removed_values_leave_no_rows_and_no_bytes() {
    for count in [SWEEP_ROWS - 1, SWEEP_ROWS, SWEEP_ROWS + 1, 3 * SWEEP_ROWS] {
        for removal in
            ["DEL l h z s x", "FLUSHDB", "FLUSHALL", "RENAME h l,SET z 1,LPUSH e 1,RPOP e,DEL l z s x"]
        {
            let (map, storage) = open(Rows::default()).unwrap();
            apply(&storage, &format!("RPUSH l{}", " e".repeat(count))).await;
            apply(
                &storage,
                "HSET h f v,HEXPIRE h 9 FIELDS 1 f,ZADD z 1 m,EXPIRE z 9,SETRANGE s 99999 x,XADD x * f v",
            )
            .await;
            assert!(map.live_rows() > count && storage.data_bytes() > count as u64);
            apply(&storage, removal).await;
            assert_eq!((map.live_rows(), storage.data_bytes()), (SYSTEM_ROWS, 0), "{removal}");
        }
    }
}

#[tokio::test]
async fn strings_are_right_on_both_sides_of_a_chunk_boundary() {
    let ((_, storage), model) = (open(Rows::default()).unwrap(), MemoryAdapter::new());
    for at in [CHUNK_BYTES, 2 * CHUNK_BYTES].into_iter().flat_map(|size| size - 1..=size + 1) {
        let value = "v".repeat(at as usize);
        let lines = format!(
            "SET a {value},APPEND a xy,GET a,DEL b,SETRANGE b {at} xy,GET b,GETRANGE b {at} -1,GETRANGE a 1 {at}"
        );
        assert_eq!(apply(&storage, &lines).await, apply(&model, &lines).await);
    }
}

#[tokio::test]
async fn a_crash_at_any_batch_of_an_install_leaves_the_old_or_the_new_content() {
    for (bytes, spills) in [(SPILL_BYTES * 9 / 10, false), (SPILL_BYTES, true), (SPILL_BYTES * 2, true)] {
        let (old, new, (map, storage)) =
            (MemoryAdapter::new(), MemoryAdapter::new(), open(Rows::default()).unwrap());
        apply(&new, &format!("SET large {},SADD set new", "v".repeat(bytes))).await;
        apply(&old, "SADD set old").await;
        apply(&storage, "SADD set old").await;
        let first = map.0.lock().unwrap().len();
        storage.install(stream(&new)).await.unwrap();
        // These get the ids that an unfinished install has used.
        let later = "SETRANGE a 90000 x,SETRANGE b 90000 x,SETRANGE c 90000 x";
        apply(&old, later).await;
        apply(&new, later).await;
        let (states, mut digests) = (map.0.lock().unwrap()[first..].to_vec(), Vec::new());
        for rows in states {
            let (map, storage) = open(rows).unwrap();
            apply(&storage, later).await;
            digests.push(storage.digest().await.unwrap());
            apply(&storage, "DEL a b c set large").await;
            assert_eq!(map.live_rows(), SYSTEM_ROWS);
        }
        digests.dedup();
        assert_eq!(
            digests,
            [old.digest().await.unwrap(), new.digest().await.unwrap()][usize::from(!spills)..]
        );
    }
}

#[tokio::test]
async fn a_corrupt_row_is_reported_until_a_snapshot_replaces_it() {
    let (map, storage) = open(Rows::default()).unwrap();
    apply(&storage, "SET key v").await;
    let (sound, row) =
        (stream(&storage), map.last().0.keys().find(|row| row.ends_with(b"key")).unwrap().clone());
    map.write(&[(row, Some("?".into()))].into(), false).unwrap();
    let get = || storage.read(0, vec!["GET".into(), "key".into()], 0);
    assert!(get().await.reply.is_error() && storage.corruption().is_some());
    storage.install(sound).await.unwrap();
    assert_eq!(
        (get().await.reply, storage.corruption(), map.live_rows()),
        (Reply::bulk(b"v"), None, SYSTEM_ROWS + 1)
    );
}

#[test]
fn a_newer_format_and_foreign_data_are_refused() {
    for (row, error) in
        [(Table::Format.row(SYSTEM, b""), "has format 2"), (b"theirs".to_vec(), "another program")]
    {
        let refused = open(Rows(Arc::new([(row, encode(&(FORMAT + 1)).unwrap())].into()))).err().unwrap();
        assert!(refused.to_string().contains(error), "{refused}");
    }
}

#[tokio::test]
async fn spilled_rows_are_invisible_after_a_crash_and_swept_after_a_rollback() {
    let (map, storage) = open(Rows::default()).unwrap();
    apply(&storage, &format!("RPUSH l {}", "e".repeat(SPILL_BYTES))).await;
    let (digest, rows, batches) =
        (storage.digest().await.unwrap().1, map.live_rows(), map.0.lock().unwrap().len());
    let mut commands = CommandBuffer::default();
    let script = b"redis.call('MOVE','l',1) redis.call('SELECT',1) for i=1,9 do redis.call('COPY','l',i) end";
    commands.push_in(Some(0), &[b"EVAL", script, b"0"]);
    let commands = commands.in_scope(Scope::new(Usage::new(u64::MAX, u64::MAX, 3 * SPILL_BYTES as u64)));
    let run =
        Run { batches: vec![Batch::new(1, 0, [&commands]).at_version(7)], position: Position::default() };
    assert_eq!(storage.apply(run).await.unwrap(), [[Reply::error(DISK_EXCEEDED)]]);
    apply(&storage, "SCRIPT FLUSH").await;
    let states = map.0.lock().unwrap().clone();
    assert!(states[batches].0.values().filter(|value| value.len() >= SPILL_BYTES).count() > 1);
    for state in [&states[batches], states.last().unwrap()] {
        let (map, storage) = open(state.clone()).unwrap();
        apply(&storage, "RPUSH new e,DEL new").await;
        assert_eq!((storage.digest().await.unwrap().1, map.live_rows()), (digest, rows));
    }
}

#[tokio::test]
async fn a_long_shift_is_spilled_and_a_refused_transaction_leaves_no_row_of_it() {
    let most = (MAX_SHIFT_BYTES - shift_bytes(0)) as usize;
    for (len, is_spilled) in [(most, false), (most + 1, true)] {
        let (map, storage) = open(Rows::default()).unwrap();
        apply(&storage, &format!("RPUSH l {} a b c", "e".repeat(len))).await;
        let (digest, rows) = (storage.digest().await.unwrap().1, map.live_rows());
        let transaction = async |calls: &[&[&[u8]]]| {
            let mut commands = CommandBuffer::default();
            calls.iter().for_each(|call| commands.push_in(Some(0), call));
            let scope =
                Scope { is_transaction: true, ..Scope::new(Usage::new(30 << 20, u64::MAX, u64::MAX)) };
            let batches = vec![Batch::new(1, 0, [&commands.in_scope(scope)]).at_version(CURRENT)];
            storage.apply(Run { batches, position: Position::default() }).await.unwrap().concat()
        };
        let insert: &[&[u8]] = &[b"LINSERT", b"l", b"BEFORE", b"a", b"new"];
        assert!(refusal(&transaction(&[insert, &[b"LINDEX", b"l", b"0"]]).await).is_some());
        assert_eq!((storage.digest().await.unwrap().1, map.live_rows()), (digest, rows));

        let large_rows = |rows: Rows| {
            Vec::from_iter(rows.0.iter().filter(|row| row.1.len() == len).map(|row| row.0.clone()))
        };
        let owner = large_rows(map.last())[0][..8].to_vec();
        let replies = transaction(&[insert, &[b"LRANGE", b"l", b"1", b"-1"]]).await;
        assert_eq!(replies[1], Reply::bulks(["new", "a", "b", "c"].map(Bytes::from)));
        assert_eq!(large_rows(map.last()).iter().any(|row| !row.starts_with(&owner)), is_spilled);
        assert_eq!(map.live_rows(), rows + 1);
    }
}

#[tokio::test]
async fn a_scan_for_a_prefix_skips_other_keys_and_follows_every_change() {
    let ((_, storage), model) = (open(Rows::default()).unwrap(), MemoryAdapter::new());
    let fill = (0..5000).fold("MSET a0 v a1 v a2 v".to_owned(), |line, key| line + &format!(" b{key} v"));
    let words = |line: &'static str| line.split(' ').map(Bytes::from).collect();
    for lines in [&fill, "DEL a0,SADD a3 m,SET a1 w", "RENAME a2 a0", &format!("FLUSHDB,{fill}"), "SET a4 v"]
    {
        assert_eq!(apply(&storage, lines).await, apply(&model, lines).await);
        let expected = model.read(0, words("SCAN 0 MATCH a* COUNT 9999"), 0).await.reply;
        assert_eq!(storage.read(0, words("SCAN 0 MATCH a*"), 0).await.reply, expected);
    }
}
