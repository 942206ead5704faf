//! Encodes an entry once for all followers.

use std::collections::VecDeque;
use std::sync::{Mutex, PoisonError};

use bytes::{Bytes, BytesMut};

use crate::codec::encode_entry;
use crate::types::{Entry, LogId};

/// A cache of recently encoded entries.
#[derive(Default)]
pub(super) struct EncodedEntries(Mutex<Recent>);

#[derive(Default)]
struct Recent {
    entries: VecDeque<(LogId, Bytes)>,
    bytes: usize,
}

impl EncodedEntries {
    pub(super) const MAX_ENTRIES: usize = 64;
    pub(super) const MAX_BYTES: usize = 16 << 20;

    pub(super) fn get(&self, entry: &Entry) -> Bytes {
        if let Some(bytes) = self.find(entry.log_id) {
            return bytes;
        }
        let mut buffer = BytesMut::new();
        encode_entry(entry, &mut buffer);
        let bytes = buffer.freeze();
        if bytes.len() <= Self::MAX_BYTES {
            self.keep(entry.log_id, bytes.clone());
        }
        bytes
    }

    pub(super) fn find(&self, log_id: LogId) -> Option<Bytes> {
        let recent = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        recent.entries.iter().rev().find(|(id, _)| *id == log_id).map(|(_, bytes)| bytes.clone())
    }

    fn keep(&self, log_id: LogId, bytes: Bytes) {
        let mut recent = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        recent.bytes += bytes.len();
        recent.entries.push_back((log_id, bytes));
        while recent.bytes > Self::MAX_BYTES || recent.entries.len() > Self::MAX_ENTRIES {
            let Some((_, oldest)) = recent.entries.pop_front() else { break };
            recent.bytes -= oldest.len();
        }
    }
}
