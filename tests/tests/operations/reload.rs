//! The configuration changes while nodes run: CONFIG SET, SIGHUP, a watched file, CONFIG REWRITE.

use std::fs;
use std::path::PathBuf;
use std::thread::sleep;
use std::time::{Duration, Instant};

use nix::sys::signal::Signal;
use redis::{Connection, RedisResult};
use tests::ask::wait_for;
use tests::cluster::Cluster;
use tests::engine::Engine::Embedded;

/// Prepares nodes with `text` as their configuration file, in addition to the cluster's flags.
fn prepare(nodes: usize, text: &str) -> Cluster {
    let mut cluster = Cluster::prepare(&vec![Embedded; nodes], &[]);
    for index in 0..nodes {
        let path = file(&cluster, index);
        fs::create_dir_all(path.parent().unwrap()).unwrap();
        fs::write(&path, text).unwrap();
        cluster.nodes[index].set("config", path.to_str().unwrap());
    }
    cluster
}

fn file(cluster: &Cluster, index: usize) -> PathBuf {
    cluster.nodes[index].dir.join("cluster.conf")
}

fn get(connection: &mut Connection, name: &str) -> String {
    let (_, value): (String, String) = redis::cmd("CONFIG").arg("GET").arg(name).query(connection).unwrap();
    value
}

fn set(connection: &mut Connection, name: &str, value: &str) {
    let () = redis::cmd("CONFIG").arg("SET").arg(name).arg(value).query(connection).unwrap();
}

/// How long a write takes to be refused.
fn refusal(connection: &mut Connection) -> Duration {
    let began = Instant::now();
    let answer: RedisResult<()> = redis::cmd("SET").arg("a").arg(1).query(connection);
    assert!(answer.is_err(), "there is no majority");
    began.elapsed()
}

fn assert_about(took: Duration, wanted: Duration) {
    assert!(
        took >= wanted.mul_f64(0.9) && took <= wanted + Duration::from_millis(900),
        "{took:?}, not {wanted:?}"
    );
}

#[test]
#[ignore = "make test-all: slow"]
fn a_changed_request_timeout_takes_effect() {
    let mut cluster = prepare(3, "[raft]\nrequest_timeout = \"3s\"\n");
    cluster.launch_all();
    let mut connection = cluster.connect(0);
    cluster.kill(1);
    cluster.kill(2);
    assert_about(refusal(&mut connection), Duration::from_secs(3));

    set(&mut connection, "raft.request_timeout", "300ms");
    assert_about(refusal(&mut connection), Duration::from_millis(300));
    set(&mut connection, "raft.request-timeout", "800");
    assert_about(refusal(&mut connection), Duration::from_millis(800));

    fs::write(file(&cluster, 0), "[raft]\nrequest_timeout = \"1500ms\"\n").unwrap();
    cluster.signal(0, Signal::SIGHUP);
    wait_for("the file is not reloaded", || get(&mut connection, "raft.request_timeout") == "1500ms");
    assert_about(refusal(&mut connection), Duration::from_millis(1500));
}

