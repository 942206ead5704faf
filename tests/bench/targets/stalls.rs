//! A very large write or `COPY` may delay an unrelated `SET` by at most one second.

use std::sync::atomic::{AtomicBool, Ordering};
use std::thread::{scope, sleep};
use std::time::{Duration, Instant};

use tests::raw;

use crate::data::{Data, Keys};
use crate::systems;

use super::Plan;
use super::probe::settle;
use super::table::{Bound, Measured, Table, figure};
use super::template::{self, FIRST};
use super::wire::Connection;

/// How long the `SET`s continue after the large command's reply: followers and flushes lag behind it.
const AFTERMATH: Duration = Duration::from_secs(2);
const PAUSE: Duration = Duration::from_millis(2);

const HASH: Value = Value::Collection { add: "HSET large <<field:{e} {e}>>", arguments_per_element: 2 };
const SORTED_SET: Value =
    Value::Collection { add: "ZADD large <<{e} member:{e}>>", arguments_per_element: 2 };
const SET: Value = Value::Collection { add: "SADD large <<member:{e}>>", arguments_per_element: 1 };
const LIST: Value = Value::Collection { add: "RPUSH large <<element:{e}>>", arguments_per_element: 1 };

#[derive(Clone, Copy)]
enum Value {
    String,
    Collection { add: &'static str, arguments_per_element: u64 },
}

#[derive(Clone, Copy)]
enum Action {
    Write,
    Copy,
    /// Removes this percentage of a sorted set.
    Trim(u64),
}

pub(super) fn measure(plan: &Plan, table: &mut Table) {
    let megabytes = plan.options.string_mb.unwrap_or(plan.by_form(500, 100));
    let count = plan.options.arguments.unwrap_or(plan.by_form(1_000_000, 200_000));
    let rows = [
        (format!("SET of {megabytes} MB"), Action::Write, Value::String),
        (format!("HSET with {count} arguments"), Action::Write, HASH),
        (format!("SADD with {count} arguments"), Action::Write, SET),
        (format!("ZADD with {count} arguments"), Action::Write, SORTED_SET),
        (format!("RPUSH with {count} arguments"), Action::Write, LIST),
        (format!("COPY of a string of {megabytes} MB"), Action::Copy, Value::String),
        (format!("COPY of a hash of {count} fields"), Action::Copy, HASH),
        (format!("COPY of a sorted set of {count} members"), Action::Copy, SORTED_SET),
        (format!("ZREMRANGEBYSCORE of 99% of {count} members"), Action::Trim(99), SORTED_SET),
        (format!("ZREMRANGEBYSCORE of half of {count} members"), Action::Trim(50), SORTED_SET),
    ];
    let columns = ["its duration, s", "its reply", "failed SETs", "longest wait, s"];
    table.start("Stalls: an unrelated SET during a large command, three nodes", &columns);
    for (name, action, value) in rows.into_iter().filter(|(name, ..)| plan.includes(name)) {
        let (_cluster, system) = systems::nodes(3, &plan.settings());
        let measured = prepare(system.port(), action, value, megabytes, count).map(|request| {
            settle(&system.pids);
            observe(system.port(), &request)
        });
        table.row(&name, Bound::AtMost(1.0), measured);
    }
}

/// Stores what the large command needs, and returns that command.
fn prepare(port: u16, action: Action, value: Value, megabytes: usize, count: u64) -> Result<Vec<u8>, String> {
    let mut source = Keys::new(0, Data { keys: 1, value: 1_000_000 });
    let mut connection = Connection::open(port);
    match (action, value) {
        (Action::Write, Value::String) => {
            let parts: Vec<&[u8]> = (0..megabytes).map(|_| source.value()).collect();
            return Ok(raw::encode(&[b"SET", b"large", &parts.concat()]));
        }
        (Action::Write, Value::Collection { add, arguments_per_element }) => {
            let (mut text, mut request) = (String::new(), Vec::new());
            template::for_elements(add, FIRST..FIRST + count / arguments_per_element, &mut text);
            template::encode(&text, &mut request);
            return Ok(request);
        }
        (_, Value::String) => {
            for _ in 0..megabytes {
                connection.exchange(&raw::encode(&[b"APPEND", b"large", source.value()]), 1)?;
            }
        }
        (_, Value::Collection { add, .. }) => connection.fill(add, FIRST..FIRST + count)?,
    }
    if let Action::Trim(percent) = action {
        let end = format!("({}", FIRST + count * percent / 100);
        return Ok(raw::encode(&[b"ZREMRANGEBYSCORE", b"large", b"0", end.as_bytes()]));
    }
    Ok(raw::encode(&[b"COPY", b"large", b"copy"]))
}

/// Sends the large command while another client sends one `SET` after another.
fn observe(port: u16, request: &[u8]) -> Measured {
    let is_done = AtomicBool::new(false);
    let (mut large, mut small) = (Connection::open(port), Connection::open(port));
    scope(|scope| {
        let bystander = scope.spawn(|| {
            // A SET that fails has not ended the wait.
            let (mut longest, mut failures, mut waiting_since) = (Duration::ZERO, 0, Instant::now());
            while !is_done.load(Ordering::Relaxed) {
                let result = small.run("SET unrelated 1");
                longest = longest.max(waiting_since.elapsed());
                sleep(PAUSE);
                match result {
                    Ok(()) => waiting_since = Instant::now(),
                    Err(_) => failures += 1,
                }
            }
            (longest, failures)
        });
        let began = Instant::now();
        let reply = large.exchange(request, 1).err().unwrap_or_else(|| "success".to_owned());
        let duration = began.elapsed();
        sleep(AFTERMATH);
        is_done.store(true, Ordering::Relaxed);
        let (longest, failures): (Duration, u32) = bystander.join().unwrap();
        let details = vec![figure(duration.as_secs_f64()), reply, failures.to_string()];
        Measured { details, value: longest.as_secs_f64() }
    })
}
