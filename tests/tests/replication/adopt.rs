//! `RAFT.CLUSTER INIT ADOPT`: a cluster takes over the data of a standalone Kiwi.

mod guards;
mod kiwi_faults;
pub(crate) mod live;
mod relay;
pub(crate) mod writers;

use std::collections::{BTreeMap, BTreeSet};
use std::thread::{JoinHandle, sleep, spawn};
use std::time::Duration;

use nix::sys::signal::Signal;
use redis::{Connection, Value, cmd};
use tests::ask::wait_for;
use tests::cluster::Cluster;
use tests::engine::{self, Engine};
use tests::process;

type Bytes = Vec<u8>;

/// Far in the future, Unix milliseconds.
const DEADLINE: u64 = 4_000_000_000_123;

/// The data loaded into the standalone Kiwi.
#[derive(Default)]
struct Content {
    strings: BTreeMap<Bytes, Bytes>,
    hashes: BTreeMap<Bytes, BTreeMap<Bytes, Bytes>>,
    lists: BTreeMap<Bytes, Vec<Bytes>>,
    sets: BTreeMap<Bytes, BTreeSet<Bytes>>,
    zsets: BTreeMap<Bytes, BTreeMap<Bytes, f64>>,
    /// The keys that expire at [`DEADLINE`].
    deadlines: BTreeSet<Bytes>,
}

fn nasty() -> Vec<Bytes> {
    let all: Bytes = (0..=255).collect();
    vec![
        b"plain".to_vec(),
        b"\r\n".to_vec(),
        b"\xff\xfe".to_vec(),
        b"a*?[]\\".to_vec(),
        all,
        b"nul\0".to_vec(),
    ]
}

fn numbered(what: &str, count: usize) -> impl Iterator<Item = Bytes> {
    let what = what.to_owned();
    (0..count).map(move |number| format!("{what}{number:06}").into_bytes())
}

impl Content {
    /// Keys of every type, including binary, empty and large values.
    fn of_all_kinds() -> Self {
        let mut content = Self::many_strings(1000);
        for key in nasty() {
            content.strings.insert([&b"s:"[..], &key].concat(), key);
        }
        content.strings.insert(Bytes::new(), b"of the empty key".to_vec());
        content.strings.insert(b"empty".to_vec(), Bytes::new());
        content.strings.insert(b"long".to_vec(), (0..3_000_000_u32).map(|n| (n % 251) as u8).collect());
        let pairs = nasty().into_iter().map(|field| (field.clone(), field.into_iter().rev().collect()));
        content.hashes.insert(b"hash\xff".to_vec(), pairs.collect());
        content.hashes.insert(b"big hash".to_vec(), numbered("f", 5000).zip(numbered("v", 5000)).collect());
        content.lists.insert(b"list".to_vec(), nasty().into_iter().chain(nasty()).collect());
        content.lists.insert(b"big list".to_vec(), numbered("e", 5000).collect());
        content.lists.insert(b"heavy list".to_vec(), numbered("x", 30).map(|e| e.repeat(30_000)).collect());
        content.sets.insert(b"set".to_vec(), nasty().into_iter().collect());
        content.sets.insert(b"big set".to_vec(), numbered("m", 5000).collect());
        let scores = [-1e300, -0.5, 0.0, 0.1, 5e-324, f64::MAX];
        content.zsets.insert(b"zset".to_vec(), nasty().into_iter().zip(scores).collect());
        let scored = numbered("z", 5000).zip((0..).map(|n| f64::from(n) / 3.0));
        content.zsets.insert(b"big zset".to_vec(), scored.collect());
        let tied = numbered("t", 3000).zip([-0.0, 0.0, 7.5].into_iter().cycle());
        content.zsets.insert(b"tied zset".to_vec(), tied.collect());
        content.deadlines = ["empty", "list", "zset", "s:plain"].map(|key| key.as_bytes().to_vec()).into();
        content
    }

    fn many_strings(count: usize) -> Self {
        let strings = numbered("key:", count).map(|key| (key.clone(), key.repeat(3))).collect();
        Self { strings, ..Self::default() }
    }

    fn keys(&self) -> usize {
        self.strings.len() + self.hashes.len() + self.lists.len() + self.sets.len() + self.zsets.len()
    }

