//! Tests of the set commands: a transcript of a real Redis, and properties that it cannot show.

use std::collections::HashSet;

use adapter_api::Reply;
use adapter_api::keyspace::order::INTSET_ENTRIES;
use adapter_api::keyspace::{Keyspace, KeyspaceMut, Kind, Order, Point};
use adapter_api::version::WITH_INDEPENDENT_POPS;
use adapter_memory::MemoryKeyspace;

use super::join::{MAX_PASSED, MIN_MEMBERS, Other, suits_scan};
use super::pages::PAGE;
use crate::command::{read, write};
use crate::transcript::{replay, run};

#[test]
fn every_command_replies_as_redis_7_0_does() {
    replay(include_str!("transcript.txt"));
}

/// Adds the numbers of a range as members.
fn fill(keyspace: &mut MemoryKeyspace, key: &str, numbers: impl Iterator<Item = u64>) {
    for number in numbers {
        keyspace.set_put(key.as_bytes(), number.to_string().as_bytes()).unwrap();
    }
}

#[test]
fn algebra_over_several_pages_misses_nothing_and_repeats_nothing() {
    let mut keyspace = MemoryKeyspace::new(0);
    let most = 4 * PAGE as u64;
    fill(&mut keyspace, "all", 0..most);
    fill(&mut keyspace, "even", (0..most).step_by(2));
    fill(&mut keyspace, "third", (0..most).step_by(3));
    let (sixths, thirds) = (most.div_ceil(6), most.div_ceil(3));
    for (call, expected) in [
        ("SINTERSTORE d all even third", sixths),
        ("SINTERCARD 3 third even all", sixths),
        ("SINTERCARD 2 all even LIMIT 1500", 1500),
        ("SDIFFSTORE d all even", most / 2),
        ("SDIFFSTORE d third even none", thirds - sixths),
        ("SUNIONSTORE d even third", most / 2 + thirds - sixths),
        ("SUNIONSTORE d even d all", most),
        ("SCARD d", most),
    ] {
        assert_eq!(run(&mut keyspace, call), format!(":{expected}"), "{call}");
    }
}

#[test]
fn enough_dense_and_sorted_members_are_found_by_a_scan() {
    // They span half of the hash order.
    let points = |count: usize| [vec![Point(0); count - 1], vec![Point(1 << (Point::BITS - 1))]].concat();
    assert_eq!([MIN_MEMBERS - 1, MIN_MEMBERS].map(|count| suits_scan(&points(count), 1)), [false, true]);
    let longest = 2 * MAX_PASSED * 100;
    assert_eq!([longest, longest + 2].map(|len| suits_scan(&points(100), len)), [true, false]);
    assert!(!suits_scan(&points(100).into_iter().rev().collect::<Vec<_>>(), 1));
}

#[test]
fn a_scan_and_look_ups_find_the_same_scores() {
    let mut keyspace = MemoryKeyspace::new(0);
    fill(&mut keyspace, "set", (0..300).step_by(3));
    for number in (0..300_u32).step_by(3) {
        keyspace.zset_put(b"zset", number.to_string().as_bytes(), number.into()).unwrap();
    }
    let mut numbers: Vec<_> = (0..400_u32).step_by(2).map(|number| (number.to_string(), number)).collect();
    for is_sorted in [false, true] {
        let members: Vec<_> = numbers.iter().map(|(member, _)| member.as_bytes()).collect();
        let points: Vec<_> = members.iter().map(|member| Point::of(member)).collect();
        assert_eq!(suits_scan(&points, 100), is_sorted);
        for (key, kind) in [(&b"set"[..], Kind::Set), (b"zset", Kind::SortedSet)] {
            let score = |number: u32| if kind == Kind::Set { 1.0 } else { number.into() };
            let expected = numbers.iter().map(|(_, n)| (n % 3 == 0 && *n < 300).then(|| score(*n)));
            let found = Other { key, kind, len: 100 }.scores(&keyspace, &members).unwrap();
            assert_eq!(found, expected.collect::<Vec<_>>());
        }
        numbers.sort_by_key(|(member, _)| Point::of(member.as_bytes()));
    }
}

