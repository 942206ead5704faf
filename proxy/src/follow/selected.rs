//! Applies a [`Selection`] to what a source sends. An error is the reason why following stops.

use adapter::command;
use adapter::command::selection::Selection;
use adapter::rdb::{SkippedKey, shown};
use bytes::Bytes;

/// The key of an unknown command, if it belongs to a module or to arrays. These have their key first.
pub(crate) fn key_of_other_type(args: &[Bytes]) -> Option<&Bytes> {
    let [name, key, ..] = args else { return None };
    (name.contains(&b'.') || name.to_ascii_lowercase().starts_with(b"ar")).then_some(key)
}

/// What remains of a command; empty if nothing does.
pub(super) fn narrow(selection: &Selection, database: u8, args: Vec<Bytes>) -> Result<Vec<Bytes>, String> {
    let Some(name) = args.first().filter(|_| *selection != Selection::default()) else { return Ok(args) };
    if command::lookup(name).is_none() {
        let is_left_out = key_of_other_type(&args)
            .is_some_and(|key| selection.skips_unsupported || !selection.selects(key));
        return Ok(if is_left_out { Vec::new() } else { args });
    }
    let call: Vec<&[u8]> = args.iter().map(|arg| &arg[..]).collect();
    let spec = command::follow::check(&call)?;
    let kept = selection.narrow(spec, &args).map_err(|why| format!("command '{}' {why}", spec.name))?;
    match selection.merged_with(database) {
        // The database has no selected keys, and the flush would remove those of the other.
        Some(_) if spec.name == "flushdb" => Ok(Vec::new()),
        Some(other) if !kept.is_empty() && !spec.key_indices(&call).is_empty() => {
            Err(format!("databases {database} and {other} of the source have the same target"))
        }
        _ => Ok(kept),
    }
}

/// Handles a key of an unsupported type in the snapshot.
pub(super) fn skip(
    selection: &Selection,
    SkippedKey { database, key, reason }: SkippedKey,
) -> Result<(), String> {
    let (is_selected, key) = (selection.selects(&key), shown(&key));
    if is_selected && !selection.skips_unsupported {
        return Err(format!(
            "the snapshot cannot be loaded: key {key} of database {database} {reason}, which is not supported"
        ));
    }
    if is_selected {
        tracing::warn!(key, database, reason, "a key of the source is skipped");
    }
    Ok(())
}
