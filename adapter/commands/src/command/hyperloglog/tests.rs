//! Tests of the HyperLogLog commands: a Redis transcript, and properties that it cannot show.
//! `tests/tests/commands/exact` compares the stored values with Redis byte by byte.

use adapter_api::keyspace::{Keyspace, KeyspaceMut};
use adapter_memory::MemoryKeyspace;
use proptest::prelude::*;

use super::sketch::{MAX_BYTES, MAX_SPARSE_BYTES, Sketch};
use super::{REGISTERS, counts, dense};
use crate::transcript::{replay, run};

#[test]
fn hyperloglog_commands_match_redis_7_2() {
    replay(include_str!("transcript.txt"));
}

#[test]
fn a_sketch_becomes_dense_when_it_would_be_longer_than_redis_allows() {
    let mut sketch = Sketch::new();
    let mut longest = 0;
    for number in 0_u32.. {
        sketch.add(&number.to_le_bytes()).unwrap();
        if sketch.is_dense() {
            break;
        }
        longest = longest.max(sketch.to_bytes().len());
    }
    assert!((MAX_SPARSE_BYTES - 3..=MAX_SPARSE_BYTES).contains(&longest), "{longest}");
    assert_eq!(sketch.to_bytes().len(), 16 + dense::SIZE);
}

#[test]
fn an_unchanged_value_is_counted_once_and_a_changed_one_again() {
    let mut keyspace = MemoryKeyspace::new(0);
    run(&mut keyspace, "PFADD other counted elsewhere");
    for (number, element) in (1..).zip(["counted", "only", "once"]) {
        run(&mut keyspace, &format!("PFADD k {element}"));
        for (keys, expected) in [(&["k"][..], number), (&["k", "other"], number + 1)] {
            assert_eq!(run(&mut keyspace, &format!("PFCOUNT {}", keys.join(" "))), format!(":{expected}"));
            let values: Vec<_> =
                keys.iter().map(|key| keyspace.string(key.as_bytes()).unwrap().unwrap()).collect();
            let again = counts::cached(values.iter().map(|value| &value[..]), || panic!("counted again"));
            assert_eq!(again.unwrap(), expected);
        }
    }
}

#[test]
fn pfcount_is_read_only_and_returns_a_cardinality_cached_by_redis() {
    let mut keyspace = MemoryKeyspace::new(0);
    run(&mut keyspace, "PFADD k a b c");
    let value = keyspace.string(b"k").unwrap().unwrap();
    assert_eq!(run(&mut keyspace, "PFCOUNT k"), ":3");
    assert_eq!(keyspace.string(b"k").unwrap().unwrap(), value);
    // Cache a cardinality in the header, as PFCOUNT does in Redis.
    keyspace.string_write(b"k", 8, &77_u64.to_le_bytes()).unwrap();
    assert_eq!(run(&mut keyspace, "PFCOUNT k"), ":77");
    assert_eq!(run(&mut keyspace, "PFADD k a"), ":0");
    assert_eq!(run(&mut keyspace, "PFCOUNT k"), ":77");
    assert_eq!(run(&mut keyspace, "PFADD k d"), ":1");
    assert_eq!(run(&mut keyspace, "PFCOUNT k"), ":4");
}

#[test]
fn updates_preserve_the_ttl() {
    let mut keyspace = MemoryKeyspace::new(1000);
    for call in
        ["PFADD k a", "PEXPIREAT k 5000", "PFADD k b", "PFMERGE k k", "PFDEBUG TODENSE k", "PFADD k c"]
    {
        run(&mut keyspace, call);
    }
    assert_eq!(run(&mut keyspace, "PEXPIRETIME k"), ":5000");
}

#[test]
fn pfselftest_passes() {
    assert_eq!(run(&mut MemoryKeyspace::new(0), "PFSELFTEST"), "+OK");
}

