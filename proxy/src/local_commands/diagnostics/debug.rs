//! The `DEBUG` subcommands that test suites and operators use and that apply to this server.

use std::ops::Range;
use std::sync::Arc;
use std::time::Duration;

use adapter::command::{arg, text};
use adapter::error::Outcome;
use adapter::{CommandBuffer, Reply, Stop};
use bytes::Bytes;
use raft::active_expiry;
use tokio::time::sleep;
use xxhash_rust::xxh3::{xxh3_64, xxh3_128};

use super::{help, saving};
use crate::clients::pause::Paused;
use crate::local_commands::context::Context;
use crate::local_commands::help::reply;
use crate::local_commands::in_log::LogContext;
use crate::resp::Protocol;
use crate::resp::errors::RespError;

/// The longest sleep.
const MAX_SLEEP: Duration = Duration::from_secs(3600);
/// The most keys that `DEBUG POPULATE` writes per log entry.
const KEYS_AT_ONCE: i64 = 1000;
/// It also ends an entry that has reached this size.
const BYTES_AT_ONCE: usize = 1 << 20;
/// The longest value that POPULATE makes.
const MAX_VALUE_BYTES: i64 = 1 << 20;
/// The overhead of a `DUMP` payload: type, version and checksum.
const ENVELOPE: usize = 11;

const BAD_PROTOCOL: Stop = Stop::text(
    "ERR Wrong protocol type name. Please use one of the following: \
     string|integer|double|bignum|null|array|set|map|attrib|push|verbatim|true|false",
);
const NO_REPLICATION: Stop =
    Stop::text("ERR the replication id belongs to the cluster and cannot be changed");

/// Subcommands that tune Redis internals. They reply `OK` so that test suites can continue.
const WITHOUT_EFFECT: &[&str] = &["pause-cron", "quicklist-packed-threshold", "replybuffer", "dict-resizing"];

/// `DEBUG subcommand …`
pub(super) async fn run(context: &mut Context<'_>, args: &[&[u8]]) -> Outcome<Reply> {
    let name = String::from_utf8_lossy(args[1]).to_ascii_lowercase();
    match (&*name, &args[2..]) {
        ("help", []) => Ok(reply(help::DEBUG)),
        ("sleep", [seconds]) => Ok(sleep_command(context, seconds).await),
        ("object", [key]) => object(context, key).await,
        ("digest", []) => {
            let (_, digest) = context.shared.handle.adapter().digest().await?;
            Ok(Reply::Status(format!("{:0>40}", digest.to_string()).into()))
        }
        ("digest-value", keys) => {
            let mut digests = Vec::with_capacity(keys.len());
            for key in keys {
                let digest = dump(context, key).await?.map_or_else(|| "0".repeat(40), |value| digest(&value));
                digests.push(Reply::Status(digest.into()));
            }
            Ok(Reply::Array(digests))
        }
        ("set-active-expire", [on]) => {
            active_expiry::switch(arg::int(on)? != 0);
            Ok(Reply::OK)
        }
        ("reload" | "loadaof", _) => saving::save(context).await,
        ("populate", [count, rest @ ..]) if rest.len() <= 2 => populate(context, count, rest).await,
        ("log", [message]) => {
            tracing::info!(message = %String::from_utf8_lossy(message), "DEBUG LOG");
            Ok(Reply::OK)
        }
        ("error", [message]) => Err(Stop::say(String::from_utf8_lossy(message).into_owned())),
        ("protocol", [kind]) => protocol(context, kind),
        ("change-repl-id", []) => Err(NO_REPLICATION),
        (name, _) if WITHOUT_EFFECT.contains(&name) => Ok(Reply::OK),
        _ => Err(Stop::say(format!(
            "ERR unknown subcommand or wrong number of arguments for '{}'. Try DEBUG HELP.",
            text::shown(args[1])
        ))),
    }
}

/// `DEBUG SLEEP`: pauses all clients of this node. An invalid number counts as 0, as in Redis.
async fn sleep_command(context: &Context<'_>, seconds: &[u8]) -> Reply {
    let seconds = std::str::from_utf8(seconds).ok().and_then(|text| text.parse().ok()).unwrap_or(0.0);
    let lasts = Duration::try_from_secs_f64(seconds).unwrap_or_default().min(MAX_SLEEP);
    if !lasts.is_zero() {
        context.shared.pause.begin(Paused::All, lasts);
        sleep(lasts).await;
    }
    Reply::OK
}

/// Runs a read at the connection's consistency level.
async fn read(context: &Context<'_>, args: &[&[u8]]) -> Outcome<Reply> {
    let handle = &context.shared.handle;
    let barrier = handle.read_barrier(context.session.consistency, context.session.seen);
    barrier.await.map_err(|error| error.stop())?;
    context.read(args, handle.now_ms()).await
}

/// A key's `DUMP` payload without the version and checksum, or `None` if the key is missing.
async fn dump(context: &Context<'_>, key: &[u8]) -> Outcome<Option<Bytes>> {
    match read(context, &[b"DUMP", key]).await? {
        Reply::Bulk(payload) => Ok(Some(payload.slice(..payload.len().saturating_sub(ENVELOPE - 1)))),
        Reply::Error(error) => Err(Stop::Error(error)),
        _ => Ok(None),
    }
}

fn digest(value: &[u8]) -> String {
    format!("{:032x}{:08x}", xxh3_128(value), xxh3_64(value) as u32)
}

