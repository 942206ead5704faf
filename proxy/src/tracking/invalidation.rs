//! Invalidation messages.

use std::cell::OnceCell;
use std::sync::Arc;

use adapter::Reply;
use bytes::Bytes;

use crate::resp::Protocol;

const INVALIDATE: &[u8] = b"invalidate";
const BROKEN: &[u8] = b"tracking-redir-broken";
/// The channel on which RESP2 clients receive invalidations.
const CHANNEL: &[u8] = b"__redis__:invalidate";

/// An invalidation of some or all keys. Each format is built once and shared by its receivers.
pub(super) struct Invalidation {
    keys: Reply,
    push: OnceCell<Arc<Reply>>,
    message: OnceCell<Arc<Reply>>,
}

impl Invalidation {
    /// Invalidates `keys`.
    pub(super) fn of_keys(keys: impl IntoIterator<Item = Bytes>) -> Self {
        Self::of(Reply::bulks(keys))
    }

    /// Invalidates all keys.
    pub(super) fn of_all() -> Self {
        Self::of(Reply::Null)
    }

    fn of(keys: Reply) -> Self {
        Self { keys, push: OnceCell::new(), message: OnceCell::new() }
    }

    /// The RESP3 push.
    pub(super) fn push(&self) -> Arc<Reply> {
        let make = || Arc::new(Reply::Push(vec![word(INVALIDATE), self.keys.clone()]));
        Arc::clone(self.push.get_or_init(make))
    }

    /// The Pub/Sub message for a RESP2 subscriber.
    pub(super) fn message(&self) -> Arc<Reply> {
        let make = || Arc::new(Reply::Push(vec![word(b"message"), word(CHANNEL), self.keys.clone()]));
        Arc::clone(self.message.get_or_init(make))
    }
}

/// The push that reports that the redirect target has disconnected.
pub(super) fn broken(redirect: u64) -> Arc<Reply> {
    Arc::new(Reply::Push(vec![word(BROKEN), Reply::count(redirect)]))
}

/// Whether a push is valid in `protocol`. The client may have switched to RESP2 since the push was queued.
pub(crate) fn is_for(push: &Reply, protocol: Protocol) -> bool {
    let Reply::Push(items) = push else { return true };
    let is_ours = matches!(items.first(), Some(Reply::Bulk(name)) if name == INVALIDATE || name == BROKEN);
    protocol == Protocol::Resp3 || !is_ours
}

fn word(text: &'static [u8]) -> Reply {
    Reply::Bulk(Bytes::from_static(text))
}
