//! `raft-proxy migrate` into a single node. The drill covers a cluster with faults.

use std::time::Duration;

use tests::ask::wait_for;
use tests::certificates::Certificates;
use tests::cluster::Cluster;
use tests::engine::Engine::Embedded;
use tests::raw::Client;
use tests::solo::Solo;
use tests::stock::{Flavor, Stock};
use tests::{contents, ports};

use super::{Migrate, READONLY, assert_has, data, info};

/// A run that takes longer is taken to hang.
pub(super) const TIMEOUT: Duration = Duration::from_secs(120);

/// Runs `migrate` with a `--max-pause` that suits a slow machine, and returns its output.
pub(super) fn migrate(from: &Stock, to: &Solo, flags: &[&str], code: i32) -> String {
    Migrate::start(from.port, &[to.port], &[flags, &["--max-pause", "20s"]].concat()).finish(code, TIMEOUT)
}

#[test]
#[ignore = "make test-all: interoperability suite"]
fn checks_prompts_and_differences_come_before_the_cut_over() {
    let options = ["--databases", "32", "--maxmemory", "1gb", "--maxmemory-policy", "allkeys-lru"];
    let (solo, stock) = (Solo::start(&[]), Stock::start(Flavor::Valkey9, &options));
    let (mut node, mut source) = (solo.client(), stock.client());
    data::fill(&stock, 100_000);
    source.check(&[("SELECT 20", "+OK"), ("SET far 1", "+OK")]);
    let output = migrate(&stock, &solo, &["--yes"], 1);
    assert_has(&output, &["is Valkey 9", "FAILED   databases", "FAILED   target: it holds 1 keys"]);
    assert_has(&output, &["warning  eviction: allkeys-lru", "warning  backlog", "ok       method: PSYNC"]);
    source.check(&[("FLUSHDB", "+OK"), ("SELECT 0", "+OK")]);
    migrate(&stock, &solo, &["--replace", "--check"], 0);
    assert_has(
        &migrate(&stock, &solo, &["--replace"], 1),
        &["This deletes what the target holds", "not confirmed"],
    );
    node.check(&[("INCR ready", ":2")]);
    assert_eq!(info(&mut source, "sync_full"), "0");

    assert_has(&migrate(&stock, &solo, &["--replace", "--yes", "--no-cutover"], 0), &["none differs"]);
    // Changes that reach only the target, one of each kind that is compared.
    let changes = [
        ("s:0:5", "APPEND s:0:5 x"),
        ("timed:0", "PERSIST timed:0"),
        ("h:0", "HPERSIST h:0 FIELDS 1 a"),
        ("big:hash", "HSET big:hash 0:1 x"),
        ("l:0", "LMOVE l:0 l:0 LEFT RIGHT"),
        ("set:0", "SADD set:0 x"),
        ("z:0", "ZINCRBY z:0 0.001 a"),
        ("x:0", "XGROUP SETID x:0 g $"),
        ("big:stream", "XTRIM big:stream MAXLEN 3"),
        ("bits:0", "DEL bits:0"),
    ];
    data::run(&mut source, &changes.map(|(_, change)| format!("DEBUG REPLICATE {change}")));
    super::await_drained(&mut source, &mut node);
    source.check(&[("ACL SETUSER default -dump", "+OK")]);
    let refused = migrate(&stock, &solo, &["--yes"], 2);
    assert_has(&refused, &["10 keys differ"]);
    source.check(&[("ACL SETUSER default +dump", "+OK")]);
    let repaired = migrate(&stock, &solo, &["--yes", "--no-cutover"], 0);
    for (key, _) in changes {
        assert_has(&refused, &[&format!("Different: \"{key}\" in database 0")]);
        assert_has(&repaired, &[&format!("Copied again: \"{key}\" in database 0")]);
    }
    source.check(&[("DEBUG REPLICATE SET extra 1", "+OK")]);
    assert_has(&migrate(&stock, &solo, &["--yes"], 2), &["keys by database"]);
    node.check(&[("SET k v", READONLY)]);
    source.check(&[("SET extra 1", "+OK")]);

    assert_has(
        &migrate(&stock, &solo, &["--yes"], 0),
        &["writes paused for", "CONFIG SET min-replicas-to-write 0"],
    );
    contents::assert_equal(stock.port, solo.port);
    assert_has(&source.ask("SET stray 1"), &["-NOREPLICAS"]);
    node.check(&[("SET k v", "+OK")]);
    assert_eq!(info(&mut source, "sync_full"), "1");
}

