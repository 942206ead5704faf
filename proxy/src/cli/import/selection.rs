//! Which keys are imported, and into which databases.

use std::collections::{HashMap, HashSet};

use adapter::command;
use adapter::command::selection::{NOT_SELECTABLE, Selection, names_database};
use adapter::rdb::{SkippedKey, shown};
use bytes::Bytes;
use xxhash_rust::xxh3::xxh3_128_with_seed;

use super::source::borrowed;
use super::survey::describe;

const REWRITE: &str = "import an RDB file instead, or run BGREWRITEAOF first";

/// Applies a selection during one pass.
pub(super) struct Selector<'s> {
    selection: &'s Selection,
    /// The names of the shards, and the index of the one being read.
    shards: Vec<String>,
    pub(super) shard: u32,
    /// By the hash of its target, the shard and the database that each key comes from. Filled only if keys can collide.
    sources: HashMap<[u8; 16], (u32, u8)>,
    skipped_names: HashSet<Bytes>,
    pub(super) skipped: Vec<SkippedKey>,
    /// With patterns, the keys of RDB files and the commands of AOFs that match them.
    pub(super) matches: [u64; 2],
    /// The commands for one key of an RDB file are consecutive.
    last_match: Option<(u8, Bytes)>,
}

impl<'s> Selector<'s> {
    pub(super) fn new(selection: &'s Selection, shards: Vec<String>) -> Self {
        Self {
            selection,
            shards,
            shard: 0,
            sources: HashMap::new(),
            skipped_names: HashSet::new(),
            skipped: Vec::new(),
            matches: [0; 2],
            last_match: None,
        }
    }

    /// Handles a key of an unsupported type.
    pub(super) fn skip(&mut self, skipped: SkippedKey) -> Result<(), String> {
        let SkippedKey { database, key, reason } = &skipped;
        if !self.selection.selects(key) {
            return Ok(());
        }
        if !self.selection.skips_unsupported {
            let key = shown(key);
            return Err(format!(
                "key {key} of database {database} {reason}, which is not supported; --skip-unsupported leaves it out"
            ));
        }
        self.skipped_names.insert(key.clone());
        self.skipped.push(skipped);
        Ok(())
    }

    /// The target database and what remains of a command, if anything. `is_logged` means that it comes from an AOF.
    pub(super) fn apply(
        &mut self,
        database: u8,
        args: Vec<Bytes>,
        is_logged: bool,
    ) -> Result<Option<(u8, Vec<Bytes>)>, String> {
        let merges = self.shards.len() > 1 || !self.selection.databases.is_empty();
        let omits = self.selection.has_patterns() || !self.skipped.is_empty();
        let target = self.selection.target(database);
        // The survey reports an unknown command.
        let Some(spec) = (merges || omits).then(|| command::resolve(&borrowed(&args)).ok()).flatten() else {
            return Ok(Some((target, args)));
        };
        let call = borrowed(&args);
        let refuse = |why: &str| Err(format!("{} {why}; {REWRITE}", describe(&call)));
        if merges && (matches!(spec.name, "flushall" | "flushdb") || names_database(spec, &call)) {
            return refuse(NOT_SELECTABLE);
        }
        let keys = spec.key_indices(&call);
        let selected: Vec<usize> =
            keys.iter().copied().filter(|at| self.selection.selects(call[*at])).collect();
        if is_logged && selected.iter().any(|at| self.skipped_names.contains(call[*at])) {
            return refuse("uses a skipped key");
        }
        if let Some(key) = selected.first().map(|at| (database, args[*at].clone())) {
            let is_new = is_logged || self.last_match.replace(key.clone()) != Some(key);
            self.matches[usize::from(is_logged)] += u64::from(is_new);
        }
        if merges {
            selected.iter().try_for_each(|at| self.claim(database, target, call[*at]))?;
        }
        self.selection
            .narrow(spec, &args)
            .map_or_else(refuse, |kept| Ok((!kept.is_empty()).then_some((target, kept))))
    }

    /// Fails if another shard or database has supplied the same key.
    fn claim(&mut self, database: u8, target: u8, key: &[u8]) -> Result<(), String> {
        let (hash, source) = (xxh3_128_with_seed(key, target.into()).to_le_bytes(), (self.shard, database));
        match *self.sources.entry(hash).or_insert(source) {
            first if first == source => Ok(()),
            (shard, other) => Err(format!(
                "key {} of database {database} appears twice: it is also in database {other} of {}",
                shown(key),
                self.shards[shard as usize]
            )),
        }
    }
}
