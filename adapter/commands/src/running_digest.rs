//! Reads the running digest of script writes, which nodes compare to detect divergence.

use adapter_api::keyspace::DIGEST;
use adapter_api::{Adapter, Reply, Run};
use bytes::Bytes;

use crate::command::scripting::digest::{KEY, decode};

/// The prefix of internal commands. In the log, only they run scripts or replace the whole data set.
const INTERNAL: &str = "raft.";

/// Whether applying `run` may change the digest.
pub fn may_change(run: &Run) -> bool {
    run.names(INTERNAL)
}

/// The digest of the applied state; `None` if it cannot be read now. This is a single key lookup.
pub async fn of(adapter: &dyn Adapter) -> Option<u64> {
    let read = adapter.read(DIGEST, vec![Bytes::from_static(b"GET"), Bytes::from_static(KEY)], 0);
    match read.await.reply {
        Reply::Bulk(stored) => decode(Some(&stored)),
        Reply::Null => decode(None),
        _ => None,
    }
}