#[test]
fn an_invalid_file_changes_nothing_and_restart_only_options_are_logged() {
    let mut cluster = prepare(1, "[limits]\nmax_clients = 50\n");
    cluster.launch_all();
    let mut connection = cluster.connect(0);
    let path = file(&cluster, 0);

    fs::write(&path, "[limits]\nmax_clients = 70\nmax_args = 1\n").unwrap();
    cluster.signal(0, Signal::SIGHUP);
    cluster.wait_for_log(0, "cluster.conf:3: limits.max_args: must be a whole number from 16");
    assert_eq!(get(&mut connection, "limits.max_clients"), "50");

    let cache_bytes = get(&mut connection, "storage.block_cache_bytes");
    let text = "[limits]\nmax_clients = 60\n[storage]\nblock_cache_bytes = \"10MiB\"\n";
    // A flag overrides the file on a reload too.
    fs::write(&path, format!("{text}[node]\nid = 9\n")).unwrap();
    cluster.signal(0, Signal::SIGHUP);
    wait_for("the file is not reloaded", || get(&mut connection, "limits.max_clients") == "60");
    for line in ["limits.max_clients: 50 -> 60", "need a restart"] {
        cluster.wait_for_log(0, line);
    }
    let log = cluster.log(0);
    let restart: Vec<&str> = log.lines().filter(|line| line.contains("need a restart")).collect();
    assert_eq!(restart.len(), 1, "{log}");
    assert!(restart[0].contains("storage.block_cache_bytes"), "{log}");
    assert!(!restart[0].contains("node.id"), "{log}");
    assert_eq!(get(&mut connection, "storage.block_cache_bytes"), cache_bytes);

    fs::remove_file(&path).unwrap();
    cluster.signal(0, Signal::SIGHUP);
    cluster.wait_for_log(0, "No such file");
    let () = redis::cmd("SET").arg("a").arg(1).query(&mut connection).unwrap();
}

#[test]
fn a_reload_reverts_config_set_unless_the_file_was_rewritten() {
    let before =
        "# The bounds of this node.\n[limits]\n# few\nmax_clients = 50 # really\n\n[log]\nlevel = \"warn\"\n";
    let mut cluster = prepare(1, before);
    cluster.launch_all();
    let mut connection = cluster.connect(0);
    set(&mut connection, "maxclients", "60");
    set(&mut connection, "log.level", "info");
    cluster.signal(0, Signal::SIGHUP);
    wait_for("the file is not reloaded", || get(&mut connection, "limits.max_clients") == "50");
    assert_eq!(get(&mut connection, "log.level"), "warn");

    set(&mut connection, "maxclients", "70");
    set(&mut connection, "limits.idle_timeout", "2h");
    let () = redis::cmd("CONFIG").arg("REWRITE").query(&mut connection).unwrap();
    let wanted = before.replace("= 50", "= 70").replace("# really\n", "# really\nidle_timeout = \"120m\"\n");
    assert_eq!(fs::read_to_string(file(&cluster, 0)).unwrap(), wanted);
    cluster.restart(0);
    let mut connection = cluster.connect(0);
    assert_eq!(get(&mut connection, "maxclients"), "70");
    assert_eq!(get(&mut connection, "timeout"), "7200");
}

#[test]
fn config_rewrite_fails_without_a_file() {
    let cluster = Cluster::start(&[Embedded]);
    let error = redis::cmd("CONFIG").arg("REWRITE").query::<()>(&mut cluster.connect(0)).unwrap_err();
    assert!(error.to_string().contains("The server is running without a config file"), "{error}");
}

#[test]
fn a_watched_file_is_reloaded_however_it_is_edited() {
    let mut cluster = prepare(1, "[limits]\nmax_clients = 50\n");
    cluster.nodes[0].set("node.watch_config", "true");
    cluster.launch_all();
    let mut connection = cluster.connect(0);
    let path = file(&cluster, 0);
    cluster.wait_for_log(0, "watching the configuration file");

    // In place.
    fs::write(&path, "[limits]\nmax_clients = 51\n").unwrap();
    wait_for("the file is not reloaded", || get(&mut connection, "maxclients") == "51");
    // By renaming another file into place, as an editor does.
    for (number, name) in [(52, "swap"), (53, "4913")] {
        let beside = path.with_file_name(name);
        fs::write(&beside, format!("[limits]\nmax_clients = {number}\n")).unwrap();
        fs::rename(&path, path.with_file_name("cluster.conf~")).unwrap();
        sleep(Duration::from_millis(5));
        fs::rename(&beside, &path).unwrap();
        wait_for("the file is not reloaded", || get(&mut connection, "maxclients") == number.to_string());
    }
    // An invalid file changes nothing, and the next valid one is loaded.
    fs::write(&path, "[limits]\nmax_clients = none\n").unwrap();
    cluster.wait_for_log(0, "was not reloaded");
    fs::write(&path, "[limits]\nmax_clients = 54\n").unwrap();
    wait_for("the file is not reloaded", || get(&mut connection, "maxclients") == "54");
    // Rapid changes are debounced.
    let reloads = cluster.log(0).matches("was reloaded").count();
    for number in 100..200 {
        fs::write(&path, format!("[limits]\nmax_clients = {number}\n")).unwrap();
        sleep(Duration::from_millis(2));
    }
    wait_for("the file is not reloaded", || get(&mut connection, "maxclients") == "199");
    let more = cluster.log(0).matches("was reloaded").count() - reloads;
    assert!(more <= 3, "{more} reloads");
}

