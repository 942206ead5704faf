//! The commands that load a Bloom filter.

use adapter::memory::MemoryKeyspace;
use adapter::{Keyspace, Reply, command};

const LOADERS: [&str; 4] = ["RESTORE key 0", "BF.LOADCHUNK key 1", "RAFT.BFRESTORE key HEAD", "BF.LOAD key"];

fn call(keyspace: &mut MemoryKeyspace, line: &str, last: &[u8]) -> Reply {
    let args: Vec<&[u8]> = line.split(' ').map(str::as_bytes).chain([last]).collect();
    match command::write(keyspace, &args, 1) {
        Err(adapter::Stop::Storage(error)) => panic!("{line}: {error}"),
        outcome => outcome.unwrap_or_else(Reply::from),
    }
}

/// A refusal creates no key, and a loaded filter contains what is added to it. The first byte selects the command.
pub fn bloom(bytes: &[u8]) {
    let Some((choice, data)) = bytes.split_first() else { return };
    let (keyspace, choice) = (&mut MemoryKeyspace::new(0), usize::from(*choice) % LOADERS.len());
    if call(keyspace, LOADERS[choice], &if choice == 0 { crate::sealed(data) } else { data.to_vec() })
        .is_error()
    {
        return assert_eq!(call(keyspace, "EXISTS", b"key"), Reply::Integer(0));
    }
    for item in [b"x", b"y", b"z"] {
        let is_added = !call(keyspace, "BF.ADD key", item).is_error();
        assert_eq!(call(keyspace, "BF.EXISTS key", item), Reply::Boolean(is_added));
    }
    call(keyspace, "BF.INFO key", b"MAXSCALEDCAPACITY");
}

pub(crate) fn seeds() -> Vec<Vec<u8>> {
    let (half, number) = (0.5_f64.to_le_bytes(), u64::to_le_bytes);
    let bitmap = [&[1][..], &number(3), &[2, 0, 0, 0], &[7; 35]].concat();
    let mut seeds = vec![
        [
            &[3, 1, 2, 0, 0, 0][..],
            &half,
            &half,
            &[0],
            &number(1),
            &number(48),
            &bitmap,
            &number(1),
            &number(2),
        ]
        .concat(),
    ];
    for option in ["EXPANSION 2", "TIGHTENING 0.5"] {
        let keyspace = &mut MemoryKeyspace::new(0);
        call(keyspace, &format!("BF.INSERT key CAPACITY 1 {option} ITEMS a"), b"b");
        if let Reply::Bulk(dump) = call(keyspace, "DUMP", b"key") {
            seeds.push([&[0], &dump[..dump.len() - crate::SEAL]].concat());
        }
        if let Reply::Array(reply) = call(keyspace, "BF.SCANDUMP key", b"0")
            && let [_, Reply::Bulk(header)] = &reply[..]
        {
            seeds.push([&[1], &header[..]].concat());
        }
        seeds.extend(keyspace.stream_get(b"key", &[1]).ok().flatten().map(|head| [&[2], &head[..]].concat()));
    }
    seeds
}
