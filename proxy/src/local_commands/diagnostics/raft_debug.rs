//! `RAFT.DEBUG`: the subcommands that RedisRaft's test suite uses.

use adapter::command::{self, Handler, arg};
use adapter::error::Outcome;
use adapter::{Reply, Stop};

use super::{debug, saving};
use crate::local_commands::context::Context;
use crate::local_commands::help;

const ONLY_READS: Stop =
    Stop::text("ERR only read commands can bypass the log: a write would make this node diverge");
const NO_CONFIGURATION: Stop =
    Stop::text("ERR the set of voters is stored in the log: use RAFT.NODE PROMOTE and RAFT.NODE DEMOTE");

/// `RAFT.DEBUG (COMPACT [async] | USED_NODE_IDS | EXEC command … | NODECFG id flags)`
pub(super) async fn run(context: &mut Context<'_>, args: &[&[u8]]) -> Outcome<Reply> {
    match &args[1..] {
        [name] if arg::is(name, "help") => Ok(help::reply(help::RAFT_DEBUG)),
        [name] if arg::is(name, "compact") => saving::save(context).await,
        [name, beside] if arg::is(name, "compact") => match arg::int(beside)? {
            0 => saving::save(context).await,
            _ => saving::background_save(context, &args[..1]).map(|_| Reply::OK),
        },
        [name] if arg::is(name, "used_node_ids") => {
            let ids = context.shared.handle.used_ids();
            Ok(Reply::Array(ids.into_iter().map(Reply::count).collect()))
        }
        [name, inner @ ..] if arg::is(name, "exec") && !inner.is_empty() => exec(context, inner).await,
        [name, _, _] if arg::is(name, "nodecfg") => Err(NO_CONFIGURATION),
        _ => Err(Stop::text("ERR invalid debug subcommand")),
    }
}

/// Runs a read on this node's data, however stale.
async fn exec(context: &mut Context<'_>, args: &[&[u8]]) -> Outcome<Reply> {
    let spec = command::resolve(args)?;
    if spec.name == "debug" {
        return Box::pin(debug::run(context, args)).await;
    }
    if !matches!(spec.handler, Handler::Read(_)) {
        return Err(ONLY_READS);
    }
    context.read(args, 0).await
}