async fn object(context: &Context<'_>, key: &[u8]) -> Outcome<Reply> {
    let value = dump(context, key).await?.ok_or(text::NO_SUCH_KEY)?;
    let Reply::Bulk(encoding) = read(context, &[b"OBJECT", b"ENCODING", key]).await? else {
        return Err(text::NO_SUCH_KEY);
    };
    Ok(Reply::Status(
        format!(
            "Value at:0x0 refcount:1 encoding:{} serializedlength:{} lru:0 lru_seconds_idle:0",
            String::from_utf8_lossy(&encoding),
            value.len() - 1
        )
        .into(),
    ))
}

/// `DEBUG POPULATE count [prefix] [size]`: existing keys are left unchanged.
async fn populate(context: &Context<'_>, count: &[u8], rest: &[&[u8]]) -> Outcome<Reply> {
    const NEGATIVE: &str = "ERR value is out of range, must be positive";
    let count = arg::int_at_least(count, 0, NEGATIVE)?;
    let prefix = rest.first().copied().unwrap_or(b"key");
    let size = rest.get(1).map(|size| arg::int_at_least(size, 0, NEGATIVE)).transpose()?;
    let size = size.map(|size| size.min(MAX_VALUE_BYTES) as usize).filter(|size| *size > 0);
    let in_log = LogContext::of_read(context.session.database);
    let mut numbers = 0..count;
    while !numbers.is_empty() {
        let commands = next_entry(&mut numbers, |commands, number| {
            let key = [prefix, format!(":{number}").as_bytes()].concat();
            let mut value = format!("value:{number}").into_bytes();
            value.resize(size.unwrap_or(value.len()), 0);
            in_log.push(commands, &[b"SETNX", &key, &value]);
        });
        context.shared.handle.propose(commands).await.map_err(|error| error.stop())?;
    }
    Ok(Reply::OK)
}

/// Takes as many numbers as fit one log entry.
fn next_entry(numbers: &mut Range<i64>, push: impl Fn(&mut CommandBuffer, i64)) -> CommandBuffer {
    let mut commands = CommandBuffer::default();
    for number in numbers.take(KEYS_AT_ONCE as usize) {
        push(&mut commands, number);
        if commands.bytes().len() >= BYTES_AT_ONCE {
            break;
        }
    }
    commands
}

/// `DEBUG PROTOCOL type`: a value of each type.
fn protocol(context: &Context<'_>, kind: &[u8]) -> Outcome<Reply> {
    let numbers = || [0, 1, 2].map(Reply::Integer).to_vec();
    Ok(match &*String::from_utf8_lossy(kind).to_ascii_lowercase() {
        "string" => Reply::bulk(b"Hello World"),
        "integer" => Reply::Integer(12345),
        "double" => Reply::Double(3141.0 / 1000.0),
        "bignum" => Reply::BigNumber(Bytes::from_static(b"1234567999999999999999999999999999999")),
        "null" => Reply::Null,
        "array" => Reply::Array(numbers()),
        "set" => Reply::Set(numbers()),
        "map" => Reply::Map(numbers().into_iter().zip([false, true, false].map(Reply::Boolean)).collect()),
        "attrib" => {
            let popularity = Reply::Array(vec![Reply::bulk(b"key:123"), Reply::Integer(90)]);
            let attributes = vec![(Reply::bulk(b"key-popularity"), popularity)];
            Reply::Attributed(Box::new((attributes, Reply::bulk(b"Some real reply following the attribute"))))
        }
        "push" if context.session.protocol == Protocol::Resp2 => {
            return Err(Stop::text("ERR RESP2 is not supported by this command"));
        }
        "push" => {
            let push = vec![Reply::bulk(b"server-cpu-usage"), Reply::Integer(42)];
            context.client.push(Arc::new(Reply::Push(push)));
            Reply::bulk(b"Some real reply following the push reply")
        }
        "verbatim" => Reply::Verbatim(Bytes::from_static(b"This is a verbatim\nstring")),
        "true" => Reply::Boolean(true),
        "false" => Reply::Boolean(false),
        _ => return Err(BAD_PROTOCOL),
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::connection::fixture::Fixture;

    #[tokio::test]
    async fn populate_creates_every_key_around_the_batch_size() {
        for n in KEYS_AT_ONCE - 1..=KEYS_AT_ONCE + 1 {
            let replies = Fixture::start().await.run(&format!("DEBUG POPULATE {n};DBSIZE")).await;
            assert_eq!(replies, format!("+OK\r\n:{n}\r\n"));
        }
    }

    #[test]
    fn populate_ends_an_entry_at_the_byte_limit() {
        // A command of one argument is stored with two lengths.
        for (bytes, taken) in [(BYTES_AT_ONCE - 1, 2), (BYTES_AT_ONCE, 1), (BYTES_AT_ONCE + 1, 1)] {
            let mut numbers = 0..KEYS_AT_ONCE;
            next_entry(&mut numbers, |commands, _| commands.push(&[&vec![0; bytes - 8]]));
            assert_eq!(numbers.start, taken);
        }
    }

    #[tokio::test]
    async fn populate_caps_the_value_size() {
        for n in MAX_VALUE_BYTES - 1..=MAX_VALUE_BYTES + 1 {
            let replies = Fixture::start().await.run(&format!("DEBUG POPULATE 1 k {n};STRLEN k:0")).await;
            assert_eq!(replies, format!("+OK\r\n:{}\r\n", n.min(MAX_VALUE_BYTES)));
        }
    }
}
