//! Reading a collection from Kiwi page by page.
//!
//! Element sizes are unknown beforehand, and Kiwi truncates what exceeds the socket buffer. So pages start small
//! and grow with the sizes seen. When a page is truncated, the collection is read again from the start in smaller
//! pages: Kiwi's hash cursors cannot be used twice.
//!
//! Sorted sets are read by score, because Kiwi counts up to an index from the start. For each page of a set, Kiwi reads
//! the whole set and has no other way, and it counts through equal scores. Those pages are as large as a reply can be.
//!
//! The elements must match Kiwi's own count. But `SREM` and `ZREM` subtract a repeated member twice, so for those types
//! the count is only a lower bound.

use adapter_api::{ImportError, failpoint};
use adapter_commands::command::adoption::Op;
use adapter_pager::{Content, Pager};
use bytes::Bytes;
use redis_protocol::resp2::types::BytesFrame;
use tokio::sync::mpsc;

use super::keys::MAX_SCANS;
use super::scan::{ReadError, SHRINK, Scanner, changed, import_error, send, unreadable};
use crate::kiwi::client::Request;

/// The number of elements in the first page, and the most in a page of a hash or a list.
const FIRST: u64 = 64;
const MAX_PAGE_ELEMENTS: u64 = 10_000;
/// The pages of larger sets keep Kiwi busy for long, whatever their own size.
const COSTLY_SET_MEMBERS: u64 = 10_000;

impl Scanner {
    /// Sends all elements of a collection, of which Kiwi counts `len`. Returns whether it has any.
    pub(super) async fn collection(
        &self,
        content: Content,
        key: &Bytes,
        len: u64,
        pieces: &mpsc::Sender<Op>,
    ) -> Result<bool, ImportError> {
        let mut scans = 1;
        let mut most =
            if matches!(content, Content::Hash | Content::List) { MAX_PAGE_ELEMENTS } else { u64::MAX };
        loop {
            match self.pages(content, key, len, &mut most, pieces).await {
                Err(ReadError::Truncated) if most > 1 => most = (most / SHRINK).max(1),
                // Kiwi restarts a scan whose cursor the scans of clients have evicted.
                Err(ReadError::Other(ImportError::Changed(_)))
                    if content == Content::Hash
                        && scans < MAX_SCANS
                        && self.number("HLEN", key).await? == len.cast_signed() =>
                {
                    scans += 1;
                }
                pages => return pages.map(|found| found > 0).map_err(|error| import_error(key, error)),
            }
        }
    }

    /// Reads pages of at most `most` elements, and returns the number of elements. After a truncated page, `most` is what
    /// that page asked for.
    async fn pages(
        &self,
        content: Content,
        key: &Bytes,
        len: u64,
        most: &mut u64,
        pieces: &mpsc::Sender<Op>,
    ) -> Result<u64, ReadError> {
        send(pieces, Op::New(key.clone())).await?;
        let is_count_exact = matches!(content, Content::Hash | Content::List);
        let (mut pager, mut found) = (Pager::new(content, key.clone(), FIRST.min(*most)), 0);
        let (safe, mut element_bytes) = (self.page_bytes(false), 0);
        loop {
            let (count, start) = (pager.page_size, pager.position());
            let expected = if found < len { count.min(len - found) } else { count };
            let is_costly =
                expected * element_bytes > safe as u64 || content == Content::Set && len > COSTLY_SET_MEMBERS;
            let _turn = if is_costly { Some(self.costly_page.lock().await) } else { None };
            let parts = self.page(key, &mut pager).await.inspect_err(|_| *most = expected)?;
            let parts = parts.ok_or_else(|| malformed(key))?;
            self.send_page(content, key, &parts, pieces).await?;
            failpoint::reached("adoption-paging");
            let elements = (parts.len() / content.width()) as u64;
            found += elements;
            if let Some(average) = (size(&parts) as u64).checked_div(elements) {
                element_bytes = average;
                let rereads = content == Content::Set || pager.ties() >= elements;
                let growth = if rereads { SHRINK * SHRINK } else { SHRINK };
                pager.page_size =
                    (self.page_bytes(rereads) as u64 / average).clamp(1, count * growth).min(*most);
            }
            // Never ask past the end of a list: Kiwi returns the last element.
            if found == len && (pager.is_done() || content == Content::List) {
                return Ok(found);
            }
            if pager.is_done() && found > len && self.is_undercounted(content, key, found).await? {
                return Ok(found);
            }
            if pager.is_done() || is_count_exact && found > len || pager.position() <= start {
                return Err(changed(key).into());
            }
        }
    }