#[test]
fn a_corrupt_sketch_returns_invalidobj() {
    const CORRUPTED: &str = "-INVALIDOBJ Corrupted HLL object detected";
    let mut keyspace = MemoryKeyspace::new(0);
    let header = [&b"HYLL\x01\0\0\0"[..], &[0; 7], b"\x80"].concat();
    for body in [&b""[..], b"\x7f", b"\x7f\xfe", b"\x7f\xff\x00", b"\x7f\xff\x80", &[0x83; REGISTERS]] {
        keyspace.string_put(b"k", &[&header, body].concat(), None).unwrap();
        for call in
            ["PFCOUNT k", "PFCOUNT k none", "PFMERGE other k", "PFDEBUG TODENSE k", "PFDEBUG GETREG k"]
        {
            assert_eq!(run(&mut keyspace, call), CORRUPTED, "{call} {body:?}");
        }
    }
}

#[test]
fn packing_equals_raising_each_register() {
    let registers = std::array::from_fn(|register| (register * 7 % 67 % 64) as u8);
    let mut body = vec![0; dense::SIZE];
    for (register, value) in registers.into_iter().enumerate() {
        dense::raise(&mut body, register, value);
    }
    assert_eq!(dense::pack(&registers), body);
    let mut merged = registers.map(|_| 20);
    dense::merge_into(&body, &mut merged);
    assert_eq!(merged, registers.map(|value| value.max(20)));
}

proptest! {
    #[test]
    fn arbitrary_bytes_after_the_header_never_panic(
        form in 0..3_u8,
        count in any::<[u8; 8]>(),
        body in prop_oneof![
            prop::collection::vec(any::<u8>(), 0..300),
            prop::collection::vec(any::<u8>(), dense::SIZE),
            prop::collection::vec(0x80..=0xff_u8, 4000..8000),
        ],
    ) {
        let value = [&b"HYLL"[..], &[form, 0, 0, 0], &count, &body].concat();
        let mut keyspace = MemoryKeyspace::new(0);
        for call in [
            "PFCOUNT k", "PFCOUNT k k", "PFADD k a b c d e f g h", "PFMERGE k k", "PFMERGE other k", "PFDEBUG DECODE k",
            "PFDEBUG ENCODING k", "PFDEBUG GETREG k", "PFDEBUG TODENSE k",
        ] {
            keyspace.string_put(b"k", &value, None).unwrap();
            run(&mut keyspace, call);
        }
    }
}

#[test]
fn a_sketch_stays_sparse_up_to_exactly_the_size_limit() {
    for size in MAX_SPARSE_BYTES - 1..=MAX_SPARSE_BYTES + 1 {
        let mut sketch = Sketch::new();
        // Alternating values never merge, so each register adds one byte.
        let count = size - sketch.to_bytes().len();
        for register in 0..count {
            sketch.raise(register, 1 + register as u8 % 2).unwrap();
        }
        assert_eq!(sketch.to_bytes().len(), if size > MAX_SPARSE_BYTES { 16 + dense::SIZE } else { size });
        assert_eq!(sketch.registers().unwrap().iter().filter(|value| **value > 0).count(), count);
    }
}

#[test]
fn the_largest_valid_sketch_is_read_and_a_longer_one_is_corrupt() {
    let start = [&b"HYLL\x01"[..], &[0; 10], b"\x80", &b"\x40\0".repeat(REGISTERS - 1)].concat();
    for (size, end) in (MAX_BYTES - 1..).zip([&b"\0"[..], b"\x40\0", b"\x40\0\0"]) {
        let mut keyspace = MemoryKeyspace::new(0);
        assert_eq!(start.len() + end.len(), size);
        keyspace.string_put(b"k", &[&start, end].concat(), None).unwrap();
        assert!(run(&mut keyspace, "PFCOUNT k").starts_with(if size > MAX_BYTES {
            "-INVALIDOBJ"
        } else {
            ":0"
        }));
    }
}
