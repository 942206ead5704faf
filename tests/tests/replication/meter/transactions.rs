//! A transaction that exceeds a limit, as its client and the others see it.

use adapter::usage::MEMORY_EXCEEDED;
use tests::cluster::Cluster;
use tests::engine;
use tests::raw::Client;

use super::connect;

/// Runs commands between `MULTI` and `exec`, and returns the last reply.
fn transact(client: &mut Client, lines: &[&str], exec: &str) -> String {
    format!("{:?}", client.pipeline(&[&["MULTI"], lines, &[exec]].concat()).pop().unwrap())
}

#[test]
fn a_transaction_beyond_a_limit_is_refused_as_a_whole_and_leaves_no_trace() {
    let cluster = Cluster::start_shipped(&engine::all(), &[("limits.command_memory", "1MiB")]);
    let [mut client, mut listener, mut blocked, mut watcher] =
        [(); 4].map(|()| connect(&cluster, cluster.leader()));
    client.check(&[("SETRANGE large 600000 x", ":600001"), ("CONFIG SET notify-keyspace-events K$l", "+OK")]);
    let session = client.ask("RAFT.SESSION OPEN").replace(|it: char| !it.is_ascii_hexdigit(), "");
    listener.ask("PSUBSCRIBE *");
    blocked.say("BLPOP jobs 0");
    client.await_info("clients", "blocked_clients:1");
    watcher.check(&[("WATCH n jobs", "+OK")]);

    let refused = format!("-{MEMORY_EXCEEDED}");
    let lines = [
        "INCR n",
        "RPUSH jobs refused",
        "PUBLISH news refused",
        "EVAL redis.call('INCR','n') 0",
        "GET large",
        "GET large",
        "INCR n",
    ];
    assert_eq!(transact(&mut client, &lines, "EXEC"), refused);
    assert_eq!(transact(&mut client, &lines, &format!("RAFT.ONCE {session} 1 EXEC")), refused);
    client.check(&[("WATCH large", "+OK")]);
    assert_eq!(transact(&mut client, &lines, "EXEC"), refused);
    assert_eq!(transact(&mut client, &["GET large", "GET large"], "EXEC"), refused);
    client.check(&[("EXISTS n jobs", ":0")]);

    assert!(transact(&mut watcher, &["PUBLISH news first", "RPUSH jobs first"], "EXEC").contains(":1"));
    for other in [&mut listener, &mut blocked] {
        let first = format!("{:?}", other.receive());
        assert!(first.contains("first"), "{first}");
    }
    cluster.assert_equal_digests();
}
