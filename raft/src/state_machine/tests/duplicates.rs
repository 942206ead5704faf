//! A retried group is skipped, also after a restart, after a snapshot, and as an upload.

use super::*;
use crate::dedup::{Ticket, encode_label};

fn group(sequence: u64) -> CommandBuffer {
    let mut commands = CommandBuffer::default();
    commands.push_in(Some(3), &[b"INCR", &sequence.to_le_bytes()]);
    commands
}

fn label(sequences: &[u64]) -> Vec<u8> {
    let ticket =
        |&sequence: &u64| (group(sequence), Some(Ticket { origin: 7, sequence, floor: 0, since: 1 }));
    let (groups, tickets): (Vec<_>, Vec<_>) = sequences.iter().map(ticket).unzip();
    encode_label(&groups, &tickets).unwrap()
}

fn plain(sequences: &[u64]) -> Batch {
    Batch::new(1, 2, &sequences.iter().copied().map(group).collect::<Vec<_>>())
}

fn entry(index: u64, batch: Batch) -> Entry {
    Entry { log_id: id(index), payload: EntryPayload::Normal(batch) }
}

fn ticketed(index: u64, sequences: &[u64]) -> Entry {
    entry(index, plain(sequences).wrap(&label(sequences)))
}

#[tokio::test]
async fn each_ticket_reaches_the_storage_once() {
    let (here, there) = (tempfile::tempdir().unwrap(), tempfile::tempdir().unwrap());
    let (first, second) = (Arc::default(), Arc::default());
    let entries = [entry(1, Batch::raise(version::WITH_TICKETS)), ticketed(2, &[1]), ticketed(3, &[0, 1, 3])];
    open(&first, there.path()).await.apply(entries).await.unwrap();

    let mut restarted = open(&first, there.path()).await;
    restarted.apply([ticketed(4, &[3, 4])]).await.unwrap();
    let sent = restarted.get_snapshot_builder().await.build_snapshot().await.unwrap();

    let mut restored = open(&second, here.path()).await;
    let incoming = restored.begin_receiving_snapshot().await.unwrap();
    std::fs::copy(&sent.snapshot.path, &incoming.path).unwrap();
    restored.install_snapshot(&sent.meta, incoming).await.unwrap();
    restored.apply([ticketed(5, &[0, 2, 4])]).await.unwrap();

    let total = group(5).bytes().len() as u64;
    for index in [6, 8] {
        let piece = Batch::piece(index, total, 0, group(5).bytes());
        let last = Batch::last(1, 2, 1, index, total).wrap(&label(&[5]));
        restored.apply([entry(index, piece), entry(index + 1, last)]).await.unwrap();
    }
    let applied: [&[u64]; 6] = [&[1], &[0, 3], &[4], &[2], &[5], &[]];
    assert_eq!(second.batches(), applied.map(|sequences| plain(sequences).raw().to_vec()));
}
