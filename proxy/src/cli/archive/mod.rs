//! `raft-proxy archive`: what scheduled backups have stored. It reads the destination, and needs no running node.

mod export;
mod list;
mod log;

use clap::{ArgGroup, ArgMatches, Command, value_parser};

use super::failure::Failure;
use super::flags::{json, operand, option, switch};
use super::settings;
use crate::backup::archive::Archive;
use crate::backup::catalog::Catalog;
use crate::telemetry::utc;

pub(super) fn command() -> Command {
    let timeline = || option("timeline", "NAME", "The timeline to read, if the destination has several");
    let time = |name, help| option(name, "TIME", help).value_parser(time);
    let index = |name, help| option(name, "INDEX", help).value_parser(value_parser!(u64));
    let list =
        Command::new("list").about("Show the timelines, their backups, and what can be restored").arg(json());
    let log = Command::new("log")
        .about("Show the archived commands with their positions and times")
        .arg(operand("file", "FILE", "A file of lost writes, to show instead of the archive").required(false))
        .arg(timeline().conflicts_with("file"))
        .arg(option("grep", "TEXT", "Only commands that contain TEXT, in any case"))
        .arg(time("since", "Only commands from this time on, such as 2026-01-31T12:00:00Z"));
    let export = Command::new("export")
        .about("Write the data as of a point in the log to a backup file; by default, the latest")
        .arg(operand("file", "FILE", "The file to write"))
        .arg(timeline())
        .arg(
            option("before", "POSITION", "Stop before this command, as `archive log` shows it: INDEX:NUMBER")
                .value_parser(export::before),
        )
        .arg(index("to-index", "Stop after this log entry"))
        .arg(time("to-time", "Stop after the last write up to this time, such as 2026-01-31T12:00:00Z"))
        .group(ArgGroup::new("target").args(["before", "to-index", "to-time"]))
        .arg(index("base", "Start from the backup at this index instead of the newest that fits"))
        .arg(switch("force", "Replace FILE if it exists"))
        .arg(json());
    Command::new("archive")
        .about("Read scheduled backups and the archived log from backup.destination")
        .subcommand_required(true)
        .subcommands([list, log, export].map(settings::add))
}

fn time(text: &str) -> Result<u64, &'static str> {
    utc::parse_rfc3339(text).ok_or("expected a time with its zone, such as 2026-01-31T12:00:00Z")
}

pub(super) fn run(args: &ArgMatches) -> Result<(), Failure> {
    let (name, args) =
        args.subcommand().ok_or_else(|| Failure::Usage("see raft-proxy archive --help".to_owned()))?;
    super::private::keep();
    if let Some(file) = args.try_get_one::<String>("file").ok().flatten().filter(|_| name == "log") {
        return log::of_file(file, args);
    }
    let config = settings::load(args)?.config;
    let archive = Archive::open(&config.backup).map_err(|error| Failure::Usage(error.to_string()))?;
    match name {
        "list" => list::run(&archive, args),
        "log" => log::run(&archive, &catalog(&archive, args)?, args),
        _ => export::run(&archive, &catalog(&archive, args)?, args),
    }
}

/// The catalog of the timeline that is named, or of the only one.
fn catalog(archive: &Archive, args: &ArgMatches) -> Result<Catalog, Failure> {
    let all = archive.timelines()?;
    match (args.get_one::<String>("timeline"), &all[..]) {
        (_, []) => Err(Failure::Failed("the destination has no backups".to_owned())),
        (None, [only]) => Ok(archive.catalog(only)?),
        (Some(name), _) if all.contains(name) => Ok(archive.catalog(name)?),
        _ => {
            let lines = all.iter().map(|name| Ok(format!("\n  {name}  {}", dates(&archive.catalog(name)?))));
            Err(Failure::Usage(format!(
                "give --timeline with one of:{}",
                lines.collect::<Result<String, Failure>>()?
            )))
        }
    }
}

fn dates(catalog: &Catalog) -> String {
    let spans = catalog.spans();
    match spans.first().zip(spans.last()) {
        Some((first, last)) => {
            format!("{} to {}", utc::rfc3339(first.from.time_ms), utc::rfc3339(last.end_ms))
        }
        None => "no backup".to_owned(),
    }
}

impl From<crate::backup::Error> for Failure {
    fn from(error: crate::backup::Error) -> Self {
        Self::Failed(error.to_string())
    }
}
