//! Properties of the readers, in this process.

use std::fs;
use std::io::{BufReader, Read};

use adapter::batch::{Batch, CommandBuffer};
use adapter::memory::MemoryKeyspace;
use adapter::snapshot::digest_keyspace;
use adapter::{Keyspace, Reply, aof, command, rdb};
use bytes::Bytes;
use rand::RngExt;
use tests::raw::encode;
use tests::seed::rng;
use tests::stock::{Flavor, Stock};

use super::data::{LATER, fill};
use super::old_formats::{seal, zipmap};
use super::{run, save};

fn borrowed(args: &[Bytes]) -> Vec<&[u8]> {
    args.iter().map(|arg| &arg[..]).collect()
}

#[test]
#[ignore = "make test-all: interoperability suite"]
fn a_payload_and_its_commands_give_the_same_value() {
    for flavor in Flavor::ALL {
        let server = Stock::start(flavor, &[]);
        fill(&server, rng().random_range(130..700));
        let client = &mut server.client();
        for (_, key) in tests::contents::of(server.port).values.keys().filter(|(database, _)| *database == 0)
        {
            let key = key.bytes().unwrap();
            let payload = client.call_ok(&[b"DUMP", key]);
            let payload = payload.bytes().unwrap();
            let (mut restored, mut replayed) = (MemoryKeyspace::new(1), MemoryKeyspace::new(1));
            command::write(&mut restored, &[b"RESTORE", key, b"0", payload], 0).unwrap();
            for command in rdb::Commands::of_payload(0, key.to_vec().into(), payload).unwrap() {
                command::write(&mut replayed, &borrowed(&command.unwrap().1), 0).unwrap();
            }
            let state = |keyspace: &MemoryKeyspace| match command::read(
                keyspace,
                &[b"XINFO", b"STREAM", key, b"FULL", b"COUNT", b"0"],
                0,
            ) {
                Ok(stream) => format!("{stream:?}"),
                Err(_) => format!("{:?}", digest_keyspace(&keyspace.at(0)).unwrap()),
            };
            assert_eq!(state(&restored), state(&replayed), "{flavor:?}: {}", key.escape_ascii());
        }
    }
}

#[test]
#[ignore = "make test-all: interoperability suite"]
fn a_truncated_or_corrupt_rdb_file_is_never_accepted() {
    let mut rng = rng();
    for flavor in Flavor::ALL {
        let server = Stock::start(flavor, &[]);
        let client = &mut server.client();
        run(
            client,
            &format!(
                "SET s {} PXAT {LATER}; RPUSH l a 1; SADD i 1 2; SADD t a; ZADD z 1.5 a",
                "ab".repeat(40)
            ),
        );
        run(client, "HSET h f v; XADD x 1-1 f v; XGROUP CREATE x g 0; XREADGROUP GROUP g c STREAMS x >");
        if flavor != Flavor::Redis7 {
            run(client, &format!("HPEXPIREAT h {LATER} FIELDS 1 f"));
        }
        let file = fs::read(save(&server)).unwrap();
        let error = |bytes: &[u8]| rdb::Commands::new(bytes).find_map(Result::err);

        let followed = [&file[..], b"rest"].concat();
        let mut commands = rdb::Commands::new(&followed[..]);
        assert!(commands.all(|command| command.is_ok()));
        assert_eq!((commands.keys(), commands.aux("redis-bits")), (7, Some(&b"64"[..])));
        assert_eq!(commands.into_inner(), b"rest");
        for len in 0..file.len() {
            assert!(
                matches!(error(&file[..len]), Some(rdb::Error::Truncated { .. })),
                "{flavor:?} cut at {len}"
            );
        }
        // A change of the version can remove the checksum, and a premature end mark can be followed by zeros.
        for _ in 0..3000 {
            let (mut changed, at) = (file.clone(), rng.random_range(9..file.len()));
            changed[at] ^= rng.random_range(1..=255);
            let mut commands = rdb::Commands::new(&changed[..]);
            let is_accepted = commands.all(|command| command.is_ok());
            assert!(!is_accepted || !commands.into_inner().is_empty(), "{flavor:?} changed at {at}");
        }
    }
}

/// Repeats its bytes for ever.
struct Endless(std::iter::Cycle<std::vec::IntoIter<u8>>);

impl Read for Endless {
    fn read(&mut self, buffer: &mut [u8]) -> std::io::Result<usize> {
        buffer.fill_with(|| self.0.next().unwrap());
        Ok(buffer.len())
    }
}

#[test]
#[ignore = "make test-all: interoperability suite"]
fn a_huge_value_is_read_in_bounded_commands() {
    let huge = b"\x80\x1f\xff\xff\xff";
    let element = [&b"\x3f"[..], &[b'e'; 63]].concat();
    let empty_stream = b"\x15\x01k\0\0\0\0\0\0\0\0\0\x01\x01g\0\0\0";
    for (start, repeated, name) in [
        ([&b"\x00\x01k"[..], huge].concat(), &b"x"[..], "APPEND"),
        ([&b"\x00\x01k\xc3"[..], huge, huge].concat(), b"\x00a\xe0\xff\x00", "APPEND"),
        ([&b"\x01\x01k"[..], huge].concat(), &element, "RPUSH"),
        ([&b"\x02\x01k"[..], huge].concat(), &element, "SADD"),
        ([&b"\x04\x01k"[..], huge].concat(), &element, "HSET"),
        ([&b"\x05\x01k"[..], huge].concat(), b"\x01m\0\0\0\0\0\0\0\0", "ZADD"),
        ([&empty_stream[..], huge].concat(), &[1; 25], "RAFT.XRESTORE"),
    ] {
        let endless = Endless(Vec::from(repeated).into_iter().cycle());
        let mut commands = rdb::Commands::new(b"REDIS0011".chain(&start[..]).chain(endless));
        let (_, args) = commands.nth(3).unwrap().unwrap();
        assert_eq!(args[0], name);
        assert!(args.len() < 5000 && args.iter().map(Bytes::len).sum::<usize>() < 400_000, "{name}");
        assert!(commands.position() < 2 << 20, "{name}");
    }
}

