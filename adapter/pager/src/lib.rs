//! Reads another server's keys and values in pages, with the ordinary commands of each type.
//!
//! A [`Pager`] does no I/O: it makes the next request and takes its reply. So the caller chooses the connection, the size
//! of each page, and what to do after an error. Cursors, names and values stay bytes.

use bytes::Bytes;
use redis_protocol::resp2::types::BytesFrame;

/// A RESP2 reply, in the type of the caller's client.
pub trait Reply: Sized {
    /// The bytes of a simple or bulk string.
    fn string(&self) -> Option<&Bytes>;

    /// The items of an array.
    fn array(&self) -> Option<&[Self]>;

    /// The items of an array of strings.
    fn strings(&self) -> Option<Vec<Bytes>> {
        self.array()?.iter().map(|item| item.string().cloned()).collect()
    }
}

impl Reply for BytesFrame {
    fn string(&self) -> Option<&Bytes> {
        if let Self::BulkString(bytes) | Self::SimpleString(bytes) = self { Some(bytes) } else { None }
    }

    fn array(&self) -> Option<&[Self]> {
        if let Self::Array(items) = self { Some(items) } else { None }
    }
}

/// What the pages hold. A scan may return an element twice.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Content {
    /// The keys of the selected database, or those with this reply to `TYPE`.
    Keys(Option<&'static str>),
    /// One range of bytes.
    String,
    /// Elements, in order.
    List,
    /// Fields, each followed by its value.
    Hash,
    /// The fields of a hash, without their values.
    Fields,
    /// Members.
    Set,
    /// Members, each followed by its score.
    SortedSet,
    /// The same in the order of scores, without a cursor.
    SortedSetByScore,
}

impl Content {
    /// What a key with this reply to `TYPE` is read as, if its type has pages.
    pub fn of_type(name: &str) -> Option<Self> {
        Some(match name {
            "string" => Self::String,
            "list" => Self::List,
            "hash" => Self::Hash,
            "set" => Self::Set,
            "zset" => Self::SortedSet,
            _ => return None,
        })
    }

    /// The strings that make up one element.
    pub const fn width(self) -> usize {
        if matches!(self, Self::Hash | Self::SortedSet | Self::SortedSetByScore) { 2 } else { 1 }
    }

    /// Whether the server chooses where a page ends, and returns a cursor.
    pub const fn is_scanned(self) -> bool {
        !matches!(self, Self::String | Self::List | Self::SortedSetByScore)
    }
}

/// A position in one key, or among the keys.
#[derive(Clone, Debug)]
pub struct Pager {
    /// The bytes or elements to ask for, at least 1. It must not change between a request and its reply.
    pub page_size: u64,
    /// Whether the server is a Kvrocks, where the cursor of a collection may be the name of the page's last element.
    pub is_kvrocks: bool,
    content: Content,
    key: Bytes,
    cursor: Bytes,
    /// The bytes or elements that were read.
    offset: u64,
    /// The last score that was read, and how many members had it.
    ties: (f64, u64),
    is_done: bool,
}

impl Pager {
    /// Starts at the beginning of a key.
    pub fn new(content: Content, key: Bytes, page_size: u64) -> Self {
        let ties = (f64::NEG_INFINITY, 0);
        Self {
            page_size,
            is_kvrocks: false,
            content,
            key,
            cursor: "0".into(),
            offset: 0,
            ties,
            is_done: false,
        }
    }

    /// Starts a scan of all keys, or of those of one type.
    pub fn keys(kind: Option<&'static str>, page_size: u64) -> Self {
        Self::new(Content::Keys(kind), Bytes::new(), page_size)
    }

    /// What the pages hold.
    pub fn content(&self) -> Content {
        self.content
    }

    /// Where the next page starts: an offset, or the cursor of a scan. A cursor that is no number gives 0.
    pub fn position(&self) -> u64 {
        if self.content.is_scanned() { parse(&self.cursor).unwrap_or(0) } else { self.offset }
    }

    /// The members that the next page by score skips, because they have the score at which it starts.
    pub fn ties(&self) -> u64 {
        self.ties.1
    }

    /// Whether the last page has been read.
    pub fn is_done(&self) -> bool {
        self.is_done
    }

