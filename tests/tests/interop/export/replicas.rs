//! Stock servers as replicas.

use std::io::Read;
use std::sync::atomic::{AtomicBool, Ordering};

use nix::sys::signal::{Signal, kill};
use nix::unistd::Pid;
use tests::ask::wait_for;
use tests::clock_shim::ClockShim;
use tests::cluster::Cluster;
use tests::contents;
use tests::engine::{self, Engine};
use tests::raw::Client;
use tests::stock::{Flavor, Stock};
use tests::stop_guard::StopGuard;

use super::{assert_holds, assert_replicated, catch_up, info, node, replica_of, run, sample};

fn signal(replicas: &[Stock], signal: Signal) {
    for replica in replicas {
        kill(Pid::from_raw(replica.pid().try_into().unwrap()), signal).unwrap();
    }
}

#[test]
#[ignore = "make test-all: interoperability suite"]
fn all_data_arrives_in_the_snapshot_and_as_effects() {
    engine::on_each(|engine| {
        let cluster = node(engine);
        let port = cluster.nodes[0].port;
        let mut client = Client::connect(port);
        sample::write_portable(&mut client);
        sample::write_version_specific(&mut client);
        let replicas = Flavor::ALL.map(|flavor| replica_of(flavor, port));
        assert_replicated(port, &replicas);
        let lines = client.ask("INFO replicas");
        for (replica, format) in replicas.iter().zip(["redis-7.0", "redis-8", "valkey-9"]) {
            let start = format!("port={},format={format},", replica.port);
            let line = lines.split("\\r").find(|line| line.contains(&start)).expect(&lines);
            let unconfirmed = if replica.flavor == Flavor::Redis7 { 4 } else { 0 };
            assert!(line.ends_with(&format!("unconfirmed_field_ttls={unconfirmed}")), "{line}");
        }
        assert_eq!(info(port, "replication", "connected_slaves"), "0");

        run(&mut client, &["FLUSHALL"]);
        assert_replicated(port, &replicas);
        run(&mut client, &["FUNCTION FLUSH"]);
        sample::write_portable(&mut client);
        sample::write_version_specific(&mut client);
        run(&mut client, &["COPY stream copied DB 3", "COPY boundary copied", "COPY timed copied DB 4"]);
        // A pending entry that is delivered again, a deleted one, and a counter that is set.
        run(
            &mut client,
            &["XREADGROUP GROUP workers zoe STREAMS stream 0", "XSETID stream 9-9 ENTRIESADDED 50"],
        );
        assert_replicated(port, &replicas);
        // Entries that are trimmed around pending ones.
        run(&mut client, &["XADD stream 10-1 a 1", "XADD stream 11-1 a 1"]);
        run(
            &mut client,
            &["XADD acked 1-1 a 1", "XADD acked 2-1 a 1", "XADD acked 3-1 a 1", "XGROUP CREATE acked g 0"],
        );
        run(
            &mut client,
            &["XREADGROUP GROUP g c STREAMS acked >", "XACK acked g 2-1", "XTRIM acked ACKED MAXLEN 0"],
        );
        assert_replicated(port, &replicas);
        assert_eq!(info(port, "stats", "sync_full"), "3");
    });
}

