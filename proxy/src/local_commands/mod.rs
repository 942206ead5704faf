//! The commands that the proxy answers itself, one file for each family. They are declared in
//! [`adapter::command::server`].

mod acl;
mod acl_file;
pub(crate) mod audited;
mod client;
mod client_kill;
mod client_type;
mod cluster;
mod cluster_config;
mod command;
mod command_entry;
mod config;
pub(crate) mod consistency;
mod context;
pub(crate) mod databases;
mod diagnostics;
mod handshake;
pub(crate) mod help;
pub(crate) mod in_log;
pub(crate) mod info;
mod login;
mod migrate;
mod modules;
pub(crate) mod nodes;
pub(crate) mod parameters;
mod pause;
mod pubsub;
mod redis_cluster;
pub(crate) mod sentinel;
pub(crate) mod site;
mod snapshot;
mod tracking;

use adapter::clock::unix_time;
use adapter::command::Flags;
use adapter::command::arg::is;
use adapter::error::Outcome;
use adapter::{Reply, Stop};
pub(crate) use context::Context;
pub(crate) use info::is_loading;

use crate::clients::Directive;
use crate::resp::Protocol;
use crate::resp::lookup::Found;
use crate::session::{Session, Watched};
use crate::sharding;
use crate::users::protection;

/// After `MULTI`, the connection handles `EXEC` before it reaches this module.
const EXEC_WITHOUT_MULTI: Stop = Stop::text("ERR EXEC without MULTI");

/// The reply to `SCRIPT DEBUG YES|SYNC`, and to the scripts that the client then sends.
pub(crate) const NO_DEBUGGER: Stop =
    Stop::text("ERR there is no debugger for scripts, which run on every node: SCRIPT DEBUG NO");

/// Runs a command; `None` is no reply (`CLIENT REPLY OFF`).
pub(crate) async fn run(context: &mut Context<'_>, found: Found, args: &[&[u8]]) -> Outcome<Option<Reply>> {
    let (peer, local) = (context.client.address, context.client.local);
    let is_open = || context.shared.users.is_open(&context.shared.config.load());
    if changes(found) && protection::denies_changes(is_open(), peer, local) {
        let denied = Stop::say(format!("DENIED {}", protection::CHANGES_DENIED));
        audited::denied(context, args, &denied).await;
        return Err(denied);
    }
    match audited::kind(found).filter(|_| context.shared.audit.is_on()) {
        Some(kind) => audited::run(context, kind, found, args).await,
        None => answer(context, found, args).await,
    }
}

async fn answer(context: &mut Context<'_>, found: Found, args: &[&[u8]]) -> Outcome<Option<Reply>> {
    let reply = match (found.parent.map_or(found.spec.name, |parent| parent.name), found.parent.is_some()) {
        ("ping", _) => ping(context.session, args),
        ("echo", _) => Ok(Reply::bulk(args[1])),
        ("select", _) => databases::select(context, args),
        ("time", _) => Ok(time()),
        ("quit", _) => {
            context.session.closing = true;
            // Other tasks must see the client as closing before it receives the reply.
            context.client.ask(Directive::Drain);
            Ok(Reply::OK)
        }
        ("acl", true) => acl::run(context, found.spec.name, args).await,
        ("auth" | "hello", _) => login::run(context, found, args).await,
        ("reset", _) => Ok(handshake::reset(context)),
        ("unwatch", _) => {
            context.session.watched = Watched::default();
            Ok(Reply::OK)
        }
        ("exec", _) => Err(EXEC_WITHOUT_MULTI),
        ("discard", _) => Err(Stop::text("ERR DISCARD without MULTI")),
        ("client", true) => return client::run(context, found.spec.name, args).await,
        ("script", true) => debugger(context.session, args[2]),
        ("command", true) => command::run(found.spec.name, args),
        ("command", false) => Ok(command::all()),
        ("pubsub", true) => pubsub::run(context, found.spec.name, args).await,
        ("config", true) => config::run(context, found.spec.name, args).await,
        ("info", _) => Ok(info::info(context, &args[1..]).await),
        ("migrate", _) => migrate::migrate(context, args).await,
        ("asking", _) => redis_cluster::asking(context),
        ("cluster", true) => redis_cluster::run(context, found.spec.name, args).await,
        ("sentinel", true) => sentinel::run(context, found.spec.name, args).await,
        ("raft.help", _) => Ok(help::raft()),
        ("raft.cluster", true) => cluster::run(context, found.spec.name, args).await,
        ("raft.node", true) => nodes::run(context, found.spec.name, args).await,
        ("raft.shard", true) => sharding::command::run(context, found.spec.name, args).await,
        ("raft.site", true) => site::run(context.shared, found.spec.name, args).await,
        ("raft.config", true) => cluster_config::run(context.shared, found.spec.name, args).await,
        ("raft.transfer_leader", _) => nodes::transfer(context, args).await,
        ("raft.status", _) => cluster::status(context, &args[1..]).await,
        ("raft.backend", _) => Ok(cluster::backend(context)),
        ("raft.digest", _) => cluster::digest(context, args).await,
        ("raft.session", true) if found.spec.name == "help" => Ok(help::reply(help::RAFT_SESSION)),
        ("raft.snapshot", true) => snapshot::run(context, found.spec.name, args).await,
        (
            name @ ("raft.consistency" | "raft.token" | "raft.wait" | "readonly" | "readwrite" | "wait"
            | "waitaof"),
            _,
        ) => consistency::run(context, name, args).await,
        _ => return diagnostics::run(context, found, args).await,
    };
    reply.map(Some)
}