    /// Loads the content into a Kiwi, avoiding the commands that Kiwi gets wrong.
    fn put(&self, kiwi: &mut Connection) {
        let (short, long): (Vec<_>, Vec<_>) = self.strings.iter().partition(|(_, value)| value.len() < 1000);
        for pairs in short.chunks(500).chain(long.chunks(1)) {
            cmd("MSET").arg(pairs).exec(kiwi).unwrap();
        }
        for (key, fields) in &self.hashes {
            for part in fields.iter().collect::<Vec<_>>().chunks(500) {
                cmd("HMSET").arg(key).arg(part).exec(kiwi).unwrap();
            }
        }
        for (key, elements) in &self.lists {
            for part in elements.chunks(if elements[0].len() > 1000 { 1 } else { 500 }) {
                let () = cmd("RPUSH").arg(key).arg(part).query(kiwi).unwrap();
            }
        }
        for (key, members) in &self.sets {
            for part in members.iter().collect::<Vec<_>>().chunks(if members.len() > 100 { 500 } else { 1 }) {
                let () = cmd("SADD").arg(key).arg(part).query(kiwi).unwrap();
            }
        }
        for (key, members) in &self.zsets {
            for part in members.iter().collect::<Vec<_>>().chunks(500) {
                let scored = part.iter().map(|(member, score)| (format!("{score:e}"), *member));
                cmd("ZADD").arg(key).arg(Vec::from_iter(scored)).exec(kiwi).unwrap();
            }
        }
        for key in &self.deadlines {
            let () = cmd("PEXPIREAT").arg(key).arg(DEADLINE).query(kiwi).unwrap();
        }
    }

    /// Asserts that a node holds exactly this content.
    fn check(&self, node: &mut Connection) {
        let keys: usize = cmd("DBSIZE").query(node).unwrap();
        assert_eq!(keys, self.keys());
        for pairs in self.strings.iter().collect::<Vec<_>>().chunks(500) {
            let found: Vec<Option<Bytes>> =
                cmd("MGET").arg(pairs.iter().map(|(key, _)| *key).collect::<Vec<_>>()).query(node).unwrap();
            for ((key, value), found) in pairs.iter().zip(found) {
                assert!(found.as_ref() == Some(value), "{}", key.escape_ascii());
            }
        }
        for (key, fields) in &self.hashes {
            let found: BTreeMap<Bytes, Bytes> = cmd("HGETALL").arg(key).query(node).unwrap();
            assert!(found == *fields, "{}", key.escape_ascii());
        }
        for (key, elements) in &self.lists {
            let found: Vec<Bytes> = cmd("LRANGE").arg(key).arg(0).arg(-1).query(node).unwrap();
            assert!(found == *elements, "{}", key.escape_ascii());
        }
        for (key, members) in &self.sets {
            let found: BTreeSet<Bytes> = cmd("SMEMBERS").arg(key).query(node).unwrap();
            assert!(found == *members, "{}", key.escape_ascii());
        }
        for (key, members) in &self.zsets {
            let found: Vec<(Bytes, f64)> =
                cmd("ZRANGE").arg(key).arg(0).arg(-1).arg("WITHSCORES").query(node).unwrap();
            assert!(found.into_iter().collect::<BTreeMap<_, _>>() == *members, "{}", key.escape_ascii());
        }
        for key in self.strings.keys().chain(self.lists.keys()).chain(self.zsets.keys()).take(2000) {
            let found: i64 = cmd("PEXPIRETIME").arg(key).query(node).unwrap();
            let is_right = if self.deadlines.contains(key) {
                // Kiwi reports a relative TTL, so the adopted deadline is off by the read latency.
                (found - DEADLINE as i64).abs() < 5000
            } else {
                found == -1
            };
            assert!(is_right, "{} {found}", key.escape_ascii());
        }
    }
}

/// Three nodes; the first one's Kiwi has data.
struct Nodes {
    cluster: Cluster,
}

impl Nodes {
    fn start(engine: Engine, content: &Content) -> Self {
        Self::with_failpoint(engine, content, None)
    }

    /// The first node stops at `step`.
    fn with_failpoint(engine: Engine, content: &Content, step: Option<&str>) -> Self {
        let settings = [("storage.timeout", "4s"), ("storage.keep_values", "0")];
        let mut cluster = Cluster::prepare(&[engine; 3], &settings);
        cluster.kiwi_mut(0).launch();
        content.put(&mut cluster.kiwi(0).connect());
        cluster.nodes[0].stop_at = step.map(str::to_owned);
        cluster.launch_all();
        cluster.wait_for_storage(0, "not adopted yet");
        Self { cluster }
    }

