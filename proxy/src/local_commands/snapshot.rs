//! `RAFT.SNAPSHOT`: creates a Raft snapshot so that the log can be purged, or serves a full backup in chunks to
//! `raft-proxy backup`.
//!
//! | Command | Reply |
//! |---|---|
//! | `RAFT.SNAPSHOT CREATE` | the minimum log index of the snapshot, which is built in the background |
//! | `RAFT.SNAPSHOT BEGIN` | the backup's name, and the index of the last log entry that it includes |
//! | `RAFT.SNAPSHOT READ name offset length` | up to 1 MiB (empty at the end, or if nothing is ready within a second), and the total length or nil |
//! | `RAFT.SNAPSHOT END name` | `OK`; the backup is discarded |
//!
//! A backup includes every write acknowledged before `BEGIN`, whichever node serves it. Any connection can read it
//! until the connection that started it closes.
//!
//! After `RAFT.CONSISTENCY eventual`, a node that cannot reach a quorum serves its local data. The reply to `BEGIN`
//! then has a third element, `without-quorum`, and the backup carries that label.

use adapter::command::text;
use adapter::error::Outcome;
use adapter::{Reply, Stop};
use conf::Consistency;
use raft::backup::TakeError;
use raft::handle::ChangeError;
use raft::status::Role;

use super::cluster::number;
use super::context::Context;
use super::{help, nodes};
use crate::cluster::adoption::local_state;
use crate::resp::errors::RespError;

/// Runs a subcommand.
pub(super) async fn run(context: &mut Context<'_>, name: &str, args: &[&[u8]]) -> Outcome<Reply> {
    let handle = &context.shared.handle;
    match (name, args) {
        ("help", _) => Ok(help::reply(help::RAFT_SNAPSHOT)),
        ("create", _) => {
            let status = handle.status();
            if status.role == Role::Standalone {
                return Err(nodes::failed(ChangeError::StandAlone));
            }
            handle.make_snapshot().await;
            Ok(Reply::count(status.applied))
        }
        ("begin", _) => {
            // The backup would lack the data.
            if local_state(handle).await.is_ok_and(|state| state.is_some_and(|state| !state.complete)) {
                return Err(Stop::text(
                    "LOADING the data is not adopted yet; run `raft-proxy ctl adopt` first",
                ));
            }
            let session = &mut *context.session;
            let accepts_stale =
                session.has_chosen_consistency && session.consistency == Consistency::Eventual;
            let (begun, label) = match handle.begin_backup().await {
                Err(TakeError::Read(_)) if accepts_stale => {
                    (handle.backups().begin_without_quorum().await, Some(Reply::bulk(b"without-quorum")))
                }
                begun => (begun, None),
            };
            let begun = begun.map_err(failed)?;
            session.snapshots.push(begun.hold);
            let reply = [Reply::bulk(begun.name.as_bytes()), Reply::count(begun.index)];
            Ok(Reply::Array(reply.into_iter().chain(label).collect()))
        }
        ("read", [_, _, name, offset, length]) => {
            let (offset, length) = (number(offset)?, number(length)?);
            let name = String::from_utf8_lossy(name);
            let piece = handle.backups().read(&name, offset, length).await.map_err(failed)?;
            let whole = piece.length.map_or(Reply::Null, Reply::count);
            Ok(Reply::Array(vec![Reply::Bulk(piece.bytes), whole]))
        }
        ("end", [_, _, name]) => {
            let name = String::from_utf8_lossy(name);
            handle.backups().end(&name).map_err(failed)?;
            context.session.snapshots.retain(|hold| hold.name() != name);
            Ok(Reply::OK)
        }
        _ => Err(text::unknown_subcommand("raft.snapshot", args[1])),
    }
}

fn failed(error: TakeError) -> Stop {
    error.stop()
}
