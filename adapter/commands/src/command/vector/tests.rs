//! Limits and properties. The tests in `tests/tests/interop/vector_sets` compare replies with Redis.

use adapter_api::version::WITH_VECTOR_SETS;
use adapter_api::{KeyspaceMut, Reply};
use adapter_memory::MemoryKeyspace;
use proptest::prelude::*;

use super::filter::{Filter, MAX_BYTES, MAX_DEPTH};
use super::{MAX_DIMENSION, graph, math, sketch};
use crate::command::generic::rdb::crc64;
use crate::command::write;

fn call(keyspace: &mut MemoryKeyspace, line: &str, more: &[&[u8]]) -> Reply {
    let args: Vec<&[u8]> = line.split(' ').map(str::as_bytes).chain(more.iter().copied()).collect();
    write(keyspace, &args, 1).unwrap_or_else(Reply::from)
}

fn dump() -> Vec<u8> {
    let keyspace = &mut MemoryKeyspace::new(1);
    call(keyspace, "VADD k REDUCE 2 VALUES 3 1 2 3 a SETATTR {}", &[]);
    call(keyspace, "VADD k REDUCE 2 VALUES 3 3 2 1 b", &[]);
    let Reply::Bulk(payload) = call(keyspace, "DUMP k", &[]) else { panic!("no payload") };
    payload.to_vec()
}

#[test]
fn invalid_vectors_create_no_key() {
    let add = |options: &str, vector: &[f32]| {
        let keyspace = &mut MemoryKeyspace::new(1);
        let is_added =
            !call(keyspace, &format!("VADD k {options}FP32"), &[&math::blob(vector), b"e"]).is_error();
        assert_eq!(call(keyspace, "EXISTS k", &[]), Reply::Integer(is_added.into()));
        is_added
    };
    let limit = MAX_DIMENSION as usize;
    assert_eq!(
        [0, 1, limit - 1, limit, limit + 1].map(|len| add("", &vec![1.0; len])),
        [false, true, true, true, false]
    );
    assert_eq!(
        [255, 256, 257].map(|to| add(&format!("REDUCE {to} "), &vec![1.0; limit])),
        [true, true, false]
    );
    assert_eq!(
        [f32::NAN, f32::INFINITY, f32::MAX, 1e38].map(|value| add("", &[value; 2])),
        [false, false, false, true]
    );
}

#[test]
fn a_filter_is_limited_in_length_and_depth() {
    let nested = |depth: usize| {
        Filter::parse(format!("{}1{}", "(".repeat(depth), ")".repeat(depth)).as_bytes()).is_ok()
    };
    assert_eq!([MAX_DEPTH - 1, MAX_DEPTH, MAX_DEPTH + 1].map(nested), [true, true, false]);
    let padded = |len: usize| Filter::parse(format!("{}1", " ".repeat(len - 1)).as_bytes()).is_ok();
    assert_eq!([MAX_BYTES - 1, MAX_BYTES, MAX_BYTES + 1].map(padded), [true, true, false]);
    assert!(Filter::parse(format!("{}1", "1+".repeat(30_000)).as_bytes()).unwrap().matches(
        b"{}",
        u16::MAX,
        &mut 0
    ));
    assert!(Filter::parse(format!("{}1", "1**".repeat(20_000)).as_bytes()).is_err());
}

#[test]
fn a_filter_accepts_literals_that_redis_rejects() {
    let attributes = br#"{"t":true,"q":"a\"b"}"#;
    for source in [".t == true", "not false", "!!1", "1e-1 == 0.1", r#".q == "a\"b""#, "null == null"] {
        assert!(Filter::parse(source.as_bytes()).unwrap().matches(attributes, u16::MAX, &mut 0), "{source}");
    }
}

#[test]
fn ties_are_in_the_order_of_the_names() {
    let keyspace = &mut MemoryKeyspace::new(1);
    for name in ["c", "", "b", "a"] {
        call(keyspace, "VADD k VALUES 2 1 1", &[name.as_bytes()]);
    }
    let expected = ["", "a", "b"].map(|name| Reply::bulk(name.as_bytes()));
    assert_eq!(call(keyspace, "VSIM k ELE c COUNT 3", &[]), Reply::Array(expected.into()));
}