    /// Starts the adoption on the first node, in the background.
    fn adopt(&self) -> JoinHandle<Result<String, String>> {
        let mut node = self.cluster.connect(0);
        node.set_read_timeout(Some(Duration::from_secs(120))).unwrap();
        spawn(move || {
            cmd("RAFT.CLUSTER").arg("INIT").arg("ADOPT").query(&mut node).map_err(|error| error.to_string())
        })
    }

    /// Asserts that every node holds `content`.
    fn check(&self, content: &Content) {
        self.cluster.settle();
        for index in 0..3 {
            content.check(&mut self.cluster.connect(index));
        }
        self.cluster.assert_equal_digests();
    }
}

fn ask(connection: &mut Connection, words: &[&str]) -> Result<Value, String> {
    cmd(words[0]).arg(&words[1..]).query(connection).map_err(|error| error.to_string())
}

#[test]
#[ignore = "make test-all: slow"]
fn a_cluster_adopts_the_data_of_a_standalone_kiwi() {
    engine::on_each_kiwi(adopt_all_kinds);
}

fn adopt_all_kinds(engine: Engine) {
    let mut content = Content::of_all_kinds();
    let nodes = Nodes::start(engine, &content);
    let () =
        cmd("PSETEX").arg("soon gone").arg(700).arg("v").query(&mut nodes.cluster.kiwi(0).connect()).unwrap();
    let mut first = nodes.cluster.connect(0);
    let again = ask(&mut first, &["RAFT.CLUSTER", "INIT"]).unwrap_err();
    assert!(again.contains("Already cluster member"), "{again}");
    let adopting = nodes.adopt();
    assert_eq!(ask(&mut nodes.cluster.connect(2), &["PING"]), Ok(Value::SimpleString("PONG".to_owned())));
    let answer = adopting.join().unwrap().unwrap();
    let id = nodes.cluster.status(0).unwrap().cluster_id;
    assert_eq!(answer, format!("OK {id}"));
    sleep(Duration::from_millis(700));
    nodes.check(&content);
    let mut kiwi = nodes.cluster.kiwi(0).connect();
    assert_eq!(ask(&mut kiwi, &["PTTL", "zset"]), Ok(Value::Int(-1)), "the deadline is the index's");
    assert_eq!(ask(&mut kiwi, &["LLEN", "big list"]), Ok(Value::Int(5000)));
    assert_eq!(ask(&mut kiwi, &["EXISTS", "__raft_proxy__:mark:0"]), Ok(Value::Int(1)));
    assert_eq!(ask(&mut kiwi, &["EXISTS", "__raft_proxy__:adopted"]), Ok(Value::Int(0)));
    nodes.cluster.wait_for_status(0, "the first snapshot", |status| status.snapshot > 0);
    let again = nodes.adopt().join().unwrap().unwrap_err();
    assert!(again.contains("already belongs to this node"), "{again}");
    content.strings.insert(b"new".to_vec(), b"one".to_vec());
    assert!(ask(&mut first, &["SET", "new", "one"]).is_ok());
    nodes.check(&content);
}

/// Strings, and a collection of each type that takes several requests to write.
fn content_of_several_flushes() -> Content {
    let mut content = Content::many_strings(5000);
    content.hashes.insert(b"hash".to_vec(), numbered("f", 3000).zip(numbered("v", 3000)).collect());
    content.lists.insert(b"list".to_vec(), numbered("e", 5000).collect());
    content.sets.insert(b"set".to_vec(), numbered("m", 3000).collect());
    content.deadlines.insert(b"list".to_vec());
    content
}

fn assert_whole(content: &Content, kiwi: &mut Connection) {
    let sample: Vec<&Bytes> = content.strings.keys().step_by(10).collect();
    let values: Vec<Option<Bytes>> = cmd("MGET").arg(&sample).query(kiwi).unwrap();
    assert_eq!(values.iter().flatten().count(), sample.len());
    for (command, len) in [(["HLEN", "hash"], 3000), (["LLEN", "list"], 5000), (["SCARD", "set"], 3000)] {
        assert_eq!(ask(kiwi, &command), Ok(Value::Int(len)), "{command:?}");
    }
}

