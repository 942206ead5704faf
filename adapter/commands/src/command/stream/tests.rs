//! Stream behaviour that the differential test cannot cover.

use adapter_api::keyspace::{Direction, Flow, Keyspace, KeyspaceMut};
use adapter_api::snapshot::digest_keyspace;
use adapter_memory::MemoryKeyspace;

use crate::command::write;
use crate::transcript::run;

/// Runs calls that must succeed, and returns the last reply.
fn all(keyspace: &mut MemoryKeyspace, calls: &[&str]) -> String {
    let mut last = String::new();
    for call in calls {
        last = run(keyspace, call);
        assert!(!last.starts_with('-'), "{call}: {last}");
    }
    last
}

#[test]
fn ids_come_from_the_time_of_the_log_and_never_go_back() {
    let mut keyspace = MemoryKeyspace::new(1000);
    assert_eq!(run(&mut keyspace, "XADD s * f v"), "'1000-0'");
    assert_eq!(run(&mut keyspace, "XADD s * f v"), "'1000-1'");
    keyspace.set_now(900);
    assert_eq!(run(&mut keyspace, "XADD s * f v"), "'1000-2'");
    keyspace.set_now(1001);
    assert_eq!(run(&mut keyspace, "XADD s * f v"), "'1001-0'");
    let last = format!("{0}-{0}", u64::MAX);
    all(&mut keyspace, &[&format!("XADD s {last} f v")]);
    assert!(run(&mut keyspace, "XADD s * f v").contains("exhausted"));
}

#[test]
fn approximate_trimming_removes_whole_nodes() {
    let mut keyspace = MemoryKeyspace::new(1);
    for _ in 0..250 {
        all(&mut keyspace, &["XADD s MAXLEN ~ 120 * f v"]);
    }
    // Exact trimming would have removed 130.
    assert_eq!(run(&mut keyspace, "XLEN s"), ":150");
    assert_eq!(run(&mut keyspace, "XTRIM s MAXLEN ~ 60"), ":0");
    assert_eq!(run(&mut keyspace, "XTRIM s MAXLEN ~ 50 LIMIT 99"), ":0");
    assert_eq!(run(&mut keyspace, "XTRIM s MAXLEN ~ 50"), ":100");
    assert_eq!(run(&mut keyspace, "XTRIM s MINID ~ 2"), ":50", "all may go");
}

#[test]
fn consumer_activity_does_not_change_the_revision() {
    let mut keyspace = MemoryKeyspace::new(1);
    keyspace.set_revision(1);
    all(&mut keyspace, &["XADD s 1 f v", "XGROUP CREATE s g 0"]);
    keyspace.set_revision(2);
    all(
        &mut keyspace,
        &["XREADGROUP GROUP g c STREAMS s >", "XACK s g 1", "XREADGROUP GROUP g d STREAMS s >"],
    );
    assert_eq!(keyspace.meta(b"s").unwrap().unwrap().revision, 1);
    all(&mut keyspace, &["XADD s 2 f v"]);
    assert_eq!(keyspace.meta(b"s").unwrap().unwrap().revision, 2);
}

#[test]
fn copied_and_restored_streams_equal_the_original() {
    let mut keyspace = MemoryKeyspace::new(1);
    let long = "x".repeat(5000);
    all(
        &mut keyspace,
        &[
            "XADD s 1 a 1 b 2",
            "XADD s 2 a 3 b -70000",
            &format!("XADD s 3 a {long}"),
            "XADD s 9 a 99999999999 b x",
            "XDEL s 9",
            "XGROUP CREATE s g 0",
            "XGROUP CREATE s h $ ENTRIESREAD 3",
            "XREADGROUP GROUP g c COUNT 2 STREAMS s >",
            "XREADGROUP GROUP g d STREAMS s >",
            "XREADGROUP GROUP g d STREAMS s 0",
            "XACK s g 1",
            "COPY s copy",
        ],
    );
    let full =
        |keyspace: &mut MemoryKeyspace, key: &str| run(keyspace, &format!("XINFO STREAM {key} FULL COUNT 0"));
    let expected = full(&mut keyspace, "s");
    assert_eq!(full(&mut keyspace, "copy"), expected);
    let adapter_api::Reply::Bulk(payload) = write(&mut keyspace, &[b"DUMP", b"s"], 1).unwrap() else {
        panic!("no payload")
    };
    write(&mut keyspace, &[b"RESTORE", b"restored", b"0", &payload], 1).unwrap();
    // Before Redis 7.2, a payload does not say when a consumer was active.
    assert_eq!(full(&mut keyspace, "restored"), expected);
    all(&mut keyspace, &["DEL s copy restored"]);
    assert_eq!(digest_keyspace(&keyspace.at(0)).unwrap(), digest_keyspace(&MemoryKeyspace::new(0)).unwrap());
}

/// A field of `XINFO GROUPS` for the only group of `s`.
fn of_group(keyspace: &mut MemoryKeyspace, name: &str) -> String {
    let groups = run(keyspace, "XINFO GROUPS s");
    let (_, value) = groups.split_once(&format!("'{name}' ")).unwrap_or_else(|| panic!("{groups}"));
    value.split([' ', ']']).next().unwrap().to_owned()
}

