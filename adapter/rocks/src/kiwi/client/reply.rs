//! Decoding replies.

use adapter_pager::Reply;
use bytes::Bytes;
use redis_protocol::resp2::types::BytesFrame;

/// The bytes of a string reply; none for any other reply.
pub(crate) fn bulk(reply: BytesFrame) -> Option<Bytes> {
    match reply {
        BytesFrame::BulkString(bytes) | BytesFrame::SimpleString(bytes) => Some(bytes),
        _ => None,
    }
}

/// The items of an array of decimal strings.
pub(crate) fn numbers<T: std::str::FromStr>(reply: BytesFrame) -> Option<Vec<T>> {
    reply.strings()?.iter().map(|text| str::from_utf8(text).ok()?.parse().ok()).collect()
}
