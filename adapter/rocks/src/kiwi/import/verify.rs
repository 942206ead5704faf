//! Compares the copy in the index with Kiwi: types, content and expiry times. A difference must be explained by a relayed write or by expiry.

use adapter_api::clock::unix_ms;
use adapter_api::error::{Outcome, storage_error};
use adapter_api::keyspace::{Direction, Flow, Keyspace, Kind, Meta, Point};
use adapter_api::{ImportError, RESERVED, blocking};
use adapter_commands::command::vector::{math, visit_all};
use bytes::Bytes;

use super::fingerprint::{KeyContent, Summary};
use super::keys::PAGE_KEYS;
use super::live::{LiveCopy, written_directly};
use super::named::short_string;
use super::scan::Expected;
use crate::embedded::keyspace::view::View;

/// Kiwi and the cluster expire a key at slightly different times. One that differs so near its end is copied again.
const EXPIRY_MARGIN_MS: u64 = 60_000;
/// An expiry time is read as a duration, so two readings differ by Kiwi's latency. Beyond this, it is copied again.
const EXPIRY_PRECISION_MS: u64 = 1000;
const STRING_STEP: usize = 1 << 20;

/// Keys, each with its copy and the length of that, if it has one.
type Copies = Vec<(Bytes, Option<(Summary, u64)>)>;

#[derive(Debug, PartialEq, Eq)]
enum Difference {
    None,
    /// Expiry or Kiwi's latency can explain it.
    Timing,
    Written,
}

fn difference(copied: Option<&Summary>, found: Option<&Summary>, now_ms: u64) -> Difference {
    match (copied, found) {
        (None, None) => Difference::None,
        (Some(copied), Some(found)) if (copied.kind, copied.digest) == (found.kind, found.digest) => {
            let [copied, found] = [copied, found].map(|key| key.deadline.unwrap_or(u64::MAX));
            match copied.abs_diff(found) {
                0..EXPIRY_PRECISION_MS => Difference::None,
                EXPIRY_PRECISION_MS..EXPIRY_MARGIN_MS => Difference::Timing,
                _ => Difference::Written,
            }
        }
        (Some(key), _) | (_, Some(key)) if key.deadline.is_some_and(|at| at < now_ms + EXPIRY_MARGIN_MS) => {
            Difference::Timing
        }
        _ => Difference::Written,
    }
}

impl LiveCopy<'_> {
    /// Finds the copied keys that Kiwi no longer has, or has with other content or another expiry time.
    pub(super) async fn verify_values(&mut self) -> Result<(), ImportError> {
        let mut next = Some(Point(0));
        while let Some(from) = next.take() {
            let page = self.read_index(|index| copied_page(index, from, &mut next))?;
            self.compare(page).await?;
        }
        Ok(())
    }

    /// Finds the keys that only Kiwi has.
    pub(super) async fn verify_names(&mut self) -> Result<(), ImportError> {
        let mut keys = self.reader.scanner.list(None).await?;
        while let Some(page) = keys.next_page()? {
            let metas: Vec<_> = self.read_index(|index| page.iter().map(|key| index.meta(key)).collect())?;
            let mut missing = Copies::new();
            for (key, meta) in page.into_iter().zip(metas) {
                self.reader.scanner.progress.add_key();
                missing.extend((meta.is_none() && !self.notes.covers(&key)).then_some((key, None)));
            }
            self.compare(missing).await?;
        }
        Ok(())
    }

    /// Reads these keys from Kiwi. One that differs from its copy is noted, or fails the adoption.
    async fn compare(&mut self, copies: Copies) -> Result<(), ImportError> {
        let short = short_string(self.reader.scanner.page_bytes(false));
        let (mut unknown, mut known) = (Vec::new(), Vec::new());
        for (key, copied) in &copies {
            match *copied {
                Some((Summary { kind, .. }, len)) if kind != Kind::String || len > short => {
                    known.push((key.clone(), Expected { kind, len: Some(len) }))
                }
                _ => unknown.push(key.clone()),
            }
        }
        let (found, _) = self.reader.summarize(unknown, known).await?;
        for (key, copied) in copies {
            match difference(copied.as_ref().map(|(copied, _)| copied), found.get(&key), unix_ms()) {
                Difference::None => {}
                Difference::Written if !self.notes.covers(&key) => return Err(written_directly(&key)),
                _ => self.notes.add(key),
            }
        }
        self.limit_notes().await
    }

    fn read_index<T>(&self, read: impl FnOnce(&dyn Keyspace) -> Outcome<T>) -> Result<T, ImportError> {
        let store = self.import.index.store();
        Ok(blocking(|| read(&View::fixed(&store, 0))).map_err(storage_error)?)
    }
}

/// Sets `next` unless this page is the last.
fn copied_page(index: &dyn Keyspace, from: Point, next: &mut Option<Point>) -> Outcome<Copies> {
    let mut keys = Vec::new();
    index.visit_keys(from, &mut |point, key, meta| {
        if keys.len() >= PAGE_KEYS && point > from {
            *next = Some(point);
            return Flow::Break(());
        }
        keys.extend((!key.starts_with(RESERVED)).then(|| (Bytes::copy_from_slice(key), *meta)));
        Flow::Continue(())
    })?;
    let copy = |(key, meta): (Bytes, Meta)| {
        let digest = content_of(index, &key, &meta)?.digest();
        Ok((key, Some((Summary { kind: meta.kind, digest, deadline: meta.deadline }, meta.len))))
    };
    keys.into_iter().map(copy).collect()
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

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn expiry_times_may_differ_only_by_latency() {
        let key = |deadline| Summary { kind: Kind::String, digest: [0; 2], deadline };
        let from_copy = |deadline| difference(Some(&key(Some(0))), Some(&key(deadline)), 0);
        assert_eq!([999, 1000].map(Some).map(from_copy), [Difference::None, Difference::Timing]);
        assert_eq!([59_999, 60_000].map(Some).map(from_copy), [Difference::Timing, Difference::Written]);
        assert_eq!(from_copy(None), Difference::Written);
    }
}
