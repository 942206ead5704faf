//! The data, and the clients that use it. A key's content follows from its number, so every read is checked.

use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, LazyLock, Mutex};
use std::thread::{self, JoinHandle};
use std::time::{Duration, Instant};

use rand::rngs::SmallRng;
use rand::{RngExt, SeedableRng};
use redis::{Cmd, Connection, RedisResult, cmd};

/// The average size of a key's values.
pub(super) const KEY_BYTES: u64 = 2000;
pub(super) const CLIENTS: u64 = 16;
/// A client's pause between two commands.
const PAUSE: Duration = Duration::from_millis(20);

/// Half of a value is random.
fn value(number: u64, bytes: usize) -> String {
    static NOISE: LazyLock<String> = LazyLock::new(|| {
        tests::seed::noise(8 << 20).iter().map(|byte| char::from(b'a' + byte % 26)).collect()
    });
    NOISE[(number * 104_729 % 8_000_009) as usize..][..bytes / 2].to_owned() + &"_".repeat(bytes / 2)
}

/// The command that creates a key, one that changes it but not its content, a read, and a part of its reply.
struct Commands {
    create: Cmd,
    write: Cmd,
    read: Cmd,
    expected: String,
}

fn commands(key: u64) -> Commands {
    let on = |name| cmd(name).arg(format!("key:{key}")).clone();
    let values = |bytes| Vec::from_iter((0..20).map(|place| value(key * 20 + place, bytes)));
    let numbered = |bytes| Vec::from_iter(values(bytes).into_iter().enumerate());
    let bytes = match key % 100 {
        0..10 => 200,
        10 | 11 => 50,
        14..20 => 16_000,
        20..40 => 100,
        _ => 968,
    };
    let expected = value(key * 20, bytes);
    let [create, write, read] = match key % 100 {
        0..5 => [on("HSET").arg(numbered(bytes)), on("HSET").arg((0, &expected)), on("HGET").arg(0)]
            .map(|c| c.clone()),
        5..10 => [on("RPUSH").arg(values(bytes)), on("LSET").arg((0, &expected)), on("LINDEX").arg(0)]
            .map(|c| c.clone()),
        10 => {
            [on("SADD").arg(values(bytes)), on("SADD").arg(&expected), &mut on("SMEMBERS")].map(|c| c.clone())
        }
        11 => [on("ZADD").arg(numbered(bytes)), on("ZINCRBY").arg((-1, &expected)), on("ZRANGE").arg((0, 0))]
            .map(|c| c.clone()),
        12 => {
            let add = on("XADD").arg(("MAXLEN", 1, "*", "field", &expected)).clone();
            [add.clone(), add, on("XRANGE").arg(("-", "+")).clone()]
        }
        13 => {
            let set = on("JSON.SET").arg(("$", format!(r#"{{"field":"{expected}"}}"#))).clone();
            [set.clone(), set, on("JSON.GET")]
        }
        _ => [on("SET").arg(&expected).clone(), on("SET").arg(&expected).clone(), on("GET")],
    };
    Commands { create, write, read, expected }
}

/// Writes all values of these keys.
pub(super) fn create(connection: &mut Connection, keys: impl Iterator<Item = u64>) {
    for keys in Vec::from_iter(keys).chunks(200) {
        let mut pipeline = redis::pipe();
        for key in keys {
            pipeline.add_command(commands(*key).create);
        }
        pipeline.exec(connection).unwrap();
    }
}

/// What the clients have seen.
#[derive(Default)]
pub(super) struct Seen {
    /// The time of each command, with its retries on other nodes.
    pub(super) waits: Vec<Duration>,
    pub(super) errors: u64,
}

/// Clients that send four reads for each write. Half of them go to 6 % of the keys.
pub(super) struct Clients {
    seen: Arc<Mutex<Seen>>,
    is_over: Arc<AtomicBool>,
    threads: Vec<JoinHandle<()>>,
}

impl Clients {
    pub(super) fn start(ports: &[u16], keys: u64) -> Self {
        let (seen, is_over) = (Arc::<Mutex<Seen>>::default(), Arc::<AtomicBool>::default());
        let spawn = |id| {
            let (ports, seen, is_over) = (ports.to_vec(), Arc::clone(&seen), Arc::clone(&is_over));
            thread::spawn(move || run(id, &ports, keys, &seen, &is_over))
        };
        Self { threads: (0..CLIENTS).map(spawn).collect(), seen, is_over }
    }

    pub(super) fn take(&self) -> Seen {
        std::mem::take(&mut self.seen.lock().unwrap())
    }

    pub(super) fn finish(self) {
        self.is_over.store(true, Ordering::Relaxed);
        self.threads.into_iter().for_each(|thread| thread.join().unwrap());
    }
}

fn run(id: u64, ports: &[u16], keys: u64, seen: &Mutex<Seen>, is_over: &AtomicBool) {
    let (mut rng, mut connection) = (SmallRng::seed_from_u64(id), None::<Connection>);
    let mut ports = ports.iter().cycle().skip(id as usize);
    let mut attempt = |command: &Cmd| -> RedisResult<redis::Value> {
        let connect = || redis::Client::open(("127.0.0.1", *ports.next().unwrap()))?.get_connection();
        let mut open = connection.take().map_or_else(connect, Ok)?;
        command.query(&mut open).inspect(|_| connection = Some(open))
    };
    let mut counted = 0;
    while !is_over.load(Ordering::Relaxed) {
        let key = (rng.random::<f64>().powi(4) * keys as f64) as u64;
        let (Commands { write, read, expected, .. }, choice) = (commands(key), rng.random_range(0..20));
        let command = match choice {
            0 => cmd("INCR").arg(format!("counter:{id}")).clone(),
            1..4 => write,
            _ => read,
        };
        let (began, mut errors) = (Instant::now(), 0);
        let reply = loop {
            match attempt(&command) {
                Ok(reply) => break reply,
                Err(error) => assert!(began.elapsed() < tests::cluster::WAIT_TIMEOUT, "key {key}: {error}"),
            }
            errors += 1;
            thread::sleep(PAUSE);
        };
        {
            let mut seen = seen.lock().unwrap();
            seen.waits.push(began.elapsed());
            seen.errors += errors;
        }
        if choice == 0 {
            let count: u64 = redis::from_redis_value(reply).unwrap();
            assert!((counted + 1..=counted + 1 + errors).contains(&count), "{count} follows {counted}");
            counted = count;
        } else {
            assert!(choice < 4 || format!("{reply:?}").contains(&expected), "key {key} is {reply:?}");
        }
        thread::sleep(PAUSE);
    }
}
