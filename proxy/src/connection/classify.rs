//! Decides how a command runs. Nothing here waits or changes state.

use adapter::Stop;
use adapter::command::generic::shows_foreign_keys;
use adapter::command::{Group, Handler, blocking};
use adapter::error::Outcome;

use super::commands::pubsub::{changes_subscriptions, publishes};
use super::commands::reads::ReadCall;
use crate::local_commands::consistency::{ReadAtLevel, leveled};
use crate::local_commands::in_log::script_reads_by_log;
use crate::resp::lookup::Found;
use crate::session::Session;

/// The command that runs another one at a given consistency level.
pub(super) const READ: &str = "raft.read";

/// A script's permissions are checked where the log is applied.
const NOT_AT_A_LEVEL: Stop = Stop::text(
    "NOPERM only unrestricted users may call scripts with RAFT.READ; without it the script is linearizable",
);

/// How a command runs.
pub(super) enum Action {
    Read(ReadCall),
    Run(Kind, Found),
    /// Failed an admission check.
    Reject(Stop),
    /// A `RAFT.READ` with invalid arguments.
    Fail(Stop),
    /// Part of an HTTP request: a browser could be made to send an attacker's commands in the body.
    Disconnect,
}

/// The commands other than reads.
#[derive(Clone, Copy)]
pub(super) enum Kind {
    Write,
    Publish,
    /// `MULTI`, and any command after it.
    Queued,
    Blocking,
    Subscription,
    Watch,
    /// Any other command that the proxy answers itself.
    Front,
}

/// Classifies the request with this index.
pub(super) fn classify(
    session: &Session,
    admitted: Outcome<Found>,
    request: usize,
    args: &[&[u8]],
) -> Action {
    let found = match admitted {
        Ok(found) => found,
        Err(_) if is_http(args[0]) => return Action::Disconnect,
        Err(stop) => return Action::Reject(stop),
    };
    let (spec, tracks) = (found.spec, session.tracker.remembers(found.spec));
    let read = |spec, before, consistency| {
        let finds_own_keys = session.user.as_ref().is_some_and(|user| shows_foreign_keys(user, spec));
        let database = session.database;
        Action::Read(ReadCall { found, spec, database, consistency, request, before, tracks, finds_own_keys })
    };
    match spec.handler {
        _ if session.transaction.is_some() || spec.name == "multi" => Action::Run(Kind::Queued, found),
        _ if blocking::waits(spec, args) => Action::Run(Kind::Blocking, found),
        _ if spec.group == Group::PubSub && publishes(spec) => Action::Run(Kind::Publish, found),
        _ if spec.group == Group::PubSub && changes_subscriptions(spec) => {
            Action::Run(Kind::Subscription, found)
        }
        _ if spec.handler.may_write() || script_reads_by_log(spec, &session.user, tracks) => {
            Action::Run(Kind::Write, found)
        }
        Handler::Read(_) => read(spec, 0, session.consistency),
        _ if spec.name == READ => match leveled(args) {
            Ok(ReadAtLevel { spec, .. }) if script_reads_by_log(spec, &session.user, false) => {
                Action::Reject(NOT_AT_A_LEVEL)
            }
            Ok(ReadAtLevel { consistency, before, spec }) => read(spec, before, consistency),
            Err(stop) => Action::Fail(stop),
        },
        _ if spec.name == "watch" => Action::Run(Kind::Watch, found),
        _ => Action::Run(Kind::Front, found),
    }
}

fn is_http(name: &[u8]) -> bool {
    name.eq_ignore_ascii_case(b"post") || name.eq_ignore_ascii_case(b"host:")
}
