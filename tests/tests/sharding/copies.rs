//! `export`, `import` and `migrate` with shards.

use redis::Commands as _;
use tests::ask::wait_for;
use tests::cli::{self, assert_exits, run, stderr, succeeded};
use tests::cluster::Cluster;
use tests::engine::Engine::{Embedded, StandIn};
use tests::stock::{Flavor, Stock};

use crate::shards::{LOWER, UPPER, cluster_client, group, move_to, pair, resume, stop_move_at};

const KEYS: usize = 300;

fn fill() -> Vec<String> {
    (0..KEYS).flat_map(|n| [format!("SET s{n} {n} EX 9000"), format!("HSET h{n} f {n}")]).collect()
}

fn assert_filled(first: &Cluster, second: &Cluster, others: i64) {
    let sizes = [first, second].map(|shard| shard.client(0).call(&[b"DBSIZE"]).integer().unwrap());
    assert!(
        sizes[0] + sizes[1] == 2 * KEYS as i64 + others && sizes.iter().all(|size| *size > 200),
        "{sizes:?}"
    );
    let mut client = cluster_client(first);
    for n in 0..KEYS {
        assert_eq!((client.get(format!("s{n}")), client.hget(format!("h{n}"), "f")), (Ok(n), Ok(n)));
        assert!(client.ttl::<_, i64>(format!("s{n}")).unwrap() > 8000);
    }
}

fn halves() -> (Cluster, Cluster) {
    let (first, second) = pair(&[Embedded], &[StandIn]);
    move_to(&second, UPPER);
    (first, second)
}

#[test]
fn an_export_has_only_the_keys_that_its_shard_owns() {
    let (source, mut target) = pair(&[Embedded], &[Embedded]);
    source.client(0).pipeline(&["SET a 1", "SET b 1", "SET {b}2 1"]);
    stop_move_at("shard-activate", &source, &mut target);
    let file = source.dir().join("dump.rdb");
    let output = run(&["export", "--json", "--from", &source.address(0), file.to_str().unwrap()]);
    assert!(stderr(&output).contains("only one shard"), "{output:?}");
    let report = cli::json(output);
    assert_eq!((&report["keys"], &report["slots"]), (&2.into(), &LOWER.into()));
    resume(&target);
}

#[test]
fn an_import_gives_each_shard_its_keys() {
    let (plain, (first, second)) = (group(&[Embedded], &[]), halves());
    plain.client(0).pipeline(&fill());
    let file = plain.dir().join("dump.rdb");
    let file = file.to_str().unwrap();
    succeeded(run(&["export", "--from", &plain.address(0), file]));
    let import =
        |options: &[&str]| run(&[&["import", "--json", "--to", &first.address(0), file], options].concat());
    second.run(0, "SET a 1");
    assert_exits(&import(&[]), 1, "not empty");
    first.client(0).check(&[("DBSIZE", ":0")]);
    second.run(0, "DEL a");
    succeeded(import(&["--dry-run"]));
    assert_eq!(cli::json(import(&[]))["keys"], 2 * KEYS);
    assert_filled(&first, &second, 0);

    let mut client = cluster_client(&first);
    (0..KEYS).for_each(|n| client.set(format!("h{n}"), "other").unwrap());
    second.run(0, "SET a 1");
    succeeded(import(&["--overwrite"]));
    assert_filled(&first, &second, 1);
}

#[test]
fn shards_migrate_to_other_shards() {
    let ((one, other), (first, second)) = (pair(&[Embedded], &[Embedded]), halves());
    one.client(0).pipeline(&fill());
    move_to(&other, "4000-12000");
    for method in ["scan", "psync"] {
        let (from, to) = (one.address(0), second.address(0));
        let ending = if method == "scan" { "--no-cutover" } else { "--replace" };
        succeeded(run(&[
            "migrate",
            "--from",
            &from,
            "--to",
            &to,
            "--yes",
            "--max-pause",
            "30s",
            "--method",
            method,
            ending,
        ]));
        assert_filled(&first, &second, 0);
    }
    assert!(other.client(0).ask("FLUSHALL").starts_with("-READONLY"));
}

#[test]
#[ignore = "make test-all: needs Redis 8"]
fn a_redis_cluster_moves_here_under_a_writer() {
    let buses = [(); 2].map(|()| tests::ports::free().to_string());
    let sources = buses.each_ref().map(|bus| {
        Stock::start(
            Flavor::Redis8,
            &["--cluster-enabled", "yes", "--cluster-port", bus, "--repl-diskless-sync-delay", "0"],
        )
    });
    sources[0].client().check(&[("CLUSTER ADDSLOTSRANGE 0 5000", "+OK")]);
    let meet = format!("CLUSTER MEET 127.0.0.1 {} {}", sources[0].port, buses[0]);
    sources[1].client().check(&[("CLUSTER ADDSLOTSRANGE 5001 16383", "+OK"), (&meet, "+OK")]);
    wait_for("the Redis Cluster", || {
        sources.iter().all(|it| it.client().ask("CLUSTER INFO").contains("cluster_state:ok"))
    });
    sources.iter().for_each(|source| drop(source.client().pipeline(&fill())));

    let ((first, second), from) = (halves(), format!("127.0.0.1:{}", sources[0].port));
    let mut counts = [0, 0];
    std::thread::scope(|scope| {
        let migrate = scope.spawn(|| {
            run(&["migrate", "--from", &from, "--to", &first.address(0), "--yes", "--max-pause", "8s"])
        });
        let mut writers = [(sources[0].client(), "INCR b"), (sources[1].client(), "INCR a")];
        while !migrate.is_finished() {
            for ((client, line), count) in writers.iter_mut().zip(&mut counts) {
                *count += usize::from(client.try_ask(line).is_ok_and(|reply| reply.starts_with(':')));
            }
            std::thread::sleep(std::time::Duration::from_millis(2));
        }
        succeeded(migrate.join().unwrap());
    });
    assert_filled(&first, &second, 2);
    let mut client = cluster_client(&first);
    assert_eq!(["b", "a"].map(|key| client.get::<_, usize>(key).unwrap()), counts);
}
