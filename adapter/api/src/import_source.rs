//! Data that a storage already has and that belongs to no cluster yet, to be imported
//! (`adoption`).

use std::borrow::Cow;

use async_trait::async_trait;
use bytes::Bytes;

use crate::LiveSource;
use crate::error::StorageError;

/// Existing data in a storage that a new cluster can adopt.
#[async_trait]
pub trait ImportSource: Send + Sync {
    /// Reads all data, but changes nothing and continues after keys that cannot be adopted.
    async fn dry_run(&self) -> Result<ImportSurvey, ImportError> {
        Err(ImportError::NothingToImport("this storage has no dry run".to_owned()))
    }

    /// Takes ownership of the storage, so that this node may write to it. Call it only after all imported data is
    /// applied; that data is made durable first. Idempotent.
    async fn hand_over(&self) -> Result<(), ImportError>;

    /// The means to adopt the data while clients use it.
    fn live(&self) -> Option<&dyn LiveSource> {
        None
    }
}

/// The result of a dry run.
#[derive(Clone, Debug, Default)]
pub struct ImportSurvey {
    /// The keys that can be adopted.
    pub keys: u64,
    /// Their approximate size in the log.
    pub bytes: u64,
    /// What prevents the adoption, one sentence per key.
    pub obstacles: Vec<String>,
}

/// Why an adoption failed.
#[derive(Clone, Debug, thiserror::Error)]
pub enum ImportError {
    /// Kiwi is unreachable.
    #[error("the storage does not answer: {0}")]
    Unreachable(String),
    /// There is nothing that could be adopted, or not in its present state.
    #[error("{0}")]
    NothingToImport(String),
    /// Another client is writing to the storage.
    #[error("{0}; stop all writers and retry")]
    Changed(String),
    /// A key cannot be read completely.
    #[error("key '{key}': {reason}")]
    Unreadable {
        /// The key.
        key: String,
        /// The cause.
        reason: String,
    },
    /// Keys that cannot be adopted, one sentence each.
    #[error("nothing was loaded: {}", .0.join("; "))]
    Obstacles(Vec<String>),
    /// The local index failed.
    #[error(transparent)]
    Index(#[from] StorageError),
    /// The receiver of the data was dropped.
    #[error("it was aborted")]
    BrokenOff,
}

/// A chunk of adopted data. The chunks of a key arrive in order, starting with [`Op::New`].
#[derive(Clone, Debug, PartialEq)]
pub enum Op {
    /// Deletes any existing value of the key.
    New(Bytes),
    /// Bytes of a string at an offset, which equals the length loaded so far.
    Piece(Bytes, u64, Bytes),
    /// Fields of a hash, each followed by its value.
    Fields(Bytes, Vec<Bytes>),
    /// Members of a set.
    Members(Bytes, Vec<Bytes>),
    /// Members of a sorted set, each with its score.
    Scores(Bytes, Vec<(Bytes, f64)>),
    /// Elements to append to a list.
    Elements(Bytes, Vec<Bytes>),
    /// Elements of a vector set, each followed by its components as little-endian 32-bit floats.
    Vectors(Bytes, Vec<Bytes>),
    /// The key's expiry time in Unix milliseconds. Always the last chunk, because the key may then expire.
    Deadline(Bytes, u64),
}

impl Op {
    /// The approximate size in the log, in bytes.
    pub fn size(&self) -> usize {
        let all = |values: &[Bytes]| values.iter().map(|value| value.len() + 4).sum::<usize>();
        32 + match self {
            Self::New(key) | Self::Deadline(key, _) => key.len(),
            Self::Piece(key, _, bytes) => key.len() + bytes.len(),
            Self::Fields(key, values)
            | Self::Members(key, values)
            | Self::Elements(key, values)
            | Self::Vectors(key, values) => key.len() + all(values),
            Self::Scores(key, members) => {
                key.len() + members.iter().map(|(member, _)| member.len() + 16).sum::<usize>()
            }
        }
    }

    /// Appends the encoded chunk: tag, key, argument count and arguments.
    pub fn push<'a>(&'a self, args: &mut Vec<Cow<'a, [u8]>>) {
        let number = |value: u64| Cow::<[u8]>::Owned(value.to_be_bytes().to_vec());
        let all = |values: &'a [Bytes]| values.iter().map(|value| Cow::Borrowed(&value[..])).collect();
        let (tag, key, rest): (&[u8], _, Vec<Cow<'a, [u8]>>) = match self {
            Self::New(key) => (b"new", key, Vec::new()),
            Self::Piece(key, offset, bytes) => (b"string", key, vec![number(*offset), Cow::Borrowed(bytes)]),
            Self::Fields(key, values) => (b"hash", key, all(values)),
            Self::Members(key, values) => (b"set", key, all(values)),
            Self::Scores(key, members) => {
                let pair =
                    |(member, score): &'a (Bytes, f64)| [Cow::Borrowed(&member[..]), number(score.to_bits())];
                (b"zset", key, members.iter().flat_map(pair).collect())
            }
            Self::Elements(key, values) => (b"list", key, all(values)),
            Self::Vectors(key, values) => (b"vectors", key, all(values)),
            Self::Deadline(key, at) => (b"deadline", key, vec![number(*at)]),
        };
        args.extend([Cow::Borrowed(tag), Cow::Borrowed(&key[..]), number(rest.len() as u64)]);
        args.extend(rest);
    }
}