#[test]
fn a_stored_result_has_no_deadline() {
    let mut keyspace = MemoryKeyspace::new(0);
    run(&mut keyspace, "SADD s a b");
    keyspace.set_deadline(b"s", Some(5000)).unwrap();
    assert_eq!(run(&mut keyspace, "SUNIONSTORE s s"), ":2");
    assert_eq!(keyspace.meta(b"s").unwrap().unwrap().deadline, None);
}

#[test]
fn random_members_are_members_and_popped_ones_are_gone() {
    let mut keyspace = MemoryKeyspace::new(0);
    fill(&mut keyspace, "s", 0..500);
    let picked = run(&mut keyspace, "SRANDMEMBER s 20");
    assert_eq!(picked.split(' ').collect::<HashSet<_>>().len(), 20);
    assert_eq!(picked, run(&mut keyspace, "SRANDMEMBER s 20"), "chance comes from the seed alone");
    assert_eq!(run(&mut keyspace, "SRANDMEMBER s -700").split(' ').count(), 700);
    let popped = run(&mut keyspace, "SPOP s 120");
    assert_eq!(run(&mut keyspace, "SCARD s"), ":380");
    for member in popped.trim_matches(['~', '[', ']']).split(' ') {
        assert_eq!(run(&mut keyspace, &format!("SISMEMBER s {}", member.trim_matches('\''))), ":0");
    }
    let one = run(&mut keyspace, "SPOP s");
    assert_eq!(run(&mut keyspace, &format!("SADD s {}", one.trim_matches('\''))), ":1");
}

#[test]
fn the_picks_of_a_pop_are_no_neighbors() {
    let mut order: Vec<_> = (0..2000).map(|number: u64| Point::of(number.to_string().as_bytes())).collect();
    order.sort();
    // The pairs among 10 picks that are less than 32 places apart. By chance, 1.4 of the 45 are.
    let close_pairs = |version, seed| {
        let mut keyspace = MemoryKeyspace::new(0);
        keyspace.set_cluster_version(version);
        fill(&mut keyspace, "s", 0..2000);
        let Reply::Set(picks) = write(&mut keyspace, &[b"SPOP", b"s", b"10"], seed).unwrap() else {
            panic!()
        };
        let place = |pick: &Reply| {
            let Reply::Bulk(name) = pick else { panic!() };
            order.binary_search(&Point::of(name)).unwrap()
        };
        let places: Vec<_> = picks.iter().map(place).collect();
        let pairs = places.iter().flat_map(|low| places.iter().map(move |high| (*low, *high)));
        pairs.filter(|(low, high)| low < high && high - low < 32).count()
    };
    let total = |version| (0..20).map(|seed| close_pairs(version, seed)).sum::<usize>();
    let (before, now) = (total(WITH_INDEPENDENT_POPS - 1), total(WITH_INDEPENDENT_POPS));
    assert!(before > 800 && now < 60, "{before} {now}");
}

#[test]
fn a_scan_goes_through_a_set_page_by_page() {
    let mut keyspace = MemoryKeyspace::new(0);
    fill(&mut keyspace, "s", 0..100);
    let (mut cursor, mut seen) = ("0".to_owned(), HashSet::new());
    loop {
        let page = run(&mut keyspace, &format!("SSCAN s {cursor} COUNT 7"));
        let (next, members) = page.trim_start_matches("*[").split_once(" *[").unwrap();
        seen.extend(members.trim_matches(']').split(' ').map(str::to_owned));
        cursor = next.trim_matches('\'').to_owned();
        if cursor == "0" {
            break;
        }
    }
    assert_eq!(seen.len(), 100);
}

#[test]
fn a_union_of_integers_is_sorted_up_to_the_intset_limit() {
    for len in INTSET_ENTRIES - 1..=INTSET_ENTRIES + 1 {
        let mut keyspace = MemoryKeyspace::new(0);
        keyspace.set_order(Order::Natural);
        fill(&mut keyspace, "high", 9..len);
        fill(&mut keyspace, "low", 0..10);
        let Ok(Reply::Set(union)) = read(&keyspace, &[b"SUNION", b"high", b"low"], 0) else {
            panic!("no set")
        };
        let sorted: Vec<_> = (0..len).map(|number| Reply::Bulk(number.to_string().into())).collect();
        assert_eq!((union.len(), union == sorted), (sorted.len(), len <= INTSET_ENTRIES));
    }
}
