//! Tests of the hash commands. The expected replies come from Redis 7.0, and from 7.4 for field expiry.

use std::collections::BTreeSet;

use adapter_api::Reply;
use adapter_api::keyspace::{Keyspace, KeyspaceMut};
use adapter_memory::MemoryKeyspace;
use bytes::Bytes;

use crate::transcript::{call, replay, run};

/// A keyspace with the string `string`, and the hash `hash` with `fields` fields.
fn keyspace(fields: usize) -> MemoryKeyspace {
    let mut keyspace = MemoryKeyspace::new(0);
    keyspace.string_put(b"string", b"v", None).unwrap();
    for field in 0..fields {
        keyspace.hash_put(b"hash", format!("f{field}").as_bytes(), format!("v{field}").as_bytes()).unwrap();
    }
    keyspace
}

fn bulks(reply: Reply) -> Vec<Bytes> {
    let Reply::Array(items) = reply else { panic!("{reply:?}") };
    items
        .into_iter()
        .map(|item| if let Reply::Bulk(bytes) = item { bytes } else { panic!("{item:?}") })
        .collect()
}

#[test]
fn fields_are_set_read_and_removed() {
    let mut keyspace = keyspace(0);
    for (line, reply) in [
        ("HSET h a 1 b 2 a 3", Reply::Integer(2)),
        ("HSET h a 1 c 3", Reply::Integer(1)),
        ("HMSET h a 9", Reply::OK),
        ("HSETNX h a 1", Reply::Integer(0)),
        ("HSETNX h d 4", Reply::Integer(1)),
        ("HGET h a", Reply::bulk(b"9")),
        ("HGET h x", Reply::Null),
        ("HGET missing x", Reply::Null),
        ("HMGET h b x", Reply::Array(vec![Reply::bulk(b"2"), Reply::Null])),
        ("HMGET missing b x", Reply::Array(vec![Reply::Null, Reply::Null])),
        ("HLEN h", Reply::Integer(4)),
        ("HEXISTS h a", Reply::Integer(1)),
        ("HEXISTS h x", Reply::Integer(0)),
        ("HSTRLEN h a", Reply::Integer(1)),
        ("HDEL h a a b x", Reply::Integer(2)),
        ("HDEL h c d", Reply::Integer(2)),
        ("HDEL h c", Reply::Integer(0)),
        ("HGETALL h", Reply::Map(vec![])),
        ("HKEYS h", Reply::Array(vec![])),
    ] {
        assert_eq!(call(&mut keyspace, line), reply, "{line}");
    }
    assert_eq!(keyspace.meta(b"h").unwrap(), None, "a hash without fields is missing");
}

#[test]
fn invalid_arguments_return_the_redis_errors() {
    let mut keyspace = keyspace(1);
    call(&mut keyspace, "HSET hash text abc max 9223372036854775807");
    let wrong_type = "WRONGTYPE Operation against a key holding the wrong kind of value";
    for (line, text) in [
        ("HSET string a 1 b", "ERR wrong number of arguments for 'hset' command"),
        ("HMSET string a 1 b", "ERR wrong number of arguments for 'hmset' command"),
        ("HSET string a 1", wrong_type),
        ("HGETALL string", wrong_type),
        ("HSCAN string 0 foo", wrong_type),
        ("HSCAN hash 0 foo", "ERR syntax error"),
        ("HSCAN string x", "ERR invalid cursor"),
        ("HINCRBY string f x", "ERR value is not an integer or out of range"),
        ("HINCRBY hash text 1", "ERR hash value is not an integer"),
        ("HINCRBY hash max 1", "ERR increment or decrement would overflow"),
        ("HINCRBYFLOAT string f x", "ERR value is not a valid float"),
        ("HINCRBYFLOAT hash text 1", "ERR hash value is not a float"),
        ("HINCRBYFLOAT hash text inf", "ERR value is NaN or Infinity"),
        ("HRANDFIELD string x", "ERR value is not an integer or out of range"),
        ("HRANDFIELD hash 1 foo", "ERR syntax error"),
        ("HRANDFIELD hash 1 withvalues x", "ERR syntax error"),
        (
            "HRANDFIELD hash -9223372036854775808",
            "ERR value is out of range, value must between -9223372036854775807 and 9223372036854775807",
        ),
        ("HRANDFIELD missing 9223372036854775807 withvalues", "ERR value is out of range"),
    ] {
        assert_eq!(call(&mut keyspace, line), Reply::error(text), "{line}");
    }
}

#[test]
fn fields_are_incremented() {
    let mut keyspace = keyspace(0);
    assert_eq!(call(&mut keyspace, "HINCRBY h n 5"), Reply::Integer(5));
    assert_eq!(call(&mut keyspace, "HINCRBY h n -7"), Reply::Integer(-2));
    assert_eq!(call(&mut keyspace, "HINCRBYFLOAT h f 0.1"), Reply::bulk(b"0.1"));
    assert_eq!(call(&mut keyspace, "HINCRBYFLOAT h f 0.2"), Reply::bulk(b"0.3"));
}

