//! Reads the files as one sequence of commands on data.

use std::collections::BTreeSet;
use std::fmt::{self, Display};
use std::io::{BufRead, BufReader, Read};
use std::path::{Path, PathBuf};

use adapter::command::arg::{is, parse_i64};
use adapter::command::number::format_u64;
use adapter::command::replicated;
use adapter::command::selection::Selection;
use adapter::keyspace::MAX_DATABASES;
use adapter::shard::Slots;
use adapter::{aof, rdb};
use bytes::Bytes;
use indicatif::ProgressBar;
use smallvec::SmallVec;

use super::super::failure::Failure;
use super::super::stream::bar;
use super::files::{self, Part, Shard};
use super::selection::Selector;

const BUFFER: usize = 256 << 10;
/// The size of the random mark that `redis-cli --rdb -` leaves after the RDB data.
const TRANSFER_MARK: u64 = 40;
/// On a disk, Dragonfly pads a file to a multiple of this size, with whatever its buffer holds.
const DRAGONFLY_BLOCK: u64 = 4096;
const REPAIR: &str = "run `redis-check-aof --fix` on a copy to truncate it there";

/// Where a command comes from.
#[derive(Clone, Copy, Debug)]
pub(super) struct Origin<'a> {
    path: &'a Path,
    /// Its position in an AOF; none for RDB data.
    position: Option<u64>,
}

impl Origin<'_> {
    /// Whether the command comes from an AOF, rather than being generated from RDB data.
    pub(super) fn is_logged(&self) -> bool {
        self.position.is_some()
    }

    /// A failure that names this place.
    pub(super) fn failure(&self, why: impl Display) -> Failure {
        Failure::because(self)(why)
    }
}

impl Display for Origin<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.path.display().fmt(f)?;
        self.position.map_or(Ok(()), |position| write!(f, ", byte {position}"))
    }
}

/// A command with at least its name. It is never `SELECT`, `MULTI`, `EXEC` or `RESTORE`.
#[derive(Debug)]
pub(super) struct Record<'a> {
    pub(super) database: u8,
    pub(super) args: Vec<Bytes>,
    pub(super) origin: Origin<'a>,
}

/// Arguments as the command table takes them.
pub(super) fn borrowed(args: &[Bytes]) -> SmallVec<&[u8], 8> {
    args.iter().map(|arg| &arg[..]).collect()
}

type Visitor<'v> = dyn FnMut(Record<'_>) -> Result<(), Failure> + 'v;

/// The statistics of one pass over the files.
#[derive(Debug, Default)]
pub(super) struct Contents {
    pub(super) rdb_keys: u64,
    pub(super) aof_commands: u64,
    /// How many of those keys and commands match the patterns, if there are any.
    pub(super) matches: Option<[u64; 2]>,
    /// Unsupported items that were skipped.
    pub(super) ignored: BTreeSet<String>,
    pub(super) skipped: Vec<rdb::SkippedKey>,
}

/// How the files are read.
#[derive(Debug, Default)]
pub(super) struct Options {
    pub(super) selection: Selection,
    pub(super) max_expansion: u64,
    pub(super) tries_newer_rdb: bool,
}

/// The files to import.
#[derive(Debug)]
pub(super) struct Source {
    shards: Vec<Shard>,
    options: Options,
}

impl Source {
    pub(super) fn open(paths: &[PathBuf], options: Options) -> Result<Self, Failure> {
        let mut shards = Vec::new();
        for path in paths {
            shards.extend(files::open(path, options.max_expansion)?);
        }
        Ok(Self { shards, options })
    }

    /// Makes later passes leave out the keys of other slots.
    pub(super) fn select_slots(&mut self, slots: Option<Slots>) {
        self.options.selection.slots = slots;
    }

    /// The size of all files.
    pub(super) fn bytes(&self) -> u64 {
        self.shards.iter().flatten().map(|part| part.file.len).sum()
    }

    /// The name of each shard: its file, or its AOF directory.
    pub(super) fn names(&self) -> Vec<String> {
        let name = |shard: &Shard| {
            Some(shard.first()?.path.ancestors().nth(usize::from(shard.len() > 1))?.display().to_string())
        };
        self.shards.iter().map(|shard| name(shard).unwrap_or_default()).collect()
    }

