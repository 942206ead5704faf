//! Fuzz targets for the parsers that read bytes from clients, peers and disks.
//!
//! Each target accepts arbitrary input and fails by panicking: either the parser panics, or accepted input does not
//! survive a round trip. `make fuzz` runs the targets under a coverage-guided fuzzer. This crate's test runs the seeds
//! and many mutations of them.
//!
//! | Target | Input | Source |
//! |---|---|---|
//! | [`request`] | a connection's requests, split anywhere | any client, before authentication |
//! | [`batch`] | a batch of commands | the log; peers |
//! | [`append`] | an append request, with its entries | authenticated peers |
//! | [`frames`] | framed requests | authenticated peers |
//! | [`snapshot`](fn@snapshot) | a snapshot stream | a backup file; the leader |
//! | [`rdb`] | a `DUMP` payload with a valid checksum | any client, by `RESTORE` |
//! | [`rdb_file`], [`aof`], [`manifest`] | Redis and Valkey files | an operator, by `import`; the source of `REPLICAOF` |
//! | [`json`](fn@json), [`json_path`], [`cbor`] | JSON documents and paths | any client, by `JSON.*` and `RESTORE` |
//! | [`bloom`](fn@bloom) | the four forms of a Bloom filter | any client |
//! | [`pubsub`] | Pub/Sub requests from another member | authenticated peers |
//! | [`handshake`] | either side of the handshake on the Raft port | any host |
//! | [`certificate`] | the identity fields of a certificate | any holder of a certificate signed by the CA |

mod bloom;
mod files;
mod json;

use std::sync::LazyLock;

use adapter::batch::{Batch, CommandBuffer};
use adapter::command;
use adapter::memory::MemoryKeyspace;
use adapter::snapshot::{self, Header, SnapshotReader, SnapshotWriter};
use adapter::{Reply, Stop};
use bytes::Bytes;
use raft::network::fuzz::Node;
use raft_proxy::pubsub::{PeerSequences, Subscriptions};
use raft_proxy::resp::{ProtocolError, RequestLimits, RequestParser, Requests};

pub use bloom::bloom;
pub use files::{aof, manifest, rdb_file};
pub use json::{cbor, json, json_path};

/// A fuzz target.
#[derive(Clone, Copy, Debug)]
pub struct Target {
    /// The name that selects the target on the command line.
    pub name: &'static str,
    /// Runs the target on one input.
    pub run: fn(&[u8]),
    /// Returns the initial corpus.
    pub seeds: fn() -> Vec<Vec<u8>>,
}

/// All targets.
pub const TARGETS: &[Target] = &[
    Target { name: "request", run: request, seeds: request_seeds },
    Target { name: "batch", run: batch, seeds: batch_seeds },
    Target { name: "append", run: append, seeds: append_seeds },
    Target { name: "frames", run: frames, seeds: frames_seeds },
    Target { name: "snapshot", run: snapshot, seeds: snapshot_seeds },
    Target { name: "rdb", run: rdb, seeds: rdb_seeds },
    Target { name: "rdb-file", run: rdb_file, seeds: files::rdb_file_seeds },
    Target { name: "aof", run: aof, seeds: files::aof_seeds },
    Target { name: "manifest", run: manifest, seeds: files::manifest_seeds },
    Target { name: "json", run: json, seeds: json::json_seeds },
    Target { name: "json-path", run: json_path, seeds: json::json_path_seeds },
    Target { name: "cbor", run: cbor, seeds: json::cbor_seeds },
    Target { name: "bloom", run: bloom, seeds: bloom::seeds },
    Target { name: "pubsub", run: pubsub, seeds: pubsub_seeds },
    Target { name: "handshake", run: handshake, seeds: handshake_seeds },
    Target { name: "certificate", run: certificate, seeds: certificate_seeds },
];

/// The request limits for an unauthenticated client.
const STRANGER: RequestLimits =
    RequestLimits { bulk_bytes: 1 << 20, args: 1 << 16, request_bytes: 1 << 20, authenticated: false };

/// Requests parse the same whether they arrive whole or in two chunks. The first byte is the split offset.
pub fn request(bytes: &[u8]) {
    let Some((cut, bytes)) = bytes.split_first() else { return };
    for limits in [STRANGER, RequestLimits { authenticated: true, ..STRANGER }] {
        let whole = parsed(&[bytes], &limits);
        let (first, second) = bytes.split_at(usize::from(*cut).min(bytes.len()));
        assert_eq!(whole, parsed(&[first, second], &limits), "in two pieces");
    }
}

type Parsed = (Vec<Vec<Vec<u8>>>, Result<(), ProtocolError>);

