//! `PUBSUB`: lists and counts the subscriptions of all nodes.

use adapter::command::text::unknown_subcommand;
use adapter::error::Outcome;
use adapter::{Reply, Stop};
use bytes::Bytes;
use conf::Routing;
use raft::handle::Lead;

use super::context::Context;
use super::help;
use crate::pubsub::Kind;

/// Runs a subcommand.
pub(super) async fn run(context: &Context<'_>, name: &str, args: &[&[u8]]) -> Outcome<Reply> {
    let pubsub = &context.shared.pubsub;
    match name {
        "channels" | "shardchannels" if args.len() <= 3 && is_replica(context) => {
            Ok(Reply::Array(Vec::new()))
        }
        "numsub" | "shardnumsub" if is_replica(context) => Ok(Reply::Array(
            args[2..].iter().flat_map(|name| [Reply::bulk(name), Reply::Integer(0)]).collect(),
        )),
        "numpat" if is_replica(context) => Ok(Reply::Integer(0)),
        "channels" | "shardchannels" => {
            let kind = Kind::of_channel(name == "shardchannels");
            let pattern = match args {
                [_, _] => None,
                [_, _, pattern] => Some(*pattern),
                _ => return Err(wrong_number(args[1])),
            };
            Ok(Reply::bulks(pubsub.names(kind, pattern).await))
        }
        "numsub" | "shardnumsub" => {
            let kind = Kind::of_channel(name == "shardnumsub");
            let names: Vec<Bytes> = args[2..].iter().map(|name| Bytes::copy_from_slice(name)).collect();
            let counts = pubsub.counts(kind, names.clone()).await;
            let pairs = names.into_iter().zip(counts);
            Ok(Reply::Array(
                pairs.flat_map(|(name, count)| [Reply::Bulk(name), Reply::count(count)]).collect(),
            ))
        }
        "numpat" => Ok(Reply::count(pubsub.names(Kind::Pattern, None).await.len() as u64)),
        "help" => Ok(help::reply(help::PUBSUB)),
        _ => Err(unknown_subcommand("pubsub", args[1])),
    }
}

/// Whether a cluster client regards this node as a replica. Such clients add up the answers of all nodes, and the master
/// reports every subscriber, so a replica reports none.
fn is_replica(context: &Context<'_>) -> bool {
    // ioredis keeps an outdated map while its master forwards, but sends READONLY to exactly its replicas.
    if context.client.shown().lib_name.starts_with(b"ioredis") {
        return context.session.cluster_aware && context.session.reads_here();
    }
    let is_cluster_client =
        context.session.cluster_aware || context.shared.config.load().cluster.routing == Routing::Redirect;
    is_cluster_client && matches!(context.shared.handle.lead(), Lead::At(_))
}

fn wrong_number(name: &[u8]) -> Stop {
    let name = String::from_utf8_lossy(name);
    Stop::say(format!("ERR unknown subcommand or wrong number of arguments for '{name}'. Try PUBSUB HELP."))
}
