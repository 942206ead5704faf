//! Audits commands that change the cluster, its users or its configuration, or that copy all data. Each is logged
//! before it starts and after it finishes.

use adapter::error::Outcome as Answered;
use adapter::{Reply, Stop};

use super::context::Context;
use super::{answer, changes};
use crate::audit::{Event, Kind, Outcome};
use crate::resp::lookup::Found;
use crate::telemetry::redacted;

/// A command's audit category, or `None` if it is not audited.
pub(super) fn kind(found: Found) -> Option<Kind> {
    let parent = found.parent.map_or("", |parent| parent.name);
    match (parent, found.spec.name) {
        ("raft.snapshot", "begin") | ("", "psync" | "sync") => Some(Kind::Backup),
        // `MONITOR` exposes the commands of all clients.
        ("", "monitor") => Some(Kind::Change),
        (_, "help") => None,
        _ => changes(found).then_some(Kind::Change),
    }
}

/// Runs a command, and logs its start and outcome.
pub(super) async fn run(
    context: &mut Context<'_>,
    kind: Kind,
    found: Found,
    args: &[&[u8]],
) -> Answered<Option<Reply>> {
    let audit = &context.shared.audit;
    let user = &context.session.user_name(&context.shared.config.load(), &context.shared.users);
    let what = redacted::line(args);
    let event =
        Event { kind, user, address: Some(context.client.address), what: &what, outcome: Outcome::Begun };
    audit.note(event).await;
    let answered = answer(context, found, args).await;
    let failure = match &answered {
        Err(stop) => Some(Reply::from(stop.clone())),
        Ok(Some(reply @ Reply::Error(_))) => Some(reply.clone()),
        Ok(_) => None,
    };
    let reason = match &failure {
        Some(Reply::Error(text)) => Some(redacted::error(text)),
        _ => None,
    };
    let outcome = reason.as_deref().map_or(Outcome::Done, Outcome::Failed);
    audit.note(Event { outcome, ..event }).await;
    answered
}

/// Whether an error is a permission denial.
pub(crate) fn is_denied(stop: &Stop) -> bool {
    matches!(stop, Stop::Error(text) if text.starts_with("NOPERM ") || text.starts_with("DENIED "))
}

/// Logs a permission denial.
pub(crate) async fn denied(context: &Context<'_>, args: &[&[u8]], stop: &Stop) {
    let Stop::Error(reason) = stop else { return };
    if !context.shared.audit.is_on() {
        return;
    }
    let event = Event {
        kind: Kind::Denied,
        user: &context.session.user_name(&context.shared.config.load(), &context.shared.users),
        address: Some(context.client.address),
        what: &redacted::line(&redacted::without_values(args)),
        outcome: Outcome::Failed(reason),
    };
    context.shared.audit.note(event).await;
}