#[test]
fn an_old_log_entry_still_rejects_a_dump() {
    for version in [WITH_VECTOR_SETS - 1, WITH_VECTOR_SETS] {
        let keyspace = &mut MemoryKeyspace::new(1);
        keyspace.set_cluster_version(version);
        let expected =
            if version < WITH_VECTOR_SETS { Reply::error("ERR Bad data format") } else { Reply::OK };
        assert_eq!(call(keyspace, "RESTORE k 0", &[&dump()]), expected);
    }
}

#[test]
fn equal_vectors_form_a_connected_graph_with_mutual_links() {
    let blob = math::blob(&[1.0]);
    let (links, _) = graph::build(&[&blob[..]; 700]);
    for (own, neighbors) in (0..).zip(&links) {
        assert!(own == 0 || neighbors.iter().any(|(_, other)| *other < own));
        assert!(neighbors.len() <= 256);
        assert!(neighbors.iter().all(|(distance, other)| links[*other as usize].contains(&(*distance, own))));
    }
}

#[test]
fn sketches_change_no_result() {
    use rand::{RngExt, SeedableRng};
    let rng = &mut rand::rngs::SmallRng::seed_from_u64(1);
    // Few distinct values give ties. With the offset, all vectors are closer than the sketches can tell.
    for (dimension, offset) in [(2, 0.0), (40, 0.0), (40, 1000.0)] {
        let keyspace = &mut MemoryKeyspace::new(1);
        let mut blob = || {
            math::blob(
                &(0..dimension).map(|_| offset + f32::from(rng.random_range(-9_i8..9))).collect::<Vec<_>>(),
            )
        };
        for number in (0..1000).chain(0..300) {
            call(keyspace, "VADD k FP32", &[&blob(), number.to_string().as_bytes(), b"SETATTR", b"{}"]);
        }
        for count in ["1", "2", "10", "40", "248", "249", "250"].repeat(3) {
            let (query, count) = (blob(), count.as_bytes());
            let found = call(keyspace, "VSIM k FP32", &[&query, b"WITHSCORES", b"COUNT", count]);
            assert!(matches!(&found, Reply::Map(hits) if !hits.is_empty()));
            // A filter forces a full scan.
            assert_eq!(
                found,
                call(keyspace, "VSIM k FP32", &[&query, b"WITHSCORES", b"COUNT", count, b"FILTER", b"1"])
            );
        }
    }
}

