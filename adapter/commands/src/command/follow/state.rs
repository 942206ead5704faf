//! The cluster's replication sources and their positions. They are stored in sorted sets, whose reads never wait for a
//! Kiwi server.

use adapter_api::Reply;
use adapter_api::error::Outcome;
use adapter_api::keyspace::{Flow, Following, Keyspace, KeyspaceMut, Point, following};
use adapter_api::usage::{DISK_EXCEEDED, MEMORY_EXCEEDED, WORK_EXCEEDED};
use serde::{Deserialize, Serialize};

use super::{MALFORMED, decode, encode};
use crate::command::Call;
use crate::command::selection::Selection;

/// A sorted set whose only member is the encoded [`State`], with all positions and databases at 0.
const STATE: &[u8] = b"sources";
/// A sorted set that holds positions and databases as scores, because they change with every batch.
const POSITIONS: &[u8] = b"source positions";
/// A sorted set whose only member is the encoded [`Selection`]. It may be missing for the default.
const SELECTION: &[u8] = b"source selection";

/// The settings of `REPLICAOF`, apart from the addresses.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Setup {
    /// The cluster that received the command. A cluster restored from its backup must not follow.
    pub cluster_id: String,
    /// The user name for the sources; empty for `default`.
    pub user: String,
    /// The encrypted password; empty for none.
    pub sealed_password: Vec<u8>,
    /// Whether the connections use TLS.
    pub tls: bool,
}

/// The replicated `REPLICAOF` state.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct State {
    /// How to connect.
    pub setup: Setup,
    /// One server, or the primaries of a Redis Cluster.
    pub sources: Vec<Source>,
    /// A full synchronization has begun, and is not complete.
    pub is_partial: bool,
    /// The keys that are followed. It is stored apart, so that the format of the rest is that of cluster version 5.
    #[serde(skip)]
    pub selection: Selection,
}

/// A server that is followed.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Source {
    /// Its host name or IP address.
    pub host: String,
    /// Its port.
    pub port: u16,
    /// A fencing token, replaced by every change except one of position. Proposals with an older token are ignored.
    pub token: u64,
    /// The synchronization phase.
    pub phase: Phase,
    /// The connection state that the leader last reported.
    pub link: Link,
    /// The history that the offset refers to.
    pub replication_id: String,
    /// The replication offset; while loading, the number of commands that were loaded.
    pub position: u64,
    /// The database that the replication stream has selected at `position`.
    pub database: u8,
}

/// The synchronization phase of a source.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub enum Phase {
    /// No data has been loaded.
    #[default]
    Waiting,
    /// The snapshot is being loaded.
    Loading,
    /// The snapshot is loaded, and the stream is applied up to the position.
    Streaming,
}

/// The connection to a source.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub enum Link {
    /// The leader is connecting.
    #[default]
    Connecting,
    /// The leader is connected.
    Up,
    /// The connection failed for this reason, and the leader retries.
    Down(String),
    /// The source has sent something that cannot be applied. Only the operator resumes, or a higher limit.
    Stopped(String),
}

impl Source {
    /// `host:port`
    pub fn address(&self) -> String {
        let Self { host, port, .. } = self;
        if host.contains(':') { format!("[{host}]:{port}") } else { format!("{host}:{port}") }
    }

    /// The applied replication offset; `None` until the snapshot is loaded.
    pub fn offset(&self) -> Option<u64> {
        (self.phase == Phase::Streaming).then_some(self.position)
    }

    /// Whether replication has stopped at a command that exceeds a limit.
    pub fn is_over_limit(&self) -> bool {
        let Link::Stopped(reason) = &self.link else { return false };
        [MEMORY_EXCEEDED, WORK_EXCEEDED, DISK_EXCEEDED].iter().any(|error| reason.ends_with(error))
    }

    /// Describes where and why replication stopped, if it did.
    pub fn stoppage(&self) -> Option<String> {
        let Link::Stopped(reason) = &self.link else { return None };
        Some(match self.offset() {
            Some(offset) => format!("following {} stopped at offset {offset}: {reason}", self.address()),
            None => format!("following {} stopped before its data was loaded: {reason}", self.address()),
        })
    }
}

