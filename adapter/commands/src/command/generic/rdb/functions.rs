//! The Redis-compatible payload of `FUNCTION DUMP` and `FUNCTION RESTORE`.
//!
//! ```text
//! payload := (245 u8 | source of a library) * n | RDB version u16 | CRC64 u64
//! ```

use adapter_api::error::{Outcome, Stop};
use bytes::Bytes;

use super::reader::{Reader, Source};
use super::writer::put_string;

/// The opcode that precedes a library, as in Redis's `rdb.h`.
pub const LIBRARY: u8 = 245;

const NOT_A_FUNCTION: Stop = Stop::text("ERR given type is not a function");

/// Encodes the source code of libraries as a payload.
pub(crate) fn encode<'a>(sources: impl Iterator<Item = &'a Bytes>) -> Bytes {
    let mut body = Vec::new();
    for source in sources {
        body.push(LIBRARY);
        put_string(&mut body, source);
    }
    super::seal(body)
}

/// Decodes a payload into the source code of its libraries.
pub(crate) fn decode(payload: &[u8], cluster_version: u16) -> Outcome<Vec<Bytes>> {
    let mut reader = Reader::new(super::open(payload, cluster_version)?.0);
    let mut sources = Vec::new();
    while !reader.is_empty() {
        if reader.byte()? != LIBRARY {
            return Err(NOT_A_FUNCTION);
        }
        sources.push(Bytes::copy_from_slice(&reader.string()?));
    }
    Ok(sources)
}