#[test]
#[ignore = "make test-all: slow"]
fn the_adopted_kiwi_keeps_all_its_data_throughout() {
    engine::on_each_kiwi(|engine| {
        let mut content = content_of_several_flushes();
        // Until this step Kiwi is only read, and a direct client would prevent the switch.
        let nodes = Nodes::with_failpoint(engine, &content, Some("adoption-copied"));
        let (cluster, adopting) = (&nodes.cluster, nodes.adopt());
        wait_for("the end of the copy", || process::hangs(cluster.pid(0)));
        let mut kiwi = cluster.kiwi(0).connect();
        cluster.signal(0, Signal::SIGCONT);
        while !adopting.is_finished() || cluster.backend(0, "pending_changes") != "0" {
            assert_whole(&content, &mut kiwi);
        }
        adopting.join().unwrap().unwrap();
        assert_whole(&content, &mut kiwi);
        assert_eq!(cluster.kiwi(0).cost("flushall").unwrap_or(0), 0);

        // Later writes modify the adopted values in Kiwi.
        let mut client = cluster.connect(0);
        for command in [&["LPOP", "list"][..], &["HDEL", "hash", "f000000"], &["SREM", "set", "m000000"]] {
            ask(&mut client, command).unwrap();
        }
        content.lists.get_mut(&b"list"[..]).unwrap().remove(0);
        content.hashes.get_mut(&b"hash"[..]).unwrap().pop_first();
        content.sets.get_mut(&b"set"[..]).unwrap().pop_first();
        nodes.check(&content);
        assert_eq!(ask(&mut kiwi, &["LINDEX", "list", "0"]), Ok(Value::BulkString(b"e000001".to_vec())));
        assert_eq!(ask(&mut kiwi, &["PTTL", "list"]), Ok(Value::Int(-1)));
        assert_eq!(ask(&mut kiwi, &["HLEN", "hash"]), Ok(Value::Int(2999)));
        assert_eq!(ask(&mut kiwi, &["SCARD", "set"]), Ok(Value::Int(2999)));
    });
}

#[test]
#[ignore = "make test-all: slow"]
fn a_crash_while_kiwi_is_taken_over_loses_nothing() {
    engine::on_each_kiwi(|engine| {
        let content = content_of_several_flushes();
        for step in ["adoption-placed", "adoption-marked"] {
            let mut cluster = Cluster::prepare(&[engine], &engine::ALL_ON_KIWI);
            cluster.kiwi_mut(0).launch();
            content.put(&mut cluster.kiwi(0).connect());
            cluster.nodes[0].stop_at = Some(step.to_owned());
            cluster.launch_all();
            let mut nodes = Nodes { cluster };
            let _cut_off = nodes.adopt();
            wait_for("the node stops at its step", || process::hangs(nodes.cluster.pid(0)));
            nodes.cluster.kill(0);
            assert_whole(&content, &mut nodes.cluster.kiwi(0).connect());
            nodes.cluster.nodes[0].stop_at = None;
            nodes.cluster.launch(0);
            wait_for("the data is open", || ask(&mut nodes.cluster.connect(0), &["DBSIZE"]).is_ok());
            nodes.cluster.settle();
            content.check(&mut nodes.cluster.connect(0));
            assert_whole(&content, &mut nodes.cluster.kiwi(0).connect());
        }
    });
}

#[test]
#[ignore = "make test-all: slow"]
fn lists_are_readable_as_soon_as_the_adoption_ends() {
    let mut content = Content::default();
    content.lists.extend(numbered("list", 100).map(|key| (key, numbered("e", 500).collect())));
    let mut cluster = Cluster::prepare(&[Engine::StandIn], &engine::ALL_ON_KIWI);
    cluster.kiwi_mut(0).launch();
    content.put(&mut cluster.kiwi(0).connect());
    cluster.launch_all();
    let nodes = Nodes { cluster };
    nodes.adopt().join().unwrap().unwrap();
    for key in content.lists.keys() {
        let first = redis::cmd("LINDEX").arg(key).arg(0).query(&mut nodes.cluster.connect(0));
        assert_eq!(first, Ok("e000000".to_owned()));
    }
}

