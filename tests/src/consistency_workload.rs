//! Checks the guarantee of every consistency level, with one writer and a reader per level and node.
//!
//! The writer increments one key and records when each value was acknowledged, which gives each read a lower bound:
//!
//! - `linearizable` and `lease`: the last value acknowledged before the read was sent.
//! - `bounded`: the last value acknowledged at least the staleness bound before the read.
//! - `session`: the last value that the session wrote or read on any node.

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicBool, AtomicI64, Ordering};
use std::sync::{Arc, Mutex};
use std::thread::{JoinHandle, sleep};
use std::time::{Duration, Instant};

use redis::{Connection, RedisError, RedisResult, cmd};

use crate::ask::ask;
use crate::broken::promise;
use crate::history::{connect, outcome_of};

/// The consistency levels, as RAFT.CONSISTENCY arguments.
pub const LEVELS: [&str; 5] = ["linearizable", "lease", "session", "bounded 300", "eventual"];
/// The staleness bound of the `bounded` entry in [`LEVELS`].
const BOUND: Duration = Duration::from_millis(300);
/// The key that the writer increments.
const CLOCK: &str = "clock";
/// The pause between a reader's reads.
const PAUSE: Duration = Duration::from_millis(2);

/// How many reads of a reader were answered, and how many refused.
#[derive(Clone, Copy, Debug, Default)]
pub struct Count {
    /// Reads that were served and met the level's guarantee.
    pub served: u64,
    /// Refused with an error, or lost with the connection.
    pub refused: u64,
}

