//! Tests the limits and page sizes of streams one below, at and one above their values.

use adapter_api::version::WITH_WHOLE_HISTORY;
use adapter_api::{KeyspaceMut, Reply};
use adapter_memory::MemoryKeyspace;

use super::records::Pending;
use super::{add, claim, copy, entries, id, idle, info, read, references};
use crate::command::write;
use crate::transcript::run;

const READ_NEW: &str = "XREADGROUP GROUP g c STREAMS s >";
const READ_HISTORY: &str = "XREADGROUP GROUP g c STREAMS s 0";
const READS: [&str; 3] = [READ_NEW, READ_HISTORY, "XREADGROUP GROUP g d CLAIM 0 STREAMS s >"];

fn around(value: u64) -> [u64; 3] {
    [value - 1, value, value + 1]
}

fn call(keyspace: &mut MemoryKeyspace, line: &str) -> Reply {
    write(keyspace, &line.split(' ').map(str::as_bytes).collect::<Vec<_>>(), 1).unwrap()
}

/// A stream `s` with the ids `1..=len`, and a group `g` that has read nothing.
fn stream(len: u64) -> MemoryKeyspace {
    let mut keyspace = MemoryKeyspace::new(1000);
    call(&mut keyspace, "XGROUP CREATE s g 0 MKSTREAM");
    for id in 1..=len {
        call(&mut keyspace, &format!("XADD s {id} f v"));
    }
    keyspace
}

/// The number of entries that an XREADGROUP or XAUTOCLAIM returns.
fn delivered(keyspace: &mut MemoryKeyspace, line: &str) -> u64 {
    let entries = match call(keyspace, line) {
        Reply::Lists(mut streams) => streams.remove(0).1,
        Reply::Array(mut parts) => parts.remove(1),
        _ => return 0,
    };
    let Reply::Array(entries) = entries else { panic!("{entries:?}") };
    entries.len() as u64
}

#[test]
fn arguments_are_accepted_up_to_their_limits() {
    let largest = i64::MAX.unsigned_abs();
    for (limit, template) in [
        (86_400, "XCFGSET s IDMP-DURATION #"),
        (10_000, "XCFGSET s IDMP-MAXSIZE #"),
        (largest / 16, "XAUTOCLAIM s g c 0 0 COUNT #"),
        (largest / 2, "XREAD BLOCK # STREAMS s 0"),
    ] {
        let fails = |n: u64| run(&mut stream(1), &template.replace('#', &n.to_string())).starts_with('-');
        assert_eq!(around(limit).map(fails), [false, false, true], "{template}");
    }
    for len in id::MAX_ID_BYTES - 1..=id::MAX_ID_BYTES + 1 {
        let reply = run(&mut stream(0), &format!("XADD s {:0>len$} f v", "5-*"));
        assert_eq!(reply == "'5-0'", len <= id::MAX_ID_BYTES, "{reply}");
    }
}

#[test]
fn approximate_trimming_respects_the_node_size_and_the_default_limit() {
    for excess in around(entries::NODE_ENTRIES) {
        let removed = if excess < entries::NODE_ENTRIES { 0 } else { entries::NODE_ENTRIES };
        assert_eq!(call(&mut stream(excess + 1), "XTRIM s MAXLEN ~ 1"), Reply::count(removed));
    }
    for len in around(add::DEFAULT_TRIM_LIMIT) {
        assert_eq!(
            call(&mut stream(len), "XTRIM s MAXLEN ~ 0"),
            Reply::count(len.min(add::DEFAULT_TRIM_LIMIT))
        );
    }
}

