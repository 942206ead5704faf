//! Reads the files as one sequence of commands on data.

use std::collections::BTreeSet;
use std::fmt::{self, Display};
use std::io::{BufRead, BufReader, Read, Seek};
use std::path::Path;

use adapter::command::arg::{is, parse_i64};
use adapter::command::number::format_u64;
use adapter::command::replicated;
use adapter::keyspace::MAX_DATABASES;
use adapter::{aof, rdb};
use bytes::Bytes;
use indicatif::ProgressBar;
use smallvec::SmallVec;

use super::super::failure::Failure;
use super::super::stream::bar;
use super::files::{self, Part};

const BUFFER: usize = 256 << 10;
/// The size of the random mark that `redis-cli --rdb -` leaves after the RDB data.
const TRANSFER_MARK: u64 = 40;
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
pub(super) fn borrowed(args: &[Bytes]) -> SmallVec<[&[u8]; 8]> {
    args.iter().map(|arg| &arg[..]).collect()
}

type Visitor<'v> = dyn FnMut(Record<'_>) -> Result<(), Failure> + 'v;

/// The statistics of one pass over the files.
#[derive(Debug, Default)]
pub(super) struct Contents {
    pub(super) rdb_keys: u64,
    pub(super) aof_commands: u64,
    /// Unsupported items that were skipped.
    pub(super) ignored: BTreeSet<String>,
}

/// The files to import.
#[derive(Debug)]
pub(super) struct Source {
    parts: Vec<Part>,
}

impl Source {
    pub(super) fn open(path: &Path) -> Result<Self, Failure> {
        Ok(Self { parts: files::open(path)? })
    }

    /// The size of all files.
    pub(super) fn bytes(&self) -> u64 {
        self.parts.iter().map(|part| part.len).sum()
    }

    /// Visits all commands, under a progress bar with this label.
    pub(super) fn read(&self, label: &'static str, each: &mut Visitor<'_>) -> Result<Contents, Failure> {
        let (bar, mut contents) = (bar(label, Some(self.bytes())), Contents::default());
        let read = self.parts.iter().try_for_each(|part| read_part(part, &bar, &mut contents, each));
        bar.finish_and_clear();
        read.map(|()| contents)
    }
}

fn read_part(
    part: &Part,
    bar: &ProgressBar,
    contents: &mut Contents,
    each: &mut Visitor<'_>,
) -> Result<(), Failure> {
    let origin = Origin { path: &part.path, position: None };
    (&part.file).rewind().map_err(|error| origin.failure(error))?;
    let mut reader = BufReader::with_capacity(BUFFER, bar.wrap_read((&part.file).take(part.len)));
    let mut position = 0;
    if part.has_rdb {
        let mut commands = rdb::Commands::new(&mut reader);
        visit_rdb(&mut commands, origin, each)?;
        contents.rdb_keys += commands.keys();
        contents.ignored.extend(commands.ignored().iter().cloned());
        position = commands.position();
        let rest = reader.fill_buf().map_err(|error| origin.failure(error))?;
        if part.len - position == TRANSFER_MARK && rest.iter().all(u8::is_ascii_hexdigit) {
            return Ok(());
        }
        if !matches!(rest, [] | [b'*' | b'#', ..]) {
            return Err(origin
                .failure(format!("the RDB data ends at byte {position}, and what follows is not an AOF")));
        }
    }
    let mut commands = aof::Commands::at(reader, position);
    contents.aof_commands += visit_aof(&mut commands, origin, each)?;
    if commands.position() == part.len {
        Ok(())
    } else {
        Err(origin.failure("the file has shrunk while it was read"))
    }
}

fn visit_rdb(
    commands: &mut rdb::Commands<impl Read>,
    origin: Origin<'_>,
    each: &mut Visitor<'_>,
) -> Result<(), Failure> {
    commands.try_for_each(|command| {
        let (database, args) = command.map_err(|error| origin.failure(error))?;
        each(Record { database, args, origin })
    })
}

/// Returns the number of commands on data.
///
/// MULTI and EXEC are dropped: the first pass has verified that they pair up, and no client uses the cluster yet.
fn visit_aof(
    commands: &mut aof::Commands<impl BufRead>,
    file: Origin<'_>,
    each: &mut Visitor<'_>,
) -> Result<u64, Failure> {
    let (mut database, mut transaction, mut count) = (0, None, 0);
    while let Some(command) = commands.next() {
        let args = command.map_err(|error| match error {
            aof::Error::Truncated(_) => file.failure(format!("{error}; {REPAIR}")),
            _ => file.failure(error),
        })?;
        let origin = Origin { position: Some(commands.start()), ..file };
        match &args[..] {
            [name, number] if is(name, "select") => {
                let parsed = parse_i64(number).and_then(|number| u8::try_from(number).ok());
                database = parsed.filter(|number| *number < MAX_DATABASES).ok_or_else(|| {
                    let number = rdb::shown(number);
                    origin.failure(format!(
                        "database {number} is out of range: a cluster has at most {MAX_DATABASES}"
                    ))
                })?;
            }
            [name] if is(name, "multi") => {
                if transaction.replace(commands.start()).is_some() {
                    return Err(origin.failure("the AOF is corrupt: MULTI inside a transaction"));
                }
            }
            [name] if is(name, "exec") => {
                transaction.take().ok_or_else(|| origin.failure("the AOF is corrupt: EXEC without MULTI"))?;
            }
            [name, key, ttl, payload, options @ ..] if is(name, "restore") || is(name, "restore-asking") => {
                count += 1;
                let is_absolute = options.iter().any(|option| is(option, "absttl"));
                let ttl = parse_i64(ttl).and_then(|ttl| u64::try_from(ttl).ok());
                let ttl = ttl.ok_or_else(|| origin.failure("RESTORE has an invalid TTL"))?;
                // Ordinary commands have a bounded size, and show the deadlines of fields.
                let value = rdb::Commands::of_payload(database, key.clone(), payload);
                let mut value = value.map_err(|error| origin.failure(error))?;
                each(Record { database, args: vec!["DEL".into(), key.clone()], origin })?;
                visit_rdb(&mut value, origin, each)?;
                if ttl > 0 {
                    let name = if is_absolute { "PEXPIREAT" } else { "PEXPIRE" };
                    each(Record { database, args: vec![name.into(), key.clone(), format_u64(ttl)], origin })?;
                }
            }
            // XIDMPRECORD would fail if the entry was deleted, which a server that loads the file ignores.
            [name, key, message @ ..] if is(name, "xidmprecord") && message.len() == 3 => {
                count += 1;
                let start = ["RAFT.XRESTORE".into(), key.clone(), "PRODUCED".into()];
                each(Record { database, args: [&start, message].concat(), origin })?;
            }
            _ => {
                count += 1;
                if let Some(args) = replicated::translate(args) {
                    each(Record { database, args, origin })?;
                }
            }
        }
    }
    transaction.map_or(Ok(count), |start| {
        Err(file
            .failure(format!("the AOF is truncated: the transaction at byte {start} has no EXEC; {REPAIR}")))
    })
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
            let read = Source::open(&path).unwrap().read("", &mut |_| Ok(()));
            assert_eq!(read.is_ok(), length == TRANSFER_MARK);
        }
    }
}
