//! The references are recordings of RedisBloom and valkey-bloom, and the crate `bloomfilter` that Valkey uses.

use adapter_api::version::WITH_BLOOM_FILTERS;
use adapter_api::{Keyspace, KeyspaceMut, Reply};
use adapter_memory::MemoryKeyspace;
use bloomfilter::Bloom;
use bytes::Bytes;
use proptest::prelude::*;

use super::chain::{MAX_BYTES, MAX_LINKS, TOO_LARGE};
use super::records::{Filter, PAGE};
use super::transfer::CHUNK;
use crate::command::generic::rdb::crc64;
use crate::command::generic::rdb::long_string::CHUNK_BYTES;
use crate::command::write;
use crate::transcript::{replay, run};

const SEED: &str = "0123456789abcdefghijklmnopqrstuv";
/// The RDB version and the checksum.
const FOOTER: usize = 10;

fn call(keyspace: &mut MemoryKeyspace, line: &str, last: &[u8]) -> Reply {
    let args: Vec<&[u8]> = line.split(' ').map(str::as_bytes).chain([last]).collect();
    write(keyspace, &args, 1).unwrap_or_else(Reply::from)
}

fn dump(keyspace: &mut MemoryKeyspace, key: &str) -> Vec<u8> {
    let Reply::Bulk(payload) = call(keyspace, "DUMP", key.as_bytes()) else { panic!("no payload") };
    payload[..payload.len() - FOOTER].to_vec()
}

fn restore(keyspace: &mut MemoryKeyspace, key: &str, value: &[u8]) -> Reply {
    let payload = [value, &[10, 0]].concat();
    call(
        keyspace,
        &format!("RESTORE {key} 0"),
        &[&payload[..], &crc64::checksum(&payload).to_le_bytes()].concat(),
    )
}

/// A recorded payload, without its footer.
fn decode(hex: &str) -> Vec<u8> {
    (0..hex.len() / 2 - FOOTER).map(|at| u8::from_str_radix(&hex[2 * at..][..2], 16).unwrap()).collect()
}

fn add_items(keyspace: &mut MemoryKeyspace, key: &str, count: usize) {
    (0..count).for_each(|number| drop(run(keyspace, &format!("BF.ADD {key} item{number}"))));
}

fn scan(keyspace: &mut MemoryKeyspace, key: &str, iterator: i64) -> (i64, Bytes) {
    let Reply::Array(reply) = call(keyspace, &format!("BF.SCANDUMP {key}"), iterator.to_string().as_bytes())
    else {
        panic!("no chunk")
    };
    let [Reply::Integer(next), Reply::Bulk(chunk)] = &reply[..] else { panic!("{reply:?}") };
    (*next, chunk.clone())
}

/// Creates an empty filter of exactly this size.
fn create(keyspace: &mut MemoryKeyspace, key: &str, bytes: u64) -> Reply {
    run(keyspace, "BF.RESERVE model 0.01 1");
    let mut header = scan(keyspace, "model", 0).1.to_vec();
    header[20..36].copy_from_slice([bytes, 8 * bytes].map(u64::to_le_bytes).as_flattened());
    call(keyspace, &format!("BF.LOADCHUNK {key} 1"), &header)
}

#[test]
fn replies_are_those_of_redis() {
    replay(include_str!("transcript.txt"));
}

#[test]
fn filters_are_created_and_grow_bit_for_bit_as_in_redis() {
    for line in include_str!("payloads.txt").lines().filter(|line| !line.starts_with('#')) {
        let [options, empty, full] = line.split(' ').collect::<Vec<_>>()[..] else { panic!("{line}") };
        let (keyspace, empty, full) = (&mut MemoryKeyspace::new(1), decode(empty), decode(full));
        assert_eq!([restore(keyspace, "k", &empty), restore(keyspace, "full", &full)], [Reply::OK; 2]);
        if options.contains(',') {
            run(keyspace, &format!("BF.RESERVE new {}", options.replace(',', " ")));
            assert_eq!(dump(keyspace, "new"), dump(keyspace, "k"), "{options}");
        }
        add_items(keyspace, "k", 100);
        assert_eq!(run(keyspace, "BF.DEBUG k"), run(keyspace, "BF.DEBUG full"), "{options}");
        assert_eq!(dump(keyspace, "k"), dump(keyspace, "full"), "{options}");
        // Redis compresses sparse bitmaps.
        assert!(dump(keyspace, "k") == full || !options.ends_with("NONSCALING"));
    }
}

