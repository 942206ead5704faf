//! Which keys are imported, and into which databases.

use std::collections::{BTreeMap, HashMap, HashSet};

use adapter::command;
use adapter::command::arg::parse_i64;
use adapter::command::selection::{NOT_SELECTABLE, Selection, names_database};
use adapter::rdb::{SkippedKey, shown};
use bytes::Bytes;
use xxhash_rust::xxh3::xxh3_128_with_seed;

use super::source::borrowed;
use super::survey::describe;
use crate::follow::key_of_other_type;

const REWRITE: &str = "import an RDB file instead, or run BGREWRITEAOF first";

/// Applies a selection during one pass.
pub(super) struct Selector<'s> {
    selection: &'s Selection,
    /// The names of the shards, and the index of the one being read.
    shards: Vec<String>,
    pub(super) shard: u32,
    /// By the hash of its target, the shard and the database that each key comes from. Filled only if keys can collide.
    sources: HashMap<[u8; 16], (u32, u8)>,
    /// The skipped keys that have not been deleted since.
    skipped_names: HashSet<(u8, Bytes)>,
    /// How often each unknown command was skipped, other than those of skipped keys.
    pub(super) unknown: BTreeMap<String, u64>,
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
            unknown: BTreeMap::new(),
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
        if self.skipped_names.insert((*database, key.clone())) {
            self.skipped.push(skipped);
        }
        Ok(())
    }

    fn skip_unknown(&mut self, database: u8, args: &[Bytes]) -> Result<(), String> {
        let name = shown(&args[0]);
        // A search index is no key.
        match key_of_other_type(args).filter(|_| !args[0].to_ascii_lowercase().starts_with(b"ft.")) {
            Some(key) if !self.selection.selects(key) => {}
            _ if !self.selection.skips_unsupported => {
                return Err(format!("unknown command {name}; --skip-unsupported leaves it out"));
            }
            Some(key) => {
                self.skip(SkippedKey { database, key: key.clone(), reason: format!("is written by {name}") })?
            }
            None => *self.unknown.entry(name.to_ascii_uppercase()).or_default() += 1,
        }
        Ok(())
    }

    /// The target database and what remains of a command, if anything. `is_logged` means that it comes from an AOF.
    pub(super) fn apply(
        &mut self,
        database: u8,
        args: Vec<Bytes>,
        is_logged: bool,
    ) -> Result<Option<(u8, Vec<Bytes>)>, String> {
        if is_logged && command::by_full_name(&args[0]).is_none() {
            return self.skip_unknown(database, &args).map(|()| None);
        }
        let merges = self.shards.len() > 1 || !self.selection.databases.is_empty();
        let omits =
            self.selection.has_patterns() || self.selection.slots.is_some() || !self.skipped.is_empty();
        let target = self.selection.target(database);
        // The survey reports a malformed command.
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
        let mut names = selected.iter().filter(|_| is_logged).map(|at| (database, args[*at].clone()));
        match spec.name {
            "del" | "unlink" => {
                for name in names {
                    self.skipped_names.remove(&name);
                }
            }
            // These do nothing to a missing key.
            "expire" | "pexpire" | "expireat" | "pexpireat" | "persist" => {}
            "flushall" => self.skipped_names.clear(),
            "flushdb" => self.skipped_names.retain(|(of, _)| *of != database),
            "swapdb" => {
                let pair = [call[1], call[2]]
                    .map(|text| parse_i64(text).and_then(|number| u8::try_from(number).ok()));
                let swapped =
                    |of| pair.iter().position(|it| *it == Some(of)).and_then(|at| pair[1 - at]).unwrap_or(of);
                self.skipped_names = self.skipped_names.drain().map(|(of, key)| (swapped(of), key)).collect();
            }
            _ if names.any(|name| self.skipped_names.contains(&name)) => return refuse("uses a skipped key"),
            _ => {}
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
