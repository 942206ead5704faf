//! `MIGRATE`: moves keys to another Redis-protocol server.
//!
//! Each key is read with its revision, restored on the target, and deleted here once the target has confirmed. The
//! deletion goes through the log and is conditional on the revision, so a key that changed in the meantime stays. A
//! value therefore always exists on at least one side:
//!
//! | Failure | Key on the source | Key on the target |
//! |---|---|---|
//! | the target rejects the key | kept | unchanged |
//! | the target crashes or hangs, or its reply is lost | kept | may exist |
//! | the key changes during the transfer | kept | has the old value (`TRYAGAIN`) |
//! | this node crashes, or the outcome of the deletion is unknown | kept or deleted | exists |
//!
//! To bound memory, sending pauses for the target's replies once [`BATCH_BYTES`] are in flight.

mod request;
mod target;

use std::collections::HashSet;

use adapter::command::generic::rdb::stream_dump;
use adapter::error::Outcome;
use adapter::read_memory::Reservation;
use adapter::{CommandBuffer, ReadCall, Reply, Stop};
use bytes::Bytes;
use conf::Consistency;

use self::request::Request;
use self::target::{Answer, Target};
use super::consistency::unless_asked;
use super::context::Context;
use super::in_log::LogContext;
use crate::resp::errors::RespError;

/// A batch ends once its values reach this size.
const BATCH_BYTES: usize = 1024 * 1024;
/// The maximum number of keys in a batch.
const BATCH_KEYS: usize = 256;

const CHANGED: Stop = Stop::text(
    "TRYAGAIN a key was changed during the transfer: it stays here, and the target has its previous value. \
     Retry with REPLACE",
);
const KILLED: Stop = Stop::text("IOERR the connection was closed during the transfer");

/// `MIGRATE host port key|"" database timeout [COPY] [REPLACE] [AUTH password | AUTH2 username password] [KEYS key …]`
pub(super) async fn migrate(context: &mut Context<'_>, args: &[&[u8]]) -> Outcome<Reply> {
    let request = Request::parse(args)?;
    let handle = &context.shared.handle;
    // Include every acknowledged write, whichever node received it.
    handle
        .read_barrier(Consistency::Linearizable, context.session.seen)
        .await
        .map_err(|error| error.stop())?;
    let mut migration = Migration {
        context,
        request: &request,
        target: None,
        sent: Vec::new(),
        sent_bytes: 0,
        refused: None,
        has_changed: false,
        written: 0,
    };
    let done = unless_asked(context, migration.run()).await;
    let written = migration.written;
    context.session.wrote(written);
    done.unwrap_or(Err(KILLED))
}

/// A dumped key.
struct Read {
    sent: Sent,
    /// The remaining TTL in milliseconds; 0 for none.
    ttl: i64,
    value: Bytes,
    /// Covers the value until it is sent.
    _reservation: Reservation,
}

/// A key that the target has not acknowledged yet.
struct Sent {
    key: Bytes,
    revision: Bytes,
    /// The expiry time, in Unix milliseconds.
    deadline: Option<u64>,
}

struct Migration<'a, 'c> {
    context: &'a Context<'c>,
    request: &'a Request<'a>,
    /// Opened when the first key is sent.
    target: Option<Target>,
    /// Keys that the target has not answered yet.
    sent: Vec<Sent>,
    sent_bytes: usize,
    /// The first error of the target.
    refused: Option<String>,
    /// A key was changed here after it had been read.
    has_changed: bool,
    /// The log index of the latest deletion.
    written: u64,
}

impl Migration<'_, '_> {
    async fn run(&mut self) -> Outcome<Reply> {
        let mut seen = HashSet::new();
        for key in self.request.keys.iter().filter(|key| seen.insert(**key)) {
            if let Some(read) = self.read(key).await?
                && let Err(stop) = self.send(read).await
            {
                // The target may have confirmed earlier keys, which must still be deleted here.
                self.settle().await?;
                return Err(stop);
            }
            if self.sent_bytes >= BATCH_BYTES || self.sent.len() >= BATCH_KEYS {
                self.settle().await?;
            }
        }
        self.settle().await?;
        match &self.refused {
            Some(error) => Err(Stop::say(format!("ERR Target instance replied with error: {error}"))),
            None if self.has_changed => Err(CHANGED),
            None if self.target.is_none() => Ok(Reply::status("NOKEY")),
            None => Ok(Reply::OK),
        }
    }

    /// Atomically reads a key's revision, TTL and dump. Returns `None` if the key is missing.
    async fn read(&self, key: &[u8]) -> Outcome<Option<Read>> {
        let (shared, database) = (self.context.shared, self.context.session.database);
        let key = Bytes::copy_from_slice(key);
        let call =
            |name: &'static [u8]| ReadCall { database, args: vec![Bytes::from_static(name), key.clone()] };
        let calls = vec![call(b"RAFT.REVISION"), call(b"PTTL"), call(b"DUMP")];
        let now_ms = shared.handle.now_ms();
        let read = || shared.handle.adapter().read_together(calls.clone(), now_ms);
        let (outcomes, _reservation) = self.context.account.read(read).await;
        let replies: Vec<Reply> = outcomes.into_iter().map(|outcome| outcome.reply).collect();
        if let Some(Reply::Error(text)) = replies.iter().find(|reply| reply.is_error()) {
            return Err(Stop::Error(text.clone()));
        }
        let [Reply::Array(revisions), Reply::Integer(ttl), Reply::Bulk(value)] = &replies[..] else {
            return Ok(None);
        };
        let Some(Reply::Integer(revision)) = revisions.first() else { return Ok(None) };
        // "No expiry" is -1 for `PTTL`, but 0 for `RESTORE`.
        let ttl = if *ttl < 0 { 0 } else { (*ttl).max(1) };
        let deadline = (ttl > 0).then(|| now_ms.saturating_add_signed(ttl));
        let sent = Sent { key, revision: revision.to_string().into(), deadline };
        Ok(Some(Read { sent, ttl, value: value.clone(), _reservation }))
    }

