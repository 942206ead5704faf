//! Peer messages about blocked clients.

use adapter::DatabaseKey;
use adapter::keyspace::Kind;
use bytes::Bytes;
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};

use super::barrier::KeyHash;

/// A request to another member.
#[derive(Debug, Serialize, Deserialize)]
pub(super) enum PeerRequest {
    /// To the leader: the sender's blocked clients. The response says whether the leader's list for it is complete.
    Wait(WaiterUpdate),
    /// From the leader: these clients may pop from `key`. The response is a [`Turn`] for each.
    Turn {
        /// The process that registered the clients.
        process: u64,
        key: SentKey,
        ids: Vec<u64>,
    },
    /// To the leader: return the awaited keys, once the elements added to `keys` up to `index` are handed over.
    Handover { keys: Vec<KeyHash>, index: u64 },
}

/// The clients that blocked or unblocked on a node since its last update.
#[derive(Debug, Default, Serialize, Deserialize)]
pub(super) struct WaiterUpdate {
    /// The term of the leader that this update is addressed to.
    pub(super) term: u64,
    pub(super) process: u64,
    /// A sequence number per process. Earlier updates may arrive late.
    pub(super) number: u64,
    /// Whether `came` lists all of the node's blocked clients.
    pub(super) is_all: bool,
    pub(super) came: Vec<Registration>,
    pub(super) gone: Vec<u64>,
}

/// A blocked client.
#[derive(Debug, Serialize, Deserialize)]
pub(super) struct Registration {
    pub(super) id: u64,
    /// How long the client has been blocked, in microseconds.
    pub(super) waited_us: u64,
    pub(super) database: u8,
    pub(super) kind: Kind,
    /// For streams, the last item is the consumer group.
    pub(super) keys: Vec<Bytes>,
}

/// A database number and a key, in wire format.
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

/// The outcome of offering a key to a blocked client.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) enum Turn {
    /// The client received an element or an error.
    Served,
    /// The key had no element left. The client stays blocked.
    Missed,
    /// The client cannot pop right now, and stays blocked.
    Busy,
    /// The client is no longer blocked.
    Gone,
}

/// Postcard cannot fail on these plain types. If it did, the peer would reject the empty message.
pub(super) fn encode<T: Serialize>(value: &T) -> Bytes {
    postcard::to_vec(value).unwrap_or_default().into()
}

pub(super) fn decode<T: DeserializeOwned>(bytes: &[u8]) -> Option<T> {
    postcard::from_bytes(bytes).ok()
}
