//! Whether there is room for more data: `limits.max_data_bytes`, which is Redis's `maxmemory` with `noeviction`.
//! Under any other policy, [`eviction`](crate::eviction) decides.
//!
//! The node whose client asks decides, before a command gets into the log: so what is in the log is done on every node
//! alike, however much room each has. For a script the node writes its decision beside the script
//! ([`Terms`](adapter::command::scripting::Terms)).

use std::sync::atomic::AtomicU64;
use std::sync::atomic::Ordering::Relaxed;
use std::time::Instant;

use adapter::command::{self, Flags};
use adapter::{Adapter, Spec};

/// How old the size may be that is compared, milliseconds. Nobody looks while nobody writes.
const AGE_MS: u64 = 100;

/// The size of the data, as it was a moment ago.
#[derive(Debug)]
pub(super) struct DataLimit {
    began: Instant,
    /// When the size is looked up again, in milliseconds since the beginning.
    next_ms: AtomicU64,
    bytes: AtomicU64,
}

impl Default for DataLimit {
    fn default() -> Self {
        Self { began: Instant::now(), next_ms: AtomicU64::new(0), bytes: AtomicU64::new(0) }
    }
}

impl DataLimit {
    /// Whether the data takes more than `most` bytes, where 0 is no bound. If so, the storage is asked to give back
    /// what it need not keep.
    pub(super) fn is_passed(&self, most: u64, adapter: &dyn Adapter) -> bool {
        if most == 0 {
            return false;
        }
        let now = self.began.elapsed().as_millis() as u64;
        let next = self.next_ms.load(Relaxed);
        if now >= next && self.next_ms.compare_exchange(next, now + AGE_MS, Relaxed, Relaxed).is_ok() {
            let bytes = adapter.data_bytes();
            self.bytes.store(bytes, Relaxed);
            if bytes > most {
                adapter.reclaim();
            }
        }
        self.bytes.load(Relaxed) > most
    }
}

/// Whether a call may add to the data; one that runs another does if that does.
pub(crate) fn adds(spec: &'static Spec, args: &[&[u8]]) -> bool {
    let (mut spec, mut args) = (spec, args);
    while spec.flags.has(Flags::DENYOOM) {
        match command::nested_call(spec, args) {
            Ok(Some(inner)) => (spec, args) = inner,
            _ => return true,
        }
    }
    false
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn what_runs_another_command_adds_if_that_does() {
        for (call, expected) in [
            ("SET k v", true),
            ("DEL k", false),
            ("RAFT.IF k 1 DEL k", false),
            ("RAFT.IF k 1 SET k v", true),
            ("RAFT.ONCE 1 1 RAFT.IF k 1 EXPIRE k 5", false),
            ("RAFT.ONCE 1 1 LPUSH k v", true),
        ] {
            let args: Vec<&[u8]> = call.split(' ').map(str::as_bytes).collect();
            let spec = command::lookup(args[0]);
            assert_eq!(spec.map(|spec| adds(spec, &args)), Some(expected), "{call}");
        }
    }
}
