//! `raft-proxy backup`: downloads a snapshot from a node of a running cluster.
//!
//! The snapshot goes to a temporary file in the target directory, which is renamed once it is synced and verified, and
//! removed on any failure, including Ctrl-C. A snapshot written to standard output (`-`) is verified as it streams, and
//! the exit code reports the result.

mod checked;

use std::fmt::Display;
use std::io::{IsTerminal, Write};
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use adapter::durable_file;
use adapter::snapshot::Survey;
use clap::ArgMatches;
use raft::backup::MAX_BACKUP_CHUNK_BYTES;
use tempfile::NamedTempFile;

use super::client::{Client, Login};
use super::failure::Failure;
use super::flags::read_passphrase;
use super::inspect::Report;
use super::{private, stop, stream};
use crate::backup::encryption;
use crate::resp::client::Value;
use checked::VerifyingWriter;

/// The timeout for one reply. The node replies within a second even if the requested chunk is not written yet.
const REPLY_TIMEOUT: Duration = Duration::from_secs(60);

/// What standard output is called in errors.
const NAME_OF_OUTPUT: &str = "to standard output";

/// Writes a snapshot of the cluster to a file.
pub(super) fn run(args: &ArgMatches) -> Result<(), Failure> {
    let text = |name: &str| args.get_one::<String>(name).map(String::as_str);
    let path = PathBuf::from(text("file").unwrap_or_default());
    if path.as_os_str() == "-" {
        return to_standard_output(args);
    }
    private::keep();
    let force = args.get_flag("force");
    if !force && path.symlink_metadata().is_ok() {
        return Err(exists(&path));
    }
    let passphrase = read_passphrase(args)?;
    let mut client = connect(args)?;
    let mut file = make_unfinished(&path)?;
    let mut output = encryption::seal(file.as_file_mut(), passphrase.as_ref())
        .map_err(Failure::because(path.display()))?;
    let index = receive(&mut client, &mut output, &path.display())?;
    output.finish().map_err(Failure::because(path.display()))?;
    file.as_file().sync_all().map_err(Failure::because(path.display()))?;
    let (survey, bytes) = stream::check(file.path(), passphrase.as_ref())?;
    compare(&survey, index)?;
    let report = Report::of(&path, &survey, bytes)?;
    name(file, &path, force)?;
    println!("{}", report.render(args)?);
    Ok(())
}

/// Writes a snapshot of the cluster to standard output, and the report to standard error.
fn to_standard_output(args: &ArgMatches) -> Result<(), Failure> {
    if std::io::stdout().is_terminal() {
        let why = "refusing to write a backup to a terminal; give a file name, or a pipe";
        return Err(Failure::Usage(why.to_owned()));
    }
    let passphrase = read_passphrase(args)?;
    let mut client = connect(args)?;
    let cannot = || format!("cannot write {NAME_OF_OUTPUT}");
    let output = encryption::seal(std::io::stdout(), passphrase.as_ref());
    let mut output = output.map_err(Failure::because(cannot()))?;
    let mut checked = VerifyingWriter::new(&mut output);
    let received = receive(&mut client, &mut checked, &NAME_OF_OUTPUT);
    let checked = checked.finish();
    let index = received?;
    let (survey, bytes) = checked.map_err(Failure::because("the backup is corrupt; discard it"))?;
    compare(&survey, index)?;
    output.finish().map_err(Failure::because(cannot()))?;
    let report = Report::of(Path::new("-"), &survey, bytes)?;
    eprintln!("{}", report.render(args)?);
    Ok(())
}

pub(super) fn connect(args: &ArgMatches) -> Result<Client, Failure> {
    let from = args.get_one::<String>("from").map_or("", String::as_str);
    let mut client = Client::connect(from, &Login::of(args)?, REPLY_TIMEOUT)?;
    if args.get_flag("without-quorum") {
        client.call(&["RAFT.CONSISTENCY", "eventual"])?;
    }
    Ok(client)
}

/// Checks that the snapshot has the index that the node announced.
fn compare(survey: &Survey, announced: u64) -> Result<(), Failure> {
    let found = survey.header.applied.position.index;
    if found == announced {
        return Ok(());
    }
    Err(Failure::Failed(format!("the node announced a snapshot at {announced} and sent one at {found}")))
}

