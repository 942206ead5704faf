//! `REPLICAOF` against stock servers.

use std::path::Path;
use std::thread::sleep;
use std::time::Duration;

use tests::ask::{wait_for, wait_for_some};
use tests::certificates::Certificates;
use tests::cluster::Cluster;
use tests::engine::Engine::{self, Embedded, StandIn};
use tests::raw::Client;
use tests::solo::Solo;
use tests::stock::{Flavor, Stock};
use tests::{contents, ports};

use super::{READONLY, assert_has, await_drained, await_state, data, info};

/// Retries a command after transient errors, since the leader may change at any time.
pub(super) fn settled(node: &mut Client, line: &str) -> String {
    let is_final =
        |reply: &String| !["-TIMEOUT", "-CLUSTERDOWN", "-LOADING"].iter().any(|code| reply.starts_with(code));
    wait_for_some(line, || Some(node.ask(line)).filter(is_final))
}

pub(super) fn follow(node: &mut Client, port: u16) {
    assert_eq!(settled(node, &format!("REPLICAOF 127.0.0.1 {port}")), "+OK");
}

#[test]
#[ignore = "make test-all: interoperability suite"]
fn every_flavor_is_followed_and_taken_over() {
    let solo = Solo::start(&[]);
    let mut node = solo.client();
    for flavor in Flavor::ALL {
        // A snapshot from disk comes with its length, a diskless one between two marks.
        let diskless = if flavor == Flavor::Redis7 { "no" } else { "yes" };
        let stock = Stock::start(flavor, &["--repl-diskless-sync", diskless]);
        let mut source = stock.client();
        data::fill(&stock, 200_000);
        node.check(&[(&format!("SLAVEOF 127.0.0.1 {}", stock.port), "+OK"), ("SET k v", READONLY)]);
        for n in 0..40 {
            data::run(&mut source, &data::round(flavor, n));
            if n == 10 {
                await_state(&mut node, "streaming");
            }
        }
        source.check(&[("SWAPDB 1 2", "+OK"), ("FUNCTION DELETE shop", "+OK"), ("WAIT 1 25000", ":1")]);
        contents::assert_equal(stock.port, solo.port);
        assert_eq!(info(&mut node, "master_link_status"), "up");
        assert_eq!(info(&mut source, "sync_full"), "1");

        source.check(&[("FLUSHALL", "+OK"), ("PFADD hll a", ":1"), ("PFCOUNT hll", ":1")]);
        await_drained(&mut source, &mut node);
        node.check(&[
            ("DBSIZE", ":1"),
            ("FLUSHALL", READONLY),
            ("REPLICAOF NO ONE", "+OK"),
            ("SET own 1", "+OK"),
        ]);
        assert_eq!(info(&mut node, "source0"), "");
        source.await_info("replication", "connected_slaves:0");
    }
}

