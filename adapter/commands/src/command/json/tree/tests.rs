use adapter_api::keyspace::{Direction, Flow, Keyspace, KeyspaceMut, STREAM_END};
use adapter_api::usage::Usage;
use adapter_api::version::{CURRENT, PREVIOUS};
use adapter_memory::MemoryKeyspace;
use rand::rngs::StdRng;
use rand::seq::{IndexedRandom, SliceRandom};
use rand::{RngExt, SeedableRng};
use serde_json::{Map, Value};

use super::sequence::{LEAF_BYTES, MAX_LINKS};
use super::*;
use crate::command::json::budget::MAX_VALUES;
use crate::command::json::document::MAX_WINDOWS;
use crate::command::meter::{Budget, Limited};
use crate::command::write;
use crate::transcript::{run, words};

fn keyspace_with(version: u16, document: &str) -> MemoryKeyspace {
    let mut keyspace = MemoryKeyspace::new(1);
    keyspace.set_cluster_version(version);
    assert_eq!(run(&mut keyspace, &format!("JSON.SET d $ {document}")), "+OK");
    keyspace
}

fn joined(count: usize, item: impl Fn(usize) -> String) -> String {
    (0..count).map(item).collect::<Vec<_>>().join(",")
}

fn string(len: usize) -> String {
    format!("\"{}\"", "x".repeat(len))
}

fn stored(keyspace: &MemoryKeyspace) -> Vec<(Vec<u8>, Vec<u8>)> {
    let mut all = Vec::new();
    let mut visit = |name: &[u8], record: &[u8]| {
        all.push((name.to_vec(), record.to_vec()));
        Flow::Continue(())
    };
    keyspace.stream_visit(b"d", &[], STREAM_END, Direction::Forward, &mut visit).unwrap();
    all
}

fn header(keyspace: &MemoryKeyspace) -> Option<Header> {
    Header::read(&mut Records::new(keyspace, b"d")).unwrap()
}

/// The key's length and the header's sizes are right, and every record belongs to the document.
fn assert_consistent(keyspace: &MemoryKeyspace) {
    fn values(value: &Value) -> usize {
        let members = value.as_object().into_iter().flat_map(Map::values);
        1 + value.as_array().into_iter().flatten().chain(members).map(values).sum::<usize>()
    }
    let all = stored(keyspace);
    assert_eq!(keyspace.meta(b"d").unwrap().map_or(0, |meta| meta.len), all.len() as u64);
    let Some(header) = header(keyspace) else { return };
    let records = &mut Records::new(keyspace, b"d");
    let text = text(records).unwrap();
    assert_eq!((header.bytes, header.values), (text.len(), values(&serde_json::from_slice(&text).unwrap())));
    remove_nodes(records, format!("\u{1}{}", header.root).as_bytes(), 0).unwrap();
    assert_eq!(all.iter().filter(|(name, _)| records.get(name).unwrap().is_some()).count(), 1);
}

