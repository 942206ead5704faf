//! `CLUSTER`: compatibility with Redis Cluster clients and tools.
//!
//! | Module | Contents |
//! |---|---|
//! | [`map`] | the cluster as such clients see it |
//! | [`show`] | the reply formats of the topology |
//! | [`manage`] | CLUSTER MEET, FORGET, REPLICATE, FAILOVER, RESET |
//! | [`migrations`] | CLUSTER MIGRATESLOTS and its two companions |

mod manage;
pub(super) mod map;
mod migrations;
mod show;

use adapter::clock::unix_ms;
use adapter::command::arg;
use adapter::command::slot::{self, SLOTS};
use adapter::error::Outcome;
use adapter::{Reply, Stop};
use bytes::Bytes;
use conf::FailureReplies;

use super::context::Context;
use super::help;
use map::Map;
pub(super) use map::name;

/// A standalone node's reply to Redis Cluster commands.
pub(super) const DISABLED: Stop = Stop::text("ERR This instance has cluster support disabled");
const NO_MAP: Stop = Stop::text("LOADING this node is not in its cluster");
const INVALID_SLOT: Stop = Stop::text("ERR Invalid slot");
const INVALID_SLOT_OR_COUNT: Stop = Stop::text("ERR Invalid slot or number of keys");

/// `ASKING`: a move needs no `ASK`, so this only marks the client as cluster-aware.
pub(super) fn asking(context: &mut Context<'_>) -> Outcome<Reply> {
    if !context.shared.shows_cluster() {
        return Err(DISABLED);
    }
    context.session.cluster_aware = true;
    Ok(Reply::OK)
}

/// Runs a subcommand of `CLUSTER`.
pub(super) async fn run(context: &mut Context<'_>, name: &str, args: &[&[u8]]) -> Outcome<Reply> {
    if !context.shared.shows_cluster() {
        return Err(DISABLED);
    }
    if matches!(name, "slots" | "shards" | "nodes") {
        context.session.cluster_aware = true;
    }
    match name {
        "help" => Ok(help::reply(help::CLUSTER)),
        "keyslot" => Ok(Reply::Integer(i64::from(slot::of(args[2])))),
        "countkeysinslot" => count_keys(context, args).await,
        "getkeysinslot" => get_keys(context, args).await,
        "myid" => Ok(own_name(context, |id| id.to_string())),
        "myshardid" => Ok(own_name(context, |_| "shard".to_owned())),
        // Membership changes are persisted before they take effect.
        "saveconfig" => Ok(Reply::OK),
        "reset" => manage::reset(args),
        "migrateslots" => migrations::begin(context.shared, args).await,
        "getslotmigrations" => migrations::list(context.shared).await,
        "cancelslotmigrations" => migrations::cancel(context.shared).await,
        _ => with_map(context, name, args).await,
    }
}

/// The subcommands that need the map.
async fn with_map(context: &Context<'_>, name: &str, args: &[&[u8]]) -> Outcome<Reply> {
    if let ("meet", Err(stop)) | ("failover", Err(stop)) = (name, manage::check(name, args)) {
        return Err(stop);
    }
    let map = Map::look(context).await;
    let is_retryable = context.shared.config.load().listen.failure_replies == FailureReplies::Retryable;
    match name {
        // After an error a client asks the next node. node-redis would keep an empty map for good.
        "slots" | "shards" if is_retryable && map.master.is_none() => Err(NO_MAP),
        "info" => Ok(show::info(&map)),
        "nodes" => Ok(show::nodes(&map)),
        "slots" => Ok(show::slots(&map)),
        "shards" => Ok(show::shards(&map)),
        "links" => Ok(show::links(&map)),
        "replicas" | "slaves" => {
            let shard = map.shards().find(|shard| shard.find(args[2]).is_some()).unwrap_or(&map);
            match manage::find(shard, args[2])?.id {
                id if Some(id) == shard.master => Ok(show::replicas(shard)),
                _ => Err(Stop::text("ERR The specified node is not a master")),
            }
        }
        // Failure reports are not gossiped, so only this node's view counts.
        "count-failure-reports" => {
            manage::find(&map, args[2]).map(|node| Reply::Integer(i64::from(!node.is_up)))
        }
        _ => manage::run(context, &map, name, args).await,
    }
}

fn own_name(context: &Context<'_>, thing: impl Fn(u64) -> String) -> Reply {
    let status = context.shared.handle.status();
    Reply::Bulk(map::name(&status.cluster_id, &thing(status.id)).into())
}

/// `CLUSTER COUNTKEYSINSLOT slot`
async fn count_keys(context: &Context<'_>, args: &[&[u8]]) -> Outcome<Reply> {
    let slot = arg::int(args[2])?;
    if !(0..i64::from(SLOTS)).contains(&slot) {
        return Err(INVALID_SLOT);
    }
    Ok(look_into(context, &[args[2]]).await)
}

/// `CLUSTER GETKEYSINSLOT slot count`
async fn get_keys(context: &Context<'_>, args: &[&[u8]]) -> Outcome<Reply> {
    let (slot, most) = (arg::int(args[2])?, arg::int(args[3])?);
    if !(0..i64::from(SLOTS)).contains(&slot) || most < 0 {
        return Err(INVALID_SLOT_OR_COUNT);
    }
    let mut reply = look_into(context, &[args[2], args[3]]).await;
    if let (Reply::Array(keys), Some(user)) = (&mut reply, &context.session.user) {
        keys.retain(|key| matches!(key, Reply::Bulk(key) if user.sees(key)));
    }
    Ok(reply)
}

/// Reads a slot's keys from local storage, without a read barrier.
async fn look_into(context: &Context<'_>, args: &[&[u8]]) -> Reply {
    let mut call = vec![Bytes::from_static(slot::SLOT_KEYS.as_bytes())];
    call.extend(args.iter().map(|arg| Bytes::copy_from_slice(arg)));
    context.shared.handle.adapter().read(context.session.database, call, unix_ms()).await.reply
}