fn parsed(pieces: &[&[u8]], limits: &RequestLimits) -> Parsed {
    let (mut parser, mut requests, mut commands) =
        (RequestParser::default(), Requests::default(), Vec::new());
    for piece in pieces {
        parser.buffer().extend_from_slice(piece);
        loop {
            let result = parser.parse(limits, 16, &mut requests);
            commands.extend(
                (0..requests.len()).map(|index| requests.args(index).map(<[u8]>::to_vec).collect::<Vec<_>>()),
            );
            // A declared length must not cause an allocation before the data arrives.
            assert!(parser.memory() + requests.memory() < 8 << 20, "{} bytes", parser.memory());
            match result {
                Err(error) => return (commands, Err(error)),
                Ok(()) if requests.is_empty() => break,
                Ok(()) => {}
            }
        }
    }
    (commands, Ok(()))
}

fn request_seeds() -> Vec<Vec<u8>> {
    let whole: [&[u8]; 8] = [
        b"\x09*3\r\n$3\r\nSET\r\n$1\r\nk\r\n$5\r\nvalue\r\n*2\r\n$3\r\nGET\r\n$1\r\nk\r\n",
        b"\x04PING\r\nSET k \"a\\x41 b\" \r\nSET 'k' 'it\\'s'\n",
        b"\x03*0\r\n*-1\r\n\r\n*1\r\n$0\r\n\r\n",
        b"\x00*1048577\r\n",
        b"\x05*1\r\n$536870912\r\n",
        b"\x05*2\r\n$4\r\nAUTH\r\n$20000\r\n",
        b"\x07*1\r\n$4\r\nPINGxx",
        b"\x07*11\r\n$1\r\na\r\n",
    ];
    whole.iter().map(|bytes| bytes.to_vec()).collect()
}

/// A batch with decodable commands is identical when rebuilt from them.
pub fn batch(bytes: &[u8]) {
    let Ok(batch) = Batch::decode(Bytes::copy_from_slice(bytes)) else { return };
    // Inspecting any decoded batch must not panic.
    assert!(!format!("{:?}", batch.form()).is_empty());
    if batch.form() != adapter::batch::BatchKind::Commands {
        return;
    }
    let Ok(again) = batch.commands().rewrite(|_| true) else { return };
    let again = Batch::new(batch.now_ms(), batch.seed(), [&again]);
    assert_eq!(again.raw(), batch.raw());
}

fn commands() -> CommandBuffer {
    let mut commands = CommandBuffer::default();
    commands.push(&[b"SET", b"key", b"value"]);
    commands.push(&[b"HSET", b"", b"field", b"\r\n\0\xff"]);
    commands.push_in(Some(9), &[b"DEL", b"key"]);
    commands
}

fn batch_seeds() -> Vec<Vec<u8>> {
    let batches = [
        Batch::new(7, 9, [&commands(), &commands()]),
        Batch::piece(3, 1000, 17, b"some bytes"),
        Batch::last(7, 9, 2, 3, 1000),
        Batch::raise(2),
    ];
    batches.iter().map(|batch| batch.raw().to_vec()).collect()
}

/// An accepted append request survives a round trip.
pub fn append(bytes: &[u8]) {
    if let Some(again) = raft::network::fuzz::append_again(Bytes::copy_from_slice(bytes)) {
        // The input may not be canonical: any nonzero byte marks a log ID as present.
        assert_eq!(raft::network::fuzz::append_again(again.clone()), Some(again));
    }
}

fn append_seeds() -> Vec<Vec<u8>> {
    vec![raft::network::fuzz::append_sample(Batch::new(7, 9, [&commands()])).to_vec()]
}

/// Frames decode the same wherever the input is split, and survive a round trip. The first byte is the split offset.
pub fn frames(bytes: &[u8]) {
    let Some((cut, bytes)) = bytes.split_first() else { return };
    let (first, second) = bytes.split_at(usize::from(*cut).min(bytes.len()));
    let again = raft::network::fuzz::frames_again([first, second]);
    assert!(bytes.starts_with(&again));
    assert_eq!(raft::network::fuzz::frames_again([bytes, b""]), again, "in one piece");
}

/// Two requests, one with a body; and an oversized request.
fn frames_seeds() -> Vec<Vec<u8>> {
    let whole: [&[u8]; 2] =
        [b"\x0c\x02\0\0\0\x01\0\0\0\x04\0ab\0\0\0\0\x02\0\0\0\x05\0", b"\x03\x01\0\x01\0\x01\0\0\0\x01\0"];
    whole.iter().map(|bytes| bytes.to_vec()).collect()
}

