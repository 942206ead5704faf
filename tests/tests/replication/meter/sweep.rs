//! Gives every command extreme arguments, on a cluster of all storages. Each node must survive within a cap on its memory
//! and time, and all must decide alike.

use std::collections::BTreeSet;
use std::io::Write;

use adapter::command::{self, Flags, Group, Handler, Spec};
use adapter::usage::{MEMORY_EXCEEDED, WORK_EXCEEDED};
use tests::cluster::Cluster;
use tests::differential::resp::Frame;
use tests::engine::{self, Engine};
use tests::raw::{Client, encode};
use tests::seed;

use super::calls::{self, KEYS, STYLES};
use super::{connect, peak_mib};

const SETTINGS: [(&str, &str); 5] = [
    ("limits.command_memory", "4MiB"),
    ("limits.command_work", "100000"),
    ("limits.script_instructions", "5000000"),
    ("limits.script_memory", "8MiB"),
    ("node.cache_memory", "64MiB"),
];
/// An amplifying call without a limit takes more than twice as much.
const MAX_MIB: u64 = 480;
/// The database that holds the originals of the keys.
const ORIGINALS: &str = "9";

/// Whether a call only computes its reply. Others reconfigure the node or the connection, or contact other servers.
fn may_run(spec: &Spec, parent: Option<&Spec>) -> bool {
    !matches!(spec.handler, Handler::Front)
        || parent.is_some_and(|parent| parent.name == "command" || parent.group == Group::PubSub)
}

/// Whether the meter has stopped a command or a part of a transaction.
fn is_stopped(reply: &Frame) -> bool {
    match reply {
        Frame::Error(text) => text == MEMORY_EXCEEDED || text == WORK_EXCEEDED,
        Frame::Array(items) => items.iter().any(is_stopped),
        _ => false,
    }
}

struct Sweep {
    cluster: Cluster,
    client: Client,
    /// The commands that the meter has stopped.
    stopped: BTreeSet<String>,
}

impl Sweep {
    /// Runs a pipeline. The client's read timeout caps its time.
    fn run(&mut self, name: &str, pipeline: &[Vec<&str>]) {
        for call in pipeline {
            let args: Vec<_> = call.iter().map(|word| word.as_bytes()).collect();
            self.client.stream.write_all(&encode(&args)).unwrap();
        }
        for _ in pipeline {
            if is_stopped(&self.client.receive()) {
                self.stopped.insert(name.to_owned());
            }
        }
        let peak = peak_mib(&self.cluster);
        assert!(peak < MAX_MIB, "{peak} MiB after {:.200}", pipeline.concat().join(" "));
    }

    fn restore(&mut self, key: &str) {
        self.client.check(&[(&format!("SELECT {ORIGINALS}"), "+OK")]);
        if self.client.ask("DBSIZE") == ":0" {
            for line in calls::content() {
                let reply = self.client.ask(&line);
                assert!(!reply.starts_with('-'), "{line:.30}: {reply:.200}");
            }
        }
        self.client.check(&[(&format!("COPY {key} {key} DB 0 REPLACE"), ":1"), ("SELECT 0", "+OK")]);
    }

    fn try_call(&mut self, name: &str, spec: &Spec, may_run: bool, key: &str, call: &[&str]) {
        // Lua cannot unpack more.
        let in_script = &call[..call.len().min(7900)];
        let script = [&["EVAL", "for i=1,3 do redis.pcall(unpack(ARGV)) end", "0"], in_script].concat();
        let mut pipelines = vec![vec![[&["COMMAND", "GETKEYS"], call].concat(), script]];
        if may_run {
            pipelines.extend([
                vec![call.to_vec()],
                vec![vec!["MULTI"], vec!["INCR", "n"], call.to_vec(), vec!["EXEC"]],
            ]);
        }
        for pipeline in pipelines {
            let revisions = format!("RAFT.REVISION {}", KEYS.join(" "));
            let before = spec.handler.may_write().then(|| self.client.ask(&revisions));
            self.run(name, &pipeline);
            if before.is_some_and(|before| before != self.client.ask(&revisions)) {
                let changed = if spec.has_keys() { &[key][..] } else { &KEYS };
                changed.iter().for_each(|key| self.restore(key));
            }
        }
    }
}

#[test]
#[ignore = "make test-all: slow"]
fn every_command_is_bounded_alone_in_a_transaction_and_in_a_script() {
    let engines = [Engine::Embedded, engine::kiwis().pop().unwrap(), Engine::Redb];
    let (cluster, mut rng) = (Cluster::start_shipped(&engines, &SETTINGS), seed::rng());
    let mut sweep = Sweep { client: connect(&cluster, 0), cluster, stopped: BTreeSet::new() };
    KEYS.iter().for_each(|key| sweep.restore(key));
    for parent in command::all().filter(|spec| !spec.flags.has(Flags::INTERNAL)) {
        let subcommands = parent.subcommands.iter().map(|spec| (spec, Some(parent)));
        for (spec, parent) in subcommands.chain([(parent, None)]) {
            let name = spec.name_under(parent);
            println!("{name}");
            for (key, words) in BTreeSet::from(STYLES.map(|style| calls::draw(&mut rng, spec, style))) {
                let call: Vec<&str> = name.split('|').chain(words.iter().map(String::as_str)).collect();
                sweep.try_call(&name, spec, may_run(spec, parent), key, &call);
            }
        }
    }
    for script in calls::SCRIPTS {
        sweep.run("eval", &["EVAL", "EVAL_RO"].map(|name| vec![name, script, "0"]));
    }
    println!("stopped: {:?}", sweep.stopped);
    for name in ["mget", "hmget", "sunionstore", "bf.madd"] {
        assert!(sweep.stopped.contains(name), "the calls of {name} do not amplify");
    }
    sweep.cluster.assert_equal_when_settled();
}
