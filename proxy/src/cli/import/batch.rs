//! Packs commands into transactions.

use std::collections::HashSet;

use adapter::aof;
use adapter::command::{self, arg::is};
use bytes::Bytes;
use smallvec::SmallVec;
use xxhash_rust::xxh3::xxh3_64;

use super::deadlines::has_hidden_keys;
use super::source::borrowed;
use super::survey::describe;
use crate::resp::client::{Pipeline, put_argument};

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
    /// Describes a command by its position in the pipeline, where `MULTI` is the first and `EXEC` the last.
    pub(super) fn describe(&self, index: usize) -> String {
        let args = aof::Commands::new(&self.pipeline.bytes[..]).flatten().take(index + 1).last();
        let command = describe(&borrowed(&args.unwrap_or_default()));
        if index < self.pipeline.count {
            command
        } else {
            format!("the transaction that ends with {command}")
        }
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
    /// The next command must not begin another batch.
    is_joined: bool,
}

impl Builder {
    /// Adds a command. If the current batch is full, returns it and starts a new one with the command.
    pub(super) fn push(&mut self, database: u8, args: &[&[u8]]) -> Option<(Batch, Footprint)> {
        let is_plain_set = args.len() == 3 && is(args[0], "set");
        let spec = command::resolve(args).ok().filter(|spec| !has_hidden_keys(spec));
        let keys = spec.map(|spec| spec.key_indices(args)).unwrap_or_default();
        let keys: SmallVec<u64, 2> = keys.into_iter().map(|at| xxh3_64(args[at])).collect();
        let first_key = keys.first().copied();
        // Batches that share no key can be in flight together, so prefer to split where the key changes.
        let slack = if first_key == self.last_key { 2 } else { 1 };
        let is_full = self.pipeline.count >= COMMANDS * slack
            || self.arguments >= ARGUMENTS * slack
            || self.pipeline.bytes.len() + self.strings.encoded.len() >= BYTES * slack;
        let full = if is_full && !self.is_joined { self.finish() } else { None };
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

    /// Like [`Self::push`], for commands that one batch must hold.
    pub(super) fn push_whole(&mut self, database: u8, commands: &[Vec<Bytes>]) -> Option<(Batch, Footprint)> {
        let mut full = None;
        for args in commands {
            full = self.push(database, &borrowed(args)).or(full);
            self.is_joined = true;
        }
        self.is_joined = false;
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

#[cfg(test)]
mod tests {
    use super::*;

    /// Checks that a batch which `fill` brings to a given size ends at `limit`, or at twice that within one key.
    fn assert_splits_at(limit: usize, fill: impl Fn(&mut Builder, usize)) {
        for (next_key, limit) in [(b"b", limit), (b"a", 2 * limit)] {
            for size in limit - 1..=limit + 1 {
                let mut builder = Builder::default();
                fill(&mut builder, size);
                let before = builder.pipeline.count;
                let full = builder.push(0, &[b"INCR", next_key]);
                assert_eq!(full.is_some(), size >= limit, "{size}");
                // A second batch repeats MULTI and SELECT.
                let expected = if size >= limit { vec![before, 3] } else { vec![before + 1] };
                let count = |(batch, _): (Batch, _)| {
                    aof::Commands::new(&batch.pipeline.bytes[..]).map_while(Result::ok).count()
                };
                assert_eq!(full.into_iter().chain(builder.finish()).map(count).collect::<Vec<_>>(), expected);
            }
        }
    }

    #[test]
    fn a_batch_ends_at_each_limit() {
        assert_splits_at(COMMANDS, |builder, size| {
            // The last command changes the database, which adds a SELECT and so can overshoot the limit.
            while builder.pipeline.count < size - 2 {
                assert!(builder.push(1, &[b"INCR", b"a"]).is_none());
            }
            builder.push(0, &[b"INCR", b"a"]);
        });
        assert_splits_at(ARGUMENTS, |builder, size| {
            let mut args: Vec<&[u8]> = vec![b"RPUSH"];
            args.resize(size, b"a");
            builder.push(0, &args);
        });
        assert_splits_at(BYTES, |builder, size| {
            let mut probe = Builder::default();
            probe.push(0, &[b"APPEND", b"a", &vec![0; size]]);
            let overhead = probe.pipeline.bytes.len() - size;
            builder.push(0, &[b"APPEND", b"a", &vec![0; size - overhead]]);
        });
    }
}
