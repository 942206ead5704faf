//! Legacy encodings that none of the test servers writes. The test constructs them, with Redis 7.0 as the reference.

use std::fs;

use tests::contents;
use tests::stock::{Flavor, Stock};

use super::{empty, empty_node, import};

/// A string of less than 16 KiB.
fn string(bytes: &[u8]) -> Vec<u8> {
    [&(bytes.len() as u16 | 0x4000).to_be_bytes()[..], bytes].concat()
}

/// A ziplist of short entries, each given with its encoding.
fn ziplist(entries: &[&[u8]]) -> Vec<u8> {
    let (mut body, mut previous, mut last) = (Vec::new(), 0, 0);
    for entry in entries {
        last = 10 + body.len() as u32;
        body.push(previous);
        body.extend_from_slice(entry);
        previous = 1 + entry.len() as u8;
    }
    let (size, count) = (11 + body.len() as u32, entries.len() as u16);
    string(&[&size.to_le_bytes()[..], &last.to_le_bytes(), &count.to_le_bytes(), &body, b"\xff"].concat())
}

/// Adds the footer of a `DUMP` payload.
pub(super) fn seal(body: &[u8], version: u16) -> Vec<u8> {
    let checked = [body, &version.to_le_bytes()].concat();
    let step = |crc: u64, _| (crc >> 1) ^ if crc & 1 == 1 { 0x95ac_9329_ac4b_c9b5 } else { 0 };
    let crc = checked.iter().fold(0, |crc, byte| (0..8).fold(crc ^ u64::from(*byte), step));
    [checked, crc.to_le_bytes().to_vec()].concat()
}

/// A zipmap with padding after one value, and a long length.
pub(super) fn zipmap() -> Vec<u8> {
    string(&[&b"\x02\x01f\x02\x03ab...\x01g\xfe\x2c\x01\0\0\0"[..], &[b'v'; 300], b"\xff"].concat())
}

#[test]
#[ignore = "make test-all: interoperability suite"]
fn encodings_of_redis_2_to_6_are_read() {
    let pairs = ziplist(&[b"\x01a", b"\x031.5", b"\xc0\x00\x80", b"\xf9"]);
    let values: [(&str, u8, Vec<u8>); 7] = [
        ("linked list", 1, b"\x02\x01a\xc0\xff".to_vec()),
        ("text scores", 3, b"\x03\x01a\x031.5\x01b\xfe\x01c\xff".to_vec()),
        ("zipmap", 9, zipmap()),
        ("ziplist", 10, pairs.clone()),
        ("ziplist of scores", 12, pairs.clone()),
        ("ziplist of fields", 13, pairs.clone()),
        ("quicklist", 14, [&b"\x02"[..], &pairs, &pairs].concat()),
    ];
    // Version 3 has no checksum. One key has a deadline in seconds, and one has expired.
    let mut file =
        b"REDIS0003\xfe\x00\xfd\x01\0\0\0\x00\x07expired\x01v\xfd\xff\xff\xff\x7f\x00\x05timed\x01v".to_vec();
    for (key, kind, value) in &values {
        file.extend([&[*kind][..], &string(key.as_bytes()), value].concat());
    }
    file.push(0xff);
    let directory = tempfile::tempdir().unwrap();
    let path = directory.path().join("dump.rdb");
    fs::write(&path, file).unwrap();
    let (reference, node) = (Stock::start_in(Flavor::Redis7, directory, &[]), empty_node(&[]));
    assert!(contents::of(reference.port).keys() >= values.len());

    import(&path, node.port);
    contents::assert_equal(reference.port, node.port);

    let ours = &mut node.client();
    empty(ours);
    for (key, kind, value) in &values {
        ours.call_ok(&[b"RESTORE", key.as_bytes(), b"0", &seal(&[&[*kind][..], value].concat(), 6)]);
    }
    ours.call_ok(&[b"SET", b"timed", b"v", b"EXAT", b"2147483647"]);
    contents::assert_equal(reference.port, node.port);
}
