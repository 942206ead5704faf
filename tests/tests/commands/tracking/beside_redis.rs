//! Compares the invalidations of `CLIENT TRACKING` with a real Redis.

use rand::rngs::StdRng;
use rand::seq::IndexedRandom;
use rand::{RngExt, SeedableRng};
use tests::differential::server::RedisServer;
use tests::solo::Solo;
use tests::talk::StepRunner;

/// Scenarios, each starting with new connections and no data.
const CONVERSATIONS: &[&[&str]] = &[
    // Without options.
    &[
        "a: CLIENT TRACKING ON",
        "a: GET x",
        "b: SET x 1",
        "b: SET x 2",
        "a: GET x",
        "a: SET x 3",
        "a: MGET x y z",
        "b: MSET z 1 y 2 x 3 w 4",
        "a: GET x | GET y",
        "b: DEL x missing y",
        "a: EXISTS x y",
        "b: SET x 1 | SET x 2 | SET y 1",
        "a: STRLEN x",
        "b: RENAME x y",
        "a: MGET x y",
        "b: RENAME y x",
        "a: TTL x",
        "b: EXPIRE x 1000",
        "a: TTL x",
        "b: PERSIST x",
        "a: HGETALL h",
        "b: HSET h f 1",
        "a: HGET h f",
        "b: HDEL h missing",
        "b: HDEL h f",
        "a: SMEMBERS s | LRANGE l 0 -1 | ZSCORE z m",
        "b: SADD s m | RPUSH l e | ZADD zz 1 m | COPY s s2 | SINTERSTORE l s s2",
        "a: SELECT 1",
        "a: GET x",
        "b: SET x other",
        "a: GET x",
        "a: MOVE x 2",
        "a: CLIENT TRACKING OFF",
        "a: GET x",
        "b: SET x 5",
        "a: CLIENT TRACKING ON",
        "b: SET x 6",
    ],
    // Keys stay tracked when tracking is turned off and on again.
    &["a: CLIENT TRACKING ON", "a: GET x", "a: CLIENT TRACKING OFF", "a: CLIENT TRACKING ON", "b: SET x 1"],
    // Switching to `BCAST` drops earlier reads, and `RESET` turns tracking off.
    &[
        "a: CLIENT TRACKING ON",
        "a: GET x",
        "a: CLIENT TRACKING OFF",
        "a: CLIENT TRACKING ON BCAST PREFIX y",
        "b: SET x 1 | SET y 1",
        "a: RESET | HELLO 3",
        "b: SET x 1 | SET y 1",
        "a: CLIENT TRACKINGINFO",
    ],
    // Reads between writes, and the client's own writes.
    &[
        "a: CLIENT TRACKING ON",
        "a: SET x 1 | GET x | SET y 1 | GET y | SET z 1",
        "b: SET x 2 | SET y 2 | SET z 2",
        "a: GET x | SET x 3 | GET x",
        "b: SET x 4",
        "a: GET x | INCR x | INCR x | GET n | GET x | INCR n",
        "b: SET x 5 | SET n 5",
    ],
    // Transactions.
    &[
        "a: CLIENT TRACKING ON",
        "a: MULTI | SET x 1 | GET x | SET y 1 | EXEC",
        "b: SET x 2 | SET y 2",
        "a: MULTI | GET x | INCR x | GET n | INCR n | EXEC",
        "b: SET x 4 | SET n 5",
        "a: MULTI | GET x | GET y | EXEC",
        "b: MULTI | SET y 1 | SET x 1 | EXEC",
        "a: WATCH x | MULTI | GET y | SET z 1 | EXEC",
        "b: SET x 1 | SET y 1 | SET z 1",
        "a: WATCH x",
        "b: SET x 1",
        "a: MULTI | GET y | SET z 1 | EXEC",
        "a: MULTI | GET y | DISCARD",
        "b: SET y 1",
        "a: MULTI | CLIENT TRACKING OFF | GET x | EXEC",
        "b: SET x 1",
        "a: MULTI | GET y | CLIENT TRACKING ON | GET x | SET z 1 | EXEC",
        "b: SET x 1 | SET y 1",
    ],
    // Scripts that read their declared keys. Redis 7.0 tracks the declared keys, and Redis 7.2 the keys that are read.
    &[
        "a: CLIENT TRACKING ON",
        "a: EVAL 'return redis.call(\"MGET\", KEYS[1], KEYS[2])' 2 x y",
        "b: SET x 1 | SET y 1",
        "a: EVAL 'return redis.call(\"SET\", KEYS[1], 1)' 1 x",
        "b: SET x 1",
        "a: EVAL 'redis.call(\"SET\", KEYS[1], 2) return redis.call(\"GET\", KEYS[1])' 1 x",
        "b: SET x 1",
        "a: EVAL 'redis.call(\"GET\", KEYS[1]) return redis.call(\"INCR\", KEYS[1])' 1 x",
        "b: SET x 1",
        "a: EVAL_RO 'return redis.call(\"GET\", KEYS[1])' 1 x",
        "b: SET x 1",
        "a: MULTI | EVAL 'return redis.call(\"GET\", KEYS[1])' 1 x | SET y 1 | EXEC",
        "b: SET x 1 | SET y 1",
        "b: EVAL 'redis.call(\"SET\", KEYS[1], 1) redis.call(\"SET\", KEYS[2], 1)' 2 x y",
    ],
    // OPTIN and OPTOUT.
    &[
        "a: CLIENT CACHING YES",
        "a: CLIENT TRACKING ON OPTIN",
        "a: GET x",
        "b: SET x 1",
        "a: CLIENT CACHING YES",
        "a: CLIENT TRACKINGINFO",
        "a: GET x",
        "a: GET y",
        "b: SET x 1 | SET y 1",
        "a: CLIENT CACHING YES | GET x | GET y",
        "b: SET x 1 | SET y 1",
        "a: CLIENT CACHING YES | MULTI | GET x | GET y | EXEC | GET z",
        "b: SET x 1 | SET y 1 | SET z 1",
        "a: CLIENT CACHING YES | MULTI | GET x | SET y 2 | GET y | EXEC | GET z",
        "b: SET x 1 | SET y 1 | SET z 1",
        "a: CLIENT CACHING NO",
        "a: CLIENT CACHING maybe",
        "a: CLIENT CACHING YES | PING | GET x",
        "b: SET x 1",
        "a: MULTI | CLIENT CACHING YES | GET x | SET y 1 | EXEC",
        "b: SET x 1",
        "a: CLIENT TRACKING ON OPTOUT",
        "a: CLIENT TRACKING OFF",
        "a: CLIENT TRACKING ON OPTOUT",
        "a: GET x",
        "a: CLIENT CACHING NO",
        "a: CLIENT TRACKINGINFO",
        "a: GET y",
        "b: SET x 1 | SET y 1",
        "a: CLIENT CACHING YES",
        "a: CLIENT CACHING NO | MULTI | GET x | EXEC | GET y",
        "b: SET x 1 | SET y 1",
    ],
    // NOLOOP.
    &[
        "a: CLIENT TRACKING ON NOLOOP",
        "a: GET x | GET y",
        "a: SET x 1",
        "a: SET y 1",
        "a: CLIENT TRACKINGINFO",
    ],
    &[
        "a: CLIENT TRACKING ON NOLOOP",
        "a: GET x",
        "a: EVAL 'return redis.call(\"SET\", KEYS[1], 1)' 1 x",
        "a: GET x",
        "b: SET x 2",
    ],
    &[
        "a: CLIENT TRACKING ON NOLOOP",
        "a: GET y | MULTI | GET z | SET w 1 | EXEC",
        "b: SET y 1 | SET z 1",
        "c: CLIENT TRACKING ON BCAST NOLOOP PREFIX x",
        "c: SET x 1",
        "b: SET x 2",
        "c: MULTI | SET x1 1 | SET x2 2 | EXEC",
        "b: MULTI | SET x1 1 | SET x2 2 | SET y2 2 | EXEC",
        "c: EVAL 'redis.call(\"SET\", KEYS[1], 1)' 1 x",
        "c: WATCH y | MULTI | SET x3 1 | EXEC",
    ],
    // BCAST.
    &[
        "a: CLIENT TRACKING ON BCAST",
        "a: CLIENT TRACKINGINFO",
        "a: GET x",
        "b: SET x 1",
        "b: SET x 2",
        "b: MSET z 1 y 2 x 3",
        "b: DEL missing",
        "a: SET x 4",
        "c: CLIENT TRACKING ON BCAST PREFIX user: PREFIX order:",
        "c: CLIENT TRACKINGINFO",
        "b: SET user:1 a",
        "b: MULTI | SET user:2 a | SET user:1 a | SET order:1 b | SET user b | DEL user:2 | EXEC",
        "c: CLIENT TRACKING ON BCAST PREFIX other:",
        "b: SET other:1 a",
        "c: CLIENT TRACKING ON BCAST PREFIX use",
        "c: CLIENT TRACKING OFF",
        "b: SET user:1 a",
        "b: RENAME user:1 user:2",
    ],
    // `REDIRECT`, until the target disconnects.
    &[
        "r: PING",
        "a: CLIENT TRACKING ON REDIRECT {r}",
        "a: GET x",
        "b: SET x 1",
        "r: CLIENT TRACKING ON",
        "r: GET y",
        "a: GET x | GET y",
        "b: SET y 1 | SET x 1",
        "c: CLIENT TRACKING ON BCAST REDIRECT {r} PREFIX y",
        "b: SET y 1",
        "a: GET x",
        "r: QUIT",
        "b: SET x 1",
        "a: GET x",
        "b: SET x 1",
        "b: SET y 1",
        "a: CLIENT TRACKING OFF",
        "a: CLIENT TRACKING ON",
        "a: CLIENT TRACKINGINFO",
        "a: GET x",
        "b: SET x 1",
    ],
    // A RESP2 redirect target receives invalidations while it is subscribed.
    &[
        "s: HELLO 2",
        "a: CLIENT TRACKING ON REDIRECT {s}",
        "a: GET x | GET y",
        "b: SET x 1",
        "a: GET x",
        "s: SUBSCRIBE __redis__:invalidate",
        "b: SET x 2 | SET y 2",
        "a: GET x",
        "b: FLUSHALL",
        "c: CLIENT TRACKING ON BCAST REDIRECT {s} PREFIX x",
        "b: MSET x 1 x1 2",
        "s: UNSUBSCRIBE",
        "b: SET x 2",
    ],
    // RESP2 without a redirect gets no invalidations.
    &[
        "a: HELLO 2 | CLIENT TRACKING ON | GET x",
        "b: SET x 1",
        "a: CLIENT TRACKINGINFO | CLIENT GETREDIR",
        "a: HELLO 3 | GET x | GET y",
        "b: SET x 1",
        "a: HELLO 2",
        "b: SET y 1",
    ],
    // Flushes.
    &[
        "a: CLIENT TRACKING ON",
        "c: CLIENT TRACKING ON BCAST PREFIX x",
        "b: SET x 1 | SET y 1",
        "a: GET x | GET y",
        "b: FLUSHALL",
        "b: SET x 1",
        "a: GET x",
        "a: FLUSHDB",
        "b: FLUSHDB",
        "b: SELECT 1 | SET x 1 | SET y 1 | FLUSHDB",
    ],
    // Invalid and conflicting options.
    &[
        "a: CLIENT TRACKING",
        "a: CLIENT TRACKING maybe",
        "a: CLIENT TRACKING ON nonsense",
        "a: CLIENT TRACKING ON PREFIX",
        "a: CLIENT TRACKING ON PREFIX x",
        "a: CLIENT TRACKING ON REDIRECT",
        "a: CLIENT TRACKING ON REDIRECT x",
        "a: CLIENT TRACKING ON REDIRECT 99999",
        "a: CLIENT TRACKING ON REDIRECT -1",
        "a: CLIENT TRACKING ON REDIRECT {a} REDIRECT {a}",
        "a: CLIENT TRACKING ON BCAST OPTIN",
        "a: CLIENT TRACKING ON BCAST OPTOUT",
        "a: CLIENT TRACKING ON OPTIN OPTOUT",
        "a: CLIENT TRACKING ON BCAST PREFIX user PREFIX user:1",
        "a: CLIENT TRACKINGINFO",
        "a: CLIENT TRACKING OFF BCAST PREFIX x",
        "a: CLIENT TRACKING ON BCAST PREFIX user",
        "a: CLIENT TRACKING ON",
        "a: CLIENT TRACKING ON BCAST PREFIX us",
        "a: CLIENT TRACKING ON BCAST PREFIX user",
        "a: CLIENT TRACKING ON BCAST PREFIX order",
        "a: CLIENT TRACKINGINFO",
        "a: CLIENT TRACKING OFF",
        "a: CLIENT TRACKING ON NOLOOP OPTIN",
        "a: CLIENT TRACKING ON OPTOUT",
        "a: CLIENT TRACKING ON BCAST",
        "a: CLIENT TRACKINGINFO x",
        "a: CLIENT GETREDIR x",
        "a: CLIENT CACHING",
        "a: CLIENT GETREDIR",
        "b: CLIENT GETREDIR",
        "b: CLIENT CACHING YES",
    ],
];

