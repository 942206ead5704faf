//! `SENTINEL` on the RESP port and on its own listener, and the other ways in which a node can present itself.

use std::collections::{BTreeSet, HashMap};

use tests::ask::{ask, connect, wait_for};
use tests::certificates::Certificates;
use tests::cluster::Cluster;
use tests::differential::resp::Frame;
use tests::engine::Engine::Embedded;
use tests::ports;
use tests::raw::Client;
use tests::solo::Solo;

const ADDR: &str = "SENTINEL get-master-addr-by-name mymaster";

fn address(port: u16) -> String {
    format!(r#"["127.0.0.1", "{port}"]"#)
}

fn listed_ports(port: u16, command: &str) -> BTreeSet<u16> {
    let entries: Vec<HashMap<String, String>> = ask(&mut connect(port), command).unwrap();
    entries.iter().map(|entry| entry["port"].parse().unwrap()).collect()
}

fn with_listeners(cluster: &mut Cluster) -> Vec<u16> {
    let ports: Vec<u16> = cluster.nodes.iter().map(|_| ports::free()).collect();
    for (node, port) in cluster.nodes.iter_mut().zip(&ports) {
        node.set("listen.sentinel", &format!("127.0.0.1:{port}"));
    }
    ports
}

#[test]
fn both_ports_describe_the_cluster_and_announce_a_new_leader() {
    let mut cluster = Cluster::prepare(&[Embedded; 3], &[]);
    let (listeners, ports) = (with_listeners(&mut cluster), cluster.ports());
    cluster.form();
    for (entrances, is_killed) in [(&ports, true), (&listeners, false)] {
        let old = cluster.leader_other_than(0);
        // A leader that shuts down tells its own subscribers first.
        let at = if is_killed { 0 } else { old };
        let without = |all: &[u16], node: usize| (1..3).map(|step| all[(node + step) % 3]).collect();
        wait_for("all sentinels", || {
            listed_ports(entrances[at], "SENTINEL SENTINELS mymaster") == without(entrances, at)
        });
        assert_eq!(listed_ports(entrances[at], "SENTINEL MASTERS"), [ports[old]].into());
        assert_eq!(listed_ports(entrances[at], "SENTINEL REPLICAS mymaster"), without(&ports, old));
        let [mut subscriber, mut application] = [entrances[at], ports[0]].map(Client::connect);
        subscriber.ask("SUBSCRIBE +switch-master");
        application.ask("PSUBSCRIBE *");

        if is_killed {
            cluster.kill(old)
        } else {
            cluster.stop(old)
        }
        assert!(
            Client::connect(ports[0]).ask("CLUSTER INFO").contains("cluster_state:ok"),
            "an election is no failure"
        );
        let answer = Client::connect(entrances[0]).ask(ADDR);
        let new = ports[cluster.leader()];
        assert_eq!(answer, address(new), "the dead leader is never named");
        let switch = format!("mymaster 127.0.0.1 {} 127.0.0.1 {new}", ports[old]);
        assert_eq!(subscriber.receive().items()[2].bytes(), Some(switch.as_bytes()));
        application.check(&[("PING", r#"["pong", ""]"#)]);
        cluster.launch(old);
    }
    let old = cluster.leader();
    Client::connect(listeners[old]).check(&[("SENTINEL FAILOVER mymaster", "+OK")]);
    assert_ne!(cluster.leader(), old);
}

#[test]
fn each_of_several_quick_switches_is_announced() {
    let cluster = Cluster::start(&[Embedded; 3]);
    let ports = cluster.ports();
    wait_for("all addresses", || listed_ports(ports[0], "SENTINEL SENTINELS mymaster").len() == 2);
    let (mut old, mut client) = (cluster.leader(), Client::connect(ports[0]));
    wait_for("the master", || client.ask(ADDR) == address(ports[old]));
    let mut subscriber = Client::connect(ports[0]);
    subscriber.ask("SUBSCRIBE +switch-master");
    let switches = [(); 3].map(|()| {
        let new = cluster.leader_other_than(old);
        wait_for("the new master", || client.ask(ADDR) == address(ports[new]));
        format!("mymaster 127.0.0.1 {} 127.0.0.1 {}", ports[std::mem::replace(&mut old, new)], ports[new])
    });
    for switch in switches {
        assert_eq!(subscriber.receive().items()[2].bytes(), Some(switch.as_bytes()));
    }
}

#[test]
fn passwords_tls_and_resp3_work_on_both_ports_and_the_listener_serves_no_data() {
    let (certificates, mut cluster) = (Certificates::new(), Cluster::prepare(&[Embedded], &[]));
    let (listener, port) = (with_listeners(&mut cluster)[0], cluster.ports()[0]);
    certificates.issue("client", None);
    let settings =
        [("tls.mode", "require"), ("listen.password", "secret"), ("listen.sentinel_service", "jobs")];
    certificates.give(&mut cluster, &settings);
    cluster.launch_each();
    wait_for("the node", || certificates.ask(port, "client", "-a secret SET k v") == "OK");
    for (entrance, mode) in [(port, "cluster"), (listener, "sentinel")] {
        let mut client = certificates.redis(entrance, Some("client"));
        client.check(&[("RESET", "+RESET"), (ADDR, "-NOAUTH Authentication required.")]);
        assert!(client.ask("HELLO 3 AUTH default secret").contains(mode));
        assert!(client.ask("INFO").contains(&format!("redis_mode:{mode}")));
        client.check(&[
            ("SENTINEL GET-MASTER-ADDR-BY-NAME jobs", &address(port)),
            (ADDR, "null"),
            ("SENTINEL MASTER mymaster", "-ERR No such master with that name"),
        ]);
        assert!(matches!(client.call(&[b"SENTINEL", b"MASTER", b"jobs"]), Frame::Map(_)));
        assert_eq!(client.ask("GET k").starts_with("-ERR unknown command"), entrance == listener);
        assert_eq!(client.ask("ROLE") == r#"["sentinel", ["jobs"]]"#, entrance == listener);
    }
}

#[test]
fn a_node_without_a_cluster_names_itself() {
    let solo = Solo::start(&[]);
    solo.client().check(&[(ADDR, &address(solo.port)), ("SENTINEL REPLICAS mymaster", "[]")]);
}

#[test]
fn a_member_can_present_itself_as_a_standalone_redis() {
    let cluster = Cluster::start_with(&[Embedded; 3], &[("listen.redis_mode", "standalone")]);
    let mut client = cluster.client((cluster.leader() + 1) % 3);
    let info = client.ask("INFO");
    assert!(info.contains("redis_mode:standalone") && info.contains("cluster_enabled:0"), "{info}");
    client.check(&[
        ("CLUSTER NODES", "-ERR This instance has cluster support disabled"),
        ("READONLY", "+OK"),
        ("SET k v", "+OK"),
    ]);
}

#[test]
fn every_discovery_reply_agrees_on_the_roles() {
    for shows_replicas in [true, false] {
        let cluster = Cluster::start_with(
            &[Embedded; 3],
            &[("listen.followers_as_replicas", &shows_replicas.to_string())],
        );
        let leader = cluster.nodes[cluster.leader()].port;
        let replicas: BTreeSet<u16> =
            cluster.ports().into_iter().filter(|port| shows_replicas && *port != leader).collect();
        for port in cluster.ports() {
            wait_for("all addresses", || listed_ports(port, "SENTINEL SENTINELS mymaster").len() == 2);
            assert_eq!(listed_ports(port, "SENTINEL REPLICAS mymaster"), replicas);
            let mut client = Client::connect(port);
            client.check(&[("SET k v", "+OK")]);
            let replies = ["ROLE", "INFO replication", "HELLO 2"].map(|line| client.ask(line)).concat();
            let mut expected = vec![
                r#"["master", :"#.to_owned(),
                "role:master".into(),
                r#""role", "master""#.into(),
                format!("connected_slaves:{}", replicas.len()),
            ];
            expected.extend(replicas.iter().flat_map(|port| {
                [format!(r#"["127.0.0.1", "{port}", "#), format!("port={port},state=online")]
            }));
            if replicas.contains(&port) {
                expected = vec![
                    format!(r#"["slave", "127.0.0.1", :{leader}, "connected""#),
                    "role:slave".into(),
                    format!("master_port:{leader}"),
                    "master_last_io_seconds_ago:".into(),
                    "slave_read_repl_offset:".into(),
                    "replica_announced:1".into(),
                    r#""role", "replica""#.into(),
                ];
            }
            assert!(expected.iter().all(|part| replies.contains(part)), "{expected:?} in {replies}");
        }
    }
}

#[test]
#[ignore = "make test-all: needs client libraries"]
fn each_sentinel_client_reads_from_a_follower() {
    let cluster = Cluster::start(&[Embedded; 3]);
    let leader = cluster.nodes[cluster.leader()].port;
    Client::connect(leader).check(&[("SET k v", "+OK")]);
    wait_for("the replicas", || listed_ports(leader, "SENTINEL REPLICAS mymaster").len() == 2);
    let expected: Vec<String> =
        cluster.ports().iter().filter(|port| **port != leader).map(|port| format!("{port} v")).collect();
    let python = tests::env::python();
    for (program, extension) in [("php", "php"), (&python, "py"), ("node", "cjs"), ("ruby", "rb")] {
        let script = format!("{}/apps/sentinel/replica.{extension}", env!("CARGO_MANIFEST_DIR"));
        let output = tests::process::run(program, &[&script, &leader.to_string()]).unwrap();
        assert!(
            !output.is_empty() && output.lines().all(|line| expected.contains(&line.to_owned())),
            "{program}: {output}"
        );
    }
}

#[test]
fn the_listener_has_its_own_password_or_none() {
    const NO_AUTH: &str = "-NOAUTH Authentication required.";
    let mut cluster = Cluster::prepare(&[Embedded], &[("listen.sentinel_password", "finder")]);
    let (listener, port) = (with_listeners(&mut cluster)[0], cluster.ports()[0]);
    cluster.nodes[0].set("listen.password", "data");
    cluster.form();
    let only_finds = |client: &mut Client| {
        client.check(&[(ADDR, &address(port)), ("CLIENT SETNAME app", "+OK")]);
        for line in
            ["SENTINEL FAILOVER mymaster", "ACL LIST", "CLIENT LIST", "CLIENT KILL TYPE normal", "INFO"]
        {
            client.check(&[(line, NO_AUTH)]);
        }
        assert!(client.ask("SUBSCRIBE +switch-master").contains("subscribe"));
    };
    assert!(Client::connect(port).ask("AUTH finder").starts_with("-WRONGPASS"));
    let mut with_password = Client::connect(listener);
    with_password.check(&[(ADDR, NO_AUTH), ("AUTH finder", "+OK"), ("RESET", "+RESET"), (ADDR, NO_AUTH)]);
    assert!(with_password.ask("HELLO 2 AUTH default finder").contains("sentinel"));
    only_finds(&mut with_password);

    cluster.run(0, "CONFIG SET listen.sentinel_auth false limits.handshake_timeout 100ms");
    let mut without = Client::connect(listener);
    assert!(without.ask("HELLO 2").contains("sentinel"));
    only_finds(&mut without);
    Client::connect(port).check(&[(ADDR, NO_AUTH)]);
    // Neither a change of the users nor the time to log in ends a subscription.
    cluster.run(0, "ACL SETUSER other on");
    std::thread::sleep(std::time::Duration::from_millis(300));
    [with_password, without].iter_mut().for_each(|client| client.check(&[("PING", r#"["pong", ""]"#)]));
}
