//! Clusters with a Kiwi per node, tested on the stand-in and on a real Kiwi if available.

mod apply_queue;
mod cold;
mod conflicts;
mod costs;
mod detach;
mod drill;
mod dumps;
mod flushall;
mod lists;
mod repair;
mod replies;
mod safety;
mod send_buffer;
mod vector_sets;

use tests::ask::{ask, wait_for, wait_for_some};
use tests::cluster::Cluster;
use tests::engine::{self, ALL_ON_KIWI, Engine};
use tests::history::Writers;
use tests::kiwi::Kiwi;

#[test]
fn writes_reach_every_kiwi() {
    engine::on_each_kiwi(|engine| {
        let cluster = Cluster::start_with(&[engine; 3], &ALL_ON_KIWI);
        let mut client = cluster.connect(0);
        let long = "x".repeat(100_000);
        let mut writes = redis::pipe();
        writes.set("string", "value").set("long", &long).hset("hash", "field", "value");
        writes.rpush("list", &["a", "b", "c"]).zadd("zset", "m", "1.5");
        writes.cmd("SADD").arg("set").arg("m").arg(b"\xff\xfe").exec(&mut client).unwrap();
        cluster.assert_equal_digests();
        cluster.settle();
        for index in 0..3 {
            let mut plain = cluster.kiwi(index).connect();
            for (line, reply) in [
                ("GET string", "value"),
                ("STRLEN long", "100000"),
                ("HGET hash field", "value"),
                ("SCARD set", "2"),
                ("ZSCORE zset m", "1.5"),
            ] {
                assert_eq!(ask::<String>(&mut plain, line).unwrap(), reply, "{line}");
            }
            assert_eq!(ask::<Vec<String>>(&mut plain, "LRANGE list 0 -1").unwrap(), ["a", "b", "c"]);
            let mut through = cluster.connect(index);
            assert_eq!(ask::<String>(&mut through, "GET long").unwrap(), long);
            assert_eq!(ask::<Vec<String>>(&mut through, "LRANGE list 0 -1").unwrap(), ["a", "b", "c"]);
        }
    });
}

#[test]
#[ignore = "make test-all: slow"]
fn a_digest_does_not_wait_for_each_small_collection() {
    engine::on_each_kiwi(walk_over_small_collections);
}

fn walk_over_small_collections(engine: Engine) {
    const PAIRS: u64 = 1500;
    let cluster = Cluster::start_with(&[engine; 1], &ALL_ON_KIWI);
    let mut client = cluster.connect(0);
    let mut writes = redis::pipe();
    for number in 0..PAIRS {
        writes.cmd("HSET").arg(format!("hash:{number}")).arg("field").arg(number).ignore();
        writes.cmd("RPUSH").arg(format!("list:{number}")).arg(number).ignore();
    }
    let () = writes.query(&mut client).unwrap();
    costs::assert_costs_at_most(&cluster, "batches", 2 * PAIRS / 20, || {
        let before = cluster.kiwi(0).cost("batches");
        let (_, _): (u64, String) = redis::cmd("RAFT.DIGEST").query(&mut client).unwrap();
        assert!(before.is_none() || cluster.kiwi(0).cost("batches") > before, "the digest did not read Kiwi");
    });
}

#[test]
#[ignore = "make test-all: slow"]
fn a_leader_without_its_kiwi_transfers_leadership_and_flushes_missed_writes_later() {
    engine::on_each_kiwi(|engine| {
        let mut cluster = Cluster::start_with(&[engine; 3], &ALL_ON_KIWI);
        let leader = cluster.leader();
        cluster.run(leader, "SET k before");
        cluster.settle();
        cluster.kiwi_mut(leader).kill();
        let mut there = cluster.connect(leader);
        let refused = redis::cmd("GET").arg("k").query::<String>(&mut there).unwrap_err();
        assert!(refused.to_string().contains("the storage"), "{refused}");
        let next = wait_for_some("another leader", || Some(cluster.leader()).filter(|next| *next != leader));
        let mut at_next = cluster.connect(next);
        assert_eq!(ask::<String>(&mut at_next, "GET k").unwrap(), "before");
        let () = redis::cmd("SET").arg("k").arg("after").query(&mut at_next).unwrap();
        cluster.kiwi_mut(leader).launch();
        cluster.settle();
        assert_eq!(ask::<String>(&mut cluster.kiwi(leader).connect(), "GET k").unwrap(), "after");
        cluster.assert_equal_digests();
    });
}

