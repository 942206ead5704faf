//! Reading a collection from Kiwi page by page.
//!
//! Element sizes are unknown beforehand, and Kiwi truncates what exceeds the socket buffer. So pages start small
//! and grow with the sizes seen. When a page is truncated, the collection is read again from the start in smaller
//! pages: Kiwi's hash cursors cannot be used twice.
//!
//! Sorted sets are read by score, because Kiwi counts up to an index from the start. For each page of a set, Kiwi reads
//! the whole set and has no other way, and it counts through equal scores. Those pages are as large as a reply can be.

use adapter_api::ImportError;
use adapter_api::keyspace::Kind;
use adapter_commands::command::adoption::Op;
use bytes::Bytes;
use tokio::sync::mpsc;

use super::scan::{ReadError, SHRINK, Scanner, changed, import_error, send, unreadable};
use crate::kiwi::client::{Request, scanned, strings};

/// The number of elements in the first page, and the most in a page of a hash or a list.
const FIRST: u64 = 64;
const MAX_PAGE_ELEMENTS: u64 = 10_000;
/// The pages of larger sets keep Kiwi busy for long, whatever their own size.
const COSTLY_SET_MEMBERS: u64 = 10_000;

struct Page {
    /// Fields and values, members, members and scores, or elements.
    parts: Vec<Bytes>,
    /// Where the next page starts; none after the last.
    next: Option<u64>,
}

/// The start of a sorted set page: a score, and the number of members with that score to skip.
struct ScoreCursor {
    score: f64,
    skip: u64,
}

impl ScoreCursor {
    fn advance(&mut self, members: &[(Bytes, f64)]) {
        for (_, score) in members {
            *self = Self { score: *score, skip: if *score == self.score { self.skip + 1 } else { 1 } };
        }
    }
}

impl Scanner {
    /// Sends all elements of a collection.
    pub(super) async fn collection(
        &self,
        kind: Kind,
        key: &Bytes,
        len: u64,
        pieces: &mpsc::Sender<Op>,
    ) -> Result<(), ImportError> {
        let mut most = if matches!(kind, Kind::Set | Kind::SortedSet) { u64::MAX } else { MAX_PAGE_ELEMENTS };
        loop {
            match self.pages(kind, key, len, &mut most, pieces).await {
                Err(ReadError::Truncated) if most > 1 => most = (most / SHRINK).max(1),
                pages => return pages.map_err(|error| import_error(key, error)),
            }
        }
    }

    /// Reads pages of at most `most` elements. After a truncated page, `most` is what that page asked for.
    async fn pages(
        &self,
        kind: Kind,
        key: &Bytes,
        len: u64,
        most: &mut u64,
        pieces: &mpsc::Sender<Op>,
    ) -> Result<(), ReadError> {
        send(pieces, Op::New(key.clone())).await.map_err(ReadError::Other)?;
        let (mut count, mut at, mut found) = (FIRST.min(*most), 0, 0);
        let mut from_score = ScoreCursor { score: f64::NEG_INFINITY, skip: 0 };
        let (safe, mut element_bytes) = (self.page_bytes(false), 0);
        loop {
            let expected = count.min(len - found);
            let is_costly =
                expected * element_bytes > safe as u64 || kind == Kind::Set && len > COSTLY_SET_MEMBERS;
            let _turn = if is_costly { Some(self.costly_page.lock().await) } else { None };
            let page = self.page(kind, key, at, &from_score, count).await;
            let Page { parts, next } = page.inspect_err(|_| *most = expected)?;
            let sent = self.send_page(kind, key, &parts, &mut from_score, pieces).await;
            let elements = sent.map_err(ReadError::Other)?;
            found += elements;
            if let Some(average) = (size(&parts) as u64).checked_div(elements) {
                element_bytes = average;
                let rereads = kind == Kind::Set || from_score.skip >= elements;
                let growth = if rereads { SHRINK * SHRINK } else { SHRINK };
                count = (self.page_bytes(rereads) as u64 / average).clamp(1, count * growth).min(*most);
            }
            match next.filter(|_| !is_indexed(kind) || found < len) {
                // Kiwi restarts a scan when it does not know the cursor.
                Some(next) if next > at && found <= len => at = next,
                Some(_) => return Err(ReadError::Other(changed(key))),
                None if found == len => return Ok(()),
                None => return Err(ReadError::Other(changed(key))),
            }
        }
    }

    /// Sends a page in pieces, and moves `from_score` past it. Returns the number of its elements.
    async fn send_page(
        &self,
        kind: Kind,
        key: &Bytes,
        parts: &[Bytes],
        from_score: &mut ScoreCursor,
        pieces: &mpsc::Sender<Op>,
    ) -> Result<u64, ImportError> {
        let mut elements = 0;
        for run in split(kind, parts, self.page_bytes(false)) {
            let (count, piece) = piece(kind, key, run.to_vec())?;
            elements += count;
            if let Op::Scores(_, members) = &piece {
                from_score.advance(members);
            }
            self.note(size(run));
            send(pieces, piece).await?;
        }
        Ok(elements)
    }