struct Both {
    redis: RedisServer,
    ours: Solo,
}

impl Both {
    fn start() -> Self {
        Self { redis: RedisServer::start_with_port(), ours: Solo::start(&[]) }
    }

    /// Runs the steps on both sides with new connections. Returns the first difference.
    fn play(&self, steps: &[impl AsRef<str>]) -> Option<String> {
        let (mut theirs, mut ours) = (StepRunner::with(self.redis.port()), StepRunner::with(self.ours.port));
        for talk in [&mut theirs, &mut ours] {
            talk.play("x: FLUSHALL");
        }
        for (number, step) in steps.iter().enumerate() {
            let (expected, got) = (theirs.play(step.as_ref()), ours.play(step.as_ref()));
            if expected != got {
                let before: Vec<&str> = steps[..=number].iter().map(AsRef::as_ref).collect();
                return Some(format!("{before:#?}\nredis: {expected:#?}\nours: {got:#?}"));
            }
        }
        None
    }
}

#[test]
fn invalidations_match_redis() {
    let both = Both::start();
    let differences: Vec<String> = CONVERSATIONS.iter().filter_map(|steps| both.play(steps)).collect();
    assert!(differences.is_empty(), "{}", differences.join("\n\n"));
}

/// Commands for random scenarios. `NOLOOP` is excluded, because with it Redis drops keys that should stay tracked.
const MOVES: &[&str] = &[
    "CLIENT TRACKING ON",
    "CLIENT TRACKING ON",
    "CLIENT TRACKING OFF",
    "CLIENT TRACKING ON BCAST PREFIX x",
    "CLIENT TRACKING ON OPTIN",
    "CLIENT CACHING YES",
    "GET x",
    "GET x",
    "GET x",
    "MGET x y",
    "TTL x",
    "EXISTS h x",
    "HGET h f",
    "LLEN l",
    "SCARD s",
    "ZCARD z",
    "SET x 1",
    "SET x 1 NX",
    "SETNX y 1",
    "SET y 1 EX 1000",
    "GETEX y PERSIST",
    "GETDEL y",
    "INCR x",
    "APPEND y 1",
    "SETRANGE y 0 ''",
    "SETBIT y 1 0",
    "MSET x 1 y 2",
    "MSETNX x 1 y 2",
    "DEL x",
    "UNLINK y h",
    "EXPIRE x 1000",
    "PERSIST x",
    "PERSIST y",
    "EXPIRE h 0",
    "RENAME x y",
    "RENAMENX y x",
    "COPY x y REPLACE",
    "HSET h f 1",
    "HSET h f 1",
    "HINCRBY h f 0",
    "HDEL h f",
    "HDEL h none",
    "RPUSH l e e",
    "LPOP l",
    "LTRIM l 0 -1",
    "LSET l 0 e",
    "LREM l 0 none",
    "RPOPLPUSH l l",
    "SADD s m",
    "SREM s m",
    "SREM s none",
    "SMOVE s t m",
    "SUNIONSTORE s t none",
    "ZADD z 1 m",
    "ZADD z 1 m",
    "ZINCRBY z 0 m",
    "ZPOPMIN z",
    "ZREMRANGEBYRANK z 5 9",
    "ZRANGESTORE z z2 0 -1",
    "SORT l ALPHA STORE l2",
    "MULTI | GET x | SET x 1 | GET x | EXEC",
    "MULTI | GET x | GET y | EXEC",
    "SET y 1 | GET y | SET x 1 | GET x",
    "FLUSHDB",
];

