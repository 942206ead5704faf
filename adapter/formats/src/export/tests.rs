//! Exports of values around each size limit, read back with the RDB file reader.

use adapter_api::Reply;
use adapter_api::snapshot::{Header, SnapshotWriter, Version, walk};
use adapter_commands::command::generic::rdb::stream::NODE;
use adapter_commands::command::write;
use adapter_memory::MemoryKeyspace;

use super::commands::CHUNK;
use super::value::BUFFER;
use super::{Plan, Scope, Target};
use crate::rdb::Commands;

fn snapshot(keyspace: &MemoryKeyspace) -> Vec<u8> {
    let header = Header { version: Version::NEWEST, ..Header::default() };
    let mut writer = SnapshotWriter::new(Vec::new(), &header).unwrap();
    walk(&keyspace.at(0), &mut writer).unwrap();
    writer.finish().unwrap().0
}

/// Returns the export's plan and a keyspace loaded from its file.
fn round_trip(keyspace: &MemoryKeyspace, target: Target) -> (Plan, MemoryKeyspace) {
    let (snapshot, mut file, mut loaded) = (snapshot(keyspace), Vec::new(), MemoryKeyspace::new(1));
    let plan = Plan::new(&snapshot[..], target, Scope::Live).unwrap();
    plan.write(&snapshot[..], &mut file).unwrap();
    assert_eq!(plan.summary().bytes, file.len() as u64);
    for (_, args) in Commands::new(&file[..]).map(Result::unwrap) {
        write(&mut loaded, &args.iter().map(|arg| &arg[..]).collect::<Vec<_>>(), 0).unwrap();
    }
    (plan, loaded)
}

#[test]
fn values_around_the_buffer_size_round_trip() {
    // The overhead is what the encoded items add to the length of `#`.
    for (command, overhead, reads, target) in [
        ("SET k #", 0, &["GET k"][..], Target::Redis70),
        ("RPUSH k # a", 7, &["LRANGE k 0 -1"], Target::Redis70),
        ("JSON.SET k $ \"#\"", 2, &["JSON.GET k"], Target::Redis8),
        ("HSETEX k PXAT 9 FIELDS 1 f #", 7, &["HGET k f", "HPTTL k FIELDS 1 f"], Target::Redis74),
        ("HSETEX k PXAT 9 FIELDS 1 f #", 7, &["HGET k f", "HPTTL k FIELDS 1 f"], Target::Valkey9),
    ] {
        for size in BUFFER - 1..=BUFFER + 1 {
            let mut keyspace = MemoryKeyspace::new(1);
            run(&mut keyspace, &command.replace('#', &"x".repeat(size - overhead)));
            let (plan, mut loaded) = round_trip(&keyspace, target);
            assert_eq!(plan.large.len(), usize::from(size > BUFFER), "{command} {size}");
            for read in reads {
                assert!(run(&mut loaded, read) == run(&mut keyspace, read), "{read} {size}");
            }
        }
    }
}

#[test]
fn streams_around_the_size_of_a_node_survive_export_and_dump() {
    let by_count = (NODE.0 - 1..=NODE.0 + 1).map(|count| (count, 1));
    // A stored entry also holds the field name and two 4-byte lengths.
    let by_bytes = (NODE.1 - 1..=NODE.1 + 1).map(|size| (3, size - 9));
    for (count, len) in by_count.chain(by_bytes) {
        let mut keyspace = MemoryKeyspace::new(1);
        for _ in 0..count {
            run(&mut keyspace, &format!("XADD k * f {}", "x".repeat(len)));
        }
        let (_, mut loaded) = round_trip(&keyspace, Target::Redis8);
        let Ok(Reply::Bulk(payload)) = write(&mut keyspace, &[b"DUMP", b"k"], 0) else {
            panic!("no payload")
        };
        write(&mut loaded, &[b"RESTORE", b"restored", b"0", &payload], 0).unwrap();
        for read in ["XRANGE k - +", "XRANGE restored - +"] {
            assert!(run(&mut loaded, read) == run(&mut keyspace, "XRANGE k - +"), "{read} {count} {len}");
        }
    }
}

#[test]
fn field_expiry_commands_around_the_chunk_size_are_sent_once() {
    let chunk_sizes = |field_len: usize| {
        let mut keyspace = MemoryKeyspace::new(1);
        run(&mut keyspace, &format!("HSETEX k PXAT 9 FIELDS 1 {} v", "f".repeat(field_len)));
        let (snapshot, mut sizes) = (snapshot(&keyspace), Vec::new());
        let plan = Plan::new(&snapshot[..], Target::Redis70, Scope::Live).unwrap();
        let sent = plan.field_deadlines(&snapshot[..], |chunk| {
            sizes.push(chunk.bytes().len());
            Ok(())
        });
        sent.map(|()| sizes).unwrap()
    };
    let overhead = chunk_sizes(CHUNK)[0] - CHUNK;
    for size in CHUNK - 1..=CHUNK + 1 {
        assert_eq!(chunk_sizes(size - overhead), if size < CHUNK { vec![size] } else { vec![size, 0] });
    }
}

fn run(keyspace: &mut MemoryKeyspace, line: &str) -> adapter_api::Reply {
    adapter_commands::command::write(keyspace, &line.split(' ').map(str::as_bytes).collect::<Vec<_>>(), 7)
        .unwrap()
}