proptest! {
    #[test]
    fn a_sketch_bounds_the_distance(pairs in prop::collection::vec((-1.0_f32..1.0, -1.0_f32..1.0), 1..200), exponent in -45..36) {
        let (query, vector): (Vec<f32>, Vec<f32>) = pairs.iter().map(|(q, x)| (*q, x * 10_f64.powi(exponent) as f32)).unzip();
        let distance = 1.0 - math::dot(&math::unit(&query), &math::blob(&vector)) / math::norm(&vector);
        let (lowest, highest) = sketch::Query::new(&query).unwrap().bounds(&sketch::of(&vector));
        prop_assert!((lowest..=highest).contains(&distance.clamp(0.0, 2.0)));
        prop_assert!(exponent.abs() > 10 || highest - lowest < 0.03);
    }

    #[test]
    fn a_damaged_dump_is_restored_whole_or_not_at_all(at: prop::sample::Index, byte: u8) {
        let mut payload = dump();
        let (checked, crc) = payload.split_last_chunk_mut::<8>().unwrap();
        *at.get_mut(&mut checked[1..]) = byte;
        *crc = crc64::checksum(checked).to_le_bytes();
        let keyspace = &mut MemoryKeyspace::new(1);
        let expected = if call(keyspace, "RESTORE k 0", &[&payload]).is_error() { 0 } else { 2 };
        prop_assert_eq!(call(keyspace, "VCARD k", &[]), Reply::Integer(expected));
    }

    #[test]
    fn parentheses_do_not_change_a_filter(source in r#"(\.a|1|-2|"x"|\[1,|\]|\(|\)|\*|-|<|==|!| in | or |'|\\){1,6}"#) {
        let run = |source: &str| Filter::parse(source.as_bytes()).ok().map(|filter| filter.matches(br#"{"a":1}"#, u16::MAX, &mut 0));
        if let Some(result) = run(&source) {
            prop_assert_eq!(run(&format!("({source})")), Some(result));
        }
    }

    #[test]
    fn arithmetic_agrees_with_its_definition(vector in prop::collection::vec(-1.0_f32..1.0, 1..100)) {
        let is_close = |one: f32, other: f32| (one - other).abs() < 1e-4;
        prop_assert!(is_close(math::dot(&vector, &math::blob(&vector)), vector.iter().map(|x| x * x).sum()));
        let input = math::unproject(&vector, 130).unwrap();
        for ((row, expected), fast) in (0..).zip(&vector).zip(math::project(&input, 130)) {
            let product = (0..).zip(&input).map(|(column, x)| x * math::projection_entry(row, column, 130)).sum();
            prop_assert!(is_close(product, *expected) && is_close(fast, *expected));
        }
    }
}

#[test]
fn a_dot_product_includes_the_components_after_the_last_full_lane() {
    for len in [31, 32, 33, 63, 64, 65_u16] {
        let vector: Vec<f32> = (1..=len).map(f32::from).collect();
        let sum = math::dot(&vector, &math::blob(&vec![2.0; len.into()]));
        assert_eq!(sum.to_bits(), f32::from(len * (len + 1)).to_bits(), "{len}");
    }
}

#[test]
fn a_filter_ignores_invalid_attributes_that_it_does_not_name() {
    use adapter_api::version::WITH_LAZY_ATTRIBUTES;
    let filter = Filter::parse(b".year > 1950").unwrap();
    let cases: [(&[u8], [bool; 2]); 11] = [
        (br#"{"year":2000,"other":NaN}"#, [false, true]),
        (br#"{"other":-Infinity,"year":2000}"#, [false, true]),
        (b"{\"title\":\"caf\xe9\n\",\"year\":2000}", [false, true]),
        (br#"{"year":2000,} and more"#, [false, true]),
        (br#"{"year":1e999}"#, [false, true]),
        (br#"{"year":2000,"year":1}"#, [false, true]),
        (br#" { "a" : [{"year":1}, "]\"}\\"] , "\u0079ear" : "2000" } "#, [true, true]),
        (br#"{"a":{"year":2000}}"#, [false, false]),
        (br#"{"year":Infinity}"#, [false, false]),
        (br#"{"a":"\",\"year\":2000"}"#, [false, false]),
        (br#"["year",2000]"#, [false, false]),
    ];
    for (attributes, expected) in cases {
        let found = [WITH_LAZY_ATTRIBUTES - 1, WITH_LAZY_ATTRIBUTES]
            .map(|version| filter.matches(attributes, version, &mut 0));
        assert_eq!(found, expected, "{}", attributes.escape_ascii());
    }
}

#[test]
fn a_filter_reads_strings_that_are_not_unicode() {
    use adapter_api::version::WITH_BINARY_ATTRIBUTES;
    let cases: [(&str, &[u8], [bool; 2]); 8] = [
        (r#".title != "x""#, br#"{"title":"cut \ud83d"}"#, [false, true]),
        (r#""cut" in .title"#, br#"{"title":"\ude00 cut"}"#, [false, true]),
        (".year > 1950", br#"{"\ud83d":1,"year":2000}"#, [false, true]),
        (r#".title != "x""#, b"{\"title\":\"caf\xe9\\n\"}", [false, true]),
        (r#""b" in .tags"#, br#"{"tags":["\ud83d" , "b"]}"#, [false, true]),
        (r#""b" in .tags"#, br#"{"tags":[[1],null,"b"]}"#, [true, true]),
        (r#"!("b" in .tags)"#, br#"{"tags":[ ]}"#, [true, true]),
        (".title == \"\u{1f600}\"", br#"{"title":"\ud83d\ude00"}"#, [true, true]),
    ];
    for (source, attributes, expected) in cases {
        let filter = Filter::parse(source.as_bytes()).unwrap();
        let found = [WITH_BINARY_ATTRIBUTES - 1, WITH_BINARY_ATTRIBUTES]
            .map(|version| filter.matches(attributes, version, &mut 0));
        assert_eq!(found, expected, "{}", attributes.escape_ascii());
    }
}
