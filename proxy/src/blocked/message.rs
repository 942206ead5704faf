//! What the nodes tell each other of clients that wait.

use adapter::DatabaseKey;
use adapter::keyspace::Kind;
use bytes::Bytes;
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};

use super::barrier::KeyHash;

/// A question to another member.
#[derive(Debug, Serialize, Deserialize)]
pub(super) enum Question {
    /// To the leader: who waits at the sender. The answer is whether it knows now of all who wait there.
    Wait(News),
    /// From the leader: it is these clients' turn to take something from a key. The answer is a [`Turn`] for each.
    Turn {
        /// The process that has said that they wait.
        process: u64,
        key: SentKey,
        ids: Vec<u64>,
    },
    /// To the leader: answer with the awaited keys, once what the log up to `index` added to `keys` is handed over.
    Handover { keys: Vec<KeyHash>, index: u64 },
}

/// Who has come to wait at a node, and who waits no longer.
#[derive(Debug, Default, Serialize, Deserialize)]
pub(super) struct News {
    /// The leader's that is told.
    pub(super) term: u64,
    pub(super) process: u64,
    /// Greater than that of the process's earlier news, which may arrive late.
    pub(super) number: u64,
    /// Nobody else waits there.
    pub(super) is_all: bool,
    pub(super) came: Vec<Registration>,
    pub(super) gone: Vec<u64>,
}

/// A client that waits.
#[derive(Debug, Serialize, Deserialize)]
pub(super) struct Registration {
    pub(super) id: u64,
    /// For how long already, microseconds.
    pub(super) waited_us: u64,
    pub(super) database: u8,
    pub(super) kind: Kind,
    /// Of a stream, the group that reads it comes last.
    pub(super) keys: Vec<Bytes>,
}

/// A key of a database.
#[derive(Debug, Serialize, Deserialize)]
pub(super) struct SentKey(u8, Bytes);

impl From<&DatabaseKey> for SentKey {
    fn from(key: &DatabaseKey) -> Self {
        Self(key.database, key.key.clone())
    }
}

impl From<SentKey> for DatabaseKey {
    fn from(SentKey(database, key): SentKey) -> Self {
        Self { database, key }
    }
}

/// What became of a client's turn.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) enum Turn {
    /// It has what it waited for, or an error.
    Served,
    /// There was nothing any more. It still waits.
    Missed,
    /// It cannot take anything now, and still waits.
    Busy,
    /// It does not wait any more.
    Gone,
}

/// These types are plain data, for which postcard has no errors; were there one, the peer would refuse the answer.
pub(super) fn encode<T: Serialize>(value: &T) -> Bytes {
    postcard::to_stdvec(value).unwrap_or_default().into()
}

pub(super) fn decode<T: DeserializeOwned>(bytes: &[u8]) -> Option<T> {
    postcard::from_bytes(bytes).ok()
}