/// A snapshot that passes validation can be loaded and yields the same digest.
pub fn snapshot(bytes: &[u8]) {
    let Ok(survey) = snapshot::survey(bytes) else { return };
    let mut keyspace = MemoryKeyspace::new(0);
    let Ok(mut reader) = SnapshotReader::new(bytes) else {
        panic!("a snapshot with a trailer and no header")
    };
    match snapshot::load_into(&mut keyspace, &mut reader) {
        Ok(trailer) => assert_eq!(trailer.digest, survey.trailer.digest),
        Err(error) => panic!("a snapshot that is whole cannot be loaded: {error}"),
    }
}

fn snapshot_seeds() -> Vec<Vec<u8>> {
    let mut keyspace = MemoryKeyspace::new(0);
    let mut calls: Vec<Vec<&[u8]>> = values();
    calls.push(vec![b"PEXPIREAT", b"list", b"5000000000000"]);
    for call in &calls {
        command::write(&mut keyspace, call, 1).map_or_else(|stop| panic!("{stop:?}"), drop);
    }
    let written = SnapshotWriter::new(Vec::new(), &Header::default()).and_then(|mut writer| {
        snapshot::walk(&keyspace, &mut writer)?;
        writer.finish()
    });
    match written {
        Ok((bytes, _)) => vec![bytes],
        Err(error) => panic!("{error}"),
    }
}

fn values() -> Vec<Vec<&'static [u8]>> {
    vec![
        vec![b"SET", b"string", b"value"],
        vec![b"SET", b"number", b"12345"],
        vec![b"RPUSH", b"list", b"a", b"-7", b"", b"70000"],
        vec![b"SADD", b"set", b"member", b"1", b"-200000"],
        vec![b"ZADD", b"zset", b"1.5", b"one", b"-inf", b"two"],
        vec![b"HSET", b"hash", b"field", b"value", b"other", b"5"],
        vec![b"XADD", b"stream", b"1-1", b"field", b"value", b"other", b"5"],
        vec![b"XADD", b"stream", b"2-1", b"field", b"-70000", b"other", b""],
        vec![b"XADD", b"stream", b"2-7", b"another", b"value"],
        vec![b"XDEL", b"stream", b"2-1"],
        vec![b"XSETID", b"stream", b"9-9"],
    ]
}

/// A peer's Pub/Sub request is processed only once.
pub fn pubsub(bytes: &[u8]) {
    let (heard, subscriptions) = (PeerSequences::default(), Subscriptions::default());
    let answer = heard.answer(&subscriptions, 1, bytes);
    assert!(answer.len() <= 32 + 10 * bytes.len(), "nobody is subscribed to anything");
    assert!(heard.answer(&subscriptions, 1, bytes).is_empty(), "twice");
}

/// A message, a channel query and a subscriber count query; and a request count with no requests after it.
fn pubsub_seeds() -> Vec<Vec<u8>> {
    let whole: [&[u8]; 2] =
        [b"\x07\x01\x03\x00\x01c\x01m\x00\x01\x00\x01\x02c*\x02\x02\x01\x01c", b"\x07\x02\xff\xff\x03"];
    whole.iter().map(|bytes| bytes.to_vec()).collect()
}

/// A value that `RESTORE` accepts dumps to the same bytes after another restore. The input is the payload without the
/// version and checksum, which the target appends.
pub fn rdb(bytes: &[u8]) {
    let mut keyspace = MemoryKeyspace::new(0);
    let Some(dumped) = restored_and_dumped(&mut keyspace, b"first", &sealed(bytes)) else { return };
    let again = restored_and_dumped(&mut keyspace, b"second", &dumped);
    assert_eq!(again.as_ref(), Some(&dumped), "what was dumped");
}

fn restored_and_dumped(keyspace: &mut MemoryKeyspace, key: &[u8], payload: &[u8]) -> Option<Vec<u8>> {
    let restored: Result<Reply, Stop> = command::write(keyspace, &[b"RESTORE", key, b"0", payload], 1);
    if restored.ok()? != Reply::Status("OK".into()) {
        return None;
    }
    match command::read(keyspace, &[b"DUMP", key], 1) {
        Ok(Reply::Bulk(bytes)) => Some(bytes.to_vec()),
        other => panic!("a restored key is not dumped: {other:?}"),
    }
}

/// Appends the RDB version and the checksum to a value.
fn sealed(value: &[u8]) -> Vec<u8> {
    let mut payload = [value, &10_u16.to_le_bytes()].concat();
    payload.extend_from_slice(&crc64(&payload).to_le_bytes());
    payload
}

