//! Gives every command extreme arguments, on a cluster of all storages. Each node must survive within a cap on its memory
//! and time, and all must decide alike.

use std::collections::{BTreeMap, BTreeSet};
use std::io::Write;
use std::sync::mpsc::{self, RecvTimeoutError};
use std::thread;
use std::time::Duration;

use adapter::command::{self, Flags, Group, Handler, Spec};
use adapter::usage::{MEMORY_EXCEEDED, WORK_EXCEEDED};
use nix::sys::signal::{Signal, kill};
use nix::unistd::Pid;
use tests::cluster::Cluster;
use tests::differential::resp::Frame;
use tests::engine::{self, Engine};
use tests::raw::{Client, encode};
use tests::{process, seed};

use super::calls::{self, KEYS, STYLES};
use super::{connect, peak_mib};

const SETTINGS: [(&str, &str); 6] = [
    ("limits.command_memory", "4MiB"),
    ("limits.command_work", "100000"),
    ("limits.script_instructions", "5000000"),
    ("limits.script_memory", "8MiB"),
    ("node.cache_memory", "64MiB"),
    // The costly writes of all clients wait for each other.
    ("raft.request_timeout", "60s"),
];
/// An amplifying call without a limit takes more than twice as much.
const MAX_MIB: u64 = 480;
/// The database that holds the originals of the keys.
const ORIGINALS: &str = "9";

/// The clients that send one amplifying call together.
const CLIENTS: usize = 6;

/// Starts a node on the embedded engine, one on Kiwi, and a third.
pub(super) fn start(third: Engine) -> Cluster {
    Cluster::start_shipped(&[Engine::Embedded, engine::kiwis().pop().unwrap(), third], &SETTINGS)
}

/// Runs `work`, and meanwhile kills any node whose resident memory exceeds the cap, as a cgroup would.
pub(super) fn under_cap(cluster: &Cluster, work: impl FnOnce()) {
    let pids = Vec::from_iter((0..cluster.nodes.len()).map(|index| cluster.pid(index)));
    thread::scope(|scope| {
        let (_running, ended) = mpsc::channel::<()>();
        scope.spawn(move || {
            while ended.recv_timeout(Duration::from_millis(10)) == Err(RecvTimeoutError::Timeout) {
                let is_over = |pid: &&u32| process::memory(**pid, "VmRSS") > Some(MAX_MIB << 20);
                if let Some(pid) = pids.iter().find(is_over) {
                    kill(Pid::from_raw(*pid as i32), Signal::SIGKILL).unwrap();
                    panic!("process {pid} of {pids:?} has exceeded {MAX_MIB} MiB");
                }
            }
        });
        work();
    });
    println!("peak: {} MiB", peak_mib(cluster));
}

/// Runs `work` concurrently for numbered clients, which are spread over the first two nodes. A byte map may lag
/// by more than a write waits.
pub(super) fn at_once(cluster: &Cluster, clients: usize, work: impl Fn(usize, &mut Client) + Sync) {
    let clients = Vec::from_iter((0..clients).map(|number| connect(cluster, number % 2)));
    thread::scope(|scope| {
        for (number, mut client) in clients.into_iter().enumerate() {
            let work = &work;
            scope.spawn(move || work(number, &mut client));
        }
    });
}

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

struct Sweep<'c> {
    cluster: &'c Cluster,
    client: Client,
    /// The commands that the meter has stopped, each with the last such pipeline and its number of replies.
    stopped: BTreeMap<String, (Vec<u8>, usize)>,
}

impl Sweep<'_> {
    /// Runs a pipeline. The client's read timeout caps its time.
    fn run(&mut self, name: &str, pipeline: &[Vec<&str>]) {
        let request = |call: &Vec<&str>| encode(&Vec::from_iter(call.iter().map(|word| word.as_bytes())));
        let requests = Vec::from_iter(pipeline.iter().flat_map(request));
        self.client.stream.write_all(&requests).unwrap();
        for _ in pipeline {
            if is_stopped(&self.client.receive()) {
                self.stopped.insert(name.to_owned(), (requests.clone(), pipeline.len()));
            }
        }
        let peak = peak_mib(self.cluster);
        assert!(peak < MAX_MIB, "{peak} MiB after {:.200}", pipeline.concat().join(" "));
    }

    /// Repeats each pipeline that the meter has stopped, from many clients at once.
    fn crowd(&mut self) {
        for (name, (requests, replies)) in std::mem::take(&mut self.stopped) {
            self.cluster.settle();
            println!("{name} from {CLIENTS} clients");
            at_once(self.cluster, CLIENTS, |_, client| {
                client.stream.write_all(&requests).unwrap();
                (0..replies).for_each(|_| drop(client.receive()));
            });
            KEYS.iter().for_each(|key| self.restore(key));
        }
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
    let cluster = start(Engine::Redb);
    under_cap(&cluster, || sweep(&cluster));
}

fn sweep(cluster: &Cluster) {
    let mut rng = seed::rng();
    let mut sweep = Sweep { client: connect(cluster, 0), cluster, stopped: BTreeMap::new() };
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
    for name in ["mget", "hmget", "sunionstore", "bf.madd"] {
        assert!(sweep.stopped.contains_key(name), "the calls of {name} do not amplify");
    }
    sweep.crowd();
    cluster.assert_equal_when_settled();
}