#[test]
fn a_tree_gives_the_replies_and_the_text_of_a_document_in_chunks() {
    let item = |n| format!(r#"{{"n":{n},"a":[1,true],"s":"]}},\"\n\u0001\\","p":{}}}"#, string(900));
    let array = format!("[{}]", joined(20, item));
    let object = format!("{{{}}}", joined(20, |n| format!(r#""k{n}":{}"#, item(n))));
    let nested = format!(r#"{{"a":{array},"n":3,"o":{object},"q\"":[{array},0]}}"#);
    let (long, wrapped) = (string(MAX_INLINE), format!("[[{}]]", string(MAX_INLINE)));
    let starts: Vec<_> = r#"$ $ $.a $.a $.o $.o $['q"'] $['q"'][0] .a .o"#.split(' ').collect();
    let ends: Vec<_> =
        ",,,,.new,.k0,.k7,.k19,.k7.n,.k0.a,.k19.s,.k3.a[1],.k3.new,[0],[7],[-1],[-99],[20],[7].n,[-1].a,\
        [3].s,[0].a[1],[0][0],.*,.*.n,..n,[2:4],[?@.n==$.n],[?@.n>17].a"
            .split(',')
            .collect();
    let values = ["7", "\"y\"", "[]", r#"{"n":null,"k7":null,"z":1}"#, &item(0), &long, &wrapped, &object];
    let calls: Vec<_> = "GET d P;GET d P Q;GET d INDENT _ P;MGET d d P;TYPE d P;ARRLEN d P;OBJLEN d P;OBJKEYS d P;\
        STRLEN d P;RESP d P;ARRINDEX d P 1;DEBUG MEMORY d P;SET d P V;SET d P V NX;SET d P V XX;MSET d P V d Q 1;\
        MERGE d P V;DEL d P;DEL d P;CLEAR d P;NUMINCRBY d P 99;TOGGLE d P;STRAPPEND d P V;ARRAPPEND d P V 2;\
        ARRINSERT d P I V;ARRPOP d P I;ARRTRIM d P 1 I"
        .split(';')
        .collect();
    let (mut rng, mut tree_changes) = (StdRng::seed_from_u64(1), 0);
    for document in [&nested, &array, &nested, &object].repeat(12) {
        let (mut chunks, mut tree) = (keyspace_with(PREVIOUS, document), keyspace_with(CURRENT, document));
        for _ in 0..30 {
            let mut line = String::from("JSON.");
            for word in calls.choose(&mut rng).unwrap().split(' ') {
                match word {
                    "P" | "Q" => {
                        line += if document == &nested { starts.choose(&mut rng).unwrap() } else { "$" };
                        line += ends.choose(&mut rng).unwrap();
                    }
                    "V" => line += values.choose(&mut rng).unwrap(),
                    "I" => line += &rng.random_range(-23..23).to_string(),
                    _ => line += word,
                }
                line.push(' ');
            }
            let (line, before) = (line.trim_end(), stored(&tree));
            let reply = run(&mut tree, line);
            assert!(reply == run(&mut chunks, line), "{line:.80}: {reply:.80}");
            if stored(&tree) != before {
                assert!(!reply.starts_with('-'), "{line:.80}");
                assert_consistent(&tree);
                tree_changes += usize::from(header(&tree).is_some());
            }
            assert!(run(&mut tree, "JSON.GET d") == run(&mut chunks, "JSON.GET d"), "{line:.80}");
        }
    }
    assert!(tree_changes > 100, "{tree_changes}");
}

#[test]
fn a_sequence_grows_by_levels_and_shrinks_to_nothing() {
    let (records, mut rng) = (&mut Records::default(), StdRng::seed_from_u64(1));
    let item = |n: usize, len: usize| format!("{n}{}\n", "x".repeat(len)).into_bytes();
    for count in [0, MAX_LINKS - 1, MAX_LINKS, MAX_LINKS + 1, MAX_LINKS * MAX_LINKS + 1] {
        let mut model: Vec<_> = (0..count).map(|n| item(n, LEAF_BYTES / 2)).collect();
        let mut sequence = Sequence::default();
        sequence.splice(records, 0, false, &model.concat()).unwrap();
        for n in 0..400 {
            let position = *[0, rng.random_range(0..=model.len()), model.len()].choose(&mut rng).unwrap();
            let replaces = position < model.len() && rng.random();
            let lens = [0, 50, LEAF_BYTES - 5, LEAF_BYTES - 4, LEAF_BYTES - 3];
            let new: Vec<_> =
                (0..rng.random_range(0..3)).map(|_| item(n, *lens.choose(&mut rng).unwrap())).collect();
            sequence.splice(records, position, replaces, &new.concat()).unwrap();
            model.splice(position..position + usize::from(replaces), new);
        }
        assert!(sequence.pages(records, Records::by_id).unwrap().concat() == model.concat());
        while !model.is_empty() {
            let position = rng.random_range(0..model.len());
            assert!(sequence.get(records, position).unwrap() == model.remove(position));
            sequence.splice(records, position, true, &[]).unwrap();
            assert_eq!(sequence.len(), model.len());
        }
        assert!((0..=records.last_id).all(|id| records.by_id(id).is_err()));
    }
}

#[test]
fn members_are_found_while_an_object_grows_and_shrinks() {
    let hash = |n: u32| xxhash_rust::xxh3::xxh3_64(format!("\"k{n}\"").as_bytes()) as u32;
    let colliding = [105759, 161223];
    assert_eq!(hash(colliding[0]), hash(colliding[1]));
    let mut model = Map::from_iter([("long".to_owned(), "x".repeat(MAX_INLINE).into())]);
    let keyspace = &mut keyspace_with(CURRENT, &Value::from(model.clone()).to_string());
    let mut numbers: Vec<u32> = (0..700).chain(colliding).collect();
    for n in &numbers {
        assert_eq!(run(keyspace, &format!("JSON.SET d k{n} {n} NX")), "+OK");
        model.insert(format!("k{n}"), (*n).into());
    }
    numbers.shuffle(&mut StdRng::seed_from_u64(1));
    for n in numbers {
        if n % 100 == 0 {
            assert!(run(keyspace, "JSON.GET d") == format!("'{}'", Value::from(model.clone())));
            assert_consistent(keyspace);
        }
        assert_eq!(run(keyspace, &format!("JSON.GET d k{n}")), format!("'{n}'"));
        assert_eq!(run(keyspace, &format!("JSON.DEL d k{n}")), ":1");
        model.swap_remove(&format!("k{n}"));
    }
    assert_eq!([run(keyspace, "JSON.DEL d long"), run(keyspace, "EXISTS d")], [":1", ":0"]);
}

#[test]
fn the_cost_of_one_path_does_not_follow_the_size_of_the_document() {
    let calls = "GET d $.a[1234];GET d $.o.k1234.n $.a[-1];NUMINCRBY d $.a[1234].n 99999;NUMINCRBY d $.o.k1234.n 99999;\
        ARRAPPEND d $.a {};ARRINSERT d $.a 7 {};ARRPOP d $.a 0;ARRLEN d $.a;OBJLEN d $.o;TYPE d;SET d $.a[9] 1;\
        SET d $.o.k9 1;SET d $.o.new 1;SET d $.new 1;MSET d $.a[5] 1 d $.o.k5 1;MERGE d $.o.k6 {};DEL d $.a[1000];\
        DEL d $.o.k1000;GET d $.a[77].*";
    let [small, large] = [2_000, 20_000].map(|count| {
        let item = |n| format!(r#"{{"n":{n},"s":"name-{n}"}}"#);
        let members = joined(count, |n| format!(r#""k{n}":{}"#, item(n)));
        let mut keyspace =
            keyspace_with(CURRENT, &format!(r#"{{"a":[{}],"o":{{{members}}}}}"#, joined(count, item)));
        let cost = |call| {
            let meter = Budget::unlimited().meter(&[]);
            write(&mut Limited::new(&mut keyspace, &meter), &words(&format!("JSON.{call}")), 1).unwrap();
            meter.measured()
        };
        calls.split(';').map(cost).collect::<Vec<_>>()
    });
    for ((call, small), large) in calls.split(';').zip(small).zip(large) {
        assert!(large.kept.work < 2 * small.kept.work, "{call}: {small:?}, {large:?}");
        assert!(large.kept.disk < 4 * LEAF_BYTES as u64, "{call}: {large:?}");
    }
}

#[test]
fn a_read_of_many_trees_stops_at_the_work_limit() {
    const LIMIT: u64 = 10_000;
    let mut keyspace = keyspace_with(CURRENT, &format!("[{},[{}0]]", string(MAX_INLINE), "0,".repeat(1000)));
    let meter = Budget::new(Usage::new(u64::MAX, LIMIT, u64::MAX)).meter(&[]);
    let line = format!("JSON.MGET{} $[1][*]", " d".repeat(1000));
    assert!(write(&mut Limited::new(&mut keyspace, &meter), &words(&line), 1).is_err());
    assert!((LIMIT..2 * LIMIT).contains(&meter.measured().kept.work));
}

#[test]
fn a_write_that_searches_changes_only_the_records_that_differ() {
    let array = format!("[{}]", joined(2000, |n| format!(r#"{{"id":{n},"n":1}}"#)));
    for (document, path) in [(format!(r#"{{"a":{array}}}"#), "$.a"), (array, "$")] {
        let keyspace = &mut keyspace_with(CURRENT, &document);
        let before = stored(keyspace);
        assert_eq!(run(keyspace, &format!("JSON.SET d {path}[?@.id==1000].n 2")), "+OK");
        assert_eq!(stored(keyspace).iter().filter(|record| !before.contains(record)).count(), 1);
    }
}

#[test]
fn chunks_become_a_tree_above_the_limit_and_only_at_the_current_version() {
    for len in MAX_INLINE - 1..=MAX_INLINE + 1 {
        let document = format!("[1,{}]", string(len - 6));
        let keyspace = &mut keyspace_with(PREVIOUS, &document);
        let chunks = (0..).zip(document.as_bytes().chunks(16 * 1024));
        assert!(
            stored(keyspace).into_iter().eq(chunks.map(|(n, chunk)| (vec![1, 0, 0, 0, n], chunk.to_vec())))
        );
        keyspace.set_cluster_version(CURRENT);
        let usage = run(keyspace, "MEMORY USAGE d");
        assert_eq!([run(keyspace, "JSON.GET d [0]"), run(keyspace, "JSON.SET d [0] 2")], ["'1'", "+OK"]);
        assert_eq!(header(keyspace).is_some(), len > MAX_INLINE);
        assert_eq!(run(keyspace, "MEMORY USAGE d"), usage);
        assert!(run(keyspace, "JSON.GET d") == format!("'{}'", document.replace('1', "2")));
        assert_consistent(keyspace);
    }
}

#[test]
fn many_paths_see_the_changes_of_earlier_ones() {
    for count in MAX_WINDOWS - 1..=MAX_WINDOWS + 1 {
        let keyspace = &mut keyspace_with(CURRENT, &format!("[{},{{}}]", string(MAX_INLINE)));
        let sets = joined(count - 1, |n| format!("d [1].o.k{n} {n}")).replace(',', " ");
        assert_eq!(run(keyspace, &format!("JSON.MSET d [1].o {{}} {sets}")), "+OK");
        let members = joined(count - 1, |n| format!(r#""k{n}":{n}"#));
        assert_eq!(run(keyspace, "JSON.GET d [1].o"), format!("'{{{members}}}'"));
        assert_consistent(keyspace);
    }
}

#[test]
fn the_limits_apply_to_the_whole_document() {
    // A header that claims a size saves building such a document.
    for (bytes, values) in [(MAX_BYTES - 2, 2), (MAX_INLINE, MAX_VALUES - 1)] {
        let keyspace = &mut keyspace_with(CURRENT, &format!("[{}]", string(MAX_INLINE)));
        let record = [vec![HEADER], encode(&Header { bytes, values, ..header(keyspace).unwrap() })].concat();
        keyspace.stream_put(b"d", &chunk_name(0), &record).unwrap();
        assert_eq!(run(keyspace, "JSON.ARRAPPEND d . 1"), ":2");
        assert!(run(keyspace, "JSON.ARRAPPEND d . 1").starts_with("-ERR a JSON document has at most"));
        assert_eq!(run(keyspace, "JSON.ARRLEN d"), ":2");
    }
    let deepest = "[".repeat(MAX_DEPTH) + &string(MAX_INLINE) + &"]".repeat(MAX_DEPTH);
    let (keyspace, innermost) = (&mut keyspace_with(CURRENT, &deepest), "[0]".repeat(MAX_DEPTH - 1));
    for call in ["ARRAPPEND d P []", "SET d P[0] []", "SET d P[*] []", "MERGE d P[*] []"] {
        let reply = run(keyspace, &format!("JSON.{}", call.replace(" P", &format!(" ${innermost}"))));
        assert!(reply.starts_with("-ERR recursion limit"), "{call}: {reply}");
    }
    assert!(run(keyspace, "JSON.GET d") == format!("'{deepest}'"));
    assert_eq!(run(keyspace, &format!("JSON.ARRAPPEND d {innermost} 1")), ":2");
    assert_consistent(keyspace);
}
