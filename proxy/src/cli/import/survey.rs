//! The first pass: finds what would make the import fail, before anything changes.

use std::collections::{BTreeSet, HashSet};

use adapter::command::{self, Flags, Group, Handler};
use adapter::memory::MemoryKeyspace;
use adapter::rdb::shown;
use adapter::{RESERVED, Reply, Spec, Stop};

use super::super::failure::Failure;
use super::deadlines::{Deferred, Watcher};
use super::source::{Contents, Record, Source, borrowed};
use super::target::Limits;

/// A summary of the files to import.
#[derive(Debug)]
pub(super) struct Survey {
    pub(super) contents: Contents,
    pub(super) databases: BTreeSet<u8>,
    /// The size of the arguments of all commands, without their names.
    pub(super) bytes: u64,
    pub(super) deferred: Deferred,
}

impl Survey {
    pub(super) fn of(source: &Source, limits: &Limits) -> Result<Self, Failure> {
        let (mut databases, mut bytes) = (BTreeSet::new(), 0);
        let (mut watcher, mut rehearsed) = (Watcher::default(), HashSet::new());
        let contents = source.read("Checking", &mut |Record { database, args, origin }| {
            let args = borrowed(&args);
            let spec = admit(&args).map_err(|why| origin.failure(why))?;
            let keys: Vec<&[u8]> = spec.key_indices(&args).into_iter().map(|at| args[at]).collect();
            let rejected = |why: String| origin.failure(format!("{}: {why}", describe(&args)));
            check_limits(spec, database, &args, &keys, limits).map_err(rejected)?;
            if has_content_to_check(spec, &args) {
                run_on_no_data(&args).map_err(rejected)?;
            } else if origin.is_logged()
                && is_cheap(spec)
                && rehearsed.insert((spec.name, args.len().min(16)))
            {
                // Finds unknown options. Other errors may be due to the missing data.
                run_on_no_data(&args)
                    .or_else(|why| if why.contains("syntax") { Err(why) } else { Ok(()) })
                    .map_err(rejected)?;
            }
            watcher.observe(spec, &args, &keys, origin.is_logged());
            databases.insert(database);
            bytes += args[1..].iter().map(|arg| arg.len() as u64).sum::<u64>();
            Ok(())
        })?;
        Ok(Self { contents, databases, bytes, deferred: watcher.finish() })
    }
}

/// A command for messages: its name and its first key.
pub(super) fn describe(args: &[&[u8]]) -> String {
    let name =
        args.first().map(|name| name.to_ascii_uppercase().escape_ascii().to_string()).unwrap_or_default();
    match command::resolve(args).ok().and_then(|spec| spec.key_indices(args).first().copied()) {
        Some(at) => format!("{name} of key {}", shown(args[at])),
        None => name,
    }
}

fn text(stop: Stop) -> String {
    match Reply::from(stop) {
        Reply::Error(text) => {
            text.strip_prefix("ERR ").unwrap_or(&text).escape_debug().to_string().replace("\\'", "'")
        }
        other => format!("{other:?}"),
    }
}

/// Accepts what a server writes to an AOF. A file must not administer the cluster.
fn admit(args: &[&[u8]]) -> Result<&'static Spec, String> {
    let spec = command::resolve(args).map_err(text)?;
    let writes = match spec.handler {
        Handler::Write(_) => spec.group != Group::Sessions,
        Handler::Nested(_) => spec.group == Group::Scripting,
        Handler::Read(_) | Handler::Front => false,
    };
    if writes && !spec.flags.has(Flags::ADMIN) {
        Ok(spec)
    } else {
        Err(format!("the command {} does not write data, so it does not belong in an AOF", shown(args[0])))
    }
}

fn check_limits(
    spec: &Spec,
    database: u8,
    args: &[&[u8]],
    keys: &[&[u8]],
    limits: &Limits,
) -> Result<(), String> {
    let Limits { databases, argument_bytes, .. } = *limits;
    if database >= databases {
        return Err(format!(
            "it is in database {database}, but the cluster has only {databases} databases; raise limits.databases"
        ));
    }
    if command::check_databases(spec.name, args, databases).is_err() {
        return Err(format!(
            "it names a database that is not among the cluster's {databases}; raise limits.databases"
        ));
    }
    if let Some(arg) = args.iter().find(|arg| arg.len() as u64 > argument_bytes) {
        let len = arg.len();
        return Err(format!("an argument has {len} bytes, but limits.max_bulk_bytes is {argument_bytes}"));
    }
    if keys.iter().any(|key| key.starts_with(RESERVED)) {
        return Err(format!("keys that start with {} are reserved", shown(RESERVED)));
    }
    Ok(())
}

/// Whether the command carries a library or a document, which this server may reject although the source did not.
fn has_content_to_check(spec: &Spec, args: &[&[u8]]) -> bool {
    let is_document = spec.name == "json.set" && matches!(args[2], b"$" | b".");
    is_document || spec.group == Group::Scripting && matches!(spec.name, "load" | "restore")
}

/// Whether running the command on no data takes little time and memory.
fn is_cheap(spec: &Spec) -> bool {
    !matches!(spec.group, Group::Scripting | Group::Bitmap) && spec.name != "setrange"
}

/// Runs a command on an empty keyspace in memory.
pub(in crate::cli) fn run_on_no_data(args: &[&[u8]]) -> Result<(), String> {
    command::write(&mut MemoryKeyspace::new(1), args, 0).map(drop).map_err(text)
}
