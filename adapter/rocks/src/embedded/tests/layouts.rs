//! Random commands across every packing and page threshold. Replicas with different cache sizes must match the
//! in-memory storage in replies and content.

use std::path::Path;

use adapter_api::batch::{Batch, CommandBuffer};
use adapter_api::snapshot::Origin;
use adapter_api::{Adapter, Reply, Run};
use adapter_commands::command::random::SeededRng;
use adapter_memory::MemoryAdapter;
use bytes::Bytes;
use conf::Storage;

use super::{MIB, copy_of, position, setup, wait};
use crate::embedded::EmbeddedAdapter;

/// The last cluster version with the old layout, and the first with the new one.
pub(super) const OLD: u16 = 4;
pub(super) const NEW: u16 = 5;

pub(super) fn run_of(index: u64, version: u16, calls: &[String]) -> Run {
    let mut commands = CommandBuffer::default();
    for call in calls {
        commands.push_in(Some(0), &call.split(' ').map(str::as_bytes).collect::<Vec<_>>());
    }
    let batch = Batch::new(index, index, [&commands]).at_revision(index).at_version(version);
    Run { batches: vec![batch], position: position(index) }
}

pub(super) fn read(adapter: &dyn Adapter, call: &str) -> Reply {
    let args = call.split(' ').map(|arg| Bytes::copy_from_slice(arg.as_bytes())).collect();
    wait(adapter.read(0, args, 0)).reply
}

fn open(dir: &Path, record_cache_bytes: usize) -> EmbeddedAdapter {
    EmbeddedAdapter::open(dir, &Storage { record_cache_bytes, ..setup().storage }, false).unwrap()
}

/// Draws commands. Key `n` draws from `SPANS[n]` names, so its size wanders around one of the thresholds.
struct Commands(SeededRng);

const SPANS: [u64; 5] = [12, 100, 200, 800, 6000];

impl Commands {
    fn below(&mut self, bound: u64) -> u64 {
        self.0.below(bound)
    }

    /// Mostly short. Sets of keys 0 and 3 get integers, and larger collections some names longer than a page.
    fn name(key: usize, number: u64) -> String {
        match (key, number % 97) {
            (0 | 3, _) if number != 7 => (number as i64 - 5).to_string(),
            (2 | 4, 0) => format!("{}{number}", "long".repeat(700)),
            (4, 1..9) => format!("{}{number}", "prefix".repeat(20)),
            _ => format!("m{number}"),
        }
    }

    /// A few names, or a long stretch.
    fn names(&mut self, key: usize) -> Vec<String> {
        let span = SPANS[key];
        let count = if self.below(6) == 0 { 1 + self.below(span) } else { 1 + self.below(3) };
        let first = self.below(span);
        (0..count).map(|n| Self::name(key, (first + n) % span)).collect()
    }

    fn write(&mut self) -> String {
        let key = self.below(5) as usize;
        let (names, span) = (self.names(key), SPANS[key]);
        let (all, some, few) = (names.join(" "), self.below(span), self.below(8));
        let value =
            "v".repeat([1, 64, 65, 3000][if self.below(30) == 0 { self.below(4) } else { 0 } as usize]);
        let mut each = |make: &dyn Fn(&str, u64) -> String| {
            names.iter().map(|name| make(name, self.0.below(span))).collect::<Vec<_>>().join(" ")
        };
        let (fields, scored) =
            (each(&|name, _| format!("{name} {value}")), each(&|name, n| format!("{n} {name}")));
        let tied = each(&|name, _| format!("0 {name}"));
        let kind = ["h", "s", "z", "t", "l"][self.below(5) as usize];
        match self.below(26) {
            0..3 => format!("HSET h{key} {fields}"),
            3..5 => format!("HDEL h{key} {all}"),
            5 => format!("HPEXPIRE h{key} {} FIELDS {} {all}", 1 + some % 40, names.len()),
            6..8 => format!("SADD s{key} {all}"),
            8..10 => format!("SREM s{key} {all}"),
            10 => format!("SPOP s{key} {few}"),
            11..14 => format!("ZADD z{key} {scored}"),
            14 => format!("ZREM z{key} {all}"),
            15 => format!("ZPOPMIN z{key} {few}"),
            16 => format!("ZREMRANGEBYRANK z{key} {} {some}", self.below(span) / 2),
            17 => format!("ZREMRANGEBYSCORE z{key} {} +inf", some * 2),
            18 => format!("ZADD t{key} {tied}"),
            19 => format!("ZREM t{key} {all}"),
            20 => format!("RPUSH l{key} {all}"),
            21 => format!("LPOP l{key} {some}"),
            22 => format!("LTRIM l{key} {few} {some}"),
            23 if few < 4 => format!("COPY {kind}{key} {kind}{} REPLACE", self.below(5)),
            23 => format!("RENAME {kind}{key} {kind}{}", self.below(5)),
            24 => format!("PEXPIRE {kind}{key} {}", 1 + some),
            _ => format!("SUNIONSTORE s{key} s0 s{}", self.below(4)),
        }
    }

