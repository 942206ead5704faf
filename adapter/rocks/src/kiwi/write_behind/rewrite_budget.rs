//! Coalescing by cost. Kiwi rewrites a whole list for `LPUSH` and a whole string for `SETRANGE`. After such a
//! request, further ones for that key wait in proportion to its size, and are then sent as one.

use std::collections::HashMap;
use std::time::{Duration, Instant};

/// Bytes per second that Kiwi may rewrite for one key.
const REWRITE_RATE: f64 = (4 << 20) as f64;
/// Shorter waits are skipped, and longer ones are capped.
const SHORTEST: Duration = Duration::from_millis(50);
const LONGEST: Duration = Duration::from_secs(15);

/// When each recently rewritten key may be rewritten again.
#[derive(Default)]
pub(crate) struct Cooldowns(HashMap<Vec<u8>, Instant>);

impl Cooldowns {
    /// Records the keys that a flush has made Kiwi rewrite, with their bytes.
    pub(super) fn record(&mut self, rewrites: Vec<(Vec<u8>, u64)>) {
        let now = Instant::now();
        self.0.retain(|_, until| *until > now);
        for (key, bytes) in rewrites {
            let wait = Duration::from_secs_f64(bytes as f64 / REWRITE_RATE);
            if wait >= SHORTEST {
                self.0.insert(key, now + wait.min(LONGEST));
            }
        }
    }

    /// Ends all waits.
    pub(super) fn clear(&mut self) {
        self.0.clear();
    }

    /// When the key may be rewritten; none if now.
    pub(super) fn until(&self, key: &[u8]) -> Option<Instant> {
        self.0.get(key).copied().filter(|until| *until > Instant::now())
    }
}
