//! The requests for one key other than a list.
//!
//! Fields are set by `HMSET`, which Kiwi writes in one go; `HSET` writes field by field and takes twice as long.

use std::collections::HashMap;

use adapter_api::keyspace::Kind;

use super::Content;
use crate::kiwi::client::{Request, RequestPacker};
use crate::kiwi::write_behind::send::Job;

/// The requests for one key.
pub(super) struct Pipeline<'a> {
    pub(super) content: &'a Content<'a>,
    pub(super) requests: Vec<Request>,
    pub(super) puts: RequestPacker,
    pub(super) removes: RequestPacker,
    /// Separate `SADD`s for members that collide as lossy UTF-8: one for all second occurrences, one for all third, and
    /// so on.
    lookalikes: Vec<RequestPacker>,
    /// How many set members have had each lossy text.
    texts: HashMap<String, usize>,
    /// The offset and concatenated chunks of a string.
    pending_write: Option<(u64, Vec<u8>)>,
}

impl<'a> Pipeline<'a> {
    pub(super) fn new(content: &'a Content<'a>) -> Self {
        let (put, remove): (&[u8], &[u8]) = match content.kind {
            Kind::Hash => (b"HMSET", b"HDEL"),
            Kind::Set => (b"SADD", b"SREM"),
            Kind::SortedSet => (b"ZADD", b"ZREM"),
            Kind::String
            | Kind::List
            | Kind::Stream
            | Kind::Json
            | Kind::VectorSet
            | Kind::RedisBloom
            | Kind::ValkeyBloom => (b"", b""),
        };
        let (puts, removes) =
            (RequestPacker::new(&[put, content.key]), RequestPacker::new(&[remove, content.key]));
        Self {
            content,
            requests: Vec::new(),
            puts,
            removes,
            lookalikes: Vec::new(),
            texts: HashMap::new(),
            pending_write: None,
        }
    }

    /// Of the members of one `SADD` that are equal as lossy UTF-8, Kiwi stores only the first.
    pub(super) fn add_to_set(&mut self, member: &[u8]) {
        let text = String::from_utf8_lossy(member);
        if !text.contains(char::REPLACEMENT_CHARACTER) {
            return self.puts.push(&[member]);
        }
        let count = self.texts.entry(text.into_owned()).or_default();
        *count += 1;
        let Some(layer) = count.checked_sub(2) else { return self.puts.push(&[member]) };
        if layer == self.lookalikes.len() {
            self.lookalikes.push(RequestPacker::new(&[b"SADD", self.content.key]));
        }
        self.lookalikes[layer].push(&[member]);
    }

    /// Adds the next chunk of a whole string. Gaps are zeros.
    pub(super) fn write_piece(&mut self, offset: u64, value: &[u8]) {
        let (start, bytes) = self.pending_write.get_or_insert((offset, Vec::new()));
        bytes.resize((offset - *start) as usize, 0);
        bytes.extend_from_slice(value);
    }

    fn end_pending_write(&mut self) {
        if let Some((start, bytes)) = self.pending_write.take() {
            if start == 0 {
                self.requests.push(Request::new(&[b"SET", self.content.key, &bytes]));
                return;
            }
            let start = start.to_string();
            self.requests.push(Request::new(&[b"SETRANGE", self.content.key, start.as_bytes(), &bytes]));
        }
    }

    /// The requests, if there are any. Changes of members need no order: each member is in one request only.
    pub(super) fn finish(mut self) -> Option<Job> {
        self.end_pending_write();
        let members = [self.removes, self.puts].into_iter().chain(self.lookalikes);
        let (mut ordered, mut unordered): (_, Vec<_>) =
            (self.requests, members.flat_map(RequestPacker::finish).collect());
        if unordered.len() == 1 {
            ordered.append(&mut unordered);
        }
        (!ordered.is_empty() || !unordered.is_empty()).then_some(Job { ordered, unordered, ..Job::default() })
    }
}
