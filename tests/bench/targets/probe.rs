//! The server's CPU time per step on one node that holds a window of consecutive elements.
//!
//! A step is a [template] with these variables:
//!
//! | variable | value |
//! |---|---|
//! | `first`, `mid`, `last` | the lowest, middle and highest element of the window |
//! | `r`, `r+9` | a random element, and the ninth after it |
//! | `new` | the element after the window |
//! | `old` | the lowest element; a step that uses it must remove it and add `new`, and the window moves on |
//! | `n`, `half`, `half+9`, `index` | the number of elements, two middle indexes, and a random index |
//! | `any` | another random number at each use |
//! | `cursor` | a scan cursor from the middle of an iteration |

use std::any::Any;
use std::thread::sleep;
use std::time::{Duration, Instant};

use tests::process::cpu_seconds;
use tests::process::waits_for_disk;
use tests::raw::Client;
use tests::stock::Stock;

use crate::data::{Data, Keys};
use crate::systems;

use super::template::{self, FIRST};
use super::wire::Connection;

/// The most steps in one pipeline.
const MAX_PIPELINE: u64 = 64;
/// A pipeline grows only while it takes less than this, so that slow steps do not overrun the sample.
const FAST_PIPELINE: Duration = Duration::from_millis(20);

/// A single node and a connection to it.
pub(super) struct Probe {
    pub connection: Connection,
    /// The number of elements in the window.
    pub size: u64,
    /// The lowest element of the window.
    pub first: u64,
    random: Keys,
    port: u16,
    pid: u32,
    _server: Box<dyn Any>,
}

impl Probe {
    pub(super) fn start(size: u64, settings: &[(&str, &str)]) -> Self {
        let (cluster, _) = systems::nodes(1, settings);
        Self::new(size, cluster.nodes[0].port, cluster.pid(0), Box::new(cluster))
    }

    pub(super) fn of_stock(size: u64, stock: Stock) -> Self {
        Self::new(size, stock.port, stock.pid(), Box::new(stock))
    }

    fn new(size: u64, port: u16, pid: u32, server: Box<dyn Any>) -> Self {
        let random = Keys::new(0, Data { keys: size - 10, value: 0 });
        Self { connection: Connection::open(port), size, first: FIRST, random, port, pid, _server: server }
    }

    /// Deletes all keys, runs `setup`, and fills the window with the template `add`.
    pub(super) fn reset(&mut self, setup: &str, add: &str) -> Result<(), String> {
        self.first = FIRST;
        self.connection.run(&format!("FLUSHALL; {setup}"))?;
        self.connection.fill(add, FIRST..FIRST + self.size)
    }

    /// Waits until the node has finished its background work, which would otherwise be charged to the next steps.
    pub(super) fn settle(&self) {
        settle(&[self.pid]);
    }

    /// Repeats a step for `time`, or `max_steps` times if that ends sooner. Returns CPU microseconds per step.
    pub(super) fn sample(&mut self, step: &str, time: Duration, max_steps: u64) -> Result<f64, String> {
        let cursor = self.middle_cursor(step)?;
        let pid = self.pid;
        let (began, cpu_before) = (Instant::now(), cpu_seconds(pid));
        let (mut steps, mut pipeline) = (0, 1);
        while steps == 0 || (steps < max_steps && began.elapsed() < time) {
            let mut commands = String::new();
            (0..pipeline).for_each(|_| self.write_step(step, cursor, &mut commands));
            let sent = Instant::now();
            self.connection.run(&commands)?;
            steps += pipeline;
            if sent.elapsed() < FAST_PIPELINE {
                pipeline = (pipeline * 4).min(MAX_PIPELINE);
            }
        }
        Ok((cpu_seconds(pid) - cpu_before) * 1e6 / steps as f64)
    }

    fn write_step(&mut self, step: &str, cursor: u64, out: &mut String) {
        let (first, size, index) = (self.first, self.size, self.random.next());
        template::substitute(step, out, |name| match name {
            "first" | "old" => first,
            "mid" => first + size / 2,
            "last" => first + size - 1,
            "new" => first + size,
            "r" => first + index,
            "r+9" => first + index + 9,
            "n" => size,
            "half" => size / 2,
            "half+9" => size / 2 + 9,
            "index" => index,
            "cursor" => cursor,
            "any" => self.random.next() * size + self.random.next(),
            _ => panic!("unknown variable {name}"),
        });
        out.push(';');
        self.first += u64::from(step.contains("{old}"));
    }

    fn middle_cursor(&self, step: &str) -> Result<u64, String> {
        let Some((scan, _)) = step.split_once("{cursor}") else { return Ok(0) };
        let mut client = Client::connect(self.port);
        client.say(&format!("{scan}0 COUNT {}", self.size / 2));
        let reply = client.receive();
        let cursor =
            reply.items().first().and_then(|cursor| str::from_utf8(cursor.bytes()?).ok()?.parse().ok());
        cursor.ok_or_else(|| format!("{reply:?}"))
    }
}

/// Waits, for ten seconds at most, until the processes use less than a tenth of a core and do not wait for the disk.
pub(super) fn settle(pids: &[u32]) {
    const INTERVAL: Duration = Duration::from_millis(200);
    let cpu = || pids.iter().copied().map(cpu_seconds).sum::<f64>();
    for _ in 0..50 {
        let before = cpu();
        sleep(INTERVAL);
        if cpu() - before < 0.1 * INTERVAL.as_secs_f64() && !pids.iter().copied().any(waits_for_disk) {
            return;
        }
    }
}