    /// Visits all commands, under a progress bar with this label.
    pub(super) fn read(&self, label: &'static str, each: &mut Visitor<'_>) -> Result<Contents, Failure> {
        let (bar, selector) =
            (bar(label, Some(self.bytes())), Selector::new(&self.options.selection, self.names()));
        let mut pass =
            Pass { options: &self.options, selector, contents: Contents::default(), database: 0, each };
        let read = self.shards.iter().zip(0..).try_for_each(|(shard, index)| {
            pass.selector.shard = index;
            shard.iter().zip(1..).try_for_each(|(part, number)| pass.part(part, number == shard.len(), &bar))
        });
        bar.finish_and_clear();
        let unknown = pass.selector.unknown.iter();
        pass.contents.ignored.extend(unknown.map(|(name, count)| {
            format!("{count} calls of the unknown command {name}, whose changes will be missing")
        }));
        let matches = self.options.selection.has_patterns().then_some(pass.selector.matches);
        read.map(|()| Contents { matches, skipped: pass.selector.skipped, ..pass.contents })
    }
}

/// One pass over all files.
struct Pass<'p, 'v> {
    options: &'p Options,
    selector: Selector<'p>,
    contents: Contents,
    /// The database that the current AOF has selected.
    database: u8,
    each: &'p mut Visitor<'v>,
}

impl Pass<'_, '_> {
    fn part(&mut self, part: &Part, is_last: bool, bar: &ProgressBar) -> Result<(), Failure> {
        let origin = Origin { path: &part.path, position: None };
        let failed = |error| origin.failure(error);
        let mut reader = BufReader::with_capacity(BUFFER, part.file.read(bar).map_err(failed)?);
        let (mut position, mut next) = (0, Vec::new());
        if part.has_rdb {
            let commands = self.rdb(rdb::Commands::new(&mut reader), origin)?;
            self.contents.rdb_keys += commands.keys();
            self.contents.ignored.extend(commands.ignored().iter().cloned());
            position = commands.position();
            let padding =
                commands.is_of_dragonfly().then(|| position.next_multiple_of(DRAGONFLY_BLOCK) - position);
            reader.by_ref().take(DRAGONFLY_BLOCK).read_to_end(&mut next).map_err(failed)?;
            let left = next.len() as u64;
            if padding == Some(left) || left == TRANSFER_MARK && next.iter().all(u8::is_ascii_hexdigit) {
                return Ok(());
            }
            if !matches!(next[..], [] | [b'*' | b'#', ..]) {
                return Err(origin.failure(format!(
                    "the RDB data ends at byte {position}, and what follows is not an AOF"
                )));
            }
        }
        let Some(cut) = self.aof(&mut aof::Commands::at(next.chain(reader), position), origin)? else {
            return Ok(());
        };
        // A server loads such a file too, but only if no other follows.
        if !is_last {
            return Err(origin.failure(format!("the AOF is truncated: {cut}; {REPAIR}")));
        }
        self.contents.ignored.insert(format!("the end of {origin}, which is truncated: {cut}"));
        Ok(())
    }

    fn rdb<R: Read>(
        &mut self,
        commands: rdb::Commands<R>,
        origin: Origin<'_>,
    ) -> Result<rdb::Commands<R>, Failure> {
        let mut commands =
            commands.skipping_unsupported().trying_newer_versions(self.options.tries_newer_rdb);
        loop {
            let command = commands.next();
            commands
                .take_skipped()
                .into_iter()
                .try_for_each(|key| self.selector.skip(key))
                .map_err(|why| origin.failure(why))?;
            match command {
                Some(Ok((database, args))) => self.emit(database, args, origin)?,
                Some(Err(error @ rdb::Error::Version(_))) if !self.options.tries_newer_rdb => {
                    return Err(
                        origin.failure(format!("{error}; --try-newer-rdb reads it if it has no new types"))
                    );
                }
                Some(Err(error)) => return Err(origin.failure(error)),
                None => return Ok(commands),
            }
        }
    }

