//! Which keys are imported, and into which databases.

use std::collections::{HashMap, HashSet};
use std::ffi::OsString;

use adapter::command::arg::is;
use adapter::command::{self, Spec, glob, scripting};
use adapter::keyspace::MAX_DATABASES;
use adapter::rdb::{SkippedKey, shown};
use bytes::Bytes;
use clap::{Arg, ArgAction, ArgMatches, value_parser};
use xxhash_rust::xxh3::xxh3_128_with_seed;

use super::source::borrowed;
use super::survey::describe;

const REWRITE: &str = "import an RDB file instead, or run BGREWRITEAOF first";

/// The options that select and move keys.
#[derive(Debug, Default)]
pub(super) struct Selection {
    included: Vec<OsString>,
    excluded: Vec<OsString>,
    databases: HashMap<u8, u8>,
    skips_unsupported: bool,
}

impl Selection {
    pub(super) fn args() -> [Arg; 4] {
        let repeated = |name: &'static str, value: &'static str, help: &'static str| {
            Arg::new(name).long(name).value_name(value).action(ArgAction::Append).help(help)
        };
        [
            repeated("match", "PATTERN", "Import only keys that match; may be repeated")
                .value_parser(value_parser!(OsString)),
            repeated("exclude", "PATTERN", "Leave out keys that match; may be repeated")
                .value_parser(value_parser!(OsString)),
            repeated("map-db", "FROM:TO", "Put the keys of one database into another; may be repeated")
                .value_parser(parse_mapping),
            Arg::new("skip-unsupported")
                .long("skip-unsupported")
                .action(ArgAction::SetTrue)
                .help("Leave out keys of unsupported types, and list them"),
        ]
    }

    pub(super) fn of(args: &ArgMatches) -> Result<Self, String> {
        let patterns = |name| args.get_many::<OsString>(name).into_iter().flatten().cloned().collect();
        let mut databases = HashMap::new();
        for &(from, to) in args.get_many::<(u8, u8)>("map-db").into_iter().flatten() {
            if databases.insert(from, to).is_some() {
                return Err(format!("--map-db names database {from} twice"));
            }
        }
        Ok(Self {
            included: patterns("match"),
            excluded: patterns("exclude"),
            databases,
            skips_unsupported: args.get_flag("skip-unsupported"),
        })
    }

    fn has_patterns(&self) -> bool {
        !self.included.is_empty() || !self.excluded.is_empty()
    }

    fn selects(&self, key: &[u8]) -> bool {
        let matches = |pattern: &OsString| pattern == "*" || glob::matches(pattern.as_encoded_bytes(), key);
        (self.included.is_empty() || self.included.iter().any(matches)) && !self.excluded.iter().any(matches)
    }
}

fn parse_mapping(text: &str) -> Result<(u8, u8), String> {
    let number = |text: &str| text.parse().ok().filter(|number| *number < MAX_DATABASES);
    let mapping = text.split_once(':').and_then(|(from, to)| number(from).zip(number(to)));
    mapping.ok_or_else(|| format!("expected two database numbers below {MAX_DATABASES}, such as 3:0"))
}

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
        let target = self.selection.databases.get(&database).copied().unwrap_or(database);
        // The survey reports an unknown command.
        let Some(spec) = (merges || omits).then(|| command::resolve(&borrowed(&args)).ok()).flatten() else {
            return Ok(Some((target, args)));
        };
        let call = borrowed(&args);
        let refuse = |why: &str| Err(format!("{} {why}; {REWRITE}", describe(&call)));
        if reads_unnamed_keys(spec, &call) || merges && spans_databases(spec, &call) {
            return refuse("cannot be replayed on selected, mapped or merged data");
        }
        let keys = spec.key_indices(&call);
        let selected: Vec<usize> =
            keys.iter().copied().filter(|at| self.selection.selects(call[*at])).collect();
        if is_logged && selected.iter().any(|at| self.skipped_names.contains(call[*at])) {
            return refuse("uses a skipped key");
        }
        if merges {
            selected.iter().try_for_each(|at| self.claim(database, target, call[*at]))?;
        }
        let width = match spec.name {
            _ if selected.len() == keys.len() => return Ok(Some((target, args.clone()))),
            _ if selected.is_empty() => return Ok(None),
            "del" | "unlink" => 1,
            // Only a successful `MSETNX` is logged.
            "mset" | "msetnx" => 2,
            _ => return refuse("uses both selected and other keys"),
        };
        let kept = selected.into_iter().flat_map(|at| args[at..].iter().take(width));
        Ok(Some((target, args[..1].iter().chain(kept).cloned().collect())))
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

fn reads_unnamed_keys(spec: &Spec, args: &[&[u8]]) -> bool {
    scripting::is_run(spec.name)
        || spec.name == "sort" && args[2..].iter().any(|arg| is(arg, "by") || is(arg, "get"))
}

fn spans_databases(spec: &Spec, args: &[&[u8]]) -> bool {
    matches!(spec.name, "flushall" | "flushdb" | "swapdb" | "move")
        || spec.name == "copy" && args[3..].iter().any(|arg| is(arg, "db"))
}
