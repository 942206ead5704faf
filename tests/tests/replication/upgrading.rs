//! Rolling upgrades and rollbacks under load.
//!
//! The current binary emulates the older one: with `SPEAK_CLUSTER_VERSION`, it supports only the formats up to that
//! version. `make test-upgrade` also runs the binaries of earlier releases.

mod diverged;

use std::path::PathBuf;

use redis::Value;
use tests::ask::{ask, text_of, wait_for, words};
use tests::cluster::{Cluster, release};
use tests::engine::{self, Engine};
use tests::ledger::Ledgers;

/// The cluster version before the upgrade.
const BEFORE: u16 = 1;
const NEWEST: u16 = 7;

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
    engine::on_each(upgrade);
}

fn upgrade(engine: Engine) {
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
                    Ok(Value::SimpleString("OK 1".to_owned())),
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

    // Commands that need the new version are rejected without effect.
    for line in ["WATCH key", "RAFT.IF key 0 SET key value"] {
        let refused =
            ask::<Value>(&mut cluster.connect(0), line).map_err(|error| text_of(&error)).unwrap_err();
        assert!(refused.contains("keeps no revisions of keys yet"), "{refused}");
    }

    refuse_what_is_new(&cluster);
    let script = "EVAL return(redis.call('xadd','s','*','f','v')) 0";
    for line in ["XADD s * f v", "XREAD BLOCK 0 STREAMS s $", script] {
        let refused = ask::<Value>(&mut cluster.connect(0), line);
        assert!(refused.is_err(), "{line}: {refused:?}");
    }
    for line in ["PFADD key element", "GEOADD key 1 1 member", "MIGRATE 127.0.0.1 1 key 0 1"] {
        let refused = ask::<Value>(&mut cluster.connect(0), line).map_err(|error| text_of(&error));
        let refused = refused.unwrap_err();
        assert!(refused.contains("the cluster version is 4 or later"), "{refused}");
    }

    assert_eq!(finalize(&cluster, 0), Ok(Value::SimpleString("OK 7".to_owned())));
    for index in 0..3 {
        wait_for("the new version on all nodes", || versions(&cluster, index) == Some((NEWEST, NEWEST)));
    }
    assert_eq!(
        finalize(&cluster, 2),
        Ok(Value::SimpleString("OK 7".to_owned())),
        "a second time changes nothing"
    );
    let added = ask::<String>(&mut cluster.connect(1), "XADD s 1-1 f v");
    assert_eq!(added.as_deref(), Ok("1-1"));
    writers.wait_for(200);

    // After finalization, a rollback fails with a clear error, and the attempt loses no data.
    cluster.stop(1);
    cluster.nodes[1].speaks = Some(BEFORE);
    cluster.launch(1);
    let code = cluster.wait_for_end(1);
    let log = cluster.log(1);
    let refusal = "the cluster has been finalized at version 7, but this binary supports versions up to 1";
    assert!(code.is_some_and(|code| code != 0) && log.contains(refusal), "{code:?}\n{log}");
    cluster.nodes[1].speaks = None;
    cluster.launch(1);
    cluster.leader();
    writers.wait_for(200);

    let ledger = writers.finish();
    for index in 0..3 {
        ledger.check(&mut cluster.connect(index));
    }
    cluster.settle();
    cluster.assert_equal_digests();
}

/// A hash whose field has a deadline, as Redis 7.4 dumps it.
const HASH_OF_7_4: &[u8] =
    b"\x18\xe0QrN\x18\t\x00\x00\x03\x00\x01c\xc0\x03\x01\x01b\xc0\x02g\x11\x01a\xc0\x01\x0c\x00\xdd\xfe\xc6L4\x07E5";