#[test]
#[ignore = "make test-all: interoperability suite"]
fn lagging_replicas_expire_exactly_what_the_cluster_expired() {
    engine::on_each(|engine| {
        let cluster = node(engine);
        let port = cluster.nodes[0].port;
        let replicas = Flavor::ALL.map(|flavor| replica_of(flavor, port));
        catch_up(port, &replicas);
        signal(&replicas, Signal::SIGSTOP);
        let mut client = Client::connect(port);
        // Time is frozen in a transaction, so these TTLs are changed before they expire.
        run(&mut client, &["MULTI", "SET saved 1 PX 50", "PERSIST saved", "HSET fields a 1 b 2 c 3 d 4"]);
        run(&mut client, &["HPEXPIRE fields 50 FIELDS 3 a b c", "HPERSIST fields FIELDS 1 a"]);
        run(&mut client, &["HEXPIRE fields 100000 FIELDS 1 b", "SET gone 1 PX 50", "EXEC"]);
        // These writes usually come before the expired key is removed.
        for number in 0..20 {
            let [list, hash] = ["list", "hash"].map(|kind| format!("{kind}{number}"));
            run(&mut client, &["MULTI", &format!("RPUSH {list} old"), &format!("PEXPIRE {list} 1")]);
            run(
                &mut client,
                &[&format!("HSET {hash} old 1"), &format!("HPEXPIRE {hash} 1 FIELDS 1 old"), "EXEC"],
            );
            std::thread::sleep(std::time::Duration::from_millis(2));
            run(&mut client, &[&format!("SADD {list} new"), &format!("RPUSH {hash} new")]);
        }
        wait_for("the key and the field to expire", || client.ask("EXISTS gone") == ":0");
        signal(&replicas, Signal::SIGCONT);
        // A replica counts expired keys and fields until its primary deletes them.
        catch_up(port, &replicas);
        for replica in &replicas {
            let mut client = replica.client();
            wait_for("the removals", || client.ask("HLEN fields") == ":3" && client.ask("DBSIZE") == ":43");
        }
        assert_replicated(port, &replicas);
        assert_eq!(info(port, "stats", "sync_full"), "3");
    });
}

#[test]
#[ignore = "make test-all: interoperability suite"]
fn long_commands_stay_in_the_background_and_are_replicated() {
    let cluster = node(Engine::Embedded);
    let port = cluster.nodes[0].port;
    let replicas = [replica_of(Flavor::Redis8, port)];
    catch_up(port, &replicas);
    let members: Vec<String> = (0..70_000).map(|number| number.to_string()).collect();
    let mut add: Vec<&[u8]> = vec![b"RPUSH", b"large"];
    add.extend(members.iter().map(String::as_bytes));
    let mut client = Client::connect(port);
    client.call_ok(&add);
    run(&mut client, &["COPY large copied DB 2"]);
    assert_replicated(port, &replicas);
    cluster.wait_for_log(0, "prepared in the background");
    assert_eq!(info(port, "stats", "sync_full"), "1");
}

#[test]
#[ignore = "make test-all: interoperability suite"]
fn a_replica_of_a_follower_survives_a_failover_and_takes_over() {
    let mut cluster = Cluster::start(&[Engine::Embedded; 3]);
    let leader = cluster.leader();
    let port = cluster.nodes[(leader + 1) % 3].port;
    let stop = AtomicBool::new(false);
    let replicas = std::thread::scope(|scope| {
        let _stops = StopGuard(&stop);
        // A write that is lost or repeated at the snapshot's position changes the list. Failed writes do not matter.
        scope.spawn(|| {
            let mut client = Client::connect(port);
            while !stop.load(Ordering::Relaxed) {
                client.ask("RPUSH counted x");
            }
        });
        let replicas = Flavor::ALL.map(|flavor| replica_of(flavor, port));
        catch_up(port, &replicas);
        cluster.kill(leader);
        catch_up(port, &replicas);
        replicas
    });
    let mut client = Client::connect(port);
    wait_for("a last write", || client.ask("RPUSH counted last").starts_with(':'));
    catch_up(port, &replicas);
    wait_for("the acknowledgements", || {
        let lines = client.ask("INFO replicas");
        ["state=online", "pending_bytes=0,"].iter().all(|part| lines.matches(part).count() == 3)
    });
    let mut expected = None;
    for replica in &replicas {
        replica.client().check(&[("REPLICAOF NO ONE", "+OK"), ("LINDEX counted -1", "\"last\"")]);
        assert_holds(replica, expected.get_or_insert_with(|| eventual_contents(port)));
        replica.client().check(&[("SET writable 1", "+OK")]);
    }
    wait_for("the replicas to leave", || info(port, "replicas", "connected_replicas") == "0");
    assert_eq!(info(port, "stats", "sync_full"), "3");
}

