//! Reads the state that the proxies keep in [`SHARED_STATE`]. It is in sorted sets, which never wait for a Kiwi.

use adapter::Reply;
use adapter::keyspace::SHARED_STATE;
use bytes::Bytes;
use raft::Handle;

/// The members of a sorted set in this node's storage, unless it cannot be read now.
pub(crate) async fn members(handle: &Handle, key: &'static [u8]) -> Option<Vec<Bytes>> {
    let call = [b"ZRANGE", key, b"0", b"-1"].map(Bytes::from_static).into();
    let Reply::Array(members) = handle.adapter().read(SHARED_STATE, call, 0).await.reply else { return None };
    members
        .into_iter()
        .map(|member| if let Reply::Bulk(member) = member { Some(member) } else { None })
        .collect()
}
