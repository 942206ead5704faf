//! Scan cursors: in scripts, which often keep them as numbers, and in scans for a prefix.

use std::collections::BTreeSet;

use redis::Connection;
use tests::ask::{ask, wait_for};
use tests::cluster::Cluster;
use tests::differential::resp::Frame;
use tests::engine;

const FILL: &str = "for n = 1, 600 do redis.call('SET', 'k' .. n, 1) redis.call('HSET', 'h', 'k' .. n, 1) \
    redis.call('SADD', 's', 'k' .. n) redis.call('ZADD', 'z', 1, 'k' .. n) end";

#[test]
fn a_cursor_survives_a_conversion_to_a_number_and_back() {
    engine::on_each(|engine| {
        let cluster = Cluster::start(&[engine]);
        let mut client = cluster.client(0);
        client.call(&[b"EVAL", FILL.as_bytes(), b"0"]);
        for (scan, items) in
            [("'SCAN'", 600), ("'HSCAN', 'h'", 1200), ("'SSCAN', 's'", 600), ("'ZSCAN', 'z'", 1200)]
        {
            let script = format!(
                "local cursor, count = 0, 0 repeat local page = redis.call({scan}, tostring(cursor), 'MATCH', 'k*') \
                 cursor, count = tonumber(page[1]), count + #page[2] until cursor == 0 return count"
            );
            for name in ["EVAL", "EVAL_RO"] {
                assert_eq!(
                    client.call(&[name.as_bytes(), script.as_bytes(), b"0"]),
                    Frame::Integer(items),
                    "{scan}"
                );
            }
        }
    });
}

/// Enough for a name index with two partitions.
const KEYS: usize = 8400;

fn tenant(number: usize) -> BTreeSet<String> {
    (0..KEYS / 200).map(|key| format!("tenant:{number}:{key}")).collect()
}

fn page(connection: &mut Connection, cursor: u64, count: usize) -> (u64, BTreeSet<String>) {
    ask(connection, &format!("SCAN {cursor} MATCH tenant:17:* COUNT {count}")).unwrap()
}

/// Waits until one page covers the database, which needs the index. No reply may be wrong meanwhile.
#[track_caller]
fn assert_found(connection: &mut Connection, expected: &BTreeSet<String>) {
    wait_for("a scan of one page", || {
        assert_eq!(ask(connection, "KEYS tenant:17:*").as_ref(), Ok(expected));
        let (cursor, keys) = page(connection, 0, 100);
        assert!(if cursor == 0 { keys == *expected } else { keys.is_subset(expected) }, "{keys:?}");
        cursor == 0
    });
}

#[test]
fn a_scan_for_a_prefix_skips_other_keys_and_follows_every_change() {
    engine::on_each(|engine| {
        let mut cluster = Cluster::start_with(&[engine], &[("storage.block_cache_bytes", "16MiB")]);
        let pairs: Vec<String> = (0..200).flat_map(tenant).map(|key| format!("{key} v")).collect();
        cluster.run(0, &format!("MSET {}", pairs.join(" ")));
        let (mut connection, mut expected) = (cluster.connect(0), tenant(17));
        assert_found(&mut connection, &expected);
        for (lines, removed, created) in [
            ("DEL tenant:17:0;HSET tenant:17:hash f v", "0", "hash"),
            ("RENAME tenant:17:1 tenant:17:renamed", "1", "renamed"),
            ("MOVE tenant:17:2 1;COPY tenant:17:3 tenant:17:copy", "2", "copy"),
            ("MULTI;DEL tenant:17:3 tenant:17:4;RPUSH tenant:17:4 e;EXEC", "3", "4"),
            ("PEXPIREAT tenant:17:5 1;EVAL redis.call('SET','tenant:17:0',1) 0", "5", "0"),
        ] {
            lines.split(';').for_each(|line| ask::<()>(&mut connection, line).unwrap());
            expected.remove(&format!("tenant:17:{removed}"));
            expected.insert(format!("tenant:17:{created}"));
            assert_found(&mut connection, &expected);
        }

        // A script examines every key, because its result must not depend on the node.
        let script = "return(redis.call('SCAN',0,'MATCH','tenant:17:*','COUNT',100)[1])";
        let cursors =
            ["EVAL", "EVAL_RO"].map(|name| ask::<u64>(&mut connection, &format!("{name} {script} 0")));
        let (unfiltered, _): (u64, Vec<String>) = ask(&mut connection, "SCAN 0 COUNT 100").unwrap();
        assert_eq!(cursors, [Ok(unfiltered), Ok(unfiltered)]);

        let (mut cursor, mut found) = page(&mut connection, 0, 10);
        assert!(cursor != 0 && found.len() == 10, "{found:?}");
        cluster.restart(0);
        connection = cluster.connect(0);
        while cursor != 0 {
            let (next, keys) = page(&mut connection, cursor, 10);
            cursor = next;
            found.extend(keys);
        }
        assert_eq!(found, expected);

        for line in ["SWAPDB 0 1", "SET tenant:17:other v", "SELECT 1", "SET tenant:17:swapped v"] {
            ask::<()>(&mut connection, line).unwrap();
        }
        expected.insert("tenant:17:swapped".to_owned());
        assert_found(&mut connection, &expected);
    });
}
