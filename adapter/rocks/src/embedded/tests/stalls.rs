//! The runtime keeps working while a command waits for a thread that is stalled.

use std::sync::{Arc, mpsc};
use std::time::Duration;

use adapter_api::{Adapter, Batch, CommandBuffer, Run};
use bytes::Bytes;

use super::{position, setup};
use crate::embedded::EmbeddedAdapter;

/// Runs `command` on the only thread of a runtime, and then another task, both within `hold`.
fn assert_others_run<F: Future<Output = ()> + Send + 'static>(
    hold: impl FnOnce(&EmbeddedAdapter, &mut dyn FnMut()),
    command: fn(Arc<EmbeddedAdapter>) -> F,
) {
    let dir = tempfile::tempdir().unwrap();
    let adapter = Arc::new(EmbeddedAdapter::open(dir.path(), &setup().storage, false).unwrap());
    let runtime = tokio::runtime::Builder::new_multi_thread().worker_threads(1).build().unwrap();
    let mut waiting = None;
    hold(&adapter, &mut || {
        let (command, (sender, receiver)) = (command(Arc::clone(&adapter)), mpsc::channel());
        let task = runtime.spawn(async move {
            tokio::spawn(async move { sender.send(()) });
            command.await;
        });
        assert_eq!(receiver.recv_timeout(Duration::from_secs(60)), Ok(()));
        assert!(!task.is_finished());
        waiting = Some(task);
    });
    runtime.block_on(waiting.unwrap()).unwrap();
}

fn in_commit(adapter: &EmbeddedAdapter, work: &mut dyn FnMut()) {
    let store = adapter.store();
    let _commits = store.lock_commits();
    work();
}

async fn write(adapter: Arc<EmbeddedAdapter>) {
    let mut commands = CommandBuffer::default();
    commands.push_in(Some(0), &[&b"SET"[..], b"k", b"v"]);
    adapter.apply(Run { batches: vec![Batch::new(1, 7, [&commands])], position: position(1) }).await.unwrap();
}

async fn read(adapter: Arc<EmbeddedAdapter>) {
    adapter.read(0, ["MGET", "a", "b"].map(Bytes::from).to_vec(), 0).await;
}

#[test]
fn a_run_that_waits_for_the_writer_or_a_commit_frees_its_thread() {
    assert_others_run(|adapter, work| adapter.between_runs(work), write);
    assert_others_run(in_commit, write);
}

#[test]
fn a_read_that_waits_for_a_commit_frees_its_thread() {
    assert_others_run(in_commit, read);
}