#[test]
#[ignore = "make test-all: slow"]
fn deliveries_and_claims_are_capped_by_count() {
    let cap = read::MAX_DELIVERED.0;
    for len in around(cap) {
        let mut keyspace = stream(len);
        for line in READS {
            let expected = if line == READ_HISTORY { len } else { len.min(cap) };
            assert_eq!(delivered(&mut keyspace, line), expected, "{line}");
            let rest = if line == READ_NEW { len.saturating_sub(cap) } else { 0 };
            assert_eq!(delivered(&mut keyspace, READ_NEW), rest, "{line}");
        }
        let claimed = delivered(&mut keyspace, &format!("XAUTOCLAIM s g d 0 0 COUNT {len} JUSTID"));
        assert_eq!(claimed, len.min(claim::MAX_CLAIMED));
        keyspace.set_cluster_version(WITH_WHOLE_HISTORY - 1);
        assert_eq!(delivered(&mut keyspace, "XREADGROUP GROUP g d STREAMS s 0"), len.min(cap));
    }
}

#[test]
fn deliveries_are_capped_by_bytes() {
    let cap = read::MAX_DELIVERED.1;
    for (bytes, expected) in [(cap - 1, 2), (cap, 1), (cap + 1, 1)] {
        let mut keyspace = stream(0);
        // The record also holds the field name and two 4-byte lengths.
        write(&mut keyspace, &[b"XADD", b"s", b"1", b"f", &vec![0; bytes - 9]], 1).unwrap();
        call(&mut keyspace, "XADD s 2 f v");
        for (version, line, expected) in [
            (WITH_WHOLE_HISTORY, READ_NEW, expected),
            (WITH_WHOLE_HISTORY, READ_HISTORY, 2),
            (WITH_WHOLE_HISTORY - 1, READ_HISTORY, expected),
            (WITH_WHOLE_HISTORY, READS[2], expected),
        ] {
            keyspace.set_cluster_version(version);
            assert_eq!(delivered(&mut keyspace, line), expected, "{line}");
            call(&mut keyspace, READ_NEW);
        }
    }
}

#[test]
fn xautoclaim_stops_at_its_default_count_and_at_its_attempt_limit() {
    for (limit, options) in [(claim::AUTO_COUNT, "0 0"), (claim::ATTEMPTS, "500 0 COUNT 1")] {
        for len in around(limit) {
            let mut keyspace = stream(len);
            call(&mut keyspace, READ_NEW);
            let reply = run(&mut keyspace, &format!("XAUTOCLAIM s g d {options}"));
            let cursor = if len > limit { len } else { 0 };
            assert!(reply.starts_with(&format!("*['{cursor}-0'")), "{len}: {reply}");
        }
    }
}

#[test]
fn the_last_entry_is_found_around_a_page_boundary() {
    for len in [idle::PAGE, references::PAGE].into_iter().flat_map(around) {
        let mut keyspace = stream(len);
        call(&mut keyspace, READ_NEW);
        call(&mut keyspace, &format!("XCLAIM s g c 0 {len} IDLE 500"));
        assert_eq!(delivered(&mut keyspace, "XREADGROUP GROUP g d CLAIM 500 STREAMS s >"), 1);
        call(&mut keyspace, "COPY s t");
        assert_eq!(call(&mut keyspace, "XTRIM t MAXLEN 0 DELREF"), Reply::count(len));
        assert_eq!(run(&mut keyspace, "XPENDING t g"), "*[:0 _ _ _]");
        call(&mut keyspace, &format!("XACK s g {len}"));
        assert_eq!(run(&mut keyspace, "XTRIM s MAXLEN 0 ACKED"), ":1");
    }
}

#[test]
fn a_copy_is_complete_around_the_byte_size_of_a_page() {
    // The name and record of the head, then the entry's name, lengths and field.
    let overhead = (1 + 9 * 8) + (17 + 2 * 4 + 1);
    for bytes in copy::PAGE_BYTES - 1..=copy::PAGE_BYTES + 1 {
        let mut keyspace = stream(0);
        write(&mut keyspace, &[b"XADD", b"s", b"1", b"f", &vec![0; bytes - overhead]], 1).unwrap();
        call(&mut keyspace, "XADD s 2 f v");
        call(&mut keyspace, "COPY s t");
        assert!(call(&mut keyspace, "XINFO STREAM s FULL") == call(&mut keyspace, "XINFO STREAM t FULL"));
    }
}

