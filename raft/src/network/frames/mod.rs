//! Small peer RPCs, multiplexed as frames on one connection.
//!
//! The RPCs behind every write and read are smaller than an HTTP header, and HTTP needs an extra task on each side. A
//! connection that has carried such an RPC is therefore upgraded (`Upgrade: raft-frames`, HTTP/1.1), and then carries
//! frames in both directions:
//!
//! ```text
//! request  := length u32 | number u32 | kind u16 | body
//! response := length u32 | number u32 | status u16 | body
//! ```
//! All numbers are little-endian. `length` is the body's length. The client chooses `number`, and the response echoes
//! it. `status` is an HTTP status. Each caller writes its own request, and one task reads the responses.
//!
//! **No head-of-line blocking.** Requests are handled concurrently and answered in any order. Bodies are small, so
//! little data is ever queued ahead of a heartbeat or a vote. An RPC with a larger request or response uses HTTP on its
//! own connection.
//!
//! A refused upgrade is retried later. Without a framed connection every RPC uses HTTP, so frames are only an
//! optimization.
//!
//! This module defines the format. The client side is in [`caller`], and the server side in [`crate::server`].

pub(crate) mod caller;

use std::io;

use bytes::{Buf, BufMut, Bytes, BytesMut};
use tokio::io::{AsyncRead, AsyncReadExt};

use super::path;
use super::wire::Malformed;

/// The protocol name in the `Upgrade` header.
pub(crate) const PROTOCOL: &str = "raft-frames";
/// The longest body of a frame.
pub(crate) const MAX_BODY_BYTES: usize = 64 << 10;
/// The maximum number of requests in flight on one connection.
pub(crate) const MAX_IN_FLIGHT: usize = 64;

const HEAD_BYTES: usize = 4 + 4 + 2;
/// The buffer space reserved for each read.
const READ_BYTES: usize = 4 << 10;

/// The RPCs that can be framed: those with a small response that are on the read or write path or decide elections.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum RpcKind {
    Append,
    Vote,
    PreVote,
    Confirm,
    ReadIndex,
}

/// Each RPC's wire kind and equivalent HTTP path.
const RPC_KINDS: [(RpcKind, u16, &str); 5] = [
    (RpcKind::Append, 1, path::APPEND),
    (RpcKind::Vote, 2, path::VOTE),
    (RpcKind::PreVote, 3, path::PRE_VOTE),
    (RpcKind::Confirm, 4, path::CONFIRM),
    (RpcKind::ReadIndex, 5, path::READ_INDEX),
];

impl RpcKind {
    /// The framed RPC for an HTTP path, if there is one.
    pub(crate) fn at(path: &str) -> Option<Self> {
        RPC_KINDS.iter().find(|(_, _, at)| *at == path).map(|(question, ..)| *question)
    }

    /// The RPC with this wire kind.
    pub(crate) fn numbered(kind: u16) -> Option<Self> {
        RPC_KINDS.iter().find(|(_, number, _)| *number == kind).map(|(question, ..)| *question)
    }

    /// The wire kind.
    pub(crate) fn kind(self) -> u16 {
        RPC_KINDS.iter().find(|(question, ..)| *question == self).map_or(0, |(_, number, _)| *number)
    }
}

/// A request or response frame.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Frame {
    pub(crate) number: u32,
    /// A request's kind, or a response's status.
    pub(crate) what: u16,
    pub(crate) body: Bytes,
}

