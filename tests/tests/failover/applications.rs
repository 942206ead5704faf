//! Runs small self-checking programs, built on unmodified third-party libraries, against a follower.
//!
//! Each program is a file in `tests/apps`. It receives the nodes' ports, a follower's first, and prints `done` as its
//! last line on success. To add one, create the file and list it in [`APPLICATIONS`]. Its dependencies go in
//! `requirements.txt` or `package.json` there, and `make python node` installs them.
//!
//! Some programs also test the loss of a node. They receive `lose` after the ports, and print `working` when the last
//! listed node may be stopped.

use std::fs::{self, File};
use std::path::{Path, PathBuf};
use std::process::{Child, Command};
use std::sync::{Mutex, PoisonError};
use std::thread;
use std::time::Duration;

use nix::sys::signal::Signal;
use tests::ask::wait_for;
use tests::cluster::Cluster;
use tests::engine::{self, ALL_ON_KIWI, Engine};
use tests::process::wait_for_end;

/// The programs of each group run concurrently on separate keys, since they mostly wait for rate limits and locks to
/// expire.
const APPLICATIONS: &[&[&str]] = &[
    &[
        "bull_queue.cjs",
        "bullmq_queue.cjs",
        "celery_workers.py",
        "connect_redis.cjs",
        "flask_session_store.py",
        "rq_workers.py",
    ],
    &["consumer_group.py"],
    &["django_cache.py"],
    &["django_redis_cache.py"],
    &["ioredis_multi.cjs"],
    &["node_redis_cache.cjs"],
    &["node_redis_json.cjs", "redis_py_json.py"],
    &["node_redis_multi.cjs"],
    &["redis_py_pipelines.py"],
    &["socket_io_adapter.cjs"],
    &[
        "flask_limiter_strategies.py",
        "rate_limit_redis.cjs",
        "rate_limiter_flexible.cjs",
        "redis_py_lock.py",
        "redlock.cjs",
    ],
];

/// The timeout per program, allowing for a busy machine. The slowest waits about 10 s for rate limits to expire.
const TIME_LIMIT: Duration = Duration::from_secs(120);

/// Serializes the tests, which is faster than running them concurrently.
static MACHINE: Mutex<()> = Mutex::new(());

#[test]
#[ignore = "make test-all: needs client libraries"]
fn applications_run_unchanged_on_a_follower() {
    let _machine = MACHINE.lock().unwrap_or_else(PoisonError::into_inner);
    engine::on_each(run_all);
}

fn run_all(engine: Engine) {
    let cluster = Cluster::start_shipped(&[engine; 3], &ALL_ON_KIWI);
    let follower = (cluster.leader() + 1) % 3;
    let (mut ports, dir) = (cluster.ports(), cluster.dir());
    ports.rotate_left(follower);
    let ports = &ports[..];
    for together in APPLICATIONS {
        let () = redis::cmd("FLUSHALL").query(&mut cluster.connect(follower)).unwrap();
        thread::scope(|scope| {
            for application in *together {
                scope.spawn(move || Program::start(application, ports, &[], dir).finish());
            }
        });
        cluster.assert_equal_digests();
    }
}

#[test]
#[ignore = "make test-all: needs client libraries"]
fn applications_continue_when_the_leader_is_killed_or_paused() {
    let _machine = MACHINE.lock().unwrap_or_else(PoisonError::into_inner);
    for (application, signal) in [
        ("celery_workers.py", Signal::SIGKILL),
        ("consumer_group.py", Signal::SIGKILL),
        ("bull_queue.cjs", Signal::SIGSTOP),
    ] {
        let mut cluster = Cluster::start_shipped(&[Engine::Embedded; 3], &[]);
        let leader = cluster.leader();
        let mut ports = cluster.ports();
        ports.rotate_left(leader + 1);
        let program = Program::start(application, &ports, &["lose"], cluster.dir());
        wait_for(application, || program.said().contains("working"));
        if signal == Signal::SIGKILL {
            cluster.kill(leader);
        } else {
            cluster.signal(leader, signal);
        }
        program.finish();
        if signal == Signal::SIGKILL {
            cluster.launch(leader);
        } else {
            cluster.signal(leader, Signal::SIGCONT);
        }
        cluster.assert_equal_digests();
    }
}

/// A running program. Its output goes to files, so that it never blocks on a full pipe.
struct Program {
    name: String,
    process: Child,
    streams: [PathBuf; 2],
}

impl Program {
    fn start(name: &str, ports: &[u16], words: &[&str], dir: &Path) -> Self {
        let interpreter = match Path::new(name).extension().and_then(|extension| extension.to_str()) {
            Some("py") => tests::env::python(),
            _ => "node".to_owned(),
        };
        let script = Path::new(env!("CARGO_MANIFEST_DIR")).join("apps").join(name);
        let streams = ["out", "err"].map(|stream| dir.join(format!("{name}.{stream}")));
        let process = Command::new(&interpreter)
            .arg(script)
            .args(ports.iter().map(u16::to_string))
            .args(words)
            .stdout(File::create(&streams[0]).unwrap())
            .stderr(File::create(&streams[1]).unwrap())
            .spawn()
            .unwrap_or_else(|error| panic!("{interpreter}: {error}"));
        Self { name: name.to_owned(), process, streams }
    }

    fn said(&self) -> String {
        fs::read_to_string(&self.streams[0]).unwrap()
    }

    fn finish(mut self) {
        let streams = self.streams.clone();
        let said = || {
            let [out, err] = streams.each_ref().map(|stream| fs::read_to_string(stream).unwrap());
            format!("{}\n{out}{err}", self.name)
        };
        let status = wait_for_end(&mut self.process, TIME_LIMIT, said);
        let is_done = fs::read_to_string(&streams[0]).unwrap().lines().next_back() == Some("done");
        assert!(status.success() && is_done, "{status}: {}", said());
    }
}