    fn read(&mut self) -> String {
        let key = self.below(5) as usize;
        let span = SPANS[key];
        let (one, other, few) = (self.below(span), self.below(span), self.below(12));
        let (name, end) = (Self::name(key, one), Self::name(key, other));
        let cursor = if few < 6 { 0 } else { self.below(1 << 48) };
        let open = if few % 2 == 0 { ("(", "(") } else { ("", "[") };
        match self.below(17) {
            0 => format!("HGETALL h{key}"),
            1 => format!("HSCAN h{key} {cursor} COUNT 5"),
            2 => format!("HMGET h{key} {name} {end}"),
            3 => format!("HLEN h{key}"),
            4 => format!("SMEMBERS s{key}"),
            5 => format!("SSCAN s{key} {cursor}"),
            6 => format!("SINTER s{key} s{}", few % 5),
            7 => format!("ZRANK z{key} {name}"),
            8 => format!("ZRANGE z{key} {one} {} WITHSCORES", one + few),
            9 => format!("ZREVRANGE z{key} {} {other}", one / 4),
            10 => format!("ZCOUNT z{key} {}{} {}{other}", open.0, one / 2, open.0),
            11 => format!("ZRANGEBYSCORE z{key} {} {other} LIMIT {} {few}", one / 3, one / 8),
            12 => format!("ZREVRANGEBYSCORE z{key} +inf {}{} LIMIT {} {few}", open.0, one / 3, other / 8),
            13 => format!("ZLEXCOUNT t{key} {}{name} {}{end}", open.1, open.1),
            14 => format!("ZREVRANGEBYLEX t{key} + {}{name} LIMIT {} {few}", open.1, other / 8),
            15 => format!("ZSCAN z{key} {cursor}"),
            _ => format!("LRANGE l{key} {few} {one}"),
        }
    }
}

/// Applies `runs` runs, the first `old` of them before finalization.
fn play(seed: u64, runs: u64, old: u64) {
    let dirs = [(); 2].map(|()| tempfile::tempdir().unwrap());
    let (memory, mut commands) = (MemoryAdapter::new(), Commands(SeededRng::new(seed)));
    let replicas = [open(dirs[0].path(), MIB), open(dirs[1].path(), 256 * MIB)];
    let mut log = Vec::new();
    for index in 1..=runs {
        let mut calls: Vec<_> = (0..=commands.below(5)).map(|_| commands.write()).collect();
        calls.push(commands.read());
        let mut run = run_of(index, if index <= old { OLD } else { NEW }, &calls);
        if index % 7 == 0 {
            let due = adapter_commands::command::expire_due(&wait(memory.due_keys(index, 100)).unwrap());
            run.batches
                .push(Batch::new(index, 0, [&due]).at_revision(index).at_version(run.batches[0].version()));
        }
        let expected = wait(memory.apply(run.clone())).unwrap();
        let reads = [(); 4].map(|()| commands.read());
        for replica in &replicas {
            let replies = wait(replica.apply(run.clone())).unwrap();
            assert_eq!(replies.concat().len(), expected.concat().len());
            for (at, (found, wanted)) in replies.concat().iter().zip(expected.concat()).enumerate() {
                let call = calls.get(at).map_or("expiry", String::as_str);
                let [found, wanted] = [found, &wanted].map(|reply| format!("{reply:?}"));
                assert!(
                    found == wanted,
                    "seed {seed}, run {index}: {call:.80}: {found:.200}, not {wanted:.200}"
                );
            }
            for call in &reads {
                assert!(read(replica, call) == read(&memory, call), "seed {seed}, run {index}: {call:.80}");
            }
        }
        log.push(run);
        if index % 150 == 0 {
            wait(replicas[0].flush()).unwrap();
        }
    }
    let expected = wait(memory.digest()).unwrap();

    // Simulate a crash: reopen a copy of the files and replay the rest of the log.
    replicas[0].store().keep_files();
    let crashed = copy_of(dirs[0].path());
    let restarted = open(crashed.path(), 8 * MIB);
    for run in &log[restarted.applied().position.index as usize..] {
        wait(restarted.apply(run.clone())).unwrap();
    }

    let mut stream = Vec::new();
    replicas[1].snapshot().unwrap().write(Origin::anywhere(), &mut stream).unwrap();
    let dir = tempfile::tempdir().unwrap();
    let loaded: [&dyn Adapter; 2] = [&open(dir.path(), MIB), &MemoryAdapter::new()];
    for adapter in loaded {
        wait(adapter.install(Box::new(std::io::Cursor::new(stream.clone())))).unwrap();
    }
    for adapter in [&replicas[0], &replicas[1], &restarted, loaded[0], loaded[1]] {
        assert_eq!(wait(adapter.digest()).unwrap(), expected, "seed {seed}");
    }
}

fn seed() -> u64 {
    std::env::var("PROPTEST_RNG_SEED").ok().and_then(|seed| seed.parse().ok()).unwrap_or(1)
}

#[test]
#[ignore = "make test-all: slow"]
fn replicas_agree_in_the_extended_format() {
    play(seed(), 500, 0);
}

#[test]
#[ignore = "make test-all: slow"]
fn replicas_agree_across_finalization() {
    play(seed().wrapping_add(1), 700, 300);
}
