//! Pub/Sub. The proxy serves these commands, except for messages published by a transaction or script. Those are part
//! of the log entry, and each node delivers them to its own subscribers at apply time.

use adapter_api::Reply;
use adapter_api::error::Outcome;
use adapter_api::keyspace::KeyspaceMut;

use crate::command::{Call, Flags, Group, Keys, Spec, arg, subscribers};

const G: Group = Group::PubSub;
/// The flags shared by the Pub/Sub commands.
const ANY_TIME: Flags = Flags::PUBSUB.or(Flags::LOADING).or(Flags::STALE);
/// The flags of commands that change a connection's subscriptions.
const SUBSCRIBES: Flags = ANY_TIME.or(Flags::NOSCRIPT);
const PUBLISHES: Flags = ANY_TIME.or(Flags::FAST);

/// The Pub/Sub commands. Every node serves all shard channels of its shard, so the commands declare no keys and are not
/// sent to the leader.
pub(super) static COMMANDS: &[Spec] = &[
    Spec::front("psubscribe", -2, G, SUBSCRIBES)
        .doc("2.0.0", "Listens for messages published to channels that match one or more patterns.")
        .costs("O(N) where N is the number of patterns to subscribe to.")
        .syntax("pattern..."),
    Spec { flags: PUBLISHES, ..Spec::write("publish", 3, G, publish).keys(Keys::None) }
        .doc("2.0.0", "Posts a message to a channel.")
        .costs(
            "O(N+M) where N is the number of clients subscribed to the receiving channel and M is \
             the total number of subscribed patterns (by any client).",
        )
        .syntax("channel message"),
    Spec::container("pubsub", G, PUBSUB).doc("2.8.0", "A container for Pub/Sub commands."),
    Spec::front("punsubscribe", -1, G, SUBSCRIBES)
        .doc("2.0.0", "Stops listening to messages published to channels that match one or more patterns.")
        .costs("O(N) where N is the number of patterns to unsubscribe.")
        .syntax("[pattern...]"),
    Spec { flags: PUBLISHES, ..Spec::write("spublish", 3, G, publish).keys(Keys::None) }
        .doc("7.0.0", "Post a message to a shard channel")
        .costs("O(N) where N is the number of clients subscribed to the receiving shard channel.")
        .syntax("shardchannel message")
        .key_at(1, 0, "not_key"),
    Spec::front("ssubscribe", -2, G, SUBSCRIBES)
        .doc("7.0.0", "Listens for messages published to shard channels.")
        .costs("O(N) where N is the number of shard channels to subscribe to.")
        .syntax("shardchannel...")
        .key_at(1, -1, "not_key"),
    Spec::front("subscribe", -2, G, SUBSCRIBES)
        .doc("2.0.0", "Listens for messages published to channels.")
        .costs("O(N) where N is the number of channels to subscribe to.")
        .syntax("channel..."),
    Spec::front("sunsubscribe", -1, G, SUBSCRIBES)
        .doc("7.0.0", "Stops listening to messages posted to shard channels.")
        .costs("O(N) where N is the number of shard channels to unsubscribe.")
        .syntax("[shardchannel...]")
        .key_at(1, -1, "not_key"),
    Spec::front("unsubscribe", -1, G, SUBSCRIBES)
        .doc("2.0.0", "Stops listening to messages posted to channels.")
        .costs("O(N) where N is the number of channels to unsubscribe.")
        .syntax("[channel...]"),
];

/// The subcommands of `PUBSUB`.
static PUBSUB: &[Spec] = &[
    Spec::front("channels", -2, G, ANY_TIME)
        .doc("2.8.0", "Returns the active channels.")
        .costs(
            "O(N) where N is the number of active channels, and assuming constant time pattern \
             matching (relatively short channels and patterns)",
        )
        .syntax("[pattern]"),
    Spec::help(G, "6.2.0"),
    Spec::front("numpat", 2, G, ANY_TIME).doc("2.8.0", "Returns a count of unique pattern subscriptions."),
    Spec::front("numsub", -2, G, ANY_TIME)
        .doc("2.8.0", "Returns a count of subscribers to channels.")
        .costs("O(N) for the NUMSUB subcommand, where N is the number of requested channels")
        .syntax("[channel...]"),
    Spec::front("shardchannels", -2, G, ANY_TIME)
        .doc("7.0.0", "Returns the active shard channels.")
        .costs(
            "O(N) where N is the number of active shard channels, and assuming constant time pattern \
             matching (relatively short shard channels).",
        )
        .syntax("[pattern]"),
    Spec::front("shardnumsub", -2, G, ANY_TIME)
        .doc("7.0.0", "Returns the count of subscribers of shard channels.")
        .costs("O(N) for the SHARDNUMSUB subcommand, where N is the number of requested shard channels")
        .syntax("[shardchannel...]"),
];

/// `PUBLISH` and `SPUBLISH`.
fn publish(keyspace: &mut dyn KeyspaceMut, call: &Call<'_>) -> Outcome<Reply> {
    let receivers = subscribers::receivers(keyspace, call.arg(1), is_sharded(call))?;
    publish_uncounted(keyspace, call).map(|_| Reply::count(receivers))
}

/// Publishes without counting receivers.
pub(super) fn publish_uncounted(keyspace: &mut dyn KeyspaceMut, call: &Call<'_>) -> Outcome<Reply> {
    keyspace.publish(call.arg(1), call.arg(2), is_sharded(call));
    Ok(Reply::Integer(0))
}

fn is_sharded(call: &Call<'_>) -> bool {
    arg::is(call.arg(0), "spublish")
}
