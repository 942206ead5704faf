//! Values around each encoding threshold, in files and replicas for each minor version of Redis and Valkey.

use std::path::{Path, PathBuf};

use tests::contents;
use tests::engine::Engine;
use tests::raw::Client;
use tests::stock::{Flavor, Stock};

use super::files::export;
use super::{assert_holds, catch_up, node, run};

/// The limits of listpack headers and back lengths, of RDB lengths, and of the servers' packed encodings.
const LENGTHS: [usize; 9] = [1, 44, 64, 125, 4096, 8192, 16_378, 16_384, 2_097_146];

fn write_values(client: &mut Client, prefix: &str) {
    let integers = [7, 12, 15, 23, 31, 63].into_iter().flat_map(|bits| [1_i128 << bits, -1 << bits]);
    let integers = integers.flat_map(|limit| limit - 1..=limit + 1).map(|number| number.to_string());
    let strings =
        LENGTHS.into_iter().flat_map(|limit| limit - 1..=limit + 1).map(|length| "x".repeat(length));
    for (number, value) in strings.chain(integers).enumerate() {
        for line in ["SET K V", "RPUSH K V end", "SADD K V", "ZADD K 1 V", "HSET K f V", "XADD K 1-1 V v f V"]
        {
            let key = format!("{prefix}:{number}:{}", &line[..2]);
            let word = |word| match word {
                "K" => key.as_bytes(),
                "V" => value.as_bytes(),
                other => other.as_bytes(),
            };
            client.call_ok(&line.split(' ').map(word).collect::<Vec<_>>());
        }
        // A group with a pending entry that was deleted.
        for line in [
            "XADD K 2-1 a b",
            "XGROUP CREATE K g 1-1",
            "XREADGROUP GROUP g c STREAMS K >",
            "XDEL K 2-1",
            "EXPIRE K 9999",
        ] {
            run(client, &[&line.replace('K', &format!("{prefix}:{number}:XA"))]);
        }
    }
}

/// Compares what Redis 6.2 can show of the keys of `write_values`.
fn assert_redis_6_holds(port: u16, server: &Stock) {
    let mut clients = [port, server.port].map(Client::connect);
    let keys = clients[0].call(&[b"KEYS", b"*:*"]);
    assert!(!keys.items().is_empty());
    assert_eq!(clients[0].ask("DBSIZE"), clients[1].ask("DBSIZE"));
    for key in keys.items().iter().map(|key| str::from_utf8(key.bytes().unwrap()).unwrap()) {
        let reads: &[&str] = match &key[key.len() - 2..] {
            "SE" => &["GET #"],
            "RP" => &["LRANGE # 0 -1"],
            "SA" => &["SMEMBERS #"],
            "ZA" => &["ZRANGE # 0 -1 WITHSCORES"],
            "HS" => &["HGETALL #"],
            _ => &[
                "XRANGE # - +",
                "XREVRANGE # + -",
                "XPENDING # g",
                "EVAL return(redis.call('TTL',KEYS[1])>0) 1 #",
            ],
        };
        for line in reads.iter().map(|read| read.replace('#', key)) {
            let [ours, theirs] = clients
                .each_mut()
                .map(|client| client.call(&line.split(' ').map(str::as_bytes).collect::<Vec<_>>()));
            assert!(ours == theirs, "{line}");
        }
    }
    clients[1].await_info("stats", "unexpected_error_replies:0");
}

/// `name` is a value of `--for`.
fn check(program: &Path, name: &str, replica_options: &[&str]) {
    println!("--- on {}", program.display());
    let (cluster, directory) = (node(Engine::Embedded), tempfile::tempdir().unwrap());
    let port = cluster.nodes[0].port;
    let is_redis_6 = name == "redis-6.2";
    run(&mut Client::connect(port), &[&format!("CONFIG SET listen.redis_6_replicas {is_redis_6}")]);
    let assert_equal = |server: &Stock| {
        if is_redis_6 {
            assert_redis_6_holds(port, server)
        } else {
            assert_holds(server, &contents::of(port))
        }
    };
    write_values(&mut Client::connect(port), "snapshot");
    export(directory.path(), &format!("--from 127.0.0.1:{port} --for {name}"));
    let start =
        |directory, options: &[&str]| Stock::start_program(program, Flavor::Redis7, directory, options);
    assert_equal(&start(directory, &["--dbfilename", "out.rdb"]));
    let replica = [start(
        tempfile::tempdir().unwrap(),
        &[&["--replicaof", "127.0.0.1", &port.to_string()], replica_options].concat(),
    )];
    catch_up(port, &replica);
    assert_equal(&replica[0]);
    run(&mut Client::connect(port), &["FLUSHALL"]);
    write_values(&mut Client::connect(port), "effects");
    run(&mut Client::connect(port), &["COPY effects:1:XA copy:XA"]);
    catch_up(port, &replica);
    assert_equal(&replica[0]);
}

#[test]
#[ignore = "make test-all: interoperability suite"]
fn a_replica_that_hides_its_version_reads_every_value() {
    check(&Flavor::Redis8.program("redis-server"), "redis-8.8", &["--repl-rdb-channel", "no"]);
}

#[test]
#[ignore = "make test-all: interoperability suite"]
fn a_later_server_reads_the_format_of_redis_6() {
    check(&Flavor::Redis7.program("redis-server"), "redis-6.2", &[]);
}

#[test]
#[ignore = "make test-versions: needs conda"]
fn every_minor_version_reads_every_value() {
    let servers = std::env::var("SERVERS").expect("SERVERS lists prefixes such as /opt/redis-8.6");
    check(&Flavor::Redis7.program("redis-server"), "redis-7.0", &[]);
    for prefix in servers.split_whitespace().map(PathBuf::from) {
        let name = prefix.file_name().unwrap().to_str().unwrap();
        let is_named =
            ["redis-6.2", "redis-7.4", "redis-8", "valkey-9"].iter().any(|known| name.starts_with(known));
        check(
            &prefix.join(format!("bin/{}-server", name.split('-').next().unwrap())),
            if is_named { name } else { "redis-7.0" },
            &[],
        );
    }
}
