//! Commands for read consistency levels, session tokens, and waiting for replication.
//!
//! | call | reply |
//! |---|---|
//! | `RAFT.CONSISTENCY` | the level of this connection's reads: `linearizable`, `bounded 500` |
//! | `RAFT.CONSISTENCY level [ms]` | `OK`; `ms` goes with `bounded` |
//! | `READONLY`, `READWRITE` | `OK`; the level `bounded` except on the leader; the default level |
//! | `RAFT.READ level [MAXLAG ms] command …` | the command's reply, read at this level |
//! | `RAFT.TOKEN` | the position of the last write and the last read of this connection |
//! | `RAFT.WAIT token ms` | `OK` once this node has applied it, or `TIMEOUT …`; later session reads include it |
//! | `WAIT replicas ms` | how many nodes besides the leader have the connection's last write |
//! | `WAITAOF local replicas ms` | whether this node has synced it, and how many others have |
//!
//! A timeout of 0 means forever in Redis. Here every wait is capped at [`MAX_WAIT`].

use std::time::Duration;

use adapter::command::spec::Handler;
use adapter::command::{arg, text};
use adapter::error::Outcome;
use adapter::{Reply, Spec, Stop};
use conf::{Consistency, Durability};
use tokio::time::Instant;

use super::cluster::number;
use super::context::Context;
use super::redis_cluster::DISABLED;
use crate::clients::Directive;
use crate::cluster::adoption::relay;
use crate::resp::errors::RespError;
use crate::resp::lookup::find;

/// The cap on any wait, because a disconnect goes unnoticed while the client waits.
const MAX_WAIT: Duration = Duration::from_secs(3600);

/// Runs a consistency command. `RAFT.READ` is handled with the other reads instead.
pub(super) async fn run(context: &mut Context<'_>, name: &str, args: &[&[u8]]) -> Outcome<Reply> {
    match name {
        "raft.consistency" => consistency(context, &args[1..]),
        "raft.token" => Ok(Reply::count(context.session.seen)),
        "raft.wait" => wait_for_token(context, args[1], args[2]).await,
        "readonly" | "readwrite" if !context.shared.is_clustered() => Err(DISABLED),
        "readonly" => {
            (context.session.reads_replicas, context.session.has_chosen_consistency) = (true, false);
            context.session.follow_role(&context.shared.config.load(), &context.shared.handle.lead());
            context.session.cluster_aware = context.shared.shows_cluster();
            Ok(Reply::OK)
        }
        "readwrite" => {
            context.session.consistency = context.shared.config.load().default_consistency();
            (context.session.reads_replicas, context.session.has_chosen_consistency) = (false, false);
            Ok(Reply::OK)
        }
        "wait" => wait(context, args[1], args[2]).await,
        "waitaof" => wait_aof(context, args).await,
        _ => Err(text::unknown_command(args)),
    }
}

/// A parsed `RAFT.READ`.
pub(crate) struct ReadAtLevel {
    pub(crate) consistency: Consistency,
    /// The number of arguments before the inner command.
    pub(crate) before: usize,
    /// The inner command.
    pub(crate) spec: &'static Spec,
}

/// Parses the arguments of `RAFT.READ`.
pub(crate) fn leveled(args: &[&[u8]]) -> Outcome<ReadAtLevel> {
    let (bound, before) = match args {
        [_, _, maxlag, rest @ ..] if arg::is(maxlag, "maxlag") => match rest {
            [bound, _, ..] => (Some(milliseconds(bound)?), 4),
            _ => return Err(text::wrong_arity("raft.read")),
        },
        _ => (None, 2),
    };
    let consistency = named(args[1], bound)?;
    let inner = find(&args[before..])?;
    if matches!(inner.spec.handler, Handler::Read(_)) {
        return Ok(ReadAtLevel { consistency, before, spec: inner.spec });
    }
    let name = inner.spec.name_under(inner.parent);
    Err(Stop::say(format!("ERR RAFT.READ accepts only read-only data commands, and '{name}' is not one")))
}

