//! Rolling upgrades and rollbacks under load.
//!
//! The current binary emulates the previous release with `SPEAK_CLUSTER_VERSION`. `make test-upgrade` also runs that
//! release's own binary.

use std::path::PathBuf;

use redis::Value;
use tests::ask::{ask, text_of, wait_for};
use tests::cluster::{Cluster, previous_release};
use tests::engine::{self, Engine};
use tests::ledger::Ledgers;

/// The cluster version before the upgrade.
const BEFORE: u16 = 7;
const NEWEST: u16 = 8;

fn versions(cluster: &Cluster, index: usize) -> Option<(u16, u16)> {
    let status = cluster.status(index)?;
    Some((status.cluster_version, status.newest_version))
}

fn finalize(cluster: &Cluster, index: usize) -> Result<Value, String> {
    ask(&mut cluster.connect(index), "RAFT.CLUSTER VERSION FINALIZE").map_err(|error| text_of(&error))
}

/// Stops a node gracefully and restarts it with another maximum cluster version.
fn replace_program(cluster: &mut Cluster, index: usize, speaks: Option<u16>) {
    cluster.stop(index);
    cluster.nodes[index].speaks = speaks;
    cluster.launch(index);
    cluster.leader();
}

/// Commands right after the first election must not be rejected for needing a newer cluster version.
#[test]
fn a_new_cluster_accepts_every_command_immediately() {
    for nodes in [1, 1, 1, 1, 1, 1, 3, 3] {
        let mut cluster = Cluster::prepare(&vec![Engine::Embedded; nodes], &[]);
        cluster.launch_each();
        for index in 0..nodes {
            let mut connection = cluster.connect(index);
            let selected: String = ask(&mut connection, "SELECT 3").unwrap();
            assert_eq!(selected, "OK");
            let added: String = ask(&mut connection, "XADD stream * field value").unwrap();
            assert!(added.contains('-'), "{added}");
        }
    }
}

#[test]
#[ignore = "make test-all: load"]
fn a_rolling_upgrade_under_load_can_be_rolled_back_until_it_is_finalized() {
    engine::on_each(|engine| {
        let mut cluster = Cluster::prepare(&[engine; 3], &[("raft.snapshot_log_bytes", "1MiB")]);
        for node in &mut cluster.nodes {
            node.speaks = Some(BEFORE);
        }
        cluster.launch_all();
        let writers = Ledgers::start(6, &cluster.ports());
        writers.wait_for(200);
        assert_eq!(versions(&cluster, 0), Some((BEFORE, BEFORE)));

        // Upgrade node by node. The cluster version cannot advance while an old node remains.
        for index in 0..3 {
            replace_program(&mut cluster, index, None);
            writers.wait_for(200);
            if index < 2 {
                let leader = cluster.leader();
                let answer = finalize(&cluster, index);
                if cluster.nodes[leader].speaks.is_some() {
                    assert_eq!(
                        answer,
                        Ok(Value::SimpleString("OK 7".to_owned())),
                        "there is nothing newer to it"
                    );
                } else {
                    let error = answer.unwrap_err();
                    assert!(
                        error.contains(&format!("versions up to {BEFORE}, not {NEWEST}: upgrade it first")),
                        "{error}"
                    );
                }
            }
            assert_eq!(versions(&cluster, index), Some((BEFORE, NEWEST)));
        }

        // Roll one node back with the data written since its upgrade, then upgrade it again.
        replace_program(&mut cluster, 1, Some(BEFORE));
        writers.wait_for(200);
        assert_eq!(versions(&cluster, 1), Some((BEFORE, BEFORE)));
        replace_program(&mut cluster, 1, None);
        writers.wait_for(200);

        assert_eq!(finalize(&cluster, 0), Ok(Value::SimpleString("OK 8".to_owned())));
        for index in 0..3 {
            wait_for("the new version on all nodes", || versions(&cluster, index) == Some((NEWEST, NEWEST)));
        }
        assert_eq!(
            finalize(&cluster, 2),
            Ok(Value::SimpleString("OK 8".to_owned())),
            "a second time changes nothing"
        );
        writers.wait_for(200);

        // After finalization, a rollback fails with a clear error, and the attempt loses no data.
        assert_refuses_to_start(&mut cluster, 1, None, Some(BEFORE));
        cluster.launch(1);
        cluster.leader();
        writers.wait_for(200);

        let ledger = writers.finish();
        ledger.check_all(&cluster);
        cluster.assert_equal_when_settled();
    });
}