/// The running writer and readers.
pub struct ConsistencyWorkload {
    shared: Arc<Shared>,
    writer: JoinHandle<()>,
    readers: Vec<((usize, &'static str), JoinHandle<Count>)>,
}

struct Shared {
    ports: Vec<u16>,
    stop: AtomicBool,
    acknowledged: AtomicI64,
    /// Each acknowledged value with its time.
    times: Mutex<Vec<(Instant, i64)>>,
}

impl Shared {
    fn goes_on(&self) -> bool {
        !self.stop.load(Ordering::SeqCst)
    }

    /// The highest value that was acknowledged before this moment.
    fn acknowledged_before(&self, moment: Option<Instant>) -> i64 {
        let times = self.times.lock().unwrap();
        let count = moment.map_or(0, |moment| times.partition_point(|(at, _)| *at < moment));
        count.checked_sub(1).map_or(0, |last| times[last].1)
    }
}

impl ConsistencyWorkload {
    /// Starts the writer and a reader for each level on each node.
    pub fn start(ports: Vec<u16>) -> Self {
        let nodes = ports.len();
        let shared = Arc::new(Shared {
            ports,
            stop: AtomicBool::new(false),
            acknowledged: AtomicI64::new(0),
            times: Mutex::default(),
        });
        let for_writer = Arc::clone(&shared);
        let writer = std::thread::spawn(move || write(&for_writer));
        let readers = (0..nodes)
            .flat_map(|node| LEVELS.map(|level| (node, level)))
            .map(|(node, level)| {
                let shared = Arc::clone(&shared);
                let reader = std::thread::spawn(move || match level {
                    "session" => roam(&shared, node),
                    _ => read(&shared, node, level),
                });
                ((node, level), reader)
            })
            .collect();
        Self { shared, writer, readers }
    }

    /// Waits until this many more writes were acknowledged.
    pub fn wait_for(&self, more: u64) {
        crate::ask::wait_for_writes(more, Duration::from_secs(30), || {
            assert!(self.readers.iter().all(|(_, reader)| !reader.is_finished()), "a reader has given up");
            self.shared.acknowledged.load(Ordering::SeqCst).cast_unsigned()
        });
    }

    /// Stops all threads and returns the counts by node and level. Panics if a guarantee was violated.
    pub fn finish(self) -> BTreeMap<(usize, &'static str), Count> {
        self.shared.stop.store(true, Ordering::SeqCst);
        self.writer.join().unwrap();
        self.readers.into_iter().map(|(name, reader)| (name, reader.join().unwrap())).collect()
    }
}

fn write(shared: &Shared) {
    let mut connection = None;
    for step in 0.. {
        if !shared.goes_on() {
            return;
        }
        let Some(open) = connection.as_mut() else {
            connection = connect(shared.ports[step % shared.ports.len()]);
            continue;
        };
        match cmd("INCR").arg(CLOCK).query::<i64>(open) {
            Ok(value) => {
                let mut times = shared.times.lock().unwrap();
                times.push((Instant::now(), value));
                shared.acknowledged.store(value, Ordering::SeqCst);
            }
            Err(error) => {
                // `outcome_of` panics on an unexpected error. Otherwise reconnect to another node.
                outcome_of(&error);
                connection = None;
                sleep(PAUSE);
            }
        }
    }
}

/// Connects and sets the consistency level.
fn connect_at(port: u16, level: &str) -> Option<Connection> {
    let mut connection = connect(port)?;
    ask::<()>(&mut connection, &format!("RAFT.CONSISTENCY {level}")).ok()?;
    Some(connection)
}

/// Asserts that an error is an expected rejection or a lost connection.
fn refusal(error: &RedisError) {
    let is_known = matches!(error.code(), Some("TIMEOUT" | "CLUSTERDOWN" | "STALE"));
    // The node has just started and has not yet connected to its Kiwi.
    let is_known = is_known || error.to_string().contains("the storage is not connected");
    assert!(is_known || error.is_io_error() || error.is_connection_dropped(), "a reader was told {error}");
}

fn read(shared: &Shared, node: usize, level: &'static str) -> Count {
    let (mut count, mut connection) = (Count::default(), None);
    while shared.goes_on() {
        sleep(PAUSE);
        let Some(open) = connection.as_mut() else {
            connection = connect_at(shared.ports[node], level);
            continue;
        };
        let least = match level {
            "linearizable" | "lease" => shared.acknowledged.load(Ordering::SeqCst),
            "eventual" => 0,
            _ => shared.acknowledged_before(Instant::now().checked_sub(BOUND)),
        };
        match cmd("GET").arg(CLOCK).query::<Option<i64>>(open) {
            Ok(value) => {
                let value = value.unwrap_or(0);
                promise(value >= least, || format!("{level} on node {}: {value} after {least}", node + 1));
                count.served += 1;
            }
            Err(error) => {
                refusal(&error);
                count.refused += 1;
                connection = None;
            }
        }
    }
    count
}

/// What a session has written and read so far.
struct Session {
    key: String,
    written: i64,
    read: i64,
}

/// A session that goes from node to node, with its token.
fn roam(shared: &Shared, first: usize) -> Count {
    let mut count = Count::default();
    let mut session = Session { key: format!("session:{first}"), written: 0, read: 0 };
    let mut token = 0;
    for step in first.. {
        if !shared.goes_on() {
            break;
        }
        sleep(PAUSE);
        let node = step % shared.ports.len();
        let Some(mut connection) = connect_at(shared.ports[node], "session") else { continue };
        match visit(&mut connection, &mut session, &mut token, &mut count) {
            Ok(()) => {}
            Err(error) => {
                refusal(&error);
                count.refused += 1;
            }
        }
    }
    count
}

/// Writes and reads on one node, starting from the previous node's token.
fn visit(
    connection: &mut Connection,
    session: &mut Session,
    token: &mut u64,
    count: &mut Count,
) -> RedisResult<()> {
    let () = cmd("RAFT.WAIT").arg(*token).arg(500).query(connection)?;
    for _ in 0..5 {
        let (own, clock): (Option<i64>, Option<i64>) =
            cmd("MGET").arg(&session.key).arg(CLOCK).query(connection)?;
        let (own, clock) = (own.unwrap_or(0), clock.unwrap_or(0));
        promise(own >= session.written, || format!("a session that wrote {} reads {own}", session.written));
        promise(clock >= session.read, || format!("a session that read {} reads {clock}", session.read));
        session.read = clock;
        count.served += 1;
        // Refresh the token now, so that it covers the read even if the write fails.
        *token = cmd("RAFT.TOKEN").query(connection)?;
        let written = cmd("INCR").arg(&session.key).query(connection)?;
        // Record the write only once its token has arrived. Without the token, other nodes need not show it.
        *token = cmd("RAFT.TOKEN").query(connection)?;
        session.written = written;
    }
    Ok(())
}
