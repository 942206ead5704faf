//! Scheduled backups and the log archive.
//!
//! | module | subject |
//! |---|---|
//! | [`store`], [`s3`] | the destination: a directory or a bucket |
//! | [`catalog`] | what the names of its files say: backups, log, gaps, and what has expired |
//! | [`segment`] | the format of an archived part of the log |
//! | [`voids`] | the commands that a replay skips |
//! | [`encryption`] | files that are encrypted with a passphrase |
//! | [`archive`] | the destination with its passphrase |
//! | [`timeline`] | which directory of the destination belongs to this cluster |
//! | [`scheduler`] | what runs on a node: [`full`] backups and the [`log`] on the leader |
//! | [`verify`] | restores the newest backup as a test |
//! | [`status`] | what `INFO` and the metrics show |
//! | [`reader`], [`replay`] | reading the log back, and applying it to a backup |
//!
//! The destination is the only record of what has been stored. A new leader lists it and continues. Only applied
//! entries are archived, so two nodes that both believe they lead store the same entries, at worst twice.

pub(crate) mod archive;
pub(crate) mod catalog;
pub(crate) mod encryption;
mod full;
mod log;
pub(crate) mod reader;
pub(crate) mod replay;
mod s3;
#[cfg(test)]
mod s3_tests;
pub(crate) mod scheduler;
mod segment;
pub(crate) mod status;
mod store;
mod timeline;
mod verify;
mod voids;

pub(crate) use s3::download;

use std::fmt::Display;

/// Why a backup cannot be stored or read. The text has no credentials.
#[derive(Debug, thiserror::Error)]
#[error("{0}")]
pub(crate) struct Error(String);

type Result<T> = std::result::Result<T, Error>;

impl Error {
    fn of(error: impl Display) -> Self {
        Self(error.to_string())
    }

    fn because<E: Display>(what: impl Display) -> impl FnOnce(E) -> Self {
        move |error| Self(format!("{what}: {error}"))
    }
}
