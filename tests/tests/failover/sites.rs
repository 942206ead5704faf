//! Two sites: planned switches, takeovers, and the return of the old site.

use std::collections::BTreeSet;
use std::ops::Range;
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};
use std::time::{Duration, SystemTime};

use nix::sys::signal::Signal;
use redis::Commands as _;
use redis::cluster::ClusterClient;
use redis::sentinel::{SentinelClient, SentinelServerType};
use serde_json::Value;
use tests::ask::{ask, retry, wait_for};
use tests::cli::{assert_exits, json, run, succeeded, text};
use tests::cluster::Cluster;
use tests::engine::Engine::{self, Embedded};
use tests::filler::Filler;
use tests::harness::ground::Disk;
use tests::ledger::Ledgers;
use tests::process::hangs;
use tests::stop_guard::StopGuard;

const ROUND_TRIP: Duration = Duration::from_millis(80);
const FENCED: &str = "-CLUSTERDOWN another site has taken over from this node";

fn two_sites(engine: Engine, size: usize, round_trip: Duration) -> Cluster {
    Cluster::start_first_site(engine, size, round_trip).with_second_site()
}

fn sites(cluster: &Cluster, index: usize) -> Vec<Value> {
    json(cluster.ctl(index, "site status --json"))["sites"].as_array().unwrap().clone()
}

fn roles(cluster: &Cluster, index: usize) -> Vec<String> {
    sites(cluster, index).iter().map(|site| site["role"].as_str().unwrap().to_owned()).collect()
}

fn voters(cluster: &Cluster, index: usize) -> Vec<u64> {
    cluster.members(index).unwrap().iter().filter(|member| member.voter).map(|member| member.id).collect()
}

fn wait_until_fenced(cluster: &Cluster, nodes: Range<usize>) {
    for index in nodes {
        cluster
            .wait_for_status(index, "the fence", |status| status.alarms.iter().any(|it| it.name == "fenced"));
        cluster.client(index).check(&[
            ("SET k old", FENCED),
            ("GET k", FENCED),
            ("RAFT.READ eventual GET k", FENCED),
        ]);
    }
}

/// Rejoins site `a`, and notes the new ids of its nodes.
fn rejoin(cluster: &mut Cluster, through: usize) -> Value {
    let report = json(cluster.ctl(through, "site rejoin a --json"));
    for member in cluster.members(through).unwrap() {
        let node = cluster.nodes.iter_mut().find(|node| node.raft_address() == member.raft).unwrap();
        node.configured_id.get_or_insert(std::mem::replace(&mut node.id, member.id));
    }
    report
}

fn unix_ms() -> u64 {
    SystemTime::UNIX_EPOCH.elapsed().unwrap().as_millis() as u64
}

#[test]
#[ignore = "make test-all: six nodes"]
fn ten_switches_lose_nothing() {
    tests::engine::on_each(|engine| {
        let cluster = two_sites(engine, 3, ROUND_TRIP);
        let writers = Ledgers::start(6, &cluster.ports());
        for round in 0..10 {
            writers.wait_for(30);
            let (site, wanted) = if round % 2 == 0 { ("b", [4, 5, 6]) } else { ("a", [1, 2, 3]) };
            succeeded(cluster.ctl(round % 6, &format!("site switch {site}")));
            let leader = cluster.leader();
            assert!(wanted.contains(&cluster.nodes[leader].id) && voters(&cluster, leader) == wanted);
        }
        writers.wait_for(30);
        let ledger = writers.finish();
        ledger.check(&mut cluster.connect(cluster.leader()));
        cluster.assert_equal_when_settled();
        succeeded(cluster.ctl(0, "health"));
    });
}