/// Admin commands that change neither the cluster nor its configuration, as (parent, name).
const NON_MUTATING_ADMIN: &[(&str, &str)] = &[
    ("", "bgrewriteaof"),
    ("", "bgsave"),
    ("", "monitor"),
    ("", "psync"),
    ("", "raft.slowlog"),
    ("", "replconf"),
    ("", "save"),
    ("", "sync"),
    ("acl", "dryrun"),
    ("acl", "getuser"),
    ("acl", "list"),
    ("acl", "log"),
    ("acl", "users"),
    ("client", "kill"),
    ("client", "list"),
    ("client", "no-evict"),
    ("client", "pause"),
    ("client", "unblock"),
    ("client", "unpause"),
    ("cluster", "getslotmigrations"),
    ("cluster", "replicas"),
    ("cluster", "slaves"),
    ("config", "get"),
    ("config", "resetstat"),
    ("latency", "doctor"),
    ("latency", "graph"),
    ("latency", "histogram"),
    ("latency", "history"),
    ("latency", "latest"),
    ("latency", "reset"),
    ("module", "list"),
    ("raft.config", "get"),
    ("raft.shard", "check"),
    ("raft.shard", "sizes"),
    ("raft.snapshot", "begin"),
    ("raft.snapshot", "create"),
    ("raft.snapshot", "end"),
    ("raft.snapshot", "read"),
    ("slowlog", "get"),
    ("slowlog", "len"),
    ("slowlog", "reset"),
];

/// Whether a command changes the cluster or its configuration. Admin commands do unless they are known not to.
/// `MIGRATE` counts too, because it makes the node connect to an arbitrary address.
pub(crate) fn changes(found: Found) -> bool {
    let parent = found.parent.map_or("", |parent| parent.name);
    found.spec.name == "migrate"
        || found.spec.flags.has(Flags::ADMIN) && !NON_MUTATING_ADMIN.contains(&(parent, found.spec.name))
}

/// Commands that administer a node, or set up a connection for that.
const ADMINISTRATION: &[&str] = &[
    "acl",
    "auth",
    "bgsave",
    "cluster",
    "command",
    "config",
    "debug",
    "failover",
    "hello",
    "info",
    "lastsave",
    "latency",
    "memory",
    "monitor",
    "ping",
    "quit",
    "raft.backend",
    "raft.cluster",
    "raft.config",
    "raft.digest",
    "raft.help",
    "raft.node",
    "raft.shard",
    "raft.site",
    "raft.slowlog",
    "raft.snapshot",
    "raft.status",
    "raft.transfer_leader",
    "role",
    "save",
    "sentinel",
    "shutdown",
    "slowlog",
];

/// Whether a command is allowed on a connection in a reserved slot, beyond `max_clients`.
pub(crate) fn is_administrative(found: &Found) -> bool {
    match found.parent {
        Some(parent) if parent.name == "client" => {
            ["help", "id", "info", "kill", "list", "no-evict"].contains(&found.spec.name)
        }
        parent => ADMINISTRATION.contains(&parent.map_or(found.spec.name, |parent| parent.name)),
    }
}

/// `SCRIPT DEBUG (YES | SYNC | NO)`: unsupported, because scripts run on every node. `redis-cli --ldb` ignores the
/// error, so the mode is remembered to keep its script from running for real.
fn debugger(session: &mut Session, mode: &[u8]) -> Outcome<Reply> {
    session.debugs = is(mode, "yes") || is(mode, "sync");
    match session.debugs {
        true => Err(NO_DEBUGGER),
        false if is(mode, "no") => Ok(Reply::OK),
        false => Err(Stop::text("ERR Use SCRIPT DEBUG YES/SYNC/NO")),
    }
}

fn ping(session: &Session, args: &[&[u8]]) -> Outcome<Reply> {
    match args {
        // A RESP2 subscriber expects replies in the format of messages.
        [_] | [_, _] if session.subscribed.is_some() && session.protocol == Protocol::Resp2 => {
            Ok(Reply::Array(vec![
                Reply::bulk(b"pong"),
                Reply::bulk(args.get(1).copied().unwrap_or_default()),
            ]))
        }
        [_] => Ok(Reply::status("PONG")),
        [_, text] => Ok(Reply::bulk(text)),
        _ => Err(adapter::command::text::wrong_arity("ping")),
    }
}

/// A value as a bulk string of JSON.
pub(crate) fn json(value: &impl serde::Serialize) -> Outcome<Reply> {
    let json = serde_json::to_vec(value).map_err(|error| Stop::say(format!("ERR {error}")))?;
    Ok(Reply::Bulk(json.into()))
}

fn time() -> Reply {
    let now = unix_time();
    Reply::bulks([now.as_secs(), u64::from(now.subsec_micros())].map(|part| part.to_string().into()))
}