#[test]
#[ignore = "make test-all: interoperability suite"]
fn the_primaries_of_a_redis_cluster_are_merged() {
    let shards = [(0, 5000), (5001, 11000), (11001, 16383)].map(|(first, last)| {
        let bus = ports::free().to_string();
        let stock = Stock::start(Flavor::Redis8, &["--cluster-enabled", "yes", "--cluster-port", &bus]);
        stock.client().check(&[(&format!("CLUSTER ADDSLOTSRANGE {first} {last}"), "+OK")]);
        stock.client().call(&[b"FUNCTION", b"LOAD", data::LIBRARY.as_bytes()]);
        (stock, bus)
    });
    let mut clients = shards.each_ref().map(|(stock, _)| stock.client());
    for (client, (next, bus)) in clients.iter_mut().zip(shards.iter().cycle().skip(1)) {
        client.check(&[(&format!("CLUSTER MEET 127.0.0.1 {} {bus}", next.port), "+OK")]);
    }
    // Every key goes to every primary, and its owner takes it.
    let write = |clients: &mut [Client], prefix: &str| {
        let lines: Vec<String> = (0..100).map(|n| format!("RPUSH {prefix}{n} a b")).collect();
        clients.iter_mut().for_each(|client| drop(client.pipeline(&lines)));
    };
    clients
        .iter_mut()
        .for_each(|client| wait_for("the cluster", || client.ask("CLUSTER INFO").contains("state:ok")));
    write(&mut clients, "old");
    let (solo, seed) = (Solo::start(&[]), &shards[1].0);
    let mut node = solo.client();

    let other = clients[1].ask("CLUSTER MYID").replace('"', "");
    clients[0].check(&[(&format!("CLUSTER SETSLOT 7 MIGRATING {other}"), "+OK")]);
    assert_has(&migrate(seed, &solo, &["--replace", "--yes"], 1), &["FAILED   slots"]);
    clients[0].check(&[("CLUSTER SETSLOT 7 STABLE", "+OK")]);

    migrate(seed, &solo, &["--replace", "--yes", "--no-cutover"], 0);
    node.check(&[("DBSIZE", ":100")]);
    // One primary's FLUSHALL must not remove the keys of the others.
    clients[2].check(&[("FLUSHALL", "+OK")]);
    write(&mut clients, "new");
    assert_has(&migrate(seed, &solo, &["--yes"], 0), &["writes paused for"]);
    let mut merged = contents::of(shards[0].0.port);
    shards[1..].iter().for_each(|(stock, _)| merged.values.extend(contents::of(stock.port).values));
    assert!((101..200).contains(&merged.keys()));
    assert_eq!(merged.differences(&contents::of(solo.port)), "");
    for client in &mut clients {
        assert_has(&client.ask("FLUSHALL"), &["-NOREPLICAS"]);
    }
}

#[test]
#[ignore = "make test-all: interoperability suite"]
fn a_source_that_forbids_psync_is_scanned() {
    let (solo, stock) = (Solo::start(&[]), Stock::start(Flavor::Redis8, &[]));
    data::fill(&stock, 200_000);
    let mut source = stock.client();
    source.check(&[("ACL SETUSER hosted on >pw ~* +@all -psync -sync -config", "+OK")]);
    let flags = ["--source-user", "hosted", "--source-password", "pw", "--replace", "--yes"];
    let run = |more: &[&str], code| migrate(&stock, &solo, &[&flags, more].concat(), code);
    assert_has(&run(&["--method", "psync"], 1), &["FAILED   method", "NOPERM"]);
    assert_has(&run(&[], 1), &["This is not a snapshot", "--writers-stopped"]);
    assert_has(&run(&["--writers-stopped"], 0), &["none differs", "CLIENT UNPAUSE"]);
    contents::assert_equal(stock.port, solo.port);
    assert_eq!(info(&mut source, "sync_full"), "0");
    source.say("SET stray 1");
    assert!(source.hangs());
}

#[test]
#[ignore = "make test-all: interoperability suite"]
fn a_source_is_migrated_over_tls_with_a_password() {
    let (certificates, tls_port) = (Certificates::new(), ports::free());
    certificates.issue("any", None);
    let [ca, cert, key] = ["ca", "any", "any-key"].map(|name| certificates.path(name));
    let tls =
        format!("--tls-port {tls_port} --tls-ca-cert-file {ca} --tls-cert-file {cert} --tls-key-file {key}");
    let stock = Stock::start(Flavor::Redis8, &tls.split(' ').collect::<Vec<_>>());
    stock.client().check(&[("ACL SETUSER mover on >secret ~* &* +@all", "+OK")]);
    data::fill(&stock, 50_000);
    let solo =
        Solo::start(&[("source.ca_file", &ca), ("source.cert_file", &cert), ("source.key_file", &key)]);
    let run = |password: &str, code| {
        let flags = format!(
            "--yes --replace --max-pause 20s --source-user mover --source-password {password} \
             --source-cacert {ca} --source-cert {cert} --source-key {key}"
        );
        Migrate::start(tls_port, &[solo.port], &flags.split(' ').collect::<Vec<_>>()).finish(code, TIMEOUT)
    };
    assert_has(&run("wrong", 1), &["WRONGPASS"]);
    assert_has(&run("secret", 0), &["none differs", "writes paused for"]);
    contents::assert_equal(stock.port, solo.port);
}