#[test]
fn reported_counts_change_at_their_thresholds() {
    for len in [info::DEFAULT_FULL_COUNT, info::NODE, read::MAX_UNREAD].into_iter().flat_map(around) {
        let mut keyspace = stream(len);
        let unread = vec![(Reply::bulk(b"g"), Reply::count(len.min(read::MAX_UNREAD)))];
        assert_eq!(call(&mut keyspace, "raft.unread s"), Reply::Map(unread));
        let Reply::Map(fields) = call(&mut keyspace, "XINFO STREAM s FULL") else { panic!("no map") };
        let entries = call(&mut keyspace, &format!("XRANGE s - {}", info::DEFAULT_FULL_COUNT));
        assert!(fields.contains(&(Reply::bulk(b"entries"), entries)));
        assert!(fields.contains(&(Reply::bulk(b"radix-tree-keys"), Reply::count(len.div_ceil(info::NODE)))));
    }
}

#[test]
fn the_delivery_count_saturates() {
    for count in around(Pending::MAX_DELIVERIES) {
        let mut keyspace = stream(1);
        call(&mut keyspace, &format!("XCLAIM s g c 0 1 FORCE RETRYCOUNT {}", count - 1));
        call(&mut keyspace, "XCLAIM s g c 0 1");
        // Replies clamp the count too, so step back by one to observe the stored value.
        call(&mut keyspace, "XNACK s g SILENT IDS 1 1");
        let expected = format!("*[*['1-0' '' :-1 :{}]]", count.min(Pending::MAX_DELIVERIES) - 1);
        assert_eq!(run(&mut keyspace, "XPENDING s g - + 1"), expected);
    }
}

#[test]
#[ignore = "manual: needs several GiB of memory"]
fn an_entry_holds_up_to_one_gibibyte() {
    let half = vec![0; 1 << 29];
    let is_added = |size: u64| {
        let rest = &half[..size as usize - half.len() - 2];
        write(&mut stream(0), &[b"XADD", b"s", b"1", b"a", &half, b"b", rest], 1).is_ok()
    };
    assert_eq!(around(1 << 30).map(is_added), [true, true, false]);
}

#[test]
fn approximate_trimming_keeps_less_than_a_node_of_large_entries() {
    use adapter_api::keyspace::KeyspaceMut;
    use adapter_api::version::WITH_SIZED_TRIMMING as SIZED;
    let (half, hundredth) = (entries::NODE_BYTES / 2, entries::NODE_BYTES / entries::NODE_ENTRIES);
    for (version, bytes, with_add, afterwards, left) in [
        (SIZED - 1, 20_000, "MAXLEN ~ 5 ", "MAXLEN ~ 5", 104),
        (SIZED, 20_000, "MAXLEN ~ 5 ", "MINID 0", 5),
        (SIZED, 20_000, "", "MAXLEN ~ 5", 5),
        (SIZED, 20_000, "", "MINID ~ 100", 5),
        (SIZED, half, "MAXLEN ~ 5 ", "MINID 0", 6),
        (SIZED, half + 1, "MAXLEN ~ 5 ", "MINID 0", 5),
        (SIZED, hundredth, "MAXLEN ~ 5 ", "MINID 0", 104),
        (SIZED, hundredth + 1, "MAXLEN ~ 5 ", "MINID 0", 5),
    ] {
        let (mut keyspace, value) = (stream(0), "v".repeat(bytes as usize));
        keyspace.set_cluster_version(version);
        for id in 1..=104 {
            call(&mut keyspace, &format!("XADD s {with_add}{id} f {value}"));
        }
        call(&mut keyspace, &format!("XTRIM s {afterwards}"));
        assert_eq!(run(&mut keyspace, "XLEN s"), format!(":{left}"), "{version} {bytes} {afterwards}");
    }
}
