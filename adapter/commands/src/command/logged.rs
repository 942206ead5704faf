//! Recovers the client's call from a logged command, for diagnosis. The command may be one that crashes its parser, so
//! nothing here recurses or interprets a client's arguments.

use super::{acl, attribution, lookup, revision, scripting};
use crate::acl::DEFAULT;

/// The call without the internal prefixes that carry its user, connection and script limits.
pub fn call<'a, 'b>(args: &'a [&'b [u8]]) -> &'a [&'b [u8]] {
    scripting::called(attribution::called(args))
}

/// The command's name in the command table, which reveals no data.
pub fn name(args: &[&[u8]]) -> &'static str {
    match call(args).first().and_then(|name| lookup(name)) {
        Some(spec) if spec.name == revision::EXEC => "exec",
        Some(spec) => spec.name,
        None => "unknown",
    }
}

/// The user who called the command.
pub fn user<'a>(args: &[&'a [u8]]) -> &'a [u8] {
    // A transaction has no prefix of its own, even inside `RAFT.ONCE`. Its commands follow the watched keys.
    let first_queued = |args: &[&[u8]]| {
        let watched: usize = std::str::from_utf8(args.get(1)?).ok()?.parse().ok()?;
        watched.checked_mul(3)?.checked_add(4).filter(|_| args[0] == revision::EXEC.as_bytes())
    };
    let inner = if name(args) == super::once::ONCE { args.get(3..).unwrap_or(args) } else { args };
    match first_queued(inner).and_then(|at| inner.get(at..)).unwrap_or(args) {
        [prefix, user, ..] if *prefix == acl::AS.as_bytes() => user,
        _ => DEFAULT,
    }
}
