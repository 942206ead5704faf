//! Compares the copy in the index with Kiwi. A difference must be explained by a relayed write or by expiry.

use std::collections::HashMap;

use adapter_api::clock::unix_ms;
use adapter_api::error::{Outcome, storage_error};
use adapter_api::keyspace::{Direction, Flow, Keyspace, Kind, Meta, Point};
use adapter_api::{ImportError, Op, RESERVED, blocking};
use adapter_commands::command::vector::{math, visit_all};
use bytes::Bytes;
use tokio::sync::mpsc;

use super::fingerprint::KeyContent;
use super::keys::{PAGE_KEYS, all_keys};
use super::live::{LiveCopy, QUEUED_CHUNKS, written_directly};
use super::named::Purpose;
use crate::embedded::keyspace::view::View;

/// Kiwi and the cluster expire a key at slightly different times. One that differs so near its end is copied again.
const EXPIRY_MARGIN_MS: u64 = 60_000;
const STRING_STEP: usize = 1 << 20;

struct Copied {
    key: Bytes,
    meta: Meta,
    digest: [u128; 2],
}

impl LiveCopy<'_> {
    /// Finds the copied keys that Kiwi no longer has, or has with other content.
    pub(super) async fn verify_values(&mut self) -> Result<(), ImportError> {
        let mut next = Some(Point(0));
        while let Some(from) = next.take() {
            let page = self.read_index(|index| copied_page(index, from, &mut next))?;
            let (sender, chunks) = mpsc::channel(QUEUED_CHUNKS);
            let keys = page.iter().map(|copied| copied.key.clone()).collect();
            let (read, found) =
                tokio::join!(self.reader.read(keys, Purpose::Verify, sender), contents(chunks));
            read?;
            for Copied { key, meta, digest } in page {
                let is_equal = found
                    .get(&key)
                    .is_some_and(|(kind, content)| (*kind, content.digest()) == (meta.kind, digest));
                if !is_equal {
                    self.explain(key, meta.deadline.is_some_and(|at| at < unix_ms() + EXPIRY_MARGIN_MS))?;
                }
            }
            self.limit_notes().await?;
        }
        Ok(())
    }

    /// Finds the keys that only Kiwi has.
    pub(super) async fn verify_names(&mut self) -> Result<(), ImportError> {
        let mut pager = all_keys(None);
        while !pager.is_done() {
            let keys = self.reader.scanner.next_page(&mut pager).await?;
            let metas: Vec<_> = self.read_index(|index| keys.iter().map(|key| index.meta(key)).collect())?;
            for (key, meta) in keys.into_iter().zip(metas) {
                self.reader.scanner.progress.add_key();
                if meta.is_none() && !self.notes.covers(&key) {
                    let left = self.reader.scanner.number("PTTL", &key).await?;
                    self.explain(key, left != -1 && left < EXPIRY_MARGIN_MS as i64)?;
                }
            }
            self.limit_notes().await?;
        }
        Ok(())
    }

    fn explain(&self, key: Bytes, is_expiring: bool) -> Result<(), ImportError> {
        if !is_expiring && !self.notes.covers(&key) {
            return Err(written_directly(&key));
        }
        self.notes.add(key);
        Ok(())
    }

    fn read_index<T>(&self, read: impl FnOnce(&dyn Keyspace) -> Outcome<T>) -> Result<T, ImportError> {
        let store = self.import.index.store();
        Ok(blocking(|| read(&View::fixed(&store, 0))).map_err(storage_error)?)
    }
}

/// The type and the content of each key that exists.
async fn contents(mut chunks: mpsc::Receiver<Op>) -> HashMap<Bytes, (Kind, KeyContent)> {
    let mut found = HashMap::new();
    while let Some(chunk) = chunks.recv().await {
        let (key, kind) = match &chunk {
            Op::New(key) => {
                found.remove(key);
                continue;
            }
            Op::Deadline(..) => continue,
            Op::Piece(key, ..) => (key, Kind::String),
            Op::Fields(key, _) => (key, Kind::Hash),
            Op::Members(key, _) => (key, Kind::Set),
            Op::Scores(key, _) => (key, Kind::SortedSet),
            Op::Elements(key, _) => (key, Kind::List),
            Op::Vectors(key, _) => (key, Kind::VectorSet),
        };
        found.entry(key.clone()).or_insert_with(|| (kind, KeyContent::default())).1.add(chunk);
    }
    found
}

/// Sets `next` unless this page is the last.
fn copied_page(index: &dyn Keyspace, from: Point, next: &mut Option<Point>) -> Outcome<Vec<Copied>> {
    let mut keys = Vec::new();
    index.visit_keys(from, &mut |point, key, meta| {
        if keys.len() >= PAGE_KEYS && point > from {
            *next = Some(point);
            return Flow::Break(());
        }
        keys.extend((!key.starts_with(RESERVED)).then(|| (Bytes::copy_from_slice(key), *meta)));
        Flow::Continue(())
    })?;
    keys.into_iter()
        .map(|(key, meta)| Ok(Copied { digest: content_of(index, &key, &meta)?.digest(), key, meta }))
        .collect()
}

#[allow(clippy::unit_arg, reason = "each visitor adds one item and continues")]
fn content_of(index: &dyn Keyspace, key: &[u8], meta: &Meta) -> Outcome<KeyContent> {
    let (mut content, start) = (KeyContent::default(), Point(0));
    match meta.kind {
        Kind::String => (0..meta.len).step_by(STRING_STEP).try_for_each(|at| {
            index.string_range(key, at, STRING_STEP as u64).map(|bytes| content.bytes(&bytes))
        }),
        Kind::Hash => {
            index.hash_visit(key, start, &mut |_, field, value| Flow::Continue(content.entry(field, value)))
        }
        Kind::Set => index.set_visit(key, start, &mut |_, member| Flow::Continue(content.entry(member, b""))),
        Kind::SortedSet => index
            .zset_visit(key, start, &mut |_, member, score| Flow::Continue(content.scored(member, score))),
        Kind::List => index.list_visit(key, 0, Direction::Forward, &mut |_, element| {
            Flow::Continue(content.element(element))
        }),
        Kind::VectorSet => visit_all(index, key, &mut |element| {
            Flow::Continue(content.entry(element.name, &math::blob(&element.vector())))
        }),
        Kind::Stream | Kind::Json | Kind::RedisBloom | Kind::ValkeyBloom => Ok(()),
    }?;
    Ok(content)
}
