//! `SHUTDOWN`: exits as on SIGTERM, after transferring leadership and draining clients. No acknowledged write is lost,
//! whatever the options.

use adapter::command::{arg, text};
use adapter::error::Outcome;
use adapter::{Reply, Stop};
use nix::sys::signal::{Signal, raise};

use super::saving;
use crate::local_commands::context::Context;

/// `SHUTDOWN [NOSAVE | SAVE] [NOW] [FORCE] [ABORT]`; the connection is closed without a reply.
pub(super) async fn run(context: &mut Context<'_>, args: &[&[u8]]) -> Outcome<Option<Reply>> {
    let has = |option: &str| args[1..].iter().any(|given| arg::is(given, option));
    let known = ["nosave", "save", "now", "force", "abort"];
    let is_known = |given: &&[u8]| known.iter().any(|option| arg::is(given, option));
    let aborts = has("abort");
    if !args[1..].iter().all(is_known) || (has("save") && has("nosave")) || (aborts && args.len() > 2) {
        return Err(text::SYNTAX);
    }
    if aborts {
        return Err(Stop::text("ERR No shutdown in progress."));
    }
    if has("save") && !has("force") {
        saving::save(context).await?;
    }
    tracing::info!(client = context.client.id, address = %context.client.address, "a client requested a shutdown");
    raise(Signal::SIGTERM).map_err(|error| Stop::say(format!("ERR Errors trying to SHUTDOWN: {error}")))?;
    context.session.closing = true;
    Ok(None)
}
