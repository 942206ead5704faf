//! The directory of the history. A file is named after the time of its first sample, and covers at most an hour.

use std::fs::{self, File};
use std::io::{self, ErrorKind, Write};
use std::path::{Path, PathBuf};

use conf::Metrics;

use super::segment::{Encoder, Series};

/// The extension of the files, which is the version of their format.
const EXTENSION: &str = ".v1";
/// The time that one file covers at most, in milliseconds.
pub(super) const SPAN: u64 = 3_600_000;
/// A new file is started once the current one reaches `history_max_bytes` divided by this.
const SHARES: u64 = 8;

/// Appends samples.
#[derive(Debug)]
pub(super) struct Store {
    directory: PathBuf,
    bounds: Metrics,
    /// None after a start or a failure, so that nothing is appended to a torn frame.
    open: Option<Open>,
}

#[derive(Debug)]
struct Open {
    file: File,
    start: u64,
    bytes: u64,
    encoder: Encoder,
}

impl Store {
    pub(super) fn new(directory: PathBuf, bounds: Metrics) -> Self {
        Self { directory, bounds, open: None }
    }

    /// Appends the sample taken at `at`, in Unix milliseconds, and deletes what exceeds the bounds.
    pub(super) fn append(&mut self, at: u64, sample: &[(Series, f64)]) -> io::Result<()> {
        let has_room = |open: &Open| {
            (open.start..open.start + SPAN).contains(&at)
                && open.bytes < self.bounds.history_max_bytes / SHARES
        };
        let mut open = match self.open.take().filter(has_room) {
            Some(open) => open,
            None => self.create(at)?,
        };
        let frame = open.encoder.encode(at, sample)?;
        self.prune(at, open.start, frame.len() as u64)?;
        open.file.write_all(&frame)?;
        open.bytes += frame.len() as u64;
        self.open = Some(open);
        Ok(())
    }

    fn create(&self, start: u64) -> io::Result<Open> {
        // Do not create the parents, which would recreate a removed data directory.
        match fs::create_dir(&self.directory) {
            Err(error) if error.kind() != ErrorKind::AlreadyExists => return Err(error),
            _ => {}
        }
        let file = File::create_new(self.directory.join(format!("{start:015}{EXTENSION}")))?;
        Ok(Open { file, start, bytes: 0, encoder: Encoder::default() })
    }

    /// Deletes files that are expired or empty, and the oldest ones until `needed` more bytes fit.
    fn prune(&self, now: u64, current: u64, needed: u64) -> io::Result<()> {
        let oldest = now.saturating_sub(self.bounds.history_retention.as_millis() as u64);
        let mut files = files(&self.directory)?;
        // The current file counts first, also if the clock has been set back.
        files.sort_by_key(|(start, _)| (*start != current, std::cmp::Reverse(*start)));
        let mut total = needed;
        for (start, path) in files {
            let bytes = fs::metadata(&path)?.len();
            total += bytes;
            let is_unwanted =
                bytes == 0 || start.saturating_add(SPAN) < oldest || total > self.bounds.history_max_bytes;
            if is_unwanted && start != current {
                fs::remove_file(path)?;
            }
        }
        Ok(())
    }
}

