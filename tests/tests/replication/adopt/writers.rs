//! Clients that write each of Kiwi's types, and keep their own record. Every write adds one to a count.

use std::ops::RangeInclusive;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering::Relaxed};
use std::thread::{JoinHandle, sleep, spawn};
use std::time::{Duration, Instant};

use redis::Connection;
use tests::ask::{ask, connect, wait_for};

/// The writes to one key, before a client moves on to the next.
const WRITES_PER_KEY: u64 = 50;
/// The commands that add one, and the read of the count. `@` is the key, and `#` a new number.
const KINDS: [(&[&str], &str); 8] = [
    (&["INCR @"], "GET @"),
    (&["APPEND @ x", "EXPIRE @ 90000"], "STRLEN @"),
    (&["HINCRBY @ field 1"], "HGET @ field"),
    (&["RPUSH @ #-an-element-that-is-long-enough-to-be-evicted"], "LLEN @"),
    (&["SADD @ #"], "SCARD @"),
    (&["ZINCRBY @ 1 member"], "ZSCORE @ member"),
    (&["VADD @ VALUES 2 # 1 # NOQUANT"], "VCARD @"),
    (
        &[
            "INCR @",
            "PSETEX brief:# 100 x",
            "HSET retyped a b",
            "DEL retyped",
            "SET retyped x",
            "DEL retyped",
        ],
        "GET @",
    ),
];

#[derive(Default)]
pub(crate) struct Record {
    /// A read, and its possible replies.
    counts: Vec<(String, RangeInclusive<u64>)>,
    pub(crate) errors: Vec<String>,
    pub(crate) longest_wait: Duration,
}

pub(crate) struct Writers {
    is_over: Arc<AtomicBool>,
    threads: Vec<(Arc<AtomicU64>, JoinHandle<Record>)>,
}

impl Writers {
    /// The nodes at these ports must stay up.
    pub(crate) fn start(ports: &[u16], name: &str) -> Self {
        let is_over = Arc::<AtomicBool>::default();
        let threads = (0..KINDS.len()).map(|kind| {
            let (connection, name) = (connect(ports[kind % ports.len()]), name.to_owned());
            let (is_over, done) = (Arc::clone(&is_over), Arc::<AtomicU64>::default());
            (Arc::clone(&done), spawn(move || write(connection, &name, kind, &is_over, &done)))
        });
        let writers = Self { threads: threads.collect(), is_over };
        writers.wait_for_writes();
        writers
    }

    fn wait_for_writes(&self) {
        for (done, thread) in &self.threads {
            let before = done.load(Relaxed);
            wait_for("a write", || done.load(Relaxed) > before || thread.is_finished());
        }
    }

    /// Waits for one more write of each client first.
    pub(crate) fn finish(self) -> Record {
        self.wait_for_writes();
        self.is_over.store(true, Relaxed);
        let mut all = Record::default();
        for record in self.threads.into_iter().map(|(_, thread)| thread.join().unwrap()) {
            all.counts.extend(record.counts);
            all.errors.extend(record.errors);
            all.longest_wait = all.longest_wait.max(record.longest_wait);
        }
        all
    }
}

fn write(
    mut connection: Connection,
    name: &str,
    kind: usize,
    is_over: &AtomicBool,
    done: &AtomicU64,
) -> Record {
    let ((writes, read), mut record) = (KINDS[kind], Record::default());
    for number in (0..).take_while(|_| !is_over.load(Relaxed)) {
        let key = format!("{name}:{kind}:{}", number / WRITES_PER_KEY);
        let fill = |command: &str| command.replace('@', &key).replace('#', &number.to_string());
        let before = record.counts.pop_if(|_| number % WRITES_PER_KEY > 0).map_or(0..=0, |(_, count)| count);
        let acknowledged = Vec::from_iter(
            writes.iter().map(|write| record.ask::<()>(&mut connection, &fill(write)).is_some()),
        );
        let count = before.start() + u64::from(acknowledged[0])..=before.end() + 1;
        if acknowledged[0]
            && let Some(found) = record.ask::<Option<u64>>(&mut connection, &fill(read))
        {
            assert!(count.contains(&found.unwrap_or(0)), "{key} is at {found:?}, not {count:?}");
            done.fetch_add(1, Relaxed);
        }
        record.counts.push((fill(read), count));
        sleep(Duration::from_millis(20));
    }
    record
}

impl Record {
    fn ask<T: redis::FromRedisValue>(&mut self, connection: &mut Connection, command: &str) -> Option<T> {
        let began = Instant::now();
        let reply = ask(connection, command);
        self.longest_wait = self.longest_wait.max(began.elapsed());
        reply.map_err(|error| self.errors.push(format!("{command}: {error}"))).ok()
    }

    pub(crate) fn writes(&self) -> u64 {
        self.counts.iter().map(|(_, count)| count.start()).sum()
    }

    /// Asserts that a server has each acknowledged write once.
    pub(crate) fn check(&self, server: &mut Connection) {
        for (read, count) in self.counts.iter().filter(|(_, count)| *count.start() > 0) {
            let found: u64 = ask(server, read).unwrap();
            assert!(count.contains(&found), "{read} gives {found}, not {count:?}");
        }
    }
}
