//! Sends clients' commands to the storage whose data is not adopted yet.

use std::time::{Duration, Instant};

use adapter::command::adoption::{LOADING, not_yet};
use adapter::{Relayed, Reply};
use bytes::Bytes;
use conf::Consistency;
use raft::proxies::Unanswered;
use raft::types::NodeId;
use raft::{Handle, ProposeError};
use tokio::sync::Semaphore;

use super::gate::Route;
use super::reply_types;
use crate::cluster::respondent::{Topic, question};
use crate::resp::errors::RespError;
use crate::shared::Shared;

const RETRY: Duration = Duration::from_millis(20);
/// Each command takes one of the connections that the source allows a member, and Raft needs some too.
static CONNECTIONS: Semaphore = Semaphore::const_new(96);

/// What a command needs from the storage.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Access {
    Read,
    Write,
    /// Only the cluster has this command or feature.
    Unsupported(&'static str),
}

/// Answers a command, unless the cluster is to run it.
pub(crate) async fn answer(shared: &Shared, access: Access, args: &[&[u8]]) -> Option<Reply> {
    let (handle, gate, mut since) = (&shared.handle, &shared.adoption.gate, Instant::now());
    loop {
        let route = gate.route(handle).await?;
        if route == Route::Cluster {
            gate.open();
            return None;
        }
        if let Err(error) = handle.read_barrier(Consistency::Eventual, 0).await {
            return Some(error.reply());
        }
        let reason = match (route.clone(), access) {
            (Route::Source(_), Access::Unsupported(what)) => {
                // This node may merely be behind the switch.
                let is_current = handle.read_barrier(Consistency::Linearizable, 0).await.is_ok();
                if is_current && gate.route(handle).await? != route {
                    continue;
                }
                return Some(not_yet(what));
            }
            (Route::Source(node), _) => {
                match send(shared, node, args).await {
                    Relayed::Reply(reply) => return Some(reply_types::restore(args, reply)),
                    Relayed::Held => since = Instant::now(),
                    Relayed::NotRun => {}
                    _ if access == Access::Read => {}
                    _ => return Some(ProposeError::Unknown.reply()),
                }
                format!("the data is not replicated yet, and node {node} or its storage is unavailable")
            }
            (Route::Blocked(reason), _) => reason,
            _ => "the storages are being checked for existing data".to_owned(),
        };
        if since.elapsed() >= shared.config.load().raft.request_timeout {
            return Some(Reply::Error(format!("LOADING {reason}").into()));
        }
        tokio::time::sleep(RETRY).await;
    }
}

/// Whether clients' writes go to a single storage, so that no other node has them.
pub(crate) async fn is_active(shared: &Shared) -> bool {
    let gate = &shared.adoption.gate;
    !gate.is_open() && matches!(gate.route(&shared.handle).await, Some(Route::Source(_)))
}

async fn send(shared: &Shared, node: NodeId, args: &[&[u8]]) -> Relayed {
    let (handle, encoded) = (&shared.handle, postcard::to_vec(args).unwrap_or_default());
    tracing::debug!(node, "a command is relayed to the storage that has the data");
    if node == handle.status().id {
        return run_here(handle, &encoded).await;
    }
    let (_permit, config) = (CONNECTIONS.acquire().await, shared.config.load_full());
    match handle
        .ask(node, question(Topic::Relay, &encoded), config.storage.timeout + config.raft.request_timeout)
        .await
    {
        Ok(answer) => postcard::from_bytes(&answer).unwrap_or(Relayed::Unknown),
        Err(Unanswered::NotSent) => Relayed::NotRun,
        Err(Unanswered::Unknown) => Relayed::Unknown,
    }
}

/// Runs an encoded command on this node's storage.
pub(crate) async fn run_here(handle: &Handle, encoded: &[u8]) -> Relayed {
    let import = handle.adapter().import_source();
    match (import.as_ref().and_then(|import| import.live()), postcard::from_bytes::<Vec<Bytes>>(encoded)) {
        (Some(live), Ok(args)) => live.relay(args).await,
        _ => Relayed::Reply(LOADING.into()),
    }
}
