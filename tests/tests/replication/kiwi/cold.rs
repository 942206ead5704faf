//! Commands whose values are only on Kiwi.

use nix::sys::signal::Signal;
use redis::{Commands, Connection, cmd};
use tests::ask::{ask, wait_for, words};
use tests::cluster::Cluster;
use tests::engine::Engine::Embedded;
use tests::engine::{self, ALL_ON_KIWI};

/// Sums the values of numbered keys. It fails at the first value that is missing.
const SUM: &str = "local s = 0 for i = 1, ARGV[2] do s = s + redis.call('GET', ARGV[1] .. i) end return s";
/// Follows keys that each hold the name of the next, and returns their number.
const CHAIN: &str =
    "local k, n = ARGV[1], 0 while k ~= 'end' do k, n = redis.call('GET', k), n + 1 end return n";
const LINKS: u64 = 100;

fn counter(cluster: &Cluster, index: usize, name: &str) -> u64 {
    cluster.backend(index, name).parse().unwrap()
}

fn set_numbers(client: &mut Connection, prefix: &str, count: u64) {
    let () = client
        .mset(&(1..=count).map(|number| (format!("{prefix}{number}"), number)).collect::<Vec<_>>())
        .unwrap();
}

/// The names have no digits, so they cannot be predicted.
fn set_chain(client: &mut Connection) {
    let name = |link: u64| {
        if link == LINKS { "end".to_owned() } else { format!("chain{}", "+".repeat(link as usize)) }
    };
    let () = client.mset(&(0..LINKS).map(|link| (name(link), name(link + 1))).collect::<Vec<_>>()).unwrap();
}

fn eval(client: &mut Connection, command: &str, script: &str, args: &[&str]) -> u64 {
    cmd(command).arg(script).arg(0).arg(args).query(client).unwrap()
}

#[test]
#[ignore = "make test-all: slow"]
fn scripts_sorts_and_transactions_fetch_before_they_are_proposed() {
    engine::on_each_kiwi(|engine| {
        // Short values stay in the index, among them the records that scripts keep for themselves.
        let cluster = Cluster::start_with(&[engine; 3], &[("storage.cache_size", "0")]);
        let origin = (cluster.leader() + 1) % 3;
        let client = &mut cluster.connect(origin);
        for prefix in ["sum", "weight", "queued"] {
            let pairs: Vec<_> =
                (1..=500).map(|number| (format!("{prefix}{number}"), format!("{number:040}"))).collect();
            let () = client.mset(&pairs).unwrap();
        }
        set_chain(client);
        let () = client.sadd("ids", (1..=500).collect::<Vec<_>>()).unwrap();
        let mut transaction = redis::pipe();
        (1..=500).for_each(|number| {
            _ = transaction.atomic().add_command(words(&format!("APPEND queued{number} x")))
        });
        let steps: [&dyn Fn(&mut Connection); 4] = [
            &|client| assert_eq!(eval(client, "EVAL", SUM, &["sum", "500"]), 125_250),
            &|client| assert_eq!(eval(client, "EVAL", CHAIN, &["chain"]), LINKS),
            &|client| assert_eq!(ask(client, "SORT ids BY weight* STORE sorted"), Ok(500)),
            &|client| assert_eq!(transaction.query(client), Ok(vec![41; 500])),
        ];
        for (number, step) in steps.into_iter().enumerate() {
            cluster.settle();
            step(client);
            cluster.settle();
            assert_eq!(
                [0, 1, 2].map(|index| counter(&cluster, index, "apply_fetches")),
                [0; 3],
                "step {number}"
            );
        }
        let stats: String = ask(client, "INFO commandstats").unwrap();
        assert!(stats.contains(&format!("cmdstat_get:calls={},", 500 + LINKS)), "{stats}");
        cluster.assert_equal_digests();
    });
}

#[test]
#[ignore = "make test-all: slow"]
fn a_script_without_a_dry_run_is_suspended_instead_of_rerun_for_each_value() {
    engine::on_each_kiwi(|engine| {
        // The embedded node needs no values, so it does not ask its peer to fetch any.
        let cluster = Cluster::start_with(&[engine, Embedded], &ALL_ON_KIWI);
        let client = &mut cluster.connect(1);
        set_chain(client);
        set_numbers(client, "sum", 5000);
        cluster.settle();
        assert_eq!(eval(client, "EVAL", CHAIN, &["chain"]), LINKS);
        cluster.assert_equal_digests();
        let attempts = counter(&cluster, 0, "apply_fetches");
        assert!((1..12).contains(&attempts), "{attempts}");

        let reader = &mut cluster.connect(0);
        assert_eq!(eval(reader, "EVAL_RO", CHAIN, &["chain"]), LINKS);
        let before = cluster.kiwi(0).cost("mget");
        assert_eq!(eval(reader, "EVAL_RO", SUM, &["sum", "5000"]), 12_502_500);
        if let Some((after, before)) = cluster.kiwi(0).cost("mget").zip(before) {
            assert!(after - before < 50, "{}", after - before);
        }
    });
}

