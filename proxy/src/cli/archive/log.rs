//! `raft-proxy archive log`: one line for each command, with its position, time and database.

use adapter::Batch;
use adapter::keyspace::MAX_DATABASES;
use clap::ArgMatches;
use raft::backup::Void;
use raft::replay::EntryCommands;
use raft::site::lost::LostWrites;
use raft::types::Entry;

use crate::backup::archive::Archive;
use crate::backup::catalog::Catalog;
use crate::backup::reader::{LogReader, Next, unix_ms};
use crate::cli::Failure;
use crate::telemetry::redacted;
use crate::telemetry::utc;

/// Prints the commands of consecutive entries that the flags select.
struct Printer<'a> {
    since: u64,
    wanted: &'a [u8],
    voids: &'a [Void],
    commands: EntryCommands,
}

impl<'a> Printer<'a> {
    fn new(args: &'a ArgMatches, voids: &'a [Void]) -> Self {
        let since = args.get_one::<u64>("since").copied().unwrap_or(0);
        let wanted = args.get_one::<String>("grep").map_or(&[][..], |text| text.as_bytes());
        Self { since, wanted, voids, commands: EntryCommands::default() }
    }

    fn show(&mut self, entry: Entry, offset_ms: i64) -> Result<(), Failure> {
        let (index, time_ms) = (entry.log_id.index, unix_ms(&entry, offset_ms));
        let batch = self.commands.of(entry).map_err(Failure::because(format_args!("entry {index}")))?;
        let batch = batch.filter(|_| time_ms >= self.since);
        batch.map_or(Ok(()), |batch| print(&batch, index, time_ms, self.wanted, self.voids))
    }
}

pub(super) fn run(archive: &Archive, catalog: &Catalog, args: &ArgMatches) -> Result<(), Failure> {
    let mut printer = Printer::new(args, &catalog.voids);
    // Start one file earlier: it may hold the first chunks of a large write, or be followed by a gap.
    let earlier = catalog.log.iter().take_while(|file| file.time_ms < printer.since).last();
    let Some(first) = earlier.or(catalog.log.first()) else { return Ok(()) };
    let mut log = LogReader::after(archive, catalog, first.first - 1);
    loop {
        match log.read()? {
            Next::End => return Ok(()),
            Next::Gap { first, last } => {
                eprintln!("Warning: the archive has a gap: log entries {first} to {last} are missing.");
                printer.commands = EntryCommands::default();
            }
            Next::Entries(segment) => {
                segment.entries.into_iter().try_for_each(|entry| printer.show(entry, segment.offset_ms))?;
            }
        }
    }
}

/// Shows the writes that a takeover has lost.
pub(super) fn of_file(path: &str, args: &ArgMatches) -> Result<(), Failure> {
    let mut lost = LostWrites::open(path.as_ref()).map_err(Failure::because(path))?;
    if lost.purged > 0 {
        eprintln!("Warning: the first {} lost log entries had been purged, and are missing.", lost.purged);
    }
    let mut printer = Printer::new(args, &[]);
    while let Some(entry) = lost.read().map_err(Failure::because(path))? {
        printer.show(entry, lost.offset_ms)?;
    }
    Ok(())
}

fn print(batch: &Batch, index: u64, time_ms: u64, wanted: &[u8], voids: &[Void]) -> Result<(), Failure> {
    let contains = |arg: &&[u8]| arg.windows(wanted.len()).any(|part| part.eq_ignore_ascii_case(wanted));
    let numbers = Vec::from_iter(1..=batch.count());
    let voided: Result<Vec<_>, _> = voids.iter().map(|void| void.positions(index, batch, &numbers)).collect();
    let voided = voided.map_err(Failure::because(format_args!("entry {index}")))?;
    let (mut commands, mut args, mut number) = (batch.commands(), Vec::new(), 0);
    while commands.next_into(&mut args).map_err(Failure::because(format_args!("entry {index}")))? {
        number += 1;
        let database = commands.database().unwrap_or(0);
        // The other databases hold the cluster's own state.
        if database < MAX_DATABASES && (wanted.is_empty() || args.iter().any(contains)) {
            let shown: Vec<&[u8]> = args.iter().copied().map(without_password_hash).collect();
            let note =
                if voided.iter().any(|range| range.contains(&(number - 1))) { " (voided)" } else { "" };
            let begin = commands
                .earlier_in_transaction()
                .map(|earlier| format!(" (transaction {index}:{})", number - earlier));
            println!(
                "{index}:{number} {} db{database} {}{}{note}",
                utc::rfc3339(time_ms),
                redacted::line(&shown),
                begin.unwrap_or_default()
            );
        }
    }
    Ok(())
}

/// The log holds users as their ACL rules, in which a password is `#` and its SHA-256.
fn without_password_hash(arg: &[u8]) -> &[u8] {
    let is_hash = |part: &[u8]| part.starts_with(b" #") && part[2..].iter().all(u8::is_ascii_hexdigit);
    if arg.windows(2 + 64).any(is_hash) { b"(redacted)" } else { arg }
}
