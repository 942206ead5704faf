//! The RDB files of Redis and Valkey.

pub use crate::command::generic::rdb::file::{Commands, Error, shown};
