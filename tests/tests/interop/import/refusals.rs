//! What `raft-proxy import` refuses, and that it changes nothing when it does.

use std::fs;
use std::path::Path;
use std::process::Command;

use tests::cli::assert_exits;
use tests::contents::{self, Contents};
use tests::raw::encode;
use tests::stock::{Flavor, Stock};

use super::{command_to, empty, empty_node, run, save};

#[track_caller]
pub(super) fn refusal(mut command: Command, cause: &str) {
    assert_exits(&command.output().unwrap(), 1, cause);
}

/// An AOF with enough good commands for several batches, and then these.
pub(super) fn aof(lines: &[&str]) -> Vec<u8> {
    let words = |line: &str| encode(&line.split(' ').map(str::as_bytes).collect::<Vec<_>>());
    std::iter::repeat_n("INCR good", 2000).chain(lines.iter().copied()).flat_map(words).collect()
}

#[test]
#[ignore = "make test-all: interoperability suite"]
fn a_bad_file_changes_nothing() {
    let node = empty_node(&[("limits.databases", "4"), ("limits.max_bulk_bytes", "1MiB")]);
    let server = Stock::start(Flavor::Redis8, &["--rdbcompression", "no"]);
    let theirs = &mut server.client();
    run(theirs, "DEBUG POPULATE 10000; SELECT 1; SET last recognizable");
    let good = fs::read(save(&server)).unwrap();
    let with_record = |record: &[u8]| [&good[..good.len() - 9], record, b"\xff", &[0; 8]].concat();
    let mut flipped = good.clone();
    flipped[good.len() - 12] ^= 1;
    let gzip =
        Command::new("gzip").arg("--stdout").arg(server.dir().join("dump.rdb")).output().unwrap().stdout;
    run(theirs, "SELECT 4; SET far away");
    let many_databases = fs::read(save(&server)).unwrap();
    run(theirs, "DEL far; SELECT 2; ARSET numbers 0 one");
    let array = fs::read(save(&server)).unwrap();
    // The id of the type "MBbloomCF" with encoding 4.
    let cuckoo = with_record(b"\x07\x06filter\x81\x30\x16\xe5\xa2\x89\x82\x14\x04\x02\x01\x00");

    let files: [(&[u8], &str); 21] = [
        (b"", "the file is empty"),
        (&gzip[..gzip.len() - 3], "cannot decompress it"),
        (b"SET a 1\nSET b 2\n", "it is a text file"),
        (b"# Redis configuration\nport 6379\n", "it is a text file"),
        (&[0; 1000], "starts with zeros"),
        (&good[..good.len() - 12], "truncated: it ends in key \"last\" of database 1"),
        (&good[..good.len() - 1], "truncated: it ends after key \"last\""),
        (&flipped, "its checksum is"),
        (&[&good[..], b"junk"].concat(), "what follows is not an AOF"),
        (&[b"REDIS0016", &good[9..]].concat(), "RDB version 16 is not supported"),
        (&with_record(b"\x55\x01k\x01v"), "unknown type or opcode 85 at byte"),
        (&with_record(b"\xf5\x0c#!js name=a\n"), "FUNCTION: Engine 'js' not found"),
        (&cuckoo, "key \"filter\" of database 1 has the module type MBbloomCF"),
        (&array, "key \"numbers\" of database 2 is an array"),
        (&many_databases, "the cluster has only 4 databases"),
        (&aof(&["CF.ADD filter x"]), "byte 48000: unknown command \"CF.ADD\""),
        (&aof(&["SET k v SOMEDAY"]), "SET of key \"k\": syntax error"),
        (&aof(&["CONFIG SET maxmemory 1"]), "does not belong in an AOF"),
        (&aof(&["SWAPDB 0 9"]), "not among the cluster's 4"),
        (&aof(&["SET __raft_proxy__:k v"]), "are reserved"),
        (&aof(&[&format!("SET k {}", "v".repeat(1 << 21))]), "limits.max_bulk_bytes is 1048576"),
    ];
    let path = server.dir().join("input");
    for (bytes, cause) in files {
        fs::write(&path, bytes).unwrap();
        refusal(command_to(&path, node.port), cause);
        assert_eq!(contents::of(node.port), Contents::default(), "{cause}");
    }
}