#[test]
fn a_follower_fetches_for_its_waiting_entries_together() {
    const WRITES: u64 = 200;
    engine::on_each_kiwi(|engine| {
        let cluster = Cluster::start_with(&[engine, Embedded, Embedded], &ALL_ON_KIWI);
        let client = &mut cluster.connect(cluster.leader_other_than(0));
        // The names have no digits, so they cannot be predicted.
        let names: Vec<_> = (1..=WRITES).map(|len| "+".repeat(len as usize)).collect();
        let () = client.mset(&names.iter().map(|name| (name, "a")).collect::<Vec<_>>()).unwrap();
        cluster.settle();
        cluster.kiwi(0).signal(Signal::SIGSTOP);
        for name in &names {
            assert_eq!(client.append(name, "b"), Ok(2));
        }
        cluster.kiwi(0).signal(Signal::SIGCONT);
        cluster.assert_equal_digests();
        let fetches = counter(&cluster, 0, "apply_fetches");
        assert!((1..WRITES / 10).contains(&fetches), "{fetches}");
    });
}

fn restart_and_warm(cluster: &mut Cluster) {
    cluster.settle();
    let passes = |cluster: &Cluster| cluster.log(0).matches("the value cache is warm").count();
    wait_for("the first pass", || passes(cluster) == 1);
    cluster.stop(0);
    cluster.launch_all();
    wait_for("a warm cache", || passes(cluster) == 2);
}

#[test]
fn the_cache_is_warmed_after_a_restart() {
    engine::on_each_kiwi(|engine| {
        let mut cluster = Cluster::start_with(&[engine], &[("storage.keep_values", "0")]);
        let (client, numbers) = (&mut cluster.connect(0), (0..3000).collect::<Vec<u64>>());
        set_numbers(client, "sum", 3000);
        let () = client.rpush("list", &numbers).unwrap();
        let () = client.hset("hash", "field", "value").unwrap();
        restart_and_warm(&mut cluster);
        let (client, misses) = (&mut cluster.connect(0), counter(&cluster, 0, "cache_misses"));
        assert_eq!(eval(client, "EVAL_RO", SUM, &["sum", "3000"]), 4_501_500);
        assert_eq!(client.lrange("list", 0, -1), Ok(numbers));
        assert_eq!(client.hget("hash", "field"), Ok("value".to_owned()));
        assert_eq!(counter(&cluster, 0, "cache_misses"), misses);
        assert!(counter(&cluster, 0, "cache_hits") > 6000);
    });
}

#[test]
#[ignore = "make test-all: slow"]
fn a_client_that_counts_through_keys_rarely_misses() {
    engine::on_each_kiwi(|engine| {
        let settings = [("storage.keep_values", "0"), ("storage.cache_size", "2097152")];
        let mut cluster = Cluster::start_with(&[engine], &settings);
        set_numbers(&mut cluster.connect(0), "key", 40_000);
        restart_and_warm(&mut cluster);
        let (client, before) = (&mut cluster.connect(0), counter(&cluster, 0, "cache_misses"));
        for number in 1..=1000 {
            assert_eq!(client.get(format!("key{number}")), Ok(number));
        }
        let misses = counter(&cluster, 0, "cache_misses") - before;
        assert!((1..50).contains(&misses), "{misses}");
    });
}

#[test]
fn warming_loads_everything_around_the_size_of_a_step() {
    engine::on_each_kiwi(|engine| {
        let mut cluster = Cluster::start_with(&[engine], &[("storage.keep_values", "0")]);
        let sizes = (0..3).flat_map(|extra| [(1023 + extra, 1), (1, (512 << 10) - 1 + extra)]);
        let lists: Vec<_> = sizes.map(|(count, len)| vec!["x".repeat(len); count]).enumerate().collect();
        for (key, elements) in &lists {
            let () = cluster.connect(0).rpush(key, elements).unwrap();
        }
        restart_and_warm(&mut cluster);
        let misses = counter(&cluster, 0, "cache_misses");
        for (key, elements) in lists {
            assert!(cluster.connect(0).lrange(key, 0, -1) == Ok(elements), "{key}");
        }
        assert_eq!(counter(&cluster, 0, "cache_misses"), misses);
    });
}