/// CRC-64 as Redis computes it, bit by bit.
fn crc64(bytes: &[u8]) -> u64 {
    bytes.iter().fold(0, |crc, byte| {
        (0..8).fold(crc ^ u64::from(*byte), |crc, _| {
            (crc >> 1) ^ if crc & 1 == 1 { 0x95ac_9329_ac4b_c9b5 } else { 0 }
        })
    })
}

/// The length of the trailer of a `DUMP` payload: the version and the checksum.
const SEAL: usize = 2 + 8;

fn rdb_seeds() -> Vec<Vec<u8>> {
    let mut keyspace = MemoryKeyspace::new(0);
    let mut seeds = Vec::new();
    for call in values() {
        command::write(&mut keyspace, &call, 1).map_or_else(|stop| panic!("{stop:?}"), drop);
        let Ok(Reply::Bulk(dump)) = command::read(&keyspace, &[b"DUMP", call[1]], 1) else {
            panic!("{:?} is not dumped", call[1])
        };
        seeds.push(dump[..dump.len() - SEAL].to_vec());
    }
    for call in [
        &[&b"XGROUP"[..], b"CREATE", b"stream", b"group", b"0"][..],
        &[b"XREADGROUP", b"GROUP", b"group", b"one", b"COUNT", b"1", b"STREAMS", b"stream", b">"],
        &[b"XREADGROUP", b"GROUP", b"group", b"other", b"STREAMS", b"stream", b">"],
        &[b"XGROUP", b"CREATECONSUMER", b"stream", b"group", b"idle"],
    ] {
        command::write(&mut keyspace, call, 1).map_or_else(|stop| panic!("{stop:?}"), drop);
    }
    let Ok(Reply::Bulk(stream)) = command::read(&keyspace, &[b"DUMP", b"stream"], 1) else {
        panic!("a stream is not dumped")
    };
    seeds.push(stream[..stream.len() - SEAL].to_vec());
    // Redis encodings of small values: an integer, a compressed string, an intset, listpacks, a ziplist.
    let encoded: [&[u8]; 6] = [
        b"\x00\xc0\x07",
        b"\x00\xc3\x09\x40\x64\x00a\xe0\x59\x00\x01aa",
        b"\x0b\x0c\x02\x00\x00\x00\x02\x00\x00\x00\x01\x00\x02\x00",
        b"\x10\x0f\x0f\x00\x00\x00\x02\x00\x81a\x02\x81b\x02\xff",
        b"\x11\x0d\x0d\x00\x00\x00\x02\x00\x81a\x02\x01\x01\xff",
        b"\x0a\x0d\x0d\x00\x00\x00\x0a\x00\x00\x00\x01\x00\x00\xf2\xff",
    ];
    seeds.extend(encoded.iter().map(|bytes| bytes.to_vec()));
    seeds
}

/// No input authenticates a peer that lacks the secret. The first byte selects the client or server role.
pub fn handshake(bytes: &[u8]) {
    static NODE: LazyLock<Option<Node>> = LazyLock::new(|| Node::new("a secret that is nowhere else"));
    let (Some((side, said)), Some(node)) = (bytes.split_first(), &*NODE) else { return };
    assert!(!node.takes(said, side % 2 == 0), "{said:?}");
}

fn handshake_seeds() -> Vec<Vec<u8>> {
    let name = b"KIWI-RAFT PEER\r\n";
    let (versions, nonce, proof) = ([2, 0, 3, 0], [7; 32], [9; 32]);
    // A claim: the caller's node ID, the target node ID and the cluster ID.
    let claim = [&2_u64.to_le_bytes()[..], &1_u64.to_le_bytes(), b"\x04fuzz"].concat();
    // A welcome: the verdict, the node ID and the cluster ID.
    let welcome = [&b"\0"[..], &2_u64.to_le_bytes(), b"\x04fuzz"].concat();
    vec![
        [&[0], &name[..], &versions, &nonce, &claim, &proof].concat(),
        [&[1], &name[..], &versions, &[3, 0], &nonce, &proof, &welcome, &proof].concat(),
        [&[1], &name[..], &[7, 0, 9, 0, 0, 0], &[0; 32], &proof].concat(),
        b"\0GET / HTTP/1.1\r\n\r\n".to_vec(),
        b"\x01-ERR unknown command\r\n".to_vec(),
    ]
}

/// Parsing an arbitrary certificate does not panic.
pub fn certificate(bytes: &[u8]) {
    tls::fuzz::read(bytes);
}

fn certificate_seeds() -> Vec<Vec<u8>> {
    let sample = tls::fuzz::sample().into_iter();
    sample.inspect(|sample| assert_eq!(tls::fuzz::read(sample), 5)).collect()
}
