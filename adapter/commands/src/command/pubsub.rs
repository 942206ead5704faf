//! Pub/Sub. The proxy serves these commands, except for messages published by a transaction or script. Those are part
//! of the log entry, and each node delivers them to its own subscribers at apply time.

use adapter_api::Reply;
use adapter_api::error::Outcome;
use adapter_api::keyspace::KeyspaceMut;

use crate::command::{Call, Flags, Group, Keys, Spec, arg, subscribers};

const G: Group = Group::PubSub;
const NONE: Flags = Flags::NONE;
/// The flags shared by the Pub/Sub commands.
const ANY_TIME: Flags = Flags::PUBSUB.or(Flags::LOADING).or(Flags::STALE);
/// The flags of commands that change a connection's subscriptions.
const SUBSCRIBES: Flags = ANY_TIME.or(Flags::NOSCRIPT);
const PUBLISHES: Flags = ANY_TIME.or(Flags::FAST);

/// The Pub/Sub commands. Every node serves all shard channels, so the commands declare no keys and are not routed by
/// slot.
pub(super) static COMMANDS: &[Spec] = &[
    subscribes(
        "psubscribe",
        -2,
        "2.0.0",
        "Listens for messages published to channels that match one or more patterns.",
    )
    .costs("O(N) where N is the number of patterns to subscribe to.")
    .syntax("pattern..."),
    Spec { flags: PUBLISHES, ..Spec::write("publish", 3, G, publish).keys(Keys::None) }
        .with(
            NONE,
            "2.0.0",
            "O(N+M) where N is the number of clients subscribed to the receiving channel and M is \
             the total number of subscribed patterns (by any client).",
            "Posts a message to a channel.",
        )
        .syntax("channel message"),
    Spec {
        subcommands: PUBSUB,
        ..Spec::front("pubsub", -2, G, NONE).with(
            NONE,
            "2.8.0",
            "Depends on subcommand.",
            "A container for Pub/Sub commands.",
        )
    },
    subscribes(
        "punsubscribe",
        -1,
        "2.0.0",
        "Stops listening to messages published to channels that match one or more patterns.",
    )
    .costs("O(N) where N is the number of patterns to unsubscribe.")
    .syntax("[pattern...]"),
    Spec { flags: PUBLISHES, ..Spec::write("spublish", 3, G, publish).keys(Keys::None) }
        .with(
            NONE,
            "7.0.0",
            "O(N) where N is the number of clients subscribed to the receiving shard channel.",
            "Post a message to a shard channel",
        )
        .syntax("shardchannel message")
        .key_at(1, 0, "not_key"),
    subscribes("ssubscribe", -2, "7.0.0", "Listens for messages published to shard channels.")
        .costs("O(N) where N is the number of shard channels to subscribe to.")
        .syntax("shardchannel...")
        .key_at(1, -1, "not_key"),
    subscribes("subscribe", -2, "2.0.0", "Listens for messages published to channels.")
        .costs("O(N) where N is the number of channels to subscribe to.")
        .syntax("channel..."),
    subscribes("sunsubscribe", -1, "7.0.0", "Stops listening to messages posted to shard channels.")
        .costs("O(N) where N is the number of shard channels to unsubscribe.")
        .syntax("[shardchannel...]")
        .key_at(1, -1, "not_key"),
    subscribes("unsubscribe", -1, "2.0.0", "Stops listening to messages posted to channels.")
        .costs("O(N) where N is the number of channels to unsubscribe.")
        .syntax("[channel...]"),
];

/// The subcommands of `PUBSUB`.
static PUBSUB: &[Spec] = &[
    inspects("channels", -2, "2.8.0", "Returns the active channels.")
        .costs(
            "O(N) where N is the number of active channels, and assuming constant time pattern \
             matching (relatively short channels and patterns)",
        )
        .syntax("[pattern]"),
    Spec::front("help", 2, G, Flags::LOADING.or(Flags::STALE)).with(
        NONE,
        "6.2.0",
        "O(1)",
        "Returns helpful text about the different subcommands.",
    ),
    inspects("numpat", 2, "2.8.0", "Returns a count of unique pattern subscriptions.").costs("O(1)"),
    inspects("numsub", -2, "2.8.0", "Returns a count of subscribers to channels.")
        .costs("O(N) for the NUMSUB subcommand, where N is the number of requested channels")
        .syntax("[channel...]"),
    inspects("shardchannels", -2, "7.0.0", "Returns the active shard channels.")
        .costs(
            "O(N) where N is the number of active shard channels, and assuming constant time pattern \
             matching (relatively short shard channels).",
        )
        .syntax("[pattern]"),
    inspects("shardnumsub", -2, "7.0.0", "Returns the count of subscribers of shard channels.")
        .costs("O(N) for the SHARDNUMSUB subcommand, where N is the number of requested shard channels")
        .syntax("[shardchannel...]"),
];

const fn subscribes(name: &'static str, arity: i16, since: &'static str, summary: &'static str) -> Spec {
    Spec::front(name, arity, G, SUBSCRIBES).with(
        NONE,
        since,
        "O(N) where N is the number of channels or patterns.",
        summary,
    )
}

const fn inspects(name: &'static str, arity: i16, since: &'static str, summary: &'static str) -> Spec {
    Spec::front(name, arity, G, ANY_TIME).with(
        NONE,
        since,
        "O(N) where N is the number of channels or patterns.",
        summary,
    )
}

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
