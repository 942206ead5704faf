//! Reads given keys of any type from Kiwi. Kiwi's time goes into requests rather than bytes, so strings share an `MGET`.

use std::time::{Duration, Instant};

use adapter_api::clock::unix_ms;
use adapter_api::{ImportError, Op};
use bytes::Bytes;
use redis_protocol::resp2::types::BytesFrame;
use tokio::sync::mpsc;
use tokio::task::JoinSet;

use super::scan::{ReadError, Scanner, send};
use crate::kiwi::client::{Request, bulk};

/// The keys of the first `MGET`, and the most of any.
const FIRST_GROUP: usize = 8;
const MAX_GROUP: usize = 128;
const GROUPS_AT_ONCE: usize = 8;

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

pub(super) struct NamedReader {
    pub(super) scanner: Scanner,
    at_once: usize,
    group: GroupSize,
}

impl NamedReader {
    pub(super) fn new(scanner: Scanner, at_once: usize) -> Self {
        Self { scanner, at_once, group: GroupSize { next: FIRST_GROUP, max: MAX_GROUP } }
    }

    /// Sends the chunks that replace each of these distinct keys, or delete it.
    pub(super) async fn read(
        &mut self,
        keys: Vec<Bytes>,
        chunks: mpsc::Sender<Op>,
    ) -> Result<Findings, ImportError> {
        let (strings, keys) = self.read_strings(keys, &chunks).await?;
        let strings = strings.into_iter().map(|key| (key, true));
        let mut waiting = keys.into_iter().map(|key| (key, false)).chain(strings);
        let (mut running, mut findings) = (JoinSet::new(), Findings::default());
        loop {
            for (key, is_sent) in waiting.by_ref().take(self.at_once - running.len()) {
                let (scanner, chunks, began) = (self.scanner.clone(), chunks.clone(), Instant::now());
                running.spawn(async move {
                    let read = if is_sent {
                        scanner.deadline(&key, chunks).await
                    } else {
                        scanner.any_key(&key, chunks).await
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

impl Scanner {
    /// Completes a key whose content has been sent.
    async fn deadline(&self, key: &Bytes, chunks: mpsc::Sender<Op>) -> Result<(), ImportError> {
        match self.number("PTTL", key).await? {
            -1 => Ok(()),
            left @ 0.. => {
                send(&chunks, Op::Deadline(key.clone(), unix_ms().saturating_add(left.unsigned_abs()))).await
            }
            _ => send(&chunks, Op::New(key.clone())).await,
        }
    }

    async fn any_key(&self, key: &Bytes, chunks: mpsc::Sender<Op>) -> Result<(), ImportError> {
        if let Some(kind) = self.kind(key).await?
            && self.key(kind, key, chunks.clone()).await?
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
