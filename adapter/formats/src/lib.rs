//! The files of Redis and Valkey: [`rdb`] and [`aof`] read them as commands, and [`export`] writes an RDB file.
//!
//! The encoding of single values is in `adapter-commands`, because `DUMP` and `RESTORE` need it.

pub mod aof;
pub mod export;
pub mod rdb;