/// Why a frame cannot be read.
#[derive(Debug, thiserror::Error)]
pub(crate) enum FrameError {
    #[error(transparent)]
    Malformed(#[from] Malformed),
    #[error(transparent)]
    Connection(#[from] io::Error),
}

/// Encodes a frame whose body is the concatenated slices. Returns `None` if the body is too long.
pub(crate) fn encode<'a>(
    number: u32,
    what: u16,
    body: impl Iterator<Item = &'a Bytes> + Clone,
) -> Option<Vec<u8>> {
    let length = body.clone().map(Bytes::len).sum::<usize>();
    if length > MAX_BODY_BYTES {
        return None;
    }
    let mut frame = Vec::with_capacity(HEAD_BYTES + length);
    frame.put_u32_le(length as u32);
    frame.put_u32_le(number);
    frame.put_u16_le(what);
    body.for_each(|slice| frame.put_slice(slice));
    Some(frame)
}

/// Removes the next frame from the buffer. Returns `None` if it is incomplete.
pub(crate) fn take(arrived: &mut BytesMut) -> Result<Option<Frame>, Malformed> {
    let Some(mut head) = arrived.get(..HEAD_BYTES) else { return Ok(None) };
    let (length, number, what) = (head.get_u32_le() as usize, head.get_u32_le(), head.get_u16_le());
    if length > MAX_BODY_BYTES {
        return Err(Malformed(format!("a frame of {length} bytes")));
    }
    let Some(body) = arrived.get(HEAD_BYTES..HEAD_BYTES + length) else { return Ok(None) };
    // Copy the body, so that a cached log entry does not pin the whole read buffer.
    let frame = Frame { number, what, body: Bytes::copy_from_slice(body) };
    arrived.advance(HEAD_BYTES + length);
    Ok(Some(frame))
}

/// Reads frames from a connection.
pub(crate) struct FrameReader<R> {
    connection: R,
    arrived: BytesMut,
}

impl<R: AsyncRead + Unpin> FrameReader<R> {
    /// `arrived` holds bytes that were already read from the connection.
    pub(crate) fn new(connection: R, arrived: &[u8]) -> Self {
        Self { connection, arrived: BytesMut::from(arrived) }
    }

    /// Reads the next frame, or `None` at the end of the stream. Cancellation-safe.
    pub(crate) async fn next(&mut self) -> Result<Option<Frame>, FrameError> {
        loop {
            if let Some(frame) = take(&mut self.arrived)? {
                return Ok(Some(frame));
            }
            self.arrived.reserve(READ_BYTES);
            if self.connection.read_buf(&mut self.arrived).await? == 0 {
                let is_whole = self.arrived.is_empty();
                return if is_whole {
                    Ok(None)
                } else {
                    Err(io::Error::from(io::ErrorKind::UnexpectedEof).into())
                };
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn frames() -> Vec<Frame> {
        let frame = |number, what, length| Frame { number, what, body: Bytes::from(vec![7; length]) };
        vec![frame(1, 4, 17), frame(u32::MAX, 200, 0), frame(3, 1, MAX_BODY_BYTES)]
    }

    fn encoded(frames: &[Frame]) -> Vec<u8> {
        let encode = |frame: &Frame| encode(frame.number, frame.what, [&frame.body].into_iter()).unwrap();
        frames.iter().flat_map(encode).collect()
    }

    #[tokio::test]
    async fn frames_round_trip_wherever_the_stream_is_split() {
        let bytes = encoded(&frames());
        for cut in [0, 1, 9, 10, 26, 27, 40, bytes.len()] {
            let (first, rest) = bytes.split_at(cut);
            let mut reader = FrameReader::new(rest, first);
            for expected in frames() {
                assert_eq!(reader.next().await.unwrap(), Some(expected), "cut at {cut}");
            }
            assert!(reader.next().await.unwrap().is_none());
        }
        let mut short = FrameReader::new(&bytes[..bytes.len() - 1], b"");
        short.next().await.unwrap();
        short.next().await.unwrap();
        assert!(matches!(short.next().await, Err(FrameError::Connection(_))));
    }

    #[test]
    fn an_oversized_frame_is_rejected_on_both_sides() {
        let long = Bytes::from(vec![0; MAX_BODY_BYTES + 1]);
        assert!(encode(1, 1, [&long].into_iter()).is_none());
        let mut head = BytesMut::from(&u32::to_le_bytes(MAX_BODY_BYTES as u32 + 1)[..]);
        assert!(take(&mut head).unwrap().is_none(), "not even a head");
        head.extend_from_slice(&[0; 6]);
        assert!(take(&mut head).is_err());
    }

    #[test]
    fn each_rpc_maps_to_its_path_and_wire_kind() {
        for (question, kind, path) in RPC_KINDS {
            assert_eq!((RpcKind::at(path), RpcKind::numbered(kind)), (Some(question), Some(question)));
            assert_eq!(question.kind(), kind);
        }
        assert_eq!((RpcKind::at(path::SNAPSHOT), RpcKind::numbered(0)), (None, None));
    }
}