#[test]
fn a_new_cluster_starts_at_the_newest_version_and_rejects_older_binaries() {
    let mut cluster = Cluster::start(&[Engine::Embedded; 3]);
    assert_eq!(versions(&cluster, 2), Some((NEWEST, NEWEST)));
    let told: String = ask(&mut cluster.connect(1), "INFO raft").unwrap();
    assert!(told.contains("raft_cluster_version:8\r\nraft_newest_version:8\r\n"), "{told}");

    let old = cluster.add(Engine::Embedded);
    cluster.nodes[old].speaks = Some(BEFORE);
    cluster.launch(old);
    let seed = format!("RAFT.CLUSTER JOIN 127.0.0.1:{}", cluster.nodes[0].raft_port);
    let refused = ask::<Value>(&mut cluster.connect(old), &seed).map_err(|error| text_of(&error));
    let refused = refused.unwrap_err();
    assert!(refused.contains("this cluster's version is 8"), "{refused}");
    assert_eq!(cluster.members(0).unwrap().len(), 3);
}

/// Changes small and large collections, and stores what a script sees of their order. All nodes must store the same.
fn write_collections(cluster: &Cluster, index: usize) {
    let script = "
        local n = redis.call('INCR', 'round')
        for i = 1, 300 do redis.call('ZADD', 'ranks', (i * n) % 97, n .. ':' .. i) end
        redis.call('ZPOPMIN', 'ranks', 50)
        redis.call('HSET', 'hash:' .. n, 'tokens', 5, 'last_refill', 1, 'a', 2)
        redis.call('HSET', 'hash', 'field:' .. n, n)
        redis.call('RPUSH', 'seen', unpack(redis.call('HKEYS', 'hash:' .. n)))
        redis.call('RPUSH', 'seen', unpack(redis.call('HKEYS', 'hash')))
        redis.call('RPUSH', 'seen', unpack(redis.call('ZRANGE', 'ranks', 100, 102)))
        return redis.call('ZCOUNT', 'ranks', 0, 96) - 250 * n";
    assert_eq!(redis::cmd("EVAL").arg(script).arg(0).query(&mut cluster.connect(index)), Ok(0));
}

#[test]
#[ignore = "make test-all: slow"]
fn the_previous_cluster_version_runs_beside_this_one_and_can_return_until_finalization() {
    upgrade_and_roll_back(None);
}

#[test]
#[ignore = "make test-upgrade: needs the previous release"]
fn the_previous_release_runs_beside_this_one_and_can_return_until_finalization() {
    upgrade_and_roll_back(Some(previous_release()));
}

/// Without the binary of the previous release, the current one emulates it.
fn upgrade_and_roll_back(previous: Option<PathBuf>) {
    let speaks = previous.is_none().then_some(BEFORE);
    let mut cluster = Cluster::prepare(&[Engine::Embedded, Engine::StandIn, Engine::Embedded], &[]);
    for node in &mut cluster.nodes {
        (node.program, node.speaks) = (previous.clone(), speaks);
    }
    cluster.launch_all();
    cluster.wait_for_newest_version();
    assert_eq!(versions(&cluster, 0), Some((BEFORE, BEFORE)));
    let writers = Ledgers::start(6, &cluster.ports());
    // Returns the number of subscribers that a script sees. All nodes must store the same.
    let run_script = |cluster: &Cluster, index: usize| {
        let mut subscriber = cluster.client(index);
        let channel = rand::random::<u64>();
        subscriber.ask(&format!("SUBSCRIBE {channel}"));
        let script = "EVAL redis.call('RPUSH','l',redis.call('TIME')[2],redis.call('TIME')[2],redis.call('PUBLISH',ARGV[1],'m')) 0";
        let mut connection = cluster.connect(index);
        ask::<()>(&mut connection, &format!("{script} {channel}")).unwrap();
        ask::<u64>(&mut connection, "LINDEX l -1").unwrap()
    };
    for (index, is_upgrade) in [(0, true), (1, true), (0, false), (1, false), (0, true), (1, true), (2, true)]
    {
        cluster.nodes[index].program = previous.clone().filter(|_| !is_upgrade);
        replace_program(&mut cluster, index, speaks.filter(|_| !is_upgrade));
        if is_upgrade {
            cluster.run(index, "CONFIG SET raft.compare_interval 1s");
        }
        writers.wait_for(200);
        assert_eq!([0, 1, 2].map(|index| run_script(&cluster, index)), [1; 3]);
        write_collections(&cluster, index);
        cluster.run(index, "ACL SETUSER app +raft.node|rebuild +sentinel|masters");
        assert_eq!(versions(&cluster, index).unwrap().0, BEFORE);
        if cluster.leader() != index {
            cluster.run(index, "RAFT.TIMEOUT_NOW");
        }
        writers.wait_for(200);
    }
    finalize(&cluster, 0).unwrap();
    cluster.wait_for_newest_version();
    assert_eq!(run_script(&cluster, 0), 1);
    for index in 0..3 {
        write_collections(&cluster, index);
    }
    writers.wait_for(200);
    writers.finish().check(&mut cluster.connect(0));
    cluster.assert_equal_digests();
    assert_refuses_to_start(&mut cluster, 0, previous, speaks);
}

