//! `SLOWLOG`: recent slow commands.

use adapter::command::{arg, text};
use adapter::error::Outcome;
use adapter::{Reply, Stop};

use super::help;
use crate::local_commands::context::Context;
use crate::local_commands::help::reply;
use crate::local_commands::json;
use crate::stats::slow_log::Entry;

/// The default count of `SLOWLOG GET`.
const SHOWN: usize = 10;
const BAD_COUNT: Stop = Stop::text("ERR count should be greater than or equal to -1");

pub(super) fn run(context: &Context<'_>, name: &str, args: &[&[u8]]) -> Outcome<Reply> {
    let log = &context.shared.slow_log;
    match (name, &args[2..]) {
        ("help", _) => Ok(reply(help::SLOWLOG)),
        ("len", _) => Ok(Reply::count(log.len() as u64)),
        ("reset", _) => {
            log.clear();
            Ok(Reply::OK)
        }
        ("get", count @ ([] | [_])) => {
            Ok(Reply::Array(log.newest(most(count)?).iter().map(|entry| shown(entry)).collect()))
        }
        _ => Err(text::wrong_arity("slowlog|get")),
    }
}

/// `RAFT.SLOWLOG [count]`
pub(super) async fn of_cluster(context: &Context<'_>, args: &[&[u8]]) -> Outcome<Reply> {
    let (shared, most) = (context.shared, most(&args[1..])?);
    json(&shared.slow_log.merged(&shared.handle, &shared.handle.members().await, most).await)
}

fn most(count: &[&[u8]]) -> Outcome<usize> {
    match count {
        [] => Ok(SHOWN),
        [count] => match arg::parse_i64(count) {
            Some(-1) => Ok(usize::MAX),
            count => count.and_then(|count| usize::try_from(count).ok()).ok_or(BAD_COUNT),
        },
        _ => Err(text::SYNTAX),
    }
}

fn shown(entry: &Entry) -> Reply {
    Reply::Array(vec![
        Reply::count(entry.id),
        Reply::count(entry.at.as_secs()),
        Reply::count(u64::try_from(entry.took.as_micros()).unwrap_or(u64::MAX)),
        Reply::bulks(entry.args().cloned()),
        Reply::bulk(entry.address.as_bytes()),
        Reply::Bulk(entry.name.clone()),
    ])
}
