//! The contract of a byte map across a crash of its process.

use std::io::{self, BufRead, BufReader, Write};
use std::path::Path;
use std::process::{Command, Stdio};
use std::time::{Duration, Instant};
use std::{env, thread};

use adapter_api::OpenError;
use adapter_api::byte_map::ByteMap;
use rand::RngExt;

use crate::map::{last_batch, numbered_batch};
use crate::{Checked, Violation, require, seeded};

/// Tells the child process to write to the map in this directory.
const DIRECTORY: &str = "CONFORMANCE_CRASH_DIRECTORY";
/// Precedes the number of a synced batch in the child's output.
const SYNCED: &str = "synced batch ";
const KILLS: u32 = 20;
/// The shortest time over which the kills are spread.
const MIN_SPREAD: Duration = Duration::from_millis(20);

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
    for kill in (0..KILLS).rev() {
        let fraction = (f64::from(kill) + random.random::<f64>()) / f64::from(KILLS);
        let synced = kill_writer(directory.path(), fraction)?;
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

/// Starts a writer and kills it at a `fraction` of the time between two syncs, so that the kills reach every batch of a
/// slow map too. Returns the last batch that it has reported as synced.
fn kill_writer(directory: &Path, fraction: f64) -> Checked<u32> {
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
    let (first, start) = (synced.next(), Instant::now());
    let second = synced.next();
    thread::sleep(start.elapsed().max(MIN_SPREAD).mul_f64(fraction));
    child.kill()?;
    child.wait()?;
    Ok(synced
        .last()
        .or(second)
        .or(first)
        .ok_or_else(|| io::Error::other("the child process has synced no batch"))?)
}
