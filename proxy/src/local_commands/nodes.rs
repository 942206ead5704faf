//! RAFT.NODE and RAFT.TRANSFER_LEADER: membership changes and leadership transfer. Any node accepts them.
//!
//! | call | reply |
//! |---|---|
//! | `RAFT.NODE ADD id addr:port [FORCE]` | the node's id (given, or allocated for 0) and the cluster's id; the node is a learner, and becomes a voter when it has caught up. Without FORCE, a node with the cluster secret must be at the address |
//! | `RAFT.NODE REMOVE id [FORCE]` | `OK` once the node is removed |
//! | `RAFT.NODE REPLACE id new-id addr:port [FORCE]` | the new node's id and the cluster's id, once the new node is a voter and the old one is removed |
//! | `RAFT.NODE PROMOTE id` | `OK` once the node is a voter |
//! | `RAFT.NODE DEMOTE id [FORCE]` | `OK` once the node is a learner |
//! | `RAFT.NODE DETACH [seconds] [DRYRUN] [EXPORT]` | a map of what is on this node's storage server and what was exported, when the cluster is closed to writes and that server is usable on its own |
//! | `RAFT.NODE REBUILD source-id` | `OK` when this node has begun to replace its data with the source's |
//! | `RAFT.NODE VOID position [FORCE]` | a map of the voided position, the node and path of the saved command, and the absent members |
//! | `RAFT.NODE RETRY` | `OK` when this parked node is about to try its entry again |
//! | `RAFT.NODE COMPACT` | `OK` once this node's files are compacted |
//! | `RAFT.NODE LIST` | a map for each member: its id, addresses, health and links to the other members |
//! | `RAFT.TRANSFER_LEADER [id]` | `OK` once the target is the leader |

use std::time::Duration;

use adapter::command::{arg, follow, text};
use adapter::error::Outcome;
use adapter::shard::State;
use adapter::{DetachOptions, Detached, Reply, Stop};
use conf::Consistency;
use conf::MAX_NODE_ID;
use raft::handle::{Change, ChangeError};
use raft::health::HealthView;
use raft::status::MemberStatus;

use super::context::Context;
use super::{cluster, help};
use crate::resp::errors::RespError;

/// `RAFT.NODE DETACH`
async fn detach(context: &Context<'_>, rest: &[&[u8]]) -> Outcome<Reply> {
    let (options, handle) = (detach_options(rest)?, &context.shared.handle);
    let failed = |reason: String| Stop::say(format!("ERR cannot detach: {reason}"));
    handle.read_barrier(Consistency::Linearizable, 0).await.map_err(|error| error.stop())?;
    if follow::read(handle.adapter()).await?.is_some() {
        return Err(failed("the cluster follows another server; REPLICAOF NO ONE ends that".to_owned()));
    }
    if handle.adapter().ownership().is_some_and(|record| record.state != State::Idle) {
        return Err(failed("the shard takes part in a move".to_owned()));
    }
    if options.is_dry_run || !follow::is_read_only(handle.adapter()).await {
        let checked =
            handle.adapter().detach(DetachOptions { is_dry_run: true, ..options }).await.map_err(failed)?;
        if options.is_dry_run {
            return Ok(describe_detached(checked));
        }
    }
    // Once this node has applied that, it has every acknowledged write.
    if let Reply::Error(text) = cluster::set_read_only(context, true).await? {
        return Err(Stop::Error(text));
    }
    let detached = handle.adapter().detach(options).await;
    let closed = "the cluster refuses writes until `raft-proxy ctl read-only off`";
    detached.map(describe_detached).map_err(|reason| failed(format!("{reason}; {closed}")))
}

fn detach_options(rest: &[&[u8]]) -> Outcome<DetachOptions> {
    let mut options =
        DetachOptions { drain_timeout: Duration::from_secs(60), is_dry_run: false, may_export: false };
    for (position, word) in rest.iter().enumerate() {
        if arg::is(word, "dryrun") {
            options.is_dry_run = true;
        } else if arg::is(word, "export") {
            options.may_export = true;
        } else if position == 0 {
            let seconds = arg::parse_i64(word).filter(|seconds| (1..=86_400).contains(seconds));
            let seconds = seconds.ok_or(Stop::text("ERR the timeout must be 1 to 86400 seconds"))?;
            options.drain_timeout = Duration::from_secs(seconds.unsigned_abs());
        } else {
            return Err(text::SYNTAX);
        }
    }
    Ok(options)
}

fn describe_detached(detached: Detached) -> Reply {
    let text = |text: &str| Reply::bulk(text.as_bytes());
    Reply::Map(vec![
        (text("index"), Reply::count(detached.index)),
        (text("keys"), Reply::count(detached.keys)),
        (text("verified"), Reply::count(detached.is_verified.into())),
        (text("expiring_keys"), Reply::count(detached.expiring_keys)),
        (text("exported_keys"), Reply::count(detached.exported_keys)),
        (text("exports"), Reply::Array(detached.exports.iter().map(|export| text(export)).collect())),
        (text("export_path"), detached.export_path.map_or(Reply::Null, |path| text(&path.to_string_lossy()))),
    ])
}

/// `RAFT.NODE VOID`
async fn void(context: &Context<'_>, position: &[u8], force: bool) -> Outcome<Reply> {
    let target = std::str::from_utf8(position).ok().and_then(|position| position.parse().ok());
    let target = target.ok_or(Stop::text("ERR the position must be INDEX, INDEX:NUMBER or INDEX:all"))?;
    let voided = context.shared.handle.void(target, force).await.map_err(failed)?;
    let text = |text: &str| Reply::bulk(text.as_bytes());
    Ok(Reply::Map(vec![
        (text("position"), text(&voided.void.to_string())),
        (text("node"), Reply::count(voided.node)),
        (text("path"), text(&voided.path)),
        (text("absent"), Reply::Array(voided.absent.into_iter().map(Reply::count).collect())),
    ]))
}

