//! The adapter while Kiwi does not answer.

use super::*;
use crate::embedded::offload::dirty_log::SegmentQueue;
use crate::embedded::tests::around;

#[tokio::test(flavor = "multi_thread")]
async fn runs_are_held_up_only_above_the_backlog_limit() {
    let (dir, silent) = (tempfile::tempdir().unwrap(), std::net::TcpListener::bind("127.0.0.1:0").unwrap());
    let config = Storage { address: silent.local_addr().unwrap().to_string(), ..Storage::default() };
    let adapter = KiwiAdapter::open(dir.path(), &config, false).unwrap();
    let set_queue = |queue| *adapter.index.store().dirty_log().unwrap().queue() = queue;
    for (names, is_held) in around(MAX_PENDING_CHANGES).into_iter().zip([false, false, true]) {
        set_queue(SegmentQueue::of_size(names));
        assert_eq!(tokio::time::timeout(Duration::ZERO, adapter.backpressure()).await.is_err(), is_held);
    }
    set_queue(SegmentQueue::default());
    drop(silent);
    adapter.close().await;
}
