//! `raft-proxy import`: loads an RDB file, an AOF or an AOF directory into an empty cluster.
//!
//! The files ([`files`], [`unpack`]) are read twice as a sequence of commands ([`source`], [`selection`]). The first
//! pass ([`survey`]) finds what is wrong with them. The second sends them in transactions ([`batch`]), each exactly once
//! ([`sender`]), to a copy that no client sees until it is complete ([`staged`]). [`deadlines`] keeps keys from expiring
//! while an AOF still refers to them. A dry run is a [`rehearsal`] of the second pass, which also precedes an
//! [`overwrite`](mod@overwrite). Each shard of the cluster gets passes of its own.

mod batch;
mod connection;
mod deadlines;
mod files;
mod overwrite;
mod rehearsal;
mod selection;
mod sender;
mod source;
mod staged;
mod survey;
mod target;
mod unpack;

use std::path::PathBuf;
use std::time::{Duration, Instant};

use adapter::rdb::SkippedKey;
use clap::{ArgMatches, Command, value_parser};
use indicatif::HumanBytes;
use serde_json::json;

use self::rehearsal::Rehearsal;
use self::sender::Writers;
use self::source::Source;
pub(super) use self::staged::{Import, ImportReader};
use self::survey::Survey;
pub(super) use self::survey::run_on_no_data;
use self::target::Target;
use super::client::Login;
use super::failure::Failure;
use super::flags::{json, login, operand, option, switch, timeout};
use super::target_shards;
use crate::resp::client::Client;

pub(super) fn command() -> Command {
    Command::new("import")
        .about("Load an RDB file or an AOF of Redis or Valkey into an empty cluster")
        .arg(
            operand(
                "file",
                "FILE",
                "For each shard: an RDB file, AOF, AOF directory, tar archive, - or s3:// URL",
            )
            .num_args(1..)
            .value_parser(value_parser!(PathBuf)),
        )
        .arg(super::address::arg("to").required_unless_present("dry-run"))
        .arg(switch("dry-run", "Check FILE, and the cluster if --to is given, but change nothing"))
        .arg(timeout("How long to retry while the cluster is unavailable"))
        .args(super::selection::args())
        .arg(
            option("max-expansion", "RATIO", "Refuse compressed input that expands further, beyond 256 MiB")
                .default_value("200")
                .value_parser(value_parser!(u64).range(1..)),
        )
        .arg(switch("try-newer-rdb", "Read a newer RDB version, and stop at the first unknown type"))
        .arg(switch("overwrite", "Replace the keys of an RDB file in a cluster that is in use"))
        .args(login())
        .arg(json())
}

