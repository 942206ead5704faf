//! A snapshot of the content at one position, written as a stream while writes go on.
//!
//! A dedicated thread waits until the snapshot is to be written, and passes the stream on in blocks.

use std::io::{self, Write};
use std::sync::Arc;
use std::sync::mpsc::{self, Receiver, Sender, SyncSender};

use adapter_api::error::StorageError;
use adapter_api::keyspace::Order;
use adapter_api::snapshot::{
    ContentSink, Digest, Header, KeyHead, Origin, Slice, SliceStart, SnapshotWriter, walk,
};
use adapter_api::{Applied, Snapshot};

use crate::embedded::background::Background;
use crate::embedded::db::databases::Databases;
use crate::embedded::db::names::name_of;
use crate::embedded::db::shared_snapshot::SharedSnapshot;
use crate::embedded::db::store::Store;
use crate::embedded::error::storage_error;
use crate::embedded::keyspace::reader::Reader;
use crate::embedded::keyspace::view::View;
use crate::embedded::offload::remote::RemoteValues;

/// Blocks queued between the two threads.
const BLOCKS: usize = 4;
/// Bytes of a block.
const BLOCK: usize = 256 * 1024;

/// Constructs the source of remote values.
pub(crate) type MakeRemoteValues = Box<dyn FnOnce() -> Box<dyn RemoteValues> + Send>;

/// Takes the snapshot for a scan, and reports it to `remote`.
pub(crate) fn begin_scan(
    store: Arc<Store>,
    remote: Option<&dyn RemoteValues>,
) -> Result<SharedSnapshot, StorageError> {
    SharedSnapshot::take(store)
        .inspect(|snapshot| remote.iter().for_each(|remote| remote.scan_began(snapshot)))
}

/// Scans all content, reporting every key to `remote` as it begins.
pub(crate) fn scan_content(
    view: &View<'_>,
    remote: Option<&dyn RemoteValues>,
    sink: &mut dyn ContentSink,
) -> Result<(), StorageError> {
    match remote {
        None => walk(view, sink),
        Some(remote) => {
            let databases = view.source.state().map_err(storage_error)?.databases;
            walk(view, &mut ReportingSink { remote, databases, database: 0, sink })
        }
    }
}

/// Reports each key to `remote`, and forwards all content to `sink`.
struct ReportingSink<'s> {
    remote: &'s dyn RemoteValues,
    /// Maps database numbers to ids.
    databases: Databases,
    database: u8,
    sink: &'s mut dyn ContentSink,
}

impl ContentSink for ReportingSink<'_> {
    fn begin_database(&mut self, database: u8) -> Result<(), StorageError> {
        self.database = database;
        self.sink.begin_database(database)
    }

    fn begin_key(&mut self, head: &KeyHead, key: &[u8]) -> Result<(), StorageError> {
        self.remote.scan_reached(&name_of(self.databases.id(self.database), key));
        self.sink.begin_key(head, key)
    }

    fn keep_order(&mut self, order: Order) -> Result<(), StorageError> {
        self.sink.keep_order(order)
    }

    fn string_chunk(&mut self, piece: &[u8]) -> Result<(), StorageError> {
        self.sink.string_chunk(piece)
    }

    fn element(&mut self, element: &[u8]) -> Result<(), StorageError> {
        self.sink.element(element)
    }

    fn member(&mut self, member: &[u8]) -> Result<(), StorageError> {
        self.sink.member(member)
    }

    fn scored(&mut self, member: &[u8], score: f64) -> Result<(), StorageError> {
        self.sink.scored(member, score)
    }

    fn field(&mut self, field: &[u8], value: &[u8]) -> Result<(), StorageError> {
        self.sink.field(field, value)
    }

    fn timed_field(&mut self, field: &[u8], value: &[u8], deadline: u64) -> Result<(), StorageError> {
        self.sink.timed_field(field, value, deadline)
    }

    fn record(&mut self, name: &[u8], record: &[u8]) -> Result<(), StorageError> {
        self.sink.record(name, record)
    }

    fn end_key(&mut self) -> Result<(), StorageError> {
        self.sink.end_key()
    }
}

/// What the thread does with the snapshot.
enum Request {
    Stream(Origin),
    Slice(SliceStart, Sender<Result<Slice, StorageError>>),
}

/// A message from the thread.
enum Message {
    /// The next bytes of the stream.
    Block(Vec<u8>),
    /// The end of the stream: its digest, or the error.
    End(Result<Digest, StorageError>),
}

/// A snapshot of a store.
pub(crate) struct StoreSnapshot {
    applied: Applied,
    start: Sender<Request>,
    messages: Receiver<Message>,
    /// Dropped last: closing the channels ends the thread, and this waits until it has released the database.
    _thread: Background,
}

