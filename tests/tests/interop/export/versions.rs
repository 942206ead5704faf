//! Values around each encoding threshold, in files and replicas for each minor version of Redis and Valkey.

use std::path::{Path, PathBuf};

use tests::contents;
use tests::engine::Engine;
use tests::raw::Client;
use tests::stock::{Flavor, Stock};

use super::files::export;
use super::{assert_holds, assert_replicated, call, node, run};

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
            call(client, &line.split(' ').map(word).collect::<Vec<_>>());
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

/// `name` is a value of `--for`.
fn check(program: &Path, name: &str, replica_options: &[&str]) {
    println!("--- on {}", program.display());
    let (cluster, directory) = (node(Engine::Embedded), tempfile::tempdir().unwrap());
    let port = cluster.nodes[0].port;
    write_values(&mut Client::connect(port), "snapshot");
    export(directory.path(), &format!("--from 127.0.0.1:{port} --for {name}"));
    let start =
        |directory, options: &[&str]| Stock::start_program(program, Flavor::Redis7, directory, options);
    assert_holds(&start(directory, &["--dbfilename", "out.rdb"]), &contents::of(port));
    let replica = [start(
        tempfile::tempdir().unwrap(),
        &[&["--replicaof", "127.0.0.1", &port.to_string()], replica_options].concat(),
    )];
    assert_replicated(port, &replica);
    run(&mut Client::connect(port), &["FLUSHALL"]);
    write_values(&mut Client::connect(port), "effects");
    assert_replicated(port, &replica);
}

#[test]
fn a_replica_that_hides_its_version_reads_every_value() {
    check(&Flavor::Redis8.program("redis-server"), "redis-8.8", &["--repl-rdb-channel", "no"]);
}

#[test]
#[ignore = "`make test-versions` installs the servers"]
fn every_minor_version_reads_every_value() {
    let servers = std::env::var("SERVERS").expect("SERVERS lists prefixes such as /opt/redis-8.6");
    check(&Flavor::Redis7.program("redis-server"), "redis-7.0", &[]);
    for prefix in servers.split_whitespace().map(PathBuf::from) {
        let name = prefix.file_name().unwrap().to_str().unwrap();
        let is_named = ["redis-7.4", "redis-8", "valkey-9"].iter().any(|known| name.starts_with(known));
        check(
            &prefix.join(format!("bin/{}-server", name.split('-').next().unwrap())),
            if is_named { name } else { "redis-7.0" },
            &[],
        );
    }
}