#[test]
#[ignore = "make test-all: interoperability suite"]
fn keys_are_selected_mapped_and_skipped_by_either_method() {
    for method in ["psync", "scan"] {
        let (solo, stock) = (Solo::start(&[]), Stock::start(Flavor::Redis8, &["--databases", "32"]));
        let (mut node, mut source) = (solo.client(), stock.client());
        let run = |source: &mut _, lines: &str| {
            data::run(source, &lines.split("; ").map(str::to_owned).collect::<Vec<_>>())
        };
        run(
            &mut source,
            "MSET app:a 1 app:tmp 1 other 1; ARSET app:array 0 x; ARSET array 0 x; SELECT 20; RPUSH app:list a",
        );
        assert_has(
            &migrate(&stock, &solo, &["--replace", "--check", "--map-db", "20:0"], 1),
            &["0 and 20 have the same target"],
        );
        let flags = format!(
            "--replace --yes --writers-stopped --method {method} --match app:* --exclude *tmp --map-db 20:3"
        );
        let with = |more: &str, code| {
            migrate(&stock, &solo, &format!("{flags} {more}").split(' ').collect::<Vec<_>>(), code)
        };
        assert_has(&with("--check", 1), &["FAILED   keys: key \"app:array\""]);
        assert_has(&with("--no-cutover", 1), &["app:array", "nothing was changed"]);
        let output = with("--no-cutover --skip-unsupported", 0);
        assert_has(&output, &["Skipped: key \"app:array\" of database 0 has the type array"]);
        assert_eq!(output.matches("Skipped").count(), 1, "{output}");
        // The stream resumes in a mapped database.
        run(&mut source, "RPUSH app:list b");
        if method == "psync" {
            super::await_drained(&mut source, &mut node);
        }
        run(
            &mut source,
            "CLIENT KILL TYPE replica; RPUSH app:list c; SELECT 0; MSET app:b 2 more 2; ARSET app:array 1 y; DEL other app:a",
        );
        assert_has(&with("--skip-unsupported", 0), &["none differs", "Point the clients"]);
        node.check(&[
            ("KEYS *", r#"["app:b"]"#),
            ("SELECT 3", "+OK"),
            ("RPUSH app:list d", ":4"),
            ("DBSIZE", ":1"),
        ]);
    }
}

#[test]
#[ignore = "make test-all: interoperability suite"]
fn buffers_get_a_warning_only_below_the_advised_sizes() {
    let solo = Solo::start(&[]);
    for (difference, verdict) in [(-1, "warning"), (0, "ok"), (1, "ok")] {
        let [backlog, output] = [64 << 20, 256 << 20].map(|size| (size + difference).to_string());
        let options =
            ["--repl-backlog-size", &backlog, "--client-output-buffer-limit", "replica", &output, "0", "0"];
        let report = migrate(&Stock::start(Flavor::Redis8, &options), &solo, &["--replace", "--check"], 0);
        assert_has(&report, &[&format!("{verdict:9}backlog"), &format!("{verdict:9}output buffer")]);
    }
}

#[test]
#[ignore = "make test-all: interoperability suite"]
fn vector_writes_that_redis_does_not_replicate_arrive_by_the_cut_over() {
    tests::engine::on_each(|engine| {
        let (cluster, stock) = (Cluster::start(&[engine]), Stock::start(Flavor::Redis8, &[]));
        let (mut node, mut source) = (cluster.client(0), stock.client());
        let add = |source: &mut Client, numbers: std::ops::Range<u32>| {
            for (key, reduce, option) in
                [("f", "", "NOQUANT"), ("q", "", "Q8"), ("b", "", "BIN"), ("r", " REDUCE 8", "Q8")]
            {
                let values = |n: u32| {
                    (1..=30).map(|at| format!("{:.5} ", f64::from(n * at * at + 1).sin())).collect::<String>()
                };
                data::run(
                    source,
                    &numbers
                        .clone()
                        .map(|n| format!("VADD {key}{reduce} VALUES 30 {}e{n} {option}", values(n)))
                        .collect::<Vec<_>>(),
                );
            }
        };
        add(&mut source, 1..100);
        source.check(&[("VADD old VALUES 2 1 0 e NOQUANT", ":1"), ("VADD attributed VALUES 2 1 0 e", ":1")]);
        let mut running = Migrate::start(stock.port, &cluster.ports(), &["--replace", "--max-pause", "60s"]);
        running.answer("y");
        wait_for("the comparison", || running.output().contains("Cut over?"));
        add(&mut source, 100..300);
        source.check(&[
            ("VADD old VALUES 2 0 2 e NOQUANT", ":0"),
            ("VADD new VALUES 2 1 0 e NOQUANT", ":1"),
            ("VADD new VALUES 2 0 2 e NOQUANT", ":0"),
            ("VADD attributed VALUES 2 0 1 other CAS SETATTR [1]", ":1"),
            // A Redis without these faults still needs one repair.
            ("DEBUG REPLICATE VSETATTR old e stray", "+OK"),
        ]);
        running.answer("y");
        let output = running.finish(0, TIMEOUT);
        assert_has(&output, &["Copied again: \"old\""]);
        assert!(
            ["f", "q", "b", "r"].iter().all(|key| !output.contains(&format!("again: \"{key}\""))),
            "{output}"
        );
        for read in ["VEMB old e", "VGETATTR old e", "VEMB new e", "VGETATTR attributed other"] {
            assert_eq!(node.ask(read), source.ask(read), "{read}");
        }
        assert_has(&node.ask("RAFT.FOLLOW REPLACE 0 old"), &["no complete copy"]);
    });
}

#[test]
#[ignore = "make test-all: interoperability suite"]
fn the_mode_of_a_standalone_source_is_kept_on_every_node() {
    let (mut cluster, stock) = (Cluster::start(&[Embedded; 3]), Stock::start(Flavor::Redis8, &[]));
    let run = |flag| {
        Migrate::start(stock.port, &cluster.ports(), &["--replace", "--max-pause", "60s", flag])
            .finish(0, TIMEOUT)
    };
    run("--check");
    assert_eq!(cluster.client(0).info("redis_mode"), "cluster");
    run("--yes");
    cluster.crash_and_restart(2);
    cluster.wait_for_status(2, "the restart", |_| true);
    for index in 0..3 {
        cluster.client(index).await_info("server", "redis_mode:standalone");
    }
}

#[test]
#[ignore = "make test-all: interoperability suite"]
fn another_cluster_is_migrated_through_a_follower_while_it_takes_writes() {
    let (old, new) = (Cluster::start(&[Embedded; 3]), Solo::start(&[]));
    let (leader, mut node) = (old.leader(), new.client());
    let (mut source, from) = (old.client(leader), old.ports()[(leader + 1) % 3]);
    let lines = "HSET h a 1 b 2;HEXPIRE h 86400 FIELDS 1 a;SET timed 1 EX 86400;XGROUP CREATE s g 0 MKSTREAM;XADD s 1 f v;\
        XREADGROUP GROUP g c STREAMS s >;SELECT 3;RPUSH l a;SELECT 0";
    data::run(&mut source, &lines.split(';').map(str::to_owned).collect::<Vec<_>>());
    let mut running = Migrate::start(from, &[new.port], &["--replace", "--max-pause", "120s"]);
    running.answer("y");
    wait_for("the comparison", || running.output().contains("Cut over?"));
    // The first use of idempotence and of `XNACK` comes after the comparison.
    source.check(&[("XNACK s g FAIL IDS 1 1", ":1"), ("XCFGSET s IDMP-DURATION 86400", "+OK")]);
    let add = "XADD s IDMP producer message * f v";
    let (id, mut acknowledged) = (source.ask(add), 0);
    running.answer("y");
    wait_for("the fence", || match source.ask("INCR n") {
        reply if reply == READONLY => true,
        reply => {
            acknowledged += 1;
            assert_eq!(reply, format!(":{acknowledged}"));
            false
        }
    });
    assert_has(&running.finish(0, TIMEOUT), &["is raft-proxy", "method: PSYNC", "read-only off"]);
    contents::assert_equal(from, new.port);
    assert_eq!(node.ask("XPENDING s g - + 9"), source.ask("XPENDING s g - + 9"));
    node.check(&[(add, &id), ("INCR n", &format!(":{}", acknowledged + 1))]);
    source.check(&[("INCR n", READONLY)]);
}
