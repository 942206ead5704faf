//! Redis's RDB format of one value, in which `DUMP` and `RESTORE` exchange keys with real servers.
//!
//! ```text
//! payload := type u8 | value | RDB version u16 | CRC64 u64      (numbers of the footer little-endian)
//! ```
//! [`writer`] emits the plain encodings that every Redis since 7.0 reads, or since 7.4 where fields of a hash have
//! deadlines. [`value`] and [`stream`] read the core types of Redis up to 8.10 and Valkey up to 9.1: plain ([`reader`]),
//! compressed ([`lzf`]) and packed ([`zipmap`], [`ziplist`], [`listpack`], [`intset`]). `adapter-formats` reads whole
//! RDB files with the same decoders. Input is untrusted: no length is used for an allocation before its bytes have
//! arrived. Source of the format: Redis's `rdb.h`, `rdb.c`.

pub mod bloom;
pub mod crc64;
pub mod dialect;
pub mod functions;
pub(super) mod intset;
pub mod json;
mod json_tree;
pub(super) mod listpack;
pub mod long_string;
mod lzf;
pub mod module;
mod packed;
pub mod reader;
pub mod redis_6;
pub mod stream;
pub mod stream_commands;
pub mod stream_decoder;
pub mod stream_dump;
pub mod stream_encoder;
pub mod template;
pub mod value;
pub mod vector_set;
pub mod writer;
pub(super) mod ziplist;
mod zipmap;

use std::borrow::Cow;

use bytes::Bytes;

pub use self::dialect::Dialect;
use adapter_api::error::{Outcome, Stop};

/// The RDB version that Redis 7.0 writes and all later ones read.
const WRITTEN_VERSION: u16 = 10;
/// The RDB version of Redis 7.4: the newest that was read before cluster version 5, and that of field deadlines.
const NEWEST_VERSION: u16 = 12;
/// The RDB version of Redis 8.6.
const REDIS_8_6: u16 = 13;
/// The RDB version of Redis 8.8.
const REDIS_8_8: u16 = 14;
/// Bytes of the footer.
const FOOTER: usize = 2 + 8;

const BAD_FOOTER: Stop = Stop::text("ERR DUMP payload version or checksum are wrong");
/// The value is not well-formed.
pub const BAD_FORMAT: Stop = Stop::text("ERR Bad data format");

