//! Turns what a source sends, an RDB snapshot and then a stream of commands, into batches for the log.

use std::io::{self, Read};
use std::time::{Duration, Instant};

use adapter::command::follow::{self, Link, Steps};
use adapter::command::selection::Selection;
use adapter::command::{self, arg, replicated};
use adapter::{Reply, aof, rdb};
use bytes::Bytes;
use tokio::sync::mpsc::Sender;

use super::receiver::PsyncReply;
use super::selected;
use super::spool;
use crate::resp::client::{closed, read_line};

/// A batch is closed at this size or this number of commands, and when no more input is waiting.
const BATCH_BYTES: usize = 768 * 1024;
const BATCH_COMMANDS: usize = 2048;
/// A snapshot that arrives slowly is passed on this often, so that its progress shows.
const BATCH_AGE: Duration = Duration::from_millis(200);
/// A command of the log holds fewer than 2^24 arguments and 4 GiB, and a transaction cannot be split.
const MAX_UNIT_ARGS: usize = 15 << 20;
const MAX_UNIT_BYTES: usize = 2 << 30;
/// The length of the random text around a snapshot of unknown size.
const MARK_BYTES: usize = 40;

/// A message from the decoder to the link task.
pub(super) enum Decoded {
    Steps(Steps),
    /// The snapshot is complete. The stream begins after this offset, in this database.
    Loaded(u64, u8),
    /// Nothing follows. The link is down or stopped.
    End(Link),
}

pub(super) struct Decoder {
    pub(super) pieces: Sender<Decoded>,
    /// The database that the stream has selected.
    pub(super) database: u8,
    /// `limits.databases`
    pub(super) databases: u8,
    pub(super) cluster_version: u16,
    /// The index of the source, if it is one of several.
    pub(super) shard: Option<usize>,
    pub(super) batch: Steps,
    pub(super) selection: Selection,
}

fn down(error: impl std::fmt::Display) -> Link {
    Link::Down(error.to_string())
}

impl Decoder {
    /// Runs until the input fails or the link task exits.
    pub(super) fn run(mut self, mut input: spool::Reader, agreement: &PsyncReply) {
        let loaded = if agreement.is_full { self.load(&mut input, agreement.offset) } else { Ok(()) };
        let Err(link) = loaded.and_then(|()| self.stream(&mut input, agreement.offset));
        // The link task may already have exited.
        let _ = self.flush().and_then(|()| self.send(Decoded::End(link)));
    }

    fn load(&mut self, input: &mut spool::Reader, offset: u64) -> Result<(), Link> {
        let header = read_line(input).map_err(down)?;
        let mark = header.strip_prefix("$EOF:").filter(|mark| mark.len() == MARK_BYTES);
        let length = header.strip_prefix('$').and_then(|length| length.parse().ok());
        let Some(length) = length.or(mark.map(|_| u64::MAX)) else {
            return Err(down(format!("expected a snapshot, and got: {header}")));
        };
        let mut snapshot = input.by_ref().take(length);
        let mut commands = rdb::Commands::new(&mut snapshot).skipping_unsupported();
        let mut flushed = Instant::now();
        for count in 1.. {
            let command = commands.next();
            for key in commands.take_skipped() {
                selected::skip(&self.selection, key).map_err(Link::Stopped)?;
            }
            let Some(command) = command else { break };
            let (database, args) = command.map_err(|error| match error.is_interrupted() {
                true => down(format!("the snapshot is incomplete: {error}")),
                false => Link::Stopped(format!("the snapshot cannot be loaded: {error}")),
            })?;
            self.batch.push(self.selection.target(database), self.admit(database, args)?, Some(count));
            if self.is_full() || flushed.elapsed() >= BATCH_AGE {
                self.flush()?;
                flushed = Instant::now();
            }
        }
        // A source that is itself a replica does not repeat its primary's SELECT.
        let selected = commands.aux("repl-stream-db").and_then(arg::parse_i64).unwrap_or(0).max(0);
        self.select(selected);
        for ignored in commands.ignored() {
            tracing::warn!(ignored, "a part of the source's snapshot is not loaded");
        }
        match mark {
            Some(mark) => {
                let mut end = [0; MARK_BYTES];
                snapshot.read_exact(&mut end).map_err(down)?;
                if end != mark.as_bytes() {
                    return Err(down("the snapshot does not end with its mark"));
                }
            }
            None => drop(io::copy(&mut snapshot, &mut io::sink()).map_err(down)?),
        }
        self.flush()?;
        self.send(Decoded::Loaded(offset, self.database))
    }

    fn stream(
        &mut self,
        input: &mut spool::Reader,
        mut offset: u64,
    ) -> Result<std::convert::Infallible, Link> {
        let mut transaction: Option<Steps> = None;
        loop {
            if input.is_idle() || self.is_full() {
                self.flush()?;
            }
            let mut parser = aof::Commands::new(&mut *input);
            let args = parser.next().ok_or_else(|| down(closed()))?.map_err(|error| match error {
                aof::Error::Io(error) => down(error),
                _ => down(format!("the stream has no well-formed command after offset {offset}")),
            })?;
            offset += parser.position();
            let is = |name: &str| args.first().is_some_and(|first| arg::is(first, name));
            let is_exec = is("exec");
            let mut args = if is("multi") {
                transaction.get_or_insert_default();
                Vec::new()
            } else if is("select") {
                let number = args.get(1).and_then(|number| arg::parse_i64(number));
                self.select(number.unwrap_or(-1));
                Vec::new()
            } else if is_exec || is("ping") || is("replconf") {
                Vec::new()
            } else {
                self.admit(self.database, replicated::translate(args).unwrap_or_default())?
            };
            let target = self.selection.target(self.database);
            if let Some(steps) = transaction.as_mut().filter(|_| !is_exec) {
                steps.push(target, args, None);
                check_size(steps.args(), steps.bytes())?;
                continue;
            }
            if let Some(steps) = transaction.take() {
                self.batch.append(steps);
            }
            if target != self.database && !args.is_empty() {
                // The step with the offset must name the source's database, in which the stream resumes.
                self.batch.push(target, std::mem::take(&mut args), None);
            }
            self.batch.push(self.database, args, Some(offset));
        }
    }

