//! Reads the state that the proxies keep in [`SHARED_STATE`]. It uses sorted sets, which are always read locally.

use adapter::Reply;
use adapter::keyspace::SHARED_STATE;
use bytes::Bytes;
use raft::Handle;

/// A sorted set that is polled. It is read again only when its revision changes, because a range read makes the engine
/// write out its buffered records.
pub(crate) struct PolledSet {
    key: &'static [u8],
    revision: i64,
    members: Vec<Bytes>,
}

impl PolledSet {
    pub(crate) fn new(key: &'static [u8]) -> Self {
        Self { key, revision: 0, members: Vec::new() }
    }

    /// The set's members in this node's storage, or `None` if the read fails.
    pub(crate) async fn members(&mut self, handle: &Handle) -> Option<&[Bytes]> {
        let [Reply::Integer(revision)] = read(handle, &[b"RAFT.REVISION", self.key]).await?[..] else {
            return None;
        };
        if revision != self.revision {
            let members = read(handle, &[b"ZRANGE", self.key, b"0", b"-1"]).await?;
            let bulk = |member| if let Reply::Bulk(member) = member { Some(member) } else { None };
            (self.revision, self.members) = (revision, members.into_iter().filter_map(bulk).collect());
        }
        Some(&self.members)
    }
}

async fn read(handle: &Handle, call: &[&'static [u8]]) -> Option<Vec<Reply>> {
    let call = call.iter().copied().map(Bytes::from_static).collect();
    let reply = handle.adapter().read(SHARED_STATE, call, 0).await.reply;
    if let Reply::Array(items) = reply { Some(items) } else { None }
}
