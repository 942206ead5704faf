//! `RAFT.SHARD`. Any member of a shard accepts it, and it concerns that shard. Every call may be repeated.
//!
//! | call | reply |
//! |---|---|
//! | `CHECK START`, `CHECK STOP` | `OK`; the findings of this node as JSON. A check also ends with its connection |
//! | `ENABLE`, `DISABLE` | `OK` |
//! | `ADD addr:port` | `OK` once the empty cluster with this Raft address is a shard without slots |
//! | `REMOVE shard-id` | `OK` once the shard, which must have no slots, only redirects |
//! | `MOVE slots shard-id` | `OK` once the move has begun |
//! | `CANCEL` | `OK` if the slots stay |
//! | `CLAIM [AT addr:port]... [WITHOUT shard-id]... [FORCE]` | `OK` once the shard serves; `FORCE` accepts lost slots |
//! | `SYNC` | `OK` once the other shards have this one's users, functions and settings |
//! | `STATUS [FULL]` | the shards and this one's move, as JSON; `FULL` also asks the others |
//! | `SIZES` | the keys and bytes by slot, as JSON |

use adapter::command::arg::is;
use adapter::command::text;
use adapter::error::Outcome;
use adapter::shard::{ShardId, Slots};
use adapter::{Reply, Stop};
use raft::shard::{Claim, ShardChange};

use super::moves::{self, catch_up, change};
use super::status::{self, Status};
use crate::local_commands::{Context, help, json, nodes};

const NO_CLUSTER_MODE: Stop = Stop::text(
    "ERR a shard must be a cluster that clients can see: check cluster.enabled and listen.redis_mode",
);

/// Runs a subcommand.
pub(crate) async fn run(context: &mut Context<'_>, name: &str, args: &[&[u8]]) -> Outcome<Reply> {
    let shared = context.shared;
    let done = match (name, &args[2..]) {
        ("help", _) => return Ok(help::from_table("RAFT.SHARD subcommands are:", "raft.shard")),
        ("check", [word]) => return check(context, word),
        ("status", []) => return catch_up(shared).await.and_then(|()| json(&Status::of(shared))),
        ("status", [word]) if is(word, "full") => {
            catch_up(shared).await?;
            return json(&Status::with_reports(shared).await);
        }
        ("sizes", _) => {
            catch_up(shared).await?;
            return json(&moves::sizes(shared).await?);
        }
        ("enable", _) if !shared.shows_cluster() => Err(NO_CLUSTER_MODE),
        ("enable", _) => change(shared, ShardChange::Enable).await,
        ("disable", _) => change(shared, ShardChange::Disable).await,
        ("add", [address]) => {
            change(shared, ShardChange::Add(nodes::address(address)?)).await?;
            moves::share_common(shared, true).await
        }
        ("remove", [id]) => change(shared, ShardChange::Remove(shard_id(id)?)).await,
        ("move", [slots, target]) => {
            let slots = String::from_utf8_lossy(slots).parse::<Slots>();
            moves::begin(shared, slots.map_err(|error| Stop::say(format!("ERR {error}")))?, shard_id(target)?)
                .await
        }
        ("cancel", _) => change(shared, ShardChange::Cancel).await,
        ("claim", options) => change(shared, ShardChange::Claim(claim(options)?)).await,
        ("sync", _) => moves::share_common(shared, false).await,
        _ => Err(text::SYNTAX),
    };
    done.map(|()| Reply::OK)
}

fn shard_id(name: &[u8]) -> Outcome<ShardId> {
    status::parse_id(name).ok_or(Stop::text("ERR invalid shard id"))
}

fn claim(mut options: &[&[u8]]) -> Outcome<Claim> {
    let mut claim = Claim::default();
    loop {
        options = match options {
            [] => return Ok(claim),
            [word, address, rest @ ..] if is(word, "at") => {
                claim.addresses.push(nodes::address(address)?);
                rest
            }
            [word, id, rest @ ..] if is(word, "without") => {
                claim.without.insert(shard_id(id)?);
                rest
            }
            [word, rest @ ..] if is(word, "force") => {
                claim.accepts_loss = true;
                rest
            }
            _ => return Err(text::SYNTAX),
        };
    }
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
