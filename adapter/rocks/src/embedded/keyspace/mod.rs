//! The typed keyspace over the store, for read commands and for runs of writes.
//!
//! | module | contents |
//! |---|---|
//! | [`reader`] | what reading needs: look-ups and ordered scans |
//! | [`typed`] | records and values of any reader, with the record read last |
//! | [`read`] | [`Keyspace`](adapter_api::Keyspace) over them |
//! | [`names`] | the keys of a database, for scans and the name index |
//! | [`members`], [`packing`] | reading and writing elements, packed or in rows |
//! | [`scores`], [`tree`] | sorted sets in the order of scores, and their counted tree |
//! | [`spans`] | the positions of a list's elements |
//! | [`view`] | a consistent view for one read command |
//! | [`txn`] | a run in progress: its effects, overlaid on the store |
//! | [`keys`], [`strings`], [`collections`], [`fields`], [`lists`], [`streams`] | [`KeyspaceMut`](adapter_api::KeyspaceMut) over a run |

mod collections;
mod fields;
mod keys;
pub(crate) mod lists;
pub(crate) mod members;
mod names;
mod packing;
mod read;
pub(crate) mod reader;
mod scores;
pub(crate) mod spans;
mod streams;
mod strings;
pub(crate) mod tree;
pub(crate) mod txn;
pub(crate) mod typed;
pub(crate) mod view;
