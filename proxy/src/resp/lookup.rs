//! Resolves a request to its entry in the command table.

use adapter::Spec;
use adapter::command::{self, Flags, text};
use adapter::error::Outcome;

/// A resolved command.
#[derive(Clone, Copy)]
pub(crate) struct Found {
    /// The command, or the subcommand.
    pub(crate) spec: &'static Spec,
    /// The container command, for a subcommand.
    pub(crate) parent: Option<&'static Spec>,
}

/// Finds the command that a client calls, and checks the number of arguments. Internal commands are unknown.
pub(crate) fn find(args: &[&[u8]]) -> Outcome<Found> {
    let Some(found) = named(args) else {
        let spec = args.first().and_then(|name| visible(name)).ok_or_else(|| text::unknown_command(args))?;
        return Err(text::unknown_subcommand(spec.name, args[1]));
    };
    if found.spec.arity_allows(args.len()) {
        return Ok(found);
    }
    Err(text::wrong_arity(&found.spec.name_under(found.parent)))
}

/// Finds the command or subcommand without checking its arity.
pub(crate) fn named(args: &[&[u8]]) -> Option<Found> {
    let spec = visible(args.first()?)?;
    match args.get(1) {
        Some(name) if !spec.subcommands.is_empty() => {
            spec.subcommand(name).map(|sub| Found { spec: sub, parent: Some(spec) })
        }
        _ => Some(Found { spec, parent: None }),
    }
}

fn visible(name: &[u8]) -> Option<&'static Spec> {
    command::lookup(name).filter(|spec| !spec.flags.has(Flags::INTERNAL))
}
