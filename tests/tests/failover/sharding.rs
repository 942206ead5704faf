//! The recipe of docs/sharding.md, with the example files.

use std::net::TcpStream;
use std::process::Command;

use tests::ask::wait_for;
use tests::cluster::Cluster;
use tests::engine::Engine;
use tests::ports;
use tests::process::Parent;
use tests::raw::Client;

use super::matrix::site::haproxy;

const PASSWORD: &str = "a-password-of-the-tests";
const KEYS: usize = 40;

fn connect(port: u16) -> Client {
    wait_for("a listener", || TcpStream::connect(("127.0.0.1", port)).is_ok());
    let mut client = Client::connect(port);
    assert_eq!(client.ask(&format!("AUTH {PASSWORD}")), "+OK");
    client
}

/// A group, and its HAProxy with the port.
fn start_group() -> (Cluster, u16, Parent) {
    let cluster =
        Cluster::prepare_beside_others(&[Engine::Embedded; 3], &[]).with_shipped_config(PASSWORD).formed();
    let (nodes, port) = (cluster.ports().into_iter().map(|port| format!("127.0.0.1:{port}")), ports::free());
    let balancer = haproxy(&cluster, &Vec::from_iter(nodes), &format!("127.0.0.1:{port}"));
    connect(port);
    (cluster, port, balancer)
}

#[test]
#[ignore = "make test-all: needs client libraries"]
fn two_groups_behind_twemproxy_keep_their_keys_through_node_kills() {
    let (mut groups, port) = ([start_group(), start_group()], ports::free());
    let mut config = include_str!("../../../examples/two-groups/nutcracker.yml").to_owned();
    for (example, actual) in [(6379, port), (6381, groups[0].1), (6382, groups[1].1)] {
        assert!(config.contains(&format!(":{example}")));
        config = config.replace(&format!(":{example}"), &format!(":{actual}"));
    }
    let file = groups[0].0.dir().join("nutcracker.yml");
    std::fs::write(&file, config.replace("replace-me-with-a-password-of-your-own", PASSWORD)).unwrap();
    let mut command = Command::new("/usr/sbin/nutcracker");
    command.args(["--stats-addr", "127.0.0.1", "--stats-port", &ports::free().to_string(), "--conf-file"]);
    let _proxy = Parent(command.arg(file).spawn().unwrap());

    let mut client = connect(port);
    let count = |client: &mut Client, round: usize| {
        (0..KEYS).for_each(|key| assert_eq!(client.ask(&format!("INCR k{key}")), format!(":{round}")));
    };
    count(&mut client, 1);
    let sizes = groups.each_ref().map(|(_, port, _)| connect(*port).call(&[b"DBSIZE"]).integer().unwrap());
    assert!(sizes[0] > 0 && sizes[1] > 0 && sizes[0] + sizes[1] == KEYS as i64, "{sizes:?}");

    // One of the nodes leads, and one has twemproxy's connection.
    let cluster = &mut groups[0].0;
    for node in 0..3 {
        cluster.kill(node);
        wait_for("both groups", || (0..KEYS).all(|key| client.ask(&format!("EXISTS k{key}")) == ":1"));
        count(&mut client, node + 2);
        cluster.launch(node);
        cluster.leader();
    }
    client.check(&[("SADD {t}a 1", ":1"), ("SADD {t}b 2", ":1"), ("SUNIONSTORE {t}c {t}a {t}b", ":2")]);

    let refused = include_str!("../../../docs/sharding.md").lines().find(|line| line.contains("is closed"));
    for name in refused.unwrap().split('`').skip(1).step_by(2) {
        assert!(connect(port).try_ask(&format!("{name} 1")).is_err(), "{name}");
    }
}