#[test]
#[ignore = "make test-all: interoperability suite"]
fn a_part_of_an_aof_directory_is_refused() {
    let node = empty_node(&[]);
    let server = Stock::start(Flavor::Valkey9, &["--appendonly", "yes"]);
    run(&mut server.client(), "SET k v; PING");
    let directory = server.dir().join("appendonlydir");
    let refused = |path: &Path, cause: &str| refusal(command_to(path, node.port), cause);
    refused(&directory.join("appendonly.aof.1.incr.aof"), "holds only the changes since its base file");
    refused(&directory.join("appendonly.aof.1.base.rdb"), "lacks the changes in the other files");
    refused(server.dir(), &format!("did you mean {}?", directory.display()));
    refused(Path::new("-"), "the file is empty");
    fs::remove_file(directory.join("appendonly.aof.1.incr.aof")).unwrap();
    refused(&directory.join("appendonly.aof.manifest"), "incr.aof, which is missing");
    assert_eq!(contents::of(node.port), Contents::default());
}

#[test]
#[ignore = "make test-all: interoperability suite"]
fn the_target_must_be_an_empty_cluster() {
    let node = empty_node(&[]);
    let server = Stock::start(Flavor::Redis7, &[]);
    run(&mut server.client(), "SET k theirs");
    let (path, ours) = (save(&server), &mut node.client());
    refusal(command_to(&path, server.port), "is not a raft-proxy node");

    run(ours, "SELECT 11; SET other ours");
    refusal(command_to(&path, node.port), "not empty: database 11 has 1 keys");
    empty(ours);
    ours.call_ok(&[b"FUNCTION", b"LOAD", b"#!lua name=l\nredis.register_function('f', function() end)"]);
    refusal(command_to(&path, node.port), "not empty: it has function libraries");
    assert_eq!(contents::of(node.port).keys(), 0);
}

#[test]
#[ignore = "make test-all: interoperability suite"]
fn a_dry_run_finds_what_only_running_the_commands_shows() {
    let node = empty_node(&[("limits.command_work", "100000")]);
    let (ours, file) = (&mut node.client(), tempfile::NamedTempFile::new().unwrap());
    run(ours, "ACL SETUSER importer on >secret ~* +@all -sadd");
    let import = |flags: &[&str]| {
        let mut command = command_to(file.path(), node.port);
        command.args(["--user", "importer"]).args(flags).env("RAFT_PROXY_LISTEN_PASSWORD", "secret");
        command
    };
    for (line, cause) in [
        ("LPUSH good x", "LPUSH of key \"good\": WRONGTYPE"),
        ("RENAME missing other", "RENAME of key \"missing\": ERR no such key"),
        (
            "SETRANGE large 30000000 x",
            "SETRANGE of key \"large\": ERR command needs more work than limits.command_work",
        ),
        ("SADD s m", "SADD of key \"s\": NOPERM"),
    ] {
        fs::write(&file, aof(&[line])).unwrap();
        refusal(import(&["--dry-run"]), cause);
        ours.check(&[("DBSIZE", ":0")]);
        refusal(import(&[]), cause);
        assert!(ours.ask("GET good").starts_with("-LOADING"));
        ours.check(&[("RAFT.IMPORT DISCARD", "+OK"), ("DBSIZE", ":0")]);
    }
    let values: Vec<_> = (0..2000).map(|number| format!("SET {number} {:0100x}", number * 7919)).collect();
    fs::write(&file, aof(&values.iter().map(String::as_str).collect::<Vec<_>>())).unwrap();
    run(ours, "CONFIG SET maxmemory 20kb");
    refusal(import(&["--dry-run"]), "but maxmemory is 20.00 KiB");
    run(ours, "CONFIG SET maxmemory 0");

    fs::write(&file, b"REDIS0003\0\x01k\x01v\xff").unwrap();
    run(ours, "RAFT.CLUSTER READONLY ON");
    for flags in [&[][..], &["--dry-run"], &["--overwrite"], &["--overwrite", "--dry-run"]] {
        refusal(import(flags), "READONLY");
    }
}
