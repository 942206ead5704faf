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
    let [cursor, elements] = <[BytesFrame; 2]>::try_from(parts).ok()?;
    Some((bulk(cursor)?.to_vec(), strings(elements)?))
}

/// The items of an array of strings.
pub(crate) fn strings(reply: BytesFrame) -> Option<Vec<Bytes>> {
    let BytesFrame::Array(items) = reply else { return None };
    items.into_iter().map(bulk).collect()
}

/// The items of an array of decimal strings.
pub(crate) fn numbers<T: std::str::FromStr>(reply: BytesFrame) -> Option<Vec<T>> {
    strings(reply)?.iter().map(|text| str::from_utf8(text).ok()?.parse().ok()).collect()
}
