//! How an operator inspects and ends a dispute.

use std::thread;
use std::time::Duration;

use tests::ask::{ask, text_of, wait_for};
use tests::cluster::Cluster;
use tests::engine::{self, Engine};
use tests::http;

use super::{assert_converged, evidence, plant, start, wait_for_pass, write};
use crate::partial_faults::{wait_for_alarm, wait_for_no_alarm};

const KEYS: &str = "/cluster/divergence";

#[test]
#[ignore = "make test-all: fault injection"]
fn during_a_dispute_the_leader_answers_for_all_nodes() {
    engine::on_each(|engine| {
        let mut cluster = start(&[engine; 3], &[]);
        let at = write(&cluster, &["SET k 10"]);
        plant(&mut cluster, 1, at, &["SET k 20"]);
        plant(&mut cluster, 2, at, &["SET k 30"]);
        cluster.elect(1);
        cluster.run(0, "INCR k");
        (0..3).for_each(|index| drop(wait_for_alarm(&cluster, index, index, "diverged")));
        // A restart loses the evidence, and no pass runs yet.
        cluster.crash_and_restart(0);
        cluster.elect(1);
        cluster.settle();
        for index in 0..3 {
            let mut connection = cluster.connect(index);
            let value: u64 = ask(&mut connection, "INCR k").unwrap();
            assert_eq!(value, 22 + index as u64);
            for level in ["linearizable", "lease", "session", "bounded MAXLAG 9000", "eventual"] {
                let read: u64 = ask(&mut connection, &format!("RAFT.READ {level} GET k")).unwrap();
                assert_eq!(read, value, "{level} on {index}");
            }
            let together: (u64, u64) =
                redis::pipe().atomic().get("k").get("k").query(&mut connection).unwrap();
            assert_eq!(together, (value, value));
        }

        // The follower first reserves too little for this reply.
        cluster.run(0, "SETRANGE large 11999999 x");
        assert_eq!(ask::<Vec<u8>>(&mut cluster.connect(0), "GET large").unwrap().len(), 12_000_000);
        cluster.run(0, "DEL large");

        let stale = |cluster: &Cluster| ask::<u64>(&mut cluster.connect(0), "RAFT.READ eventual GET k");
        [1, 2].into_iter().for_each(|index| cluster.kill(index));
        assert!(text_of(&stale(&cluster).unwrap_err()).contains("out of service"));

        [1, 2].into_iter().for_each(|index| cluster.launch(index));
        cluster.leader();
        cluster.run(0, "SET k 7");
        cluster.settle();
        cluster.run(0, "CONFIG SET raft.compare_interval 1s");
        wait_for("the end", || (0..3).all(|index| !cluster.data_dir(index).join("disputed").exists()));
        assert!((0..3).all(|index| evidence(&cluster, index).is_empty()));
        [1, 2].into_iter().for_each(|index| cluster.kill(index));
        assert_eq!(stale(&cluster).unwrap(), 7);
    });
}

#[test]
#[ignore = "make test-all: fault injection"]
fn deleting_the_named_keys_ends_a_dispute_that_has_spread_to_internal_keys() {
    engine::on_each(|engine| {
        let mut cluster = start(&[engine; 2], &[]);
        let at = write(&cluster, &[]);
        plant(&mut cluster, 1, at, &["SET k 1"]);
        // Each of the derived keys changes on only one node.
        let script =
            "EVAL if(redis.call('GET','k'))then\tredis.call('SET','time',redis.call('TIME')[1])end 0";
        cluster.run(0, script);
        let mut watcher = cluster.client(0);
        watcher.check(&[("WATCH k", "+OK")]);
        cluster.run(0, "CONFIG SET raft.compare_interval 1s");
        (0..2).for_each(|_| wait_for_pass(&cluster, 0));
        let alarm = wait_for_alarm(&cluster, 0, 0, "diverged");
        cluster.run(0, "DEL k time");
        (0..2).for_each(|index| wait_for_no_alarm(&cluster, index));
        assert!(alarm.contains("differing keys (2)"), "{alarm}");
        assert_eq!(http::get(cluster.http(0), KEYS).json()["keys"], serde_json::json!([]));
        // A new registration must not get the token of the old one.
        for line in ["SET k 2", script, "DEL k", "WATCH k"] {
            cluster.run(0, line);
        }
        watcher.check(&[("MULTI", "+OK"), ("SET executed 1", "+QUEUED")]);
        watcher.ask("EXEC");
        assert_eq!(cluster.get(0, "executed"), None);
        cluster.assert_equal_when_settled();
        assert!((0..2).all(|index| evidence(&cluster, index).is_empty()));
    });
}

#[test]
#[ignore = "make test-all: fault injection"]
fn a_cycle_of_simultaneous_rebuilds_is_broken() {
    for length in [2, 3] {
        // The latency makes the requests overlap.
        let cluster = Cluster::start_distant(&[Engine::Embedded; 3], &[], Duration::from_millis(30));
        cluster.run(0, "SET k 1");
        let connections: Vec<_> = (0..length).map(|index| cluster.connect(index)).collect();
        let request = |(mut connection, id): (_, usize)| {
            thread::spawn(move || {
                ask::<()>(&mut connection, &format!("RAFT.NODE REBUILD {}", id % length + 1))
            })
        };
        let requests: Vec<_> = connections.into_iter().zip(1..).map(request).collect();
        let refusals: Vec<_> =
            requests.into_iter().filter_map(|request| request.join().unwrap().err()).collect();
        assert!((1..length).contains(&refusals.len()), "{refusals:?}");
        assert!(refusals.iter().all(|error| text_of(error).contains("being rebuilt itself")), "{refusals:?}");
        assert_converged(&cluster);
        assert!((0..3).all(|index| cluster.get(index, "k").is_some()));
    }
}

#[test]
#[ignore = "make test-all: fault injection"]
fn the_names_of_differing_keys_need_credentials() {
    const NAME: &str = "confidential";
    let mut cluster = start(&[Engine::Embedded; 2], &[("raft.compare_interval", "1s")]);
    let at = write(&cluster, &[]);
    plant(&mut cluster, 1, at, &[&format!("SET {NAME} 1")]);
    (0..2).for_each(|index| drop(wait_for_alarm(&cluster, 0, index, "diverged")));
    let address = cluster.http(0);
    wait_for("the event", || http::get(address, "/cluster/events").body.contains("differing keys"));
    for path in [
        "/cluster/health",
        "/cluster/status",
        "/cluster/members",
        "/cluster/events",
        "/readyz?verbose",
        "/ui/state",
    ] {
        assert!(!http::get(address, path).body.contains(NAME), "{path}");
    }
    assert!(!format!("{:?}", cluster.members(0).unwrap()).contains(NAME));
    assert!(cluster.log(0).contains(NAME) && http::get(address, KEYS).body.contains(NAME));
    assert_eq!(http::call(address, "GET", KEYS, &[("Origin", "http://other.example")], "").status, 403);

    cluster.run(0, "ACL SETUSER viewer on >pw +info +raft.status");
    cluster.run(0, "ACL SETUSER default >secret");
    assert_eq!(http::get(address, KEYS).status, 401);
    let viewer = "Basic dmlld2VyOnB3";
    for (credentials, status) in [("Bearer wrong", 401), (viewer, 403), ("Bearer secret", 200)] {
        let answer = http::call(address, "GET", KEYS, &[("Authorization", credentials)], "");
        assert_eq!((answer.status, answer.body.contains(NAME)), (status, status == 200), "{credentials}");
    }
}
