//! The `JSON.*` commands, compatible with the RedisJSON module.
//!
//! A document is stored as compact text, which a large one divides into a tree. A command parses the part that its path
//! needs, works on those values, and stores their text again, so a failed command changes nothing. Every node runs the
//! writes, so all work is counted in a [`budget::Budget`].
//!
//! | module | what it holds |
//! |---|---|
//! | [`table`] | the rows of the command table |
//! | [`budget`] | the limits |
//! | [`parse`], [`mod@format`] | text to values, and back |
//! | [`cbor`] | the binary format in RedisJSON's RDB files |
//! | [`records`], [`tree`] | the records of a key, and the format of large documents |
//! | [`document`] | documents in a keyspace |
//! | [`path`] | JSONPath and legacy paths |
//! | [`read`], [`write`](mod@write), [`update`] | the commands that read, that replace or remove values, and that change them |

mod budget;
mod cbor;
mod document;
mod format;
mod parse;
mod path;
mod read;
mod records;
mod table;
#[cfg(test)]
mod tests;
mod tree;
mod update;
mod write;

pub(crate) use document::{Text, stored_len};
pub use document::{text, text_of_records};
pub(super) use table::COMMANDS;

use adapter_api::error::Stop;

/// A read with more arguments than this is treated as long, whatever its paths.
pub(super) const MAX_SHORT_READ_ARGS: usize = 16;

const NO_KEY: Stop = Stop::text("ERR could not perform this operation on a key that doesn't exist");

/// Whether a read may search a document, which can be slow even for a small one.
pub(super) fn may_search(args: &[&[u8]]) -> bool {
    let searches = |path: &&[u8]| {
        path.iter().any(|byte| b"?*,".contains(byte)) || path.windows(2).any(|pair| pair == b"..")
    };
    args.len() > MAX_SHORT_READ_ARGS || args.iter().skip(2).any(searches)
}
