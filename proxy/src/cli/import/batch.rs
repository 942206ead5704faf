//! Packs commands into transactions.

use std::collections::HashSet;

use adapter::aof;
use adapter::command::{self, arg::is};
use smallvec::SmallVec;
use xxhash_rust::xxh3::xxh3_64;

use super::connection::{Pipeline, put_argument};
use super::deadlines::has_hidden_keys;
use super::source::borrowed;
use super::survey::describe;

/// A batch is full at this many commands, so that a session can keep their replies.
const COMMANDS: usize = 768;
/// A batch is full at this many arguments, so that it is applied in milliseconds.
const ARGUMENTS: usize = 8192;
/// A batch is full at this many bytes.
const BYTES: usize = 384 << 10;

/// The keys that a batch uses, as hashes.
#[derive(Debug, Default)]
pub(super) struct Footprint {
    keys: HashSet<u64>,
    /// The batch may use any key, as `FLUSHALL` and scripts do.
    is_everything: bool,
}

impl Footprint {
    /// Whether the order of two batches may matter.
    pub(super) fn overlaps(&self, other: &Self) -> bool {
        self.is_everything || other.is_everything || !self.keys.is_disjoint(&other.keys)
    }
}

/// A transaction without its `EXEC`.
#[derive(Debug)]
pub(super) struct Batch {
    pub(super) pipeline: Pipeline,
}

impl Batch {
    /// Describes a command by its position in the pipeline, where `MULTI` is the first.
    pub(super) fn describe(&self, index: usize) -> String {
        let args = aof::Commands::new(&self.pipeline.bytes[..]).nth(index).and_then(Result::ok);
        args.map_or_else(|| "EXEC".to_owned(), |args| describe(&borrowed(&args)))
    }
}

/// Plain `SET`s that become one `MSET`. It is held back until another command uses one of its keys.
#[derive(Debug, Default)]
struct Strings {
    encoded: Vec<u8>,
    arguments: usize,
    keys: HashSet<u64>,
}

/// The batch that is being filled.
#[derive(Debug, Default)]
pub(super) struct Builder {
    pipeline: Pipeline,
    footprint: Footprint,
    database: Option<u8>,
    arguments: usize,
    strings: Strings,
    last_key: Option<u64>,
}

impl Builder {
    /// Adds a command. If the current batch is full, returns it and starts a new one with the command.
    pub(super) fn push(&mut self, database: u8, args: &[&[u8]]) -> Option<(Batch, Footprint)> {
        let is_plain_set = args.len() == 3 && is(args[0], "set");
        let spec = command::resolve(args).ok().filter(|spec| !has_hidden_keys(spec));
        let keys = spec.map(|spec| spec.key_indices(args)).unwrap_or_default();
        let keys: SmallVec<[u64; 2]> = keys.into_iter().map(|at| xxh3_64(args[at])).collect();
        let first_key = keys.first().copied();
        // Batches that share no key can be in flight together, so prefer to split where the key changes.
        let slack = if first_key == self.last_key { 2 } else { 1 };
        let is_full = self.pipeline.count >= COMMANDS * slack
            || self.arguments >= ARGUMENTS * slack
            || self.pipeline.bytes.len() + self.strings.encoded.len() >= BYTES * slack;
        let full = if is_full { self.finish() } else { None };
        if self.database.is_none() {
            self.pipeline.push(&[b"MULTI"]);
        }
        if self.database.replace(database) != Some(database) {
            self.end_strings();
            self.pipeline.select(database);
        }
        if is_plain_set {
            args[1..].iter().for_each(|arg| put_argument(&mut self.strings.encoded, arg));
            self.strings.arguments += 2;
            self.strings.keys.extend(first_key);
        } else {
            if keys.is_empty() || keys.iter().any(|key| self.strings.keys.contains(key)) {
                self.end_strings();
            }
            self.pipeline.push(args);
        }
        self.arguments += args.len();
        self.last_key = first_key;
        self.footprint.is_everything |= keys.is_empty();
        self.footprint.keys.extend(keys);
        full
    }

    /// Ends the batch; none if it is empty.
    pub(super) fn finish(&mut self) -> Option<(Batch, Footprint)> {
        self.end_strings();
        let Self { pipeline, footprint, .. } = std::mem::take(self);
        (pipeline.count > 0).then_some((Batch { pipeline }, footprint))
    }

    fn end_strings(&mut self) {
        let Strings { encoded, arguments, keys } = &mut self.strings;
        if *arguments > 0 {
            keys.clear();
            self.pipeline.start(1 + std::mem::take(arguments));
            put_argument(&mut self.pipeline.bytes, b"MSET");
            self.pipeline.bytes.append(encoded);
        }
    }
}