fn consistency(context: &mut Context<'_>, args: &[&[u8]]) -> Outcome<Reply> {
    let level = match args {
        [] => return Ok(Reply::Bulk(context.session.consistency.to_string().into())),
        [level] => named(level, None)?,
        [level, bound] => named(level, Some(milliseconds(bound)?))?,
        _ => return Err(text::SYNTAX),
    };
    context.session.consistency = level;
    (context.session.reads_replicas, context.session.has_chosen_consistency) = (false, true);
    Ok(Reply::OK)
}

fn named(level: &[u8], bound: Option<Duration>) -> Outcome<Consistency> {
    Consistency::named(&String::from_utf8_lossy(level), bound)
        .map_err(|error| Stop::say(format!("ERR {error}").replace(['\r', '\n'], " ")))
}

fn milliseconds(given: &[u8]) -> Outcome<Duration> {
    number(given).map(Duration::from_millis)
}

/// Parses a timeout, with Redis's error messages.
fn patience(given: &[u8]) -> Outcome<Duration> {
    let ms = arg::parse_i64(given).ok_or(Stop::text("ERR timeout is not an integer or out of range"))?;
    let ms = u64::try_from(ms).map_err(|_| Stop::text("ERR timeout is negative"))?;
    Ok(if ms == 0 { MAX_WAIT } else { Duration::from_millis(ms).min(MAX_WAIT) })
}

async fn wait_for_token(context: &mut Context<'_>, token: &[u8], ms: &[u8]) -> Outcome<Reply> {
    let token =
        number(token).map_err(|_| Stop::text("ERR a token must be a number returned by RAFT.TOKEN"))?;
    let patience = patience(ms)?;
    // Advance the session first, so that later reads honor the token even after a timeout.
    context.session.seen = context.session.seen.max(token);
    let applied = unless_asked(context, context.shared.handle.wait_applied(token, patience)).await;
    if applied == Some(true) {
        return Ok(Reply::OK);
    }
    Err(raft::ReadError::NotApplied(token).stop())
}

async fn wait(context: &Context<'_>, replicas: &[u8], ms: &[u8]) -> Outcome<Reply> {
    let replicas = usize::try_from(arg::int(replicas)?).unwrap_or(0);
    let patience = patience(ms)?;
    if relay::is_active(context.shared).await {
        return Ok(Reply::Integer(0));
    }
    let known = context.shared.handle.wait_replicated(context.session.written, replicas, patience);
    Ok(Reply::count(unless_asked(context, known).await.unwrap_or(0) as u64))
}

async fn wait_aof(context: &Context<'_>, args: &[&[u8]]) -> Outcome<Reply> {
    let local = match arg::int(args[1])? {
        0 => false,
        1 => true,
        _ => return Err(Stop::text("ERR value is out of range, value must between 0 and 1")),
    };
    let replicas = usize::try_from(arg::int(args[2])?)
        .map_err(|_| Stop::text("ERR value is out of range, must be positive"))?;
    let patience = patience(args[3])?;
    if context.shared.config.load().raft.durability != Durability::Fsync
        || relay::is_active(context.shared).await
    {
        // Without fsync, which Kiwi lacks too, there is no point at which the write is known to be on disk.
        return Ok(Reply::Array(vec![Reply::Integer(0), Reply::Integer(0)]));
    }
    let (handle, index) = (&context.shared.handle, context.session.written);
    let deadline = Instant::now() + patience;
    let for_local = if local { patience } else { Duration::ZERO };
    let synced = unless_asked(context, handle.wait_synced(index, for_local)).await.unwrap_or(false);
    let left = deadline.saturating_duration_since(Instant::now());
    let known = unless_asked(context, handle.wait_replicated(index, replicas, left)).await.unwrap_or(0);
    Ok(Reply::Array(vec![Reply::Integer(i64::from(synced)), Reply::count(known as u64)]))
}

/// Awaits `waiting`. Returns `None` if the connection is asked to drain or close first.
pub(super) async fn unless_asked<T>(context: &Context<'_>, waiting: impl Future<Output = T>) -> Option<T> {
    let mut waiting = std::pin::pin!(waiting);
    loop {
        tokio::select! {
            biased;
            done = &mut waiting => return Some(done),
            () = context.client.asked() => {
                if context.client.directive() != Directive::Serve {
                    return None;
                }
            }
        }
    }
}