/// Checks that commands unknown to the old binary are rejected, so that they never reach a log that it may read.
fn refuse_what_is_new(cluster: &Cluster) {
    let mut connection = cluster.connect(0);
    let calls = [
        words("HEXPIRE hash 9 FIELDS 1 f"),
        words("HTTL hash FIELDS 1 f"),
        words("HSCAN hash 0 NOVALUES"),
        redis::cmd("RESTORE").arg("hash").arg(0).arg(HASH_OF_7_4).to_owned(),
    ];
    for call in calls {
        let refused = text_of(&call.query::<Value>(&mut connection).unwrap_err());
        assert!(refused.contains("the cluster version is 4 or later"), "{refused}");
    }
}

#[test]
fn a_new_cluster_starts_at_the_newest_version_and_rejects_older_binaries() {
    let mut cluster = Cluster::start(&[Engine::Embedded; 3]);
    cluster.wait_for_newest_version();
    assert_eq!(versions(&cluster, 2), Some((NEWEST, NEWEST)));
    let told: String = ask(&mut cluster.connect(1), "INFO raft").unwrap();
    assert!(told.contains("raft_cluster_version:7\r\nraft_newest_version:7\r\n"), "{told}");

    let old = cluster.add(Engine::Embedded);
    cluster.nodes[old].speaks = Some(BEFORE);
    cluster.launch(old);
    let seed = format!("RAFT.CLUSTER JOIN 127.0.0.1:{}", cluster.nodes[0].raft_port);
    let refused = ask::<Value>(&mut cluster.connect(old), &seed).map_err(|error| text_of(&error));
    let refused = refused.unwrap_err();
    assert!(refused.contains("this cluster's version is 7"), "{refused}");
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
fn cluster_version_4_runs_beside_this_one_and_can_return_until_finalization() {
    upgrade_and_roll_back(None, 4);
}

#[test]
#[ignore = "make test-upgrade: needs an earlier release"]
fn release_80ee39d_runs_beside_this_one_and_can_return_until_finalization() {
    upgrade_and_roll_back(Some(release("80ee39d")), 5);
}

#[test]
#[ignore = "make test-upgrade: needs an earlier release"]
fn release_a5319ab_runs_beside_this_one_and_can_return_until_finalization() {
    upgrade_and_roll_back(Some(release("a5319ab")), 6);
}

/// `previous` is a binary whose newest cluster version is `version`. Without it, the current binary emulates one.
fn upgrade_and_roll_back(previous: Option<PathBuf>, version: u16) {
    let speaks = previous.is_none().then_some(version);
    let mut cluster = Cluster::prepare(&[Engine::Embedded, Engine::StandIn, Engine::Embedded], &[]);
    for node in &mut cluster.nodes {
        (node.program, node.speaks) = (previous.clone(), speaks);
    }
    cluster.launch_all();
    cluster.wait_for_newest_version();
    assert_eq!(versions(&cluster, 0), Some((version, version)));
    let has_version_5 = version >= 5;
    let writers = Ledgers::start(6, &cluster.ports());
    // Returns the number of subscribers that a script sees. All nodes must store the same.
    let run_script = |cluster: &Cluster, index: usize| {
        let mut subscriber = tests::raw::Client::connect(cluster.nodes[index].port);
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
            ask::<()>(&mut cluster.connect(index), "CONFIG SET raft.compare_interval 1s").unwrap();
        }
        writers.wait_for(200);
        assert_eq!([0, 1, 2].map(|index| run_script(&cluster, index)), [u64::from(has_version_5); 3]);
        write_collections(&cluster, index);
        assert_eq!(
            ask::<()>(&mut cluster.connect(index), "ACL SETUSER app +raft.node|rebuild").is_ok(),
            version >= 6
        );
        assert_eq!(
            ask::<()>(&mut cluster.connect(index), "ACL SETUSER app +sentinel|masters").is_ok(),
            has_version_5
        );
        if cluster.leader() != index {
            ask::<()>(&mut cluster.connect(index), "RAFT.TIMEOUT_NOW").unwrap();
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
}
