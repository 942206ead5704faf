//! Commands that inspect the server, take snapshots, transfer leadership or shut down.
//!
//! | module | commands |
//! |---|---|
//! | [`slow_log`], [`latency`], [`memory`] | SLOWLOG, RAFT.SLOWLOG, LATENCY, MEMORY |
//! | [`saving`] | SAVE, BGSAVE, BGREWRITEAOF, LASTSAVE |
//! | [`role`] | ROLE, FAILOVER, RAFT.TIMEOUT_NOW |
//! | [`replicaof`] | REPLICAOF, RAFT.FOLLOW |
//! | [`import`] | RAFT.IMPORT |
//! | [`shutdown`] | SHUTDOWN |
//! | [`debug`], [`raft_debug`] | DEBUG, RAFT.DEBUG |
//! | [`lolwut`] | LOLWUT |
//! | this one | MONITOR, MODULE |

mod debug;
mod help;
mod import;
mod latency;
mod lolwut;
mod memory;
mod raft_debug;
mod replicaof;
pub(super) mod role;
pub(super) mod saving;
mod shutdown;
mod slow_log;

use adapter::command::text::unknown_command;
use adapter::error::Outcome;
use adapter::{Reply, Stop};
use conf::DebugCommands;

use super::context::Context;
use super::help::reply;
use crate::replicas::handshake;
use crate::resp::lookup::Found;
use crate::users::protection;

const NO_MODULES: Stop = Stop::text(
    "ERR modules cannot be loaded: all nodes would have to run the same modules, which cannot be guaranteed",
);

/// Runs a command. `None` means that no reply is sent, as for `SHUTDOWN`.
pub(super) async fn run(context: &mut Context<'_>, found: Found, args: &[&[u8]]) -> Outcome<Option<Reply>> {
    let answered = match (found.parent.map(|parent| parent.name), found.spec.name) {
        (Some("slowlog"), name) => slow_log::run(context, name, args),
        (None, "raft.slowlog") => slow_log::of_cluster(context, args).await,
        (Some("latency"), name) => latency::run(context, name, args),
        (Some("memory"), name) => memory::run(context, name).await,
        (Some("module"), "list") => Ok(super::modules::list()),
        (Some("module"), "help") => Ok(reply(help::MODULE)),
        (Some("module"), _) => Err(NO_MODULES),
        (None, "monitor") => Ok(monitor(context)),
        (None, "lastsave") => Ok(Reply::count(saving::Saves::now(context.shared).at)),
        (None, "save") => saving::save(context).await,
        (None, "bgsave") => saving::background_save(context, args),
        (None, "bgrewriteaof") => Ok(saving::rewrite_log(context)),
        (None, "role") => Ok(role::role(context)),
        (None, "failover") => role::fail_over(context, args).await,
        (None, "replicaof" | "slaveof") => replicaof::replicaof(context.shared, args).await,
        (None, "raft.follow") => replicaof::follow(context.shared, args).await,
        (None, "raft.import") => import::run(context.shared, args).await,
        (None, "raft.timeout_now") => role::lead(context).await,
        (None, "replconf") => return handshake::replconf(context, args),
        (None, "psync" | "sync") => return handshake::sync(context, args).await,
        (None, "lolwut") => Ok(lolwut::lolwut(args)),
        (None, "shutdown") => return shutdown::run(context, args).await,
        (None, "debug") => {
            allow_debugging(context, "DEBUG")?;
            debug::run(context, args).await
        }
        (None, "raft.debug") => {
            allow_debugging(context, "RAFT.DEBUG")?;
            raft_debug::run(context, args).await
        }
        _ => Err(unknown_command(args)),
    };
    answered.map(Some)
}

/// `MONITOR`
fn monitor(context: &Context<'_>) -> Reply {
    if let Some(client) = context.shared.clients.get(context.client.id) {
        context.shared.monitors.join(client);
    }
    Reply::OK
}

/// Rejects the client unless `listen.debug_commands` allows it.
fn allow_debugging(context: &Context<'_>, name: &str) -> Outcome<()> {
    let is_allowed = match context.shared.config.load().listen.debug_commands {
        DebugCommands::No => false,
        DebugCommands::Local => protection::is_of_this_machine(context.client.address, context.client.local),
        DebugCommands::Yes => true,
    };
    if is_allowed {
        return Ok(());
    }
    Err(Stop::say(format!(
        "ERR {name} command not allowed. If the enable-debug-command option is set to \"local\", you can run it from a \
         local connection, otherwise you need to set this option in the configuration file, and then restart the server."
    )))
}
