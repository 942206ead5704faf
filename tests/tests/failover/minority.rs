//! What a node without a majority tells its clients.

use nix::sys::signal::Signal;
use tests::ask::wait_for;
use tests::cluster::{Cluster, WAIT_TIMEOUT};
use tests::engine::Engine::Embedded;
use tests::raw::Client;
use tests::solo::is_closed;

#[test]
#[ignore = "make test-all: slow"]
fn an_isolated_leader_reports_failure_lists_its_peers_and_disconnects_waiting_clients() {
    let cluster = Cluster::start_linked(&[Embedded; 3], &[]);
    let leader = cluster.leader();
    let port = cluster.nodes[leader].port;
    let waiting = ["BLPOP k 0", "XREAD BLOCK 0 STREAMS s $", "SUBSCRIBE c"].map(|line| {
        let mut client = Client::connect(port);
        client.say(line);
        client
    });
    let mut client = Client::connect(port);
    wait_for("the clients to wait", || {
        let list = client.ask("CLIENT LIST");
        ["flags=b", "flags=P"].map(|flag| list.matches(flag).count()) == [2, 1]
    });

    let [mut tracks, mut reads] = [(); 2].map(|()| Client::connect(port));
    tracks.call_ok(&[b"HELLO", b"3"]);
    tracks.check(&[("CLIENT TRACKING ON", "+OK")]);
    reads.check(&[("READONLY", "+OK"), ("RAFT.CONSISTENCY", "\"linearizable\"")]);
    cluster.client((leader + 1) % 3).check(&[("READONLY", "+OK"), ("RAFT.CONSISTENCY", "\"bounded 5000\"")]);

    cluster.isolate(leader);
    client.await_info("replication", "master_link_status:down");
    assert!(waiting.iter().chain([&tracks]).all(|client| is_closed(client, WAIT_TIMEOUT)));
    assert!(reads.ask("EXISTS other").starts_with('-'));
    assert!(client.ask("ROLE").starts_with(r#"["slave""#));
    assert!(client.ask("CLUSTER INFO").contains("cluster_state:fail"));
    assert!(client.call(&[b"SENTINEL", b"GET-MASTER-ADDR-BY-NAME", b"mymaster"]).items().is_empty());
    let slots = client.call(&[b"CLUSTER", b"SLOTS"]);
    let named: Vec<_> = slots.items()[0].items()[2..].iter().map(|node| node.items()[1].integer()).collect();
    assert!(named.len() == 3 && named[0] != Some(port.into()), "{named:?}");
    client.check(&[("SET k v", "-CLUSTERDOWN No raft leader")]);

    cluster.mend_all();
    wait_for("a majority", || !client.ask("INFO replication").contains("master_link_status:down"));
}

#[test]
fn a_follower_that_reaches_only_its_leader_among_five_has_no_majority() {
    let mut cluster = Cluster::start(&[Embedded; 5]);
    let leader = cluster.leader();
    (2..5).for_each(|step| cluster.kill((leader + step) % 5));
    cluster.client((leader + 1) % 5).await_info("replication", "master_link_status:down");
}

#[test]
fn retryable_replies_distinguish_rejected_from_unknown_and_an_undelivered_job_is_requeued() {
    let cluster = Cluster::start_shipped(&[Embedded; 3], &[]);
    let leader = cluster.leader();
    let connect = || cluster.client(leader);
    let signal_others = |signal| (1..3).for_each(|step| cluster.signal((leader + step) % 3, signal));
    let [mut consumer, mut idle, mut caching] = [connect(), connect(), connect()];
    caching.check(&[("CLIENT TRACKING ON", "+OK")]);
    idle.check(&[("RPUSH jobs a b", ":2")]);

    signal_others(Signal::SIGSTOP);
    assert!(consumer.try_ask("BLPOP jobs 0").is_err(), "an unknown outcome closes the connection");
    idle.check(&[("INCR n", "-LOADING No raft leader")]);
    assert!(is_closed(&idle, WAIT_TIMEOUT), "a client of the former leader looks for the new one");
    assert!(is_closed(&caching, WAIT_TIMEOUT), "its cache would go stale");
    let mut client = connect();
    client.check(&[
        ("INCR n", "-LOADING No raft leader"),
        ("GET n", "-LOADING no quorum for read"),
        ("MULTI", "+OK"),
        ("INCR n", "+QUEUED"),
        ("EXEC", "-LOADING No raft leader"),
        ("ASKING", "+OK"),
        ("INCR n", "-CLUSTERDOWN No raft leader"),
    ]);

    signal_others(Signal::SIGCONT);
    wait_for("a majority", || !client.ask("INFO replication").contains("master_link_status:down"));
    let mut client = connect();
    client.check(&[("INCR n", ":1")]);
    wait_for("the job to be back", || client.ask("LRANGE jobs 0 -1") == r#"["a", "b"]"#);
}

#[test]
#[ignore = "make test-all: slow"]
fn a_follower_without_a_majority_disconnects_the_clients_that_it_keeps_rejecting() {
    let mut cluster = Cluster::start_shipped(&[Embedded; 3], &[]);
    let leader = cluster.leader();
    let port = cluster.nodes[(leader + 1) % 3].port;
    [(leader + 2) % 3, leader].into_iter().for_each(|node| cluster.kill(node));
    let mut observer = Client::connect(port);
    // The second client connects while there is no majority.
    for _ in 0..2 {
        let (connected, mut client) = (std::time::Instant::now(), Client::connect(port));
        observer.await_info("replication", "master_link_status:down");
        wait_for("the disconnection", || client.try_ask("GET k").is_err());
        assert!(connected.elapsed().as_secs() >= 5);
    }
    observer.check(&[("PING", "+PONG")]);
}

#[test]
fn a_starting_node_gives_cluster_clients_an_error_instead_of_an_empty_map() {
    let mut cluster = Cluster::prepare(&[Embedded; 3], &[]).with_shipped_config("");
    cluster.launch(0);
    let refused = tests::ask::ask::<()>(&mut cluster.connect(0), "CLUSTER SLOTS").unwrap_err();
    assert_eq!(refused.code(), Some("LOADING"));
}
