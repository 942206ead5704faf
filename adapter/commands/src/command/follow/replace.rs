//! Replaces a key that a source has not replicated correctly.

use adapter_api::error::{Outcome, Stop};
use adapter_api::keyspace::{KeyspaceMut, MAX_DATABASES, Replay, SHARED_STATE};
use adapter_api::{CommandBuffer, Reply};

use super::{State, replay};
use crate::command::{self, Call, ReadBudget, text};

pub(super) const NAME: &str = "raft.replacekey";

/// The command that restores a key from an expiry time and a payload, or deletes it if `value` is empty.
pub fn replacement(database: u8, key: &[u8], value: &[&[u8]]) -> CommandBuffer {
    let mut commands = CommandBuffer::default();
    commands.push_in(Some(SHARED_STATE), &[&[NAME.as_bytes(), &[database], key], value].concat());
    commands
}

/// `raft.replacekey database-byte key [unix-time-milliseconds serialized-value]`
pub(super) fn run(keyspace: &mut dyn KeyspaceMut, call: &Call<'_>, room: &mut ReadBudget) -> Outcome<Reply> {
    let (database, args): (u8, &[&[u8]]) = match *call.from(1) {
        [&[database @ 0..MAX_DATABASES], key] => (database, &[b"DEL", key]),
        [&[database @ 0..MAX_DATABASES], key, time, payload] => {
            (database, &[b"RESTORE", key, time, payload, b"REPLACE", b"ABSTTL"])
        }
        _ => return Err(text::SYNTAX),
    };
    if State::read(keyspace)?.is_none_or(|state| state.is_partial) {
        return Err(Stop::text("ERR the cluster has no complete copy of a source"));
    }
    replay::check(args).map_err(|reason| Stop::say(format!("ERR {reason}")))?;
    replay::replaying(keyspace, |keyspace| {
        keyspace.set_replay(Some(Replay::Epoch));
        command::run_in_entry(keyspace, Some(database), args, call.seed, room)
    })
}
