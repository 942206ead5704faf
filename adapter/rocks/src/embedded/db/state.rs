//! The state record, written with every commit: position, clock, and counts.

use std::sync::Arc;

use adapter_api::shard::Ownership;
use adapter_api::{Applied, Position};
use bytes::Bytes;

use crate::embedded::db::databases::Databases;
use crate::embedded::db::schema::take_u64;
use crate::legacy::state as legacy;

/// The format of everything stored, with [extended records](crate::embedded::db::record), packed collections and trees.
/// Written from cluster version 5 on. Later formats are refused.
pub(crate) const FORMAT_EXTENDED: u32 = 4;
pub(crate) const STATE_KEY: &[u8] = b"state";
/// The versions of content that is written ahead of its command ([`staging`](crate::embedded::staging)).
pub(crate) const STAGED_KEY: &[u8] = b"staged";

/// The state record.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct State {
    /// The position and the clock of the data.
    pub(crate) applied: Applied,
    /// The next content version; none at or above it is in use.
    pub(crate) next_version: u64,
    /// The id and key counts of each database.
    pub(crate) databases: Databases,
    /// Whether the store is in [`FORMAT_EXTENDED`].
    pub(crate) is_extended: bool,
    /// The sum of the [weights](crate::embedded::db::record::Record::weight) of all keys; meaningful once the store is
    /// extended. Older content counts with the size that it had on disk then.
    pub(crate) live_bytes: u64,
    /// A copy of the ownership record, which is stored as content and not here.
    pub(crate) ownership: Option<Arc<Ownership>>,
}

impl State {
    pub(crate) fn encode(&self) -> Vec<u8> {
        let format = if self.is_extended { FORMAT_EXTENDED } else { legacy::format_for(&self.databases) };
        let mut out = format.to_be_bytes().to_vec();
        let Applied { position, now_ms } = &self.applied;
        for number in [position.index, *now_ms, self.next_version] {
            out.extend_from_slice(&number.to_be_bytes());
        }
        if self.is_extended {
            self.databases.encode(&mut out);
            out.extend_from_slice(&self.live_bytes.to_be_bytes());
        } else {
            legacy::encode_databases(&self.databases, &mut out);
        }
        out.extend_from_slice(&position.mark);
        out
    }

    /// Decodes the record; none if it is truncated. Check [`State::format`] first.
    pub(crate) fn decode(bytes: &[u8]) -> Option<Self> {
        let mut rest = bytes.get(4..)?;
        let index = take_u64(&mut rest)?;
        let now_ms = take_u64(&mut rest)?;
        let next_version = take_u64(&mut rest)?;
        let (is_extended, databases, live_bytes) = match Self::format(bytes)? {
            FORMAT_EXTENDED => (true, Databases::decode(&mut rest)?, take_u64(&mut rest)?),
            older => (false, legacy::decode_databases(older, &mut rest)?, 0),
        };
        let position = Position { index, mark: Bytes::copy_from_slice(rest) };
        Some(Self {
            applied: Applied { position, now_ms },
            next_version,
            databases,
            is_extended,
            live_bytes,
            ownership: None,
        })
    }

    pub(crate) fn format(bytes: &[u8]) -> Option<u32> {
        bytes.first_chunk().map(|format| u32::from_be_bytes(*format))
    }
}
