//! Tests of the list commands: a Redis transcript, and cases that it cannot show.

use adapter_api::keyspace::{Keyspace, KeyspaceMut};
use adapter_memory::MemoryKeyspace;

use crate::transcript::{replay, run};

#[test]
fn list_commands_match_redis_7_0() {
    replay(include_str!("transcript.txt"));
}

#[test]
fn lpos_rejects_a_rank_that_cannot_be_negated() {
    let mut keyspace = MemoryKeyspace::new(0);
    run(&mut keyspace, "RPUSH l a");
    assert_eq!(
        run(&mut keyspace, "LPOS l a RANK -9223372036854775808"),
        "-ERR value is out of range, value must between -9223372036854775807 and 9223372036854775807"
    );
}

#[test]
fn rotating_a_single_element_list_preserves_its_ttl() {
    let mut keyspace = MemoryKeyspace::new(0);
    run(&mut keyspace, "RPUSH l a");
    keyspace.set_deadline(b"l", Some(5000)).unwrap();
    assert_eq!(run(&mut keyspace, "RPOPLPUSH l l"), "'a'");
    assert_eq!(keyspace.meta(b"l").unwrap().unwrap().deadline, Some(5000));
    run(&mut keyspace, "RPUSH l b");
    assert_eq!(run(&mut keyspace, "LMOVE l l LEFT RIGHT"), "'a'");
    assert_eq!(keyspace.meta(b"l").unwrap().unwrap().deadline, Some(5000));
}
