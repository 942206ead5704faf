use rand::rngs::StdRng;
use rand::seq::IndexedRandom;
use rand::{RngExt, SeedableRng};
use serde_json::Value;

use adapter_api::Reply;
use adapter_api::error::Stop;
use adapter_memory::MemoryKeyspace;

use super::budget::{Budget, MAX_DEPTH, MAX_VALUES, TOO_DEEP, TOO_LARGE, TOO_MUCH_WORK};
use super::path::Path;
use crate::transcript::{replay, run};

fn error(stop: Stop) -> String {
    let Reply::Error(text) = stop.into() else { panic!("not an error") };
    format!("-{text}")
}

fn nested(depth: usize) -> String {
    "[".repeat(depth) + &"]".repeat(depth)
}

#[test]
fn replies_are_those_of_redisjson() {
    replay(include_str!("transcript.txt"));
}

#[test]
fn paths_follow_rfc_9535_and_redisjson_and_old_entries_keep_their_results() {
    let get = |version: u16, path: &str| {
        let keyspace = &mut MemoryKeyspace::new(1);
        run(keyspace, r#"JSON.SET d $ [{"a":[1,2],"n":1},{"a":[3],"n":2},{"n":3}]"#);
        adapter_api::KeyspaceMut::set_cluster_version(keyspace, version);
        let reply = run(keyspace, &format!("JSON.GET d {path}.n"));
        if reply.starts_with('-') { "error".to_owned() } else { reply.replace('\'', "") }
    };
    for (path, old, new) in [
        ("$\t[0]", "error", "[1]"),
        ("$[?@.a[*]==2]", "error", "[1]"),
        ("$[?(@.a.*!=2&&@.n<3)]", "error", "[2]"),
        ("$[?@.n>=$..a[1:]]", "error", "[2,3]"),
        ("$[?@.a[?@>2]==@.a[0,1],2]", "error", "[2,3]"),
        ("$[?length(@.a)]", "[]", "error"),
        ("$[?@[?count(@.*)]]", "[]", "error"),
        ("$[?length(@.*)<3]", "[]", "error"),
        ("$[?count(@.a[*])==1]", "[2]", "[2]"),
        ("$[?@.x==@.y]", "[]", "[]"),
        ("$[?@.x!=@.y]", "[1,2,3]", "[1,2,3]"),
    ] {
        assert_eq!([get(5, path), get(6, path)], [old, new], "{path}");
    }
}

#[test]
fn cases_not_covered_by_the_redisjson_transcript() {
    replay(
        r#"
JSON.SET d $ {"a":[1,"xy",{"b":2}],"n":9223372036854775807,"$serde_json::private::RawValue":"1"} => +OK
JSON.GET d n a[0] => '{"n":9223372036854775807,"a[0]":1}'
JSON.GET d SPACE _ a[0] $.nope => '{"a[0]":_[1],"$.nope":_[]}'
JSON.GET d n nope => -ERR Path 'nope' does not exist
JSON.GET d $.a[::-1] => '[{"b":2},"xy",1]'
JSON.GET d $.a[?length(@)==2] => '["xy"]'
JSON.GET d $.a[?count(@.*)==1,0] => '[{"b":2},1]'
JSON.GET d $.a[?!match(@,'x')&&!(@=~'z')&&!@.b] => '[1,"xy"]'
JSON.GET d $.a[?value(@..b)==2] => '[{"b":2}]'
JSON.GET d $.a[ => -ERR invalid JSON path '$.a['
JSON.NUMINCRBY d n 1 => -ERR numeric overflow
JSON.NUMINCRBY d a 1 => -ERR Path 'a' does not exist or not a number
JSON.NUMPOWBY d a[0] 0.5 => -ERR the exponent must be an integer
JSON.STRAPPEND d a[1] 1 => -WRONGTYPE wrong type of path value - expected string but found integer
JSON.SET d $..c 1 => -ERR wrong static path
JSON.SET d $ {"a":1}x => -ERR trailing characters at line 1 column 8
JSON.DEBUG MEMORY d $.a => *[:16]
JSON.DEL d $['a','n'] => :2
JSON.GET d SPACE _ => '{"$serde_json::private::RawValue":_"1"}'
JSON.DEL d $.* => :1
EXISTS d => :0
JSON.MSET d $ [[1,2],[]] d $[1][0] 1 => -ERR array index out of range
JSON.MSET d $ [[1,2],[]] d $[1].a 1 => _
JSON.ARRINSERT d $[*] 1 0 => -ERR index out of bounds
JSON.ARRINSERT d $..* 0 0 => *[:3 :1 _ _]
JSON.GET d => '[[0,1,2],[0]]'
SET s v => +OK
JSON.SET s $ 1 => -WRONGTYPE Operation against a key holding the wrong kind of value
JSON.GET s => -WRONGTYPE Operation against a key holding the wrong kind of value
JSON.DEL s => -WRONGTYPE Operation against a key holding the wrong kind of value
SCAN 0 TYPE ReJSON-RL => *['0' *['d']]
"#,
    );
}

#[test]
fn no_write_makes_a_document_too_deep() {
    let mut keyspace = MemoryKeyspace::new(1);
    let mut call = |line: String| run(&mut keyspace, &line);
    let (deepest, innermost) = (nested(MAX_DEPTH), format!("${}", "[0]".repeat(MAX_DEPTH - 1)));
    assert_eq!(call(format!("JSON.SET d $ {deepest}")), "+OK");
    for line in [
        format!("JSON.SET d $ {}", nested(MAX_DEPTH + 1)),
        format!("JSON.SET d $ {}", "{\"a\":".repeat(100_000)),
        format!("JSON.SET d {innermost} [[]]"),
        format!("JSON.MERGE d $[0] {deepest}"),
        format!("JSON.MSET d $ {{}} d $.a {deepest}"),
        format!("JSON.ARRAPPEND d {innermost} []"),
        "JSON.ARRINSERT d $..* 0 {}".to_owned(),
    ] {
        assert_eq!(call(line), error(TOO_DEEP));
    }
    assert_eq!(call("JSON.GET d".to_owned()), format!("'{deepest}'"));
    assert_eq!(call(format!("JSON.ARRAPPEND d {innermost} 1")), "*[:1]");
    assert!(call("JSON.RESP d".to_owned()).contains(":1"));
}

#[test]
#[ignore = "make test-all: slow"]
fn hostile_paths_and_sizes_are_refused_and_change_nothing() {
    let mut keyspace = MemoryKeyspace::new(1);
    let mut call = |line: String| run(&mut keyspace, &line);
    let zeros = |count: usize| format!("[{}0]", "0,".repeat(count - 1));
    let document = format!(r#"{{"d":{},"l":{},"s":"{}"}}"#, nested(120), zeros(3000), "a".repeat(400_000));
    assert_eq!(call(format!("JSON.SET d $ {document}")), "+OK");
    let (work, regex) = (error(TOO_MUCH_WORK), "-ERR the regular expression");
    for (line, expected) in [
        ("JSON.DEL d $..*..*..*..*..*".to_owned(), &*work),
        ("JSON.GET d $.l[?$.l[?$.l[?@==1]]]".to_owned(), &work),
        (format!("JSON.GET d INDENT {} $.d", "x".repeat(100_000)), &work),
        (format!("JSON.SET d $.l[*] {}", zeros(3000)), &work),
        ("JSON.GET d $[?@=~'[ab]{900}c']".to_owned(), &work),
        ("JSON.GET d $[?@=~'((a{99}){99}){99}']".to_owned(), regex),
        (format!("JSON.GET d $[?@=~'{}']", "a|".repeat(1000)), regex),
        (format!("JSON.GET d $[?@=~'{}a{}']", "(".repeat(200), ")".repeat(200)), regex),
        (format!("JSON.GET d $[?{}@{}]", "(".repeat(5000), ")".repeat(5000)), "-ERR a JSON path nests"),
        (format!("JSON.GET d $[?{}@{}]", "value(".repeat(14), ")".repeat(14)), "-ERR a JSON path nests"),
        (format!("JSON.GET d ${}{}", "[?@".repeat(7), "=~'a']".repeat(7)), "-ERR a JSON path nests"),
        (format!("JSON.GET d ${}", ".a".repeat(10_000)), "-ERR a JSON path has at most"),
        (format!("JSON.SET d $ {}", zeros(MAX_VALUES)), &error(TOO_LARGE)),
    ] {
        let shown = line[..line.len().min(60)].to_owned();
        let reply = call(line);
        assert!(reply.starts_with(expected), "{shown}: {}", &reply[..reply.len().min(100)]);
    }
    assert_eq!(call("JSON.GET d".to_owned()), format!("'{document}'"));
}

const DOCUMENT: &str = r#"{"a":[1,{"a":[2,3],"b":"x"},[4,[5]],"y"],"b":{"a":{"b":6},"c":[true,null]}}"#;

#[test]
fn standard_paths_select_what_the_library_selects() {
    use jsonpath_rust::JsonPath;
    let root: Value = serde_json::from_str(DOCUMENT).unwrap();
    let segments: Vec<&str> =
        ".a .b .* ..a ..* ..[0] [1] [-1] [1:] [:-1] [::-1] [2:0:-1] [-9:9:2] [::0] [9::-2] \
                               [?@.a] [?@>2] [?!@[0]] [?length(@)==2] [?@.b=='x'||@<2] [?@..b]"
            .split_whitespace()
            .collect();
    let mut rng = StdRng::seed_from_u64(33);
    for _ in 0..2000 {
        let count = rng.random_range(1..4);
        let text =
            format!("${}", (0..count).map(|_| *segments.choose(&mut rng).unwrap()).collect::<String>());
        let mut budget = Budget::default();
        let path = Path::parse(Some(text.as_bytes()), &mut budget).unwrap();
        assert_eq!(path.select(&root, &mut budget).unwrap(), root.query(&text).unwrap(), "{text}");
    }
}

#[test]
fn any_path_gives_a_reply_and_a_failed_write_changes_nothing() {
    let tokens: Vec<&str> =
        "$ @ . .. * a é [ ] ( ) ? ! , : - 0 -1 9007199254740991 -9007199254740991 1e999 ' \" \\ =~ == \
                             && || count( match( .a .a ..a ..* [*] [0] [-1] [?@] [0,0]"
            .split_whitespace()
            .collect();
    let calls = [
        "JSON.GET d PATH",
        "JSON.SET d PATH {\"a\":[0]}",
        "JSON.MERGE d PATH {\"a\":null}",
        "JSON.DEL d PATH",
        "JSON.CLEAR d PATH",
        "JSON.NUMMULTBY d PATH 4611686018427387904",
        "JSON.ARRINSERT d PATH -2 []",
        "JSON.ARRINSERT d PATH -9223372036854775808 []",
        "JSON.ARRPOP d PATH -9223372036854775808",
        "JSON.ARRTRIM d PATH 9223372036854775807 -9223372036854775808",
        "JSON.ARRINDEX d PATH 1 -9223372036854775808 -9223372036854775808",
    ];
    let (mut keyspace, mut rng) = (MemoryKeyspace::new(1), StdRng::seed_from_u64(33));
    let mut changes = 0;
    for _ in 0..5000 {
        assert_eq!(run(&mut keyspace, &format!("JSON.SET d $ {DOCUMENT}")), "+OK");
        let count = rng.random_range(1..6);
        let path: String = (0..count).map(|_| *tokens.choose(&mut rng).unwrap()).collect();
        let line = calls.choose(&mut rng).unwrap().replace("PATH", &path);
        let has_failed = run(&mut keyspace, &line).starts_with('-');
        let has_changed = run(&mut keyspace, "JSON.GET d") != format!("'{DOCUMENT}'");
        assert!(!(has_failed && has_changed), "{line}");
        changes += usize::from(has_changed);
    }
    assert!(changes > 50, "{changes}");
}