#[test]
#[ignore = "make test-all: slow"]
fn random_command_sequences_invalidate_as_in_redis() {
    const CASES: u64 = 150;
    let both = Both::start();
    for seed in 0..CASES {
        let mut random = StdRng::seed_from_u64(seed);
        let mut steps = Vec::new();
        for _ in 0..random.random_range(5..40) {
            let (who, what) = (["a", "b", "c"].choose(&mut random), MOVES.choose(&mut random));
            steps.push(format!("{}: {}", who.unwrap(), what.unwrap()));
        }
        if let Some(difference) = both.play(&steps) {
            panic!("seed {seed}: {difference}");
        }
    }
}

#[test]
#[ignore = "make test-all: slow"]
fn expired_key_is_invalidated_without_being_accessed() {
    let both = Both::start();
    for port in [both.redis.port(), both.ours.port] {
        let mut talk = StepRunner::with(port);
        talk.play("a: CLIENT TRACKING ON");
        talk.play("b: CLIENT TRACKING ON BCAST");
        for round in 0..3 {
            // The key is tracked only if it is read before it expires.
            talk.play("a: SET x 1 PX 1000");
            talk.play("a: GET x");
            assert_eq!(format!("{:?}", talk.hear("a")), ">[\"invalidate\", [\"x\"]]", "{round}");
            assert_eq!(format!("{:?}", talk.hear("b")), ">[\"invalidate\", [\"x\"]]", "{round}");
        }
    }
}

