//! The Redis commands, each implemented once over the keyspace traits. This crate depends on no particular storage.
//!
//! Start reading at [`command::Spec`], then [`command::apply_batch`] and [`command::read`].

pub mod acl;
pub mod command;

#[cfg(test)]
mod transcript;
