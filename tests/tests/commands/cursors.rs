//! Scan cursors in scripts, which often keep them as numbers.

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
