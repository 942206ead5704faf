//! Decoding replies.

use bytes::Bytes;
use redis_protocol::resp2::types::BytesFrame;

/// The bytes of a string reply; none for any other reply.
pub(crate) fn bulk(reply: BytesFrame) -> Option<Bytes> {
    match reply {
        BytesFrame::BulkString(bytes) | BytesFrame::SimpleString(bytes) => Some(bytes),
        _ => None,
    }
}

/// The cursor and the elements in the reply of a SCAN command.
pub(crate) fn scanned(reply: BytesFrame) -> Option<(Vec<u8>, Vec<Bytes>)> {
    let BytesFrame::Array(parts) = reply else { return None };
    let [cursor, BytesFrame::Array(elements)] = <[BytesFrame; 2]>::try_from(parts).ok()? else { return None };
    let elements: Option<Vec<Bytes>> = elements.into_iter().map(bulk).collect();
    Some((bulk(cursor)?.to_vec(), elements?))
}
