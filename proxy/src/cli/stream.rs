//! Opens and verifies snapshot files, with a progress bar.

use std::fs::{self, File};
use std::io::Read;
use std::path::Path;

use adapter::snapshot::{Survey, survey};
use indicatif::{ProgressBar, ProgressStyle};

use super::failure::Failure;
use crate::backup::encryption::{self, Passphrase};

/// A progress bar for bytes, hidden unless standard error is a terminal. Without a length it is a counter.
pub(super) fn bar(what: &'static str, length: Option<u64>) -> ProgressBar {
    let (bar, form) = match length {
        Some(length) => (
            ProgressBar::new(length),
            "{msg} [{bar:40}] {bytes} of {total_bytes}, {bytes_per_sec}, {eta} left",
        ),
        None => (ProgressBar::no_length(), "{msg} {spinner} {bytes}, {bytes_per_sec}"),
    };
    if let Ok(style) = ProgressStyle::with_template(form) {
        bar.set_style(style);
    }
    bar.with_message(what)
}

/// Opens a snapshot file, decrypting it if a passphrase is given.
pub(super) fn open(path: &Path, passphrase: Option<&Passphrase>) -> Result<Box<dyn Read + Send>, Failure> {
    let file = File::open(path).map_err(Failure::because(path.display()))?;
    encryption::open(file, passphrase).map_err(Failure::because(path.display()))
}

/// Verifies a snapshot file, and returns its summary and size. An error includes the byte offset.
pub(super) fn check(path: &Path, passphrase: Option<&Passphrase>) -> Result<(Survey, u64), Failure> {
    let length = fs::metadata(path).map_err(Failure::because(path.display()))?.len();
    let input = open(path, passphrase)?;
    let bar = bar("checking", Some(length));
    let found = survey(bar.wrap_read(input));
    let at = bar.position();
    bar.finish_and_clear();
    match found {
        Ok(survey) => Ok((survey, length)),
        Err(error) => Err(Failure::Failed(format!("{}: {error}, at byte {at} of {length}", path.display()))),
    }
}
