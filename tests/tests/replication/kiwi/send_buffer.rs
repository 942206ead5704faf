//! Adopting keys that Kiwi reads whole for each page, with the larger send buffer that the manual recommends.

use std::process::Command;

use redis::{Connection, cmd};
use tests::ask::ask;
use tests::cluster::Cluster;
use tests::engine::{self, Engine};

const MEMBERS: usize = 20_000;
const STRING_BYTES: usize = 17 << 20;
const IN_NAMESPACE: &str = "TEST_IN_OWN_NAMESPACE";

/// Runs the calling test again in a network namespace of its own, where `test` may change the socket settings.
fn in_own_namespace(test: impl FnMut(Engine)) {
    if std::env::var_os(IN_NAMESPACE).is_some() {
        assert!(Command::new("ip").args(["link", "set", "lo", "up"]).status().unwrap().success());
        return engine::on_each_kiwi(test);
    }
    let mut unshare = Command::new("unshare");
    unshare.arg("--net").arg(std::env::current_exe().unwrap()).args(std::env::args_os().skip(1));
    assert!(unshare.env(IN_NAMESPACE, "1").status().unwrap().success());
}

fn set_send_buffer(bytes: usize) {
    std::fs::write("/proc/sys/net/ipv4/tcp_wmem", format!("4096 {bytes} {}", bytes.max(4 << 20))).unwrap();
}

/// Adopts a set, a sorted set with equal scores and a string, of 12 MB or more each. Kiwi has its send buffer from the
/// start, and the sidecar expects 64 MiB.
fn adopt(engine: Engine, kiwi_buffer: usize, settings: &[(&str, &str)]) -> Cluster {
    let members: Vec<_> = (0..MEMBERS).map(|number| format!("{number:0600}")).collect();
    let string = tests::seed::noise(STRING_BYTES);
    set_send_buffer(kiwi_buffer);
    let mut cluster = Cluster::prepare(&[engine], settings);
    cluster.kiwi_mut(0).launch();
    let mut kiwi = cluster.kiwi(0).connect();
    for members in members.chunks(400) {
        cmd("SADD").arg("set").arg(members).exec(&mut kiwi).unwrap();
        let scored: Vec<_> = members.iter().map(|member| (0, member)).collect();
        cmd("ZADD").arg("zset").arg(scored).exec(&mut kiwi).unwrap();
    }
    cmd("SET").arg("string").arg(&string).exec(&mut kiwi).unwrap();
    drop(kiwi);
    set_send_buffer(64 << 20);
    cluster.launch_all();
    cluster.wait_for_storage(0, "not adopted yet");
    let mut client = cluster.connect(0);
    client.set_read_timeout(None).unwrap();
    ask::<()>(&mut client, "RAFT.CLUSTER INIT ADOPT").unwrap();

    let sorted = |client: &mut Connection, line| {
        let mut found: Vec<String> = ask(client, line).unwrap();
        found.sort_unstable();
        found
    };
    assert!(sorted(&mut client, "SMEMBERS set") == members);
    assert!(sorted(&mut client, "ZRANGE zset 0 -1") == members);
    assert!(ask::<Vec<u8>>(&mut client, "GET string").unwrap() == string);
    cluster
}

#[test]
#[ignore = "make test-all: needs root"]
fn large_keys_are_adopted_in_a_few_requests() {
    in_own_namespace(|engine| {
        let cluster = adopt(engine, 64 << 20, &[]);
        for (counter, limit) in [("sscan", 4), ("zrangebyscore", 4), ("getrange:work", 2 * STRING_BYTES)] {
            let cost = cluster.kiwi(0).cost(counter);
            // The copy and the verification each read the key.
            assert!(cost.is_none_or(|cost| cost < 2 * limit as u64), "{counter}: {cost:?}");
        }
    });
}

#[test]
#[ignore = "make test-all: needs root"]
fn pages_shrink_if_kiwi_was_started_with_a_smaller_buffer() {
    in_own_namespace(|engine| drop(adopt(engine, 16 << 10, &[("storage.timeout", "6s")])));
}