pub(super) fn run(args: &ArgMatches) -> Result<(), Failure> {
    let started = Instant::now();
    super::private::keep();
    let paths: Vec<PathBuf> = args.get_many("file").into_iter().flatten().cloned().collect();
    let timeout = Duration::from_secs(args.get_one::<u64>("timeout").copied().unwrap_or(60));
    let options = source::Options {
        selection: super::selection::of(args).map_err(Failure::Usage)?,
        max_expansion: args.get_one("max-expansion").copied().unwrap_or(1),
        tries_newer_rdb: args.get_flag("try-newer-rdb"),
    };
    let mut source = Source::open(&paths, options)?;
    let targets = match args.get_one::<String>("to") {
        Some(address) => Target::all(address, &Login::of(args)?, timeout)?,
        None => Vec::new(),
    };
    let overwrites = args.get_flag("overwrite");
    for target in &targets {
        if overwrites { target.check_writable() } else { Import::check(&target.cluster, false) }?;
    }
    let survey = Survey::of(&source, &targets.first().map(|target| target.limits).unwrap_or_default())?;
    if overwrites && survey.contents.aof_commands > 0 {
        return Err(Failure::Usage("--overwrite needs RDB files, without AOF commands".to_owned()));
    }
    let mut warnings: Vec<_> =
        survey.contents.ignored.iter().map(|what| format!("skipping {what}")).collect();
    warnings.extend(survey.contents.skipped.iter().map(|SkippedKey { database, key, reason }| {
        format!("skipping key \"{}\" of database {database}, which {reason}", key.escape_ascii())
    }));
    let mut own_surveys = Vec::new();
    for target in &targets {
        source.select_slots(target.slots.clone());
        own_surveys.push(target.slots.is_some().then(|| Survey::of(&source, &target.limits)).transpose()?);
    }
    let parts =
        Vec::from_iter(targets.iter().zip(own_surveys.iter().map(|own| own.as_ref().unwrap_or(&survey))));
    warnings.extend(parts.iter().filter_map(|(target, survey)| target.size_warning(survey.bytes)));
    if survey.contents.matches == Some([0, 0]) {
        warnings.push("no key matches the patterns, so none is imported".to_owned());
    }
    let is_json = args.get_flag("json");
    for warning in warnings.iter().filter(|_| !is_json) {
        eprintln!("Warning: {warning}.");
    }
    let is_dry = args.get_flag("dry-run");
    if targets.is_empty() {
        rehearse(&source, &survey, None, overwrites)?;
    }
    for (target, survey) in parts.iter().filter(|_| is_dry || overwrites) {
        source.select_slots(target.slots.clone());
        rehearse(&source, survey, Some(target), overwrites)?;
    }
    let keys = if is_dry {
        None
    } else {
        match overwrites {
            true => targets.iter().try_for_each(|target| overwrite(&mut source, target))?,
            false => import(&mut source, &parts)?,
        }
        Some(targets.iter().map(Target::keys).sum::<Result<u64, _>>()?)
    };
    let (contents, seconds) = (&survey.contents, started.elapsed().as_secs_f64());
    if is_json {
        let report = json!({
            "bytes": source.bytes(),
            "rdb_keys": contents.rdb_keys,
            "aof_commands": contents.aof_commands,
            "matching_rdb_keys": contents.matches.map(|[keys, _]| keys),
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
    let count = |kind: usize, all: u64| {
        contents.matches.map_or(all.to_string(), |matches| format!("{} of {all}", matches[kind]))
    };
    let (in_rdb, commands) = (count(0, contents.rdb_keys), count(1, contents.aof_commands));
    let read = match (contents.rdb_keys, contents.aof_commands) {
        (_, 0) => format!("{size}, {in_rdb} keys"),
        (0, _) => format!("{size}, {commands} commands"),
        _ => format!("{size}, {in_rdb} keys and {commands} commands"),
    };
    match keys {
        Some(keys) => println!("Imported {path} ({read}) in {seconds:.1} s. The cluster has {keys} keys."),
        None => println!("{path} ({read}) passed all checks. Nothing was changed."),
    }
    Ok(())
}

/// The second pass. No shard serves its copy until all have theirs.
fn import(source: &mut Source, parts: &[(&Target, &Survey)]) -> Result<(), Failure> {
    let imports = parts
        .iter()
        .map(|(target, _)| Import::begin(&target.cluster, false))
        .collect::<Result<Vec<_>, _>>()?;
    let copy = || {
        // No slot moves from now on.
        if let Some((first, _)) = parts.first().filter(|(first, _)| first.is_shard) {
            let slots = Vec::from_iter(parts.iter().map(|(target, _)| target.slots.clone()));
            target_shards::check_unchanged(&mut Client::new(first.cluster.clone()), &slots)?;
        }
        for (import, (target, Survey { deferred, .. })) in imports.iter().zip(parts) {
            source.select_slots(target.slots.clone());
            import.send(|sender| {
                source.read("Importing", &mut |mut record| {
                    deferred.defer(&mut record.args);
                    sender.push(record.database, &source::borrowed(&record.args))
                })?;
                deferred.restore(import, target.limits.databases, sender)
            })?;
        }
        imports.into_iter().try_for_each(Import::finish)
    };
    copy().map_err(|why| {
        Failure::Failed(format!(
            "{why}. The import is incomplete: the cluster answers LOADING until you repeat it, or send RAFT.IMPORT DISCARD"
        ))
    })
}

/// Like [`import`], but replaces each key while clients go on, and leaves other keys and the function libraries alone.
fn overwrite(source: &mut Source, target: &Target) -> Result<(), Failure> {
    source.select_slots(target.slots.clone());
    let (writers, max_bytes) = (Writers::open(&target.cluster)?, target.limits.transaction_bytes);
    let sent = writers.send(|sender| {
        overwrite::read(source, "Importing", max_bytes, &mut |database, commands| {
            sender.push_whole(database, commands)?;
            if target.is_shard { sender.end_batch() } else { Ok(()) }
        })
    });
    sent.map_err(|why| {
        Failure::Failed(format!("{why}. Only some keys may have been replaced; repeat the import"))
    })?;
    writers.close();
    Ok(())
}

/// Fails where [`import`] or [`overwrite()`] would.
fn rehearse(
    source: &Source,
    survey: &Survey,
    target: Option<&Target>,
    overwrites: bool,
) -> Result<(), Failure> {
    let mut rehearsal = Rehearsal::new(target)?;
    rehearsal.check_permissions(&["RAFT.SESSION OPEN", "RAFT.ONCE id 1 DBSIZE", "DBSIZE"])?;
    rehearsal.check_permissions(survey.deferred.commands())?;
    if overwrites {
        let max_bytes = target.map(|target| target.limits).unwrap_or_default().transaction_bytes;
        overwrite::read(source, "Rehearsing", max_bytes, &mut |database, commands| {
            rehearsal.push_whole(database, commands)
        })?;
    } else {
        source.read("Rehearsing", &mut |mut record| {
            survey.deferred.defer(&mut record.args);
            rehearsal.push_whole(record.database, &[record.args])
        })?;
    }
    rehearsal.finish()
}