#[test]
fn filters_are_created_and_grow_bit_for_bit_as_in_valkey() {
    let mut links: Vec<(Bloom<[u8]>, u64, u64)> = Vec::new();
    for item in (0..400).map(|number| format!("item{number}").into_bytes()) {
        if links.iter().any(|(bloom, ..)| bloom.check(&item)) {
            continue;
        }
        if links.last().is_none_or(|(_, items, capacity)| items == capacity) {
            let (capacity, error) =
                (20 * 3_u64.pow(links.len() as u32), 0.05 * 0.8_f64.powi(links.len() as i32));
            links.push((
                Bloom::new_for_fp_rate_with_seed(
                    capacity as usize,
                    error,
                    SEED.as_bytes().try_into().unwrap(),
                )
                .unwrap(),
                0,
                capacity,
            ));
        }
        let (bloom, items, _) = links.last_mut().unwrap();
        bloom.set(&item);
        *items += 1;
    }
    let mut loaded =
        [&[1, 3, 0, 0, 0][..], &0.05_f64.to_le_bytes(), &0.8_f64.to_le_bytes(), &[1], &4_u64.to_le_bytes()]
            .concat();
    for (bloom, items, capacity) in &links {
        loaded.extend(
            [
                &(bloom.as_slice().len() as u64).to_le_bytes(),
                bloom.as_slice(),
                &items.to_le_bytes(),
                &capacity.to_le_bytes(),
            ]
            .concat(),
        );
    }
    let keyspace = &mut MemoryKeyspace::new(1);
    assert_eq!(call(keyspace, "BF.LOAD loaded", &loaded), Reply::OK);
    run(keyspace, &format!("BF.INSERT k CAPACITY 20 ERROR 0.05 TIGHTENING 0.8 SEED {SEED} EXPANSION 3"));
    add_items(keyspace, "k", 400);
    let value = dump(keyspace, "k");
    assert_eq!(value, dump(keyspace, "loaded"));
    assert!(links.iter().all(|(bloom, ..)| memchr::memmem::find(&value, bloom.as_slice()).is_some()));
    assert_eq!(restore(keyspace, "restored", &value), Reply::OK);
    assert_eq!(value, dump(keyspace, "restored"));
    for probe in (0..3000).map(|number| format!("item{number}").into_bytes()) {
        assert_eq!(
            call(keyspace, "BF.EXISTS restored", &probe),
            Reply::Boolean(links.iter().any(|(bloom, ..)| bloom.check(&probe)))
        );
    }
}

#[test]
fn payloads_equal_those_of_valkey() {
    for line in include_str!("valkey_payloads.txt").lines().filter(|line| !line.starts_with('#')) {
        let [options, empty, full] = line.split(' ').collect::<Vec<_>>()[..] else { panic!("{line}") };
        let (keyspace, empty, full) = (&mut MemoryKeyspace::new(1), decode(empty), decode(full));
        assert_eq!([restore(keyspace, "empty", &empty), restore(keyspace, "full", &full)], [Reply::OK; 2]);
        run(keyspace, &format!("BF.INSERT new {}", options.replace(',', " ")));
        for key in ["new", "empty", "full"] {
            add_items(keyspace, key, 100);
            assert_eq!(dump(keyspace, key), full, "{key}: {options}");
        }
    }
}

#[test]
fn the_smallest_error_rate_is_that_of_valkey() {
    let is_refused = |error: f64| {
        call(&mut MemoryKeyspace::new(1), "BF.INSERT k TIGHTENING 0.5 ERROR", format!("{error:e}").as_bytes())
            .is_error()
    };
    let limit = f64::MIN_POSITIVE;
    assert_eq!([limit.next_down(), limit, limit.next_up()].map(is_refused), [true, true, false]);
}

#[test]
fn valkey_s_options_and_fields_work() {
    replay(
        "BF.INSERT v TIGHTENING 0.25 ERROR 0.125 => *[]
TYPE v => +bloomfltr
BF.INFO v TIGHTENING => ,0.25
BF.INFO v ERROR => ,0.125
BF.SCANDUMP v 0 => -ERR the filter has the layout of Valkey: use DUMP and RESTORE
BF.INSERT r SEED short => -ERR invalid seed
BF.INSERT r VALIDATESCALETO 104857501 => -ERR the filter cannot grow to the capacity of VALIDATESCALETO
BF.INSERT r VALIDATESCALETO 104857500 => *[]
BF.INFO r MAXSCALEDCAPACITY => :104857500
BF.INFO r ERROR => ,0.01",
    );
}

