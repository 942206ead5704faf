//! Reads given keys of any type from Kiwi. Kiwi's time goes into requests rather than bytes, so strings share an `MGET`.

use std::collections::HashMap;
use std::time::{Duration, Instant};

use adapter_api::clock::unix_ms;
use adapter_api::keyspace::Kind;
use adapter_api::{ImportError, Op};
use bytes::Bytes;
use redis_protocol::resp2::types::BytesFrame;
use tokio::sync::mpsc;
use tokio::task::JoinSet;

use super::fingerprint::{KeyContent, Summary};
use super::scan::{Expected, ReadError, Scanner, send};
use crate::kiwi::client::{Request, bulk};

/// The keys of the first `MGET`, and the most of any.
const FIRST_GROUP: usize = 8;
const MAX_GROUP: usize = 128;
const GROUPS_AT_ONCE: usize = 8;
pub(super) const QUEUED_CHUNKS: usize = 16;

/// The length up to which any group of strings fits into a reply of this size.
pub(super) fn short_string(safe_reply: usize) -> u64 {
    (safe_reply / MAX_GROUP) as u64
}

/// What a read has found besides the content.
#[derive(Default)]
pub(super) struct Findings {
    /// These keys changed while they were read, so their content is incomplete.
    pub(super) changed: Vec<Bytes>,
    pub(super) slowest: (Duration, Bytes),
}

/// The number of keys in an `MGET`. The sizes of their values are unknown beforehand.
struct GroupSize {
    next: usize,
    max: usize,
}

impl GroupSize {
    fn after_reply(&mut self, keys: usize, bytes: usize, safe_bytes: usize) {
        self.next = (keys * safe_bytes / (2 * bytes).max(1)).min(2 * self.next).min(self.max).max(1);
    }

    fn after_truncation(&mut self, keys: usize) {
        self.max = self.max.min(keys / 2);
        self.next = self.next.min(self.max).max(1);
    }
}

/// What remains to be read of a key after `MGET`.
enum Rest {
    Deadline,
    Key(Option<Expected>),
}

pub(super) struct NamedReader {
    pub(super) scanner: Scanner,
    at_once: usize,
    group: GroupSize,
}

impl NamedReader {
    pub(super) fn new(scanner: Scanner, at_once: usize) -> Self {
        Self { scanner, at_once, group: GroupSize { next: FIRST_GROUP, max: MAX_GROUP } }
    }

    /// Sends the chunks that replace each of these distinct keys, or delete it. `MGET` is tried on the `unknown` ones.
    pub(super) async fn read(
        &mut self,
        unknown: Vec<Bytes>,
        known: Vec<(Bytes, Expected)>,
        chunks: mpsc::Sender<Op>,
    ) -> Result<Findings, ImportError> {
        let (strings, others) = self.read_strings(unknown, &chunks).await?;
        let mut waiting = Vec::from_iter(strings.into_iter().map(|key| (key, Rest::Deadline)));
        waiting.extend(others.into_iter().map(|key| (key, Rest::Key(None))));
        waiting.extend(known.into_iter().map(|(key, expected)| (key, Rest::Key(Some(expected)))));
        let (mut running, mut findings) = (JoinSet::new(), Findings::default());
        loop {
            while running.len() < self.at_once
                && let Some((key, rest)) = waiting.pop()
            {
                let (scanner, chunks, began) = (self.scanner.clone(), chunks.clone(), Instant::now());
                running.spawn(async move {
                    let read = match rest {
                        Rest::Deadline => scanner.deadline(&key, chunks).await,
                        Rest::Key(expected) => scanner.any_key(&key, expected, chunks).await,
                    };
                    (key, began.elapsed(), read)
                });
            }
            let Some(done) = running.join_next().await else { return Ok(findings) };
            let (key, took, read) = done.map_err(|_| ImportError::BrokenOff)?;
            match read {
                Err(ImportError::Changed(_)) => findings.changed.push(key.clone()),
                read => read?,
            }
            findings.slowest = findings.slowest.max((took, key));
        }
    }

    /// Like [`Self::read`], but returns a summary of each key that exists.
    pub(super) async fn summarize(
        &mut self,
        unknown: Vec<Bytes>,
        known: Vec<(Bytes, Expected)>,
    ) -> Result<(HashMap<Bytes, Summary>, Findings), ImportError> {
        let (sender, chunks) = mpsc::channel(QUEUED_CHUNKS);
        let (read, found) = tokio::join!(self.read(unknown, known, sender), summaries(chunks));
        Ok((found, read?))
    }