#[test]
#[ignore = "make test-all: slow"]
fn a_backlog_too_large_for_memory_is_flushed_when_kiwi_returns() {
    engine::on_each_kiwi(|engine| {
        const KEYS: u64 = 400_000;
        let mut cluster = Cluster::start_with(&[engine; 3], &ALL_ON_KIWI);
        let leader = cluster.leader();
        let away = (leader + 1) % 3;
        let mut client = cluster.connect(leader);
        cluster.kiwi_mut(away).kill();
        let () = ask(&mut client, "HSET from field value").unwrap();
        let () = ask(&mut client, "RENAME from to").unwrap();
        for first in (0..KEYS).step_by(1000) {
            let pairs = (first..first + 1000).map(|number| (format!("key:{number}"), number));
            redis::Cmd::mset(&Vec::from_iter(pairs)).exec(&mut client).unwrap();
        }
        let () = ask(&mut client, "RENAME to last").unwrap();
        // The latest changes may not be counted yet.
        wait_for("the changes wait for a Kiwi", || waiting(&cluster, away) > KEYS / 2);
        cluster.crash_and_restart(away);
        cluster.kiwi_mut(away).launch();
        cluster.settle();
        assert_eq!(waiting(&cluster, away), 0);
        let mut plain = cluster.kiwi(away).connect();
        for first in (0..KEYS).step_by(1000) {
            let keys = Vec::from_iter((first..first + 1000).map(|number| format!("key:{number}")));
            let values: Vec<u64> = redis::cmd("MGET").arg(keys).query(&mut plain).unwrap();
            assert!(values.into_iter().eq(first..first + 1000), "{first}");
        }
        let value: String = ask(&mut plain, "HGET last field").unwrap();
        let gone: u64 = ask(&mut plain, "EXISTS from to").unwrap();
        assert_eq!((value.as_str(), gone), ("value", 0));
        cluster.assert_equal_digests();
    });
}

fn waiting(cluster: &Cluster, index: usize) -> u64 {
    cluster.backend(index, "pending_changes").parse().unwrap()
}

#[test]
#[ignore = "make test-all: slow"]
fn content_is_compared_while_a_snapshot_is_installed() {
    engine::on_each_kiwi(|engine| {
        let often = [("raft.snapshot_log_bytes", "1MiB"), ("raft.keep_entries", "10")];
        let mut cluster = Cluster::start_with(&[engine; 3], &[&ALL_ON_KIWI[..], &often].concat());
        let leader = cluster.leader();
        let away = (leader + 1) % 3;
        let mut client = cluster.connect(leader);
        let mut lists = redis::pipe();
        for number in 0..3000 {
            lists.cmd("RPUSH").arg(format!("list:{number}")).arg(number).arg("end").ignore();
        }
        let () = lists.query(&mut client).unwrap();
        cluster.assert_equal_digests();
        cluster.settle();
        cluster.kill(away);
        let before = cluster.status(leader).unwrap().applied;
        let filler = "v".repeat(64 * 1024);
        wait_for("the log is purged", || {
            let () = redis::cmd("SET").arg("filler").arg(&filler).query(&mut client).unwrap();
            cluster.status(leader).is_some_and(|status| status.purged > before)
        });
        cluster.launch(away);
        let mut asked = 0;
        while cluster.status(away).is_none_or(|status| status.snapshot <= before) {
            let digest: redis::RedisResult<(u64, String)> = ask(&mut cluster.connect(away), "RAFT.DIGEST");
            asked += u32::from(digest.is_ok());
            if let Err(error) = digest {
                assert!(!error.to_string().contains("lost"), "{error}");
            }
        }
        println!("{engine:?}: {asked} times");
        cluster.assert_equal_digests();
    });
}

