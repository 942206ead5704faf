//! `raft-proxy export`: an RDB file from a running cluster or from a backup.
//!
//! The conversion reads its snapshot twice, so a cluster's snapshot is first downloaded to an unlinked temporary file.

use std::fs::File;
use std::io::{self, BufReader, BufWriter, IsTerminal, Read, Seek, Write};
use std::path::{Path, PathBuf};

use adapter::export::BackLengths::{self, Long, Short};
use adapter::export::StreamFormat::{self, Redis70, Redis86, Redis88};
use adapter::export::{Plan, Scope, Summary, Target};
use clap::{ArgMatches, Command, value_parser};

use super::failure::Failure;
use super::flags::{file, json, login, operand, option, passphrase, read_passphrase, switch};
use super::{backup, private, stream};
use crate::backup::encryption::Passphrase;

const BUFFER: usize = 256 * 1024;
/// The values of `--for`. Redis before 8.8 refuses a file with short back lengths by its version number, but the two
/// versions of Valkey 9 share theirs.
const SERVERS: [(&str, Target, Option<BackLengths>, StreamFormat); 12] = [
    ("redis-8", Target::Redis8, Some(Short), Redis88),
    ("redis-6.2", Target::Redis62, Some(Long), Redis70),
    ("redis-7.0", Target::Redis70, Some(Long), Redis70),
    ("redis-7.4", Target::Redis74, Some(Long), Redis70),
    ("redis-8.0", Target::Redis8, Some(Long), Redis70),
    ("redis-8.2", Target::Redis8, Some(Long), Redis70),
    ("redis-8.4", Target::Redis8, Some(Long), Redis70),
    ("redis-8.6", Target::Redis8, Some(Long), Redis86),
    ("redis-8.8", Target::Redis8, Some(Short), Redis88),
    ("valkey-9", Target::Valkey9, None, Redis70),
    ("valkey-9.0", Target::Valkey9, Some(Long), Redis70),
    ("valkey-9.1", Target::Valkey9, Some(Short), Redis70),
];

pub(super) fn command() -> Command {
    Command::new("export")
        .about("Write the data of a cluster or of a backup to an RDB file for Redis or Valkey")
        .arg(
            operand("file", "FILE", "The file to write; - for standard output")
                .value_parser(value_parser!(PathBuf)),
        )
        .arg(super::address::arg("from").default_value("127.0.0.1:6400"))
        .args(login())
        .arg(
            file("backup", "Convert this backup instead of a running cluster")
                .conflicts_with("without-quorum"),
        )
        .arg(passphrase().requires("backup"))
        .arg(
            option("for", "SERVER", "The server that will load the file; most files load on all of them")
                .default_value(Target::Redis8.name())
                .value_parser(SERVERS.map(|(name, ..)| name)),
        )
        .arg(switch(
            "drop-field-ttls",
            "With --for redis-7.0 or older, export hash fields without their expiry times",
        ))
        .arg(switch(
            "drop-stream-state",
            "Export streams without the idempotent ids and XNACK releases that the server cannot store",
        ))
        .arg(switch("force", "Replace FILE if it exists"))
        .arg(switch("without-quorum", "If the node has no quorum, export what it has"))
        .arg(json())
}

pub(super) fn run(args: &ArgMatches) -> Result<(), Failure> {
    private::keep();
    let path = args.get_one::<PathBuf>("file").map_or(Path::new("-"), PathBuf::as_path);
    let given = args.get_one::<String>("for").map(String::as_str);
    let (server, target, back_lengths, newest) =
        SERVERS.into_iter().find(|(name, ..)| Some(*name) == given).unwrap_or(SERVERS[0]);
    let (force, drops) = (args.get_flag("force"), args.get_flag("drop-field-ttls"));
    let is_piped = path.as_os_str() == "-";
    // clap would also count the environment variable as a conflict.
    if args.contains_id("backup") && args.value_source("from") == Some(clap::parser::ValueSource::CommandLine)
    {
        return Err(Failure::Usage("--backup cannot be used with --from".to_owned()));
    } else if drops && target.has_field_deadlines() {
        return Err(Failure::Usage("--drop-field-ttls needs --for redis-7.0 or older".to_owned()));
    } else if is_piped && io::stdout().is_terminal() {
        return Err(Failure::Usage(
            "refusing to write an RDB file to a terminal; give a file name, or a pipe".to_owned(),
        ));
    } else if !is_piped && !force && path.symlink_metadata().is_ok() {
        return Err(backup::exists(path));
    }
    let mut file = if is_piped { None } else { Some(backup::make_unfinished(path)?) };
    let directory = if is_piped { std::env::temp_dir() } else { backup::directory(path).to_owned() };
    let source = Source::new(args, &directory)?;
    let mut plan = source.read("checking", |snapshot| {
        Plan::with_back_lengths(snapshot, target, Scope::Live, back_lengths.unwrap_or(Short))
    })?;
    if !args.get_flag("drop-stream-state") {
        plan.check_streams(server, newest).map_err(|error| {
            Failure::Failed(format!(
                "{error}; use --for redis-8.8, or add --drop-stream-state to leave them out"
            ))
        })?;
    }
    let format = plan.needed_stream_format().min(newest);
    if format > Redis70 || plan.has_hidden_keys() {
        plan = source.read("checking", |snapshot| plan.revise(snapshot, format, false))?;
    }
    let server = match (plan.summary().version_specific_streams, target, back_lengths) {
        (count @ 1.., _, None) => {
            return Err(Failure::Failed(format!(
                "{count} streams have values that Valkey 9.0 and 9.1 store differently; use --for valkey-9.0 or valkey-9.1"
            )));
        }
        (1.., Target::Redis8, Some(Short)) => "redis-8.8",
        _ if format == Redis88 => "redis-8.8",
        _ if format == Redis86 => "redis-8.6",
        _ => server,
    };
    let field_ttls = plan.summary().field_ttls;
    if field_ttls > 0 && !target.has_field_deadlines() && !drops {
        return Err(Failure::Failed(format!(
            "{field_ttls} hash fields have expiry times, which {} cannot store; choose a newer server with --for, or \
             add --drop-field-ttls to keep these fields forever",
            target.name()
        )));
    }
    let out: Box<dyn Write> = match &mut file {
        Some(file) => Box::new(file.as_file_mut()),
        None => Box::new(io::stdout().lock()),
    };
    source.read("writing", |snapshot| plan.write(snapshot, &mut BufWriter::with_capacity(BUFFER, out)))?;
    if let Some(file) = file {
        file.as_file().sync_all().map_err(Failure::because(path.display()))?;
        backup::name(file, path, force)?;
    }
    warn(plan.summary(), drops);
    let report = report(&plan, server, args.get_flag("json"));
    if is_piped {
        eprintln!("{report}");
    } else {
        println!("{report}");
    }
    Ok(())
}

