//! `MIGRATE`: keys go from here to another server that speaks the Redis protocol.
//!
//! Each key is read with its revision, restored there, and removed here once the target has confirmed it. The removal is
//! in the log and has the revision with it: a key that was changed meanwhile stays. So a value is always on one of both
//! sides, whatever happens:
//!
//! | what happens | here | at the target |
//! |---|---|---|
//! | it refuses a key | stays | as it was |
//! | it dies, hangs or its answer is lost | stays | may have it |
//! | the key is changed here meanwhile | stays | has the value from before: `TRYAGAIN` |
//! | this node dies, or the outcome of the removal is unknown | stays, or is removed | has it |
//!
//! There is one value in memory at a time, or a few small ones: no more than [`BATCH_BYTES`] are under way before their
//! answers are waited for.

mod request;
mod target;

use std::collections::HashSet;

use adapter::error::Outcome;
use adapter::{CommandBuffer, ReadCall, Reply, Stop};
use bytes::Bytes;
use conf::Consistency;

use self::request::Request;
use self::target::{Answer, Target};
use super::consistency::unless_asked;
use super::context::Context;
use super::in_log::InLog;
use crate::resp::errors::RespError;

/// Bytes of values at which the answers of the target are waited for.
const BATCH_BYTES: usize = 1024 * 1024;
/// Keys at which they are, too.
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
    // What the client has been told is seen, wherever it was written.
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

/// A key as it was read here.
struct Read {
    sent: Sent,
    /// Milliseconds that it has left; 0 for ever.
    ttl: i64,
    value: Bytes,
}

/// What is remembered of a key that the target has not answered yet.
struct Sent {
    key: Bytes,
    revision: Bytes,
    /// When it expires, Unix milliseconds.
    deadline: Option<u64>,
}

struct Migration<'a, 'c> {
    context: &'a Context<'c>,
    request: &'a Request<'a>,
    /// The connection, once there is something to be sent.
    target: Option<Target>,
    /// Keys that the target has not answered yet.
    sent: Vec<Sent>,
    sent_bytes: usize,
    /// The first error of the target.
    refused: Option<String>,
    /// A key was changed here after it had been read.
    has_changed: bool,
    /// The entry of the log that removed the last keys here.
    written: u64,
}

impl Migration<'_, '_> {
    async fn run(&mut self) -> Outcome<Reply> {
        let mut seen = HashSet::new();
        for key in self.request.keys.iter().filter(|key| seen.insert(**key)) {
            if let Some(read) = self.read(key).await?
                && let Err(stop) = self.send(read).await
            {
                // It may have confirmed others before.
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

    /// Reads a key, all of it at one moment; none if it is not there.
    async fn read(&self, key: &[u8]) -> Outcome<Option<Read>> {
        let (shared, database) = (self.context.shared, self.context.session.database);
        let key = Bytes::copy_from_slice(key);
        let call =
            |name: &'static [u8]| ReadCall { database, args: vec![Bytes::from_static(name), key.clone()] };
        let calls = vec![call(b"RAFT.REVISION"), call(b"PTTL"), call(b"DUMP")];
        let now_ms = shared.handle.now_ms();
        let outcomes = shared.handle.adapter().read_together(calls, now_ms).await;
        let replies: Vec<Reply> = outcomes.into_iter().map(|outcome| outcome.reply).collect();
        if let Some(Reply::Error(text)) = replies.iter().find(|reply| reply.is_error()) {
            return Err(Stop::Error(text.clone()));
        }
        let [Reply::Array(revisions), Reply::Integer(ttl), Reply::Bulk(value)] = &replies[..] else {
            return Ok(None);
        };
        let Some(Reply::Integer(revision)) = revisions.first() else { return Ok(None) };
        // 0 is for ever to RESTORE, and -1 to PTTL.
        let ttl = if *ttl < 0 { 0 } else { (*ttl).max(1) };
        let deadline = (ttl > 0).then(|| now_ms.saturating_add_signed(ttl));
        let sent = Sent { key, revision: revision.to_string().into(), deadline };
        Ok(Some(Read { sent, ttl, value: value.clone() }))
    }

    /// Sends a key to the target.
    async fn send(&mut self, read: Read) -> Outcome<()> {
        let target = match &mut self.target {
            Some(target) => target,
            None => self.target.insert(Target::connect(self.request).await?),
        };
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

    /// Waits for the answers of the target, and removes here what it has confirmed.
    async fn settle(&mut self) -> Outcome<()> {
        let Some(target) = &mut self.target else { return Ok(()) };
        let (mut confirmed, mut lost) = (Vec::new(), Ok(()));
        for sent in std::mem::take(&mut self.sent) {
            match target.answer().await {
                Ok(Answer::Done) => confirmed.push(sent),
                Ok(Answer::Refused(error)) => drop(self.refused.get_or_insert(error)),
                // What was confirmed before is still to be removed.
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

    /// Removes keys here that have the revisions with which they were read.
    async fn remove(&mut self, keys: &[Sent]) -> Outcome<()> {
        let handle = &self.context.shared.handle;
        let in_log = InLog::of_read(self.context.session.database);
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
                // What has expired here expires there, too.
                Reply::Null => self.has_changed |= key.deadline.is_none_or(|deadline| now_ms < deadline),
                _ => {}
            }
        }
        Ok(())
    }
}
