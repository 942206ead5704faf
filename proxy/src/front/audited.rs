//! Commands that the audit log tells of: what changes the cluster, its users or its configuration, and what copies all
//! data. Each has a line before it begins and one when it has ended.

use adapter::error::Outcome as Answered;
use adapter::{Reply, Stop};

use super::context::Context;
use super::{answer, changes};
use crate::audit::{Event, Kind, Outcome};
use crate::resp::lookup::Found;
use crate::telemetry::redacted;

/// What the audit log calls a command; none for one that it does not tell of.
pub(super) fn kind(found: Found) -> Option<Kind> {
    let parent = found.parent.map_or("", |parent| parent.name);
    match (parent, found.spec.name) {
        ("raft.snapshot", "begin") | ("", "psync" | "sync") => Some(Kind::Backup),
        // It shows what everybody else says.
        ("", "monitor") => Some(Kind::Change),
        (_, "help") => None,
        _ => changes(found).then_some(Kind::Change),
    }
}

/// Runs a command between its two lines.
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

/// Whether a call was refused for want of rights, as its error says.
pub(crate) fn is_denied(stop: &Stop) -> bool {
    matches!(stop, Stop::Error(text) if text.starts_with("NOPERM ") || text.starts_with("DENIED "))
}

/// Tells of a call that was refused for want of rights.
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
