//! Converts a [snapshot stream](adapter_api::snapshot) to an RDB file, in bounded memory except for vector sets.
//!
//! The snapshot is read twice. An RDB file puts its version and the size of each value first, while a snapshot reveals
//! them last, and the clock offset anywhere. [`Plan::new`] collects these, and [`Plan::write`] uses them.
//!
//! Hidden databases are left out, except the function libraries.

mod commands;
mod file;
pub mod redis_6;
mod value;

use std::collections::{BTreeMap, BTreeSet};
use std::io::{self, Read, Write};

use adapter_api::effects::is_visible;
use adapter_api::error::{Stop, StorageError};
use adapter_api::keyspace::Kind;
use adapter_api::shard::Slots;
use adapter_api::snapshot::Header;
pub use adapter_commands::command::generic::rdb::stream_encoder::StreamFormat;
use adapter_commands::command::slot;
use file::Pass;
use value::Shape;

/// The server that a file is for. It matters only for field deadlines, module types, and some streams.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Target {
    /// Redis 7.0 or 7.2, or Valkey 7 or 8. The file has no field deadlines.
    Redis70,
    /// Redis 7.4.
    Redis74,
    /// Redis 8.
    Redis8,
    /// Valkey 9.
    Valkey9,
    /// Redis 6.2. It has no functions or field deadlines, and refuses the files for all other targets.
    Redis62,
    /// Another raft-proxy. It gets the encodings of Redis 8, and stores every type.
    RaftProxy,
}

impl Target {
    /// The targets that load a [portable](Plan::is_portable) file.
    pub const ALL: [Self; 4] = [Self::Redis70, Self::Redis74, Self::Redis8, Self::Valkey9];

    /// The user-facing name.
    pub const fn name(self) -> &'static str {
        match self {
            Self::Redis62 => "redis-6.2",
            Self::Redis70 => "redis-7.0",
            Self::Redis74 => "redis-7.4",
            Self::Redis8 => "redis-8",
            Self::Valkey9 => "valkey-9",
            Self::RaftProxy => "raft-proxy",
        }
    }

    /// Whether the server supports hash field expiry.
    pub fn has_field_deadlines(self) -> bool {
        !matches!(self, Self::Redis62 | Self::Redis70)
    }

    /// The newest format of streams that the newest version of the server loads.
    pub fn stream_format(self) -> StreamFormat {
        if matches!(self, Self::Redis8 | Self::RaftProxy) {
            StreamFormat::Redis88
        } else {
            StreamFormat::Redis70
        }
    }

    /// Whether the server has a type, or a module for it.
    pub fn supports(self, kind: Kind) -> bool {
        match kind {
            _ if self == Self::RaftProxy => true,
            Kind::VectorSet => self == Self::Redis8,
            Kind::RedisBloom => self != Self::Valkey9,
            Kind::ValkeyBloom => matches!(self, Self::Redis70 | Self::Valkey9),
            _ => true,
        }
    }
}

/// How a listpack stores the length of a stream value of 16,378, 2,097,146 or 268,435,450 bytes. A server loads the form
/// that it does not use, and then crashes when it reads the value.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum BackLengths {
    /// Up to Redis 8.6 and Valkey 9.0.
    Long,
    /// From Redis 8.8 and Valkey 9.1 on.
    Short,
}

/// The databases and names of some keys.
type Keys = BTreeSet<(u8, Vec<u8>)>;

/// What a file includes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Scope {
    /// Function libraries, and the keys and fields that had not expired at the snapshot's time.
    Live,
    /// Expired keys and fields too. A replica needs them: while the cluster follows another server, that server may
    /// still extend their TTL.
    Stored,
    /// Only the libraries.
    Functions,
}

impl Scope {
    /// Keys and fields that expire at or before this log time are omitted.
    fn cutoff(self, header: &Header) -> u64 {
        if self == Self::Stored { 0 } else { header.applied.now_ms }
    }
}

