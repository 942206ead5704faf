//! Peer requests just below, at and just above the transport's limits.

use futures_util::FutureExt;

use super::*;
use crate::network::frames::MAX_IN_FLIGHT;

#[tokio::test]
async fn a_body_reaches_its_handler_up_to_the_limit_of_its_path() {
    let (address, _) = serve(Vote::default()).await;
    let pool = pool(of(2, "c"), 1, address);
    for (path, threshold, limit) in
        [(path::CONFIRM, SMALL_BODY_BYTES, SMALL_BODY_BYTES), (path::APPEND, MAX_BODY_BYTES, BODY_LIMIT)]
    {
        for size in threshold - 1..=threshold + 1 {
            until_framed(&pool).await;
            // The handler rejects the zeros as malformed, which shows that it received them.
            let expected = if size > limit { StatusCode::PAYLOAD_TOO_LARGE } else { StatusCode::BAD_REQUEST };
            let result = pool.call(path, vec![0; size], soon()).await;
            let is_expected = matches!(result, Err(CallError::Refused { status, .. }) if status == expected);
            assert!(is_expected, "{size} bytes to {path}: {result:?}");
        }
    }
}

#[tokio::test]
async fn a_request_is_answered_around_the_limit_of_frames_in_flight() {
    let (address, _) = serve(Vote::default()).await;
    let pool = pool(of(2, "c"), 1, address);
    until_framed(&pool).await;
    let mut pending = Vec::new();
    for count in 1..=MAX_IN_FLIGHT + 1 {
        // The stub never responds to a read index request.
        let mut request = Box::pin(pool.call(path::READ_INDEX, Vec::new(), soon()));
        assert!(tokio::task::unconstrained(&mut request).now_or_never().is_none());
        pending.push(request);
        assert_eq!(pool.has_frames(), count < MAX_IN_FLIGHT);
        assert_eq!(confirm(&pool, Vote::default()).await.unwrap()[..], [1]);
    }
}

#[tokio::test]
async fn a_snapshot_header_is_accepted_up_to_the_limit() {
    let (address, _) = serve(Vote::new_committed(5, 3)).await;
    let limit = transfer::protocol::MAX_HEAD_BYTES;
    let head = Head { vote: Vote::default(), meta: SnapshotMeta::default(), bytes: 0, seal: 0, from: 0 };
    for size in limit - 1..=limit + 1 {
        let mut body = [&(size as u32).to_le_bytes()[..], &wire::encode(&head)].concat();
        // The server closes the connection after an excessive length, so send no padding then.
        if size <= limit {
            body.resize(4 + size, 0);
        }
        match pool(of(2, "c"), 1, address).call(path::SNAPSHOT, body, soon()).await {
            Ok(_) => assert!(size <= limit),
            Err(error) => assert!(error.to_string().ends_with(&format!("header of {} bytes", limit + 1))),
        }
    }
}
