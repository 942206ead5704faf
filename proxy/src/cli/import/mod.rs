//! `raft-proxy import`: loads an RDB file, an AOF or an AOF directory into an empty cluster.
//!
//! The files ([`files`], [`unpack`]) are read twice as a sequence of commands ([`source`], [`selection`]).
//! The first pass ([`survey`]) finds
//! everything that can be wrong with them, and the second sends them in transactions ([`batch`]), each exactly once
//! ([`sender`]). [`deadlines`] keeps keys from expiring while an AOF still refers to them.

mod batch;
mod connection;
mod deadlines;
mod files;
mod selection;
mod sender;
mod source;
mod survey;
mod target;
mod unpack;

use std::path::PathBuf;
use std::time::{Duration, Instant};

use adapter::rdb::SkippedKey;
use clap::{Arg, ArgAction, ArgMatches, Command, value_parser};
use indicatif::HumanBytes;
use serde_json::json;

use self::connection::Cluster;
use self::source::Source;
use self::survey::Survey;
use self::target::Target;
use super::client::Login;
use super::failure::Failure;
use super::flags::{json, login};

pub(super) fn command() -> Command {
    Command::new("import")
        .about("Load an RDB file or an AOF of Redis or Valkey into an empty cluster")
        .arg(
            Arg::new("file")
                .value_name("FILE")
                .required(true).num_args(1..)
                .value_parser(value_parser!(PathBuf))
                .help("For each shard: an RDB file, an AOF, an AOF directory or a tar archive; - or an s3:// URL"),
        )
        .arg(
            Arg::new("to")
                .long("to")
                .value_name("HOST:PORT")
                .required_unless_present("dry-run")
                .help("Any node's client port"),
        )
        .arg(
            Arg::new("dry-run")
                .long("dry-run")
                .action(ArgAction::SetTrue)
                .help("Check FILE, and the cluster if --to is given, but change nothing"),
        )
        .arg(
            Arg::new("timeout")
                .long("timeout")
                .value_name("SECONDS")
                .default_value("60")
                .value_parser(value_parser!(u64).range(1..=86_400))
                .help("How long to retry while the cluster is unavailable"),
        )
        .args(selection::Selection::args())
.arg(Arg::new("max-expansion").long("max-expansion").value_name("RATIO").default_value("200").value_parser(value_parser!(u64).range(1..)).help("Refuse gzip or zstd input that expands further, beyond its first 256 MiB"))
.arg(Arg::new("try-newer-rdb").long("try-newer-rdb").action(ArgAction::SetTrue).help("Read a newer RDB version, and stop at the first unknown type"))
.args(login())
        .arg(json())
}

pub(super) fn run(args: &ArgMatches) -> Result<(), Failure> {
    let started = Instant::now();
    super::private::keep();
    let paths: Vec<PathBuf> = args.get_many("file").into_iter().flatten().cloned().collect();
    let timeout = Duration::from_secs(args.get_one::<u64>("timeout").copied().unwrap_or(60));
    let options = source::Options {
        selection: selection::Selection::of(args).map_err(Failure::Usage)?,
        max_expansion: args.get_one("max-expansion").copied().unwrap_or(1),
        tries_newer_rdb: args.get_flag("try-newer-rdb"),
    };
    let source = Source::open(&paths, options)?;
    let target = match args.get_one::<String>("to") {
        Some(address) => Some(Target::inspect(Cluster::discover(address, Login::of(args)?, timeout)?)?),
        None => None,
    };
    let survey = Survey::of(&source, &target.as_ref().map(|target| target.limits).unwrap_or_default())?;
    let mut warnings: Vec<_> =
        survey.contents.ignored.iter().map(|what| format!("skipping {what}")).collect();
    warnings.extend(survey.contents.skipped.iter().map(|SkippedKey { database, key, reason }| {
        format!("skipping key \"{}\" of database {database}, which {reason}", key.escape_ascii())
    }));
    warnings.extend(target.as_ref().and_then(|target| target.size_warning(survey.bytes)));
    let is_json = args.get_flag("json");
    for warning in warnings.iter().filter(|_| !is_json) {
        eprintln!("Warning: {warning}.");
    }
    let keys = match target.filter(|_| !args.get_flag("dry-run")) {
        Some(target) => Some(import(&source, &survey, &target)?),
        None => None,
    };
    let (contents, seconds) = (&survey.contents, started.elapsed().as_secs_f64());
    if is_json {
        let report = json!({
            "bytes": source.bytes(),
            "rdb_keys": contents.rdb_keys,
            "aof_commands": contents.aof_commands,
            "databases": survey.databases,
            "skipped_keys": contents.skipped.len(),
            "warnings": warnings,
            "keys": keys,
            "seconds": seconds,
        });
        println!("{report}");
        return Ok(());
    }
    let (path, size) = (source.names().join(", "), HumanBytes(source.bytes()));
    let read = match (contents.rdb_keys, contents.aof_commands) {
        (keys, 0) => format!("{size}, {keys} keys"),
        (0, commands) => format!("{size}, {commands} commands"),
        (keys, commands) => format!("{size}, {keys} keys and {commands} commands"),
    };
    match keys {
        Some(keys) => println!("Imported {path} ({read}) in {seconds:.1} s. The cluster has {keys} keys."),
        None => println!("{path} ({read}) passed all checks. Nothing was changed."),
    }
    Ok(())
}

/// The second pass. Returns the number of keys that the cluster has afterwards.
fn import(source: &Source, survey: &Survey, target: &Target) -> Result<u64, Failure> {
    // The first pass may have taken long.
    target.check_empty()?;
    let deferred = &survey.deferred;
    sender::with_sender(&target.cluster, |sender| {
        source.read("Importing", &mut |mut record| {
            deferred.defer(&mut record.args);
            sender.push(record.database, &source::borrowed(&record.args))
        })?;
        deferred.restore(target, sender)
    })?;
    Ok(target.sizes()?.iter().sum())
}