#[test]
fn tracking_statistics_and_client_flags_match_redis() {
    let both = Both::start();
    let steps =
        ["a: CLIENT TRACKING ON", "r: PING", "b: CLIENT TRACKING ON REDIRECT {r}", "a: MGET x y", "b: GET x"];
    let more = ["c: CLIENT TRACKING ON BCAST PREFIX x PREFIX y", "r: QUIT", "d: SET x 1", "d: GET y"];
    assert_eq!(both.play(&[&steps[..], &more].concat()), None);
    let said = |port: u16| {
        let mut talk = StepRunner::with(port);
        // Redis keeps the table entries of closed connections until a flush.
        talk.play("d: FLUSHALL");
        steps.iter().chain(&more).for_each(|step| drop(talk.play(step)));
        let info = talk.play("d: INFO everything").concat();
        let counts = info.split("\\r\\n").filter(|line| line.starts_with("tracking_")).map(str::to_owned);
        let shown = ["a", "b", "c"].map(|name| {
            let line = talk.play(&format!("{name}: CLIENT INFO")).concat();
            let fields = line.split(' ').filter(|field| field.starts_with("flags=") || *field == "redir=0");
            fields.collect::<Vec<_>>().join(" ")
        });
        (counts.collect::<Vec<_>>(), shown)
    };
    assert_eq!(said(both.redis.port()), said(both.ours.port));
}