    /// Whether a collection can have `found` elements, although Kiwi counts fewer. `ZCOUNT` counts them anew.
    async fn is_undercounted(&self, content: Content, key: &[u8], found: u64) -> Result<bool, ReadError> {
        if content != Content::SortedSetByScore {
            return Ok(content == Content::Set);
        }
        let counted = self.ask(key, Request::new(&[b"ZCOUNT", key, b"-inf", b"+inf"])).await?;
        Ok(counted == BytesFrame::Integer(found.cast_signed()))
    }

    /// Sends a page in pieces.
    async fn send_page(
        &self,
        content: Content,
        key: &Bytes,
        parts: &[Bytes],
        pieces: &mpsc::Sender<Op>,
    ) -> Result<(), ImportError> {
        for run in split(content, parts, self.page_bytes(false)) {
            self.progress.add_bytes(size(run));
            send(pieces, piece(content, key.clone(), run.to_vec()).ok_or_else(|| malformed(key))?).await?;
        }
        Ok(())
    }
}

fn malformed(key: &[u8]) -> ImportError {
    unreadable(key, "unexpected reply to a request for its elements".to_owned())
}

/// About the bytes that these parts take in a reply.
fn size(parts: &[Bytes]) -> usize {
    parts.iter().map(|part| part.len() + 8).sum()
}

/// Splits a page into runs of whole elements, each of which ends once it has `bytes`.
fn split(content: Content, parts: &[Bytes], bytes: usize) -> impl Iterator<Item = &[Bytes]> {
    let (mut count, mut filled) = (0_usize, 0);
    parts.split_inclusive(move |part| {
        (count, filled) = (count + 1, filled + size(std::slice::from_ref(part)));
        let is_last = filled >= bytes && count.is_multiple_of(content.width());
        if is_last {
            filled = 0;
        }
        is_last
    })
}

/// A run as an import operation.
fn piece(content: Content, key: Bytes, parts: Vec<Bytes>) -> Option<Op> {
    let scored = |pair: &[Bytes; 2]| Some((pair[0].clone(), str::from_utf8(&pair[1]).ok()?.parse().ok()?));
    Some(match content {
        Content::Hash => Op::Fields(key, parts),
        Content::Set => Op::Members(key, parts),
        Content::List => Op::Elements(key, parts),
        _ => Op::Scores(key, parts.as_chunks::<2>().0.iter().map(scored).collect::<Option<_>>()?),
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::embedded::tests::around;

    #[test]
    fn a_page_is_split_by_size_between_elements() {
        let parts = vec![Bytes::from_static(b"part"); 8];
        let runs = |content, bytes| split(content, &parts, bytes).map(<[Bytes]>::len).collect::<Vec<_>>();
        let limits = around(size(&parts[..2]));
        assert_eq!(limits.map(|bytes| runs(Content::Set, bytes)), [vec![2; 4], vec![2; 4], vec![3, 3, 2]]);
        assert_eq!(limits.map(|bytes| runs(Content::Hash, bytes)), [vec![2; 4], vec![2; 4], vec![4; 2]]);
        assert_eq!(split(Content::Set, &[], 1).count(), 0);
    }
}