/// Runs a subcommand of `RAFT.NODE`.
pub(super) async fn run(context: &Context<'_>, name: &str, args: &[&[u8]]) -> Outcome<Reply> {
    let answers_ids = matches!(name, "add" | "replace");
    let change = match (name, &args[2..]) {
        ("help", _) => return Ok(help::reply(help::RAFT_NODE)),
        ("compact", []) => {
            let compacted = context.shared.handle.adapter().compact().await;
            return compacted
                .map(|()| Reply::OK)
                .map_err(|reason| Stop::say(format!("ERR cannot compact: {reason}")));
        }
        ("detach", rest) => return detach(context, rest).await,
        ("void", [position, rest @ ..]) => return void(context, position, force(rest)?).await,
        ("retry", []) => return context.shared.handle.retry_parked().map(|()| Reply::OK).map_err(failed),
        ("rebuild", [source]) => {
            context.shared.handle.rebuild_from(node_id(source)?).await.map_err(failed)?;
            return Ok(Reply::OK);
        }
        ("list", _) => {
            let handle = &context.shared.handle;
            let (members, health) = (handle.members().await, handle.health_view());
            return Ok(Reply::Array(members.iter().map(|member| listed(member, &health)).collect()));
        }
        ("add", [id, raft, rest @ ..]) => {
            Change::Add { id: node_id(id)?, raft: address(raft)?, fresh: false, force: force(rest)? }
        }
        ("replace", [old, new, raft, rest @ ..]) => Change::Replace {
            old: node_id(old)?,
            new: node_id(new)?,
            raft: address(raft)?,
            force: force(rest)?,
        },
        ("remove", [id, rest @ ..]) => Change::Remove { id: node_id(id)?, force: force(rest)? },
        ("demote", [id, rest @ ..]) => Change::Demote { id: node_id(id)?, force: force(rest)? },
        ("promote", [id]) => Change::Promote { id: node_id(id)? },
        _ => return Err(text::SYNTAX),
    };
    let handle = &context.shared.handle;
    let id = handle.change_membership(change).await.map_err(failed)?;
    if !answers_ids {
        return Ok(Reply::OK);
    }
    Ok(Reply::Array(vec![Reply::count(id), Reply::Bulk(handle.status().cluster_id.into())]))
}

/// `RAFT.TRANSFER_LEADER [id]`
pub(super) async fn transfer(context: &Context<'_>, args: &[&[u8]]) -> Outcome<Reply> {
    let target = match args {
        [_] => None,
        [_, id] => Some(node_id(id)?),
        _ => return Err(text::wrong_arity("raft.transfer_leader")),
    };
    context.shared.handle.transfer_leadership(target).await.map_err(failed)?;
    Ok(Reply::OK)
}

/// Parses an optional trailing `FORCE`.
pub(super) fn force(rest: &[&[u8]]) -> Outcome<bool> {
    match rest {
        [] => Ok(false),
        [word] if arg::is(word, "force") => Ok(true),
        _ => Err(text::SYNTAX),
    }
}

/// `host:port`, or the name of SRV records.
pub(super) fn seed(given: &[u8]) -> Outcome<String> {
    let given = std::str::from_utf8(given).ok().and_then(|given| conf::value::seed(given).ok());
    given.ok_or(Stop::text("ERR invalid node address"))
}

/// `host:port`.
pub(crate) fn address(given: &[u8]) -> Outcome<String> {
    let given = std::str::from_utf8(given).ok().and_then(|given| conf::value::host_port(given).ok());
    given.ok_or(Stop::text("ERR invalid node address"))
}

/// The reply for a change that was not made.
pub(super) fn failed(error: ChangeError) -> Stop {
    error.stop()
}

fn node_id(given: &[u8]) -> Outcome<u64> {
    const INVALID: Stop = Stop::text("ERR invalid node id");
    let id = arg::int(given).map_err(|_| INVALID)?;
    u64::try_from(id).ok().filter(|id| *id <= MAX_NODE_ID).ok_or(INVALID)
}

fn listed(member: &MemberStatus, health: &HealthView) -> Reply {
    let text = |text: &str| Reply::bulk(text.as_bytes());
    let node = member.node.as_ref();
    let role = node.map_or("unreachable", |node| node.role.name());
    let known = health.members.iter().find(|known| known.id == member.id);
    let links = health.links.iter().filter(|link| link.from == member.id);
    let links = links.map(|link| (text(&link.to.to_string()), text(link.state.name()))).collect();
    Reply::Map(vec![
        (text("id"), Reply::count(member.id)),
        (text("addr"), text(&member.raft)),
        (text("resp"), text(&member.resp)),
        (text("voting"), text(if member.voter { "yes" } else { "no" })),
        (text("state"), text(role)),
        (text("applied"), node.map_or(Reply::Null, |node| Reply::count(node.applied))),
        (text("health"), text(known.map_or("unknown", |known| known.state.name()))),
        (text("links"), Reply::Map(links)),
    ])
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn node_id_is_limited() {
        for n in MAX_NODE_ID - 1..=MAX_NODE_ID + 1 {
            assert_eq!(node_id(n.to_string().as_bytes()).ok(), (n <= MAX_NODE_ID).then_some(n));
        }
    }
}