/// A snapshot that can be read repeatedly.
enum Source {
    Backup(PathBuf, Option<Passphrase>),
    Downloaded(File),
}

impl Source {
    fn new(args: &ArgMatches, directory: &Path) -> Result<Self, Failure> {
        if let Some(path) = args.get_one::<PathBuf>("backup") {
            return Ok(Self::Backup(path.clone(), read_passphrase(args)?));
        }
        let mut client = backup::connect(args)?;
        let name = format!("a temporary file in {}", directory.display());
        let mut file = tempfile::tempfile_in(directory).map_err(Failure::because(&name))?;
        backup::receive(&mut client, &mut file, &name)?;
        Ok(Self::Downloaded(file))
    }

    /// Reads the snapshot from the start, with a progress bar.
    fn read<T>(
        &self,
        what: &'static str,
        work: impl FnOnce(&mut dyn Read) -> Result<T, adapter::export::Error>,
    ) -> Result<T, Failure> {
        let (snapshot, size): (Box<dyn Read>, _) = match self {
            Self::Backup(path, passphrase) => (stream::open(path, passphrase.as_ref())?, path.metadata()),
            Self::Downloaded(file) => {
                let mut file = file;
                file.rewind().map_err(Failure::because("cannot read the snapshot"))?;
                (Box::new(file), file.metadata())
            }
        };
        let bar = stream::bar(what, size.ok().map(|size| size.len()));
        let result = work(&mut BufReader::new(bar.wrap_read(snapshot)));
        bar.finish_and_clear();
        result.map_err(Failure::because("cannot export"))
    }
}

fn warn(summary: &Summary, drops: bool) {
    if let Some(slots) = &summary.slots {
        eprintln!("Warning: the file has only one shard, with the slots {slots:?}. Export the others too.");
    }
    if drops && summary.field_ttls > 0 {
        eprintln!("Warning: {} hash fields were exported without their expiry times.", summary.field_ttls);
    }
    if summary.incomplete_streams > 0 {
        let streams = summary.incomplete_streams;
        eprintln!(
            "Warning: {streams} streams were exported without idempotent ids, their settings or releases."
        );
    }
}

fn report(plan: &Plan, server: &str, is_json: bool) -> String {
    let servers = if plan.is_portable() && server != Target::Redis62.name() {
        Target::ALL.map(Target::name).to_vec()
    } else {
        vec![server]
    };
    if is_json {
        let mut report = serde_json::json!(plan.summary());
        report["servers"] = servers.into();
        return report.to_string();
    }
    let Summary { index, bytes, keys, databases, libraries, json_documents, bloom_filters, .. } =
        plan.summary();
    let needed = [("JSON", json_documents, "documents"), ("Bloom", bloom_filters, "filters")]
        .into_iter()
        .filter(|(_, count, _)| **count > 0);
    let mut module: String = needed
        .map(|(name, count, values)| format!(" The server needs the {name} module for {count} {values}."))
        .collect();
    if *bloom_filters > 0 && server == Target::Valkey9.name() {
        module += " Its `bf.bloom-memory-usage-limit` must exceed the largest filter.";
    }
    format!(
        "Exported {keys} keys and {libraries} function libraries at log index {index}, in {bytes} bytes.\n\
         The file loads on {}, with `databases` set to at least {}.{module}",
        servers.join(", "),
        databases.max(&1),
    )
}