/// Why a snapshot was not converted.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    /// The snapshot cannot be read.
    #[error(transparent)]
    Snapshot(#[from] StorageError),
    /// The output failed.
    #[error("cannot write: {0}")]
    Output(#[from] io::Error),
    /// The data is incomplete.
    #[error("the cluster is still loading the data of a Kiwi or of another server")]
    Loading,
    /// The target lacks the type of a key.
    #[error("key {key} of database {database} is {kind}, which {target} cannot store")]
    UnsupportedType {
        /// The type, in words.
        kind: &'static str,
        /// The first such key, quoted.
        key: String,
        /// Its database.
        database: u8,
        /// The name of the target.
        target: &'static str,
    },
    /// The target lacks the format that a stream needs.
    #[error("key {} of database {database} has {}, which {target} cannot store", crate::rdb::shown(.key), .needs.addition())]
    UnsupportedStream {
        /// The format.
        needs: StreamFormat,
        /// The first such key.
        key: Vec<u8>,
        /// Its database.
        database: u8,
        /// The name of the target.
        target: &'static str,
    },
    /// The target has no functions.
    #[error("redis-6.2 cannot store function libraries")]
    Functions,
    /// The two passes disagree.
    #[error("the snapshot changed while it was read")]
    Changed,
}

impl From<Stop> for Error {
    fn from(stop: Stop) -> Self {
        Self::Snapshot(match stop {
            Stop::Storage(error) => error,
            other => StorageError::Corrupt(format!("{other:?}")),
        })
    }
}

/// Statistics of an exported file.
#[derive(Clone, Debug, Default, PartialEq, Eq, serde::Serialize)]
pub struct Summary {
    /// The log index of the snapshot.
    pub index: u64,
    /// The size of the file.
    pub bytes: u64,
    /// The keys of all databases.
    pub keys: u64,
    /// How many databases the server needs.
    pub databases: u16,
    /// The function libraries.
    pub libraries: u64,
    /// The fields that have a deadline, whether or not the target can store it.
    pub field_ttls: u64,
    /// The JSON documents, which need a module.
    pub json_documents: u64,
    /// The vector sets, which need Redis 8.
    pub vector_sets: u64,
    /// The Bloom filters, which need a module.
    pub bloom_filters: u64,
    /// The streams with values that old and new servers pack differently.
    pub version_specific_streams: u64,
    /// The streams that lose idempotent ids, their settings or the release of entries.
    pub incomplete_streams: u64,
    /// The slots that the file has, if it comes from one of several shards.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub slots: Option<String>,
}

/// The result of the first pass.
#[derive(Clone, Debug)]
pub struct Plan {
    target: Target,
    scope: Scope,
    summary: Summary,
    clock_offset: i64,
    /// The shapes of the values that are too large to buffer, in snapshot order.
    large: Vec<Shape>,
    back_lengths: BackLengths,
    /// The streams that depend on `back_lengths`, and those whose entries are left out for that reason.
    specific: Keys,
    deferred: Keys,
    /// The format of all streams in the file.
    stream_format: StreamFormat,
    /// The database and the name of the first stream that needs each format.
    needed: BTreeMap<StreamFormat, (u8, Vec<u8>)>,
    /// The slots of a shard that also stores keys of others.
    owned: Option<Slots>,
}

impl Plan {
    /// Reads and verifies a whole snapshot. The file is for the newest version of the target.
    pub fn new(snapshot: impl Read, target: Target, scope: Scope) -> Result<Self, Error> {
        let is_new = matches!(target, Target::Redis8 | Target::Valkey9);
        Self::with_back_lengths(
            snapshot,
            target,
            scope,
            if is_new { BackLengths::Short } else { BackLengths::Long },
        )
    }

    /// Like [`Self::new`], for a server whose minor version is known.
    pub fn with_back_lengths(
        snapshot: impl Read,
        target: Target,
        scope: Scope,
        back_lengths: BackLengths,
    ) -> Result<Self, Error> {
        Pass::new(&Self::empty(target, scope, back_lengths), None).run(snapshot)
    }

    /// The oldest format that holds all streams. A new plan has that of Redis 7.0, until it is [revised](Self::revise).
    pub fn needed_stream_format(&self) -> StreamFormat {
        self.needed.last_key_value().map_or(StreamFormat::Redis70, |(format, _)| *format)
    }

    /// Whether a new plan counts keys that are not the shard's own, so that it must be [revised](Self::revise).
    pub fn has_hidden_keys(&self) -> bool {
        self.owned.is_some()
    }

    /// Whether a key belongs to the clients of this cluster or shard.
    fn includes(&self, database: u8, key: &[u8]) -> bool {
        is_visible(database, key) && self.owned.as_ref().is_none_or(|slots| slots.contains(slot::of(key)))
    }

    /// Fails if a stream needs a newer format than the server of this name loads.
    pub fn check_streams(&self, target: &'static str, newest: StreamFormat) -> Result<(), Error> {
        match self.needed.last_key_value() {
            Some((&needs, (database, key))) if needs > newest => {
                Err(Error::UnsupportedStream { needs, key: key.clone(), database: *database, target })
            }
            _ => Ok(()),
        }
    }

    /// Plans again, with this format for streams. With `defers_streams`, the file does not depend on [`BackLengths`]. It
    /// then lacks the entries of the streams concerned, so [`Self::stream_entries`] must follow it.
    pub fn revise(
        self,
        snapshot: impl Read,
        stream_format: StreamFormat,
        defers_streams: bool,
    ) -> Result<Self, Error> {
        let deferred = if defers_streams { self.specific } else { Keys::new() };
        let empty = Self {
            deferred,
            stream_format,
            owned: self.owned,
            ..Self::empty(self.target, self.scope, self.back_lengths)
        };
        let found = Pass::new(&empty, None).run(snapshot)?;
        Ok(Self { deferred: empty.deferred, stream_format, ..found })
    }

    fn empty(target: Target, scope: Scope, back_lengths: BackLengths) -> Self {
        let (summary, large, specific, deferred, needed) = Default::default();
        let stream_format = StreamFormat::Redis70;
        Self {
            target,
            scope,
            summary,
            clock_offset: 0,
            large,
            back_lengths,
            specific,
            deferred,
            stream_format,
            needed,
            owned: None,
        }
    }

    /// The statistics of the file to be written.
    pub fn summary(&self) -> &Summary {
        &self.summary
    }

    /// Whether each of [`Target::ALL`] loads the file.
    pub fn is_portable(&self) -> bool {
        self.fits_oldest_version() && self.summary.bloom_filters == 0
    }

    fn fits_oldest_version(&self) -> bool {
        let has_field_deadlines = self.summary.field_ttls > 0 && self.target.has_field_deadlines();
        !has_field_deadlines
            && self.summary.version_specific_streams == 0
            && self.summary.vector_sets == 0
            && self.stream_format == StreamFormat::Redis70
    }

    /// Writes the file from the same snapshot, in many small writes.
    pub fn write(&self, snapshot: impl Read, out: &mut dyn Write) -> Result<(), Error> {
        let written = Pass::new(self, Some(&mut *out)).run(snapshot)?;
        if written.summary != self.summary {
            return Err(Error::Changed);
        }
        Ok(out.flush()?)
    }

    /// The oldest version that can hold the content, so that as many servers as possible load it and others refuse it.
    fn magic(&self) -> &'static [u8; 9] {
        match self.target {
            Target::Redis62 => b"REDIS0009",
            _ if self.fits_oldest_version() => b"REDIS0010",
            Target::Redis8 if self.back_lengths == BackLengths::Short && !self.specific.is_empty() => {
                b"REDIS0014"
            }
            _ if self.stream_format == StreamFormat::Redis88 => b"REDIS0014",
            _ if self.stream_format == StreamFormat::Redis86 => b"REDIS0013",
            Target::Redis70 => b"REDIS0010",
            Target::Redis74 | Target::Redis8 | Target::RaftProxy => b"REDIS0012",
            Target::Valkey9 => b"VALKEY080",
        }
    }
}

fn is_live(deadline: Option<u64>, now_ms: u64) -> bool {
    deadline.is_none_or(|deadline| deadline > now_ms)
}

#[cfg(test)]
mod tests;