pub(super) fn exists(path: &Path) -> Failure {
    Failure::Failed(format!("{} already exists; --force replaces it", path.display()))
}

pub(super) fn directory(path: &Path) -> &Path {
    path.parent().filter(|parent| !parent.as_os_str().is_empty()).unwrap_or(Path::new("."))
}

/// Creates a temporary file next to `path`, which is also removed on a termination signal.
pub(super) fn make_unfinished(path: &Path) -> Result<NamedTempFile, Failure> {
    let made = Arc::new(Mutex::new(None::<PathBuf>));
    let unfinished = Arc::clone(&made);
    stop::exit_after(move || {
        // The main thread holds this lock while it creates the file.
        if let Some(path) = unfinished.lock().unwrap_or_else(PoisonError::into_inner).take() {
            // The file may just have been renamed.
            let _ = std::fs::remove_file(path);
        }
    })?;
    let mut made = made.lock().unwrap_or_else(PoisonError::into_inner);
    let file = temp_file_beside(path)?;
    *made = Some(file.path().to_owned());
    Ok(file)
}

/// Creates an owner-only temporary file next to `path`. It is removed on drop unless persisted.
fn temp_file_beside(path: &Path) -> Result<NamedTempFile, Failure> {
    let name =
        path.file_name().ok_or_else(|| Failure::Usage(format!("{} is not a file name", path.display())))?;
    let mut prefix = name.to_owned();
    prefix.push(".");
    let file = tempfile::Builder::new().prefix(&prefix).suffix(".unfinished").tempfile_in(directory(path));
    file.map_err(Failure::because(format!("cannot write in the directory of {}", path.display())))
}

/// Downloads a snapshot, and returns the index that the node announced for it.
pub(super) fn receive(
    client: &mut Client,
    output: &mut impl Write,
    name: &dyn Display,
) -> Result<u64, Failure> {
    let cannot = format!("cannot write {name}");
    let (name, index) = match client.call(&["RAFT.SNAPSHOT", "BEGIN"])?.items() {
        [name @ Value::Text(_), Value::Integer(index), ..] => (name.text(), number(*index)?),
        _ => return Err(unexpected_reply()),
    };
    let bar = stream::bar("receiving", None);
    let (mut at, piece) = (0_u64, MAX_BACKUP_CHUNK_BYTES.to_string());
    loop {
        let reply = client.call(&["RAFT.SNAPSHOT", "READ", &name, &at.to_string(), &piece])?;
        let [Value::Text(bytes), whole] = reply.items() else { return Err(unexpected_reply()) };
        output.write_all(bytes).map_err(Failure::because(&cannot))?;
        at += bytes.len() as u64;
        bar.set_position(at);
        match *whole {
            Value::Null => {}
            Value::Integer(whole) if number(whole)? > at && !bytes.is_empty() => {
                bar.set_length(number(whole)?);
            }
            Value::Integer(whole) if number(whole)? == at => break,
            _ => return Err(unexpected_reply()),
        }
    }
    bar.finish_and_clear();
    // If this fails, the node releases the snapshot after a timeout.
    drop(client.call(&["RAFT.SNAPSHOT", "END", &name]));
    Ok(index)
}

fn number(integer: i64) -> Result<u64, Failure> {
    u64::try_from(integer).map_err(|_| unexpected_reply())
}

fn unexpected_reply() -> Failure {
    Failure::Failed("the node's reply has an unexpected format; does it run a different version?".to_owned())
}

/// Durably renames the file to `path`.
pub(super) fn name(file: NamedTempFile, path: &Path, force: bool) -> Result<(), Failure> {
    let named = if force { file.persist(path) } else { file.persist_noclobber(path) };
    match named {
        Ok(_) => {}
        Err(error) if error.error.kind() == std::io::ErrorKind::AlreadyExists => return Err(exists(path)),
        Err(error) => return Err(Failure::Failed(format!("{}: {}", path.display(), error.error))),
    }
    let directory = directory(path);
    durable_file::sync_directory(directory).map_err(Failure::because(directory.display()))
}