#[test]
#[ignore = "make test-all: interoperability suite"]
fn a_lagging_copy_expires_nothing_on_its_own() {
    let (solo, stock) = (Solo::start(&[]), Stock::start(Flavor::Redis8, &[]));
    let (mut node, mut source) = (solo.client(), stock.client());
    follow(&mut node, stock.port);
    await_drained(&mut source, &mut node);
    // The source's replicas get the deadlines now, and the rest only after they have passed.
    let soon = adapter::clock::unix_ms() + 500;
    let early = [
        "SET early 1".to_owned(),
        "HSET fields early 1 late 1".to_owned(),
        format!("DEBUG REPLICATE PEXPIREAT early {soon}"),
        format!("DEBUG REPLICATE HPEXPIREAT fields {soon} FIELDS 1 early"),
    ];
    data::run(&mut source, &early);
    await_drained(&mut source, &mut node);
    wait_for("reads to hide the key", || node.ask("EXISTS early") == ":0" && node.ask("HLEN fields") == ":1");
    // Active expiry would remove them meanwhile.
    sleep(Duration::from_millis(300));
    let late = [
        "SET late 1",
        "DEBUG REPLICATE PEXPIREAT late 1000",
        "DEBUG REPLICATE HPEXPIREAT fields 1000 FIELDS 1 late",
        "INCR early",
        "INCR late",
        "DEBUG REPLICATE PERSIST early",
        "EXPIRE late 86400",
        "DEBUG REPLICATE HPERSIST fields FIELDS 2 early late",
        "DEBUG REPLICATE SET overdue 1 PXAT 1000",
    ];
    data::run(&mut source, &late.map(str::to_owned));
    await_drained(&mut source, &mut node);
    node.check(&[("MGET early late", r#"["2", "2"]"#), ("DBSIZE", ":4"), ("REPLICAOF NO ONE", "+OK")]);
    wait_for("active expiry", || node.ask("DBSIZE") == ":3");
    contents::assert_equal(stock.port, solo.port);
}

/// The servers of the tests lack the JSON module, so the source only passes its commands on.
#[test]
#[ignore = "make test-all: interoperability suite"]
fn json_commands_in_the_stream_are_applied() {
    let (solo, stock) = (Solo::start(&[]), Stock::start(Flavor::Redis8, &[]));
    let (mut node, mut source) = (solo.client(), stock.client());
    follow(&mut node, stock.port);
    await_drained(&mut source, &mut node);
    let changes = ["JSON.SET d $ [1,[2]]", "JSON.NUMINCRBY d $[0] 4", "JSON.ARRAPPEND d $[1] true"];
    data::run(&mut source, &changes.map(|change| format!("DEBUG REPLICATE {change}")));
    await_drained(&mut source, &mut node);
    node.check(&[("JSON.GET d", r#""[5,[2,true]]""#), ("JSON.DEL d", READONLY)]);
}

#[test]
#[ignore = "make test-all: interoperability suite"]
fn an_interrupted_snapshot_starts_again_and_mistakes_lose_nothing() {
    let (solo, stock) = (Solo::start(&[]), Stock::start(Flavor::Valkey9, &["--rdb-key-save-delay", "50000"]));
    let (mut node, mut source) = (solo.client(), stock.client());
    node.check(&[
        ("REPLICAOF 127.0.0.1 65536", "-ERR Invalid master port"),
        ("REPLICAOF a,b 1", "-ERR Invalid master host"),
        ("RAFT.FOLLOW SOURCES a 1 b", "-ERR syntax error"),
        ("RAFT.FOLLOW SOURCES a 1 a 1", "-ERR a source is named twice"),
    ]);
    for (port, reason) in [(ports::free(), "refused"), (solo.port, "a node of this cluster")] {
        follow(&mut node, port);
        wait_for(reason, || info(&mut node, "source0_error").contains(reason));
        node.check(&[("GET ready", "\"1\""), ("DEL ready", READONLY)]);
    }

    data::fill(&stock, 1_000_000);
    follow(&mut node, stock.port);
    await_state(&mut node, "loading");
    assert_has(&node.ask("GET ready"), &["-LOADING"]);
    wait_for("the transfer", || source.ask("INFO persistence").contains("rdb_bgsave_in_progress:1"));
    source.check(&[("CONFIG SET rdb-key-save-delay 0", "+OK"), ("CLIENT KILL TYPE replica", ":1")]);
    await_drained(&mut source, &mut node);
    assert_eq!(info(&mut source, "sync_full"), "2");
    contents::assert_equal(stock.port, solo.port);
}

#[test]
#[ignore = "make test-all: interoperability suite"]
fn an_inapplicable_command_stops_replication_at_its_offset_with_an_alarm() {
    let cluster = Cluster::start_shipped(&[StandIn], &[]);
    let mut node = cluster.client(0);
    let stock = Stock::start(Flavor::Redis7, &["--repl-ping-replica-period", "3600", "--databases", "32"]);
    let mut source = stock.client();
    let has_alarm =
        || cluster.status(0).unwrap().alarms.iter().any(|alarm| alarm.name == "replicaof-stopped");
    for (bad, reason) in [
        ("DEBUG REPLICATE NO.SUCH k", "unknown command 'NO.SUCH'"),
        ("DEBUG REPLICATE LPUSH before x", "command 'LPUSH' failed: WRONGTYPE"),
        ("DEBUG REPLICATE raft.acl x", "unknown command 'raft.acl'"),
        ("COPY before copy DB 20", "command 'copy' failed: ERR DB index is out of range"),
    ] {
        source.check(&[("FLUSHALL", "+OK")]);
        follow(&mut node, stock.port);
        await_drained(&mut source, &mut node);
        source.check(&[("SET before 1", "+OK")]);
        let offset = info(&mut source, "master_repl_offset");
        let lines = ["DEBUG REPLICATE MULTI", "SET inside 1", bad, "DEBUG REPLICATE EXEC", "SET after 1"];
        data::run(&mut source, &lines.map(str::to_owned));
        await_state(&mut node, "stopped");
        assert_eq!(info(&mut node, "slave_repl_offset"), offset);
        assert_eq!(info(&mut node, "master_link_status"), "down");
        assert_has(&info(&mut node, "source0_error"), &[reason]);
        wait_for("the log", || cluster.log(0).contains(&format!("stopped at offset {offset}: {reason}")));
        wait_for("the alarm", has_alarm);
        assert_eq!(settled(&mut node, "KEYS *"), r#"["before"]"#);
        assert_eq!(settled(&mut node, "SET k v"), READONLY);
        assert_eq!(settled(&mut node, "REPLICAOF NO ONE"), "+OK");
    }
    wait_for("the alarm to clear", || !has_alarm());
}

#[test]
#[ignore = "make test-all: interoperability suite"]
fn a_database_beyond_the_limit_stops_following_only_while_it_is_used() {
    let stock = Stock::start(Flavor::Redis7, &["--repl-ping-replica-period", "3600", "--databases", "400"]);
    let solo = Solo::start(&[]);
    let (mut node, mut source) = (solo.client(), stock.client());
    follow(&mut node, stock.port);
    await_drained(&mut source, &mut node);
    for (select, reason) in [("SELECT 40", "database 40,"), ("SELECT 300", "database 255 or higher,")] {
        source.check(&[(select, "+OK"), ("SET far 1", "+OK"), ("DEL far", ":1")]);
        await_state(&mut node, "stopped");
        assert_has(&info(&mut node, "source0_error"), &[reason]);
        assert_eq!(settled(&mut node, "REPLICAOF NO ONE"), "+OK");
        follow(&mut node, stock.port);
        await_drained(&mut source, &mut node);
        data::run(&mut source, &["DEBUG REPLICATE PING", "SELECT 0", "INCR near"].map(str::to_owned));
        await_drained(&mut source, &mut node);
    }
    assert_eq!(settled(&mut node, "GET near"), "\"2\"");
}

#[test]
#[ignore = "make test-all: interoperability suite"]
fn following_survives_a_restart() {
    let stock = Stock::start(Flavor::Redis7, &[]);
    let mut source = stock.client();
    let mut cluster = Cluster::start(&[Embedded]);
    let restart = |cluster: &mut Cluster| {
        cluster.stop(0);
        cluster.launch_all();
        cluster.client(0)
    };
    let mut node = cluster.client(0);
    assert_eq!(settled(&mut node, "REPLICAOF NO ONE"), "+OK");
    follow(&mut node, stock.port);
    await_drained(&mut source, &mut node);
    source.check(&[("INCR n", ":1")]);
    await_drained(&mut source, &mut node);
    let mut node = restart(&mut cluster);
    assert_eq!(settled(&mut node, "INCR n"), READONLY);
    source.check(&[("INCR n", ":2")]);
    await_drained(&mut source, &mut node);
    assert_eq!(settled(&mut node, "GET n"), "\"2\"");
    assert_eq!(info(&mut source, "sync_full"), "1");
}

#[test]
#[ignore = "make test-all: interoperability suite"]
fn a_new_leader_resumes_over_tls_with_a_password_that_is_stored_nowhere() {
    const PASSWORD: &str = "only-for-the-link-4711";
    let (certificates, tls_port) = (Certificates::new(), ports::free());
    certificates.issue("any", None);
    let [ca, cert, key] = ["ca", "any", "any-key"].map(|name| certificates.path(name));
    let tls =
        format!("--tls-port {tls_port} --tls-ca-cert-file {ca} --tls-cert-file {cert} --tls-key-file {key}");
    let stock = Stock::start(Flavor::Redis8, &tls.split(' ').collect::<Vec<_>>());
    let mut source = stock.client();
    source.check(&[(&format!("ACL SETUSER mover on >{PASSWORD} +psync +replconf"), "+OK")]);
    data::fill(&stock, 50_000);

    let files = [("source.ca_file", &*ca), ("source.cert_file", &*cert), ("source.key_file", &*key)];
    let settings = [&files[..], &[("raft.keep_entries", "1")]].concat();
    let mut cluster = Cluster::start_shipped(&[Embedded, Embedded, Embedded], &settings);
    let ports = cluster.ports();
    let first = cluster.leader();
    let (mut node, absent) = (Client::connect(ports[(first + 1) % 3]), (first + 2) % 3);
    let missed = cluster.status(absent).unwrap().last_log + 1;
    cluster.kill(absent);
    node.check(&[("CONFIG SET masteruser mover masterauth wrong tls-replication yes", "+OK")]);
    follow(&mut node, tls_port);
    wait_for("the refusal", || info(&mut node, "source0_error").contains("AUTH failed: WRONGPASS"));
    node.check(&[(&format!("CONFIG SET masterauth {PASSWORD}"), "+OK")]);
    follow(&mut node, tls_port);
    await_drained(&mut source, &mut node);
    assert!(!node.ask("CONFIG GET *").contains(PASSWORD) && !node.ask("INFO everything").contains(PASSWORD));

    // One node learns the state from a snapshot.
    for index in (0..3).filter(|index| *index != absent) {
        wait_for("the log to be purged", || {
            data::run(&mut source, &["INCR filler".to_owned()]);
            Client::connect(ports[index]).ask("SAVE");
            cluster.status(index).is_some_and(|status| status.purged > missed)
        });
    }
    cluster.launch(absent);
    cluster.connect(absent);
    await_drained(&mut source, &mut Client::connect(ports[absent]));

    // A stream that does not repeat its SELECT, across a leader that hangs and comes back, and one that dies.
    let syncs = info(&mut source, "sync_full");
    let mut write = || data::run(&mut source, &["SELECT 5", "INCR n", "RPUSH l x"].map(str::to_owned));
    write();
    let hung = cluster.leader();
    cluster.signal(hung, nix::sys::signal::Signal::SIGSTOP);
    write();
    let others = || (0..3).filter(|index| *index != hung);
    wait_for("a new leader", || {
        others().any(|index| cluster.status(index).is_some_and(|status| status.leader == Some(status.id)))
    });
    write();
    cluster.signal(hung, nix::sys::signal::Signal::SIGCONT);
    write();
    let killed = cluster.leader();
    cluster.kill(killed);
    write();
    let mut node = Client::connect(ports[cluster.leader()]);
    await_drained(&mut source, &mut node);
    assert_eq!(info(&mut source, "sync_full"), syncs);
    cluster.launch(killed);
    cluster.leader();
    contents::assert_equal(stock.port, ports[killed]);

    for port in &ports {
        let mut node = Client::connect(*port);
        for write in ["SET k v", "FLUSHALL", "FUNCTION FLUSH", "BLPOP l:0 1", "FCALL bump 1 k", "SWAPDB 0 1"]
        {
            assert_has(&settled(&mut node, write), &["-READONLY"]);
        }
        assert_eq!(settled(&mut node, "EVAL return(redis.call('EXISTS','l:0')) 0"), ":1");
        assert_eq!(settled(&mut node, "ACL SETUSER reader on nopass +get"), "+OK");
        wait_for("the role that Sentinel clients check", || {
            let leader = ports[cluster.leader()];
            let role = if *port == leader {
                r#"["master""#.to_owned()
            } else {
                format!(r#"["slave", "127.0.0.1", :{leader},"#)
            };
            node.ask("ROLE").starts_with(&role)
        });
    }
    cluster.assert_equal_digests();
    assert!(!has_text(cluster.dir(), PASSWORD));
    assert_eq!(settled(&mut Client::connect(ports[killed]), "REPLICAOF NO ONE"), "+OK");
    for port in ports {
        assert_eq!(settled(&mut Client::connect(port), "SET k v"), "+OK");
    }
}

/// Whether a file under a path has the text. Files may vanish meanwhile.
fn has_text(path: &Path, text: &str) -> bool {
    match std::fs::read_dir(path) {
        Ok(entries) => entries.flatten().any(|entry| has_text(&entry.path(), text)),
        Err(_) => std::fs::read(path).is_ok_and(|bytes| String::from_utf8_lossy(&bytes).contains(text)),
    }
}

#[test]
#[ignore = "make test-all: interoperability suite"]
fn nodes_with_the_same_data_are_not_followed_together() {
    let (source, solo) = (Cluster::start(&[Embedded; 3]), Solo::start(&[]));
    let (mut node, ports) = (solo.client(), source.ports());
    let all = ports.iter().map(|port| format!("127.0.0.1 {port}")).collect::<Vec<_>>().join(" ");
    // Only a member knows the id of its cluster.
    (0..3)
        .for_each(|index| source.wait_for_status(index, "a member", |status| !status.cluster_id.is_empty()));
    let refusal = format!("-ERR 127.0.0.1:{} and 127.0.0.1:{} have the same data", ports[0], ports[1]);
    assert_has(&node.ask(&format!("RAFT.FOLLOW SOURCES {all}")), &[&refusal]);
    node.check(&[("INCR ready", ":2")]);

    node.check(&[(&format!("RAFT.FOLLOW SOURCES 127.0.0.1 {}", ports[0]), "+OK")]);
    await_state(&mut node, "streaming");
    source.run(0, "INCR n");
    wait_for("the write", || node.ask("GET n") == "\"1\"");
    assert!(!node.ask("RAFT.STATUS CONDITIONS").contains("source-down"));
    drop(source);
    await_state(&mut node, "down");
    assert_has(&node.ask("RAFT.STATUS CONDITIONS"), &["source-down", "is down: "]);
}

#[test]
#[ignore = "make test-all: interoperability suite"]
fn a_primary_and_its_replica_are_not_followed_together() {
    let (primary, solo) =
        (Stock::start(Flavor::Redis8, &["--repl-diskless-sync-delay", "0"]), Solo::start(&[]));
    let replica = Stock::start(Flavor::Redis8, &["--repl-diskless-sync-delay", "0"]);
    let (mut node, mut second) = (solo.client(), replica.client());
    second.check(&[(&format!("REPLICAOF 127.0.0.1 {}", primary.port), "+OK")]);
    wait_for("the replica", || info(&mut second, "master_link_status") == "up");
    let both = format!("SOURCES 127.0.0.1 {} 127.0.0.1 {}", primary.port, replica.port);
    assert_has(&node.ask(&format!("RAFT.FOLLOW {both}")), &["-ERR", "have the same data"]);

    // A user without INFO shows the replication id only to the leader.
    for stock in [&primary, &replica] {
        stock.client().check(&[("ACL SETUSER mover on >secret +psync +replconf", "+OK")]);
    }
    node.check(&[(&format!("RAFT.FOLLOW AUTH mover secret {both}"), "+OK")]);
    wait_for("a link to stop", || node.ask("INFO replication").contains("it has the same data as"));
    assert_has(&node.ask("RAFT.STATUS CONDITIONS"), &["source-down"]);
    node.check(&[("REPLICAOF NO ONE", "+OK"), ("GET ready", "\"1\"")]);
}

#[test]
#[ignore = "make test-all: interoperability suite"]
fn a_command_over_a_limit_stops_following_until_the_limit_is_raised() {
    tests::engine::on_each(stop_at_a_limit_and_raise_it);
}

fn stop_at_a_limit_and_raise_it(engine: Engine) {
    let stock = Stock::start(Flavor::Redis7, &["--repl-diskless-sync-delay", "0"]);
    let mut cluster = Cluster::prepare(&[engine], &[]);
    cluster.nodes[0].set("limits.command_work", "100000");
    cluster.form();
    cluster.wait_for_newest_version();
    let (mut node, mut source) = (cluster.client(0), stock.client());
    follow(&mut node, stock.port);
    await_drained(&mut source, &mut node);
    data::run(&mut source, &["INCR n", "SETRANGE large 30000000 x", "INCR n"].map(str::to_owned));
    wait_for("the condition", || {
        let conditions = node.ask("RAFT.STATUS CONDITIONS");
        ["source-down", "SETRANGE", "limits.command_work"].iter().all(|part| conditions.contains(part))
    });
    assert_eq!(settled(&mut node, "MGET n large"), r#"["1", null]"#);

    cluster.stop(0);
    cluster.nodes[0].set("limits.command_work", "1000000");
    cluster.launch_all();
    let mut node = cluster.client(0);
    await_drained(&mut source, &mut node);
    assert_eq!([settled(&mut node, "GET n"), settled(&mut node, "STRLEN large")], ["\"2\"", ":30000001"]);
}
