//! The state and resource usage of a process.

use std::time::Duration;

use nix::time::ClockId;
use nix::unistd::Pid;

/// The CPU time of a process, user and system.
pub fn cpu_seconds(pid: u32) -> f64 {
    let clock = ClockId::pid_cpu_clock_id(Pid::from_raw(pid.cast_signed())).unwrap();
    Duration::from(clock.now().unwrap()).as_secs_f64()
}

/// Whether every thread of a process is stopped.
pub fn hangs(pid: u32) -> bool {
    thread_states(pid).is_some_and(|states| states.iter().all(|state| *state == Some('T')))
}

/// Whether a thread of a process is in uninterruptible sleep.
pub fn waits_for_disk(pid: u32) -> bool {
    thread_states(pid).is_some_and(|states| states.contains(&Some('D')))
}

/// The state of each thread, as in proc(5). None if the process is gone.
fn thread_states(pid: u32) -> Option<Vec<Option<char>>> {
    // The state follows the parenthesized name.
    let state = |thread: std::fs::DirEntry| {
        std::fs::read_to_string(thread.path().join("stat")).ok()?.rsplit_once(") ")?.1.chars().next()
    };
    Some(std::fs::read_dir(format!("/proc/{pid}/task")).ok()?.flatten().map(state).collect())
}

/// A memory field of `/proc/<pid>/status`, such as `VmRSS` or `VmHWM`, in bytes. `None` if the process is gone.
pub fn memory(pid: u32, name: &str) -> Option<u64> {
    let status = std::fs::read_to_string(format!("/proc/{pid}/status")).ok()?;
    let line = status.lines().find(|line| line.starts_with(name))?;
    Some(line.split_whitespace().nth(1)?.parse::<u64>().ok()? * 1024)
}

/// The total `voluntary_ctxt_switches` (proc(5)) of a process's live threads whose names start with `name`.
pub fn sleeps(pid: u32, name: &str) -> f64 {
    let threads = std::fs::read_dir(format!("/proc/{pid}/task")).unwrap();
    let of = |status: String| -> Option<f64> {
        status.strip_prefix("Name:")?.trim_start().starts_with(name).then_some(())?;
        let count = status.lines().find_map(|line| line.strip_prefix("voluntary_ctxt_switches:"))?;
        Some(count.trim().parse().unwrap())
    };
    // A thread that has just exited has no status file.
    let statuses =
        threads.filter_map(|thread| std::fs::read_to_string(thread.unwrap().path().join("status")).ok());
    statuses.filter_map(of).sum()
}

/// The bytes that a process has read from files and written to them, cached or not.
pub fn file_bytes(pid: u32) -> [u64; 2] {
    parse_io(&std::fs::read_to_string(format!("/proc/{pid}/io")).unwrap())
}

/// The part of [`file_bytes`] that RocksDB's compactions have caused. Its flushes run on other threads.
pub fn compaction_bytes(pid: u32) -> [u64; 2] {
    let of_thread = |thread: std::fs::DirEntry| {
        // A thread that has just exited has no files.
        let read = |name| std::fs::read_to_string(thread.path().join(name)).ok();
        read("comm").filter(|name| name.starts_with("rocksdb:low"))?;
        Some(parse_io(&read("io")?))
    };
    let threads = std::fs::read_dir(format!("/proc/{pid}/task")).unwrap().flatten();
    threads.filter_map(of_thread).fold([0, 0], |sum, bytes| [sum[0] + bytes[0], sum[1] + bytes[1]])
}

fn parse_io(text: &str) -> [u64; 2] {
    ["rchar: ", "wchar: "]
        .map(|name| text.lines().find_map(|line| line.strip_prefix(name)).unwrap().parse().unwrap())
}