#[test]
#[ignore = "make test-all: interoperability suite"]
fn a_truncated_aof_yields_its_complete_commands() {
    let mut rng = rng();
    for _ in 0..20 {
        let (mut file, mut written, mut ends) = (Vec::new(), Vec::new(), vec![0]);
        for _ in 0..5 {
            let byte = |rng: &mut rand::rngs::SmallRng| b"\r\n*$#0a\xff"[rng.random_range(0..8)];
            let count = rng.random_range(1..4);
            let args: Vec<Bytes> =
                (0..count).map(|_| (0..rng.random_range(0..12)).map(|_| byte(&mut rng)).collect()).collect();
            file.extend(encode(&borrowed(&args)));
            written.push(args);
            ends.push(file.len());
        }
        for len in 0..=file.len() {
            let mut commands =
                aof::Commands::new(BufReader::with_capacity(rng.random_range(1..20), &file[..len]));
            let whole = ends.iter().rposition(|end| *end <= len).unwrap();
            assert_eq!(
                commands.by_ref().take(whole).map(Result::unwrap).collect::<Vec<_>>(),
                written[..whole]
            );
            match commands.next() {
                None => assert_eq!(len, ends[whole]),
                Some(Err(aof::Error::Truncated(start))) => assert_eq!(start, ends[whole] as u64),
                other => panic!("{other:?}"),
            }
        }
    }
}

#[test]
#[ignore = "make test-all: interoperability suite"]
fn a_manifest_gives_the_order_of_loading() {
    let parse = |text: &str| aof::Manifest::parse(text.as_bytes()).map_err(|error| error.to_string());
    let text = "file a seq 3 type i startoffset 7\nfile old seq 1 type h\nfile \"b \\x41\" seq 2 type b\ntype i seq 4 file c\n";
    assert_eq!(parse(text).unwrap().files, [&b"b A"[..], b"a", b"c"]);
    for (text, cause) in [
        ("", "lists no files"),
        ("file ../a seq 1 type b", "names a path"),
        ("file a seq 2 type i\nfile b seq 1 type i", "line 2 of the manifest is out of sequence"),
        ("file a seq 1 type b\nfile b seq 2 type b", "second base file"),
        ("file a seq 1", "lacks file, seq or type"),
    ] {
        assert!(parse(text).unwrap_err().contains(cause), "{text}");
    }
}

/// The log of a cluster at version 4 may hold these commands. They were rejected, and must be on replay.
#[test]
#[ignore = "make test-all: interoperability suite"]
fn an_entry_of_cluster_version_4_accepts_no_more_than_it_did() {
    let mut calls = vec![vec![
        b"RESTORE".to_vec(),
        b"k".to_vec(),
        b"0".to_vec(),
        seal(&[&[9], &zipmap()[..]].concat(), 6),
    ]];
    for flavor in [Flavor::Redis8, Flavor::Valkey9] {
        let server = Stock::start(flavor, &[]);
        let client = &mut server.client();
        run(client, "SET string v; XADD stream 1-1 f v");
        client.call_ok(&[
            b"FUNCTION",
            b"LOAD",
            b"#!lua name=l\nredis.register_function('f', function() end)",
        ]);
        let mut dump = |args: &[&[u8]]| client.call_ok(args).bytes().unwrap().to_vec();
        calls.push(vec![b"FUNCTION".to_vec(), b"RESTORE".to_vec(), dump(&[b"FUNCTION", b"DUMP"])]);
        let mut payloads = vec![dump(&[b"DUMP", b"string"]), dump(&[b"DUMP", b"stream"])];
        if flavor == Flavor::Redis8 {
            // A new type under an old version.
            payloads.push(seal(&payloads[1][..payloads[1].len() - 10], 12));
        }
        calls.extend(
            payloads
                .into_iter()
                .map(|payload| vec![b"RESTORE".to_vec(), b"k".to_vec(), b"0".to_vec(), payload]),
        );
    }
    for args in &calls {
        let mut commands = CommandBuffer::default();
        commands.push_in(Some(0), &args.iter().map(Vec::as_slice).collect::<Vec<_>>());
        for version in [4, 5] {
            let mut keyspace = MemoryKeyspace::new(1);
            let batch = Batch::new(1, 1, [&commands]).at_version(version);
            let replies = command::run_batch(&mut keyspace, &batch, || true).unwrap();
            assert_eq!(replies == [Reply::OK], version == 5, "{args:?}: {replies:?}");
            assert!(version == 5 || keyspace.key_count().unwrap() == 0);
        }
    }
}
