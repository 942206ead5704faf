//! JSON documents as values of the module type `ReJSON-RL`.

use adapter_api::error::Outcome;
use bytes::Bytes;

use super::module::{END, ModuleType, STRING, read_json};
use super::reader::{Reader, Source};
use super::writer::{put_length, put_string};
use super::{BAD_FORMAT, Dialect, seal, types};
use crate::command::json::Text;
use crate::command::legacy;

/// The name `ReJSON-RL` and encoding 3, the JSON text, which RedisJSON reads since 2.0.
const TYPE_ID: u64 = 0x45e2_5238_df91_2c03;
/// The encoding since Redis 8.8.
const CBOR: u64 = 4;
/// The encoding of RedisJSON 1.
const TREE: u64 = 0;

/// Reads a value of a type that [is JSON](ModuleType::is_json), for [`decode`].
pub fn read<'a>(module: &ModuleType, source: &mut impl Source<'a>) -> Outcome<super::Element<'a>> {
    if module.encoding == TREE { super::json_tree::read(source).map(Into::into) } else { read_json(source) }
}

/// The document in a value of a type that [is JSON](ModuleType::is_json).
pub fn decode(module: &ModuleType, stored: &[u8]) -> Outcome<Text> {
    if module.encoding == CBOR { Text::from_cbor(stored) } else { Text::parse(stored) }
}

/// The document in a value that is stored as plain text.
pub fn parse(text: &[u8]) -> Outcome<Text> {
    Text::parse(text)
}

/// The document of a `RESTORE` payload; none if that has another type.
pub(in super::super) fn open(body: &[u8], dialect: Dialect, cluster_version: u16) -> Outcome<Option<Text>> {
    // The dialect of cluster version 4 has no modules.
    let ([types::MODULE, rest @ ..], Dialect::Redis | Dialect::Redis810 | Dialect::Valkey) = (body, dialect)
    else {
        return Ok(None);
    };
    let mut reader = Reader::new(rest);
    let module = ModuleType::read(&mut reader)?;
    if !module.is_json() || module.encoding == TREE && legacy::payloads::predates_rdb_15(cluster_version) {
        return Ok(None);
    }
    let text = decode(&module, &read(&module, &mut reader)?)?;
    if reader.is_empty() { Ok(Some(text)) } else { Err(BAD_FORMAT) }
}

/// Writes the type and the value.
pub(in super::super) fn put(out: &mut Vec<u8>, text: &[u8]) {
    out.push(types::MODULE);
    put_start(out);
    put_string(out, text);
    put_end(out);
}

/// What `DUMP` returns for a document.
pub(in crate::command) fn payload(text: &[u8]) -> Bytes {
    let mut body = Vec::new();
    put(&mut body, text);
    seal(body)
}

/// Writes what precedes the length of the text.
pub fn put_start(out: &mut Vec<u8>) {
    put_length(out, TYPE_ID);
    put_length(out, STRING);
}

/// Writes what follows the text.
pub fn put_end(out: &mut Vec<u8>) {
    put_length(out, END);
}
