//! Cluster administration commands on the Redis port.

use std::time::Duration;

use adapter::command::{arg, follow, text};
use adapter::error::Outcome;
use adapter::{FactValue, Reply, Stop};
use conf::Consistency;
use raft::handle::Change;
use raft::status::{NodeStatus, Role};

use super::context::Context;
use super::{help, nodes};
use crate::cluster::adoption;
use crate::conditions::Verdict;
use crate::resp::errors::RespError;

/// Runs a subcommand of `RAFT.CLUSTER`.
pub(super) async fn run(context: &Context<'_>, name: &str, args: &[&[u8]]) -> Outcome<Reply> {
    match (name, &args[2..]) {
        ("help", _) => Ok(help::reply(help::RAFT_CLUSTER)),
        ("init", [adopt, rest @ ..]) if arg::is(adopt, "adopt") => init_adopt(context, rest).await,
        ("init", []) => init(context, None).await,
        ("init", [id]) => init(context, Some(cluster_id(id)?)).await,
        ("join", seeds) => {
            let seeds: Vec<String> = seeds.iter().map(|seed| nodes::seed(seed)).collect::<Outcome<_>>()?;
            context.shared.handle.join_cluster(seeds).await.map_err(nodes::failed)?;
            Ok(Reply::OK)
        }
        ("readonly", [mode]) if arg::is(mode, "on") || arg::is(mode, "off") => {
            set_read_only(context, arg::is(mode, "on")).await
        }
        ("version", []) => Ok(version(context).await),
        ("version", [finalize]) if arg::is(finalize, "finalize") => {
            let version = context.shared.handle.finalize_version().await.map_err(nodes::failed)?;
            Ok(Reply::Status(format!("OK {version}").into()))
        }
        ("leave", rest) => {
            let (id, force) = (context.shared.handle.status().id, nodes::force(rest)?);
            let change = Change::Remove { id, force };
            context.shared.handle.change_membership(change).await.map_err(nodes::failed)?;
            Ok(Reply::OK)
        }
        _ => Err(text::SYNTAX),
    }
}

/// `RAFT.CLUSTER INIT [cluster-id]`: creates a cluster with this node as its first member. Statically configured
/// members bootstrap without it.
async fn init(context: &Context<'_>, id: Option<String>) -> Outcome<Reply> {
    let shared = context.shared;
    let status = shared.handle.status();
    let is_manual = shared.reloader.live().load().cluster.size == 0;
    let is_new = is_manual && status.cluster_id.is_empty() && status.role != Role::Standalone;
    if let Some(objection) = shared.reloader.objection().filter(|_| is_new) {
        return Err(Stop::say(format!("ERR {objection}")));
    }
    let pending = shared.users.pending().filter(|_| is_new);
    let record = |is_founding| {
        let recorded = pending.as_ref().map_or(Ok(()), |pending| pending.set_founding(is_founding));
        recorded.map_err(|error| Stop::say(format!("ERR the data directory cannot be written: {error}")))
    };
    record(true)?;
    let id = match shared.handle.init_cluster(id).await {
        Ok(id) => id,
        Err(error) => {
            // After a timeout the cluster may still come to exist.
            if shared.handle.status().cluster_id.is_empty() {
                record(false)?;
            }
            return Err(nodes::failed(error));
        }
    };
    if pending.is_some() {
        // Commit the initial users before other nodes join. On failure the node retries, and serves no data meanwhile.
        let _ = shared.users.learn().await;
    }
    Ok(Reply::Status(format!("OK {id}").into()))
}

/// `RAFT.CLUSTER VERSION`: the active and the newest supported cluster version, for this node and each reachable
/// member. `RAFT.CLUSTER VERSION FINALIZE` raises the former to the latter.
async fn version(context: &Context<'_>) -> Reply {
    let text = |text: &str| Reply::bulk(text.as_bytes());
    let (status, members) = (context.shared.handle.status(), context.shared.handle.members().await);
    let members = members.iter().map(|member| {
        let node = member.node.as_ref();
        let number =
            |of: fn(&NodeStatus) -> u16| node.map_or(Reply::Null, |node| Reply::count(of(node).into()));
        Reply::Map(vec![
            (text("id"), Reply::count(member.id)),
            (text("program"), node.map_or(Reply::Null, |node| text(&node.program))),
            (text("version"), number(|node| node.cluster_version)),
            (text("newest"), number(|node| node.newest_version)),
        ])
    });
    Reply::Map(vec![
        (text("version"), Reply::count(status.cluster_version.into())),
        (text("newest"), Reply::count(status.newest_version.into())),
        (text("members"), Reply::Array(members.collect())),
    ])
}

/// Validates an id by the rules of the `cluster.id` option.
fn cluster_id(given: &[u8]) -> Outcome<String> {
    let mut config = conf::ClusterConfig::default();
    let option = conf::options::find("cluster", "id");
    let set =
        std::str::from_utf8(given).ok().zip(option).map(|(text, option)| (option.set)(&mut config, text));
    match set {
        Some(Ok(())) if !config.cluster.id.is_empty() => Ok(config.cluster.id),
        _ => Err(Stop::text("ERR invalid cluster id: use up to 64 letters, digits, - and _")),
    }
}

