//! Simulates another program that fills a disk and consumes any space that is freed.

use std::fs::{self, File};
use std::io::{ErrorKind, Write};
use std::path::{Path, PathBuf};
use std::sync::mpsc::{self, RecvTimeoutError};
use std::thread::{self, JoinHandle};
use std::time::Duration;

/// The pause between two attempts to take what has become free.
const POLL: Duration = Duration::from_millis(20);

/// Keeps a small file system full until it is dropped.
pub struct Filler {
    path: PathBuf,
    running: Option<(mpsc::Sender<()>, JoinHandle<()>)>,
}

/// Appends until not even a page is left.
fn fill(file: &mut File) {
    let block = vec![0; 64 << 10];
    let error = std::iter::repeat_with(|| file.write_all(&block)).find_map(Result::err);
    assert_eq!(error.map(|error| error.kind()), Some(ErrorKind::StorageFull));
}

impl Filler {
    /// Returns when the file system that is mounted at `directory` is full.
    pub fn start(directory: &Path) -> Self {
        let (path, (stop, stopped)) = (directory.join("ballast"), mpsc::channel());
        let mut file = File::create(&path).unwrap();
        fill(&mut file);
        let thread = thread::spawn(move || {
            while stopped.recv_timeout(POLL) == Err(RecvTimeoutError::Timeout) {
                fill(&mut file);
            }
        });
        Self { path, running: Some((stop, thread)) }
    }
}

impl Drop for Filler {
    fn drop(&mut self) {
        if let Some((stop, thread)) = self.running.take() {
            drop(stop);
            thread.join().unwrap();
        }
        fs::remove_file(&self.path).unwrap();
    }
}