impl StoreSnapshot {
    /// Takes a snapshot of the current content.
    pub(crate) fn new(store: Arc<Store>, remote: Option<MakeRemoteValues>) -> Result<Self, StorageError> {
        // Declared before the channels, so that an error drops it after them.
        let thread = Background::default();
        let (start, started) = mpsc::channel();
        let (sender, messages) = mpsc::sync_channel(BLOCKS);
        let (ready, taken) = mpsc::sync_channel(1);
        thread
            .run("snapshot", move |_| serve(store, remote, &ready, &started, sender))
            .map_err(StorageError::engine("start a thread for a snapshot"))?;
        let applied = taken.recv().map_err(StorageError::engine("take a snapshot"))??;
        Ok(Self { applied, start, messages, _thread: thread })
    }
}

impl Snapshot for StoreSnapshot {
    fn applied(&self) -> &Applied {
        &self.applied
    }

    fn slice(self: Box<Self>, from: SliceStart) -> Result<Slice, StorageError> {
        let (answer, answered) = mpsc::channel();
        self.start.send(Request::Slice(from, answer)).map_err(StorageError::engine("read a snapshot"))?;
        answered.recv().map_err(StorageError::engine("read a snapshot"))?
    }

    fn write(self: Box<Self>, origin: Origin, out: &mut (dyn Write + Send)) -> Result<Digest, StorageError> {
        self.start.send(Request::Stream(origin)).map_err(StorageError::engine("write a snapshot"))?;
        loop {
            match self.messages.recv().map_err(StorageError::engine("write a snapshot"))? {
                Message::Block(block) => {
                    out.write_all(&block).map_err(StorageError::engine("write a snapshot"))?;
                }
                Message::End(result) => {
                    let digest = result?;
                    out.flush().map_err(StorageError::engine("write a snapshot"))?;
                    return Ok(digest);
                }
            }
        }
    }
}

/// The thread: keeps the snapshot until it is written or dropped.
fn serve(
    store: Arc<Store>,
    remote: Option<MakeRemoteValues>,
    ready: &SyncSender<Result<Applied, StorageError>>,
    started: &Receiver<Request>,
    messages: SyncSender<Message>,
) {
    let (remote, is_archived) = (remote.map(|make| make()), store.archive.is_complete());
    let snapshot = match begin_scan(store, remote.as_deref()) {
        Ok(snapshot) => snapshot,
        Err(error) => return drop(ready.send(Err(error))),
    };
    let (view, applied) = (View::for_walk(&snapshot).with(remote.as_deref()), &snapshot.state().applied);
    // If the receiver was dropped, no request will follow.
    if ready.send(Ok(applied.clone())).is_err() {
        return;
    }
    let origin = match started.recv() {
        Ok(Request::Stream(origin)) => origin,
        // A slice is not in the order of the store, so it reports no progress to `remote`.
        Ok(Request::Slice(from, answer)) => return drop(answer.send(Slice::of(&view, from))),
        Err(_) => return,
    };
    // A stream takes long, so it uses the archive. A slice does not, because the comparison is to check Kiwi.
    let mut remote = remote.as_deref();
    if let Some(unused) = remote.take_if(|_| is_archived) {
        unused.scan_ended();
    }
    let view = view.with(remote);
    let result = write_stream(&view, remote, &origin.header(applied.clone()), &messages);
    let _ = messages.send(Message::End(result));
}

fn write_stream(
    view: &View<'_>,
    remote: Option<&dyn RemoteValues>,
    header: &Header,
    messages: &SyncSender<Message>,
) -> Result<Digest, StorageError> {
    let pipe = Pipe { block: Vec::with_capacity(BLOCK), messages };
    let mut writer = SnapshotWriter::new(pipe, header)?;
    scan_content(view, remote, &mut writer)?;
    let (mut pipe, digest) = writer.finish()?;
    pipe.hand_over().map_err(StorageError::engine("write a snapshot"))?;
    Ok(digest)
}

/// Collects output into blocks and sends them.
struct Pipe<'a> {
    block: Vec<u8>,
    messages: &'a SyncSender<Message>,
}

impl Pipe<'_> {
    fn hand_over(&mut self) -> io::Result<()> {
        let block = std::mem::replace(&mut self.block, Vec::with_capacity(BLOCK));
        self.messages.send(Message::Block(block)).map_err(|_| io::ErrorKind::BrokenPipe.into())
    }
}

impl Write for Pipe<'_> {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        self.block.extend_from_slice(bytes);
        if self.block.len() >= BLOCK {
            self.hand_over()?;
        }
        Ok(bytes.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::embedded::tests::around;

    #[test]
    fn the_pipe_sends_a_block_once_it_is_full() {
        for len in around(BLOCK) {
            let (messages, received) = mpsc::sync_channel(BLOCKS);
            let mut pipe = Pipe { block: Vec::new(), messages: &messages };
            pipe.write_all(&vec![1; len]).unwrap();
            let is_sent = matches!(received.try_recv(), Ok(Message::Block(block)) if block.len() == len);
            assert_eq!((is_sent, pipe.block.len()), if len < BLOCK { (false, len) } else { (true, 0) });
        }
    }
}
