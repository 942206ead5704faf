//! The clients during a move: one writes to the source, and one watches what the target serves.

use std::panic::resume_unwind;
use std::sync::atomic::Ordering::SeqCst;
use std::sync::atomic::{AtomicBool, AtomicU64};
use std::sync::{Arc, Mutex};
use std::thread::{self, JoinHandle, sleep};
use std::time::Duration;

use redis::{Cmd, Connection, FromRedisValue, RedisResult, ToRedisArgs};
use tests::ask::wait_for;
use tests::cluster::WAIT_TIMEOUT;

use super::generator::{Generator, call};
use super::model::{Data, Value};
use super::server::Product;

pub(super) fn connect(port: u16) -> RedisResult<Connection> {
    let connection = redis::Client::open(("127.0.0.1", port))?.get_connection_with_timeout(WAIT_TIMEOUT)?;
    connection.set_read_timeout(Some(WAIT_TIMEOUT))?;
    Ok(connection)
}

/// Sends a command on a connection of its own.
pub(super) fn ask<T: FromRedisValue>(port: u16, name: &str, arguments: impl ToRedisArgs) -> RedisResult<T> {
    call(name, arguments).query(&mut connect(port)?)
}

pub(super) fn load(port: u16, commands: Vec<Cmd>) {
    let mut pipeline = redis::pipe();
    for command in commands {
        pipeline.add_command(command);
    }
    pipeline.exec(&mut connect(port).unwrap()).unwrap();
}

/// A thread that repeats a request until this is dropped.
pub(super) struct Client {
    counts: Arc<Counts>,
    thread: Option<JoinHandle<()>>,
}

#[derive(Default)]
struct Counts {
    attempts: AtomicU64,
    successes: AtomicU64,
    is_stopped: AtomicBool,
}

impl Client {
    /// `attempt` gets the servers' ports in turn, and returns whether it has succeeded.
    fn start(
        ports: Vec<u16>,
        interval: Duration,
        mut attempt: impl FnMut(u16) -> bool + Send + 'static,
    ) -> Self {
        let counts = Arc::<Counts>::default();
        let shared = Arc::clone(&counts);
        let named = thread::Builder::new().name(thread::current().name().unwrap().to_owned());
        let thread = named.spawn(move || {
            for port in ports.into_iter().cycle().take_while(|_| !shared.is_stopped.load(SeqCst)) {
                shared.successes.fetch_add(attempt(port).into(), SeqCst);
                shared.attempts.fetch_add(1, SeqCst);
                sleep(interval);
            }
        });
        Self { counts, thread: Some(thread.unwrap()) }
    }

    /// Makes random writes, and records them in the model. No write is in flight while the generator is locked.
    pub(super) fn writer(ports: Vec<u16>, generator: Arc<Mutex<Generator>>) -> Self {
        let mut kept = None;
        Self::start(ports, Duration::from_millis(30), move |port| {
            let Some(mut connection) = kept.take().or_else(|| connect(port).ok()) else { return false };
            let mut outcome = None;
            generator.lock().unwrap().write(|write| {
                outcome = send(&mut connection, &write.commands);
                outcome
            });
            kept = (outcome == Some(true)).then_some(connection);
            kept.is_some()
        })
    }

    /// Counts the `stable` keys and their elements, atomically. A target may refuse that, or have all. It may also have
    /// nothing yet, unless it stands in for a Kiwi.
    pub(super) fn watcher(ports: Vec<u16>, stable: &Data, product: Product) -> Self {
        let (mut probe, mut complete) = (redis::pipe(), Vec::new());
        let entries = Vec::from_iter(stable);
        for entries in entries.chunk_by(|((one, _), _), ((other, _), _)| one == other) {
            if product != Product::Kiwi {
                probe.atomic().add_command(call("SELECT", entries[0].0.0)).ignore();
            }
            probe.add_command(call("EXISTS", Vec::from_iter(entries.iter().map(|((_, key), _)| key))));
            complete.push(entries.len());
            for ((_, key), entry) in entries {
                let (name, size) = match &entry.value {
                    Value::List(list) => ("LLEN", list.len()),
                    Value::Set(set) => ("SCARD", set.len()),
                    Value::Hash(hash) => ("HLEN", hash.len()),
                    Value::SortedSet(set) => ("ZCARD", set.len()),
                    Value::Stream(stream) => ("XLEN", stream.entries.len()),
                    _ => continue,
                };
                probe.add_command(call(name, key));
                complete.push(size);
            }
        }
        Self::start(ports, Duration::from_millis(100), move |port| {
            let counts = connect(port).and_then(|mut connection| probe.query::<Vec<usize>>(&mut connection));
            let Ok(counts) = counts else { return false };
            let is_empty = product != Product::Kiwi && counts.iter().all(|count| *count == 0);
            assert!(
                is_empty || counts == complete,
                "an incomplete copy is served: {counts:?} of {complete:?}"
            );
            !is_empty
        })
    }

    /// Waits until it has begun and finished an attempt on each node.
    pub(super) fn await_attempts(&self) {
        self.await_more(&self.counts.attempts, "a client's attempts");
    }

    pub(super) fn await_successes(&self) {
        self.await_more(&self.counts.successes, "a client's successes");
    }

    fn await_more(&self, count: &AtomicU64, what: &str) {
        let first = count.load(SeqCst);
        for passed in first..first + 4 {
            wait_for(what, || {
                assert!(!self.thread.as_ref().unwrap().is_finished(), "a client has failed");
                count.load(SeqCst) > passed
            });
        }
    }
}

impl Drop for Client {
    fn drop(&mut self) {
        self.counts.is_stopped.store(true, SeqCst);
        if let Err(panic) = self.thread.take().unwrap().join()
            && !thread::panicking()
        {
            resume_unwind(panic);
        }
    }
}

/// Whether a write was acknowledged, or nothing if it certainly had no effect.
fn send(connection: &mut Connection, commands: &[Cmd]) -> Option<bool> {
    let (last, preparations) = commands.split_last().unwrap();
    preparations.iter().try_for_each(|command| command.exec(connection)).ok()?;
    let Err(error) = last.exec(connection) else { return Some(true) };
    assert!(!error.to_string().contains("WRONGTYPE"), "{error}");
    (!matches!(error.code(), Some("READONLY" | "NOREPLICAS" | "LOADING" | "EXECABORT"))).then_some(false)
}