    /// Returns what is incomplete at the end, if anything. `MULTI` and `EXEC` are dropped: no client uses the cluster yet.
    fn aof(
        &mut self,
        commands: &mut aof::Commands<impl BufRead>,
        file: Origin<'_>,
    ) -> Result<Option<String>, Failure> {
        let (mut transaction, mut queued, mut cut) = (None, Vec::new(), None);
        self.database = 0;
        while let Some(command) = commands.next() {
            let origin = Origin { position: Some(commands.start()), ..file };
            let is_only = |args: &[Bytes], name| matches!(args, [only] if is(only, name));
            match command {
                Err(aof::Error::Truncated(start)) => {
                    cut = Some(format!("the command at byte {start} is incomplete"))
                }
                Err(error) => return Err(file.failure(error)),
                Ok(args) if is_only(&args, "multi") => {
                    if transaction.replace(commands.start()).is_some() {
                        return Err(origin.failure("the AOF is corrupt: MULTI inside a transaction"));
                    }
                }
                Ok(args) if is_only(&args, "exec") => {
                    transaction
                        .take()
                        .ok_or_else(|| origin.failure("the AOF is corrupt: EXEC without MULTI"))?;
                }
                Ok(args) => queued.push((args, origin)),
            }
            if transaction.is_none() {
                queued.drain(..).try_for_each(|(args, origin)| self.logged(args, origin))?;
            }
        }
        Ok(transaction.map(|start| format!("the transaction at byte {start} has no EXEC")).or(cut))
    }

    /// Handles one command of an AOF.
    fn logged(&mut self, args: Vec<Bytes>, origin: Origin<'_>) -> Result<(), Failure> {
        let database = self.database;
        let args = match &args[..] {
            [name, number] if is(name, "select") => {
                let parsed = parse_i64(number).and_then(|number| u8::try_from(number).ok());
                self.database = parsed.filter(|number| *number < MAX_DATABASES).ok_or_else(|| {
                    let number = rdb::shown(number);
                    origin.failure(format!(
                        "database {number} is out of range: a cluster has at most {MAX_DATABASES}"
                    ))
                })?;
                return Ok(());
            }
            [name, key, ttl, payload, options @ ..] if is(name, "restore") || is(name, "restore-asking") => {
                let ttl = parse_i64(ttl).and_then(|ttl| u64::try_from(ttl).ok());
                let ttl = ttl.ok_or_else(|| origin.failure("RESTORE has an invalid TTL"))?;
                // Ordinary commands have a bounded size, and show the deadlines of fields.
                let value = rdb::Commands::of_payload(database, key.clone(), payload);
                self.emit(database, vec!["DEL".into(), key.clone()], origin)?;
                self.rdb(value.map_err(|error| origin.failure(error))?, origin)?;
                let name =
                    if options.iter().any(|option| is(option, "absttl")) { "PEXPIREAT" } else { "PEXPIRE" };
                (ttl > 0).then(|| vec![name.into(), key.clone(), format_u64(ttl)])
            }
            // XIDMPRECORD would fail if the entry was deleted, which a server that loads the file ignores.
            [name, key, message @ ..] if is(name, "xidmprecord") && message.len() == 3 => {
                Some([&["RAFT.XRESTORE".into(), key.clone(), "PRODUCED".into()], message].concat())
            }
            _ => replicated::translate(args),
        };
        self.contents.aof_commands += 1;
        args.map_or(Ok(()), |args| self.emit(database, args, origin))
    }

    fn emit(&mut self, database: u8, args: Vec<Bytes>, origin: Origin<'_>) -> Result<(), Failure> {
        let selected =
            self.selector.apply(database, args, origin.is_logged()).map_err(|why| origin.failure(why))?;
        selected.map_or(Ok(()), |(database, args)| (self.each)(Record { database, args, origin }))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_transfer_mark_of_the_exact_length_may_follow_rdb_data() {
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path().join("dump.rdb");
        for length in TRANSFER_MARK - 1..=TRANSFER_MARK + 1 {
            std::fs::write(&path, [b"REDIS0003\xff".to_vec(), vec![b'a'; length as usize]].concat()).unwrap();
            let read = Source::open(std::slice::from_ref(&path), Options::default())
                .unwrap()
                .read("", &mut |_| Ok(()));
            assert_eq!(read.is_ok(), length == TRANSFER_MARK);
        }
    }
}