    /// The command for the next page.
    pub fn request(&self) -> Vec<Bytes> {
        let number = |number: u64| Bytes::from(number.to_string());
        let (key, size) = (self.key.clone(), number(self.page_size));
        let scan = [self.cursor.clone(), "COUNT".into(), size.clone()];
        let range = || [self.offset, self.offset + self.page_size - 1].map(number);
        let keyed = |name: &'static str, rest: &[Bytes]| [&[name.into(), key.clone()], rest].concat();
        match self.content {
            Content::Keys(kind) => {
                let filter = kind.into_iter().flat_map(|kind| ["TYPE".into(), kind.into()]);
                ["SCAN".into()].into_iter().chain(scan).chain(filter).collect()
            }
            Content::String => keyed("GETRANGE", &range()),
            Content::List => keyed("LRANGE", &range()),
            Content::Hash => keyed("HSCAN", &scan),
            Content::Fields => keyed("HSCAN", &[&scan[..], &["NOVALUES".into()]].concat()),
            Content::Set => keyed("SSCAN", &scan),
            Content::SortedSet => keyed("ZSCAN", &scan),
            Content::SortedSetByScore => {
                let (min, skip) = (format!("{:e}", self.ties.0).into(), number(self.ties.1));
                keyed("ZRANGEBYSCORE", &[min, "+inf".into(), "WITHSCORES".into(), "LIMIT".into(), skip, size])
            }
        }
    }

    /// Takes the reply to [`Self::request`], and moves past its page. Returns `None`, and stays, if it is not a page.
    pub fn advance(&mut self, reply: &impl Reply) -> Option<Vec<Bytes>> {
        let (cursor, page) = match reply.array() {
            Some([cursor, page]) if self.content.is_scanned() => (Some(cursor.string()?), page.strings()?),
            _ if self.content.is_scanned() => return None,
            _ if self.content == Content::String => (None, vec![reply.string()?.clone()]),
            _ => (None, reply.strings()?),
        };
        if !page.len().is_multiple_of(self.content.width()) {
            return None;
        }
        if self.content == Content::SortedSetByScore {
            self.ties = page.as_chunks().0.iter().try_fold(self.ties, |(last, ties), [_, score]| {
                parse(score).map(|score| (score, if score == last { ties + 1 } else { 1 }))
            })?;
        }
        let len =
            if self.content == Content::String { page[0].len() } else { page.len() / self.content.width() };
        self.offset += len as u64;
        self.is_done = cursor.map_or(len as u64 != self.page_size, |cursor| cursor == "0");
        self.cursor = cursor.cloned().unwrap_or_default();
        if self.is_kvrocks && self.content.is_scanned() && !matches!(self.content, Content::Keys(_)) {
            // A full page may end at the name `0`. Kvrocks strips one underscore from every cursor.
            self.is_done &= len as u64 != self.page_size;
            self.cursor = [b"_", &self.cursor[..]].concat().into();
        }
        Some(page)
    }
}

fn parse<T: std::str::FromStr>(text: &[u8]) -> Option<T> {
    str::from_utf8(text).ok()?.parse().ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn array(words: &'static str) -> BytesFrame {
        BytesFrame::Array(words.split_whitespace().map(|word| BytesFrame::BulkString(word.into())).collect())
    }

    fn after(pager: &mut Pager, reply: &BytesFrame) -> Option<String> {
        pager.advance(reply).unwrap();
        (!pager.is_done()).then(|| pager.request().join(&b' ').escape_ascii().to_string())
    }

    #[test]
    fn a_scan_returns_its_cursor_unchanged_until_that_is_zero() {
        let page = |cursor: &'static [u8], items| {
            BytesFrame::Array(vec![BytesFrame::BulkString(cursor.into()), array(items)])
        };
        let mut pager = Pager::new(Content::Hash, "k".into(), 9);
        assert_eq!(after(&mut pager, &page(b"\xff0", "")).unwrap(), r"HSCAN k \xff0 COUNT 9");
        assert_eq!(
            [page(b"0", "f"), array("0 f"), BytesFrame::Null].map(|bad| pager.advance(&bad)),
            [None, None, None]
        );
        assert_eq!(after(&mut pager, &page(b"0", "f v")), None);
    }

    #[test]
    fn the_cursor_of_a_kvrocks_may_be_any_name() {
        let page = |cursor: &'static str, items| {
            BytesFrame::Array(vec![BytesFrame::BulkString(cursor.into()), array(items)])
        };
        let mut pager = Pager { is_kvrocks: true, ..Pager::new(Content::Set, "k".into(), 2) };
        let requests =
            [page("0", "- 0"), page("_a", "A _a"), page("0", "b")].map(|page| after(&mut pager, &page));
        assert_eq!(requests, [Some("SSCAN k _0 COUNT 2".into()), Some("SSCAN k __a COUNT 2".into()), None]);
    }

    #[test]
    fn pages_by_score_skip_the_ties_that_were_read_and_end_with_a_short_one() {
        let mut pager = Pager::new(Content::SortedSetByScore, "k".into(), 2);
        let from = |skip| Some(format!("ZRANGEBYSCORE k 2e0 +inf WITHSCORES LIMIT {skip} 2"));
        let requests = ["a 1 b 2", "c 2 d 2", "e 3"].map(|page| after(&mut pager, &array(page)));
        assert_eq!(requests, [from(1), from(3), None]);
    }
}
