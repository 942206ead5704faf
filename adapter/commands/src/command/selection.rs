//! Which keys of another server are copied, and into which databases.

use std::collections::BTreeMap;

use adapter_api::shard::Slots;
use bytes::Bytes;
use serde::{Deserialize, Serialize};

use super::arg::is;
use super::slot;
use super::{Spec, glob, scripting};

/// Why a command cannot be narrowed to a selection.
pub const NOT_SELECTABLE: &str = "cannot be replayed on selected, mapped or merged data";

/// A selection of keys. The default is all of them. The log holds it in postcard.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Selection {
    /// A key must match one of these patterns, if there are any.
    pub included: Vec<Vec<u8>>,
    /// It must match none of these.
    pub excluded: Vec<Vec<u8>>,
    /// The target of each database that moves.
    pub databases: BTreeMap<u8, u8>,
    /// Whether keys of unsupported types are left out, instead of being an error.
    pub skips_unsupported: bool,
    /// On one of several shards, its slots. They are not stored here, and cannot change during a copy.
    #[serde(skip)]
    pub slots: Option<Slots>,
}

impl Selection {
    /// Whether keys are selected by name.
    pub fn has_patterns(&self) -> bool {
        !self.included.is_empty() || !self.excluded.is_empty()
    }

    /// Whether the patterns and the slots select a key.
    pub fn selects(&self, key: &[u8]) -> bool {
        let matches = |pattern: &Vec<u8>| pattern == b"*" || glob::matches(pattern, key);
        (self.included.is_empty() || self.included.iter().any(matches))
            && !self.excluded.iter().any(matches)
            && self.slots.as_ref().is_none_or(|slots| slots.contains(slot::of(key)))
    }

    /// Where the keys of a database go.
    pub fn target(&self, database: u8) -> u8 {
        self.databases.get(&database).copied().unwrap_or(database)
    }

    /// Another database that is mapped to the target of this one.
    pub fn merged_with(&self, database: u8) -> Option<u8> {
        self.databases
            .keys()
            .copied()
            .find(|other| *other != database && self.target(*other) == self.target(database))
    }

    /// What remains of a command, which is empty if it has no selected key. The error is a predicate of the command.
    pub fn narrow(&self, spec: &Spec, args: &[Bytes]) -> Result<Vec<Bytes>, &'static str> {
        let call: Vec<&[u8]> = args.iter().map(|arg| &arg[..]).collect();
        if reads_unnamed_keys(spec, &call) || !self.databases.is_empty() && names_database(spec, &call) {
            return Err(NOT_SELECTABLE);
        }
        let keys = spec.key_indices(&call);
        let selected: Vec<usize> = keys.iter().copied().filter(|at| self.selects(call[*at])).collect();
        let width = match spec.name {
            _ if selected.len() == keys.len() => return Ok(args.to_vec()),
            _ if selected.is_empty() => return Ok(Vec::new()),
            "del" | "unlink" => 1,
            // Only a successful `MSETNX` is replicated.
            "mset" | "msetnx" => 2,
            _ if self.slots.is_some() && !self.has_patterns() => return Err("uses keys of several shards"),
            _ => return Err("uses both selected and other keys"),
        };
        let kept = selected.into_iter().flat_map(|at| args[at..].iter().take(width));
        Ok(args[..1].iter().chain(kept).cloned().collect())
    }
}

fn reads_unnamed_keys(spec: &Spec, args: &[&[u8]]) -> bool {
    scripting::is_run(spec.name)
        || spec.name == "sort" && args[2..].iter().any(|arg| is(arg, "by") || is(arg, "get"))
}

/// Whether a command has a database among its arguments.
pub fn names_database(spec: &Spec, args: &[&[u8]]) -> bool {
    matches!(spec.name, "swapdb" | "move") || spec.name == "copy" && args[3..].iter().any(|arg| is(arg, "db"))
}
