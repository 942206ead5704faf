//! The journal of file operations that `shim.c` writes.

use std::path::PathBuf;

use bytes::{Buf, Bytes};

/// A successful call. Paths are relative to the node's directory.
pub(super) enum Operation {
    Create {
        inode: u64,
        is_directory: bool,
    },
    Link {
        inode: u64,
    },
    Rename {
        from: PathBuf,
    },
    Remove,
    Write {
        inode: u64,
        offset: usize,
        data: Bytes,
    },
    Truncate {
        inode: u64,
        length: usize,
    },
    /// Makes the inode's records before the position `covered` durable.
    Sync {
        inode: u64,
        covered: usize,
    },
}

pub(super) struct Record {
    /// The offset in the journal.
    pub(super) position: usize,
    pub(super) path: PathBuf,
    pub(super) operation: Operation,
}

/// The complete records. A killed process may leave an incomplete one, for a call that never returned.
pub(super) fn records(mut rest: Bytes) -> impl Iterator<Item = Record> {
    let total = rest.len();
    let to_path = |bytes: &[u8]| PathBuf::from(std::str::from_utf8(bytes).unwrap());
    std::iter::from_fn(move || {
        let position = total - rest.len();
        let mut take = |count: u64| (rest.len() as u64 >= count).then(|| rest.split_to(count as usize));
        let mut head = take(40)?;
        let [kind, inode, number, path_bytes, data_bytes] = [(); 5].map(|()| head.get_u64_ne());
        let (path, data, number) = (to_path(&take(path_bytes)?), take(data_bytes)?, number as usize);
        let operation = match kind {
            0 | 1 => Operation::Create { inode, is_directory: kind == 1 },
            2 => Operation::Link { inode },
            3 => Operation::Rename { from: to_path(&data) },
            4 => Operation::Remove,
            5 => Operation::Write { inode, offset: number, data },
            6 => Operation::Truncate { inode, length: number },
            7 => Operation::Sync { inode, covered: number },
            _ => panic!("unknown operation {kind} at {position}"),
        };
        Some(Record { position, path, operation })
    })
}