#[test]
fn entries_read_follows_the_position_despite_deletions_and_entriesread() {
    // Matches late Redis 7.2 releases. Earlier ones count up from `ENTRIESREAD` and omit deleted entries.
    let mut keyspace = MemoryKeyspace::new(1);
    let read = "XREADGROUP GROUP g c COUNT 1 STREAMS s >";
    let entries = ["XADD s 1 f v", "XADD s 2 f v", "XADD s 3 f v"];
    all(&mut keyspace, &entries);
    all(&mut keyspace, &["XGROUP CREATE s g 0", read, "XDEL s 2", read]);
    assert_eq!(of_group(&mut keyspace, "entries-read"), ":3");
    all(&mut keyspace, &["DEL s"]);
    all(&mut keyspace, &entries);
    all(&mut keyspace, &["XGROUP CREATE s g 0 ENTRIESREAD 3", read]);
    assert_eq!(of_group(&mut keyspace, "entries-read"), ":1");
}

#[test]
fn entries_read_is_limited_to_the_added_entries_from_version_6() {
    for (version, expected) in [(5, ":7"), (6, ":1")] {
        let mut keyspace = MemoryKeyspace::new(1);
        adapter_api::KeyspaceMut::set_cluster_version(&mut keyspace, version);
        all(&mut keyspace, &["XADD s 1 f v"]);
        for line in ["XGROUP CREATE s g 0 ENTRIESREAD 7", "XGROUP SETID s g 1 ENTRIESREAD 7"] {
            all(&mut keyspace, &[line]);
            assert_eq!(of_group(&mut keyspace, "entries-read"), expected);
        }
    }
}

#[test]
fn lag_is_the_number_of_unread_entries() {
    let mut keyspace = MemoryKeyspace::new(1);
    let lag = |keyspace: &mut MemoryKeyspace| of_group(keyspace, "lag");
    all(&mut keyspace, &["XGROUP CREATE s g 3 MKSTREAM ENTRIESREAD 5", "XADD s 20 f v"]);
    assert_eq!(lag(&mut keyspace), ":1");
    all(&mut keyspace, &["XADD s 21 f v", "XADD s 22 f v", "XREADGROUP GROUP g c COUNT 1 STREAMS s >"]);
    assert_eq!(lag(&mut keyspace), ":2");
    all(&mut keyspace, &["XDEL s 21"]);
    assert_eq!(lag(&mut keyspace), "_", "nobody can tell");
}

#[test]
fn idempotent_messages_expire_and_their_records_are_freed() {
    let records = |keyspace: &MemoryKeyspace| {
        let mut count = 0;
        let mut visit = |_: &[u8], _: &[u8]| {
            count += 1;
            Flow::Continue(())
        };
        keyspace.stream_visit(b"s", &[0, 1], &[1], Direction::Forward, &mut visit).unwrap();
        count
    };
    let mut keyspace = MemoryKeyspace::new(1000);
    for producer in 0..20 {
        all(&mut keyspace, &[&format!("XADD s IDMP p{producer} i * f v")]);
    }
    assert_eq!(records(&keyspace), 60);
    keyspace.set_now(100_999);
    assert_eq!(run(&mut keyspace, "XADD s IDMP p3 i * f v"), "'1000-3'");
    keyspace.set_now(101_000);
    assert_eq!(run(&mut keyspace, "XADD s IDMP p3 i * f v"), "'101000-0'");
    all(&mut keyspace, &["XCFGSET s IDMP-MAXSIZE 100"]);
    // The other producers never return.
    for message in 0..150 {
        all(&mut keyspace, &[&format!("XADD s IDMP p3 m{message} * f v")]);
    }
    assert_eq!(records(&keyspace), 1 + 2 * 100);
    // A replica takes the id that its source has chosen, even if it still remembers the message.
    assert_eq!(run(&mut keyspace, "XADD s IDMP p3 m149 101001-0 f v"), "'101001-0'");
    assert_eq!(all(&mut keyspace, &["COPY s t", "XADD t IDMP p3 m149 * f v"]), "'101001-0'");
}

#[test]
fn claims_and_trimming_cross_pages() {
    let mut keyspace = MemoryKeyspace::new(1000);
    all(&mut keyspace, &["XGROUP CREATE s g 0 MKSTREAM"]);
    for id in 1..=2500 {
        all(&mut keyspace, &[&format!("XADD s {id} f v")]);
    }
    all(&mut keyspace, &["XREADGROUP GROUP g c COUNT 2400 STREAMS s >", "XCLAIM s g c 0 1500 IDLE 500"]);
    all(&mut keyspace, &["XNACK s g FAIL IDS 3 2300 2000 7", "XDEL s 2000"]);
    let claimed = run(&mut keyspace, "XREADGROUP GROUP g d COUNT 4 CLAIM 0 STREAMS s >");
    let ids: Vec<&str> = claimed.split('\'').filter(|word| word.ends_with("-0")).collect();
    assert_eq!(ids, ["2300-0", "7-0", "1500-0", "1-0"]);
    all(&mut keyspace, &["XACK s g 300 1300 2399"]);
    assert_eq!(run(&mut keyspace, "XTRIM s MAXLEN ~ 0 LIMIT 2 ACKED"), ":2");
    assert_eq!(run(&mut keyspace, "XTRIM s MAXLEN 0 ACKED"), ":1");
    assert_eq!(run(&mut keyspace, "XTRIM s MINID 2398 DELREF"), ":2394");
    assert!(run(&mut keyspace, "XPENDING s g").starts_with("*[:3 '2000-0' '2400-0'"));
}
