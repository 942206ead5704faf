//! Rewrites more keys than small caches hold, so that the nodes and the workloads meet data that is only on disk.

use std::net::SocketAddr;
use std::sync::mpsc::{self, RecvTimeoutError};
use std::time::Duration;

use super::deployment::ask;

/// The smallest caches.
pub(super) const SETTINGS: [(&str, &str); 3] = [
    ("storage.block_cache_bytes", "1MiB"),
    ("storage.record_cache_bytes", "1MiB"),
    ("storage.write_buffer_bytes", "1MiB"),
];
const KEYS: usize = 3000;
const KEYS_PER_CALL: usize = 100;
const PAUSE: Duration = Duration::from_millis(60);
const TIMEOUT: Duration = Duration::from_millis(300);
/// Written with tabs, because a space separates arguments.
const SCRIPT: &str = "for\t_,key\tin\tipairs(KEYS)\tdo\tredis.call('SETRANGE',key,800,ARGV[1])\tend";

/// Writes through these nodes until `work` returns. Calls may fail during faults; the digests cover their effects.
pub(super) fn beside<T>(nodes: &[SocketAddr], work: impl FnOnce() -> T) -> T {
    std::thread::scope(|scope| {
        let (_running, stopped) = mpsc::channel::<()>();
        scope.spawn(move || {
            for (turn, node) in nodes.iter().cycle().enumerate() {
                let keys =
                    (turn * KEYS_PER_CALL..).take(KEYS_PER_CALL).map(|key| format!("ballast:{}", key % KEYS));
                let keys = Vec::from_iter(keys).join(" ");
                let _ = ask(*node, &format!("EVAL {SCRIPT} {KEYS_PER_CALL} {keys} {turn}"), TIMEOUT);
                if stopped.recv_timeout(PAUSE) != Err(RecvTimeoutError::Timeout) {
                    break;
                }
            }
        });
        work()
    })
}