    /// Accepts any number: a source keeps a database selected after it has stopped using it.
    fn select(&mut self, number: i64) {
        self.database = u8::try_from(number).unwrap_or(u8::MAX);
    }

    fn check_database(&self, number: u8) -> Result<(), Link> {
        let limit = self.databases;
        if number < limit {
            return Ok(());
        }
        let more = if number == u8::MAX { " or higher" } else { "" };
        Err(Link::Stopped(format!(
            "the source uses database {number}{more}, and limits.databases is {limit}"
        )))
    }

    /// Checks a command against this node's options and the cluster version. Returns an empty one to skip it.
    fn admit(&self, database: u8, args: Vec<Bytes>) -> Result<Vec<Bytes>, Link> {
        let args = selected::narrow(&self.selection, database, args).map_err(Link::Stopped)?;
        // Every primary of a Redis Cluster has the same libraries.
        let is_repeated =
            |name: &Bytes| self.shard.is_some_and(|index| index > 0) && arg::is(name, "function");
        if args.first().is_none_or(is_repeated) {
            return Ok(Vec::new());
        }
        self.check_database(self.selection.target(database))?;
        let call: smallvec::SmallVec<&[u8], 8> = args.iter().map(|arg| &arg[..]).collect();
        check_size(call.len(), call.iter().map(|arg| arg.len()).sum())?;
        let spec = follow::check(&call).map_err(Link::Stopped)?;
        let refuse = |reason: &str| Err(Link::Stopped(format!("command '{}' {reason}", spec.name)));
        if command::version_of(spec, &call) > self.cluster_version {
            return refuse("needs a later cluster version");
        }
        if let Err(Reply::Error(error)) =
            command::check_databases(spec.name, &call, self.databases).map_err(Reply::from)
        {
            return refuse(&format!("failed: {error}"));
        }
        // The old owner's DEL could be applied after it.
        if self.shard.is_some() && spec.name == "restore-asking" {
            return refuse("shows that slots are moving between the sources");
        }
        drop(call);
        Ok(args)
    }

    fn is_full(&self) -> bool {
        self.batch.bytes() >= BATCH_BYTES || self.batch.count() >= BATCH_COMMANDS
    }

    fn flush(&mut self) -> Result<(), Link> {
        let batch = std::mem::take(&mut self.batch);
        if batch.count() == 0 { Ok(()) } else { self.send(Decoded::Steps(batch)) }
    }

    fn send(&self, piece: Decoded) -> Result<(), Link> {
        self.pieces.blocking_send(piece).map_err(down)
    }
}

fn check_size(args: usize, bytes: usize) -> Result<(), Link> {
    if args > MAX_UNIT_ARGS || bytes > MAX_UNIT_BYTES {
        return Err(Link::Stopped("a command or transaction is too large for one log entry".to_owned()));
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::resp::client::Pipeline;

    /// Decodes a stream that is available all at once, and returns the number of commands in each batch.
    fn batches(commands: &[Vec<&str>]) -> Vec<usize> {
        let stream = Pipeline::of_all(commands).bytes;
        let (mut writer, reader) = spool::new(Default::default(), 0);
        writer.push(&stream).unwrap();
        drop(writer);
        let (pieces, mut received) = tokio::sync::mpsc::channel(8);
        let decoder = Decoder {
            selection: Selection::default(),
            pieces,
            database: 0,
            databases: 1,
            cluster_version: u16::MAX,
            shard: None,
            batch: Steps::default(),
        };
        decoder.run(
            reader,
            &PsyncReply { is_full: false, replication_id: String::new(), origin: None, offset: 0 },
        );
        let (mut counts, mut end) = (Vec::new(), 0);
        while let Ok(Decoded::Steps(steps)) = received.try_recv() {
            counts.push(steps.count());
            end = steps.end();
        }
        assert_eq!(end, stream.len() as u64);
        counts
    }

    #[test]
    fn a_batch_ends_at_its_limits_but_not_inside_a_transaction() {
        for count in BATCH_COMMANDS - 1..=BATCH_COMMANDS + 1 {
            let mut commands = vec![vec!["INCR", "k"]; count];
            assert_eq!(
                batches(&commands),
                commands.chunks(BATCH_COMMANDS).map(<[_]>::len).collect::<Vec<_>>()
            );
            (commands[0], commands[count - 1]) = (vec!["MULTI"], vec!["EXEC"]);
            assert_eq!(batches(&commands), [count]);
        }
        for bytes in BATCH_BYTES - 1..=BATCH_BYTES + 1 {
            // Each argument counts 4 bytes of framing.
            let value = "x".repeat(bytes - "SETk".len() - 3 * 4);
            let expected = if bytes < BATCH_BYTES { vec![2] } else { vec![1, 1] };
            assert_eq!(batches(&[vec!["SET", "k", &value], vec!["DEL", "k"]]), expected);
        }
    }

    #[test]
    fn a_unit_is_rejected_only_above_its_limits() {
        for (step, fits) in [(0, true), (1, true), (2, false)] {
            assert_eq!(check_size(MAX_UNIT_ARGS - 1 + step, 0).is_ok(), fits);
            assert_eq!(check_size(0, MAX_UNIT_BYTES - 1 + step).is_ok(), fits);
        }
    }
}