#[test]
fn an_item_stores_only_its_own_pages() {
    let keyspace = &mut MemoryKeyspace::new(1);
    assert_eq!(run(keyspace, "BF.RESERVE k 0.01 72000000"), "+OK");
    assert_eq!(run(keyspace, "BF.ADD k item"), "#t");
    assert_eq!(keyspace.meta(b"k").unwrap().unwrap().len, 1 + 8);
}

#[test]
fn the_limits_hold_from_both_sides() {
    let keyspace = &mut MemoryKeyspace::new(1);
    assert_eq!(
        [create(keyspace, "k", MAX_BYTES + 1), create(keyspace, "k", MAX_BYTES)],
        [TOO_LARGE.into(), Reply::OK]
    );
    assert_eq!(
        call(keyspace, "BF.MADD k a", b"b"),
        Reply::Array(vec![Reply::Boolean(true), TOO_LARGE.into()])
    );
    assert_eq!(call(keyspace, "BF.RESERVE huge 1e-300", b"9223372036854775807"), TOO_LARGE.into());
    run(keyspace, "BF.INSERT long CAPACITY 1 EXPANSION 1 TIGHTENING 0.999");
    let mut chain = Filter::find(keyspace, b"long").unwrap().unwrap().chain;
    assert_eq!(chain.max_capacity(), MAX_LINKS as u64);
    for links in [MAX_LINKS, MAX_LINKS + 1] {
        chain.links.resize(links, chain.links[0]);
        assert_eq!(call(keyspace, "RAFT.BFRESTORE long HEAD", &chain.encode()).is_error(), links > MAX_LINKS);
    }
}

#[test]
fn copies_are_exact_around_the_sizes_of_pages_and_chunks() {
    for bytes in [PAGE, CHUNK_BYTES as u64, CHUNK].into_iter().flat_map(|size| size - 1..=size + 1) {
        let keyspace = &mut MemoryKeyspace::new(1);
        create(keyspace, "k", bytes);
        add_items(keyspace, "k", 9);
        assert_eq!(call(keyspace, &format!("BF.LOADCHUNK k {}", bytes + 1), b"end"), Reply::OK);
        let mut iterator = 0;
        while let (next @ 1.., chunk) = scan(keyspace, "k", iterator) {
            assert_eq!(call(keyspace, &format!("BF.LOADCHUNK scanned {next}"), &chunk), Reply::OK);
            iterator = next;
        }
        let value = dump(keyspace, "k");
        restore(keyspace, "restored", &value);
        run(keyspace, "COPY k copied");
        assert!(["scanned", "restored", "copied"].iter().all(|key| dump(keyspace, key) == value), "{bytes}");
    }
}

#[test]
fn an_older_cluster_version_refuses_the_payload() {
    let keyspace = &mut MemoryKeyspace::new(1);
    add_items(keyspace, "k", 1);
    let value = dump(keyspace, "k");
    keyspace.set_cluster_version(WITH_BLOOM_FILTERS - 1);
    assert_eq!(restore(keyspace, "new", &value), Reply::error("ERR Bad data format"));
}

proptest! {
    #[test]
    fn a_damaged_payload_is_refused_or_gives_a_working_filter(is_valkey: bool, at: prop::sample::Index, byte: u8) {
        let keyspace = &mut MemoryKeyspace::new(1);
        run(keyspace, if is_valkey { "BF.INSERT k CAPACITY 2 TIGHTENING 0.5" } else { "BF.RESERVE k 0.1 2" });
        add_items(keyspace, "k", 5);
        let mut value = dump(keyspace, "k");
        *at.get_mut(&mut value) = byte;
        if restore(keyspace, "new", &value).is_error() {
            prop_assert_eq!(run(keyspace, "EXISTS new"), ":0");
        } else if run(keyspace, "BF.ADD new more").starts_with('#') {
            prop_assert_eq!(run(keyspace, "BF.EXISTS new more"), "#t");
        }
    }
}

#[test]
fn the_number_of_hashes_is_limited() {
    let keyspace = &mut MemoryKeyspace::new(1);
    run(keyspace, "BF.RESERVE k 0.01 100");
    let mut chain = Filter::find(keyspace, b"k").unwrap().unwrap().chain;
    let is_valid = |hashes| {
        chain.links[0].hashes = hashes;
        chain.is_valid()
    };
    assert_eq!([0, 1, 1099, 1100, 1101].map(is_valid), [false, true, true, true, false]);
}