#[test]
#[ignore = "make test-all: six nodes"]
fn a_takeover_loses_only_what_it_announces_and_the_old_site_returns() {
    tests::engine::on_each(|engine| {
        let mut cluster = two_sites(engine, 3, ROUND_TRIP);
        assert_exits(&cluster.ctl(3, "site takeover b --yes"), 1, "has a reachable majority");
        let (stop, mut client) = (AtomicBool::new(false), cluster.connect(0));
        let (acknowledged, kept) = std::thread::scope(|scope| {
            let writer = scope.spawn(|| {
                let push = |number: u64| {
                    client.rpush("list", format!("element-{number}")).map(|()| unix_ms()).unwrap()
                };
                Vec::from_iter((0..).take_while(|_| !stop.load(Relaxed)).map(push))
            });
            let _guard = StopGuard(&stop);
            let length =
                |index| ask::<u64>(&mut cluster.connect(index), "RAFT.READ eventual LLEN list").unwrap();
            wait_for("writes in the standby", || length(3) > 100);
            cluster.separate_sites();
            let before = length(0);
            wait_for("writes without the standby", || length(0) > before + 100);

            let declined = cluster.ctl(4, "site takeover b");
            assert_exits(&declined, 1, "not confirmed");
            assert!(text(&declined).contains("site b has the writes up to 20"), "{declined:?}");
            assert_eq!(roles(&cluster, 4), ["active", "standby"]);
            let kept = json(cluster.ctl(4, "site takeover b --yes --json"));
            stop.store(true, Relaxed);
            (writer.join().unwrap(), kept)
        });
        cluster.run(5, "SET k new");
        let list: Vec<String> = cluster.connect(3).lrange("list", 0, -1).unwrap();
        let announced = acknowledged.iter().filter(|at| **at <= kept["time_ms"].as_u64().unwrap()).count();
        assert!(
            announced > 90 && (announced..acknowledged.len()).contains(&list.len()),
            "{announced}, {}",
            list.len()
        );
        assert!(list.iter().enumerate().all(|(number, element)| *element == format!("element-{number}")));

        cluster.mend_all();
        wait_until_fenced(&cluster, 0..3);
        cluster.crash_and_restart(1);
        wait_until_fenced(&cluster, 1..2);
        assert_exits(&cluster.ctl(0, "site switch a"), 1, "0 of the 3 nodes of site a can take part");
        assert!(text(&cluster.ctl(3, "health")).contains("site a was taken over"));

        let report = rejoin(&mut cluster, 3);
        let files =
            report["rejoined"].as_array().unwrap().iter().map(|node| node["lost"]["path"].as_str().unwrap());
        let shown: String = files.map(|path| succeeded(run(&["archive", "log", path]))).collect();
        let saved = BTreeSet::from_iter(
            shown.lines().filter_map(|line| line.split_once(" list element-")?.1.parse().ok()),
        );
        assert_eq!(saved, BTreeSet::from_iter(list.len()..acknowledged.len()));
        assert_eq!(
            (roles(&cluster, 3), voters(&cluster, 3)),
            (vec!["standby".into(), "active".into()], vec![4, 5, 6])
        );
        cluster.assert_equal_when_settled();

        cluster.restart(0);
        cluster.leader();
        succeeded(cluster.ctl(0, "site switch a"));
        assert_eq!(cluster.get(cluster.leader(), "k").as_deref(), Some("new"));
    });
}

#[test]
fn a_site_that_was_down_serves_nothing_after_an_interrupted_takeover() {
    let mut cluster = two_sites(Embedded, 1, Duration::ZERO);
    // Each command to a restarted node without a majority first waits this long for the users.
    cluster.run(0, "RAFT.CONFIG SET raft.request_timeout 1s");
    cluster.run(0, "SET k kept");
    cluster.settle();
    cluster.stop(1);
    cluster.run(0, "SET k lost");
    cluster.kill(0);
    cluster.launch_with_failpoint(1, "takeover-promised");
    retry("the node", || cluster.status(1).filter(|status| status.applied > 0).ok_or(()));
    let mut operator = cluster.client(1);
    operator.say("RAFT.SITE TAKEOVER b CONFIRM 1");
    wait_for("the promise", || hangs(cluster.pid(1)));
    cluster.crash_and_restart(1);
    retry("the node", || cluster.status(1).filter(|status| status.applied > 0).ok_or(()));
    let refusal = cluster.client(1).ask("RAFT.SITE TAKEOVER b CONFIRM 999999");
    assert!(refusal.contains("have the log only up to index"), "{refusal}");
    succeeded(cluster.ctl(1, "site takeover b --yes"));

    cluster.launch(0);
    assert!(ask::<String>(&mut cluster.connect(0), "GET k").is_err());
    wait_until_fenced(&cluster, 0..1);
    assert!(succeeded(cluster.ctl(0, "site rejoin a")).contains("node 1 has saved 1 lost log entries to /"));
    assert_eq!(cluster.get(0, "k").as_deref(), Some("kept"));
}

