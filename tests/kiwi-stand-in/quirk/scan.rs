//! SCAN cursors are sequence numbers into a bounded cache. They do not survive a restart.

use std::collections::VecDeque;

use adapter::Reply;
use adapter::error::{Outcome, Stop};
use bytes::Bytes;

use crate::slot;
use crate::store::Store;

/// How many cursors are remembered.
const MAX_CURSORS: usize = 5000;
const INVALID: Stop = Stop::text("ERR invalid cursor");

/// The cache of issued cursors.
#[derive(Debug, Default)]
pub(crate) struct Cursors {
    /// The real cursors, oldest first.
    real: VecDeque<Bytes>,
    /// The number of evicted cursors. The oldest cached cursor has the next number.
    forgotten: usize,
}

impl Cursors {
    fn remember(&mut self, cursor: Bytes) -> usize {
        self.real.push_back(cursor);
        if self.real.len() > MAX_CURSORS {
            self.real.pop_front();
            self.forgotten += 1;
        }
        self.forgotten + self.real.len()
    }

    fn find(&self, number: &[u8]) -> Option<Bytes> {
        let number: usize = std::str::from_utf8(number).ok()?.parse().ok()?;
        self.real.get(number.checked_sub(self.forgotten + 1)?).cloned()
    }
}

/// Resumes from a cached cursor and issues a new one.
pub(super) fn scan(store: &mut Store, args: &[&[u8]]) -> Outcome<Reply> {
    let from = match args[1] {
        b"0" => Bytes::from_static(b"0"),
        number => store.cursors.find(number).ok_or(INVALID)?,
    };
    let mut real = args.to_vec();
    real[1] = &from;
    let reply = store.run(&real)?;
    let Reply::Array(mut parts) = reply else { return Ok(reply) };
    if let Some(Reply::Bulk(cursor)) = parts.first_mut()
        && &cursor[..] != b"0"
    {
        *cursor = store.cursors.remember(cursor.clone()).to_string().into();
    }
    Ok(Reply::Array(parts))
}

/// The first key of the first instance that has one.
pub(super) fn randomkey(store: &mut Store, _args: &[&[u8]]) -> Outcome<Reply> {
    let Reply::Array(keys) = store.run(&[b"keys", b"*"])? else { return Ok(Reply::Null) };
    let keys = keys.into_iter().filter_map(|key| if let Reply::Bulk(key) = key { Some(key) } else { None });
    let first = keys.min_by_key(|key| (slot::instance(key, store.instances()), key.clone()));
    Ok(first.map_or(Reply::Null, Reply::Bulk))
}