    /// Sends a key to the target.
    async fn send(&mut self, mut read: Read) -> Outcome<()> {
        let is_specific = stream_dump::is_version_specific(&read.value);
        if is_specific {
            self.settle().await?;
        }
        let target = match &mut self.target {
            Some(target) => target,
            None => self.target.insert(Target::connect(self.request).await?),
        };
        if is_specific && let Some(is_short) = target.has_short_back_lengths().await? {
            read.value = adapter::blocking(|| stream_dump::repack(&read.value, is_short))?;
        }
        let size = read.value.len();
        let (name, key) = (Bytes::from_static(b"RESTORE"), read.sent.key.clone());
        let mut command = vec![name, key, read.ttl.to_string().into(), read.value];
        if self.request.replace {
            command.push(Bytes::from_static(b"REPLACE"));
        }
        target.send(command).await?;
        self.sent.push(read.sent);
        self.sent_bytes += size;
        Ok(())
    }

    /// Waits for the target's replies, and deletes the keys that it has confirmed.
    async fn settle(&mut self) -> Outcome<()> {
        let Some(target) = &mut self.target else { return Ok(()) };
        let (mut confirmed, mut lost) = (Vec::new(), Ok(()));
        for sent in std::mem::take(&mut self.sent) {
            match target.answer().await {
                Ok(Answer::Done) => confirmed.push(sent),
                Ok(Answer::Refused(error)) => drop(self.refused.get_or_insert(error)),
                // Keys confirmed before the error must still be deleted.
                Err(stop) => {
                    lost = Err(stop);
                    break;
                }
            }
        }
        self.sent_bytes = 0;
        if !self.request.copy && !confirmed.is_empty() {
            self.remove(&confirmed).await?;
        }
        lost
    }

    /// Deletes the keys whose revisions have not changed since they were read.
    async fn remove(&mut self, keys: &[Sent]) -> Outcome<()> {
        let handle = &self.context.shared.handle;
        let in_log = LogContext::of_read(self.context.session.database);
        let mut commands = CommandBuffer::default();
        for Sent { key, revision, .. } in keys {
            in_log.push(&mut commands, &[b"RAFT.IF", key, revision, b"THEN", b"DEL", key]);
        }
        let committed = handle.propose(commands).await.map_err(|error| error.stop())?;
        self.written = committed.index;
        let now_ms = handle.now_ms();
        for (reply, key) in committed.replies.into_iter().zip(keys) {
            match reply {
                Reply::Error(text) => return Err(Stop::Error(text)),
                // Expiry does not count as a change: the key expires on the target too.
                Reply::Null => self.has_changed |= key.deadline.is_none_or(|deadline| now_ms < deadline),
                _ => {}
            }
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::connection::fixture::{Fixture, UNLIMITED};
    use crate::resp::{RequestParser, Requests};

    /// Migrates the keys `0..count` to a mock target. Returns whether an earlier batch was deleted before the last key was
    /// acknowledged.
    async fn needs_two_batches(node: &mut Fixture, count: usize) -> bool {
        use tokio::io::{AsyncReadExt, AsyncWriteExt};

        let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
        let (port, handle) = (listener.local_addr().unwrap().port(), node.shared.handle.clone());
        let target = tokio::spawn(async move {
            let (mut stream, _) = listener.accept().await.unwrap();
            let (mut parser, mut requests, mut left) =
                (RequestParser::default(), Requests::default(), Reply::Null);
            // `SELECT`, then one `RESTORE` per key.
            for _ in 0..=count {
                parser.parse(&UNLIMITED, 1, &mut requests).unwrap();
                while requests.is_empty() {
                    assert!(stream.read_buf(parser.buffer()).await.unwrap() > 0);
                    parser.parse(&UNLIMITED, 1, &mut requests).unwrap();
                }
                left = handle.adapter().read(0, vec!["DBSIZE".into()], 0).await.reply;
                stream.write_all(b"+OK\r\n").await.unwrap();
            }
            left != Reply::count(count as u64)
        });
        let keys = (0..count).map(|key| key.to_string()).collect::<Vec<_>>().join(" ");
        let replies = node.run(&format!("MIGRATE 127.0.0.1 {port}  0 60000 KEYS {keys};DBSIZE")).await;
        assert_eq!(replies, "+OK\r\n:0\r\n");
        target.await.unwrap()
    }

    #[tokio::test]
    async fn batch_ends_at_the_key_limit() {
        let mut node = Fixture::start().await;
        for n in BATCH_KEYS - 1..=BATCH_KEYS + 1 {
            node.run(&(0..n).map(|key| format!("SET {key} v")).collect::<Vec<_>>().join(";")).await;
            assert_eq!(needs_two_batches(&mut node, n).await, n > BATCH_KEYS, "{n}");
        }
    }

    #[tokio::test]
    async fn batch_ends_at_the_size_limit() {
        let mut node = Fixture::start().await;
        for n in BATCH_BYTES - 1..=BATCH_BYTES + 1 {
            // The type, length, version and checksum take 16 bytes.
            node.run(&format!("MSET 0 {} 1 v", "v".repeat(n - 16))).await;
            assert!(node.run("DUMP 0").await.starts_with(&format!("${n}\r\n")));
            assert_eq!(needs_two_batches(&mut node, 2).await, n >= BATCH_BYTES, "{n}");
        }
    }
}