#[test]
fn a_scan_of_an_unchanged_hash_returns_every_field_once() {
    let mut keyspace = keyspace(500);
    let (mut cursor, mut seen, mut pages) = ("0".to_owned(), Vec::new(), 0);
    loop {
        let Reply::Array(parts) = call(&mut keyspace, &format!("HSCAN hash {cursor} COUNT 7")) else {
            panic!()
        };
        let [Reply::Bulk(next), items] = &parts[..] else { panic!("{parts:?}") };
        seen.extend(bulks(items.clone()).into_iter().step_by(2));
        pages += 1;
        cursor = String::from_utf8(next.to_vec()).unwrap();
        if cursor == "0" {
            break;
        }
    }
    assert_eq!((seen.len(), seen.iter().collect::<BTreeSet<_>>().len()), (500, 500));
    assert_eq!(pages, 500_usize.div_ceil(7));
    let matching = call(&mut keyspace, "HSCAN hash 0 MATCH f1? COUNT 1000");
    let Reply::Array(parts) = matching else { panic!("{matching:?}") };
    assert_eq!(bulks(parts[1].clone()).len(), 2 * 10);
}

#[test]
fn hrandfield_returns_existing_fields_with_their_values() {
    let mut keyspace = keyspace(100);
    assert_eq!(call(&mut keyspace, "HRANDFIELD missing"), Reply::Null);
    assert_eq!(call(&mut keyspace, "HRANDFIELD missing 3"), Reply::Array(vec![]));
    assert!(matches!(call(&mut keyspace, "HRANDFIELD hash"), Reply::Bulk(field) if field.starts_with(b"f")));
    for (count, len) in [(0, 0), (5, 5), (60, 60), (1000, 100), (-5, 5), (-300, 300)] {
        assert_eq!(bulks(call(&mut keyspace, &format!("HRANDFIELD hash {count}"))).len(), len, "{count}");
        let Reply::Pairs(pairs) = call(&mut keyspace, &format!("HRANDFIELD hash {count} WITHVALUES")) else {
            assert_eq!(count, 0);
            continue;
        };
        for (field, value) in pairs {
            let (Reply::Bulk(field), Reply::Bulk(value)) = (field, value) else { panic!() };
            assert_eq!(field[1..], value[1..]);
        }
    }
}

#[test]
fn field_expiry_matches_redis_7_4() {
    replay(include_str!("deadlines.txt"));
}

#[test]
fn hgetex_hsetex_and_hgetdel_match_redis_8() {
    replay(include_str!("combined.txt"));
}

#[test]
fn an_expired_field_is_invisible_to_every_command() {
    let mut keyspace = MemoryKeyspace::new(1000);
    run(&mut keyspace, "HSET h gone 1 later 2 stays 3");
    run(&mut keyspace, "HPEXPIREAT h 2000 FIELDS 1 gone");
    run(&mut keyspace, "HPEXPIREAT h 3000 FIELDS 1 later");
    keyspace.set_now(1999);
    assert_eq!(run(&mut keyspace, "HPTTL h FIELDS 3 gone later stays"), "*[:1 :1001 :-1]");
    keyspace.set_now(2000);
    for (line, reply) in [
        ("HGET h gone", "_"),
        ("HMGET h gone later", "*[_ '2']"),
        ("HEXISTS h gone", ":0"),
        ("HSTRLEN h gone", ":0"),
        ("HLEN h", ":2"),
        ("HKEYS h", "*['stays' 'later']"),
        ("HSCAN h 0 NOVALUES", "*['0' *['stays' 'later']]"),
        ("HPTTL h FIELDS 1 gone", "*[:-2]"),
        ("HPERSIST h FIELDS 1 gone", "*[:-2]"),
        ("HPEXPIRE h 100 FIELDS 1 gone", "*[:-2]"),
        ("HDEL h gone", ":0"),
        ("COPY h copy", ":1"),
        ("HLEN copy", ":2"),
        ("HSETNX h gone 5", ":1"),
        ("HPTTL h FIELDS 1 gone", "*[:-1]"),
        ("HLEN h", ":3"),
        ("HDEL h gone stays", ":2"),
        ("HRANDFIELD h 5", "*['later']"),
    ] {
        assert_eq!(run(&mut keyspace, line), reply, "{line}");
    }
    keyspace.set_now(3000);
    for (line, reply) in
        [("EXISTS h", ":0"), ("TYPE h", "+none"), ("HLEN h", ":0"), ("HINCRBY h later 1", ":1")]
    {
        assert_eq!(run(&mut keyspace, line), reply, "{line}");
    }
    assert_eq!(run(&mut keyspace, "HPTTL h FIELDS 1 later"), "*[:-1]", "the hash is another one");
}

#[test]
fn raft_expire_removes_expired_fields_in_bounded_batches() {
    let mut keyspace = MemoryKeyspace::new(1000);
    for field in 0..2500_u32 {
        keyspace.hash_put(b"h", &field.to_be_bytes(), b"v").unwrap();
        keyspace.hash_set_deadline(b"h", &field.to_be_bytes(), Some(2000)).unwrap();
    }
    keyspace.hash_put(b"h", b"stays", b"v").unwrap();
    assert_eq!(run(&mut keyspace, "raft.expire h"), ":0");
    keyspace.set_now(2000);
    let removed: Vec<_> = (0..4).map(|_| run(&mut keyspace, "raft.expire h h")).collect();
    assert_eq!(removed, [":1024", ":1024", ":452", ":0"]);
    assert_eq!(keyspace.due_keys(u64::MAX, 9).unwrap(), []);
    assert_eq!(run(&mut keyspace, "HKEYS h"), "*['stays']");
}