/// The files by the time of their first sample, oldest first.
pub(super) fn files(directory: &Path) -> io::Result<Vec<(u64, PathBuf)>> {
    let entries = match fs::read_dir(directory) {
        Err(error) if error.kind() == ErrorKind::NotFound => return Ok(Vec::new()),
        entries => entries?,
    };
    let mut files = Vec::new();
    for entry in entries {
        let path = entry?.path();
        let start = path.file_name().and_then(|name| name.to_str()?.strip_suffix(EXTENSION)?.parse().ok());
        files.extend(start.map(|start| (start, path)));
    }
    files.sort();
    Ok(files)
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use conf::ClusterConfig;

    use super::super::query::Query;
    use super::*;

    const DAY: u64 = 24 * SPAN;

    fn open(directory: &Path) -> (ClusterConfig, Store) {
        let mut config = ClusterConfig::default();
        (config.node.data_dir, config.metrics.history_max_bytes) = (directory.to_owned(), 64 << 10);
        let store = Store::new(super::super::directory(&config), config.metrics.clone());
        (config, store)
    }

    fn series(name: &str) -> Series {
        Series { name: name.to_owned(), labels: Default::default() }
    }

    fn read(config: &ClusterConfig, name: &str, to: u64, step: u64) -> Vec<(f64, f64)> {
        let query = Query { name: name.to_owned(), from: 0, to, step: Duration::from_millis(step) };
        query.run(config, to).unwrap().pop().map_or_else(Vec::new, |series| series.values)
    }

    #[test]
    fn unchanged_and_vanished_values_are_read_as_they_were_sampled() {
        let directory = tempfile::tempdir().unwrap();
        let (config, mut store) = open(directory.path());
        store.append(1000, &[(series("a"), 1.0)]).unwrap();
        store.append(2000, &[(series("b"), 5.0), (series("a"), 1.0)]).unwrap();
        store.append(3000, &[(series("a"), 2.5)]).unwrap();
        store.append(4000, &[(series("a"), 2.5), (series("b"), 5.0)]).unwrap();
        assert_eq!(read(&config, "a", 3000, 1000), [(1.0, 1.0), (2.0, 1.0), (3.0, 2.5)]);
        assert_eq!(read(&config, "b", 9000, 1000), [(2.0, 5.0), (4.0, 5.0)]);
        assert_eq!(read(&config, "a", 9000, 3000), [(2.0, 1.0), (4.0, 2.5)]);
    }

    #[test]
    fn corruption_loses_only_the_rest_of_one_file() {
        let directory = tempfile::tempdir().unwrap();
        let (config, mut store) = open(directory.path());
        (1..=3).for_each(|second| store.append(second * 1000, &[(series("a"), second as f64)]).unwrap());
        open(directory.path()).1.append(4000, &[(series("a"), 4.0)]).unwrap();
        let path = files(&store.directory).unwrap().remove(0).1;
        let whole = fs::read(&path).unwrap();
        for at in 0..whole.len() {
            let mut flipped = whole.clone();
            flipped[at] ^= 0x81;
            for damaged in [&whole[..at], &flipped] {
                fs::write(&path, damaged).unwrap();
                let mut values = read(&config, "a", 9000, 1000);
                assert_eq!(values.pop(), Some((4.0, 4.0)));
                assert!([(1.0, 1.0), (2.0, 2.0)].starts_with(&values), "{at}: {values:?}");
            }
        }
    }

    #[test]
    fn the_history_is_bounded_by_age() {
        let directory = tempfile::tempdir().unwrap();
        let (config, mut store) = open(directory.path());
        (0..=10 * 24).for_each(|hour| store.append(hour * SPAN, &[(series("a"), hour as f64)]).unwrap());
        assert_eq!(files(&store.directory).unwrap()[0].0, 3 * DAY - SPAN);
        let values = read(&config, "a", 10 * DAY, SPAN);
        assert_eq!((values.len(), values[0].1), (7 * 24 + 1, 72.0));
    }

    #[test]
    fn the_history_is_bounded_by_size_also_when_the_clock_goes_back() {
        let directory = tempfile::tempdir().unwrap();
        let (config, mut store) = open(directory.path());
        for second in (1000..1200).chain(0..200) {
            let sample: Vec<_> = (0..100).map(|name| (series(&name.to_string()), second as f64)).collect();
            store.append(second * 1000, &sample).unwrap();
            let files = files(&store.directory).unwrap();
            let bytes: u64 = files.iter().map(|(_, path)| fs::metadata(path).unwrap().len()).sum();
            assert!(bytes <= config.metrics.history_max_bytes, "{bytes}");
        }
        assert_eq!(read(&config, "7", 200_000, 1000).last(), Some(&(199.0, 199.0)));
    }

    #[test]
    fn a_new_file_starts_at_the_span_limit_and_is_queried() {
        for at in SPAN - 1..=SPAN + 1 {
            let directory = tempfile::tempdir().unwrap();
            let (config, mut store) = open(directory.path());
            store.append(0, &[(series("a"), 1.0)]).unwrap();
            store.append(at, &[(series("a"), 1.0)]).unwrap();
            assert_eq!(files(&store.directory).unwrap().len(), if at < SPAN { 1 } else { 2 });
            let query = Query { name: "a".to_owned(), from: at, to: at, step: Duration::from_millis(1) };
            assert_eq!(query.run(&config, at).unwrap()[0].values, [(at as f64 / 1000.0, 1.0)]);
        }
    }
}
