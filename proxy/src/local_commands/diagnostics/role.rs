//! `ROLE`, `FAILOVER`, and the replication state shown to Redis clients.

use adapter::command::{arg, text};
use adapter::error::Outcome;
use adapter::{Reply, Stop};
use raft::status::Role;

use crate::local_commands::context::Context;
use crate::local_commands::redis_cluster;
use crate::local_commands::sentinel::RedisRole;
use crate::resp::errors::RespError;
use crate::shared::Shared;

const NO_REPLICAS: Stop = Stop::text("ERR FAILOVER requires connected replicas.");
const BAD_TIMEOUT: Stop = Stop::text("ERR FAILOVER timeout must be greater than 0");
const NO_TARGET: Stop = Stop::text("ERR FAILOVER target HOST and PORT is not a replica.");

/// The replication id, which identifies the cluster's log. A standalone node gets a new one at each start.
pub(in crate::local_commands) fn replication_id(shared: &Shared) -> String {
    match &*shared.handle.status().cluster_id {
        "" => shared.run_id.clone(),
        cluster => redis_cluster::name(cluster, "log"),
    }
}

/// The replication offset: the applied log index, or 0 on a standalone node, like Redis without replicas.
pub(in crate::local_commands) fn replication_offset(shared: &Shared) -> u64 {
    let status = shared.handle.status();
    if status.role == Role::Standalone { 0 } else { status.applied }
}

/// `ROLE`
pub(super) fn role(context: &Context<'_>) -> Reply {
    if context.session.is_sentinel {
        let service = Reply::bulk(context.shared.config.load().listen.sentinel_service.as_bytes());
        return Reply::Array(vec![Reply::bulk(b"sentinel"), Reply::Array(vec![service])]);
    }
    let (offset, text) =
        (Reply::count(replication_offset(context.shared)), |text: &str| Reply::bulk(text.as_bytes()));
    Reply::Array(match RedisRole::of(context.shared) {
        RedisRole::Master(replicas) => {
            let replicas = replicas.into_iter().map(|node| {
                Reply::bulks(
                    [node.place.host, node.place.port.to_string(), node.applied.to_string()].map(Into::into),
                )
            });
            vec![text("master"), offset, Reply::Array(replicas.collect())]
        }
        RedisRole::Replica(Some(master)) => vec![
            text("slave"),
            text(&master.host),
            Reply::Integer(master.port.into()),
            text("connected"),
            offset,
        ],
        RedisRole::Replica(None) => {
            vec![text("slave"), text("?"), Reply::Integer(0), text("connect"), Reply::Integer(-1)]
        }
    })
}

/// `FAILOVER [TO host port [FORCE]] [ABORT] [TIMEOUT milliseconds]`: transfers leadership.
pub(super) async fn fail_over(context: &Context<'_>, args: &[&[u8]]) -> Outcome<Reply> {
    let (mut target, mut rest) = (None, &args[1..]);
    loop {
        rest = match rest {
            [] => break,
            [abort] if args.len() == 2 && arg::is(abort, "abort") => {
                return Err(Stop::text("ERR No failover in progress."));
            }
            [timeout, ms, rest @ ..] if arg::is(timeout, "timeout") => {
                if arg::int(ms)? <= 0 {
                    return Err(BAD_TIMEOUT);
                }
                rest
            }
            [to, host, port, rest @ ..] if target.is_none() && arg::is(to, "to") => {
                let host = String::from_utf8_lossy(host).into_owned();
                target = Some(format!("{host}:{}", arg::int(port)?));
                rest
            }
            [force, rest @ ..] if target.is_some() && arg::is(force, "force") => rest,
            _ => return Err(text::SYNTAX),
        };
    }
    let handle = &context.shared.handle;
    if handle.status().role == Role::Standalone {
        return Err(NO_REPLICAS);
    }
    let members = handle.members().await;
    if members.len() < 2 {
        return Err(NO_REPLICAS);
    }
    let id = match target {
        None => None,
        Some(place) => {
            let found = members.iter().find(|member| member.resp == place);
            Some(found.ok_or(NO_TARGET)?.id)
        }
    };
    handle.transfer_leadership(id).await.map_err(|error| error.stop())?;
    Ok(Reply::OK)
}

/// `RAFT.TIMEOUT_NOW`: transfers leadership to this node.
pub(super) async fn lead(context: &Context<'_>) -> Outcome<Reply> {
    let handle = &context.shared.handle;
    handle.transfer_leadership(Some(handle.status().id)).await.map_err(|error| error.stop())?;
    Ok(Reply::OK)
}
