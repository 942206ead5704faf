//! The targets for the files of Redis and Valkey.

use std::io::BufReader;

use adapter::aof::Manifest;
use adapter::{aof, rdb};
use bytes::Bytes;

/// An RDB file that is accepted is read up to its end and no further, and is truncated without its last byte.
pub fn rdb_file(bytes: &[u8]) {
    let open = |bytes| rdb::Commands::new(bytes).skipping_unsupported();
    // Only the removal of a key that is left out has no value.
    let is_whole = |args: &[Bytes]| args.len() >= 3 || matches!(args, [name, _] if name == "DEL");
    let mut commands = open(bytes);
    let is_accepted =
        commands.by_ref().all(|command| command.inspect(|(_, args)| assert!(is_whole(args))).is_ok());
    assert!(commands.next().is_none(), "an error ends the iteration");
    if is_accepted {
        let end = commands.position() as usize;
        assert_eq!(commands.into_inner(), &bytes[end..]);
        let error = open(&bytes[..end - 1]).find_map(Result::err);
        assert!(matches!(error, Some(rdb::Error::Truncated { .. })), "{error:?}");
    }
}

/// The checksums are 0, which means none, so that mutations are not rejected for them.
pub(crate) fn rdb_file_seeds() -> Vec<Vec<u8>> {
    let id = |ms: u8| [0, 0, 0, 0, 0, 0, 0, ms, 0, 0, 0, 0, 0, 0, 0, 0];
    let time = 1_800_000_000_000_u64.to_le_bytes();
    // One entry; a group with one owned and one released entry; a producer.
    let stream: &[&[u8]] = &[
        b"\x1b\x01s\x01\x10",
        &id(1),
        b"\x1c\x1c\0\0\0\x0a\0\x01\x01\0\x01\x01\x01\x81a\x02\0\x01\x02\x01\0\x01\0\x01\x07\x01\x04\x01\xff",
        b"\x01\x02\0\x01\0\x02\0\x02\x01\x01g\x02\0\x02\x02",
        &[&id(1)[..], &time, b"\x01", &id(2), &[0; 8], b"\x03"].concat(),
        &[&b"\x01\x01c"[..], &time, &time, b"\x01", &id(1), b"\x01", &id(2)].concat(),
        b"\x3c\x3c\x01\x01p\x01\x01i\x01\0\x01\0",
    ];
    let redis: &[&[u8]] = &[
        b"\xfa\x01a\xc0\x07\xf5\x02#!\xf7\x01\x02\x02\x05\x01x\0\xfe\x03\xfb\x02\x01\xf4\x01\x02\x03\xfc",
        &time,
        b"\xf8\x05\xf9\x05\xf3\x01meta\x02\x05\0\0\x01k\xc3\x05\x0c\0a\xe0\x02\0",
        b"\x09\x01z\x08\x01\x01f\x01\x01v?\xff\x18\x01h",
        &time,
        b"\x01\x01\x01f\x01v\x12\x01l\x01\x02\x0a\x0a\0\0\0\x01\0\x81a\x02\xff",
    ];
    let valkey: &[&[u8]] =
        &[b"\xf3\x01j\x01\x02\x03\x16\x01h\x02\x01f\x01v", &time, b"\x01g\x01w", &[0xff; 8]];
    // Hash templates, a member's expiry time of KeyDB, and a document of RedisJSON 1.
    let extensions: &[&[u8]] = &[
b"\xf2\x05\x01\x01f\x20\x01a\x05\x01v\x1e\x01b\x0c\x0c\0\0\0\x02\0\x05\x01\x81v\x02\xff\x1f\x01c\x01\x01\x01f\x01v",
b"\xfa\x13keydb-subexpire-key\x01f\xfa\x14keydb-subexpire-when\x011\x6b\x01",
b"\x07\x01j\x81\x45\xe2\x52\x38\xdf\x91\x2c\0\x02\x20\x02\x01\x02\x40\x80\x05\x01a\x02\x08\x02\x07\0",
];
    let file = |header: &[u8], records: &[&[u8]]| [header, &records.concat(), b"\xff", &[0; 8]].concat();
    let seeds = vec![
        file(b"REDIS0014", stream),
        file(b"REDIS0014", redis),
        file(b"VALKEY080", valkey),
        file(b"REDIS0015", extensions),
    ];
    for seed in &seeds {
        assert_eq!(rdb::Commands::new(&seed[..]).find_map(|command| Some(command.err()?.to_string())), None);
    }
    seeds
}

/// An AOF gives the same commands through any buffer, and again when they are encoded anew.
pub fn aof(bytes: &[u8]) {
    let read = |bytes: &[u8], capacity: usize| -> Vec<Result<Vec<Bytes>, String>> {
        let commands = aof::Commands::new(BufReader::with_capacity(capacity, bytes));
        commands.map(|command| command.map_err(|error| error.to_string())).collect()
    };
    let mut commands = read(bytes, 4096);
    assert_eq!(commands, read(bytes, 3));
    commands.retain(Result::is_ok);
    let mut again = Vec::new();
    for args in commands.iter().flatten() {
        again.extend(format!("*{}\r\n", args.len()).bytes());
        for arg in args {
            again.extend([format!("${}\r\n", arg.len()).as_bytes(), arg, b"\r\n"].concat());
        }
    }
    assert_eq!(read(&again, 4096), commands);
}

pub(crate) fn aof_seeds() -> Vec<Vec<u8>> {
    vec![b"#TS:1\r\n*1\r\n$5\r\nMULTI\r\n*3\r\n$3\r\nSET\r\n$0\r\n\r\n$3\r\n\r\n*\r\n#\r\n*1\r\n$536870912\r\n".to_vec()]
}

/// A manifest names only files in its own directory.
pub fn manifest(bytes: &[u8]) {
    if let Ok(Manifest { files }) = Manifest::parse(bytes) {
        assert!(!files.is_empty());
        assert!(files.iter().all(|name| !name.is_empty() && name != b".." && !name.contains(&b'/')));
    }
}

pub(crate) fn manifest_seeds() -> Vec<Vec<u8>> {
    vec![
        b"# c\nfile \"a \\x2e\\\"\" seq 1 type b\nfile h seq 1 type h\ntype i seq 2 file .i startoffset 0\n"
            .to_vec(),
    ]
}
