//! Closes the cluster to writes. It then behaves as a replica without a source.

use adapter_api::batch::CommandBuffer;
use adapter_api::error::{Outcome, Stop};
use adapter_api::keyspace::following::{self, Following};
use adapter_api::keyspace::{KeyspaceMut, SHARED_STATE};
use adapter_api::{Adapter, Reply};
use bytes::Bytes;

use super::state::set_following;
use super::{IMPORTING, State, import};
use crate::command::{Call, ReadBudget, adoption};

pub(super) const NAME: &str = "raft.readonly";

/// Builds the command that closes the cluster to writes, or opens it again.
pub fn set_read_only(is_on: bool) -> CommandBuffer {
    let mut commands = CommandBuffer::default();
    commands.push_in(Some(SHARED_STATE), &[NAME.as_bytes(), if is_on { b"1" } else { b"0" }]);
    commands
}

/// Whether the local storage refuses writes, with or without a source.
pub async fn is_read_only(adapter: &dyn Adapter) -> bool {
    let call = [b"EXISTS", following::KEY].map(Bytes::from_static).into();
    adapter.read(SHARED_STATE, call, 0).await.reply == Reply::Integer(1)
}

pub(super) fn run(keyspace: &mut dyn KeyspaceMut, call: &Call<'_>, _room: &mut ReadBudget) -> Outcome<Reply> {
    if keyspace.is_loading()? {
        return Err(adoption::LOADING);
    }
    if import::is_unfinished(keyspace)? {
        return Err(Stop::text(IMPORTING));
    }
    if State::read(keyspace)?.is_some() {
        return Err(Stop::text("ERR the cluster follows another server; REPLICAOF NO ONE ends that"));
    }
    if call.arg(1) == b"1" {
        set_following(keyspace, Following::Yes)?;
    } else {
        State::remove(keyspace)?;
    }
    Ok(Reply::OK)
}
