//! Several shards, key patterns, database mappings and skipped types.

use std::fs;
use std::path::Path;
use std::process::Command;

use tests::cli::{stderr, succeeded};
use tests::contents;
use tests::solo::Solo;
use tests::stock::{Flavor, Stock};

use super::refusals::{aof, refusal};
use super::{command_to, empty, empty_node, run, save};

fn with(path: &Path, node: &Solo, options: &str) -> Command {
    let mut command = command_to(path, node.port);
    command.args(options.split_whitespace());
    command
}

/// Lists the keys as `database:name`, and deletes them.
fn take_keys(node: &Solo) -> String {
    let name = |(database, key)| format!("{database}:{key:?}").replace('"', "");
    let keys: Vec<String> = contents::of(node.port).values.into_keys().map(name).collect();
    empty(&mut node.client());
    keys.join(" ")
}

#[test]
#[ignore = "make test-all: interoperability suite"]
fn shards_are_merged_unless_a_key_appears_twice() {
    let (node, servers) =
        (empty_node(&[]), [Flavor::Redis8, Flavor::Valkey9].map(|flavor| Stock::start(flavor, &[])));
    run(&mut servers[0].client(), "SET a 1; RPUSH both x");
    run(&mut servers[1].client(), "SET b 1; RPUSH both y; SELECT 1; SET a 2");
    let [first, second] = servers.each_ref().map(save);
    let both = |options: &str| {
        let mut command = super::command(&first);
        command
            .arg(&second)
            .args(["--to", &format!("127.0.0.1:{}", node.port)])
            .args(options.split_whitespace());
        command
    };
    refusal(
        both(""),
        &format!("key \"both\" of database 0 appears twice: it is also in database 0 of {}", first.display()),
    );
    refusal(both("--exclude both --map-db 1:0"), "key \"a\" of database 1 appears twice");
    succeeded(both("--exclude both").output().unwrap());
    assert_eq!(take_keys(&node), "0:a 0:b 1:a");
    succeeded(both("--match a --map-db 0:1 --map-db 1:7").output().unwrap());
    assert_eq!(take_keys(&node), "1:a 7:a");
    for (pattern, count) in [("typo", 0), ("a", 2)] {
        let output = both(&format!("--dry-run --match {pattern}")).output().unwrap();
        assert!(
            String::from_utf8_lossy(&output.stdout).contains(&format!(" {count} of 5 keys")),
            "{output:?}"
        );
        assert_eq!(stderr(&output).contains("no key matches"), count == 0);
    }
}

#[test]
#[ignore = "make test-all: interoperability suite"]
fn an_aof_is_filtered_only_if_the_result_stays_the_same() {
    let (node, file) = (empty_node(&[]), tempfile::NamedTempFile::new().unwrap());
    fs::write(
        &file,
        aof(&["SET a0 1", "FLUSHALL", "MSET a1 1 b1 2 a2 3 a3 4", "DEL b1 a1", "RENAME a2 a4", "INCR b2"]),
    )
    .unwrap();
    succeeded(with(file.path(), &node, "--match a*").output().unwrap());
    assert_eq!(take_keys(&node), "0:a3 0:a4");
    for (line, options, cause) in [
        ("RENAME good a", "--match a", "uses both selected and other keys"),
        ("SORT a BY w* STORE a", "--match a", "cannot be replayed"),
        ("EVAL return 0", "--exclude a", "cannot be replayed"),
        ("FLUSHDB", "--map-db 0:1", "cannot be replayed"),
        ("COPY good a DB 2", "--map-db 2:1", "cannot be replayed"),
    ] {
        fs::write(&file, aof(&[line])).unwrap();
        refusal(with(file.path(), &node, options), cause);
    }
    assert_eq!(take_keys(&node), "");
}