/// What a node has applied, read without depending on a leader.
fn eventual_contents(port: u16) -> contents::Contents {
    let mut client = Client::connect(port);
    run(&mut client, &["RAFT.CONSISTENCY eventual"]);
    contents::Contents::read(&mut client)
}

#[test]
#[ignore = "make test-all: interoperability suite"]
fn a_replica_starts_over_when_its_node_installs_a_snapshot() {
    let settings = [("raft.keep_entries", "10"), ("raft.snapshot_log_bytes", "64KiB")];
    let cluster = Cluster::start_linked(&[Engine::Embedded; 3], &settings);
    let follower = (cluster.leader() + 1) % 3;
    let (port, other) = (cluster.nodes[follower].port, cluster.nodes[(follower + 1) % 3].port);
    let replicas = [replica_of(Flavor::Valkey9, port)];
    catch_up(other, &replicas);
    cluster.isolate(follower);
    let last_log = |port| info(port, "raft", "raft_last_log_index").parse::<u64>().unwrap();
    let others = [1, 2].map(|step| cluster.nodes[(follower + step) % 3].port);
    let mut client = Client::connect(other);
    wait_for("the log to be purged", || {
        (0..20).for_each(|_| drop(client.call(&[b"RPUSH", b"missed", &[b'x'; 2000]])));
        let first =
            |port| info(port, "replication", "repl_backlog_first_byte_offset").parse::<u64>().unwrap();
        others.iter().all(|other| first(*other) > last_log(port) + 50)
    });
    cluster.mend_all();
    catch_up(other, &replicas);
    assert_holds(&replicas[0], &eventual_contents(port));
    cluster.wait_for_log(follower, "this node has installed a snapshot");
}

#[test]
#[ignore = "make test-all: interoperability suite"]
fn expiry_times_follow_a_step_of_the_wall_clock() {
    let mut cluster = Cluster::prepare(&[Engine::Embedded], &[]);
    let clocks = ClockShim::give_all(&mut cluster);
    cluster.form();
    let port = cluster.nodes[0].port;
    let mut client = Client::connect(port);
    let replicas = [replica_of(Flavor::Redis8, port)];
    run(&mut client, &["SET key 1 EX 100000", "HSET hash a 1", "HEXPIRE hash 100000 FIELDS 1 a"]);
    assert_replicated(port, &replicas);
    let before = client.ask("PEXPIRETIME key");
    clocks[0].set_ahead(3_600_000);
    wait_for("the clock offset", || client.ask("PEXPIRETIME key") != before);
    assert_replicated(port, &replicas);
    // `FLUSHALL` rewrites the clock offset, which must not count as a clock step.
    let syncs = info(port, "stats", "sync_full");
    run(&mut client, &["FLUSHALL", "SET key 1 EX 100000", "HSETEX hash EX 100000 FIELDS 1 a 1"]);
    assert_replicated(port, &replicas);
    assert_eq!(info(port, "stats", "sync_full"), syncs);
}

#[test]
#[ignore = "make test-all: interoperability suite"]
fn a_slow_replica_is_disconnected_and_starts_over() {
    let cluster = Cluster::start_with(&[Engine::Embedded], &[("limits.client_output", "replica 2mb 0 0")]);
    let port = cluster.nodes[0].port;
    let replicas = [replica_of(Flavor::Redis7, port)];
    catch_up(port, &replicas);
    signal(&replicas, Signal::SIGSTOP);
    // This one does not even read the RDB file.
    let mut silent = Client::connect(port);
    assert!(silent.ask("PSYNC ? -1").starts_with("+FULLRESYNC "));
    wait_for("both replicas", || info(port, "replicas", "connected_replicas") == "2");
    let (mut client, value) = (Client::connect(port), vec![b'x'; 500_000]);
    wait_for("both to be disconnected", || {
        client.call_ok(&[b"SET", b"key", &value]);
        info(port, "replicas", "connected_replicas") == "0"
    });
    assert!(info(port, "stats", "client_output_buffer_limit_disconnections").parse::<u32>().unwrap() >= 2);
    silent.stream.read_to_end(&mut Vec::new()).expect("the connection is closed");
    signal(&replicas, Signal::SIGCONT);
    assert_replicated(port, &replicas);

    // The effects of a single write that exceeds the limit are not even buffered.
    client.call_ok(&[b"SET", b"key", &vec![b'y'; 3 << 20]]);
    assert_replicated(port, &replicas);
    cluster.wait_for_log(0, "the changes of one write exceed");
}