    /// Sends the values that `MGET` returns. Returns their keys, and the others.
    async fn read_strings(
        &mut self,
        mut keys: Vec<Bytes>,
        chunks: &mpsc::Sender<Op>,
    ) -> Result<(Vec<Bytes>, Vec<Bytes>), ImportError> {
        let (mut strings, mut others, mut running) = (Vec::new(), Vec::new(), JoinSet::new());
        loop {
            while !keys.is_empty() && self.group.max > 0 && running.len() < GROUPS_AT_ONCE.min(self.at_once) {
                let (group, scanner) =
                    (keys.split_off(keys.len().saturating_sub(self.group.next)), self.scanner.clone());
                let mut request = Request::new(&[b"MGET"]);
                group.iter().for_each(|key| request.push(key));
                running.spawn(async move { (scanner.ask(b"", request).await, group) });
            }
            let Some(done) = running.join_next().await else { return Ok((strings, [others, keys].concat())) };
            let (values, group) = match done.map_err(|_| ImportError::BrokenOff)? {
                (Ok(BytesFrame::Array(values)), group) if values.len() == group.len() => (values, group),
                (Err(ReadError::Other(error)), _) => return Err(error),
                (_, group) => {
                    self.group.after_truncation(group.len());
                    others.extend(group);
                    continue;
                }
            };
            let (count, mut bytes) = (group.len(), 0);
            for (key, value) in group.into_iter().zip(values) {
                let Some(value) = bulk(value) else {
                    others.push(key);
                    continue;
                };
                bytes += value.len();
                self.scanner.progress.add_key();
                send(chunks, Op::Piece(key.clone(), 0, value)).await?;
                strings.push(key);
            }
            self.scanner.progress.add_bytes(bytes);
            self.group.after_reply(count, bytes, self.scanner.page_bytes(false));
        }
    }
}

/// Of each key that exists.
async fn summaries(mut chunks: mpsc::Receiver<Op>) -> HashMap<Bytes, Summary> {
    let (mut found, mut deadlines) = (HashMap::new(), HashMap::new());
    while let Some(chunk) = chunks.recv().await {
        let (key, kind) = match &chunk {
            Op::New(key) => {
                found.remove(key);
                continue;
            }
            Op::Deadline(key, at) => {
                deadlines.insert(key.clone(), *at);
                continue;
            }
            Op::Piece(key, ..) => (key, Kind::String),
            Op::Fields(key, _) => (key, Kind::Hash),
            Op::Members(key, _) => (key, Kind::Set),
            Op::Scores(key, _) => (key, Kind::SortedSet),
            Op::Elements(key, _) => (key, Kind::List),
            Op::Vectors(key, _) => (key, Kind::VectorSet),
        };
        found.entry(key.clone()).or_insert_with(|| (kind, KeyContent::default())).1.add(chunk);
    }
    let summary = |(key, (kind, content)): (Bytes, (Kind, KeyContent))| {
        let deadline = deadlines.remove(&key);
        (key, Summary { kind, digest: content.digest(), deadline })
    };
    found.into_iter().map(summary).collect()
}

impl Scanner {
    /// Completes a key whose content has been sent.
    async fn deadline(&self, key: &Bytes, chunks: mpsc::Sender<Op>) -> Result<(), ImportError> {
        match self.time_left(key).await? {
            -1 => Ok(()),
            left @ 0.. => {
                send(&chunks, Op::Deadline(key.clone(), unix_ms().saturating_add(left.unsigned_abs()))).await
            }
            _ => send(&chunks, Op::New(key.clone())).await,
        }
    }

    /// A key that is not as expected is read again, like an unknown one.
    async fn any_key(
        &self,
        key: &Bytes,
        expected: Option<Expected>,
        chunks: mpsc::Sender<Op>,
    ) -> Result<(), ImportError> {
        if let Some(expected) = expected {
            match self.key(expected, key, chunks.clone()).await {
                Ok(true) => return Ok(()),
                Ok(false) | Err(ImportError::Changed(_) | ImportError::Unreadable { .. }) => {
                    send(&chunks, Op::New(key.clone())).await?
                }
                Err(error) => return Err(error),
            }
        }
        if let Some(kind) = self.kind(key).await?
            && self.key(kind.into(), key, chunks.clone()).await?
        {
            return Ok(());
        }
        send(&chunks, Op::New(key.clone())).await
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_group_follows_the_size_of_the_values_and_stays_below_a_truncated_one() {
        let mut size = GroupSize { next: 50, max: MAX_GROUP };
        let after = |size: &mut GroupSize, bytes| {
            size.after_reply(10, bytes, 1000);
            size.next
        };
        assert_eq!([0, 0, 500, 9000, 0].map(|bytes| after(&mut size, bytes)), [100, MAX_GROUP, 10, 1, 2]);
        size.after_truncation(6);
        assert_eq!(after(&mut size, 0), 3);
        size.after_truncation(1);
        assert_eq!((after(&mut size, 0), size.max), (1, 0));
    }
}