/// The first byte of a payload, as in Redis's `rdb.h`.
#[allow(missing_docs, reason = "the names are those of Redis's `RDB_TYPE_*`")]
pub mod types {
    pub const STRING: u8 = 0;
    pub const LIST: u8 = 1;
    pub const SET: u8 = 2;
    /// Scores as text.
    pub(in super::super) const ZSET: u8 = 3;
    pub const HASH: u8 = 4;
    /// Scores as binary doubles.
    pub const ZSET_2: u8 = 5;
    /// A value of a module, as the release candidates of Redis 4 wrote it.
    pub const MODULE_EARLY: u8 = 6;
    /// A value of a module.
    pub const MODULE: u8 = 7;
    /// Small hashes before Redis 2.6.
    pub(in super::super) const HASH_ZIPMAP: u8 = 9;
    pub(in super::super) const LIST_ZIPLIST: u8 = 10;
    pub(in super::super) const SET_INTSET: u8 = 11;
    pub(in super::super) const ZSET_ZIPLIST: u8 = 12;
    pub(in super::super) const HASH_ZIPLIST: u8 = 13;
    /// Nodes that are ziplists.
    pub(in super::super) const LIST_QUICKLIST: u8 = 14;
    pub(in super::super) const HASH_LISTPACK: u8 = 16;
    pub(in super::super) const ZSET_LISTPACK: u8 = 17;
    /// Nodes that are listpacks or single elements.
    pub(in super::super) const LIST_QUICKLIST_2: u8 = 18;
    /// Since Redis 7.2.
    pub(in super::super) const SET_LISTPACK: u8 = 20;
    /// Streams of Redis 5.
    pub const STREAM: u8 = 15;
    /// Streams of Redis 7.0: with the count of added entries and the maximum deleted ID.
    pub const STREAM_2: u8 = 19;
    /// Streams of Redis 7.2: with the active time of consumers.
    pub(in super::super) const STREAM_3: u8 = 21;
    /// A hash with deadlines of fields, as the release candidates of Redis 7.4 wrote it.
    pub(crate) const HASH_TIMED_EARLY: u8 = 22;
    /// The listpack encoding of `HASH_TIMED_EARLY`.
    pub(in super::super) const HASH_LISTPACK_TIMED_EARLY: u8 = 23;
    /// A hash with field expiry times, stored relative to the earliest one.
    pub const HASH_TIMED: u8 = 24;
    /// A listpack hash with absolute field expiry times.
    pub(crate) const HASH_LISTPACK_TIMED: u8 = 25;
    /// Valkey's hash with field deadlines. Redis uses the same number for [`HASH_TIMED_EARLY`].
    pub(in super::super) const VALKEY_HASH_TIMED: u8 = 22;
    /// Streams of Redis 8.6: with idempotent producers.
    pub(in super::super) const STREAM_4: u8 = 26;
    /// Streams of Redis 8.8: with pending entries that `XNACK` has released.
    pub(in super::super) const STREAM_5: u8 = 27;
    /// The arrays of Redis 8.8, which are not supported.
    pub const ARRAY: u8 = 28;
    /// The hashes of Redis 8.10 whose field names are in a [template](super::template).
    pub(in super::super) const HASH_TEMPLATES: std::ops::RangeInclusive<u8> = 29..=32;
}

/// An entry of a packed encoding: a borrowed string, or an integer formatted as decimal.
pub type Element<'a> = Cow<'a, [u8]>;

fn integer(value: i64) -> Element<'static> {
    Cow::Owned(itoa::Buffer::new().format(value).as_bytes().to_vec())
}

/// Adds the footer, with the oldest version that has the type.
pub(super) fn seal(body: Vec<u8>) -> Bytes {
    let version = match body.first() {
        Some(&types::HASH_TIMED) => NEWEST_VERSION,
        Some(&types::STREAM_4) => REDIS_8_6,
        Some(&types::STREAM_5) => REDIS_8_8,
        _ => WRITTEN_VERSION,
    };
    seal_as(body, version)
}

fn seal_as(mut body: Vec<u8>, version: u16) -> Bytes {
    body.extend_from_slice(&version.to_le_bytes());
    let crc = crc64::checksum(&body);
    body.extend_from_slice(&crc.to_le_bytes());
    Bytes::from(body)
}

/// Checks the footer as a cluster of that version does. Returns the type and the value, and how to read them.
pub fn open(payload: &[u8], cluster_version: u16) -> Outcome<(&[u8], Dialect)> {
    let (checked, crc) = payload.split_last_chunk::<8>().ok_or(BAD_FOOTER)?;
    let (body, version) = checked.split_last_chunk::<2>().ok_or(BAD_FOOTER)?;
    let (version, crc) = (u16::from_le_bytes(*version), u64::from_le_bytes(*crc));
    let dialect = Dialect::of(version, cluster_version).ok_or(BAD_FOOTER)?;
    // Redis 8 omits the checksum when it migrates slots.
    let is_unchecked = crc == 0 && dialect.is_redis_8() && version > NEWEST_VERSION;
    if payload.len() < FOOTER || !is_unchecked && crc64::checksum(checked) != crc {
        return Err(BAD_FOOTER);
    }
    match body {
        [module::KEY_METADATA, rest @ ..] if dialect.is_redis_8() => {
            let mut reader = reader::Reader::new(rest);
            module::skip_key_metadata(&mut reader)?;
            Ok((reader.rest(), dialect))
        }
        _ => Ok((body, dialect)),
    }
}
