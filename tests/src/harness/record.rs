//! The artifacts of a run: a journal and the histories of the last rounds.

use std::fs::{self, File};
use std::io::{BufWriter, Write};
use std::path::{Path, PathBuf};

use super::failure::Result;
use super::workload::Histories;

/// The number of most recent rounds whose histories are kept.
const KEPT: usize = 3;

/// The artifact directory.
pub struct Record {
    dir: PathBuf,
    journal: File,
}

impl Record {
    /// Creates the directory and opens its journal.
    pub fn new(dir: &Path) -> Result<Self> {
        fs::create_dir_all(dir)?;
        let journal = File::options().create(true).append(true).open(dir.join("journal"))?;
        Ok(Self { dir: dir.to_owned(), journal })
    }

    /// Adds a line to the journal.
    pub fn say(&mut self, line: &str) -> Result<()> {
        writeln!(self.journal, "{line}")?;
        Ok(())
    }

    /// Writes a round's histories and deletes those of the oldest retained round.
    pub fn histories(&self, round: usize, histories: &Histories) -> Result<()> {
        if let Some(old) = round.checked_sub(KEPT) {
            // The directory is missing if the run started at a later round.
            let _ = fs::remove_dir_all(self.of(old));
        }
        let dir = self.of(round);
        fs::create_dir_all(&dir)?;
        for (name, history) in histories.all() {
            let mut out = BufWriter::new(File::create(dir.join(name))?);
            history.write(&mut out)?;
            out.flush()?;
        }
        Ok(())
    }

    fn of(&self, round: usize) -> PathBuf {
        self.dir.join(format!("round-{round:04}"))
    }
}