/// `RAFT.CLUSTER INIT ADOPT [ABORT | DRYRUN | MAXPAUSE ms]`: imports the existing data of this node's storage.
async fn init_adopt(context: &Context<'_>, rest: &[&[u8]]) -> Outcome<Reply> {
    let (shared, handle) = (context.shared, &context.shared.handle);
    let (failed, mut limits) = (|error| Stop::say(format!("ERR {error}")), adoption::Limits::of(shared));
    match rest {
        [] => {}
        [word] if arg::is(word, "abort") => {
            return shared.adoption.abort(handle).await.map(|()| Reply::OK).map_err(failed);
        }
        [word] if arg::is(word, "dryrun") => {
            shared.adoption.check_node(handle).await.map_err(failed)?;
            return adoption::dry_run(handle, limits).await.map_err(failed);
        }
        [word, ms] if arg::is(word, "maxpause") => limits.max_pause = Duration::from_millis(number(ms)?),
        _ => return Err(text::SYNTAX),
    }
    if !adoption::PAUSES.contains(&limits.max_pause) {
        return Err(Stop::text("ERR MAXPAUSE must be 100 to 3600000 milliseconds"));
    }
    let status = handle.status();
    if status.role != Role::Standalone && status.cluster_id.is_empty() {
        init(context, None).await?;
    }
    handle.read_barrier(Consistency::Linearizable, 0).await.map_err(|error| error.stop())?;
    shared.adoption.check_node(handle).await.map_err(failed)?;
    shared.adoption.run(handle, limits).await.map_err(failed)?;
    Ok(Reply::Status(format!("OK {}", handle.status().cluster_id).trim_end().to_owned().into()))
}

/// `RAFT.CLUSTER READONLY ON | OFF`
pub(super) async fn set_read_only(context: &Context<'_>, is_on: bool) -> Outcome<Reply> {
    let handle = &context.shared.handle;
    let mut committed = handle.propose(follow::set_read_only(is_on)).await.map_err(|error| error.stop())?;
    handle.read_barrier(Consistency::Session, committed.index).await.map_err(|error| error.stop())?;
    Ok(committed.replies.pop().unwrap_or(Reply::OK))
}

/// `RAFT.STATUS`: the status of all members, as JSON.
pub(super) async fn status(context: &Context<'_>, options: &[&[u8]]) -> Outcome<Reply> {
    let (shared, handle) = (context.shared, &context.shared.handle);
    let json = match options {
        [] => serde_json::to_vec(&handle.members().await),
        [option] if arg::is(option, "adoption") => serde_json::to_vec(&shared.adoption.reports(handle).await),
        [option] if option.eq_ignore_ascii_case(b"conditions") => {
            serde_json::to_vec(&Verdict::with_contents(shared, handle.members().await).await)
        }
        _ => return Err(adapter::command::text::wrong_arity("raft.status")),
    };
    let json = json.map_err(|error| Stop::say(format!("ERR {error}")))?;
    Ok(Reply::Bulk(json.into()))
}

/// `RAFT.BACKEND`: the kind, state and limits of this node's storage.
pub(super) fn backend(context: &Context<'_>) -> Reply {
    let field = |name: &str| Reply::Bulk(name.to_owned().into());
    let kind = context.shared.handle.status().storage_kind;
    let mut fields = vec![(field("kind"), Reply::Bulk(kind.into()))];
    fields.extend(context.shared.handle.adapter().facts().into_iter().map(|fact| {
        let value = match fact.value {
            FactValue::Text(text) => Reply::Bulk(text.into()),
            FactValue::Count(number) | FactValue::Level(number) => Reply::count(number),
        };
        (field(fact.name), value)
    }));
    Reply::Map(fields)
}

/// `RAFT.DIGEST`: this node's applied index and the digest of its data, as 32 hexadecimal digits. No read barrier is
/// needed, because nodes are compared at equal indices. `AT index` waits for exactly that index, so that nodes can be
/// compared under write load.
pub(super) async fn digest(context: &Context<'_>, args: &[&[u8]]) -> Outcome<Reply> {
    let handle = &context.shared.handle;
    let (index, digest) = match args {
        [_] => {
            let (position, digest) = handle.adapter().digest().await?;
            (position.index, digest)
        }
        [_, at, index] if arg::is(at, "at") => {
            let index = number(index)?;
            (index, handle.digest_at(index).await.map_err(|error| error.stop())?)
        }
        _ => return Err(text::SYNTAX),
    };
    Ok(Reply::Array(vec![Reply::count(index), Reply::Bulk(digest.to_string().into())]))
}

/// Parses a non-negative index, offset or length.
pub(super) fn number(given: &[u8]) -> Outcome<u64> {
    u64::try_from(arg::int(given)?).map_err(|_| text::NOT_INTEGER)
}