#[test]
fn a_standby_serves_weak_reads_and_its_lag_is_reported() {
    let cluster = two_sites(Embedded, 1, Duration::ZERO);
    assert_eq!((roles(&cluster, 1), voters(&cluster, 1)), (vec!["active".into(), "standby".into()], vec![1]));
    cluster.client(1).check(&[
        ("SET k v", "+OK"),
        ("GET k", "\"v\""),
        ("RAFT.SITE SWITCH a/b", "-ERR invalid site name"),
    ]);
    assert_exits(&cluster.ctl(0, "site switch c"), 1, "no member has the node.site \"c\"");
    wait_for("no lag", || sites(&cluster, 0)[1]["lag_seconds"] == 0.0);

    cluster.separate_sites();
    cluster.client(0).check(&[("SET k newer", "+OK")]);
    cluster.client(1).check(&[("RAFT.READ eventual GET k", "\"v\"")]);
    assert_exits(&cluster.ctl(0, "site switch b"), 1, "0 of the 1 nodes of site b can take part");
    let lag = || cluster.metric(0, "site_lag_seconds{site=\"b\"}");
    wait_for("the condition", || text(&cluster.ctl(0, "health")).contains("standby-lag"));
    assert!(lag() >= 10.0 && sites(&cluster, 1)[1]["lag_seconds"].as_f64() > Some(5.0));
    cluster.mend_all();
    wait_for("no lag", || lag() == 0.0);
}

#[test]
fn a_standby_gets_a_long_backlog_of_small_writes_in_few_appends() {
    let cluster = Cluster::start_first_site(Embedded, 1, Duration::ZERO).with_http().with_second_site();
    let appends = || cluster.metric(1, "append_log_duration_seconds_count");
    cluster.settle();
    cluster.separate_sites();
    let (before, mut client) = (appends(), cluster.client(0));
    (1..=1500).for_each(|count| client.check(&[("INCR n", &format!(":{count}"))]));
    cluster.mend_all();
    cluster.settle();
    cluster.client(1).check(&[("RAFT.READ eventual GET n", "\"1500\"")]);
    // One may have been in flight, and an entry of the cluster's own may follow.
    assert!((1.0..=3.0).contains(&(appends() - before)), "{before}, {}", appends());
}

#[test]
fn a_client_that_is_blocked_in_the_standby_comes_after_those_of_the_active_site() {
    let cluster = two_sites(Embedded, 1, Duration::ZERO);
    let [mut far, mut near, mut pusher] = [1, 0, 0].map(|index| cluster.client(index));
    for (index, waiter) in [(1, &mut far), (0, &mut near)] {
        waiter.say("BLPOP q 0");
        let mut other = cluster.client(index);
        other.await_info("clients", "blocked_clients:1");
        // A pop after a push waits until the leader knows of this node's blocked clients.
        other.pipeline(&["RPUSH other a", "LPOP other"]);
    }
    assert_eq!(format!("{:?}", pusher.pipeline(&["RPUSH q a", "LPOP q"])), "[:1, null]");
    assert_eq!(format!("{:?}", near.receive()), "[\"q\", \"a\"]");

    // The pipeline is one commit: it does not stop for a handover.
    let replies = pusher.pipeline(&["SET first 1", "RPUSH q b", "LPOP q", "SET last 1"]);
    let revisions = pusher.call(&[b"RAFT.REVISION", b"first", b"last"]);
    assert_eq!((&*format!("{:?}", replies[2]), revisions.items()[0]), ("\"b\"", revisions.items()[1]));

    pusher.check(&[("RPUSH q c", ":1")]);
    assert_eq!(format!("{:?}", far.receive()), "[\"q\", \"c\"]");
}

