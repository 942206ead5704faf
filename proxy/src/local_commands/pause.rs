//! `CLIENT PAUSE` and `CLIENT UNPAUSE`.

use std::time::Duration;

use adapter::clock::unix_ms;
use adapter::command::{arg, text};
use adapter::error::Outcome;
use adapter::{Reply, Stop};
use raft::status::Role;

use super::context::Context;
use crate::clients::pause::Paused;
use crate::cluster::pause::tell;

const MODES: Stop = Stop::text("ERR CLIENT PAUSE mode must be WRITE or ALL");
const NOT_A_TIME: Stop = Stop::text("ERR timeout is not an integer or out of range");
const NEGATIVE: Stop = Stop::text("ERR timeout is negative");
const TOO_LONG: Stop = Stop::text("ERR timeout is out of range");
/// Pauses are capped at a hundred years.
const MAX_PAUSE: Duration = Duration::from_secs(100 * 365 * 24 * 60 * 60);

/// `CLIENT PAUSE timeout [WRITE | ALL]`
pub(super) async fn pause(context: &Context<'_>, args: &[&[u8]]) -> Outcome<Reply> {
    let paused = match &args[3..] {
        [] => Paused::All,
        [mode] if arg::is(mode, "write") => Paused::Writes,
        [mode] if arg::is(mode, "all") => Paused::All,
        [_] => return Err(MODES),
        _ => return Err(text::unknown_subcommand("client", args[1])),
    };
    let ms = arg::parse_i64(args[2]).ok_or(NOT_A_TIME)?;
    let ms = u64::try_from(ms).map_err(|_| NEGATIVE)?;
    if ms > i64::MAX as u64 - unix_ms() {
        return Err(TOO_LONG);
    }
    if ms > 0 {
        context.shared.pause.begin(paused, Duration::from_millis(ms).min(MAX_PAUSE));
        tell(context.shared, context.shared.handle.status().role == Role::Leader).await;
    }
    Ok(Reply::OK)
}

/// `CLIENT UNPAUSE`
pub(super) async fn unpause(context: &Context<'_>) -> Reply {
    context.shared.pause.end();
    tell(context.shared, false).await;
    Reply::OK
}
