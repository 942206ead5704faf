//! Enforces `limits.max_data_bytes`, which is Redis's `maxmemory`, under `noeviction`. Under any other policy,
//! [`eviction`](crate::eviction) decides.
//!
//! The client's node checks the limit before it proposes a command, so that all nodes apply the log identically,
//! whatever their own data size. For a script, the decision is logged with the call
//! ([`ScriptContext`](adapter::command::scripting::ScriptContext)).

use std::sync::atomic::AtomicU64;
use std::sync::atomic::Ordering::Relaxed;
use std::time::Instant;

use adapter::command::{self, Flags};
use adapter::{Adapter, Spec};

/// How long a measured size is cached, in milliseconds. It is refreshed only on demand.
const AGE_MS: u64 = 100;

/// The cached size of the data.
#[derive(Debug)]
pub(super) struct DataLimit {
    began: Instant,
    /// When the cached size expires, in milliseconds since `began`.
    next_ms: AtomicU64,
    bytes: AtomicU64,
}

impl Default for DataLimit {
    fn default() -> Self {
        Self { began: Instant::now(), next_ms: AtomicU64::new(0), bytes: AtomicU64::new(0) }
    }
}

impl DataLimit {
    /// Whether the data exceeds `most` bytes; 0 means unlimited. If so, asks the storage to reclaim space.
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

/// Whether a command may grow the data. A wrapper such as `RAFT.IF` is judged by its inner command.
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
    fn wrapper_adds_data_if_its_inner_command_does() {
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