#[test]
fn client_and_log_limits_take_effect_when_set() {
    let mut cluster = prepare(1, "");
    cluster.launch_all();
    let mut connection = cluster.connect(0);
    set(&mut connection, "limits.max_clients", "1");
    let refused = redis::Client::open(format!("redis://127.0.0.1:{}/", cluster.nodes[0].port)).unwrap();
    assert!(refused.get_connection_with_timeout(Duration::from_secs(2)).is_err());
    set(&mut connection, "limits.max_clients", "10");
    let mut other = cluster.connect(0);
    let () = redis::cmd("PING").query(&mut other).unwrap();

    set(&mut connection, "proto-max-bulk-len", "1mb");
    let long: RedisResult<()> = redis::cmd("SET").arg("a").arg(vec![b'x'; 2 << 20]).query(&mut other);
    assert!(long.is_err());

    set(&mut connection, "raft.keep_entries", "1000000");
    for value in 0..300 {
        let arguments = ("b", "x".repeat(1024), "PX", value + 1_000_000);
        redis::cmd("SET").arg(arguments).exec(&mut connection).unwrap();
    }
    let purged = |cluster: &Cluster| cluster.status(0).unwrap().purged;
    set(&mut connection, "raft.log-max-file-size", "64kb");
    wait_for("no snapshot is made", || cluster.status(0).unwrap().snapshot > 250);
    sleep(Duration::from_millis(1500));
    assert_eq!(purged(&cluster), 0, "the log goes although it is to be kept");
    set(&mut connection, "raft.keep_entries", "10");
    wait_for("the log is not given up", || purged(&cluster) + 11 > cluster.status(0).unwrap().snapshot);

    set(&mut connection, "timeout", "1");
    let mut idle = cluster.connect(0);
    wait_for("an idle connection is not closed", || {
        sleep(Duration::from_millis(1500));
        redis::cmd("PING").query::<()>(&mut idle).is_err()
    });
}

#[test]
fn reload_signals_do_not_terminate_a_starting_node() {
    let mut cluster = prepare(3, "");
    cluster.launch(0);
    cluster.run(0, "PING");
    cluster.signal(0, Signal::SIGHUP);
    cluster.signal(0, Signal::SIGUSR1);
    sleep(Duration::from_millis(300));
    cluster.launch(1);
    cluster.launch(2);
    cluster.leader();
    cluster.wait_for_log(0, "was reloaded");
}

#[test]
fn the_caches_of_a_node_share_one_budget_also_after_a_change() {
    let mut cluster = prepare(1, "[node]\ncache_memory = \"198MiB\"\n");
    cluster.launch_all();
    let mut connection = cluster.connect(0);
    let shares = [
        ("raft.entry_cache_bytes", "8MiB"),
        ("storage.block_cache_bytes", "32MiB"),
        ("storage.record_cache_bytes", "16MiB"),
        ("storage.write_buffer_bytes", "8MiB"),
    ];
    for _ in 0..2 {
        shares.iter().for_each(|(name, share)| assert_eq!(get(&mut connection, name), *share, "{name}"));
        set(&mut connection, "raft.request_timeout", "3s");
    }
    let status = fs::read_to_string(format!("/proc/{}/status", cluster.pid(0))).unwrap();
    assert!(status.contains("THP_enabled:\t0"), "a small budget switches huge pages off: {status}");
}
