//! Reads keys in pages with the ordinary commands of their types, on which servers with different encodings agree.

use adapter::rdb::shown;
use adapter_pager::{Content, Pager};
use bytes::Bytes;

use super::bitmap::Bitmap;
use super::dialect::Dialect;
use super::kvrocks::Kvrocks;
use super::server::{Server, keyed};
use crate::cli::Failure;
use crate::resp::client::{Call, Value};

pub(super) const PAGE_ELEMENTS: usize = 256;
pub(super) const PAGE_BYTES: usize = 128 * 1024;

/// A part of a key, in the order in which it could be written. A scan may return an element twice.
pub(super) enum Piece<'a> {
    /// The replies of `TYPE` and `PEXPIRETIME`.
    Head(&'a str, i64),
    /// A page of a string, and its offset.
    Bytes(usize, Bytes),
    /// A page of a collection, and its position. It is not empty.
    Page(Content, usize, &'a [Bytes]),
    FieldDeadline(&'a Bytes, i64),
    /// An item of `XRANGE`.
    Entry(&'a Value),
    /// The reply of `XINFO STREAM`.
    Stream(&'a Value),
    /// An item of `XINFO GROUPS`.
    Group(&'a Value),
    /// A group, and an item of `XPENDING`.
    Pending(&'a Bytes, &'a [Value]),
    /// A group, and an item of `XINFO CONSUMERS`.
    Consumer(&'a Bytes, &'a Value),
    Json(Bytes),
    /// An option or a count of a vector set or a Bloom filter.
    Property(&'static str, &'a Value),
    /// An element, and the replies of `VEMB … RAW` and `VGETATTR`.
    Vector(&'a Bytes, &'a [Value], &'a Value),
    /// The `DUMP` of a Bloom filter.
    Filter(Bytes),
    /// Nothing follows. Repeats the expiry time.
    End(i64),
}

/// One read of a key.
enum Page {
    Head,
    /// Of a string, a list, a hash, a set or a sorted set.
    Content(Pager),
    /// Kvrocks has a type for these strings.
    Bitmap(Bitmap),
    FieldDeadlines(Vec<Bytes>),
    /// From this id.
    Entries(String),
    Groups,
    /// Of a group, from this id.
    Pending(Bytes, String),
    Consumers(Bytes),
    Json,
    VectorSet,
    /// All of this many. Redis 8.0 cannot return them in pages.
    VectorNames(i64),
    Vectors(Vec<Bytes>),
    FilterInfo,
    Filter,
}

struct Reading<'a> {
    key: &'a Bytes,
    dialect: Dialect,
    is_kvrocks: bool,
    is_bitfield: bool,
    deadline: i64,
    /// The last is next.
    pages: Vec<Page>,
}

/// Receives a key's index and a piece of it.
pub(super) type Sink<'s> = dyn FnMut(usize, Piece<'_>) + 's;

/// Reads several keys, one page of each per round.
pub(super) struct Reader<'a>(Vec<Reading<'a>>);

impl<'a> Reader<'a> {
    pub(super) fn new(keys: &'a [Bytes], dialect: Dialect, kvrocks: Option<&Kvrocks>) -> Self {
        let reading = |key: &'a Bytes| Reading {
            key,
            dialect,
            is_kvrocks: kvrocks.is_some(),
            is_bitfield: kvrocks.is_some_and(|kvrocks| kvrocks.is_bitfield(key)),
            deadline: -1,
            pages: vec![Page::Head],
        };
        Self(keys.iter().map(reading).collect())
    }

    pub(super) fn is_done(&self) -> bool {
        self.0.iter().all(|reading| reading.pages.is_empty())
    }

    pub(super) fn round(&mut self, server: &mut Server, sink: &mut Sink<'_>) -> Result<(), Failure> {
        self.round_with(|calls| server.read(calls), sink)
    }

    pub(super) fn round_with(
        &mut self,
        ask: impl FnOnce(&[Call]) -> Result<Vec<Value>, Failure>,
        sink: &mut Sink<'_>,
    ) -> Result<(), Failure> {
        let calls: Vec<Vec<Call>> = self.0.iter().map(Reading::calls).collect();
        let counts: Vec<usize> = calls.iter().map(Vec::len).collect();
        let mut rest = &ask(&Vec::from_iter(calls.into_iter().flatten()))?[..];
        for (index, (reading, count)) in self.0.iter_mut().zip(counts).enumerate() {
            let (Some(page), Some(replies)) = (reading.pages.pop(), rest.split_off(..count)) else {
                continue;
            };
            reading.absorb(page, replies, &mut |piece| sink(index, piece))?;
            if reading.pages.is_empty() {
                sink(index, Piece::End(reading.deadline));
            }
        }
        Ok(())
    }
}

impl Reading<'_> {
    fn calls(&self) -> Vec<Call> {
        let (key, count) = (self.key, &*PAGE_ELEMENTS.to_string());
        let xinfo = |what: &'static str| vec!["XINFO".into(), what.into(), key.clone()];
        let named = |command, name: &Bytes, rest: &[&str]| {
            let mut call = keyed(command, key, rest);
            call.insert(2, name.clone());
            call
        };
        let Some(page) = self.pages.last() else { return Vec::new() };
        match page {
            Page::Head => vec![keyed("TYPE", key, &[]), keyed(self.dialect.deadline_command(), key, &[])],
            Page::Content(pager) => vec![pager.request()],
            Page::Bitmap(bitmap) => bitmap.calls(key),
            Page::FieldDeadlines(fields) => vec![
                [keyed("HPEXPIRETIME", key, &["FIELDS", &fields.len().to_string()]), fields.clone()].concat(),
            ],
            Page::Entries(from) => vec![keyed("XRANGE", key, &[from, "+", "COUNT", count])],
            Page::Groups => vec![xinfo("STREAM"), xinfo("GROUPS")],
            Page::Pending(group, from) => vec![named("XPENDING", group, &[from, "+", count])],
            Page::Consumers(group) => vec![[xinfo("CONSUMERS"), vec![group.clone()]].concat()],
            Page::Json => vec![keyed("JSON.GET", key, &[])],
            Page::VectorSet => vec![keyed("VINFO", key, &[])],
            Page::VectorNames(size) => vec![keyed("VRANDMEMBER", key, &[&size.to_string()])],
            Page::Vectors(names) => names
                .iter()
                .flat_map(|name| [named("VEMB", name, &["RAW"]), named("VGETATTR", name, &[])])
                .collect(),
            Page::FilterInfo => vec![keyed("BF.INFO", key, &[])],
            Page::Filter => vec![keyed("DUMP", key, &[])],
        }
    }

    /// Takes the replies to a page, and queues the pages that follow from them.
    fn absorb(
        &mut self,
        page: Page,
        replies: &[Value],
        sink: &mut dyn FnMut(Piece<'_>),
    ) -> Result<(), Failure> {
        let (reply, items, pages) = (&replies[0], replies[0].items(), &mut self.pages);
        let mut properties = |names: &[&'static str]| {
            names.iter().for_each(|name| sink(Piece::Property(name, reply.field(name))))
        };
        match page {
            Page::Head => {
                let kind = reply.text();
                self.deadline = self.dialect.deadline(&replies[1]);
                sink(Piece::Head(if kind == "bitmap" { "string" } else { &kind }, self.deadline));
                pages.extend(first_page(&kind, self.key, self.is_kvrocks, self.is_bitfield));
            }
            Page::Content(pager) => self.absorb_content(pager, reply, sink)?,
            Page::Bitmap(mut bitmap) => {
                if let Some((from, bytes)) = bitmap.advance(replies) {
                    sink(Piece::Bytes(from, bytes));
                }
                pages.extend((!bitmap.is_done()).then_some(Page::Bitmap(bitmap)));
            }
            Page::FieldDeadlines(fields) => {
                let deadlines = fields.iter().zip(items.iter().map(|item| item.integer().unwrap_or(-1)));
                deadlines
                    .filter(|(_, at)| *at != -1)
                    .for_each(|(field, at)| sink(Piece::FieldDeadline(field, at)));
            }
            Page::Entries(_) => {
                items.iter().for_each(|entry| sink(Piece::Entry(entry)));
                pages.push(next_id(items).map_or(Page::Groups, Page::Entries));
            }
            Page::Groups => {
                sink(Piece::Stream(reply));
                for group in replies[1].items() {
                    sink(Piece::Group(group));
                    let name = group.field("name").bytes();
                    pages.extend([Page::Consumers(name.clone()), Page::Pending(name, "-".to_owned())]);
                }
            }
            Page::Pending(group, _) => {
                items.iter().for_each(|pending| sink(Piece::Pending(&group, pending.items())));
                pages.extend(next_id(items).map(|from| Page::Pending(group, from)));
            }
            Page::Consumers(group) => {
                items.iter().for_each(|consumer| sink(Piece::Consumer(&group, consumer)))
            }
            Page::Json => sink(Piece::Json(reply.bytes())),
            Page::VectorSet => {
                properties(&["quant-type", "vector-dim", "size"]);
                pages.extend(reply.field("size").integer().map(Page::VectorNames));
            }
            Page::VectorNames(_) => pages.extend(
                items
                    .chunks(PAGE_ELEMENTS)
                    .map(|names| Page::Vectors(names.iter().map(Value::bytes).collect())),
            ),
            Page::Vectors(names) => {
                for (name, pair) in names.iter().zip(replies.as_chunks::<2>().0) {
                    sink(Piece::Vector(name, pair[0].items(), &pair[1]));
                }
            }
            Page::FilterInfo => {
                properties(&["Capacity", "Number of filters", "Number of items inserted"]);
                pages.extend(self.dialect.has_dump.then_some(Page::Filter));
            }
            Page::Filter => sink(Piece::Filter(reply.bytes())),
        }
        Ok(())
    }

    fn absorb_content(
        &mut self,
        mut pager: Pager,
        reply: &Value,
        sink: &mut dyn FnMut(Piece<'_>),
    ) -> Result<(), Failure> {
        let (content, from) = (pager.content(), pager.position() as usize);
        let page = match pager.advance(reply) {
            Some(page) => {
                self.pages.extend((!pager.is_done()).then_some(Page::Content(pager)));
                page
            }
            // The key has changed since its type was read. Kvrocks also returns null past the end of a string.
            None if matches!(reply, Value::Error(_) | Value::Null) => Vec::new(),
            None => {
                return Err(Failure::Failed(format!(
                    "unexpected reply for the content of key {}",
                    shown(self.key)
                )));
            }
        };
        let bytes = page.first().cloned().unwrap_or_default();
        match content {
            Content::String if from > 0 && bytes.is_empty() => {}
            Content::String => sink(Piece::Bytes(from, bytes)),
            _ if page.is_empty() => {}
            _ => sink(Piece::Page(content, from, &page)),
        }
        if content == Content::Hash && self.dialect.has_field_ttls && !page.is_empty() {
            self.pages.push(Page::FieldDeadlines(page.into_iter().step_by(2).collect()));
        }
        Ok(())
    }
}

fn first_page(kind: &str, key: &Bytes, is_kvrocks: bool, is_bitfield: bool) -> Option<Page> {
    if let Some(content) = Content::of_type(kind) {
        let size = if content == Content::String { PAGE_BYTES } else { PAGE_ELEMENTS };
        let mut pager = Pager::new(content, key.clone(), size as u64);
        pager.is_kvrocks = is_kvrocks;
        return Some(Page::Content(pager));
    }
    Some(match kind {
        "bitmap" => Page::Bitmap(Bitmap::new(is_bitfield)),
        "stream" => Page::Entries("-".to_owned()),
        "ReJSON-RL" => Page::Json,
        "vectorset" => Page::VectorSet,
        "MBbloom--" | "bloomfltr" => Page::FilterInfo,
        _ => return None,
    })
}

/// The stream id after a full page. Not every server has exclusive bounds.
fn next_id(page: &[Value]) -> Option<String> {
    let last = page.get(PAGE_ELEMENTS - 1..)?.last()?.items().first()?.text();
    let (time, sequence) = last.split_once('-')?;
    let next = (time.parse::<u128>().ok()? << 64 | sequence.parse::<u128>().ok()?).checked_add(1)?;
    Some(format!("{}-{}", next >> 64, next as u64))
}
