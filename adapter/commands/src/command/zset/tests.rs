//! Tests of the sorted set commands: a transcript of a real Redis, and properties that it cannot show.

use adapter_api::Reply;
use adapter_api::keyspace::order::{LISTPACK_VALUE, SET_LISTPACK_ENTRIES};
use adapter_api::keyspace::{Keyspace, KeyspaceMut};
use adapter_memory::MemoryKeyspace;

use crate::command;
use crate::transcript::{replay, run};

#[test]
fn every_command_replies_as_redis_7_0_does() {
    replay(include_str!("transcript.txt"));
}

/// A sorted set of the members m0000, m0001 …, in which each three consecutive members share a score.
fn filled(count: u64) -> MemoryKeyspace {
    let mut keyspace = MemoryKeyspace::new(0);
    for number in 0..count {
        keyspace.zset_put(b"z", format!("m{number:04}").as_bytes(), (number / 3) as f64).unwrap();
    }
    keyspace
}

#[test]
fn the_rank_of_every_member_is_its_index() {
    let mut keyspace = filled(700);
    for number in 0..700 {
        assert_eq!(run(&mut keyspace, &format!("ZRANK z m{number:04}")), format!(":{number}"));
        assert_eq!(run(&mut keyspace, &format!("ZREVRANK z m{number:04}")), format!(":{}", 699 - number));
    }
}

#[test]
fn zrank_supports_withscore() {
    let mut keyspace = filled(9);
    for (call, expected) in [
        ("ZRANK z m0004 WITHSCORE", "*[:4 ,1]"),
        ("ZREVRANK z m0004 withscore", "*[:4 ,1]"),
        ("ZRANK z none WITHSCORE", "_"),
        ("ZRANK none m0004 WITHSCORE", "_"),
        ("ZRANK z m0004 WITHSCORES", "-ERR syntax error"),
        ("ZRANK z m0004 WITHSCORE x", "-ERR wrong number of arguments for 'zrank' command"),
    ] {
        assert_eq!(run(&mut keyspace, call), expected, "{call}");
    }
    assert_eq!(command::read(&keyspace, &[b"ZRANK", b"z", b"none"], 0).unwrap(), Reply::Null);
    let with_score: [&[u8]; 4] = [b"ZRANK", b"z", b"none", b"WITHSCORE"];
    assert_eq!(command::read(&keyspace, &with_score, 0).unwrap(), Reply::NullArray);
}

#[test]
fn ranges_by_rank_are_the_same_from_either_end() {
    let mut keyspace = filled(50);
    for start in 0..50 {
        for stop in start..50 {
            let names = |numbers: &mut dyn Iterator<Item = u64>| {
                numbers.map(|number| format!("'m{number:04}'")).collect::<Vec<_>>().join(" ")
            };
            let forward = format!("*[{}]", names(&mut (start..=stop)));
            assert_eq!(run(&mut keyspace, &format!("ZRANGE z {start} {stop}")), forward);
            let backward = format!("*[{}]", names(&mut (49 - stop..=49 - start).rev()));
            assert_eq!(run(&mut keyspace, &format!("ZREVRANGE z {start} {stop}")), backward);
        }
    }
}

#[test]
fn algebra_over_several_pages_misses_nothing() {
    let mut keyspace = filled(5000);
    for number in (0..5000).step_by(5) {
        keyspace.set_put(b"s", format!("m{number:04}").as_bytes()).unwrap();
    }
    for (call, expected) in [
        ("ZINTERSTORE d 2 z s", 1000),
        ("ZINTERCARD 2 z s", 1000),
        ("ZINTERCARD 2 z s LIMIT 7", 7),
        ("ZDIFFSTORE d 2 z s", 4000),
        ("ZUNIONSTORE d 2 d s", 5000),
        ("ZREMRANGEBYSCORE d (1 (100", 236),
    ] {
        assert_eq!(run(&mut keyspace, call), format!(":{expected}"), "{call}");
    }
}

#[test]
fn a_stored_result_has_no_deadline_and_an_added_member_leaves_it() {
    let mut keyspace = filled(3);
    keyspace.set_deadline(b"z", Some(5000)).unwrap();
    run(&mut keyspace, "ZADD z 1 other");
    assert_eq!(keyspace.meta(b"z").unwrap().unwrap().deadline, Some(5000));
    run(&mut keyspace, "ZRANGESTORE z z 0 -1");
    assert_eq!(keyspace.meta(b"z").unwrap().unwrap().deadline, None);
}

#[test]
fn random_members_come_with_their_scores() {
    let mut keyspace = filled(300);
    let words: [&[u8]; 4] = [b"ZRANDMEMBER", b"z", b"9", b"WITHSCORES"];
    let Reply::Pairs(pairs) = command::read(&keyspace, &words, 3).unwrap() else { panic!("no pairs") };
    assert_eq!(pairs.len(), 9);
    for (member, score) in pairs {
        let (Reply::Bulk(member), Reply::Double(score)) = (member, score) else { panic!("other types") };
        assert_eq!(keyspace.zset_score(b"z", &member).unwrap(), Some(score));
    }
    assert_eq!(run(&mut keyspace, "ZRANDMEMBER z -1000").split(' ').count(), 1000);
}

#[test]
fn a_small_set_is_scanned_whole_and_by_score_as_redis_does() {
    let mut keyspace = filled(0);
    run(&mut keyspace, "ZADD z 3 a 1 b 2 c 1 a2");
    for (call, expected) in [
        ("ZSCAN z 0 COUNT 1", "*['0' *['a2' '1' 'b' '1' 'c' '2' 'a' '3']]"),
        ("ZSCAN z 0 MATCH a*", "*['0' *['a2' '1' 'a' '3']]"),
    ] {
        assert_eq!(run(&mut keyspace, call), expected, "{call}");
    }
    // A set with a long member, or with many members, is not small.
    run(&mut keyspace, &format!("ZADD z 4 {}", "x".repeat(65)));
    assert!(!run(&mut keyspace, "ZSCAN z 0 COUNT 1").starts_with("*['0'"));
    assert!(!run(&mut filled(129), "ZSCAN z 0 COUNT 100").starts_with("*['0'"));
}

#[test]
fn zscan_returns_one_page_up_to_the_listpack_limits() {
    let is_one_page = |count: u64, bytes: usize| {
        let mut keyspace = filled(count - 1);
        keyspace.zset_put(b"z", &vec![b'x'; bytes], 1.0).unwrap();
        run(&mut keyspace, "ZSCAN z 0 COUNT 1").starts_with("*['0'")
    };
    for (step, is_small) in [(0, true), (1, true), (2, false)] {
        assert_eq!(is_one_page(SET_LISTPACK_ENTRIES - 1 + step as u64, 1), is_small);
        assert_eq!(is_one_page(3, LISTPACK_VALUE - 1 + step), is_small);
    }
}