/// The members of [`POSITIONS`] for a source's position and database.
fn position_members(index: usize) -> [String; 2] {
    [format!("{index} position"), format!("{index} database")]
}

/// The members of a sorted set, with their scores.
pub(super) fn members(keyspace: &dyn Keyspace, key: &[u8]) -> Outcome<Vec<(Vec<u8>, f64)>> {
    let mut members = Vec::new();
    keyspace.zset_visit(key, Point(0), &mut |_, member, score| {
        members.push((member.to_vec(), score));
        Flow::Continue(())
    })?;
    Ok(members)
}

pub(super) fn set_following(keyspace: &mut dyn KeyspaceMut, following: Following) -> Outcome<()> {
    keyspace.zset_put(following::KEY, b"", f64::from(following as u8))?;
    keyspace.note_following(following);
    Ok(())
}

pub(super) fn only_member<T: serde::de::DeserializeOwned>(
    keyspace: &dyn Keyspace,
    key: &[u8],
) -> Outcome<Option<T>> {
    let mut found = None;
    keyspace.zset_visit(key, Point(0), &mut |_, member, _| {
        found = Some(decode(member));
        Flow::Break(())
    })?;
    found.transpose()
}

impl State {
    /// Reads the state from the selected database.
    pub(super) fn read(keyspace: &dyn Keyspace) -> Outcome<Option<Self>> {
        if keyspace.following()? == Following::No {
            return Ok(None);
        }
        let Some(mut state) = only_member::<Self>(keyspace, STATE)? else { return Ok(None) };
        state.selection = only_member(keyspace, SELECTION)?.unwrap_or_default();
        for (index, source) in state.sources.iter_mut().enumerate() {
            let score = |member: &str| keyspace.zset_score(POSITIONS, member.as_bytes())?.ok_or(MALFORMED);
            let [position, database] = position_members(index);
            (source.position, source.database) = (score(&position)? as u64, score(&database)? as u8);
        }
        Ok(Some(state))
    }

    /// Stores the state, replacing `before`.
    pub(super) fn write(&self, keyspace: &mut dyn KeyspaceMut, before: Option<&Self>) -> Outcome<()> {
        let (old, new) = (before.map(Self::without_positions), self.without_positions());
        if old.as_ref() != Some(&new) {
            keyspace.remove(STATE)?;
            keyspace.zset_put(STATE, &encode(&new), 0.0)?;
            if old.map(|old| old.selection).unwrap_or_default() != self.selection {
                keyspace.remove(SELECTION)?;
                keyspace.zset_put(SELECTION, &encode(&self.selection), 0.0)?;
            }
            set_following(keyspace, if self.is_partial { Following::Loading } else { Following::Yes })?;
        }
        for (index, source) in self.sources.iter().enumerate() {
            let [position, database] = position_members(index);
            // Offsets are far below 2^53.
            keyspace.zset_put(POSITIONS, position.as_bytes(), source.position as f64)?;
            keyspace.zset_put(POSITIONS, database.as_bytes(), source.database.into())?;
        }
        Ok(())
    }

    pub(super) fn remove(keyspace: &mut dyn KeyspaceMut) -> Outcome<()> {
        for key in [STATE, POSITIONS, SELECTION, following::KEY] {
            keyspace.remove(key)?;
        }
        keyspace.note_following(Following::No);
        Ok(())
    }

    fn without_positions(&self) -> Self {
        let mut state = self.clone();
        state.sources.iter_mut().for_each(|source| (source.position, source.database) = (0, 0));
        state
    }
}

/// `raft.sources`
pub(super) fn reply(keyspace: &dyn Keyspace, _call: &Call<'_>) -> Outcome<Reply> {
    Ok(State::read(keyspace)?
        .map_or(Reply::Null, |state| Reply::Bulk(encode(&(&state, &state.selection)).into())))
}
