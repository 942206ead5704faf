//! The formats of Redis 8.10, Redis Enterprise, KeyDB and RedisJSON 1, built from their descriptions.

use std::process::Command;

use adapter::memory::MemoryKeyspace;
use adapter::{KeyspaceMut, Reply};
use proptest::prelude::*;
use tempfile::NamedTempFile;
use tests::cli::succeeded;
use tests::solo::Solo;

use super::refusals::refusal;
use super::{command_to, empty_node};

const NAMES: &[u8] = b"\x02\x01f\x01g";
const PACKED_NAMES: &[u8] = b"\x0d\x0d\0\0\0\x02\0\x81f\x02\x81g\x02\xff";
const VALUES: &[u8] = b"\x01v\xc0\x07";
/// Begins with the template's id, 5.
const PACKED_VALUES: &[u8] = b"\x0e\x0e\0\0\0\x03\0\x05\x01\x81v\x02\x07\x01\xff";
const TREE: &[u8] = b"\x81\x45\xe2\x52\x38\xdf\x91\x2c\0\x02\x20\x02\x02\x02\x40\x80\x05\x01a\x02\x40\x40\x02\x05\x02\x01\
    \x02\x10\x05\x011\x02\x08\x02\x81\xff\xff\xff\xff\xff\xff\xff\xff\x02\x04\x04\0\0\0\0\0\0\xf8\x3f\x02\x20\x02\0\
    \x02\x40\x80\x05\x01b\x02\x02\x05\x02\"[\0";
const DOCUMENT: &[u8] = br#"{"a":[null,true,-1,1.5,{}],"b":"\"["}"#;

fn file(version: u16, records: &[&[u8]]) -> Vec<u8> {
    [format!("REDIS{version:04}").as_bytes(), &records.concat(), b"\xff", &[0; 8]].concat()
}

fn import_of(bytes: &[u8], node: &Solo) -> Command {
    let (file, mut command) = (NamedTempFile::new().unwrap(), command_to("-".as_ref(), node.port));
    std::fs::write(&file, bytes).unwrap();
    command.stdin(file.reopen().unwrap());
    command
}

fn templates_and_tree() -> Vec<u8> {
    let shared: &[&[u8]] =
        &[b"\xf2\x05", NAMES, b"\x1e\x01a", PACKED_VALUES, b"\x6b\x09\x20\x01b\x05", VALUES];
    let inline: &[&[u8]] = &[b"\x1d\x01c\0", PACKED_NAMES, PACKED_VALUES, b"\x1f\x01d\x01", NAMES, VALUES];
    file(15, &[shared, inline, &[b"\x07\x01j", TREE]].concat())
}