#[test]
#[ignore = "make test-all: slow"]
fn large_sets_and_sorted_sets_are_adopted_in_few_passes() {
    const MEMBERS: usize = 25_000;
    let mut content = Content::default();
    content.sets.insert(b"set".to_vec(), numbered("m", MEMBERS).collect());
    content.zsets.insert(b"zset".to_vec(), numbered("z", MEMBERS).zip((0..).map(f64::from)).collect());
    let mut cluster = Cluster::prepare(&[Engine::StandIn], &[]);
    cluster.kiwi_mut(0).launch();
    content.put(&mut cluster.kiwi(0).connect());
    cluster.launch_all();
    let nodes = Nodes { cluster };
    nodes.adopt().join().unwrap().unwrap();
    content.check(&mut nodes.cluster.connect(0));
    let work = |name| nodes.cluster.kiwi(0).cost(name).unwrap() as usize;
    // The copy and the verification each read the set.
    assert!(work("sscan:work") <= 2 * 3 * MEMBERS, "{}", work("sscan:work"));
    assert_eq!(work("zrange:work"), 0);
}

#[test]
#[ignore = "make test-all: slow"]
fn adoption_requires_an_empty_cluster_and_a_kiwi_with_data() {
    engine::on_each_kiwi(|engine| {
        let content = Content::many_strings(100);
        let mut nodes = Nodes::start(engine, &content);
        let mut client = nodes.cluster.connect(1);
        // With an empty Kiwi in its place, the cluster opens.
        let (data, aside) = (nodes.cluster.kiwi(0).data_dir(), nodes.cluster.dir().join("aside"));
        nodes.cluster.kiwi_mut(0).kill();
        std::fs::rename(&data, &aside).unwrap();
        nodes.cluster.kiwi_mut(0).launch();
        wait_for("the empty cluster", || ask(&mut client, &["DBSIZE"]).is_ok());
        assert!(ask(&mut client, &["SET", "k", "v"]).is_ok());
        nodes.cluster.settle();
        let refused = ask(&mut client, &["RAFT.CLUSTER", "INIT", "ADOPT"]).unwrap_err();
        assert!(refused.contains("nothing to adopt"), "{refused}");
        nodes.cluster.kiwi_mut(0).kill();
        std::fs::remove_dir_all(&data).unwrap();
        std::fs::rename(&aside, &data).unwrap();
        nodes.cluster.kiwi_mut(0).launch();
        nodes.cluster.wait_for_storage(0, "ctl adopt");
        let refused = nodes.adopt().join().unwrap().unwrap_err();
        assert!(refused.contains("the cluster is not empty") && !refused.contains("FLUSHALL"), "{refused}");
        assert_eq!(ask(&mut nodes.cluster.kiwi(0).connect(), &["EXISTS", "key:000001"]), Ok(Value::Int(1)));
        assert!(ask(&mut client, &["FLUSHALL"]).is_ok());
        nodes.adopt().join().unwrap().unwrap();
        nodes.check(&content);
        drop(nodes);

        let embedded = Cluster::start(&[Engine::Embedded]);
        let refused = ask(&mut embedded.connect(0), &["RAFT.CLUSTER", "INIT", "ADOPT"]).unwrap_err();
        assert!(refused.contains("storage is of kind embedded"), "{refused}");
    });
}

#[test]
#[ignore = "make test-all: slow"]
fn kills_during_adoption_lose_nothing() {
    engine::on_each_kiwi(|engine| {
        let content = Content::many_strings(10_000);
        let all: u64 = tests::env::number("ADOPT_KILLS", 1);
        let mut rng = tests::seed::rng();
        for round in 0..all {
            for victim in ["the adopting node", "the leader", "Kiwi"] {
                let delay = rand::RngExt::random_range(&mut rng, 0..1500);
                let mut nodes = Nodes::start(engine, &content);
                let adopting = nodes.adopt();
                nodes.cluster.wait_for_log(0, "is being adopted");
                sleep(Duration::from_millis(delay));
                let leader = nodes.cluster.leader();
                let node = if victim == "the leader" { leader } else { 0 };
                let done = adopting.is_finished();
                println!("round {round}: {victim} (node {}) after {delay} ms, done: {done}", node + 1);
                if victim == "Kiwi" {
                    nodes.cluster.kiwi_mut(0).kill();
                    let answer = adopting.join().unwrap();
                    nodes.cluster.kiwi_mut(0).launch();
                    if answer.is_err() {
                        nodes.adopt().join().unwrap().unwrap();
                    }
                } else {
                    nodes.cluster.kill(node);
                    let answer = adopting.join().unwrap();
                    assert!(node == 0 || answer.is_ok(), "another leader takes its place: {answer:?}");
                    nodes.cluster.launch(node);
                }
                wait_for("the switch", || ask(&mut nodes.cluster.connect(1), &["DBSIZE"]).is_ok());
                nodes.check(&content);
            }
        }
    });
}