#[test]
#[ignore = "make test-all: needs root"]
fn writes_need_nothing_from_a_slow_stopped_or_full_standby() {
    let cluster = Cluster::start_first_site(Embedded, 1, Duration::ZERO);
    let disk = Disk::mount(&cluster.data_dir(1), "256m").unwrap();
    let (cluster, _disk) = (cluster.with_second_site(), disk);
    let (mut client, value) = (cluster.client(0), "v".repeat(100_000));
    let mut write = |fault: &str| {
        for key in 0..100 {
            let replies =
                client.pipeline(&[&format!("SET {key} {value}"), "PUBLISH c m", "RPUSH q a", "LPOP q"]);
            assert_eq!(format!("{replies:?}"), "[+OK, :0, :1, \"a\"]", "{fault}");
        }
        let alarms = cluster.status(0).unwrap().alarms;
        assert!(alarms.iter().all(|it| it.name != "writes-throttled"), "{fault}: {alarms:?}");
    };
    // No write may wait for this link: together they would outlast the test.
    cluster.link(1).delay(Duration::from_secs(5));
    write("slow");
    cluster.link(1).delay(Duration::ZERO);
    cluster.signal(1, Signal::SIGSTOP);
    write("stopped");
    cluster.signal(1, Signal::SIGCONT);
    cluster.settle();
    let filler = Filler::start(&cluster.data_dir(1));
    cluster.wait_for_status(1, "a full disk", |status| status.alarms.iter().any(|it| it.name == "disk-full"));
    write("full");
    drop(filler);
    cluster.assert_equal_when_settled();
}

#[test]
fn sentinel_and_cluster_clients_follow_a_switch() {
    let mut cluster = Cluster::start_first_site(Embedded, 1, Duration::ZERO);
    let sentinel = format!("127.0.0.1:{}", tests::ports::free());
    cluster.nodes[1].set("listen.sentinel", &sentinel);
    let (cluster, urls) = (cluster.with_second_site(), vec![format!("redis://{sentinel}")]);
    let mut by_slots =
        ClusterClient::new([format!("redis://{}", cluster.address(0))]).unwrap().get_connection().unwrap();
    let mut by_name =
        SentinelClient::build(urls, "mymaster".to_owned(), None, SentinelServerType::Master).unwrap();
    for (count, (site, leader)) in (1..).zip([("b", 1), ("a", 0), ("b", 1)]) {
        succeeded(cluster.ctl(leader, &format!("site switch {site}")));
        assert_eq!(by_slots.incr("n", 1), Ok(count));
        let info: redis::InfoDict = ask(&mut by_name.get_connection().unwrap(), "INFO server").unwrap();
        assert_eq!(info.get("tcp_port"), Some(cluster.nodes[leader].port));
    }
}

#[test]
fn each_command_covers_all_shards() {
    let mut shards = [(); 2].map(|()| two_sites(Embedded, 1, Duration::ZERO));
    let target = shards[1].address(0);
    for line in
        ["enable".to_owned(), format!("add {target}"), format!("move --slots 8192-16383 --to {target}")]
    {
        succeeded(shards[0].ctl(0, &format!("shard {line}")));
    }
    for (shard, key) in shards.iter().zip(["b", "a"]) {
        shard.run(0, &format!("SET {key} 1"));
    }
    for (site, voter) in [("b", 2), ("a", 1)] {
        succeeded(shards[1].ctl(0, &format!("site switch {site}")));
        assert!(shards.iter().all(|shard| voters(shard, shard.leader()) == [voter]));
    }
    succeeded(shards[0].ctl(1, "config set maxclients 77"));
    assert!(shards.iter().all(|shard| shard.client(1).ask("CONFIG GET maxclients").contains("77")));

    for shard in &mut shards {
        shard.settle();
        shard.kill(0);
    }
    let printed = succeeded(shards[0].ctl(1, "site takeover b --yes"));
    assert_eq!(printed.matches("site b has the writes up to").count(), 2, "{printed}");
    for (shard, key) in shards.iter_mut().zip(["b", "a"]) {
        shard.client(1).check(&[(&format!("INCR {key}"), ":2")]);
        shard.launch(0);
        shard.wait_for_status(0, "the fence", |status| status.alarms.iter().any(|it| it.name == "fenced"));
    }
    assert!(succeeded(shards[1].ctl(1, "site rejoin a")).contains("2 nodes of site a have rejoined"));
    wait_for("health", || shards.iter().all(|shard| shard.ctl(1, "health").status.success()));
}