#[test]
fn a_foreign_kiwi_is_rejected_and_keeps_its_data() {
    engine::on_each_kiwi(|engine| {
        let mut cluster = Cluster::start(&[engine; 3]);
        let victim = (cluster.leader() + 1) % 3;
        cluster.run(victim, "SET k v");
        cluster.settle();
        let mut client = cluster.connect(victim);
        let refused =
            redis::cmd("SET").arg("__raft_proxy__:mark:0").arg("x").query::<()>(&mut client).unwrap_err();
        assert!(refused.to_string().contains("reserved"), "{refused}");
        // Another node's Kiwi.
        cluster.kill(victim);
        let address = cluster.kiwi((victim + 1) % 3).address();
        cluster.nodes[victim].set("storage.address", &address);
        cluster.launch(victim);
        cluster.wait_for_storage(victim, "the data of another node");
        // A Kiwi with unrelated data.
        cluster.kill(victim);
        let stranger = Kiwi::start_anywhere(engine, &[]);
        let () = redis::cmd("SET").arg("precious").arg("v").query(&mut stranger.connect()).unwrap();
        cluster.nodes[victim].set("storage.address", &stranger.address());
        cluster.launch(victim);
        cluster.wait_for_storage(victim, "without this node's ownership marker");
        assert_eq!(ask::<String>(&mut stranger.connect(), "GET precious").unwrap(), "v");
    });
}

#[test]
fn kiwi_status_is_reported_over_resp_and_to_prometheus() {
    engine::on_each_kiwi(check_kiwi_status);
}

fn check_kiwi_status(engine: Engine) {
    let settings = [("storage.keep_values", "0"), ("storage.cache_size", "1MiB")];
    let mut cluster = Cluster::prepare(&[engine], &settings).with_http().formed();
    let mut client = cluster.connect(0);
    let () = redis::cmd("SET").arg("k").arg("v").query(&mut client).unwrap();
    cluster.settle();
    for _ in 0..3 {
        assert_eq!(ask::<String>(&mut client, "GET k").unwrap(), "v");
    }
    let text = |name: &str| cluster.backend(0, name);
    assert_eq!(
        (text("kind"), text("state"), text("instances")),
        ("kiwi".into(), "up".into(), "several".into())
    );
    assert_eq!(text("address"), cluster.kiwi(0).address());
    assert_eq!(text("pending_changes"), "0");
    assert!(text("cache_hits").parse::<u64>().unwrap() >= 2);
    let info: String = redis::cmd("INFO").arg("storage").query(&mut client).unwrap();
    assert!(info.contains("storage_kind:kiwi\r\n") && info.contains("storage_state:up\r\n"), "{info}");
    let metrics = tests::http::get(cluster.http(0), "/metrics").body;
    for line in
        ["raft_proxy_storage_up 1", "raft_proxy_storage_cache_hits_total ", "raft_proxy_storage_cache_bytes "]
    {
        assert!(metrics.contains(line), "{line}\n{metrics}");
    }
    cluster.kiwi_mut(0).kill();
    cluster.wait_for_storage(0, "nothing is listening");
    assert_eq!(cluster.backend(0, "state"), "down");
    assert!(tests::http::get(cluster.http(0), "/metrics").body.contains("raft_proxy_storage_up 0"));
}

#[test]
#[ignore = "make test-all: slow"]
fn no_acknowledged_write_is_lost_or_duplicated_when_nodes_and_kiwis_are_killed() {
    engine::on_each_kiwi(|engine| {
        let mut cluster = Cluster::start_with(&[engine; 3], &ALL_ON_KIWI);
        let writers = Writers::start(16, cluster.ports());
        writers.wait_for(300);
        for round in 0..6 {
            let leader = cluster.leader();
            let victim = (leader + round) % 3;
            match round % 3 {
                0 => {
                    cluster.kill(victim);
                    writers.wait_for(50);
                    cluster.launch(victim);
                }
                1 => {
                    cluster.kiwi_mut(victim).kill();
                    writers.wait_for(50);
                    cluster.kiwi_mut(victim).launch();
                }
                _ => {
                    cluster.kill(victim);
                    cluster.kiwi_mut(victim).kill();
                    writers.wait_for(50);
                    cluster.launch(victim);
                    cluster.kiwi_mut(victim).launch();
                }
            }
            cluster.leader();
            writers.wait_for(100);
        }
        let history = writers.finish();
        cluster.settle();
        history.check_all(&cluster);
        cluster.assert_equal_digests();
    });
}
