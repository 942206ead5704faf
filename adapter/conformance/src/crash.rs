//! The contract of a byte map across a crash of its process.

use std::io::{self, BufRead, BufReader, Write};
use std::path::Path;
use std::process::{Command, Stdio};
use std::time::Duration;
use std::{env, thread};

use adapter_api::OpenError;
use adapter_api::byte_map::ByteMap;
use rand::Rng;

use crate::map::{last_batch, numbered_batch};
use crate::{Checked, Violation, require, seeded};

/// Tells the child process to write to the map in this directory.
const DIRECTORY: &str = "CONFORMANCE_CRASH_DIRECTORY";
/// Precedes the number of a synced batch in the child's output.
const SYNCED: &str = "synced batch ";
const KILLS: usize = 20;

/// Repeatedly kills a process that writes to the map, and checks what survives. `open` is as for
/// [`check_map`](crate::check_map).
///
/// The child process runs the calling `#[test]` again, so that test should do nothing else. The page cache survives a
/// kill, so this does not detect a missing `fsync`.
pub fn check_map_crashes<M: ByteMap>(open: impl Fn(&Path) -> Result<M, OpenError>) -> Result<(), Violation> {
    if let Some(directory) = env::var_os(DIRECTORY) {
        return write_until_killed(&open(directory.as_ref())?);
    }
    let (directory, mut random) = (tempfile::tempdir()?, seeded());
    for _ in 0..KILLS {
        let synced = kill_writer(directory.path(), Duration::from_micros(random.random_range(0..20_000)))?;
        let map = open(directory.path())?;
        let last = last_batch(&*map.view()?)?;
        require("synced batches survive a crash", last >= synced, || {
            format!("batch {synced} was synced, but the last is {last}")
        })?;
    }
    Ok(())
}

fn write_until_killed(map: &impl ByteMap) -> Checked {
    let first = last_batch(&*map.view()?)? + 1;
    for number in first..first + 100_000 {
        let sync = number % 4 == 0;
        map.write(&numbered_batch(number), sync)?;
        if sync {
            writeln!(io::stdout(), "\n{SYNCED}{number}")?;
        }
    }
    Ok(())
}

/// Starts a writer and kills it `delay` after its first sync. Returns the last batch that it has reported as synced.
fn kill_writer(directory: &Path, delay: Duration) -> Checked<u32> {
    // The test harness names a test's thread after the test.
    let mut child = Command::new(env::current_exe()?)
        .args(["--exact", thread::current().name().unwrap_or_default(), "--include-ignored", "--nocapture"])
        .env(DIRECTORY, directory)
        .stdout(Stdio::piped())
        .spawn()?;
    let lines = child
        .stdout
        .take()
        .into_iter()
        .flat_map(|output| BufReader::new(output).lines().map_while(Result::ok));
    let mut synced = lines.filter_map(|line| line.strip_prefix(SYNCED)?.parse().ok());
    let first = synced.next();
    thread::sleep(delay);
    child.kill()?;
    child.wait()?;
    Ok(synced.last().or(first).ok_or_else(|| io::Error::other("the child process has synced no batch"))?)
}