fn assert_refuses_to_start(
    cluster: &mut Cluster,
    index: usize,
    program: Option<PathBuf>,
    speaks: Option<u16>,
) {
    cluster.stop(index);
    (cluster.nodes[index].program, cluster.nodes[index].speaks) = (program, speaks);
    cluster.launch(index);
    let (code, log) = (cluster.wait_for_end(index), cluster.log(index));
    let refusal = "the cluster has been finalized at version 8, but this binary supports versions up to 7";
    assert!(code.is_some_and(|code| code != 0) && log.contains(refusal), "{code:?}\n{log}");
    (cluster.nodes[index].program, cluster.nodes[index].speaks) = (None, None);
}

/// The new binary has created every file of that node.
#[test]
#[ignore = "make test-upgrade: needs the previous release"]
fn a_node_that_joined_before_finalization_can_be_rolled_back() {
    let mut cluster = Cluster::prepare(&[Engine::Embedded; 2], &[]);
    cluster.nodes.iter_mut().for_each(|node| node.program = Some(previous_release()));
    cluster.launch_all();
    cluster.wait_for_newest_version();
    write_collections(&cluster, 0);
    let new = cluster.add(Engine::Embedded);
    cluster.launch(new);
    let join = format!("RAFT.CLUSTER JOIN 127.0.0.1:{}", cluster.nodes[0].raft_port);
    cluster.run(new, &join);
    write_collections(&cluster, new);
    cluster.nodes[new].program = Some(previous_release());
    replace_program(&mut cluster, new, None);
    write_collections(&cluster, new);
    cluster.assert_equal_digests();
}

#[test]
#[ignore = "make test-upgrade: needs the previous release"]
fn each_release_is_rebuilt_from_the_other() {
    let mut cluster = Cluster::prepare(&[Engine::Embedded; 3], &[]).with_http();
    cluster.nodes.iter_mut().for_each(|node| node.program = Some(previous_release()));
    cluster.launch_all();
    cluster.wait_for_newest_version();
    cluster.nodes[0].program = None;
    replace_program(&mut cluster, 0, None);
    for (index, source) in [(0, 1), (1, 0)] {
        write_collections(&cluster, 2);
        let rebuild = format!("RAFT.NODE REBUILD {}", cluster.nodes[source].id);
        cluster.run(index, &rebuild);
        wait_for("the rebuild", || cluster.metric(index, "storage_repairs_total") == 1.0);
    }
    write_collections(&cluster, 2);
    cluster.assert_equal_digests();
}

/// The previous release writes the older data: version 4 has the log in RocksDB, and version 6 in segments.
#[test]
#[ignore = "make test-upgrade: needs the previous release"]
fn a_cluster_with_older_data_is_loading_until_a_majority_has_the_new_binary() {
    for version in [4, 6] {
        let engines = [Engine::Embedded, Engine::StandIn, Engine::Embedded];
        let mut cluster = Cluster::prepare(&engines, &[("raft.request_timeout", "1s")]);
        for node in &mut cluster.nodes {
            (node.program, node.speaks) = (Some(previous_release()), Some(version));
        }
        cluster.launch_all();
        cluster.wait_for_newest_version();
        let writers = Ledgers::start(6, &cluster.ports());
        writers.wait_for(200);
        // The nodes stop at different positions, with entries that may or may not be committed.
        for index in 0..3 {
            cluster.kill(index);
            (cluster.nodes[index].program, cluster.nodes[index].speaks) = (None, None);
        }

        cluster.launch(0);
        let mut connection = cluster.connect(0);
        wait_for("the member", || cluster.status(0).is_some_and(|status| status.last_log > 0));
        for line in ["SET key value", "GET key", "RAFT.CONSISTENCY eventual", "GET key"] {
            let reply = ask::<()>(&mut connection, line).map_err(|error| text_of(&error));
            let is_refused = reply.as_ref().is_err_and(|error| error.starts_with("LOADING "));
            assert_eq!(is_refused, line.contains("key"), "{line}: {reply:?}");
        }
        for index in 1..3 {
            cluster.launch(index);
            wait_for("the newest version", || versions(&cluster, index) == Some((NEWEST, NEWEST)));
            writers.wait_for(100);
        }
        let ledger = writers.finish();
        (0..3).for_each(|index| ledger.check(&mut cluster.connect(index)));
        assert_eq!(ask::<u64>(&mut connection, "EXISTS key"), Ok(0));
        cluster.assert_equal_digests();
    }
}