#[test]
#[ignore = "make test-all: interoperability suite"]
fn every_skipped_key_is_reported() {
    let (node, server) = (empty_node(&[]), Stock::start(Flavor::Redis8, &[]));
    for number in 0..300 {
        run(
            &mut server.client(),
            &format!(
                "ARINSERT array{number} 1; ARSET array{number} 70000 2.5 x a-longer-value; EXPIRE array{number} 999"
            ),
        );
    }
    run(&mut server.client(), "SET kept 1; ARSET array 0 x");
    let path = save(&server);
    let report = succeeded(with(&path, &node, "--skip-unsupported --json").output().unwrap());
    assert!(
        (0..300)
            .all(|number| report.contains(&format!("array{number}\\\" of database 0, which is an array"))),
        "{report}"
    );
    node.client().check(&[("TTL kept", ":-1")]);
    assert_eq!(take_keys(&node), "0:kept");
    succeeded(with(&path, &node, "--exclude array*").output().unwrap());
    assert_eq!(take_keys(&node), "0:kept");
    fs::write(&path, [fs::read(&path).unwrap(), aof(&["RENAME array other"])].concat()).unwrap();
    refusal(with(&path, &node, "--skip-unsupported"), "uses a skipped key");
}

#[test]
#[ignore = "make test-all: interoperability suite"]
fn selected_keys_are_overwritten_in_a_cluster_that_is_in_use() {
    let (node, server) = (empty_node(&[]), Stock::start(Flavor::Redis8, &[]));
    run(
        &mut server.client(),
        "RPUSH a:list x; SET a:text old; SET other old; XGROUP CREATE a:stream g 0 MKSTREAM",
    );
    run(
        &mut node.client(),
        "RPUSH a:list y z; SADD a:text x; EXPIRE a:list 900; MSET other new a:new 1 a:stream 1",
    );
    succeeded(with(&save(&server), &node, "--overwrite --match a:*").output().unwrap());
    node.client().check(&[
        ("LRANGE a:list 0 -1", r#"["x"]"#),
        ("TTL a:list", ":-1"),
        ("MGET a:text other a:new", r#"["old", "new", "1"]"#),
        ("XGROUP DESTROY a:stream g", ":1"),
    ]);
}

#[test]
#[ignore = "make test-all: interoperability suite"]
fn a_key_is_overwritten_as_a_whole_or_not_at_all() {
    let (node, server) =
        (empty_node(&[("limits.command_memory", "4MiB")]), Stock::start(Flavor::Redis7, &[]));
    run(&mut node.client(), "MSET list old other old");
    let overwrite = |elements: usize| {
        let mut source = server.client();
        run(&mut source, "DEL list; SET other new");
        source.call_ok(&[vec![&b"RPUSH"[..], b"list"], vec![&b"x"[..]; elements]].concat());
        with(&save(&server), &node, "--overwrite")
    };
    // Either list has more arguments than a batch.
    refusal(overwrite(40_000), "limits.command_memory");
    node.client().check(&[("MGET list other", r#"["old", "old"]"#)]);
    succeeded(overwrite(20_000).output().unwrap());
    node.client().check(&[("LLEN list", ":20000"), ("GET other", "\"new\"")]);
}

#[test]
#[ignore = "make test-all: interoperability suite"]
fn unknown_commands_of_an_aof_are_skipped_with_a_report() {
    let (node, file) = (empty_node(&[]), tempfile::NamedTempFile::new().unwrap());
    let lines = [
        "ARSET array 0 x",
        "ARSET array 1 y",
        "PEXPIREAT array 9999999999999",
        "CF.ADD reused x",
        "DEL reused",
        "SET reused 1",
    ];
    fs::write(
        &file,
        aof(&[&lines[..], &["FT.CREATE reused", "INCR reused", "STICK reused", "stick array"]].concat()),
    )
    .unwrap();
    refusal(with(file.path(), &node, "--exclude array"), "\"CF.ADD\"; --skip-unsupported");
    let report = succeeded(with(file.path(), &node, "--skip-unsupported --json").output().unwrap());
    for part in [
        r#""skipped_keys":2"#,
        r#"which is written by \"ARSET\""#,
        r#"2 calls of the unknown command \"STICK\""#,
    ] {
        assert!(report.contains(part), "{report}");
    }
    node.client().check(&[("GET reused", "\"2\"")]);
    assert_eq!(take_keys(&node), "0:good 0:reused");
    fs::write(&file, aof(&[&lines[..], &["SWAPDB 0 1", "SELECT 1", "RENAME array other"]].concat())).unwrap();
    refusal(with(file.path(), &node, "--skip-unsupported"), "uses a skipped key");
}