    async fn page(
        &self,
        kind: Kind,
        key: &Bytes,
        at: u64,
        from_score: &ScoreCursor,
        count: u64,
    ) -> Result<Page, ReadError> {
        let numbers = [at, at + count - 1, count].map(|number| number.to_string());
        let [from, to, size] = numbers.each_ref().map(|number| number.as_bytes());
        let name = match kind {
            Kind::Hash => "HSCAN",
            Kind::Set => "SSCAN",
            Kind::SortedSet => "ZRANGEBYSCORE",
            Kind::List
            | Kind::String
            | Kind::Stream
            | Kind::Json
            | Kind::VectorSet
            | Kind::RedisBloom
            | Kind::ValkeyBloom => "LRANGE",
        };
        let request = match kind {
            _ if !is_indexed(kind) => Request::new(&[name.as_bytes(), key, from, b"COUNT", size]),
            Kind::SortedSet => {
                let (min, skip) = (format!("{:e}", from_score.score), from_score.skip.to_string());
                Request::new(&[
                    name.as_bytes(),
                    key,
                    min.as_bytes(),
                    b"+inf",
                    b"WITHSCORES",
                    b"LIMIT",
                    skip.as_bytes(),
                    size,
                ])
            }
            _ => Request::new(&[name.as_bytes(), key, from, to]),
        };
        let reply = self.ask(key, request).await?;
        let malformed = || ReadError::Other(unreadable(key, format!("unexpected reply to {name}")));
        if !is_indexed(kind) {
            let (cursor, parts) = scanned(reply).ok_or_else(malformed)?;
            let next = std::str::from_utf8(&cursor)
                .ok()
                .and_then(|cursor| cursor.parse().ok())
                .ok_or_else(malformed)?;
            return Ok(Page { parts, next: Some(next).filter(|next| *next != 0) });
        }
        let parts = strings(reply).ok_or_else(malformed)?;
        let elements = parts.len() as u64 / if kind == Kind::SortedSet { 2 } else { 1 };
        Ok(Page { parts, next: Some(at + elements).filter(|_| elements == count) })
    }
}

/// Whether pages come without a cursor. Never ask past the end: Kiwi returns the last element.
const fn is_indexed(kind: Kind) -> bool {
    matches!(kind, Kind::List | Kind::SortedSet)
}

/// About the bytes that these parts take in a reply.
fn size(parts: &[Bytes]) -> usize {
    parts.iter().map(|part| part.len() + 8).sum()
}

/// Splits a page into runs of whole elements, each of which ends once it has `bytes`.
fn split(kind: Kind, parts: &[Bytes], bytes: usize) -> impl Iterator<Item = &[Bytes]> {
    let width = if matches!(kind, Kind::Hash | Kind::SortedSet) { 2 } else { 1 };
    let (mut count, mut filled) = (0_usize, 0);
    parts.split_inclusive(move |part| {
        (count, filled) = (count + 1, filled + size(std::slice::from_ref(part)));
        let is_last = filled >= bytes && count.is_multiple_of(width);
        if is_last {
            filled = 0;
        }
        is_last
    })
}

/// The number of elements in a run, and the run as an import operation.
fn piece(kind: Kind, key: &Bytes, parts: Vec<Bytes>) -> Result<(u64, Op), ImportError> {
    let (key, count) = (key.clone(), parts.len() as u64);
    Ok(match kind {
        Kind::Hash if count.is_multiple_of(2) => (count / 2, Op::Fields(key, parts)),
        Kind::Set => (count, Op::Members(key, parts)),
        Kind::SortedSet if count.is_multiple_of(2) => {
            let score =
                |text: &Bytes| std::str::from_utf8(text).ok().and_then(|text| text.parse::<f64>().ok());
            let pairs = parts.chunks(2).map(|pair| Some((pair[0].clone(), score(&pair[1])?)));
            let pairs: Option<Vec<_>> = pairs.collect();
            let pairs = pairs.ok_or_else(|| unreadable(&key, "a score is not a number".to_owned()))?;
            (count / 2, Op::Scores(key, pairs))
        }
        Kind::List => (count, Op::Elements(key, parts)),
        _ => return Err(unreadable(&key, "a field has no value".to_owned())),
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::embedded::tests::around;

    #[test]
    fn a_page_is_split_by_size_between_elements() {
        let parts = vec![Bytes::from_static(b"part"); 8];
        let runs = |kind, bytes| split(kind, &parts, bytes).map(<[Bytes]>::len).collect::<Vec<_>>();
        let limits = around(size(&parts[..2]));
        assert_eq!(limits.map(|bytes| runs(Kind::Set, bytes)), [vec![2; 4], vec![2; 4], vec![3, 3, 2]]);
        assert_eq!(limits.map(|bytes| runs(Kind::Hash, bytes)), [vec![2; 4], vec![2; 4], vec![4; 2]]);
        assert_eq!(split(Kind::Set, &[], 1).count(), 0);
    }
}