#[test]
#[ignore = "make test-all: interoperability suite"]
fn hash_templates_access_times_and_old_documents_are_imported() {
    let node = empty_node(&[]);
    refusal(import_of(&file(15, &[b"\x20\x01b\x05", VALUES]), &node), "corrupt");
    refusal(import_of(&file(15, &[b"\xf2\x05\x01\x01f\x1e\x01a", PACKED_VALUES]), &node), "corrupt");
    succeeded(import_of(&templates_and_tree(), &node).output().unwrap());
    for key in ["a", "b", "c", "d"] {
        assert_eq!(node.client().ask(&format!("HGETALL {key}")), r#"["f", "v", "g", "7"]"#);
    }
    assert_eq!(node.client().call(&[b"JSON.GET", b"j"]).bytes(), Some(DOCUMENT));
}

#[test]
#[ignore = "make test-all: interoperability suite"]
fn restore_accepts_the_new_formats_from_cluster_version_6() {
    let bodies: [(&[&[u8]], &[u8]); 3] = [
        (&[b"\x1d\0", PACKED_NAMES, PACKED_VALUES], b"\x0f\0"),
        (&[b"\x1f\x01", NAMES, VALUES], b"\x0f\0"),
        (&[b"\x07", TREE], b"\x0e\0"),
    ];
    for ((body, rdb_version), version) in bodies.into_iter().flat_map(|body| [(body, 5), (body, 6)]) {
        let (mut keyspace, payload) =
            (MemoryKeyspace::new(1), [&body.concat(), rdb_version, &[0; 8]].concat());
        keyspace.set_cluster_version(version);
        let reply = adapter::command::write(&mut keyspace, &[b"RESTORE", b"k", b"0", &payload], 0);
        assert_eq!(reply.ok(), (version == 6).then_some(Reply::OK));
    }
}

#[test]
#[ignore = "make test-all: interoperability suite"]
fn a_newer_version_is_tried_on_request() {
    let node = empty_node(&[]);
    let attempt = |records| {
        let mut command = import_of(&file(16, &[b"\0\x01k\x01v", records]), &node);
        command.arg("--try-newer-rdb");
        command
    };
    refusal(import_of(&file(16, &[]), &node), "--try-newer-rdb");
    refusal(attempt(b"\x28\x01n\0"), "unknown type or opcode 40 at byte 14, after key \"k\"");
    succeeded(attempt(b"").output().unwrap());
    node.client().check(&[("GET k", "\"v\"")]);
}

#[test]
#[ignore = "make test-all: interoperability suite"]
fn the_member_expiry_times_of_keydb_are_kept_or_refused() {
    let expiry = |member: &str, time: u64| {
        [
            b"\xfa\x13keydb-subexpire-key\x01",
            member.as_bytes(),
            b"\xfa\x14keydb-subexpire-when\x0d",
            time.to_string().as_bytes(),
        ]
        .concat()
    };
    let times = &[expiry("f", 1_000_000_000_000), expiry("g", 9_000_000_000_000)].concat();
    let cron = &[&b"\x40\x01c\x01s"[..], &[0; 16], NAMES, b"\0"].concat();
    let bytes = file(
        9,
        &[
            b"\x02\x01s",
            NAMES,
            times,
            &expiry("f", 9_000_000_000_000),
            b"\x02\x01t",
            NAMES,
            &expiry("f", 1_000_000_000_000),
            cron,
            b"\x03\x01z\x02\x01f\x011\x01g\x012",
            times,
            b"\x04\x01h\x02\x01f\0\x01g\0",
            times,
        ],
    );
    let node = empty_node(&[]);
    refusal(
        import_of(&bytes, &node),
        "key \"s\" of database 0 is a set or sorted set with members that expire",
    );
    let report = succeeded(import_of(&bytes, &node).args(["--json", "--skip-unsupported"]).output().unwrap());
    assert!(
        report.matches("with members that expire").count() == 2 && report.contains("cron job"),
        "{report}"
    );
    node.client().check(&[
        ("EXISTS s z", ":0"),
        ("SMEMBERS t", r#"["g"]"#),
        ("HPEXPIRETIME h FIELDS 2 f g", "[:-2, :9000000000000]"),
    ]);
}

#[test]
#[ignore = "make test-all: interoperability suite"]
fn the_padding_and_the_cached_scripts_of_dragonfly_are_skipped() {
    let (node, key) = (empty_node(&[]), b"\0\x01k\x01v");
    let padded = |records: &[&[u8]], length: usize| {
        let mut bytes = file(9, records);
        bytes.resize(length, b'?');
        import_of(&bytes, &node)
    };
    let saved: &[&[u8]] = &[b"\xfa\x06df-ver\x02v1", b"\xfa\x03lua\x0breturn 7//2", key];
    for (records, length) in [(saved, 4095), (saved, 4097), (saved, 8192), (&[&key[..]], 4096)] {
        refusal(padded(records, length), "what follows is not an AOF");
    }
    let report = succeeded(padded(saved, 4096).arg("--json").output().unwrap());
    assert!(report.contains("the cached scripts"), "{report}");
    node.client().check(&[("GET k", "\"v\"")]);
}

proptest! {
    #[test]
    #[ignore = "make test-all: interoperability suite"]
    fn a_damaged_file_fails_or_is_read_up_to_an_end_mark(at: prop::sample::Index, byte: u8) {
        let mut bytes = templates_and_tree();
        *at.get_mut(&mut bytes[9..]) = byte;
        let mut commands = adapter::rdb::Commands::new(&bytes[..]).skipping_unsupported();
        if commands.all(|command| command.is_ok()) {
            prop_assert_eq!(bytes[commands.position() as usize - 9], 0xff);
        }
    }
}
