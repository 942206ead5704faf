//! JSON documents, their paths, and the CBOR in which Redis 8.8 stores them.

use adapter::memory::MemoryKeyspace;
use adapter::{Reply, command};
use bytes::Bytes;

const DOCUMENT: &[u8] = br#"{"a":[1,{"a":[2,3.5],"b":"x"},[4,[5]],"y"],"b":{"a":{"b":6},"c":[true,null]}}"#;

/// Commands, and their arguments after the path.
const CALLS: [(&[u8], &[&[u8]]); 7] = [
    (b"JSON.GET", &[]),
    (b"JSON.SET", &[br#"{"a":[0]}"#]),
    (b"JSON.MERGE", &[br#"{"a":null}"#]),
    (b"JSON.DEL", &[]),
    (b"JSON.NUMMULTBY", &[b"4611686018427387904"]),
    (b"JSON.ARRINSERT", &[b"-2", b"[]"]),
    (b"JSON.STRAPPEND", &[br#""z""#]),
];

/// The start of a `RESTORE` payload: a module value of the type `ReJSON-RL` in encoding 4, which holds one string.
const CBOR_VALUE: &[u8] = b"\x07\x81\x45\xe2\x52\x38\xdf\x91\x2c\x04\x05";

fn succeeds(keyspace: &mut MemoryKeyspace, call: &[&[u8]]) -> bool {
    command::write(keyspace, call, 1).is_ok_and(|reply| !reply.is_error())
}

fn document(keyspace: &MemoryKeyspace) -> Option<Bytes> {
    match command::read(keyspace, &[b"JSON.GET", b"key"], 1) {
        Ok(Reply::Bulk(text)) => Some(text),
        Ok(reply) if !reply.is_error() => None,
        other => panic!("a stored document cannot be read: {other:?}"),
    }
}

/// A stored document is accepted by `JSON.SET`, and reads the same afterwards.
fn assert_round_trip(keyspace: &mut MemoryKeyspace) {
    let Some(text) = document(keyspace) else { return };
    assert!(succeeds(keyspace, &[b"JSON.SET", b"key", b"$", &text]), "{text:?}");
    assert_eq!(document(keyspace), Some(text));
}

/// A text that `JSON.SET` accepts survives a round trip.
pub fn json(bytes: &[u8]) {
    let mut keyspace = MemoryKeyspace::new(0);
    let is_accepted = succeeds(&mut keyspace, &[b"JSON.SET", b"key", b"$", bytes]);
    assert_eq!(document(&keyspace).is_some(), is_accepted);
    assert_round_trip(&mut keyspace);
}

pub(crate) fn json_seeds() -> Vec<Vec<u8>> {
    vec![br#"{"\u00e9\ud83d\ude00\n":[-0.0,1e308,18446744073709551615,true,null],"":{}}"#.to_vec()]
}

/// A command that fails on a path changes nothing. The first byte selects the command.
pub fn json_path(bytes: &[u8]) {
    let Some((choice, path)) = bytes.split_first() else { return };
    let (name, rest) = CALLS[usize::from(*choice) % CALLS.len()];
    let mut keyspace = MemoryKeyspace::new(0);
    assert!(succeeds(&mut keyspace, &[b"JSON.SET", b"key", b"$", DOCUMENT]));
    if succeeds(&mut keyspace, &[&[name, b"key", path], rest].concat()) {
        assert_round_trip(&mut keyspace);
    } else {
        assert_eq!(document(&keyspace).as_deref(), Some(DOCUMENT));
    }
}

pub(crate) fn json_path_seeds() -> Vec<Vec<u8>> {
    let seeds: [&[u8]; 3] = [b"\x03$..a[-1,0:2:1].*", b"\x01$.a[?(@.b=~'x'||length(@)>1)]", b"\x05.b['c']"];
    seeds.map(<[u8]>::to_vec).into()
}

fn restore_cbor(keyspace: &mut MemoryKeyspace, bytes: &[u8]) -> bool {
    let value = [CBOR_VALUE, &[0x81], &(bytes.len() as u64).to_be_bytes(), bytes, &[0]].concat();
    succeeds(keyspace, &[b"RESTORE", b"key", b"0", &crate::sealed(&value)])
}

/// CBOR that `RESTORE` accepts gives a document that survives a round trip.
pub fn cbor(bytes: &[u8]) {
    let mut keyspace = MemoryKeyspace::new(0);
    let is_accepted = restore_cbor(&mut keyspace, bytes);
    assert_eq!(document(&keyspace).is_some(), is_accepted);
    assert_round_trip(&mut keyspace);
}

/// An object with scalars, and typed arrays.
pub(crate) fn cbor_seeds() -> Vec<Vec<u8>> {
    let seeds: [&[u8]; 2] = [
        b"\xa2\x61b\x84\xf4\xf6\x39\x03\xe8\xfa\x47\xc3\x50\x00\x61a\x62\xc3\xa9",
        b"\x83\xd8\x48\x42\x01\xff\xd8\x54\x44\x00\x3e\xff\x7b\xda\x00\x01\x00\x00\x42\xc0\x3f",
    ];
    assert!(seeds.iter().all(|seed| restore_cbor(&mut MemoryKeyspace::new(0), seed)));
    seeds.map(<[u8]>::to_vec).into()
}