#[test]
#[ignore = "make test-all: interoperability suite"]
fn a_replica_resumes_its_stream_unless_it_has_missed_more_than_the_backlog() {
    engine::on_each(|engine| {
        let cluster = Cluster::start_with(&[engine], &[("limits.replica_backlog_bytes", "64KiB")]);
        let port = cluster.nodes[0].port;
        let (mut client, replicas) =
            (Client::connect(port), Flavor::ALL.map(|flavor| replica_of(flavor, port)));
        catch_up(port, &replicas);
        run(&mut client, &["SELECT 2"]);
        for (bytes, syncs) in [(1, ["3", "3"]), (60 << 10, ["3", "6"]), (65 << 10, ["6", "6"])] {
            signal(&replicas, Signal::SIGSTOP);
            run(&mut client, &["RPUSH list before", "CLIENT KILL TYPE replica", "RPUSH list after"]);
            client.call_ok(&[b"RPUSH", b"list", &vec![b'x'; bytes]]);
            signal(&replicas, Signal::SIGCONT);
            assert_replicated(port, &replicas);
            assert_eq!(["sync_full", "sync_partial_ok"].map(|name| info(port, "stats", name)), syncs);
        }
    });
}

#[test]
#[ignore = "make test-all: interoperability suite"]
fn a_replica_does_not_resume_near_its_output_limit() {
    let settings = [("limits.client_output", "replica 2mb 0 0"), ("limits.replica_backlog_bytes", "16MiB")];
    let cluster = Cluster::start_with(&[Engine::Embedded], &settings);
    let port = cluster.nodes[0].port;
    let (mut client, replicas) = (Client::connect(port), [replica_of(Flavor::Redis7, port)]);
    catch_up(port, &replicas);
    for (writes, syncs) in [(10, ["1", "1"]), (30, ["2", "1"]), (11, ["3", "1"])] {
        signal(&replicas, Signal::SIGSTOP);
        run(&mut client, &["CLIENT KILL TYPE replica"]);
        for _ in 0..writes {
            client.call_ok(&[b"SET", b"key", &vec![writes; 100_000]]);
        }
        signal(&replicas, Signal::SIGCONT);
        assert_replicated(port, &replicas);
        assert_eq!(["sync_full", "sync_partial_ok"].map(|name| info(port, "stats", name)), syncs);
    }
}

#[test]
#[ignore = "make test-all: interoperability suite"]
fn replicas_that_drop_their_links_under_load_get_each_write_once() {
    let cluster = node(Engine::Embedded);
    let port = cluster.nodes[0].port;
    let replicas = Flavor::ALL.map(|flavor| replica_of(flavor, port));
    catch_up(port, &replicas);
    let is_stopped = AtomicBool::new(false);
    std::thread::scope(|scope| {
        let _guard = StopGuard(&is_stopped);
        scope.spawn(|| {
            let mut client = Client::connect(port);
            while !is_stopped.load(Ordering::Relaxed) {
                run(&mut client, &["RPUSH list a b"]);
            }
        });
        for _ in 0..5 {
            replicas.iter().for_each(|replica| replica.client().check(&[("CLIENT KILL TYPE master", ":1")]));
            catch_up(port, &replicas);
        }
    });
    assert_replicated(port, &replicas);
    assert_eq!(["sync_full", "sync_partial_ok"].map(|name| info(port, "stats", name)), ["3", "15"]);
}
