//! Helpers for sending one-line commands and polling for conditions.

use std::fmt::Debug;
use std::thread::sleep;
use std::time::{Duration, Instant};

use redis::{Connection, FromRedisValue, RedisError, RedisResult};

use crate::cluster::WAIT_TIMEOUT;

/// Connects to a loopback port, retrying until the server responds.
pub fn connect(port: u16) -> Connection {
    let client = redis::Client::open(format!("redis://127.0.0.1:{port}/")).unwrap();
    retry("a connection", || client.get_connection())
}

/// Builds a command from space-separated arguments.
pub fn words(line: &str) -> redis::Cmd {
    let mut words = line.split(' ');
    let mut command = redis::cmd(words.next().unwrap_or_default());
    for word in words {
        command.arg(word);
    }
    command
}

/// Sends a command given as space-separated arguments and returns its reply.
pub fn ask<T: FromRedisValue>(connection: &mut Connection, line: &str) -> RedisResult<T> {
    words(line).query(connection)
}

/// The error as the server sent it, starting with its code.
pub fn text_of(error: &RedisError) -> String {
    let (code, detail) = (error.code().unwrap_or("ERR"), error.detail().unwrap_or_default());
    format!("{code} {detail}").trim_end().to_owned()
}

/// Polls until the condition holds. Panics on timeout.
#[track_caller]
pub fn wait_for(what: &str, is: impl FnMut() -> bool) {
    wait_within(WAIT_TIMEOUT, what, is);
}

/// Like [`wait_for`], with another timeout.
#[track_caller]
pub fn wait_within(timeout: Duration, what: &str, mut is: impl FnMut() -> bool) {
    retry_within(timeout, what, || is().then_some(()).ok_or("timed out"));
}

/// Polls until there is a value. Panics on timeout.
#[track_caller]
pub fn wait_for_some<T>(what: &str, mut find: impl FnMut() -> Option<T>) -> T {
    retry(what, || find().ok_or("timed out"))
}

/// Repeats an attempt until it succeeds. On timeout, panics with its last error.
#[track_caller]
pub fn retry<T, E: Debug>(what: &str, attempt: impl FnMut() -> Result<T, E>) -> T {
    retry_within(WAIT_TIMEOUT, what, attempt)
}

#[track_caller]
fn retry_within<T, E: Debug>(timeout: Duration, what: &str, mut attempt: impl FnMut() -> Result<T, E>) -> T {
    let deadline = Instant::now() + timeout;
    loop {
        match attempt() {
            Ok(value) => return value,
            Err(error) => assert!(Instant::now() < deadline, "waiting for {what}: {error:?}"),
        }
        sleep(Duration::from_millis(20));
    }
}

/// Waits until a count of acknowledged writes has grown by `more`. The timeout applies to each write, so that only a
/// stalled cluster fails, and not a slow machine.
pub(crate) fn wait_for_writes(more: u64, timeout: Duration, acknowledged: impl Fn() -> u64) {
    let first = acknowledged();
    for target in first + 1..=first + more {
        let start = Instant::now();
        while acknowledged() < target {
            assert!(start.elapsed() < timeout, "the cluster does not answer writes");
            sleep(Duration::from_millis(5));
        }
    }
}
