//! `RAFT.SHARD`. Any member of a shard accepts it, and it concerns that shard.
//!
//! | call | reply |
//! |---|---|
//! | `CHECK START`, `CHECK STOP` | `OK`; the findings of this node as JSON. A check also ends with its connection |
//! | `ENABLE`, `DISABLE` | `OK` |
//! | `ADD addr:port` | `OK` once the empty cluster with this Raft address is a shard without slots |
//! | `MOVE slots shard-id` | `OK` once the move has begun |
//! | `CANCEL` | `OK` if the slots stay |
//! | `STATUS` | the shards and this one's move, as JSON |

use adapter::command::arg::is;
use adapter::command::text;
use adapter::error::Outcome;
use adapter::shard::Slots;
use adapter::{Reply, Stop};
use conf::Consistency;
use raft::shard::{ShardChange, ShardError};

use super::status::{self, Status};
use crate::local_commands::{Context, help, nodes};
use crate::resp::errors::RespError;

const NO_CLUSTER_MODE: Stop = Stop::text(
    "ERR a shard must be a cluster that clients can see: check cluster.enabled and listen.redis_mode",
);

/// Runs a subcommand.
pub(crate) async fn run(context: &mut Context<'_>, name: &str, args: &[&[u8]]) -> Outcome<Reply> {
    let change = match (name, &args[2..]) {
        ("help", _) => return Ok(help::from_table("RAFT.SHARD subcommands are:", "raft.shard")),
        ("check", [word]) => return check(context, word),
        ("status", _) => {
            catch_up(context).await?;
            return json(&super::ownership(context.shared).as_deref().map(Status::of).unwrap_or_default());
        }
        ("enable", _) if !context.shared.shows_cluster() => return Err(NO_CLUSTER_MODE),
        ("enable", _) => ShardChange::Enable,
        ("disable", _) => ShardChange::Disable,
        ("add", [address]) => ShardChange::Add(nodes::address(address)?),
        ("move", [slots, target]) => {
            let slots = String::from_utf8_lossy(slots).parse::<Slots>();
            let slots = slots.map_err(|error| Stop::say(format!("ERR {error}")))?;
            ShardChange::Move(slots, status::parse_id(target).ok_or(Stop::text("ERR invalid shard id"))?)
        }
        ("cancel", _) => ShardChange::Cancel,
        _ => return Err(text::SYNTAX),
    };
    catch_up(context).await?;
    context.shared.handle.change_shard(change).await.map_err(|error| match error {
        ShardError::Refused(reason) => Stop::say(format!("ERR {reason}")),
        ShardError::Unavailable(reason) => {
            Stop::say(format!("ERR the outcome is unknown; repeat the command: {reason}"))
        }
    })?;
    // The client's next command finds the change on this node.
    catch_up(context).await.map(|()| Reply::OK)
}

async fn catch_up(context: &Context<'_>) -> Outcome<()> {
    context.shared.handle.read_barrier(Consistency::Linearizable, 0).await.map_err(|error| error.stop())
}

fn check(context: &mut Context<'_>, word: &[u8]) -> Outcome<Reply> {
    let running = &mut context.session.shard_check;
    if is(word, "start") {
        running.get_or_insert_with(|| context.shared.shard_checks.begin(context.client.id));
        Ok(Reply::OK)
    } else if is(word, "stop") {
        json(&running.take().ok_or(Stop::text("ERR this connection has started no check"))?.findings())
    } else {
        Err(text::SYNTAX)
    }
}

fn json(value: &impl serde::Serialize) -> Outcome<Reply> {
    let json = serde_json::to_vec(value).map_err(|error| Stop::say(format!("ERR {error}")))?;
    Ok(Reply::Bulk(json.into()))
}
