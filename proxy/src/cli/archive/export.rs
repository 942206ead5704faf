//! `raft-proxy archive export`: the data as of a point in the log, as a backup that `restore` takes.

use std::io::BufWriter;
use std::path::Path;

use clap::ArgMatches;
use tempfile::NamedTempFile;

use crate::backup::archive::Archive;
use crate::backup::catalog::Catalog;
use crate::backup::encryption;
use crate::backup::replay::{self, Target};
use crate::cli::inspect::Report;
use crate::cli::{Failure, backup, stop, stream};

/// Reads the position of a command, `INDEX:NUMBER`, as the target before it.
pub(super) fn before(text: &str) -> Result<Target, &'static str> {
    let read = |(index, number): (&str, &str)| {
        Some((index.parse::<u64>().ok()?.checked_sub(1)?, number.parse::<u32>().ok()?.checked_sub(1)?))
    };
    match text.split_once(':').and_then(read).ok_or("expected a position such as 1234:1")? {
        (previous, 0) => Ok(Target::Index(previous)),
        (previous, commands) => Ok(Target::Within { index: previous + 1, commands }),
    }
}

pub(super) fn run(archive: &Archive, catalog: &Catalog, args: &ArgMatches) -> Result<(), Failure> {
    let path = Path::new(args.get_one::<String>("file").map_or("", String::as_str));
    let (force, number) = (args.get_flag("force"), |name| args.get_one::<u64>(name).copied());
    if path.as_os_str() == "-" {
        return Err(Failure::Usage("an export cannot go to standard output; give a file name".to_owned()));
    }
    if !force && path.symlink_metadata().is_ok() {
        return Err(backup::exists(path));
    }
    let target = args.get_one::<Target>("before").copied();
    let target = target.or(number("to-index").map(Target::Index)).or(number("to-time").map(Target::Time));
    let target = target.unwrap_or(Target::End);
    let base = replay::base(catalog, target, number("base"))?;

    let cannot = format!("cannot write in the directory of {}", path.display());
    let scratch =
        tempfile::Builder::new().prefix("export.").suffix(".unfinished").tempdir_in(backup::directory(path));
    let scratch = scratch.map_err(Failure::because(&cannot))?;
    let interrupted = scratch.path().to_owned();
    stop::exit_after(move || drop(std::fs::remove_dir_all(interrupted)))?;
    let file = NamedTempFile::new_in(&scratch).map_err(Failure::because(&cannot))?;
    let passphrase = archive.passphrase.as_ref();
    let mut out =
        encryption::seal(BufWriter::new(file.as_file()), passphrase).map_err(Failure::because(&cannot))?;
    replay::export((archive, catalog), (base, target), scratch.path(), &mut out)?;
    out.finish().and_then(|()| file.as_file().sync_all()).map_err(Failure::because(&cannot))?;

    let checked = stream::check(file.path(), passphrase);
    let (survey, bytes) = checked.map_err(Failure::because(base.path(&catalog.timeline)))?;
    let report = Report::of(path, &survey, bytes)?;
    backup::name(file, path, force)?;
    println!("{}", report.render(args)?);
    Ok(())
}
