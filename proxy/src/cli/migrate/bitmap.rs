//! Reads a bitmap of Kvrocks in pages. `GETRANGE` refuses that type, and `GET` refuses a large one.

use bytes::Bytes;

use super::kvrocks;
use super::reader::PAGE_BYTES;
use super::server::keyed;
use crate::resp::client::{Call, Value};

/// The bytes that one `BITFIELD_RO` reads, as `u32`: Kvrocks returns wrong values for a negative `i64`.
const CHUNK_BYTES: usize = 4096;

#[derive(Default)]
pub(super) struct Bitmap {
    /// Whether to keep the replies of `BITFIELD`, or else those of `GETBIT`.
    is_bitfield: bool,
    /// In bytes.
    size: Option<usize>,
    /// Where the page starts.
    from: usize,
    page: Vec<u8>,
    /// Where the chunks of the page start that have a bit set, and are not read yet.
    chunks: Vec<usize>,
}

impl Bitmap {
    pub(super) fn new(is_bitfield: bool) -> Self {
        Self { is_bitfield, ..Self::default() }
    }

    pub(super) fn is_done(&self) -> bool {
        self.size.is_some_and(|size| self.from >= size)
    }

    fn page_end(&self) -> usize {
        self.size.unwrap_or(0).min(self.from + PAGE_BYTES)
    }

    fn starts(&self) -> impl Iterator<Item = usize> + use<> {
        (self.from..self.page_end()).step_by(CHUNK_BYTES)
    }

    pub(super) fn calls(&self, key: &Bytes) -> Vec<Call> {
        let end = |start: usize| self.page_end().min(start + CHUNK_BYTES);
        match (self.size, self.chunks.last()) {
            (None, _) => vec![kvrocks::metadata(key)],
            (_, None) => self
                .starts()
                .map(|start| keyed("BITCOUNT", key, &[&start.to_string(), &(end(start) - 1).to_string()]))
                .collect(),
            (_, Some(&start)) => {
                let get = |at: usize| ["GET".into(), "u32".into(), Bytes::from((at * 8).to_string())];
                let gets = (start..end(start)).step_by(size_of::<u32>()).flat_map(get);
                vec![keyed("BITFIELD_RO", key, &[]).into_iter().chain(gets).collect()]
            }
        }
    }

    /// Takes the replies to [`Self::calls`]. Returns the page and its offset once that is complete.
    pub(super) fn advance(&mut self, replies: &[Value]) -> Option<(usize, Bytes)> {
        if self.size.is_none() {
            self.size = Some(replies[0].field("size").text().parse().unwrap_or(0));
            return self.is_done().then(|| (0, Bytes::new()));
        }
        if let Some(start) = self.chunks.pop() {
            let bytes =
                replies[0].items().iter().flat_map(|word| (word.integer().unwrap_or(0) as u32).to_be_bytes());
            for (place, byte) in self.page[start - self.from..].iter_mut().zip(bytes) {
                *place = if self.is_bitfield { byte } else { byte.reverse_bits() };
            }
        } else {
            self.page = vec![0; self.page_end() - self.from];
            let counted = self.starts().zip(replies).filter(|(_, count)| count.integer() != Some(0));
            self.chunks = counted.map(|(start, _)| start).collect();
        }
        self.chunks.is_empty().then(|| {
            let end = self.page_end();
            (std::mem::replace(&mut self.from, end), std::mem::take(&mut self.page).into())
        })
    }
}
